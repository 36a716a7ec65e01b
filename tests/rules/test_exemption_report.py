"""The report of exemptions names every way in without a second factor, and agrees with real sign-ins."""

import json
from collections import Counter, defaultdict
from collections.abc import Iterator
from itertools import product
from pathlib import Path
from random import Random
from typing import Any

import pytest
import tomli_w

from cluster.services.audit.event_source import EventPage, EventRecord
from cluster.services.rules.exemption_causes import CAUSES, OPTIONS
from cluster.services.staff import console_reads, exemption_report
from frontends.console import exemptions as wording
from frontends.site import schema
from tests.rules.random_lists import ADDRESSES, NAMES, random_rules, some_continuing
from tests.support.long import long_except
from tests.support.radius import freeradius, manual
from tests.support.radius.asking import ACCEPT
from tests.support.radius.in_process import client
from tests.support.rules.directory import Connector
from tests.support.rules.examples import BY_PHONE, rule
from tests.support.rules.front_ends import asked, radius, table
from tests.support.rules.organization import Organization
from watchword.v1 import console_pb2 as console
from watchword.v1.settings_pb2 import OATH_PIN_REQUIRED, Settings

SERVICES = {"radius": "radius", "ldap": "ldap", "oidc": "oidc", "entra": "entra", "plugin": "plugins"}
VPN = {"kind": "radius", "password": "radius"}
WIKI = {"kind": "oidc", "first_factor": "directory"}
BY_TOKEN_ID = {"rule-skip": "skip", "rule-unenrolled": "allow", "exempt-network": "exempt_networks"}


@pytest.fixture(scope="module")
def other_server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[freeradius.FreeRadius]:
    server = freeradius.FreeRadius(tmp_path_factory.mktemp("freeradius"), [9])  # its proxy is not used
    yield server
    server.close()


async def with_site(org: Organization, *, forwards: bool = True, **applications: dict[str, Any]) -> None:
    services = defaultdict(list)
    for name, options in applications.items():
        services[SERVICES[options["kind"]]].append(name)
    file = {"applications": applications} | ({"radius": {"forward": {}}} if forwards else {})
    await org.manage(tomli_w.dumps(file), portal=[], **services)


async def report(org: Organization, *applications: str) -> list[dict[str, str]]:
    page = await org.operator.get_report(console.GetReportRequest(kind=console.REPORT_KIND_EXEMPTIONS))
    rows = (dict(zip(page.columns, e.cells, strict=True), named=" ".join(e.user_ids)) for e in page.rows)
    return [each for each in rows if each["application"] in applications and each["cause"] != "any_application"]


async def counts(org: Organization, application: str) -> dict[str, int]:
    """It also checks that the report of exempt users, read in small pages, agrees with each row's count and names."""
    request, named = console.GetReportRequest(kind=console.REPORT_KIND_EXEMPT_USERS, page_size=3), []
    while True:
        page = await org.operator.get_report(request)
        named += [tuple(each.cells[1:5]) for each in page.rows]
        request.page_token = page.next_page_token
        if not request.page_token:
            break
    rows = await report(org, application)
    for each in (each for each in rows if each["cause"] != "service_accounts"):
        users = [user for *exemption, user in named if exemption == [application, each["cause"], each["rule"]]]
        assert (len(users), " ".join(users[: exemption_report.NAMED_MAX])) == (int(each["users"]), each["named"])
    return {each["cause"]: int(each["users"]) for each in rows}


def test_each_option_of_an_application_declares_whether_it_exempts_anybody() -> None:
    """If this fails for a new option, add it to OPTIONS in cluster/services/rules/exemption_causes.py."""
    assert {kind: {*each} for kind, each in OPTIONS.items()} == {
        kind: {*each.__struct_fields__} for kind, each in schema.APPLICATIONS.items()
    }
    declared = {cause for each in OPTIONS.values() for cause in each.values() if cause}
    assert declared == {name for name, each in CAUSES.items() if not each.result} - {"bypass", "any_application"}


def test_each_cause_has_its_wording_and_is_in_the_manual() -> None:
    page = manual.PAGE.with_name("exemptions.md").read_text()
    assert [*wording.CAUSES] == [each for each in CAUSES if f"| `{each}` |" in page] == [*CAUSES]


async def at_the_gateway(org: Organization, port: int, user: str, address: str) -> str:
    """The cause for which the password alone is accepted, as the cluster has recorded it, or an empty string."""
    org.node.recorded.clear()
    if (await asked(port, user, freeradius.PASSWORD, address)).code != ACCEPT:
        return ""
    events = (each for each in org.node.recorded if each.kind in {"exempted", "forwarded"})
    unrecorded = "require_user_match" if user == "nobody" else "require_token"
    return next((BY_TOKEN_ID.get(each.token_id, "forward") for each in events), unrecorded)


