"""How long pages take with 100,000 people, and what they cost others who sign in by code.

One web program serves the portal, the console and the pages for Microsoft Entra ID. A dozen people open one page after
the other, and look at each for a second. Those who sign in by code have a load generator of their own, which doesn't
wait for the browsers here.

Nodes and web program have as much priority as their systemd units give them. The browsers would be on other machines:
so they go first while pages are measured, and last while sign-ins are.
"""

import asyncio
import os
import re
import secrets
import sys
import time
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from itertools import cycle, islice
from pathlib import Path
from typing import Any

import httpx

from agent.machine.client_files import stage_client_files
from bench.cluster_under_test import ClusterUnderTest
from bench.figures import CpuMeter, percentile
from bench.overload import Load
from bench.population import LoadUser, token_id, user_id
from bench.ports import LOOPBACK, free_ports
from bench.priority import FIRST, LAST, WEB, weigh, weighing
from bench.stream import profile_of
from frontends.site.texts import dump_toml
from frontends.web.signing import new_key_file
from tests.support.web.browsers import AsyncBrowser
from tests.support.web.entra import StandIn, form_in
from tools.site import changes
from watchword.internal_client import InternalClient
from watchword.v1.administration_pb2 import ROLE_CONSOLE, ROLE_FRONTEND, ROLE_OPERATOR, ROLE_PORTAL
from watchword.v1.console_pb2 import FindPeopleRequest
from watchword.v1.settings_pb2 import Settings

USERS = 100_000
SIGNING_IN = 5_000
AT_PAGES = range(SIGNING_IN, SIGNING_IN + 5_000)  # people who only use pages
READERS = 4  # at a time: of the portal, of the console, and of the pages for Microsoft
WARM_UP_S = 2.0
PERIOD_S = 8.0
PAIRS = 6  # the machine's pace changes, so short periods alternate
A_SECOND = 100.0
BETWEEN_S = 1.0  # what a quick reader needs
WAIT_S = 30.0
CONFIGURATION = """listen = ["{host}:{port}"]
base = "https://localhost:{port}"
profile = "client.toml"
state_keys = ["file:state.key"]
certificate_file = "tls.pem"
key = "file:tls.pem"
posts_per_second = 1000
log_level = "warning"
[portal]
[console]
[entra]
tenant_id = "{microsoft.tenant}"
client_id = "{microsoft.client}"
signing_keys = ["file:tls.pem"]
[entra.stand_in]
issuer = "{microsoft.issuer}"
redirect_uri = "{microsoft.redirect_uri}"
keys_file = "microsoft.json"
"""
DRY_RUN = "/rules, dry run"  # a preview needs a passkey, so only the call behind it is measured
# The console's pages, with a person where one is named.
CONSOLE = (
    *("", "/people", "/people?text=user0123", "/people?text=mueller", "/people?state=locked", "/person?user={user}"),
    *("/sign-ins", "/mail", "/person/lost?user={user}", "/person/verify?user={user}", "/tokens", "/applications"),
    *("/rules", "/rules/explain?user={user}&application=vpn", "/servers", "/reports", "/reports?kind=without-factor"),
    DRY_RUN,
)

ROOMS = ("portal", "console", "entra")  # the portal's paths are the others

Figures = dict[str, list[float]]
DryRun = Callable[[], Awaitable[object]]
Visit = Callable[[Figures], Awaitable[None]]


async def measure_new(directory: Path) -> dict[str, Any]:
    """Compare the p99 of sign-ins by code in alternating periods with and without people at pages."""
    cluster = await asyncio.to_thread(ClusterUnderTest.make, directory, USERS)
    cluster.in_sessions = True
    cluster.start()
    try:
        await cluster.ready()
        async with AsyncExitStack() as stack:
            profile = replace(profile_of(cluster, "node-1"), endpoints=tuple(cluster.endpoints.values()))
            for name in cluster.endpoints:  # each reads all people once after its start, which takes seconds
                node = await stack.enter_async_context(InternalClient(profile_of(cluster, name), timeout_s=WAIT_S))
                await node.find_people(FindPeopleRequest(text="user0123"))
            load = Load(cluster, stack.enter_context(ExitStack()), SIGNING_IN)
            operator = await stack.enter_async_context(InternalClient(profile))
            microsoft = StandIn()
            base, web = await stack.enter_async_context(web_program(cluster, operator, microsoft))
            await operator.set_settings(Settings(console_code_alone=True))
            for number in AT_PAGES[:READERS]:
                await operator.set_user_role(user_id(number), ROLE_OPERATOR)
                await operator.approve_devices(user_id(number), [token_id(number)])
            await add_applications(operator)
            pids = {"nodes": cluster.pids(), "web": [web], "browsers": [os.getpid()]}
            dry_run = partial(operator.replace_rules, (await operator.get_rules()).file, dry_run=True)
            return await _measure(base, microsoft, load, dry_run, pids)
    finally:
        await asyncio.to_thread(cluster.stop)


