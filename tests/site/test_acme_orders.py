"""When certificates are ordered again, and orders from a CA that requires external account binding."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock

import httpx
import pytest
import structlog

from agent import acme, renewal
from agent.account_keys import encode_base64url
from agent.checks import Checks
from agent.children import Children
from agent.directory import profile_path
from agent.plans import plans_of
from agent.processes import Supervised
from agent.program_files import OPTIONS_FILE, write_files
from frontends.site.machine_options import MachineOptions
from tests.site.pebble import pebble
from tests.support.debian_packages import program
from tests.support.end_to_end.running import wait_for
from tests.support.radius.asking import free_udp_ports
from tests.support.site.documents import changed, delivery, refusal
from tests.support.site.machines import Site
from tests.support.site.web import ACME, BEHIND, TEMPORARY, until_issued, with_acme
from tools.agent import CHILD_MODULE
from tools.install.ask_services import _ask_acme
from tools.install.dialog import Dialog
from tools.install.draft import Draft
from tools.output import Output
from watchword.errors import InvalidArgument
from watchword.internal_client import InternalClient
from watchword.profile import load_profile
from watchword.v1.site_pb2 import SiteProgress

pytestmark = pytest.mark.timeout(600)


def test_failed_orders_slow_down_to_one_a_day():
    pauses = []
    for _ in range(5):
        pauses.append(renewal.pause_s(sum(pauses), None))
    assert pauses == [60, 600, 6000, 86_400, 86_400]


async def test_a_new_machine_or_a_check_ends_the_pause(monkeypatch):
    monkeypatch.setattr(renewal, "LOOK_S", 0.001)
    monkeypatch.setattr(renewal, "PAUSES_S", (86_400.0,))
    client, checks, orders = AsyncMock(), Checks(list, None), asyncio.Queue()
    client.acquire_lease.return_value, client.follow_site.return_value = SimpleNamespace(epoch=1), SiteProgress()
    renewing = renewal.Renewal(client, None, BEHIND, structlog.get_logger(), checks.occasion)
    monkeypatch.setattr(renewing, "_order", AsyncMock(side_effect=lambda served: orders.put_nowait(served) or 0))
    await renewing.take(delivery(ACME, ["portal"]), 0)
    running = asyncio.create_task(renewing.run())
    try:
        for news in ({"web_machines": 1}, {"web_machines": 2}, {"check_ms": 5}):
            assert checks.extract_check_fields(SiteProgress(**news)) == SiteProgress(), (
                "it looks like a change of the site"
            )
            await asyncio.wait_for(orders.get(), 60)
    finally:
        running.cancel()
        await asyncio.wait({running})
    assert (orders.qsize(), checks.occasion()) == (0, (5, 2))


async def test_a_ca_that_asks_for_a_pause_gets_it(monkeypatch, capsys):
    async def limited(_file):
        acme._check_response(httpx.Response(429, headers={"Retry-After": "7200"}))

    monkeypatch.setattr(acme, "_value", limited)
    assert await asyncio.to_thread(acme.order, None) == 1
    job = AsyncMock()
    job.run_job.return_value = capsys.readouterr().err.encode().splitlines(), "it answers with HTTP 429"
    monkeypatch.setattr(renewal, "Supervised", lambda *_: job)
    client = AsyncMock()
    client.acquire_lease.return_value, client.follow_site.return_value = SimpleNamespace(epoch=1), SiteProgress()
    renewing = renewal.Renewal(client, None, BEHIND, structlog.get_logger(), lambda: None)
    monkeypatch.setattr(renewing, "_pause", pause := AsyncMock())
    await renewing.take(delivery(ACME, ["portal"]), 0)
    await renewing._take_turn()
    assert pause.call_args.args[0] == 7200


def test_the_first_machine_does_not_spend_an_attempt_on_its_own_start():
    checks = Checks(list, None)
    before = checks.occasion()
    checks.extract_check_fields(SiteProgress(web_machines=1))
    assert checks.occasion() == before


def test_half_a_binding_is_refused():
    assert "need each other" in refusal(changed({"web.acme": {"eab_key_id": "1"}}, TEMPORARY))


async def test_a_ca_that_requires_external_account_binding(tmp_path, capsys):
    program("haproxy", "haproxy")
    port, key = free_udp_ports(), encode_base64url(bytes(range(224, 256)))
    machine = MachineOptions(haproxy=True, web_listen=(f"127.0.0.1:{port}",), http_listen=(f"127.0.0.1:{port + 1}",))
    required = {"externalAccountBindingRequired": True, "externalAccountMACKeys": {"customer": key}}

    def delivered(secret):
        table = {"directory": ca.directory, "ca_file": "secret:pebble", "proxy": "none"}
        table |= {"eab_key_id": "customer", "eab_key": "secret:eab"} if secret else {}
        secrets = {"pebble": ca.ca_file.read_bytes(), "eab": secret.encode()}
        return delivery(changed({"web.acme": table}, TEMPORARY), ["portal"], **secrets)

    async def order(name, secret):
        (tmp_path / name).mkdir()
        write_files(
            tmp_path / name, renewal.list_served_certificates(delivered(secret), machine)[0].order.files, tmp_path
        )
        return await asyncio.to_thread(acme.order, tmp_path / name / OPTIONS_FILE)

    with pebble(tmp_path / "ca", port + 1, **required) as ca:
        plan = plans_of(delivered(key), machine, tmp_path)[-1]
        haproxy = Supervised(plan, Children(tmp_path, tmp_path, CHILD_MODULE), structlog.get_logger())
        try:
            assert await haproxy.start() == ""
            assert await order("none", "") == 1
            assert "set acme.eab_key_id" in capsys.readouterr().err
            assert await order("wrong", "A" * 43) == 1
            assert await order("right", key) == 0
            assert await order("renewal", "A" * 43) == 0, "an existing account needs no binding"
        finally:
            await haproxy.stop()


async def test_setup_asks_for_the_binding_that_the_ca_requires(tmp_path, monkeypatch):
    monkeypatch.setenv("no_proxy", "127.0.0.1")

    async def answered(more):
        file = tmp_path / "answers.toml"
        file.write_text(f'[web]\nacme_directory = "{ca.directory}"\nacme_ca_file = "{ca.ca_file}"\n{more}')
        file.chmod(0o600)
        return await _ask_acme(Dialog(Output(), file), Draft(), "mfa.example.org")

    with pebble(tmp_path / "ca", free_udp_ports(), externalAccountBindingRequired=True) as ca:
        with pytest.raises(InvalidArgument, match="missing"):
            await answered("")
        table = await answered(f'acme_eab_key_id = "customer"\nacme_eab_key = "{"A" * 43}"')
    assert (table["eab_key_id"], table["eab_key"]) == ("customer", "secret:acme-eab")


@pytest.mark.long
def test_the_certificate_arrives_when_the_machine_that_the_ca_asks_has_started(tmp_path):
    async def web_machines():
        async with InternalClient(load_profile(profile_path(first.agent_directory))) as client:
            return (await client.follow_site()).web_machines

    program("haproxy", "haproxy")
    with Site(tmp_path, 2, haproxy=True) as site, pebble(tmp_path / "ca", site.machines[1].http_port) as ca:
        first, second = site.machines
        site.run("machine", "set", second.name, "--services", "radius")
        with_acme(site, ca)
        wait_for(lambda: "acme_failed" in first.agent.output, "the first order to fail", 200)
        assert asyncio.run(web_machines()) == 1
        site.run("machine", "set", second.name, "--services", "portal")
        until_issued(site)
        assert (asyncio.run(web_machines()), ca.issued()) == (2, 1)