async def on_a_page(org: Organization, page: Any, application: str, user: str, address: str) -> set[str]:
    required = await org.assess(user, application, address, client=page)
    found = {
        BY_TOKEN_ID.get(required.token_id, ""): required.accepted,
        "enroll": required.kind == "ENROLL",
        "remember": required.remember_ms and "CODE" in required.methods,
        "bypass": "BYPASS" in required.methods and not required.disabled,
    }
    return {cause for cause, applies in found.items() if applies}


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("lists", long_except([3, 60], 3))
async def test_the_report_agrees_with_real_sign_ins(
    org: Organization, tmp_path: Path, other_server: freeradius.FreeRadius, lists: int
) -> None:
    for name, group in zip(NAMES, ("sales", "admins", "sales", ""), strict=True):
        await org.add(name, token=name in NAMES[:2], group=group)
    await org.add("disabled", group="sales")
    await org.operator.disable_user("disabled")
    await org.operator.issue_bypass("ben", "test", seconds=3600)
    await with_site(org, vpn=VPN, wiki=WIKI, entra={"kind": "entra"})
    services = {name: await org.service(name) for name in ("radius", "oidc", "entra")}
    servers = table("upstream", other_server) + table("forward", other_server, "unknown_names = true")
    random, seen = Random(lists), Counter[str]()
    for _ in range(lists):
        choices = {"exempt_networks": ["10.1.0.0/16"], "require_token": False, "trust_address": False}
        options = {"password": "radius"} | {name: each for name, each in choices.items() if random.random() < 0.4}
        limit = random.choice([{"permitted_groups": ["local:sales"]}, {}, {}])
        options |= {} if limit else {"require_user_match": random.random() < 0.5}
        rules = some_continuing(random, random_rules(random, 0.15))[: random.randint(1, 4)]
        await with_site(org, vpn=VPN | options | limit, wiki=WIKI | limit, entra={"kind": "entra"})
        await org.apply(tomli_w.dumps({"rules": rules}), at_once=True)
        real = defaultdict(set)
        async with radius(services["radius"], tmp_path, client(tomli_w.dumps(options)) + servers) as port:
            for user, address in product((*NAMES, "disabled", "nobody"), ("", *ADDRESSES)):
                real["vpn", await at_the_gateway(org, port, user, address)].add(user)
                for application, service in (("wiki", "oidc"), ("entra", "entra")):
                    for cause in await on_a_page(org, services[service], application, user, address):
                        real[application, cause].add(user)
        reported = defaultdict(list)
        for row in await report(org, "vpn", "wiki", "entra"):
            reported[row["application"], row["cause"]].append(row)
        for key in {*real, *reported} - {("vpn", ""), ("vpn", "bypass")}:
            users, case = [int(each["users"]) for each in reported[key]], (key, real[key], options, limit, rules)
            # A user may have the same cause under several rules.
            assert max(users, default=0) <= len(real[key] - {"nobody"}) <= sum(users), (reported[key], case)
            assert "nobody" not in real[key] or any(each["others"] == "yes" for each in reported[key]), case
            seen[key[1]] += bool(real[key])
    causes = {"skip", "allow", "enroll", "forward", "remember", "bypass", *choices, "require_user_match"}
    assert len(causes & {*+seen}) >= (9 if lists > 3 else 4), seen


async def test_a_row_has_the_rule_with_its_condition_and_its_end(org: Organization) -> None:
    for name in NAMES:
        await org.add(name, token=name != "dora", group="sales" * (name != "carl"))
    await with_site(org, vpn=VPN, entra={"kind": "entra"})
    office = ('groups = ["sales"]', 'networks = ["192.0.2.0/24"]', 'hours = ["03:00-03:01"]', 'time_zone = "UTC"')
    await org.apply(
        rule('action = "skip"', "report_only = true", name="Tried")
        + rule('action = "skip"', f"until = {org.date(-1)}", name="Ended")
        + rule(*office, 'action = "skip"', f"until = {org.date(9)}", name="Office")
        + rule('unenrolled = "allow"', "continue = true", name="Rollout")
        + rule('methods = ["code"]', name="Codes"),
        at_once=True,
    )
    until_ms = org.node.state.access_rules.rules[2].until_ms
    condition = "groups: sales; hours: daily 03:00-03:01 UTC; networks: 192.0.2.0/24"
    assert [[*each.values()][1:] for each in await report(org, "vpn", "entra")] == [
        ["skip", "Office", "3", "no", condition, str(until_ms), "0", "one_factor", "anna ben dora"],
        ["allow", "Rollout", "1", "no", "", "0", "0", "one_factor", "dora"],
    ]
    await org.add("dora")
    assert await counts(org, "vpn") == await counts(org, "*") == {"skip": 3, "allow": 0}, "the next new user has it"


