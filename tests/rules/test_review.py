"""A review names the users who gain or lose something, and no others."""

from collections import defaultdict
from itertools import product
from pathlib import Path
from random import Random
from typing import Any

import pytest
import tomli_w

from cluster.services.rules.rule_file import METHODS
from cluster.state.core.records import AccessContext
from cluster.state.rules import enforcement, requirements
from cluster.state.rules.requirements import Outcome
from cluster.state.sessions.records import Proof
from cluster.state.users.fields import POSSIBLY
from tests.rules.random_lists import ADDRESSES, random_rules
from tests.support.rules.directory import Connector
from tests.support.rules.examples import BY_PHONE, rule
from tests.support.rules.organization import DAY_MS, WRONG, Organization
from tests.support.rules.permitting import permit
from tests.support.rules.reviews import changes_in

VPN = 'applications = ["vpn"]'
PAIR = rule(VPN, 'groups = ["remote"]', name="Members") + rule(VPN, 'action = "deny"', name="Others")
USERS = {"anna": "sales", "ben": "sales; admins", "carl": "admins", "dora": "", "emil": "sales", "fay": "sales"}
SOURCED = ["local:sales", "local:admins", "directory:field", "directory:office"]
APPLICATIONS = ("vpn", "wiki", "entra", "")
BY_STRENGTH = [
    Proof[each] for each in ("PASSKEY", "APP", "CODE", "PHONE_CALL", "TEXT_MESSAGE", "RECOVERY_CODE", "BYPASS")
]


def requirements_of(org: Organization, start_ms: int) -> dict[tuple[str, str, str, int], requirements.Requirement]:
    """What the cluster now requires of each user, everywhere, at both times of the day, and after the rules' end.

    `methods` are all that a sign-in is not refused for.
    """
    state, found = org.node.state, {}
    moments = [start_ms + days * DAY_MS + hours * 3_600_000 for days in (0, 10) for hours in (1, 13)]
    for application, user, address, at_ms in product(APPLICATIONS, USERS, ("", *ADDRESSES), moments):
        deciding = enforcement.verdict_at(state, state.access_rules, AccessContext(application, address), user, at_ms)
        asks = requirements.assumed_front_end(state, application)
        allowed = frozenset(each for each in BY_STRENGTH if not enforcement.refusal(deciding.rule, each))
        found[application, user, address, at_ms] = requirements.requirement_of(
            state, deciding.rule, user, asks, start_ms
        )._replace(methods=allowed)
    return found


def weaker_methods(old: requirements.Requirement, new: requirements.Requirement) -> set[Proof]:
    if {old.outcome, new.outcome} & {Outcome.DENY, Outcome.ACCEPT, Outcome.FORWARD}:
        return set()
    return {each for each in new.methods - old.methods if old.methods & set(BY_STRENGTH[: BY_STRENGTH.index(each)])}


def real_differences(old: requirements.Requirement, new: requirements.Requirement) -> set[str]:
    def has(each: requirements.Requirement) -> dict[str, bool]:
        return {
            "access": each.outcome is not Outcome.DENY,
            "method": each.outcome in {Outcome.SECOND_FACTOR, Outcome.ACCEPT, Outcome.FORWARD},
            "exemption": each.outcome in {Outcome.ACCEPT, Outcome.FORWARD},
            "enroll": each.outcome is Outcome.ENROLL,
            "remember": each.remember_ms > 0,
        }

    before, after = has(old), has(new)
    found = {"+" * after[kind] + kind for kind in before if before[kind] != after[kind]}
    found |= {"+remember_longer"} if 0 < old.remember_ms < new.remember_ms else set()
    found |= {"+weaker_methods"} if weaker_methods(old, new) else set()
    if "access" in found:
        return {"access"}
    if "+access" in found:
        return found - {"+method", "+remember"}
    return found & {"+exemption"} if after["exemption"] else found - ({"remember"} if "method" in found else set())


