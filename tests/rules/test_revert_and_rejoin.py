"""`site revert` brings back the rules, the permitted groups and their bindings. Nobody gains by `rejoin`."""

import pytest

from cluster.state.core.records import Role
from cluster.state.rules import permitted
from cluster.state.rules.records import BOUND_GROUPS
from cluster.state.staff.records import STAFF
from cluster.state.users.blocks import is_blocked
from connectors.lease import run_under_lease
from tests.rules.access_history import ACCESS, CODE, OUTSIDER, impatient, it, seed
from tests.support.rules.organization import problems
from tools.site import changes
from watchword.errors import FailedPrecondition
from watchword.v1.administration_pb2 import ROLE_AUDITOR, ROLE_HELPDESK, ROLE_OPERATOR
from watchword.v1.groups_pb2 import BoundGroup

__all__ = ["it", "seed"]  # the fixtures
SKIP = [{"name": "Easy", "applications": ["vpn"], "action": "skip"}]
DENY = [{"name": "No", "applications": ["shop"], "action": "deny"}]


async def in_groups(it):
    """Only the first account is in the directory's groups. Returns the names of a member and an outsider."""
    member, outsider, _ = it.directory.accounts
    for group in it.directory.groups:
        for account in {*group.members} ^ {member}:
            await it.toggle_member(group, account)
    it.directory.publish()
    await it.do(it.synchronize)
    return member.name, outsider.name


@pytest.mark.parametrize("in_console", [True, False], ids=["console", "certificate"])
async def test_a_revert_brings_back_the_group_that_was_renamed(it, in_console):
    member, outsider = await in_groups(it)
    await it.do(it.apply_site, "wiki", ("directory:Wiki",), None)
    await it.do(it.replace_group, "Wiki")
    await (it.do(it.permit_in_console, "wiki", ()) if in_console else it.do(it.apply_site, "wiki", (), None))
    await it.do(it.synchronize)
    await it.do(it.permit_in_console, "vpn", ("directory:Wiki",))
    await it.do(it.revert, 2, True)
    assert (("wiki", ACCESS) in it.decided[member], ("wiki", OUTSIDER) in it.decided[outsider]) == (True, True)


@pytest.mark.parametrize("connector_runs", [True, False])
async def test_a_local_namesake_does_not_stop_a_revert(it, connector_runs):
    _, outsider = await in_groups(it)
    await it.do(it.apply_site, "vpn", ("VPN",), None)
    await it.do(it.permit_in_console, "vpn", ())
    await it.do(it.join_namesake, outsider)
    await it.do(it.synchronize)
    await it.do(it.revert, 2, connector_runs)
    assert ("vpn", OUTSIDER) in it.decided[outsider]


@pytest.mark.parametrize("returns", [False, True])
async def test_a_rejoin_keeps_the_devices_of_a_deleted_user(it, returns):
    name = it.directory.accounts[0].name
    await it.do(it.enroll, name)
    await it.do(it.lose_link)
    await it.do(it.delete_user, name)
    if returns:
        await it.do(it.synchronize)
    await it.do(it.fail_over)
    await it.do(it.rejoin, True)
    assert ("vpn", "code") not in it.decided[name]


async def test_a_revert_leaves_a_group_that_an_operator_has_bound_anew(it):
    member, outsider = await in_groups(it)
    await it.do(it.apply_site, "wiki", ("directory:Wiki",), None)
    await it.do(it.permit_in_console, "vpn", ("VPN",))
    await it.do(it.replace_group, "Wiki")
    await it.do(it.rebind, "Wiki")
    await it.do(it.revert, 2, True)
    assert (("wiki", OUTSIDER) in it.decided[member], ("wiki", ACCESS) in it.decided[outsider]) == (True, True)


async def test_a_console_that_keeps_changing_the_site_does_not_stop_a_revert(it):
    operator, console = it.org.operator, await it.console()
    first = await operator.get_site()
    await console.permit_groups("vpn", ["VPN"], 1)
    returning = (await operator.get_site(1)).returning
    await console.permit_groups("wiki", ["VPN"], 2)
    assert await changes.activate(operator, first.file.decode(), 2, returning) == 4
    assert permitted.written_groups(it.org.node.state) == {}
    with pytest.raises(FailedPrecondition, match="changed"):
        await changes.activate(operator, first.file.decode(), 3, returning)  # a certificate has written revision 4


async def test_restored_groups_wait_for_the_restored_rules(it):
    """The permitted groups keep the outsider out before, and the rules afterward."""
    _, outsider = await in_groups(it)
    await it.do(it.convert, "vpn", "VPN")
    await it.do(it.permit_in_console, "vpn", ("directory:Wiki",))
    await it.do(it.rules_in_console, [])
    await it.do(it.synchronize)
    with impatient():
        assert await it.org.command("site", "revert", "1", "--yes") == 0
    assert (await it.org.assess(outsider, "vpn")).kind == "DENY", "the application was open meanwhile"
    await it.do(it.synchronize)
    assert (await it.org.assess(outsider, "vpn")).rule == "Others"


