"""`explain`, a plain reading of the rules, and the real decisions agree, for random rules, users and addresses."""

from collections import Counter
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from ipaddress import ip_address, ip_network
from pathlib import Path
from random import Random
from typing import Any

import pytest
import tomli_w

from tests.rules.paths import ALONE, GROUPS, TRIED, WITHOUT_ADDRESS, WITHOUT_PASSWORD, Paths
from tests.rules.random_lists import some_continuing
from tests.support.rules.organization import Organization
from watchword.rule_calls import requirement_of

APPLICATIONS = list(TRIED)
NETWORKS = ["10.0.0.0/8", "10.1.0.0/16", "192.0.2.7", "2001:db8::/32", "0.0.0.0/0"]
ADDRESSES = ["", "10.1.2.3", "10.2.0.0", "192.0.2.7", "192.0.2.8", "2001:db8::1"]
METHODS = ["passkey", "code", "text", "recovery-code"]


def random_rule(random: Random, number: int, org: Organization) -> dict[str, Any]:
    def some(values: list[str]) -> list[str]:
        return random.sample(values, random.randint(1, len(values) // 2 + 1))

    action = random.choice(["require", "require", "deny", "skip"])
    options = {
        "applications": (0.6, some(APPLICATIONS)),
        "groups": (0.3, some(["sales", "vpn", "other"])),
        "users": (0.3, some(list(GROUPS))),
        "networks": (0.4, some(NETWORKS)),
        "until": (0.3, org.date(random.choice([-1, 1]))),
        "report_only": (0.15, True),
        "methods": (0.6 * (action != "deny"), some(METHODS)),
        "unenrolled": (0.6 * (action != "deny"), random.choice(["allow", "deny", "enroll"])),
        "remember": (0.3 * (action != "deny"), "1d"),
    }
    chosen = {name: value for name, (chance, value) in options.items() if random.random() < chance}
    if action == "deny" and "groups" in chosen:  # a denial must name groups that exist
        chosen["groups"] = [group for group in chosen["groups"] if group != "other"] or ["sales"]
    return {"name": f"Rule {number}", "action": action, **chosen}


def matches(rule: dict[str, Any], user: str, application: str, address: str, org: Organization) -> bool:
    """The conditions, as the manual states them."""
    in_networks = address and any(ip_address(address) in ip_network(each) for each in rule.get("networks", ()))
    return bool(
        (application in rule["applications"] if "applications" in rule else application not in {"portal", "console"})
        and ("groups" not in rule or set(rule["groups"]) & set(GROUPS[user]))
        and user in rule.get("users", [user])
        and ("networks" not in rule or in_networks)
        and org.date(0) <= rule.get("until", org.date(0))
    )


def where_addresses_are_known(rule: dict[str, Any]) -> dict[str, Any]:
    """With an unknown address, the strictest possible result counts. test_properties.py checks that."""
    listed = rule.get("applications", APPLICATIONS)
    known = [each for each in APPLICATIONS if each not in WITHOUT_ADDRESS]
    return rule | {"applications": [each for each in known if each in listed] or known}


@pytest.fixture
async def paths(org: Organization, tmp_path: Path) -> AsyncIterator[Paths]:
    async with AsyncExitStack() as stack:
        await (made := Paths()).start(org, tmp_path, stack)
        yield made


@pytest.mark.timeout(900)
@pytest.mark.parametrize("lists", [20, pytest.param(150, marks=pytest.mark.long)])
async def test_explain_agrees_with_every_front_end(org: Organization, paths: Paths, lists: int) -> None:
    random, seen = Random(lists), Counter[str]()
    for number in range(lists):
        await paths.next_day()
        rules = [random_rule(random, each, org) for each in range(random.randint(1, 7))]
        rules = some_continuing(Random(number), rules) if number % 2 else rules
        rules = [where_addresses_are_known(each) if "networks" in each else each for each in rules]
        rules.append({"name": "Known", "action": "require", "applications": APPLICATIONS, "until": org.date(-1)})
        await org.apply_unchecked(tomli_w.dumps({"rules": rules}))
        for application in APPLICATIONS:
            user = random.choice(list(GROUPS))
            has_networks = any("networks" in each for each in rules)
            address = "" if application in WITHOUT_ADDRESS else random.choice(ADDRESSES[has_networks:])
            case = (user, application, address, rules)
            explained = await org.operator.explain_rules(user, application, address)
            hits = [matches(each, user, application, address, org) for each in rules]
            assert [not each.missed for each in explained.matches] == hits, case
            deciding = [each for each, hit in zip(rules, hits, strict=True) if hit and not each.get("report_only")]
            end = next((place for place, each in enumerate(deciding) if not each.get("continue")), len(deciding))
            contributing = [each["name"] for each in deciding[: end + 1]]
            assert [each.rule for each in explained.matches if each.applies] == contributing, case
            assert explained.rule in (contributing or [""]), case
            required = requirement_of(explained.requirement)
            if required.accepted and application in WITHOUT_PASSWORD:
                continue
            methods = set() if explained.user_barred else required.methods & TRIED[application]
            expected = {ALONE} if required.accepted else methods
            assert await paths.accepted(user, application, address) == expected, case
            seen.update([required.kind, *expected, *["several"] * (len(contributing) > 1)])
    assert {"ACCEPT", "DENY", "NO_FACTOR", "CODE", "PASSKEY", "TEXT_MESSAGE", "several"} <= seen.keys(), seen


async def test_without_rules_each_user_gets_in_with_the_factors_that_the_user_has(paths: Paths) -> None:
    """This is how release 0.2.0 decides. Nobody gets in with the password alone."""
    has = {"anna": {"CODE", "PASSKEY"}, "ben": {"PASSKEY"}, "carl": {"CODE", "TEXT_MESSAGE"}}
    for application, tried in TRIED.items():
        await paths.next_day()
        found = {user: await paths.accepted(user, application, "10.1.2.3") for user in GROUPS}
        assert found == {user: has.get(user, set()) & tried for user in GROUPS}, application


async def test_no_page_takes_its_proxy_for_the_user(org: Organization, paths: Paths) -> None:
    pages = ["wiki", "microsoft", "portal", "console"]
    inside = {"name": "Inside", "applications": pages, "networks": ["10.0.0.0/8"]}
    await org.apply(tomli_w.dumps({"rules": [inside, {"name": "Outside", "applications": pages, "action": "deny"}]}))
    for page in pages:
        found = [await paths.accepted("anna", page, each) for each in ("10.1.2.3", "")]
        assert found == [{"CODE", "PASSKEY"}, set()], f"{page} is wrong about the address"
