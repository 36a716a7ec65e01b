"""While a machine's pages start or stop, it refuses connections, so that browsers go to another machine."""

import asyncio
from types import SimpleNamespace

import httpx
import pytest

from agent.ordering import start_all, stop_all
from tests.support.debian_packages import program
from tests.support.end_to_end.running import wait_for
from tests.support.site.machines import Site
from tests.support.site.web import HOST


class Program:
    """It starts or stops only when the test lets it."""

    def __init__(self, command, problem=""):
        self.plan, self.problem = SimpleNamespace(command=command), problem
        self.has_begun, self.may_finish = asyncio.Event(), asyncio.Event()

    async def start(self):
        self.has_begun.set()
        await self.may_finish.wait()
        return self.problem

    stop = start


async def test_haproxy_waits_for_the_web_programs_and_for_no_other():
    haproxy, portal, saml, radius = Program("haproxy"), Program("web"), Program("web", "it failed"), Program("radius")
    portal.may_finish.set()
    haproxy.may_finish.set()
    starting = asyncio.create_task(start_all([haproxy, portal, saml, radius], Program.start))
    await asyncio.gather(saml.has_begun.wait(), radius.has_begun.wait())
    assert not haproxy.has_begun.is_set(), "HAProxy listens without its programs"
    saml.may_finish.set()
    await haproxy.has_begun.wait()
    radius.may_finish.set()
    assert await starting == ["", "", "it failed", ""]


async def test_the_web_programs_run_until_haproxy_has_stopped():
    portal, haproxy = Program("web"), Program("haproxy")
    portal.may_finish.set()
    stopping = asyncio.create_task(stop_all([portal, haproxy]))
    await haproxy.has_begun.wait()
    assert not portal.has_begun.is_set(), "HAProxy listens without its programs"
    haproxy.may_finish.set()
    await stopping
    assert portal.has_begun.is_set()


@pytest.mark.long
@pytest.mark.timeout(600)
def test_a_restarted_machine_accepts_a_connection_only_when_it_has_pages(tmp_path):
    program("haproxy", "haproxy")
    with Site(tmp_path, haproxy=True) as site, httpx.Client(trust_env=False, timeout=60) as browser:
        (machine,) = site.machines

        def answers():
            try:
                answer = browser.get(f"http://127.0.0.1:{machine.web_port}/health", headers={"host": HOST})
            except httpx.ConnectError:
                return False
            assert answer.is_success, answer.text
            return True

        assert site.apply(f'[web]\naddress = "https://{HOST}"\n[portal]\n[console]\n').returncode == 0
        machine.agent.end()
        machine.agent.close()
        machine.start_agent()
        wait_for(answers, "the pages")
