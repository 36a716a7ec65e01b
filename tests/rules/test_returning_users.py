"""A deleted user whom the directory adds again keeps every restriction, and gains nothing."""

import pytest

from cluster.state.core.store import ENDED, USER_TABLES
from cluster.state.invariants import find_violations
from cluster.state.sign_in.failure_budget import is_familiar
from cluster.state.users.records import FORMER_TIES, USER_DETAILS
from tests.support.rules.directory import Connector
from tests.support.rules.examples import known, rule
from tests.support.rules.fixtures import org
from tests.support.rules.organization import PHONE
from watchword import errors
from watchword.v1 import console_pb2 as console
from watchword.v1.people_pb2 import METHOD_OATH_TOKEN, METHOD_PHONE_CALL, Person, PersonChange
from watchword.v1.settings_pb2 import Settings

__all__ = ["org"]

LIFTED, GAINED = "a deletion has lifted a restriction", "a returning user has gained something"
HOME = "203.0.113.7"


@pytest.fixture
async def sync(org):
    """Synchronizes Karla's account, which has a token at first."""

    async def put(name="karla", **person):
        org.node.now_ms += 1
        change = PersonChange(user_id=name, source_id="1", person=Person(enabled=True, **person))
        assert await org.role("connector").put_people([change], lease=connector.lease) == [None]

    await org.operator.set_settings(Settings(deleted_users_days=30))
    connector = await Connector.of(org)
    await connector.store_groups({}, [])
    await put()
    await org.add("karla")
    return put


def about(condition):
    """Rules that deny the VPN, limit the wiki to passkeys, and skip the second factor at the kiosk."""
    results = {"vpn": 'action = "deny"', "wiki": 'methods = ["passkey"]', "kiosk": 'action = "skip"'}
    return "".join(rule(f'applications = ["{name}"]', condition, each, name=name) for name, each in results.items())


@pytest.mark.parametrize("name", ["karla", "renamed"])
@pytest.mark.parametrize(
    "condition", ['groups = ["local:Contractors"]', 'groups = ["Contractors"]', 'users = ["karla"]']
)
async def test_rules_still_restrict_a_returning_user_and_grant_nothing(org, sync, condition, name):
    await org.operator.set_membership("karla", "Contractors", member=True)
    await org.apply(about(condition) + known("mail"), at_once=True)
    assert (await org.assess("karla", "kiosk")).accepted
    for deleted in ("karla", name):  # a second deletion clears nothing
        await org.operator.delete_user(deleted)
        await sync(name)
    await org.add(name)
    found = [await org.verify(name, each) for each in ("vpn", "wiki", "mail")]
    assert found == ["RULE_DENIED", "RULE_METHOD", "ACCEPTED"], LIFTED
    assert not (await org.assess(name, "kiosk")).accepted, GAINED
    assert not [*find_violations(org.node.state)]


@pytest.mark.parametrize("condition", ['groups = ["local:Contractors"]', 'users = ["karla"]'])
async def test_the_review_knows_who_is_restricted_by_a_former_tie(org, sync, condition):
    await org.operator.set_membership("karla", "Contractors", member=True)
    await org.apply(rule('applications = ["vpn"]', condition, 'action = "deny"'))
    await org.operator.delete_user("karla")
    await org.add("alike")
    await sync("renamed")
    await org.add("renamed")
    review = str(await org.apply(rule('applications = ["vpn"]'), dry_run=True))
    assert "renamed" in review, "the review has missed a gain"
    assert "alike" not in review