async def add_applications(operator: InternalClient) -> None:
    """Add 50 applications, each with a rule."""
    addresses = {f"gateway-{number}": f"192.0.2.{number}" for number in range(50)}
    gateways = {
        name: {"kind": "radius", "password": "passcode", "addresses": [each], "secret": f"secret:{name}"}
        for name, each in addresses.items()
    }
    for name in gateways:
        await changes.store_secret(operator, name, changes.new_value(name))
    await changes.activate(operator, dump_toml({"applications": gateways}), 0)
    rules = [{"name": name, "applications": [name], "groups": [name], "action": "skip"} for name in gateways]
    await operator.replace_rules(dump_toml({"rules": rules}).encode())


@asynccontextmanager
async def web_program(
    cluster: ClusterUnderTest, operator: InternalClient, microsoft: StandIn
) -> AsyncIterator[tuple[str, int]]:
    """Start it. Returns its address and its process id."""
    own = cluster.directory / "web"
    with stage_client_files(own, "web") as made:
        answer = await operator.add_client("web", [ROLE_FRONTEND, ROLE_PORTAL, ROLE_CONSOLE], made.request)
        made.finish(answer.certificate_chain, answer.root_certificate, list(cluster.endpoints.values()))
    (port,) = free_ports(1)
    for name, data in {
        "web.toml": CONFIGURATION.format(host=LOOPBACK, port=port, microsoft=microsoft).encode(),
        "microsoft.json": microsoft.key_set().encode(),
        "tls.pem": new_key_file("localhost", datetime.now(UTC)),
        "state.key": secrets.token_hex(32).encode(),
    }.items():
        (own / name).write_bytes(data)
        (own / name).chmod(0o600)
    with (own / "log").open("wb") as log:
        words = ("-m", "tools.main", "web", "--config", str(own / "web.toml"))
        program = await asyncio.create_subprocess_exec(
            sys.executable, *words, stdout=log, stderr=log, start_new_session=True
        )
        weigh(program.pid, WEB)
    base = f"https://{LOOPBACK}:{port}"
    try:
        async with asyncio.timeout(WAIT_S), browser_at(base) as browser:
            while not await _answers(browser):
                assert program.returncode is None, f"the web program ended: {(own / 'log').read_text()}"
                await asyncio.sleep(0.1)
        yield base, program.pid
    finally:
        program.terminate()
        await program.wait()


def browser_at(base: str) -> httpx.AsyncClient:
    headers = {"sec-fetch-site": "same-origin"}
    return AsyncBrowser(base_url=base, verify=False, headers=headers, timeout=WAIT_S)


async def _answers(browser: httpx.AsyncClient) -> bool:
    try:
        return (await browser.get("/")).is_success
    except httpx.TransportError:
        return False


async def _measure(
    base: str, microsoft: StandIn, load: Load, dry_run: DryRun, pids: dict[str, list[int]]
) -> dict[str, Any]:
    """`pids`: of the programs whose processor time is a figure."""
    await load.open(A_SECOND, WARM_UP_S, 0)
    took_s, used_s = defaultdict[str, list[float]](list), Counter[str]()
    pages: dict[str, Figures] = defaultdict(lambda: defaultdict(list))
    users = map(LoadUser, AT_PAGES[READERS:])
    staff = [LoadUser(number) for number in AT_PAGES[:READERS]]
    turns = cycle(CONSOLE)
    console = [partial(_at_the_console, base, helpdesk, turns, dry_run) for helpdesk in staff]
    others = [partial(_at_the_portal, base, users), partial(_at_microsoft, base, microsoft, users)] * READERS

    async def sign_ins(kind: str, seed: int, visits: Sequence[Visit], priority: int = LAST) -> None:
        """Measure sign-ins by code while each of these page visits is repeated continuously."""
        with weighing(priority):
            reading = [
                asyncio.create_task(_keep_on(visit, pages[kind], place * BETWEEN_S / len(visits)))
                for place, visit in enumerate(visits)
            ]
            meters = {name: CpuMeter(each) for name, each in pids.items()}
            seen = await load.open(A_SECOND, PERIOD_S, seed)
            used_s.update({f"{name}_{kind}": meter.used_s() for name, meter in meters.items()})
            for each in reading:
                each.cancel()
            ended = await asyncio.gather(*reading, return_exceptions=True)
        assert all(isinstance(each, asyncio.CancelledError) for each in ended), f"a visit failed: {ended}"
        assert len(seen.took_s) == len(seen.ends), f"all are accepted: {seen.as_figures()['codes']}"
        took_s[kind] += [each for _, each in seen.took_s]

    for number in range(PAIRS):  # with the same arrivals each
        await sign_ins("without", number, [])
        await sign_ins("console", number, console)
        await sign_ins("all", number, [*console, *others])
    for number in range(PAIRS):
        await sign_ins("first", number, [*console, *others], FIRST)
    p99_ms = {kind: percentile(each, 99) * 1e3 for kind, each in took_s.items()}
    return {
        "people": USERS,
        "pages": sum(map(len, pages["first"].values())),
        **{f"{room}_p95_ms": _p95_ms(_of_room(room, pages["first"])) for room in ROOMS},
        "p95_ms": {name: _p95_ms(each) for name, each in pages["first"].items()},
        "a_second": {kind: sum(map(len, each.values())) / PAIRS / PERIOD_S for kind, each in pages.items()},
        "cores": {name: each / PAIRS / PERIOD_S for name, each in used_s.items()},
        "p99_ms": p99_ms,
        "p99_ratio": p99_ms["console"] / p99_ms["without"],
    }


