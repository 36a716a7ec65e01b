"""A restriction restricts, or is refused: it can't newly name an unknown application, user or group."""

import pytest

from cluster.services.rules.restrictions import list_restricting
from cluster.state.rules.records import Action, Rule
from tests.support.rules.directory import Connector
from tests.support.rules.examples import rule
from tests.support.rules.organization import DAY_MS, WRONG
from watchword import errors

MISTYPED = {
    "application": 'applications = ["pay-roll"]',
    "user": 'users = ["bob", "bbo"]',
    "group": 'groups = ["local:Contracters"]',
    "bare group": 'groups = ["Contracters"]',
    "directory group": 'groups = ["directory:Contractors"]',
}
RESTRICTIONS = {
    "deny": ['action = "deny"'],
    "methods": ['methods = ["passkey"]', 'remember = "1d"'],
    "unenrolled": ['unenrolled = "deny"', "continue = true"],
    "plain": [],
}
DENY = 'action = "deny"'
OFFICE = ('networks = ["192.0.2.0/24"]', 'action = "skip"')
SITE = '[applications.vpn]\nkind = "radius"\npassword = "passcode"\napplication = "Corporate VPN"\n'


async def apply(org, text, **options):
    """Unlike `org.apply`, this makes no application known."""
    await org.operator.replace_rules(text.encode(), (await org.operator.get_rules()).revision, **options)


async def refusal_of(org, text, **options):
    with pytest.raises(errors.InvalidArgument, match="would restrict no one") as refusal:
        await apply(org, text, **options)
    return str(refusal.value)


@pytest.mark.parametrize("entry", MISTYPED)
@pytest.mark.parametrize("kind", RESTRICTIONS)
async def test_a_new_restriction_of_an_unknown_name_is_refused(org, kind, entry):
    await org.add("bob", group="Contractors")
    await apply(org, rule('groups = ["local:Contractors"]', DENY))
    for dry_run in (True, False):
        message = await refusal_of(org, rule(MISTYPED[entry], *RESTRICTIONS[kind]), dry_run=dry_run)
    assert "bbo" not in message
    assert ("report_only" in message) is (entry == "application")
    assert await org.verify("bob", "vpn") == "RULE_DENIED"


@pytest.mark.parametrize("entry", ["user", "group"])
async def test_a_stored_rule_cannot_become_a_restriction_of_an_unknown_name(org, entry):
    await org.add("bob")
    ended = f"until = {org.date(-2)}"
    for harmless in ((DENY, "report_only = true"), (DENY, ended), OFFICE, ('remember = "1d"',)):
        await apply(org, rule(MISTYPED[entry], *harmless))
        await refusal_of(org, rule(MISTYPED[entry], DENY))


async def test_a_rule_that_only_grants_restricts_if_it_overrides_a_later_grant(org):
    rollout = rule(MISTYPED["group"], 'unenrolled = "allow"', name="Rollout")
    await apply(org, rule(*OFFICE) + rollout)
    await refusal_of(org, rollout + rule(*OFFICE))


def test_a_result_that_nobody_has_listed_restricts():
    class LaterRule(Rule, frozen=True):
        needs_managed_device: bool = True

    assert not list(list_restricting([Rule("Office", action=Action.SKIP)], 0))
    assert list(list_restricting([LaterRule("Office", action=Action.SKIP)], 0))


async def test_an_application_is_known_from_the_site_file_a_stored_rule_or_a_recent_sign_in(org):
    def denying(application):
        return rule(f'applications = ["{application}"]', DENY)

    await org.add("bob")
    await org.manage(SITE, radius=["vpn"])
    for application in ("Shop", "Corporate VPN"):
        await org.frontend.verify("bob", WRONG, application=application)
    for known in ("vpn", "portal", "shop"):
        await apply(org, denying(known), dry_run=True)
    await refusal_of(org, denying("Corporate VPN"))

    org.node.now_ms += 3 * DAY_MS
    await refusal_of(org, denying("shop"))
    await apply(org, denying("shop") + "report_only = true\n")
    await apply(org, denying("shop"))
    assert await org.verify("bob", "shop") == "RULE_DENIED"


async def test_a_deleted_user_or_group_prevents_no_other_change(org):
    await org.add("bob", group="Contractors")
    entries = ('groups = ["Contractors"]', 'users = ["bob"]', DENY)
    other = rule(*OFFICE, name="Office")
    await apply(org, rule(*entries, name="Leavers"))
    await org.operator.delete_user("bob")
    shown = (await org.operator.get_rules()).file.decode()
    assert "deleted:bob" in shown
    await apply(org, shown + other, dry_run=True)
    await apply(org, rule(*entries, name="Renamed") + other, dry_run=True)
    await refusal_of(org, shown + rule('users = ["bob"]', DENY, name="Another rule"))


async def test_a_file_with_a_renamed_users_former_name_is_refused(org):
    connector = await Connector.of(org)
    assert not await connector.put("bob", "id")
    await apply(org, file := rule('users = ["bob"]', DENY))
    assert not await connector.put("robert", "id", "bob")
    assert "position 1" in await refusal_of(org, file)
    await apply(org, (await org.operator.get_rules()).file.decode() + rule(*OFFICE, name="Office"))
