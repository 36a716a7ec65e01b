"""A sign-in with an unknown address or group must satisfy every rule that it could match."""

from pathlib import Path

import httpx
import pytest

from tests.support.oidc import flow
from tests.support.oidc.pushed import CHECKED
from tests.support.rules.directory import Connector
from tests.support.rules.examples import rule
from tests.support.rules.organization import DAY_MS, Organization
from tests.support.web.browsers import AsyncBrowser
from tests.support.web.entra import form_in
from tests.support.web.in_process import BASE, web
from watchword.v1.people_pb2 import HeldLease, PersonChange

GUESTS = rule('networks = ["192.0.2.0/24"]', 'methods = ["passkey"]', name="Guests")


async def test_a_forwarding_header_does_not_avoid_a_rule_for_the_network(org: Organization, tmp_path: Path) -> None:
    await org.add("anna")
    await org.apply(GUESTS)
    flow.oidc_files(tmp_path)
    app = web(tmp_path, CHECKED, org.frontend).client.app

    async def accepts_a_code(address: str, headers: dict[str, str]) -> bool:
        transport, headers = httpx.ASGITransport(app, client=(address, 1)), headers | {"sec-fetch-site": "same-origin"}
        async with AsyncBrowser(transport=transport, base_url=BASE, headers=headers) as browser:
            page = await browser.get("/oidc/authorize", params=flow.Flow(None).question | {"login_hint": "anna"})
            action, fields = form_in(page.text)
            answer = await browser.post(action, data=fields | {"code": org.code("anna")})
        return "code=" in answer.headers.get("location", "")

    assert await accepts_a_code("198.51.100.7", {})
    for headers in ({}, {"via": "1.1 x"}, {"x-forwarded-for": "198.51.100.7"}, {"forwarded": "for=198.51.100.7"}):
        assert not await accepts_a_code("192.0.2.7", headers)


async def test_an_unknown_address_must_satisfy_every_rule_that_it_could_match(
    org: Organization, capsys: pytest.CaptureFixture[str]
) -> None:
    await org.add("anna")
    await org.manage('[applications.nas]\nkind = "ldap"\n[applications.vpn]\nkind = "radius"\npassword = "passcode"')
    await org.apply(rule('networks = ["10.0.0.0/8"]', 'action = "skip"', name="Office") + GUESTS)
    assert await org.verify("anna", "nas") == "RULE_METHOD"
    for kind in ("unknown_address", "no_usable_method"):
        assert [each.subject for each in await org.warnings(GUESTS, kind)] == ["nas"]
    await org.command("rules", "explain", "anna", "--application", "nas")
    assert capsys.readouterr().out.splitlines()[-4:-1] == [
        "miss  Office (networks; the IP address is unknown)",
        "hit   Guests (must be satisfied; the IP address is unknown)",
        'The rule "Guests" decides (revision 1): require.',
    ]


async def test_a_group_is_unknown_until_the_users_own_directory_has_read_it(org: Organization) -> None:
    await org.manage(directory=[])
    own, other = await Connector.of(org), await Connector.of(org, "other")
    await own.put("anna", "1")
    await org.add("anna")
    await org.apply(rule('groups = ["leavers"]', 'action = "deny"'), at_once=True)
    assert await org.verify("anna", "vpn") == "RULE_DENIED"
    assert (await org.operator.explain_rules("anna", "vpn")).matches[0].unknown == ["groups"]
    await other.store_groups({}, [])
    await own.store_groups({}, ["leavers"])
    assert await org.verify("anna", "vpn") == "ACCEPTED"
    org.node.now_ms += 8 * DAY_MS
    assert await org.verify("anna", "vpn") == "ACCEPTED", "a connector that is down must not lock everyone out"


async def test_a_group_stays_unknown_however_long_the_sites_directory_is_silent(org: Organization) -> None:
    await org.manage(directory=[])
    own = await org.service("directory")
    lease = HeldLease(name="directory", epoch=(await own.acquire_lease("directory", 3600)).epoch)
    assert await own.put_people([PersonChange(user_id="anna", source_id="1")], lease=lease) == [None]
    await own.report_groups(lease.name, lease.epoch, [])
    await org.add("anna")
    await org.apply(rule('groups = ["leavers"]', 'action = "deny"'), at_once=True)
    org.node.now_ms += 8 * DAY_MS
    await (await Connector.of(org, "other")).store_groups({}, ["leavers"])
    assert await org.verify("anna", "vpn") == "RULE_DENIED", "unknown was allowed"


async def test_the_dry_run_warns_if_only_ipv6_is_left_out(org: Organization) -> None:
    lists = (["0.0.0.0/0"], ["128.0.0.0/1", "0.0.0.0/1"], ["0.0.0.0/0", "::/0"], ["0.0.0.0/1"], ["128.0.0.0/1"])
    text = "".join(rule(f"networks = {each}", 'action = "deny"', name=str(n)) for n, each in enumerate(lists))
    assert [each.rule for each in await org.warnings(text, "ipv6_missing")] == ["0", "1"]
