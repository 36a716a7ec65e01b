"""How long each console page takes with 100,000 users and a million events: python -m bench.console_pages

One real node and one web program serve an operator, who opens each of the console's routes. The exit code is 1 if any
page takes over a second, including the first time. A search counts until it has a full page or has read everything.
Exports and the node's indexing after its start are reported, but have no limit.
"""

import asyncio
import html
import re
import secrets
import sys
import time
from collections import Counter
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from random import Random
from statistics import median
from tempfile import TemporaryDirectory
from typing import Any, Final

import httpx
import msgspec

from bench import pages
from bench.cluster_under_test import NO_DATA_FILES, ClusterUnderTest, running
from bench.console_reads import USERS_COUNT
from bench.population import token_id, user_id
from bench.stream import profile_of
from cluster.node.events.addresses import key_of
from cluster.node.events.lines import Line, timestamp
from cluster.node.events.trail import DIRECTORY, Owner, Trail, TrailLimits
from cluster.services.staff.console_reads import KEPT_UP_S
from cluster.state.apply import State
from cluster.state.challenges.records import HOUR_MS
from cluster.state.core.results import Reason, decision_of
from cluster.state.genesis import GENESIS_INDEX
from cluster.state.members.records import MEMBERS
from cluster.state.sessions.records import Proof
from cluster.state.sign_in import tallies
from cluster.state.sign_in.records import TALLIES
from datastore.files import RealFiles
from demo.telephones.passkey import Browser
from frontends.console import choices, reports, words
from frontends.console.pages import Console
from frontends.console.service import PARTS
from frontends.console.trail_search import SHOWN
from tests.support.web.entra import StandIn
from watchword.internal_client import InternalClient
from watchword.profile import load_profile
from watchword.v1.administration_pb2 import ROLE_OPERATOR
from watchword.v1.self_service_pb2 import DEVICE_TYPE_PASSKEY, Link
from watchword.v1.settings_pb2 import Settings

EVENTS: Final = 1_000_000
HOURS: Final = 30 * 24
TIMES: Final = 3
LIMIT_S: Final = 1.0
USER: Final = f"user={user_id(4711)}"
OUTCOMES: Final = (
    *[(Reason.ACCEPTED, each) for each in (Proof.CODE, Proof.PASSKEY, Proof.APP)] * 6,
    *[(each, Proof.NONE) for each in (Reason.WRONG, Reason.REPLAYED)],
)
_DAY: Final = (datetime.now(UTC) - timedelta(days=28)).date()
_SEARCHES: Final = ("", USER, "user=nobody", "address=10.0.18.103", "application=none", f"first={_DAY}&last={_DAY}")
# The queries with which a route is opened. Any other route gets only USER.
QUERIES: Final = {
    "": ("", "days=7", "days=30"),
    "/sign-ins": (*_SEARCHES, f"{USER}&answer=refused", "application=gateway-7&reason=3", "answer=accepted&reason=2"),
    "/sign-ins/table": (USER, ""),
    "/audit": (*_SEARCHES, "rule=gateway-7", "by=nobody", "kind=servers"),
    "/people": ("", "text=mueller", "text=nobody", *(f"state={each}" for each in words.STATES)),
    "/reports": tuple(f"kind={each}" for each in reports.KINDS),
    "/reports/table": ("kind=bypasses",),
    "/choices": tuple(f"kind={each}&text=e" for each in choices.KINDS),
    "/group": ("name=department+7",),
    "/rules/explain": (f"{USER}&application=gateway-7",),
    "/rules/move": ("revision=1&rule=1&to=2",),
    "/application/groups": ("name=gateway-7",),
    **dict.fromkeys(("/application", "/application/edit", "/application/confirm"), ("name=gateway-7",)),
}
# The first redirects an operator who has signed in. The others show files, which don't grow with the site.
LEFT_OUT: Final = ("/password", "/manual/{name:path}", "/application/certificate")


def urls() -> Iterator[str]:
    unused: Any = None
    routes = (route for part in PARTS for route in part(Console(unused, unused, unused)).routes())
    for path in (route.path.removeprefix("/console") for route in routes if "GET" in (route.methods or ())):
        if path not in LEFT_OUT:
            yield from (f"/console{path.format(asked='delete')}?{query}" for query in QUERIES.get(path, (USER,)))