async def test_a_connector_that_is_in_the_middle_of_a_run_does_not_undo_a_revert(it):
    _, outsider = await in_groups(it)
    await it.do(it.apply_site, "wiki", ("directory:Wiki",), None)
    await it.do(it.replace_group, "Wiki")
    await it.do(it.permit_in_console, "wiki", ())
    await it.do(it.synchronize)
    await it.do(it.permit_in_console, "wiki", ("directory:Wiki",))
    assert ("wiki", ACCESS) in it.decided[outsider]
    with impatient():
        assert await it.org.command("site", "revert", "2", "--yes") == 0
    assert (await it.org.assess(outsider, "wiki")).kind == "DENY", "the namesake's members still count"
    assert "group_gone" not in problems(it.org)
    connector, namesake = it.org.role("connector"), BoundGroup(name="wiki", id=it.directory.groups[-1].id)
    await run_under_lease(connector, "directory", lambda lease: connector.bind_groups(lease, [namesake]))
    (bound,) = it.org.node.state.read(BOUND_GROUPS, b"directory")
    assert bound.id == it.directory.groups[1].id, "the namesake was bound again"


async def after_a_failover(it, *changes):
    """The old side has made these changes, each of which is an operation with its arguments."""
    await it.do(it.lose_link)
    for each in changes:
        await it.do(*each)
    await it.do(it.fail_over)


@pytest.mark.parametrize("rules", [SKIP, DENY])
async def test_a_rejoin_repeats_no_rules_and_no_permitted_groups(it, rules):
    await after_a_failover(it, (it.apply_site, "vpn", ("VPN",), rules))
    assert await it.do(it.rejoin, True) == [], "they were repeated without a review"


@pytest.mark.parametrize(
    ("before", "after", "left"),
    [
        ((ROLE_OPERATOR, []), (ROLE_AUDITOR, []), (Role.AUDITOR, ())),
        ((ROLE_HELPDESK, []), (ROLE_OPERATOR, []), (Role.HELPDESK, ())),
        ((ROLE_HELPDESK, ["local:A", "local:B"]), (ROLE_HELPDESK, ["local:A"]), (Role.HELPDESK, ("local:A",))),
        ((ROLE_HELPDESK, ["local:A"]), (ROLE_HELPDESK, ["local:B"]), None),
    ],
)
async def test_yes_repeats_no_wider_role_or_scope(it, before, after, left):
    async def give(role, scope):
        await it.org.operator.set_user_role(it.directory.accounts[0].name, role, scope=scope)

    await it.do(give, *before)
    await after_a_failover(it, (give, *after))
    await it.do(it.rejoin, True)
    staff = it.org.node.state.read(STAFF, it.directory.accounts[0].name.encode())
    assert (staff and (staff.role, staff.scope)) == left, "staff have gained by --yes"


async def renamed(it, account):
    await it.do(it.rename_account, account)
    await it.do(it.synchronize)


def only_for(name):
    return [{"name": "In", "users": [name]}, {"name": "Out", "applications": ["vpn"], "action": "deny"}]


@pytest.mark.parametrize("side", ["old", "new"])
async def test_a_rejoin_takes_nothing_from_a_user_whom_one_side_has_renamed(it, side):
    account = it.directory.accounts[0]
    await it.do(it.enroll, account.name)
    await it.do(it.org.operator.set_user_role, account.name, ROLE_HELPDESK)
    await it.do(it.apply_rules, only_for(account.name))
    await after_a_failover(it, *[(renamed, it, account)] * (side == "old"))
    if side == "new":
        await renamed(it, account)
    assert await it.do(it.rejoin, True) == []
    await it.do(it.synchronize)
    assert ("vpn", CODE) in it.decided[account.name]


async def test_a_rejoin_repeats_changes_under_the_new_name(it):
    account = it.directory.accounts[0]
    await after_a_failover(
        it, (it.apply_rules, only_for(account.name)), (it.org.operator.block_user, account.name, "theft")
    )
    await renamed(it, account)
    assert await it.do(it.rejoin, True) == ["user_blocked"]
    assert is_blocked(it.org.node.state, account.name.encode(), it.org.node.now_ms)


async def test_a_rejoin_disables_the_right_one_of_two_users_who_have_swapped_names(it):
    leaver, other, _ = it.directory.accounts
    await after_a_failover(it, (it.set_user_enabled, leaver.name, False))
    for account, logon in ((leaver, "aside"), (other, leaver.logon), (leaver, other.logon)):
        account.logon = logon
        it.directory.publish()
        await it.do(it.synchronize)
    await it.do(it.rejoin, True)
    assert [("vpn", ACCESS) in it.decided[each.name] for each in (leaver, other)] == [False, True]
