"""What the console's reads cost a node with 100,000 people: processor time, and for how long each holds the event loop.

Both are processor time, so other programs on the machine hardly change them. It needs no cluster: python -m
bench.console_reads
"""

import asyncio
import json
import time
from asyncio import events
from collections.abc import Awaitable, Callable
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace
from typing import Any, Final

from bench.population import token_id, user_id
from bench.real_users import with_real_users
from cluster.node.events.lines import CHAIN_START, Line, Note, chain_line, timestamp
from cluster.node.events.reader import TrailReader
from cluster.node.events.trail import file_name
from cluster.node.interpreter import prepare
from cluster.services.problems.listing import all_problems
from cluster.services.staff.console_reads import ConsoleReads
from cluster.state.apply import State
from cluster.state.clients.records import IssuingKey
from cluster.state.core.commands import VERSION
from cluster.state.core.records import ClusterIdentity, Role
from cluster.state.genesis import genesis
from cluster.state.members.records import Member
from watchword.v1 import cluster_pb2
from watchword.v1 import console_pb2 as messages
from watchword.v1.site_pb2 import ListMachinesResponse

USERS_COUNT: Final = 100_000
EVENTS: Final = 200_000
TIMES: Final = 20
NOW_MS: Final = 1_800_000_000_000
CLUSTER: Final = "c1" * 16
READS: Final[dict[str, tuple[str, Any]]] = {
    "people, all": ("FindPeople", messages.FindPeopleRequest()),
    "people, some": ("FindPeople", messages.FindPeopleRequest(text="user0123")),
    "people, one": ("FindPeople", messages.FindPeopleRequest(text="4930 1004711")),
    "people, by display name": ("FindPeople", messages.FindPeopleRequest(text="mueller anna")),
    "people, locked": ("FindPeople", messages.FindPeopleRequest(states=[messages.PERSON_STATE_LOCKED])),
    "people, without a factor": ("FindPeople", messages.FindPeopleRequest(states=[messages.PERSON_STATE_NO_FACTOR])),
    "people, never signed in": (
        "FindPeople",
        messages.FindPeopleRequest(states=[messages.PERSON_STATE_NEVER_SIGNED_IN]),
    ),
    "sign-ins": ("ListSignIns", messages.ListSignInsRequest()),
    "sign-ins of one": ("ListSignIns", messages.ListSignInsRequest(user_id=user_id(4711))),
    "overview": ("GetOverview", messages.GetOverviewRequest()),
    "report of factors": ("GetReport", messages.GetReportRequest(kind=messages.REPORT_KIND_FACTORS)),
    "report without a factor": ("GetReport", messages.GetReportRequest(kind=messages.REPORT_KIND_WITHOUT_FACTOR)),
}


def first_state() -> State:
    return with_real_users(
        genesis(
            cluster=ClusterIdentity(CLUSTER, 1, "ab" * 16, NOW_MS, VERSION),
            members={"d0" * 16: Member("node-1", "127.0.0.1:7002", "127.0.0.1:7001")},
            roles={f"watchword://{CLUSTER}/client/console": frozenset({Role.CONSOLE})},
            issuing_key=IssuingKey(b"private", b"certificate", b"root"),
            digest_key=bytes(32),
        ),
        USERS_COUNT,
    )


def write_trail(directory: Path, state: State) -> None:
    """An audit trail of sign-ins, in one file."""
    begin = Line(index=1, time=timestamp(NOW_MS), kind=Note.BEGIN, file=1, oldest=1, previous=CHAIN_START.hex())
    data, chain = chain_line(begin, CHAIN_START)
    with (directory / file_name(1)).open("wb") as file:
        file.write(data)
        for index in range(2, EVENTS):
            number = index * 7919 % USERS_COUNT
            line = Line(
                index=index,
                time=timestamp(NOW_MS + index * 10),
                kind="verify",
                decision="ACCEPT",
                reason="ACCEPTED",
                pseudonym=state.pseudonyms.pseudonym_of(user_id(number)),
                token_id=token_id(number),
                client="client/vpn",
                application="VPN",
                request_id=f"{index:032x}",
                number=1,
                of=1,
            )
            data, chain = chain_line(line, chain)
            file.write(data)


class Held:
    """The processor time of the longest callback in the event loop."""

    def __init__(self) -> None:
        self.longest_s = 0.0
        run = events.Handle._run  # noqa: SLF001 - there is no other place to measure at

        def timed(handle: events.Handle) -> None:
            began = time.thread_time()
            run(handle)
            self.longest_s = max(self.longest_s, time.thread_time() - began)

        events.Handle._run = timed  # type: ignore[assignment, method-assign]  # noqa: SLF001 - as above


async def cost(read: Callable[[], Awaitable[object]], held: Held, times: int = TIMES) -> dict[str, float]:
    """Milliseconds of processor time for each call, and of the longest stretch in the event loop."""
    held.longest_s, began = 0.0, time.process_time()
    for _ in range(times):
        await read()
    return {
        "processor_ms": round((time.process_time() - began) / times * 1e3, 2),
        "held_ms": round(held.longest_s * 1e3, 2),
    }


async def measure(directory: Path) -> dict[str, dict[str, float]]:
    state, held = first_state(), Held()
    write_trail(directory, state)
    prepare()
    status = cluster_pb2.GetStatusResponse(quorum=True)
    reads = ConsoleReads(  # type: ignore[abstract]  # only what is measured
        SimpleNamespace(state=state),  # type: ignore[arg-type]  # all that reads use of it
        lambda: all_problems(status, ListMachinesResponse(), (), state, NOW_MS),
        TrailReader(directory, lambda: state),
        lambda: NOW_MS,
    )
    context: Any = SimpleNamespace(time_remaining=lambda: 10.0)

    def read(name: str) -> Callable[[], Awaitable[object]]:
        method, request = READS[name]
        return lambda: getattr(reads, method)(request, context)

    found = {"first search": await cost(read("people, one"), held, times=1)}
    for name in READS:
        await read(name)()  # some are slower once
        found[name] = await cost(read(name), held)
    return found


def main() -> None:
    with TemporaryDirectory() as directory:
        print(json.dumps(asyncio.run(measure(Path(directory))), indent=1))


if __name__ == "__main__":
    main()
