"""Replacing the list: wrong files, revisions, the dry run, and lists that wait for directory groups."""

import pytest

from cluster.services.errors import CallError
from cluster.services.rules.rule_file import rules_in
from cluster.state.apply import State
from cluster.state.invariants import find_violations
from tests.support.rules.examples import rule
from tests.support.rules.organization import Organization
from tests.support.services.site import reason
from watchword import errors
from watchword.v1 import administration_pb2 as administration
from watchword.v1.rules_pb2 import RuleGroup

VPN = rule('groups = ["VPN"]', name="Members") + rule('action = "deny"', name="Others")


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (rule('group = ["a"]'), 'rule "One": "group" is not an option; write groups'),
        (rule("groups = []"), 'rule "One": groups: the list is empty'),
        (rule('users = "anna"'), 'rule "One": users: this is not a list'),
        (rule('users = [""]'), 'rule "One": users: a name is empty'),
        (rule('networks = ["192.0.2.1/24"]'), "write 192.0.2.0/24"),
        (rule('networks = ["office"]'), 'rule "One": networks: "office" is not a network'),
        (rule('methods = ["sms"]'), "write one of: passkey, app, code, call, text, recovery-code, bypass"),
        (rule('action = "allow"'), 'rule "One": action: "allow" is not possible'),
        (rule('action = "deny"', 'methods = ["code"]'), 'rule "One": methods: this has no effect'),
        (rule('until = "2027-03-31"'), "without quotes"),
        (rule("until = 2027-03-31T12:00:00"), "is not a day"),
        (rule("remember = 7"), "is not a duration"),
        (rule('remember = "91d"'), "1 minute to 90 days"),
        (rule('report_only = "yes"'), "neither true nor false"),
        (rule(f"users = {[f'u{n}' for n in range(1001)]}"), 'rule "One": it lists 1,001 entries'),
        (rule() + rule(), 'rule "One": an earlier rule has the same name'),
        (rule() + "[[rules]]\n", "rule 2: name: a name is missing"),
        ("".join(rule(name=str(n)) for n in range(501)), "it has 501 rules"),
        ('[rules]\nname = "One"', "begin each rule with [[rules]]"),
        ("[[rule]]", '"rule" is outside of a rule'),
        ("name = ", "not valid TOML"),
        ("a." * 2_000 + "a = 1", "more than 32 parts"),  # the parser needs gigabytes for a longer one
        (rule("remember = 0x" + "f" * 5_000), "more than 63 bits"),
    ],
    ids=lambda text: text[-24:],
)
def test_a_wrong_file_is_refused_with_the_rule_and_the_cause(text: str, words: str) -> None:
    with pytest.raises(CallError) as raised:
        rules_in(text.encode())
    assert words in str(raised.value)


async def test_a_refused_file_and_a_dry_run_change_nothing(org: Organization) -> None:
    await org.add("anna", group="VPN")
    await org.apply(VPN)
    with pytest.raises(errors.InvalidArgument, match='rule "One": action'):
        await org.apply(rule("action = 1"))
    await org.apply("", dry_run=True)
    assert await reason(org.operator.replace_rules(b"", 0)) == "RULES_CHANGED"
    assert await reason(org.role("helpdesk").replace_rules(b"", 1)) == "NOT_ALLOWED"
    present = await org.role("auditor").get_rules()
    assert (present.revision, present.file.decode()) == (1, VPN)


async def test_a_list_larger_than_a_request_survives_a_change_of_the_site_and_a_snapshot(org: Organization) -> None:
    text = "".join(rule(f"users = {[f'user-{n}-{m}' for m in range(40)]}", name=str(n)) for n in range(200))
    assert len(text) > 2 * 48 * 1024
    await org.apply_unchecked(text)
    org.node.now_ms += 3_600_000
    await org.manage()
    org.node.state = State.load(org.node.state.position, org.node.state.records())
    assert not list(find_violations(org.node.state))
    assert (await org.operator.get_rules()).file.decode() == text
    assert (await org.operator.explain_rules("user-199-39", "vpn")).rule == "199"