async def test_permitted_groups_and_disabled_users_reduce_the_count(org: Organization) -> None:
    for name in NAMES:
        await org.add(name, group="sales" * (name != "dora"))
    await org.operator.disable_user("carl")
    await with_site(org, vpn=VPN | {"permitted_groups": ["local:sales"]}, wiki=WIKI)
    await org.apply(rule('action = "skip"'))
    assert [await counts(org, each) for each in ("vpn", "wiki")] == [{"skip": 2}, {"skip": 3}]


async def test_an_unknown_membership_counts_as_exempt(org: Organization) -> None:
    await org.manage(directory=[])
    connector = await Connector.of(org)
    for name in NAMES[:2]:
        await connector.put(name, name)
    await org.apply(rule('groups = ["kiosks"]', 'action = "skip"'), at_once=True)
    assert [(e["users"], e["condition"]) for e in await report(org, "*")] == [
        ("2", "groups: kiosks; some memberships are unknown")
    ]
    await connector.store_groups({"anna": ["kiosks"]}, ["kiosks"])
    assert [(e["users"], e["condition"]) for e in await report(org, "*")] == [("1", "groups: kiosks")]


async def test_the_options_of_applications_are_reported(org: Organization) -> None:
    await org.open_phones()
    await org.add("anna", **BY_PHONE)
    await org.add("ben")
    await org.add("new", token=False)
    applications = {
        "vpn": VPN | {"on_unavailable": "accept", "remember_call_s": 300},
        "nas": {"kind": "ldap", "service_accounts": ["a", "b"], "checked_service_accounts": ["c"], "remember_s": 5},
        "switch": {"kind": "radius", "password": "passcode"},
        "pam": {"kind": "plugin"},
        "adfs": {"kind": "plugin", "password_checked": True},
        "own": {"kind": "oidc", "first_factor": "application"},
    }
    await with_site(org, forwards=False, **applications)
    assert {name: await counts(org, name) for name in (*applications, "portal")} == {
        "vpn": {"remember_call_s": 1, "on_unavailable": 3},
        "nas": {"remember_s": 2, "service_accounts": 3},
        **{name: {"code_only": 2} for name in ("switch", "pam")},
        **{name: {} for name in ("adfs", "own", "portal")},
    }
    assert [(e["others"], e["condition"], e["uses"]) for e in await report(org, "vpn")] == [
        ("no", "duration: 5m", "0"),
        ("yes", "", ""),
    ]
    await org.apply(rule('unenrolled = "forward"'))
    assert await counts(org, "vpn") == {"on_unavailable": 3}, "a rule matches, and there is no server to forward to"
    await org.operator.set_settings(Settings(oath_pin=OATH_PIN_REQUIRED))
    assert await report(org, "switch", "pam", "portal") == []


async def test_the_command_says_what_it_does_not_cover_and_gets_all_pages(
    org: Organization, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    await org.add("anna")
    for name in ("frontend", "everything"):  # these could choose their application
        await org.operator.revoke_client(name)
    await org.apply(rule('applications = ["a", "b", "c"]', 'action = "skip"'))
    monkeypatch.setattr("tools.users.reports.PAGE", 2)
    assert await org.command("report", "exemptions") == 0
    printed = capsys.readouterr()
    assert "Systems that don't ask it are not covered" in " ".join(printed.err.split())
    assert [each.split("\t")[:4] for each in printed.out.splitlines()[1:]] == [[e, "skip", "One", "1"] for e in "abc"]
    assert await org.command("report", "exemptions", "--json") == 0
    found = json.loads(capsys.readouterr().out)
    assert ("not covered" in found["scope"], found["counted_since_ms"], len(found["rows"])) == (True, None, 3)


async def test_uses_that_could_not_all_be_counted_are_called_incomplete(
    org: Organization, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    event = EventRecord(9, "2026-01-02T00:00:00Z", "exempted", token_id="rule-skip", application="vpn", rule="Gone")

    async def page(wanted: Any, *_: object) -> EventPage:
        return EventPage([event], event.place, 9, (), event.at_ms) if wanted.fits(event) else EventPage([], None)

    monkeypatch.setattr(org.node, "page", page)
    monkeypatch.setattr(console_reads, "USES_S", 0)
    assert await org.command("report", "exemptions") == 0
    printed = capsys.readouterr()
    assert "uses before 2026-01-02 00:00:00Z were not all counted" in " ".join(printed.err.split())
    row = [exemption_report.OTHER_APPLICATIONS, "skip", "Gone", "0", "no", "no longer in effect", "", "1"]
    assert printed.out.splitlines()[1].split("\t") == [*row, "one_factor"]
