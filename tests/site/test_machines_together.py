"""Real nodes and agents: changes reach all machines in turns, and a broken one stops at the first."""

import asyncio
import json
import signal
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager
from itertools import cycle

import psutil
import pytest

from tests.support.end_to_end.running import enrol, wait_for
from tests.support.site.machines import Machine, Site
from tests.support.site.user import User
from tools.site.changes import new_value

pytestmark = pytest.mark.timeout(900)

VPN = '[applications.vpn]\nkind = "radius"\npassword = "passcode"\naddresses = ["127.0.0.1"]\nsecret = "secret:vpn"\n'
BROKEN = VPN + 'attributes = { No-Such-Attribute = "1" }\n'


async def with_vpn(site, *names):
    added = await asyncio.to_thread(site.run, "application", "add", "vpn", "--radius", "127.0.0.1")
    assert added["servers"] == [f"127.0.0.1:{each.port}" for each in site.machines]
    async with site.client() as client:
        for name in names:
            await enrol(client, name)
    return [User(name, added["secret"]) for name in names]


def pids(machine):
    return {each.pid for each in machine.programs()}


async def test_a_machine_runs_a_change_refuses_a_broken_one_and_starts_without_the_cluster(tmp_path):
    with Site(tmp_path) as site:
        (machine,) = site.machines
        (alice,) = await with_vpn(site, "alice")
        assert await alice.signs_in(machine.port, rounds=20)
        before = pids(machine)

        refused = site.apply(BROKEN)
        assert (refused.returncode, "No-Such-Attribute" in refused.stderr) == (1, True), refused.stderr
        assert pids(machine) == before, "the running server was not disturbed"
        status = site.command("status")
        assert "No-Such-Attribute" in status.stderr
        assert not status.stdout.startswith("Healthy")

        machine.node.end()
        machine.agent.end(signal.SIGKILL)
        wait_for(lambda: not any(map(is_alive, before)), "the programs to end with their agent")
        machine.stop()
        machine.start_agent()
        machine.agent.says('"event": "service_started"')
        machine.start_node()
        assert await alice.signs_in(machine.port, rounds=20), "the last good revision runs"


def is_alive(pid):
    try:
        return psutil.Process(pid).status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False


@asynccontextmanager
async def under_load(users, machines):
    """Each user signs in again and again at a gateway that knows two of the machines. Yields the results."""
    results, ending = [], asyncio.Event()

    async def load(user, ports):
        while not ending.is_set():
            results.append(await user.signs_in(*ports))
            await asyncio.sleep(0.1)

    pairs = cycle((one.port, other.port) for one in machines for other in machines if one is not other)
    tasks = [asyncio.create_task(load(user, next(pairs))) for user in users]
    try:
        yield results
    finally:
        ending.set()
        await asyncio.gather(*tasks)


@pytest.mark.long
@pytest.mark.timed
async def test_no_change_fails_a_sign_in_on_three_machines(tmp_path):
    with Site(tmp_path, 3) as site:
        users = await with_vpn(site, *(f"user-{number}" for number in range(6)))
        async with under_load(users, site.machines) as results:
            await asyncio.to_thread(change_three_machines, site)
        assert len(results) > 100
        assert set(results) == {True}, f"{len(results) - results.count(True)} of {len(results)} sign-ins failed"


def change_three_machines(site):
    before = [pids(each) for each in site.machines]
    assert site.apply(VPN + "timeout_s = 20\n").returncode == 0
    assert {each["revision"] for each in site.listed().values()} == {2}
    running = [pids(each) for each in site.machines]
    assert all(one.isdisjoint(other) for one, other in zip(before, running, strict=True))

    refused = site.apply(BROKEN)
    assert (refused.returncode, "No-Such-Attribute" in refused.stderr) == (1, True), refused.stderr
    assert [each["revision"] for each in site.listed().values()] == [2, 2, 2]
    assert sum(bool(each["problem"]) for each in site.listed().values()) == 1, "the others did not try it"
    assert site.apply(VPN + "timeout_s = 20\n[organization]\nname = 'Example Ltd'\n").returncode == 0
    assert [pids(each) for each in site.machines] == running, "only changed services restart"

    with ThreadPoolExecutor() as pool:  # two operators at once
        added = [pool.submit(site.run, "application", "add", f"wifi-{n}", "--radius", f"192.0.2.{n}") for n in (1, 2)]
    assert all(each.result()["secret"] for each in added)
    assert {each["name"] for each in site.run("application", "list")["applications"]} == {"vpn", "wifi-1", "wifi-2"}
    assert site.command("status").stdout.startswith("Healthy: 3 of 3 nodes")