async def test_a_former_group_protects_until_an_operator_decides(org, sync):
    for group in ("Board", "Berlin"):
        await org.operator.set_membership("karla", group, member=True)
    await org.operator.set_settings(Settings(protected_groups="local:Board"))
    await org.operator.set_group_methods("Berlin", ["PHONE_CALL"])
    await org.operator.delete_user("karla")
    await sync()
    user = (await org.operator.get_user("karla")).user
    assert (list(user.former_groups), list(user.groups)) == (["Board", "Berlin"], [])
    assert METHOD_PHONE_CALL not in user.methods, GAINED
    assert (await org.role("helpdesk").explain_person("karla")).refusal == "PROTECTED_USER", LIFTED
    with pytest.raises(errors.NotAllowed):
        await org.role("helpdesk").issue_bypass("karla", "ticket")

    await org.operator.set_membership("karla", "board", member=False)
    await org.operator.set_membership("karla", "Berlin", member=True)
    await org.role("helpdesk").issue_bypass("karla", "ticket")
    assert org.node.state.count(FORMER_TIES) == 0


async def test_overrides_a_lockout_and_a_delayed_phone_outlast_a_deletion(org, sync):
    given = {"group": "VPN", "further_groups": "Staff", "method": METHOD_PHONE_CALL, "phone": PHONE}
    await sync(**given)
    await org.add("karla", token=False, group="Contractors", method=METHOD_OATH_TOKEN, pin_mode=True)
    await org.lock_out("karla")
    before = org.node.state.read(USER_DETAILS, b"karla")
    await org.operator.delete_user("karla")
    await sync(**given)
    await sync(**given, pin_mode=False)
    user, after = (await org.operator.get_user("karla")).user, org.node.state.read(USER_DETAILS, b"karla")
    assert (after.groups, list(user.former_groups)) == (("Staff",), ["Contractors"]), LIFTED
    assert (after.method, after.pin_mode, user.lockout.locked) == (METHOD_OATH_TOKEN, True, True), LIFTED
    assert after.phones_at(org.node.now_ms) == (), LIFTED

    await org.operator.restore_user("karla")
    await sync(**given)
    assert org.node.state.read(USER_DETAILS, b"karla") == before
    assert org.node.state.count(FORMER_TIES) == 0


async def test_restoring_an_earlier_user_keeps_the_groups_of_a_later_one(org, sync):
    await org.operator.delete_user("karla")
    (earlier,) = await org.operator.list_deleted_users()
    await sync()
    await org.operator.set_membership("karla", "Contractors", member=True)
    await org.operator.delete_user("karla")
    await sync()
    await org.operator.restore_user("karla", permanent_id=earlier.permanent_id)
    assert list((await org.operator.get_user("karla")).user.former_groups) == ["Contractors"], LIFTED


async def test_a_restore_is_offered_until_the_user_has_a_new_device(org, sync):
    await org.operator.delete_user("karla")
    await sync()
    for role, may in (("operator", True), ("helpdesk", False)):
        found = await org.role(role).explain_person("karla")
        assert (found.hindrances[0].kind, found.hindrances[0].count) == (console.HINDRANCE_KIND_RESTORABLE, 1)
        assert (console.REMEDY_RESTORE_USER in found.may) == may
    await org.add("karla")
    found = await org.operator.explain_person("karla")
    assert console.HINDRANCE_KIND_RESTORABLE not in [each.kind for each in found.hindrances]


@pytest.mark.parametrize("is_deleted", [False, True])
async def test_a_lost_phone_makes_no_address_familiar_any_longer(org, sync, is_deleted):
    await org.frontend.verify("karla", org.code("karla"), address=HOME)
    assert is_familiar(org.node.state, b"karla", HOME, org.node.now_ms)
    if is_deleted:
        await org.operator.delete_user("karla")
        await sync()
    await org.operator.report_lost("karla")
    if is_deleted:
        await org.operator.restore_user("karla")
    assert not is_familiar(org.node.state, b"karla", HOME, org.node.now_ms), "the finder's address is still familiar"


def test_each_table_that_a_revocation_ends_has_a_step_there():
    """To add a table here, give it a step in `revocation.follow`, and a case in tests/state/test_revocation.py."""
    ended = {each.name for each in USER_TABLES if each.revoked is ENDED}
    assert ended == {"browsers", "revoked_sign_ins", "own_access", "user_challenges", "user_mails", "web_sessions"}
