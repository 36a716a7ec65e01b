"""The review of a site file compares two states, and the commands ask before anybody gains."""

import csv
import io
import json
import sys
from pathlib import Path
from typing import Any

import pytest

from cluster.services.rules import dry_run, exemption_causes, loosening, reviewing
from cluster.state.core.store import SINGLE
from cluster.state.rules.records import BOUND_NAMES, BoundName
from tests.support.rules.directory import Connector
from tests.support.rules.examples import rule
from tests.support.rules.organization import Organization
from tests.support.rules.reviews import changes_in
from tools.site import changes, reviews
from watchword.client import Client
from watchword.errors import NoAnswerInTime

VPN = '[applications.vpn]\nkind = "radius"\naddresses = ["192.0.2.10"]\nsecret = "secret:vpn"\npassword = "passcode"\n'
LIMITED = VPN + 'permitted_groups = ["local:remote"]\n'
RELAYED = VPN.replace("passcode", "ignored")
ORGANIZATION = '[organization]\nname = "Example"\n'
NO_KARLA = rule('applications = ["vpn"]', 'users = ["karla"]', 'action = "deny"')
# When the last restriction ends, front ends with an unknown application work again too.
OPENED = [("vpn", "+access", 1, "karla"), ("", "+access", 2, "karla", "lena")]
UNASKED = "the change was made without a question"


class Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True


async def begin(org: Organization, site: str) -> None:
    await org.add("karla", group="sales")
    await org.add("lena", group="remote")
    await changes.store_secret(org.operator, "vpn", b"0123456789abcdef0123456789abcdef")
    await changes.activate(org.operator, site, 0)


async def reviewed(org: Organization, site: str | None, rules: str | None = None) -> Any:
    file = None if rules is None else rules.encode()
    return await org.operator.review_change(await changes.build_proposal(org.operator, site, file))


async def applied(org: Organization, folder: Path, text: str, *options: str) -> int:
    (file := folder / "site.toml").write_text(text)
    return await org.command("site", "apply", str(file), *options)


async def test_rules_and_permitted_groups_are_reviewed_together(org: Organization) -> None:
    await begin(org, LIMITED)
    stored = list(org.node.state.records())
    opened = await reviewed(org, VPN)
    assert (changes_in(opened), reviews.gains(opened)) == (OPENED, True)
    (meanwhile,) = [each for each in (await reviewed(org, VPN, NO_KARLA)).review.changes if each.application]
    assert (meanwhile.while_waiting, meanwhile.examples) == (True, ["karla"]), "the rules follow the site file"
    lasting, _ = (await reviewed(org, VPN, rule())).review.changes
    assert not lasting.while_waiting
    assert list(org.node.state.records()) == stored, "a dry run stores nothing"
    await changes.activate(org.operator, VPN, 1)
    await org.apply(NO_KARLA)
    converted = await reviewed(org, LIMITED, "")
    assert (changes_in(converted), reviews.gains(converted)) == ([], False)


async def test_the_options_of_both_sides_count(org: Organization) -> None:
    await begin(org, RELAYED)
    office = await reviewed(org, RELAYED + 'exempt_networks = ["10.0.0.0/8"]\n')
    assert changes_in(office) == [("vpn", "+exemption", 2, "karla", "lena")], "an option was overlooked"
    outage = await reviewed(org, RELAYED + 'on_unavailable = "accept"\nremember_call_s = 60\n')
    assert [each.option for each in outage.review.changes] == ["on_unavailable", "remember_call_s"], "was overlooked"
    assert reviews.gains(outage)
    await changes.activate(org.operator, VPN + 'phones = "none"\n', 1)
    await org.apply(rule('users = ["lena"]', 'action = "skip"'))
    checked = await reviewed(org, RELAYED)
    assert changes_in(checked) == [("vpn", "+exemption", 1, "lena"), ("vpn", "+weaker_methods", 1, "karla")]
    assert checked.review.changes[1].methods == ["app", "call", "text"]
    assert not (await reviewed(org, VPN + 'phones = "none"\n' + ORGANIZATION)).review.changes


@pytest.mark.parametrize("network", ["10.0.0.0/8", " 10.0.0.0/8", "::ffff:10.0.0.0/104"])
async def test_exempt_networks_count_as_at_the_gateway(org: Organization, network: str) -> None:
    await begin(org, untrusted := RELAYED + "trust_address = false\n")
    checked = await reviewed(org, f'{untrusted}exempt_networks = ["{network}"]\n')
    assert changes_in(checked) == [("vpn", "+exemption", 2, "karla", "lena")], "an option was overlooked"


def test_each_option_that_exempts_is_compared() -> None:
    declared = {option for each in exemption_causes.OPTIONS.values() for option, cause in each.items() if cause}
    by_user = {"exempt_networks", "require_token", "password_checked"}  # these change what users are asked for
    assert declared - by_user <= loosening.LOOSENS.keys()


async def test_a_renamed_application_escapes_its_rules(org: Organization) -> None:
    await begin(org, VPN)
    await org.apply(NO_KARLA)
    await changes.store_secret(org.operator, "vpn", b"0123456789abcdef0123456789abcdef")
    checked = await reviewed(org, VPN.replace("applications.vpn", "applications.gate"))
    assert changes_in(checked) == [("gate", "+access", 2, "karla", "lena"), ("vpn", "access", 1, "lena")]
    assert checked.review.removed_applications == ["vpn"]