def with_history(state: State, directory: Path) -> State:
    """Write 30 days of events, of which 1% are changes. Returns the state with their counts."""
    now_ms, key, random, counts = state.position.stamp_ms, key_of(state), Random(0), Counter[bytes]()
    owner = Owner(state.keys(MEMBERS)[0].decode(), state.identity.cluster_id, state.identity.incarnation_id)
    trail = Trail.open(RealFiles(), str(directory), owner, GENESIS_INDEX, lambda: now_ms, TrailLimits())
    pseudonyms = [state.pseudonyms.pseudonym_of(user_id(number)) for number in range(USERS_COUNT)]
    for first in range(1, EVENTS, 100):
        at_ms = now_ms - HOURS * HOUR_MS * (EVENTS - first) // EVENTS
        at, whom = timestamp(at_ms), random.choice(pseudonyms)
        lines = [Line(GENESIS_INDEX, at, "user_unlocked", pseudonym=whom, client="client/desk", number=first, of=first)]
        for number in range(first + 1, first + 100):
            user, (reason, proof) = number * 7919 % USERS_COUNT, random.choice(OUTCOMES)
            application, address = f"gateway-{user % 50}", f"10.{user >> 16}.{user >> 8 & 255}.{user & 255}"
            counts[tallies.key_of(at_ms, reason, proof, application)] += 1
            lines.append(
                Line(
                    index=GENESIS_INDEX,
                    time=at,
                    kind="verify",
                    decision=decision_of(reason).name,
                    reason=reason.name,
                    pseudonym=pseudonyms[user],
                    token_id=token_id(user),
                    client="client/radius",
                    application=application,
                    request_id=f"{number:032x}",
                    number=number,
                    of=number,
                    method=proof.name if proof else "",
                    sealed_address=key.seal(address, GENESIS_INDEX, number, at),
                )
            )
        trail.append(lines)
        if trail.is_full():
            trail.rotate()
    trail.close()
    counted = ((TALLIES.name, each, msgspec.msgpack.encode(count)) for each, count in counts.items())
    return State.load(state.position, sorted([*state.records(), *counted]))


async def _passkey_of_operator(operator: InternalClient, profile: Path, origin: str) -> str:
    """Add an operator with a passkey, which the forms need. Returns a proof for signing in."""
    await operator.set_settings(Settings(passkey_domain="localhost", passkey_origins=origin))
    await operator.add_user("olga")
    link, passkey = (
        Link(secret=(await operator.show_link("olga")).secret, browser=bytes(16)),
        Browser(origin, secrets.token_bytes(16)),
    )
    async with InternalClient(load_profile(profile)) as portal:
        session = (await portal.open_session(link=link)).session
        options = (await portal.add_device(session, DEVICE_TYPE_PASSKEY)).passkey_options
        added = await portal.confirm_device(session, passkey=passkey.create(options))
        await operator.set_user_role("olga", ROLE_OPERATOR)
        await operator.approve_devices("olga", [added.token_id])
        return passkey.get(await portal.begin_passkey())


async def _indexed(cluster: ClusterUnderTest) -> None:
    """Wait until the node has noticed the console, and is idle again."""
    began, before_s = time.monotonic(), cluster.used_s()
    await asyncio.sleep(KEPT_UP_S)
    used_s = -1.0
    while cluster.used_s() - used_s > 0.1:
        used_s = cluster.used_s()
        await asyncio.sleep(2)
    print(f"Indexed within {time.monotonic() - began:.0f} s, with {used_s - before_s:.0f} s of processor time")


async def _took_s(browser: httpx.AsyncClient, url: str) -> float:
    began, rows = time.perf_counter(), 0
    while True:
        page = await browser.get(url, timeout=600)
        assert page.status_code == httpx.codes.OK, f"{url}: {page.status_code}; does it need an entry in QUERIES?"
        rows += page.content.count(b'<th scope="row">')
        older = re.search(rb'href="([^"]+)">Search older entries', page.content)
        if older is None or rows >= SHOWN:
            return time.perf_counter() - began
        url = html.unescape(older[1].decode())


async def measure(directory: Path) -> float:
    """Print the time of each page, and return that of the slowest in seconds."""
    history = directory / DIRECTORY
    cluster = ClusterUnderTest.make(
        directory, USERS_COUNT, 1, amended=lambda state: with_history(state, history), snapshots=NO_DATA_FILES
    )
    history.rename(directory / "node-1" / DIRECTORY)
    slowest_s = 0.0
    async with running(cluster), InternalClient(profile_of(cluster, "node-1"), timeout_s=pages.WAIT_S) as operator:
        await pages.add_applications(operator)
        async with pages.web_program(cluster, operator, StandIn()) as (base, _), pages.browser_at(base) as browser:
            await _indexed(cluster)
            origin = f"https://localhost:{httpx.URL(base).port}"
            proof = await _passkey_of_operator(operator, directory / "web/client.toml", origin)
            await browser.post("/console/passkey", data={"attempt": "1", "passkey": proof})
            print("median slowest (ms)")
            for url in urls():
                is_export = "/table?" in url
                times_s = [await _took_s(browser, url) for _ in range(1 if is_export else TIMES)]
                slowest_s = slowest_s if is_export else max(slowest_s, *times_s)
                print(f"{median(times_s) * 1e3:6.0f} {max(times_s) * 1e3:7.0f} {url}", flush=True)
    return slowest_s


def main() -> int:
    with TemporaryDirectory() as directory:
        slowest_s = asyncio.run(measure(Path(directory) / "cluster"))
    print(f"The slowest page took {slowest_s:.2f} s; the limit is {LIMIT_S:.0f} s")
    return int(slowest_s > LIMIT_S)


if __name__ == "__main__":
    sys.exit(main())
