"""Random histories of changes keep the promises in `access_history`. So do those that once broke them."""

import pytest

from tests.rules.access_history import ACCESS, EXEMPTION, UNSELECTED, it, seed
from tests.support.long import long_except

__all__ = ["it", "seed"]  # the fixtures
DENY_CONTRACTORS = [{"name": "No", "applications": ["vpn"], "groups": ["local:Contractors"], "action": "deny"}]
SKIP_WIKI = [{"name": "Skip", "applications": ["wiki"], "groups": ["directory:Wiki"], "action": "skip"}]
ONLY_PASSKEYS = [{"name": "Passkeys", "applications": ["shop"], "methods": ["passkey"]}]
SEEDS = (*range(1, 8), 9)  # each of these histories has all the cases that its test requires


@pytest.mark.timeout(900)
@pytest.mark.parametrize(("seed", "steps"), long_except([(0, 25), *((each, 200) for each in SEEDS)], (0, 25)))
async def test_a_random_history(it, steps):
    await it.do(it.enroll, name := it.directory.accounts[0].name)
    await it.do(it.sign_in, name, "wiki")
    for _ in range(steps):
        await it.step()
    assert it.seen["session: admitted"]
    assert it.seen["reported gain"]
    assert steps < 200 or it.seen.keys() >= {"revert", "rejoin", "delete_user", "disabled account", "pass_on_name"}


@pytest.mark.parametrize("department", ["", UNSELECTED])
async def test_an_imported_leaver_stays_out_even_if_the_name_passes_on(it, department):
    account = await it.do(it.import_leaver)
    await it.do(it.synchronize)
    assert it.seen["unmatched and disabled"]
    await it.do(it.pass_on_name, account, department, True)
    await it.do(it.synchronize)
    assert (("vpn", ACCESS) in it.decided[account.name]) == (not department)


async def test_a_leaver_whose_new_name_is_taken_stays_out(it):
    account = it.directory.accounts[0]
    await it.do(it.rename_account, account)
    await it.do(it.import_user, account.name)
    await it.do(it.set_account_enabled, account, False)
    await it.do(it.synchronize)
    assert it.seen["disabled account"]


async def test_a_deletion_lifts_no_denial(it):
    name = it.directory.accounts[0].name
    await it.do(it.set_local_group, name, "Contractors", True)
    await it.do(it.apply_rules, DENY_CONTRACTORS)
    await it.do(it.delete_user, name)
    await it.do(it.synchronize)
    assert ("wiki", ACCESS) in it.decided[name]


async def test_a_new_account_inherits_no_group_from_a_deleted_namesake(it):
    leaver = it.directory.accounts[0]
    (group,) = (each for each in it.directory.groups if each.name == "Wiki")
    group.members[:] = [leaver]
    await it.do(it.toggle_member, group, it.directory.accounts[1])
    await it.do(it.apply_rules, SKIP_WIKI)
    await it.do(it.synchronize)
    assert ("wiki", EXEMPTION) in it.decided[leaver.name]
    it.directory.groups.remove(group)
    await it.do(it.delete_user, leaver.name)
    leaver.id = leaver.id.replace("8000", "9000")
    await it.do(it.import_user, leaver.name)
    await it.do(it.synchronize)
    assert ("wiki", EXEMPTION) not in it.decided[leaver.name]


async def test_a_session_follows_the_rules_and_ends_with_a_failover_or_a_deletion(it):
    name = it.directory.accounts[0].name
    await it.do(it.enroll, name)
    await it.do(it.sign_in, name, "wiki")
    await it.do(it.apply_rules, ONLY_PASSKEYS)
    await it.do(it.delete_user, name)
    await it.do(it.restore_user, name)
    await it.do(it.synchronize)
    await it.do(it.sign_in, name, "wiki")
    await it.do(it.lose_link)
    await it.do(it.fail_over)
    assert it.seen.keys() >= {"session: refused by rules", "session: renamed or deleted", "session: failover"}


async def test_the_review_reports_weaker_methods(it):
    await it.do(it.enroll, it.directory.accounts[0].name)
    await it.do(it.apply_rules, ONLY_PASSKEYS)
    await it.do(it.apply_rules, [])
    assert it.seen["reported gain"]
