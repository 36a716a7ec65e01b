"""A machine that is only slow keeps no old secret, and its services are neither killed nor called misconfigured."""

import asyncio
import json
import sys
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest
import structlog

from agent import processes
from cluster.services.problems.site import find_site_problems
from frontends.site.running import services_of
from tests.support.end_to_end.running import wait_for
from tests.support.site.machines import Site
from tools.site.changes import wait_until_applied
from watchword.errors import FailedPrecondition
from watchword.machines import STILL_STARTING
from watchword.v1.site_pb2 import ListMachinesResponse

VPN = '[applications.vpn]\nkind = "radius"\naddresses = ["{}"]\nsecret = "secret:vpn"\npassword = "ignored"\n'
IMPATIENT_AGENT = """
import os, agent.agent, agent.processes, tools.agent, tools.main
os.environ["SLOW_FOLDER"], tools.agent.CHILD_MODULE = {!r}, "tests.site.slow_child"
agent.processes.CHECK_S, agent.processes.START_S, agent.agent.RETRY_S_MAX = 1, 3, 1
tools.main.main()
"""


class SlowLaunch:
    def __init__(self):
        self.may_listen, self.runs, self.verdict = asyncio.Event(), 0, f"{processes.TOO_SLOW} 45 s"

    def launch_of(self, _plan):
        return self

    async def run(self, on_ready):
        self.runs += 1
        await self.may_listen.wait()
        on_ready(1)
        await asyncio.Event().wait()

    async def run_job(self, *_):
        return [], self.verdict

    async def close(self):
        pass


async def test_slowness_is_no_failure_of_a_check_or_a_start(monkeypatch):
    monkeypatch.setattr(processes, "START_S", 0)
    launch, log = SlowLaunch(), structlog.wrap_logger(structlog.ReturnLogger(), [])
    program = processes.Supervised(SimpleNamespace(name="radius"), launch, log)
    assert await program.check() == "", "slowness is a failure"
    launch.verdict = "a wrong option"
    assert await program.check() == "a wrong option"
    assert (await program.start(), program.problem, program.has_failed) == ("", STILL_STARTING, False)
    launch.may_listen.set()
    await program._tried.wait()
    assert (program.problem, launch.runs) == ("", 1)
    await program.stop()


def test_a_slow_start_is_reported_as_such():
    program = {"name": "radius", "services": ["radius"], "problem": STILL_STARTING}
    report = {"problem": f"radius: {STILL_STARTING}", "programs": [program]}
    found = ListMachinesResponse(machines=[{"name": "a", "services": ["radius"], "report": report}])
    assert [each.name for each in find_site_problems(found)] == ["service_slow"]
    assert [each["state"] for each in services_of(found)] == ["starting"]


async def test_a_failed_change_names_the_machines_that_run_it():
    async def list_machines():
        reports = {"a": {"revision": 2}, "b": {"revision": 1, "problem": "no port"}, "c": {"revision": 1}}
        return ListMachinesResponse(revision=2, machines=[{"name": k, "report": v} for k, v in reports.items()])

    with pytest.raises(FailedPrecondition, match=r"has failed on b: no port; it is in effect on a\b(?!,)"):
        await wait_until_applied(SimpleNamespace(list_machines=list_machines), None)


@pytest.mark.long
@pytest.mark.timeout(600)
def test_a_slow_machine_takes_a_secret_and_a_change(tmp_path):
    def running():
        return [each for each in machine.programs() if "run" in each.cmdline()]

    def problems():
        return {each["name"] for each in json.loads(site.command("status", "--json").stdout)["problems"]}

    with Site(tmp_path) as site, ThreadPoolExecutor(1) as threads:
        (machine,) = site.machines
        site.run("secret", "set", "vpn", stdin="a shared secret of enough length")
        assert site.apply(VPN.format("127.0.0.1")).returncode == 0
        machine.agent.end()
        machine.agent.close()
        machine.program = [sys.executable, "-c", IMPATIENT_AGENT.format(str(tmp_path))]
        machine.start_agent()
        machine.agent.says('"service_started"')

        (tmp_path / "slow-check").touch()
        site.run("secret", "set", "vpn", stdin="another shared secret of enough length")
        (program,) = running()
        directory = tmp_path.joinpath(program.cmdline()[-1]).parent
        assert (directory / "secrets/vpn.managed").read_text() == "another shared secret of enough length"
        site.until_running(1)

        (tmp_path / "slow-run").touch()
        try:
            applying = threads.submit(site.apply, VPN.format("127.0.0.0/8"))
            wait_for(lambda: applying.done() or "service_slow" in problems(), "the warning")
            assert not applying.done(), applying.result().stderr
            starting = running()
            assert ("change_failed" in problems(), site.listed()[machine.name]["revision"]) == (False, 1)
        finally:
            (tmp_path / "slow-run").unlink()
        assert applying.result().returncode == 0
        assert (running(), site.listed()[machine.name]["revision"]) == (starting, 2)