async def test_a_list_must_leave_the_console_to_an_operator(org: Organization) -> None:
    await org.add("anna")
    await org.operator.set_user_role("anna", administration.ROLE_OPERATOR)
    console = 'applications = ["console"]'
    denial = rule(console, 'action = "deny"', name="Others")
    for text in (denial, rule(console, 'methods = ["passkey"]'), rule(console, f"until = {org.date(30)}") + denial):
        assert await reason(org.apply(text)) == await reason(org.apply(text, dry_run=True)) == "RULES_SHUT_OUT"
    await org.apply(rule(console, 'networks = ["192.0.2.0/24"]') + denial)


async def test_the_dry_run_names_what_is_probably_a_mistake(org: Organization) -> None:
    await org.add("anna", group="VPN")
    await org.add("new", token=False)
    site = '[applications.vpn]\nkind = "radius"\npassword = "ldap"\non_unavailable = "accept"\nrequire_token = false'
    await org.manage(site, radius=["vpn"])
    vpn = 'applications = ["vpn"]'
    text = (
        rule(vpn, 'networks = ["10.0.0.0/8"]', 'action = "skip"', name="Office")
        + rule(vpn, 'networks = ["10.1.0.0/16"]', 'users = ["anna", "nobody"]', name="Hidden")
        + rule(vpn, 'unenrolled = "allow"', f"until = {org.date(30)}", name="Rollout")
        + rule(vpn, 'groups = ["vpn", "vnp"]', 'methods = ["passkey"]', name="Passkeys")
        + rule('applications = ["wkii", "portal"]', 'action = "skip"', "until = 2020-01-01", name="Ended")
    )
    found = (await org.apply_unchecked(text, dry_run=True)).warnings
    assert [
        (each.kind, each.rule, each.subject, each.users) for each in found if each.subject != "wkii" or each.rule
    ] == [
        ("preempted", "Rollout", "vpn", 2),
        ("preempted", "Passkeys", "vpn", 1),  # by Office, and by Rollout
        ("preempted", "Passkeys", "vpn", 1),
        ("ends_without_method", "", "vpn", 1),
        ("never_matches", "Hidden", "", 0),
        ("unknown_user", "Hidden", "", 0),
        ("unknown_group", "Passkeys", "vnp", 0),
        ("never_matches", "Ended", "", 0),
        ("unknown_application", "Ended", "wkii", 0),
        ("no_effect", "Ended", "portal", 0),
        ("escapes", "", "vpn", 0),
        ("escapes", "", "vpn", 0),
        ("no_usable_method", "", "portal", 1),
        ("no_usable_method", "", "vpn", 2),
    ]
    assert found[-2].text == f"2 users would have no usable method for vpn after {org.date(30)}"
    assert "nobody" not in str(found)


async def test_new_rules_wait_until_their_groups_are_synchronized(org: Organization) -> None:
    await org.add("anna")
    await org.add("ben")
    connector = org.role("connector")
    lease = ("directory", (await connector.acquire_lease("directory", 3600)).epoch)
    await connector.report_groups(*lease, [])
    assert (await org.apply(VPN)).awaited_groups == ["vpn"]
    assert (await connector.get_wanted_groups("directory")).names == ["vpn"]
    await connector.report_groups(*lease, [RuleGroup(name="vpn", problem="no answer")])
    assert [each.kind for each in (await org.operator.get_rules()).warnings] == ["group_unreadable", "waits"]
    assert await org.verify("anna", "vpn") == await org.verify("ben", "vpn") == "ACCEPTED"

    await connector.put_memberships(*lease, {"anna": ["vpn"], **{f"other-{n}": ["vpn"] for n in range(1100)}})
    await connector.report_groups(*lease, [RuleGroup(name="vpn", known=True, exists=True, members=1101)])
    assert len(await connector.list_memberships("directory")) == 1101
    assert (await org.verify("anna", "vpn"), await org.verify("ben", "vpn")) == ("ACCEPTED", "RULE_DENIED")
    assert len((await org.operator.list_users()).users) == 2
    assert not (await org.operator.get_user("anna")).user.person.group

    await org.apply(rule('groups = ["other"]'), at_once=True)
    assert (await org.operator.get_rules()).active_revision == 2