async def test_a_site_file_that_needs_several_requests_is_reviewed(org: Organization) -> None:
    await begin(org, LIMITED)
    assert changes_in(await reviewed(org, "# padding\n" * 6_000 + VPN)) == OPENED


async def test_a_terminal_is_asked_before_a_gain_or_a_removal(org, tmp_path, monkeypatch, capsys) -> None:
    async def answered(answer: str, text: str, *options: str) -> tuple[int, bool]:
        monkeypatch.setattr(sys, "stdin", Terminal(answer))
        return await applied(org, tmp_path, text, *options), "[y/N]" in capsys.readouterr().err

    await begin(org, VPN)
    assert await answered("", LIMITED) == (0, False), "a loss needs no confirmation"
    assert await answered("n\n", VPN) == (1, True), UNASKED
    assert await answered("n\n", ORGANIZATION) == (1, True), UNASKED
    assert await org.verify("karla", "vpn") == "NOT_PERMITTED"
    monkeypatch.setattr(sys, "stdin", Terminal("n\n"))
    assert await org.command("site", "revert", "1", "--json") == 1, UNASKED
    assert "1 user will gain access: karla" in capsys.readouterr().err
    assert await answered("y\n", VPN) == (0, True)
    assert await answered("n\n", ORGANIZATION) == (1, True), UNASKED  # a removal alone, since vpn has no limit now
    assert await answered("", ORGANIZATION, "--yes") == (0, False)


async def test_a_script_is_not_asked_and_gets_the_review_of_a_revert(org, tmp_path, capsys) -> None:
    await begin(org, VPN)
    await changes.activate(org.operator, LIMITED, 1)
    assert await org.command("site", "revert", "1", "--json") == 0
    change, _ = json.loads(capsys.readouterr().out)["changes"]
    assert (change["kind"], change["gain"], change["examples"]) == ("access", True, ["karla"])
    assert await applied(org, tmp_path, ORGANIZATION) == 0


async def test_an_empty_file_needs_yes(org: Organization, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert await applied(org, tmp_path, "") == 0, "it removes nothing"
    await begin(org, VPN)
    assert await applied(org, tmp_path, "# nothing\n", "--dry-run") == 0
    assert "These applications will be removed: vpn\n" in capsys.readouterr().out
    assert await applied(org, tmp_path, "# nothing\n") == 1, UNASKED
    assert await org.operator.list_applications(), "the application stays"
    assert await applied(org, tmp_path, "", "--yes") == 0
    assert not await org.operator.list_applications()


async def test_a_revert_does_not_depend_on_its_review(org, monkeypatch, capsys) -> None:
    async def too_slow(*_: Any, **__: Any) -> None:
        raise NoAnswerInTime("no answer")

    await begin(org, VPN)
    await changes.activate(org.operator, LIMITED, 1)
    monkeypatch.setattr(Client, "review_change", too_slow)
    assert await org.command("site", "revert", "1") == 0, "the review has prevented the revert"
    assert "it is unknown who gains or loses access" in capsys.readouterr().err


async def test_a_name_that_stands_for_another_group_is_a_change(org: Organization) -> None:
    await org.add("lena", group="remote")
    await org.add("karla")
    await org.apply(rule('applications = ["vpn"]', 'groups = ["remote"]', 'action = "skip"'))
    await (await Connector.of(org)).store_groups({"karla": ["remote"]}, ["remote"])
    state = org.node.state
    draft = state.begin_draft()
    draft.write(BOUND_NAMES, SINGLE, (BoundName("", "remote", ("directory",)),))
    found = dry_run.compare_states(state, state.with_transaction(draft), org.node.now_ms).changes
    assert [(each.gain, *each.examples) for each in found] == [(False, "lena"), (True, "karla")], "was overlooked"


async def test_the_lists_are_written_in_full(org, tmp_path, monkeypatch) -> None:
    await begin(org, LIMITED)
    names = ["=cmd", *(f"user-{number:02}" for number in range(20))]
    for name in names:
        await org.add(name, token=False)
    monkeypatch.setattr(reviewing, "PAGE_USERS", 9)
    file = tmp_path / "affected.csv"
    text = VPN + "remember_call_s = 60\n"
    assert await applied(org, tmp_path, text, "--dry-run", "--affected", str(file)) == 0
    option, *rows = csv.DictReader(io.StringIO(file.read_text("utf-8-sig")))
    assert (option["user"], option["kind"], option["detail"]) == ("", "option", "remember_call_s")
    rows = [each for each in rows if each["application"] == "vpn"]
    assert sorted(each["user"] for each in rows) == ["'=cmd", "karla", *names[1:]], "the list is incomplete"
    assert {(each["application"], each["change"], each["kind"]) for each in rows} == {("vpn", "gain", "access")}
    assert await applied(org, tmp_path, text, "--affected", str(file)) == 2, "no file is overwritten"
    assert await org.verify("karla", "vpn") == "NOT_PERMITTED"

    monkeypatch.setattr(reviewing, "_PAGE_BYTES_MAX", 150)
    pages = [each async for each in org.operator.list_affected(await changes.build_proposal(org.operator, VPN))]
    assert [name for each in pages for name in each.user_ids] == sorted(["karla", "lena", *names])
    assert max(each.ByteSize() for each in pages) < 170