async def test_the_gains_and_losses_equal_the_real_differences(org: Organization) -> None:
    await compare_random_changes(org, 12)


@pytest.mark.long
@pytest.mark.timeout(900)
async def test_many_more_changes(org: Organization) -> None:
    await compare_random_changes(org, 200)


async def compare_random_changes(org: Organization, rounds: int) -> None:
    random, seen = Random(rounds), set()
    await org.open_phones()
    for name, groups in USERS.items():
        await org.add(name, token=name in {"anna", "ben", "emil"}, group=groups, **BY_PHONE if name == "ben" else {})
    await org.add_passkey(await org.session_by_link("carl"))
    await org.add("disabled", group="sales")
    await org.operator.disable_user("disabled")
    await org.manage(radius=["vpn"], oidc=["wiki"], entra=["entra"], portal=[])
    stored = {"dora": ["field"], "emil": ["field", "office"], "fay": [f"{POSSIBLY}field", "office"]}
    await (await Connector.of(org)).store_groups(stored, ["field", "office"])
    start_ms = org.node.now_ms = (org.node.now_ms // DAY_MS + 1) * DAY_MS
    timed = [{}] * 4 + [{"until": org.date(5)}, {"hours": ["12:00-24:00"], "time_zone": "UTC"}]
    for _ in range(rounds):
        rules = [each | random.choice(timed) for each in random_rules(random, 0.2)]
        rules = [
            each | {"groups": random.sample(SOURCED, len(each["groups"]))} if "groups" in each else each
            for each in rules
        ]
        text = tomli_w.dumps({"rules": rules})
        groups = {name: random.sample(SOURCED, random.choice([0, 0, 1, 2])) for name in APPLICATIONS[:3]}
        checked, before = await org.apply(text, dry_run=True, permitted_groups=groups), requirements_of(org, start_ms)
        await org.apply(text)
        await permit(org, groups)
        real, reviewed = defaultdict(set), defaultdict(list)
        rejects_others = await org.verify("nobody", "", WRONG) == "UNKNOWN_APPLICATION"
        for place, after in requirements_of(org, start_ms).items():
            if rejects_others and not place[0]:
                continue  # the review names the front ends instead: see test_unknown_applications.py
            for kind in real_differences(before[place], after):
                # A user who gets a further method when a rule ends is in two rows, so each method is counted apart.
                weaker = weaker_methods(before[place], after) if kind == "+weaker_methods" else [None]
                for method in weaker:
                    real[place[0], kind, method].add(place[1])
        for each in checked.review.changes:
            users = [*each.examples, *[None] * (each.users - len(each.examples))]
            for method in [METHODS[name] for name in each.methods] or [None]:
                reviewed[each.application, "+" * each.gain + each.kind, method] += users
        counts = [{key: len(users) for key, users in each.items()} for each in (reviewed, real)]
        assert counts[0] == counts[1], f"the review differs: {text}"
        assert all(set(each) - {None} <= real[key] for key, each in reviewed.items()), text
        seen |= {kind for _, kind, _ in real}
    assert {"access", "+access", "exemption", "+exemption", "method", "+method", "+weaker_methods"} <= seen


async def test_a_stricter_rule_that_opens_the_vpn_is_noticed(org: Organization, tmp_path: Path, capsys: Any) -> None:
    await org.add("karla", group="sales")
    await org.add("lena", group="remote")
    await org.add("new", token=False)
    await org.manage(
        '[applications.vpn]\nkind = "radius"\npassword = "passcode"\napplication = "Office VPN"', radius=["vpn"]
    )
    assert not await org.warnings(PAIR, "overruled"), "these two rules belong together"
    await org.apply(PAIR)
    (file := tmp_path / "rules.toml").write_text(rule('groups = ["sales"]', 'methods = ["code"]') + PAIR)
    assert await org.command("rules", "apply", str(file), "--dry-run") == 0
    shown = capsys.readouterr()
    assert shown.out.endswith(
        "\nOffice VPN (vpn):\n  1 user will gain access: karla\n\nThe file is valid. Nothing was changed.\n"
    )
    assert not shown.err, "the user without a method had none before"


async def test_a_denial_that_an_earlier_rule_overrules_is_noticed(org: Organization) -> None:
    await org.add("lena", group="remote; contractors")
    await org.add("otto", group="contractors")
    await org.apply(PAIR)
    denial = rule('groups = ["contractors"]', 'action = "deny"', name="Contractors")
    (warning,) = await org.warnings(PAIR + denial, "overruled")
    assert (warning.rule, warning.detail, warning.subject, warning.users) == ("Contractors", "Members", "vpn", 1)
    assert not await org.warnings(denial + PAIR, "overruled")
    await org.apply(PAIR + denial)
    assert not await org.warnings(PAIR + denial, "overruled"), "it is no longer new"


async def test_a_lifted_requirement_for_passkeys_is_noticed(org: Organization, tmp_path: Path, capsys: Any) -> None:
    await org.add("fiona", token=False, group="finance; remote")
    await org.add_passkey(await org.session_by_link("fiona"))
    await org.apply(passkeys := rule('applications = ["wiki"]', 'groups = ["finance"]', 'methods = ["passkey"]'))
    lines = 'groups = ["remote"]', 'methods = ["passkey", "code", "call"]'
    (file := tmp_path / "rules.toml").write_text(rule(*lines, name="No texts") + passkeys)
    assert await org.command("rules", "apply", str(file), "--dry-run") == 0
    assert "\nwiki:\n  1 user will be able to use weaker methods (code, call): fiona\n" in capsys.readouterr().out
    adding = await org.apply(rule(*lines, "continue = true", name="No texts") + passkeys, dry_run=True)
    assert (changes_in(adding), adding.review.has_gains) == ([], False)
    await org.apply(rule('methods = ["call", "text"]'))
    stronger = await org.apply(rule('methods = ["code", "call", "text"]'), dry_run=True)
    assert not changes_in(stronger), "a stronger method is not weaker"


async def overlaps(org: Organization, text: str) -> list[tuple[Any, ...]]:
    found = (await org.apply(text, dry_run=True)).warnings
    return [(e.kind, e.variant, e.rule, e.detail, e.users) for e in found if e.kind in {"preempted", "still_exempt"}]


async def test_an_earlier_rule_that_takes_users_from_a_new_one_is_named(org: Organization) -> None:
    for name, group in {"sam": "sales", "sue": "sales", "otto": ""}.items():
        await org.add(name, group=group)
    sales, rollout = ('groups = ["sales"]', 'methods = ["code"]'), rule('unenrolled = "allow"', name="Rollout")
    await org.apply(first := rule(*sales, name="Sales"))
    assert await overlaps(org, first + rollout) == [("preempted", "", "Rollout", "Sales", 2)], "a rule is not named"
    await org.apply(first := rule(*sales, "continue = true", name="Sales"))
    assert not await overlaps(org, first + rollout)
    await org.apply(first := rule(*sales, "continue = true", 'unenrolled = "email-link"', name="Sales"))
    assert await overlaps(org, first + rollout) == [("preempted", "unenrolled", "Rollout", "Sales", 2)]
    assert not await overlaps(org, first + rule('methods = ["code"]', name="Codes")), "it states no other result"


async def test_a_later_exemption_that_reaches_a_new_rule_is_named(org: Organization) -> None:
    await org.add("fiona", group="finance")
    await org.add("otto")
    office = rule('networks = ["10.0.0.0/8"]', 'action = "skip"', name="Office")
    later = (
        rule('remember = "7d"', "continue = true", name="Week") + office + rule('unenrolled = "allow"', name="Grace")
    )
    await org.apply(later)
    lines = 'groups = ["finance"]', 'methods = ["code"]', "continue = true"
    assert await overlaps(org, rule(*lines) + later) == [
        ("still_exempt", "remember", "One", "Week", 1),
        ("still_exempt", "allow", "One", "Grace", 1),
    ], "a rule is not named"
    assert not await overlaps(org, rule(*lines, 'remember = "never"', 'unenrolled = "email-link"') + later)
    assert not await overlaps(org, rule(*lines, 'applications = ["portal"]') + later), "the portal exempts no one"


async def test_a_gain_is_not_hidden_by_another_unread_group(org: Organization) -> None:
    await org.add("anna")
    await (await Connector.of(org)).store_groups({}, [])
    text = rule('groups = ["directory:a"]', 'action = "deny"') + rule(
        'groups = ["directory:b"]', 'action = "skip"', name="B"
    )
    assert changes_in(await org.apply(text, dry_run=True)) == [("", "access", 1), ("", "+exemption", 1)], (
        "was overlooked"
    )


async def test_the_members_of_an_unread_group_are_not_guessed(org: Organization) -> None:
    await org.add("anna", group="remote")
    await org.add("ben")
    await org.manage(radius=["vpn"], directory=[])
    await (await Connector.of(org)).store_groups({}, [])
    checked = await org.operator.review_permitted_groups({"vpn": ["local:remote", "directory:VPN"]})
    assert (changes_in(checked), checked.review.changes[0].unconfirmed) == ([("vpn", "access", 1)], True)
    assert [each.kind for each in checked.warnings] == ["waits"]
    text = rule('users = ["anna"]') + rule('groups = ["leavers"]', 'action = "deny"', name="Leavers")
    assert [each.variant for each in await org.warnings(text, "overruled")] == ["unconfirmed"]


async def test_the_options_of_an_application_count(org: Organization) -> None:
    await org.add("anna")
    await org.add("new", token=False)
    applications = {
        "codes": {"kind": "radius", "password": "passcode"},
        "office": {"kind": "radius", "password": "ldap", "exempt_networks": ["10.0.0.0/8"]},
        "rollout": {"kind": "radius", "password": "ldap", "require_token": False},
        "wiki": {"kind": "saml", "methods": ["passkey", "code"]},
    }
    await org.manage(tomli_w.dumps({"applications": applications}), radius=[*applications][:3], saml=["wiki"])
    checked = await org.apply(rule('applications = ["codes"]', 'action = "skip"') + rule(name="All"), dry_run=True)
    assert [
        (*row[:3], each.partial) for row, each in zip(changes_in(checked), checked.review.changes, strict=True)
    ] == [
        ("office", "method", 1, True),
        ("office", "exemption", 2, True),
        ("rollout", "method", 1, False),
        ("rollout", "exemption", 1, False),
    ]


@pytest.mark.parametrize(
    ("before", "after", "options"),
    [
        (rule(), "", ["remember_call_s", "require_user_match"]),
        (rule(), rule('users = ["anna"]'), ["require_user_match"]),
        (rule(), rule('networks = ["10.0.0.0/8"]'), ["remember_call_s", "require_user_match"]),
        (rule('users = ["temp"]', 'action = "deny"'), "", ["require_user_match"]),
        (rule('groups = ["directory:temps"]', 'action = "deny"'), "", ["require_user_match"]),
        (rule('users = ["anna"]'), "", ["remember_call_s"]),
        (rule(), rule(name="Renamed"), []),
        ("", rule(), []),
    ],
)
async def test_a_gateways_options_admit_more_where_a_rule_stops_matching(org, before, after, options) -> None:
    await org.add("anna")
    vpn = {"kind": "radius", "password": "ldap", "require_user_match": False, "remember_call_s": 60}
    await org.manage(tomli_w.dumps({"applications": {"vpn": vpn}}), radius=["vpn"], directory=[])
    await org.apply_unchecked(before, at_once=True)
    await (await Connector.of(org)).store_groups({"temp": ["temps"]}, ["temps"])
    changes = (await org.apply(after, dry_run=True)).review.changes
    assert [each.option for each in changes if each.gain] == options, "an option was overlooked"