@pytest.mark.long
async def test_a_machine_without_a_node_gets_only_its_services_and_catches_up(tmp_path):
    with Site(tmp_path) as site:
        (alice,) = await with_vpn(site, "alice")
        dmz = Machine(site.directory, "dmz-1")
        site.machines.append(dmz)
        site.run("machine", "invite", dmz.name, "--services", "portal", "--out", dmz.agent_directory)
        dmz.start_agent()
        wait_for(lambda: dmz.name in site.listed(), "the agent to report")
        portal = f'{VPN}[web]\naddress = "https://mfa.example.org"\n[portal]\n'

        with socket.create_server(("127.0.0.1", dmz.web_port)):
            refused = site.apply(portal)
            assert (refused.returncode, "dmz-1" in refused.stderr) == (1, True), refused.stderr
        assert site.apply(portal).returncode == 0, "the same file again, after the port was freed"
        (program,) = dmz.programs()
        secrets = {each.name for each in (tmp_path / program.cmdline()[-1]).parent.glob("secrets/*")}
        assert secrets == {"watchword.web-state.managed"}

        dmz.agent.end()
        assert site.apply(f'{portal}[organization]\nname = "Example Ltd"\n').returncode == 0, "it is skipped"
        assert "dmz-1 is offline" in site.command("status").stderr
        dmz.stop()
        dmz.start_agent()
        wait_for(lambda: len({each["revision"] for each in site.listed().values()}) == 1, "it to catch up")

        site.run("machine", "remove", dmz.name)
        wait_for(lambda: not dmz.programs(), "the removed machine's programs to stop")
        assert await alice.signs_in(site.machines[0].port, rounds=20)


@pytest.mark.long
async def test_the_second_of_two_editors_is_told_and_a_failure_brings_no_application_back(tmp_path):
    with Site(tmp_path) as site:
        (machine,) = site.machines
        (alice,) = await with_vpn(site, "alice")
        shown = site.command("site", "show").stdout
        assert site.apply(shown + '[organization]\nname = "First"\n').returncode == 0
        second = site.apply(shown + '[organization]\nname = "Second"\n')
        assert (second.returncode, "changed since" in second.stderr) == (1, True), second.stderr
        assert "First" in site.run("site", "show")["file"]

        site.run("application", "add", "wifi", "--radius", "192.0.2.1")
        assert site.apply(BROKEN.replace("vpn", "wifi").replace("127.0.0.1", "192.0.2.1")).returncode == 1
        assert await alice.signs_in(machine.port) is None, "the removed application came back"

        site.run("site", "revert", "1")
        assert await alice.signs_in(machine.port, rounds=20)
        former, alice.secret = alice.secret, site.run("secret", "rotate", "vpn")["secret"]
        assert await alice.signs_in(machine.port, rounds=20)
        assert await User("alice", former).signs_in(machine.port) is None


@pytest.mark.long
async def test_five_hundred_applications(tmp_path):
    with Site(tmp_path) as site:
        secrets = {f"gateway-{number}": new_value("gateway").decode() for number in range(500)}
        async with site.client() as client:
            await enrol(client, "alice")
            for name, secret in secrets.items():
                await client.set_secret(name, secret.encode(), 0)
        addresses = [*(f"10.0.{number // 250}.{number % 250}" for number in range(499)), "127.0.0.1"]
        tables = (VPN.replace("vpn", n).replace("127.0.0.1", at) for n, at in zip(secrets, addresses, strict=True))
        assert site.apply("".join(tables)).returncode == 0
        assert await User("alice", secrets["gateway-499"]).signs_in(site.machines[0].port, rounds=20)
        assert len(json.loads(site.command("application", "list", "--json").stdout)["applications"]) == 500