def _of_room(room: str, pages: Figures) -> Iterator[float]:
    for name, times_s in pages.items():
        first = name.removeprefix("POST ").split("/")[1]
        if (first if first in ROOMS else "portal") == room:
            yield from times_s


def _p95_ms(times_s: Iterable[float]) -> float:
    return percentile(list(times_s), 95) * 1e3


async def _keep_on(visit: Visit, pages: Figures, after_s: float) -> None:
    await asyncio.sleep(after_s)
    while True:
        await visit(pages)


async def _at_the_portal(base: str, people: Iterator[LoadUser], pages: Figures) -> None:
    """Sign in with a name and a code, and look at the own page."""
    person = next(people)
    async with browser_at(base) as browser:
        await _open(browser, "/", pages)
        await _post(browser, "/", pages, user=person.user_id)
        await _open(browser, "/code", pages)
        await _post(browser, "/code", pages, code=person.next_code())
        own = await _open(browser, "/me", pages)
        assert person.user_id in own, "the person is signed in"


async def _at_microsoft(base: str, microsoft: StandIn, people: Iterator[LoadUser], pages: Figures) -> None:
    """Answer Microsoft's question with a code. The second page's time has that of `Verify` in it."""
    person = next(people)
    async with browser_at(base) as browser:
        microsoft.person = person.user_id
        asked = await _send(browser, "/entra/authorize", pages, httpx.codes.OK, microsoft.form())
        form = form_in(asked)[1] | {"code": person.next_code()}
        await asyncio.sleep(BETWEEN_S)
        answered = await _send(browser, "/entra/answer", pages, httpx.codes.OK, form)
        assert "id_token" in form_in(answered)[1], "the code is accepted"
        await asyncio.sleep(BETWEEN_S)


async def _at_the_console(base: str, person: LoadUser, turns: Iterator[str], dry_run: DryRun, pages: Figures) -> None:
    """A period is too short for all pages, so each visit continues where the others have stopped."""
    async with browser_at(base) as browser:
        await _open(browser, "/console/sign-in", pages)
        await _post(browser, "/console/sign-in", pages, user=person.user_id, code=person.next_code())
        for page in islice(turns, len(CONSOLE)):
            if page == DRY_RUN:
                began = time.perf_counter()
                await dry_run()
                pages[f"/console{page}"].append(time.perf_counter() - began)
                continue
            shown = await _open(browser, f"/console{page.format(user=user_id(4711))}", pages, name=f"/console{page}")
            assert re.search("<nav", shown), f"{page} is shown"


async def _open(browser: httpx.AsyncClient, path: str, pages: Figures, name: str = "") -> str:
    began = time.perf_counter()
    answer = await browser.get(path)
    pages[name or path].append(time.perf_counter() - began)
    assert answer.status_code == httpx.codes.OK, f"{path}: {answer.status_code} {answer.headers.get('location')}"
    await asyncio.sleep(BETWEEN_S)
    return answer.text


async def _post(browser: httpx.AsyncClient, path: str, pages: Figures, **form: str) -> None:
    await _send(browser, path, pages, httpx.codes.SEE_OTHER, {"attempt": secrets.token_hex(8), **form})


async def _send(
    browser: httpx.AsyncClient, path: str, pages: Figures, status: httpx.codes, form: dict[str, str]
) -> str:
    began = time.perf_counter()
    answer = await browser.post(path, data=form)
    pages[f"POST {path}"].append(time.perf_counter() - began)
    assert answer.status_code == status, f"{path}: {answer.status_code}"
    return answer.text
