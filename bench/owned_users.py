"""What 100,000 users of a program cost a site's 10,000 employees: python -m bench.owned_users

Two clusters of one node run side by side, with and without those users. Calls go to them in turns, so each ratio of
their median times is from one run, and the machine's other load affects both alike.
"""

import asyncio
import json
import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Any, Final

from bench.cluster_under_test import ClusterUnderTest, running
from bench.console_reads import READS
from bench.population import IdleUsers, secret_of, user_id
from bench.stream import profile_of
from cluster.state.apply import Record, State
from cluster.state.clients.records import ROLES, Roles
from cluster.state.core.names import client_prefix
from cluster.state.core.owned_names import owned_id
from cluster.state.core.records import Role
from cluster.state.core.results import Reason
from cluster.state.owned.records import OWNERS, RECEIPTS, Owner, Receipt
from cluster.state.sign_in.records import ATTEMPTS, MAIN_FAILURES, RECOVERY_CODES, Attempt, Failures, RecoveryCodes
from cluster.state.site.records import PROGRAMS, USERS_MAX_MOST, Program
from cluster.state.tokens.records import TOKENS, Token, TokenStatus, TokenType
from cluster.state.users.records import USERS, User
from factors.otp import Algorithm
from watchword.internal_client import InternalClient

EMPLOYEES: Final = 10_000
OWNED: Final = 100_000
WITH_FAILURES: Final = 100  # of both kinds of users, one in so many has mistyped the last code
ROUNDS: Final = 301

Work = Callable[[], Awaitable[object]]


def owned_records(users: int, now_ms: int) -> Iterator[Record]:
    """A program, and its users. Each has an app and recovery codes, and has signed in."""
    yield PROGRAMS.name, b"shop", PROGRAMS.encode(Program(password_checked=True))
    yield OWNERS.name, b"shop", OWNERS.encode(Owner(USERS_MAX_MOST))
    for number in range(users):
        name = owned_id("shop", str(number))
        key = name.encode()
        token_id = f"o{number:015}"
        secret = secret_of(-1 - number)
        token = Token(name, TokenType.TOTP, TokenStatus.ACTIVE, Algorithm.SHA1, 6, 30, secret, now_ms)
        attempt = Attempt(now_ms, Reason.ACCEPTED, token_id, "client/shop", "shop", "")
        yield USERS.name, key, USERS.encode(User(enabled=True, created_ms=now_ms, token_ids=(token_id,)))
        yield TOKENS.name, token_id.encode(), TOKENS.encode(token)
        yield ATTEMPTS.name, key, ATTEMPTS.encode([attempt])
        yield RECEIPTS.name, key, RECEIPTS.encode(Receipt(secret.hex(), now_ms))
        yield RECOVERY_CODES.name, key, RECOVERY_CODES.encode(RecoveryCodes(secret[:16], (secret[:16],) * 10, now_ms))
        if number % WITH_FAILURES == 0:
            yield MAIN_FAILURES.name, key, MAIN_FAILURES.encode(Failures((now_ms,), 0))


def with_program(owned: int, state: State) -> State:
    """The state with a console, some failures of employees, and a program with so many users."""
    now_ms = state.position.stamp_ms
    console = f"{client_prefix(state.identity.cluster_id)}client/console"
    records = [*state.records(), (ROLES.name, console.encode(), ROLES.encode(Roles((Role.CONSOLE,))))]
    for number in range(0, EMPLOYEES, WITH_FAILURES):
        records.append((MAIN_FAILURES.name, user_id(number).encode(), MAIN_FAILURES.encode(Failures((now_ms,), 0))))
    return State.load(state.position, sorted([*records, *owned_records(owned, now_ms)]))


def work_of(client: InternalClient) -> dict[str, Work]:
    """What is measured, by its name."""
    employees = IdleUsers(EMPLOYEES)

    async def sign_in() -> None:
        with employees.one() as user:
            assert (await client.verify(user.user_id, user.next_code())).accepted

    async def status() -> None:
        answers = await client.get_statuses()
        await asyncio.gather(client.list_machines(), client.list_problems(dict(answers)))

    calls: dict[str, Any] = {"FindPeople": client.find_people, "GetReport": client.get_report}
    lists = {name: partial(calls[method], request) for name, (method, request) in READS.items() if method in calls}
    return {"sign-in": sign_in, "status": status, **lists}


async def compare(without: Work, with_owned: Work) -> dict[str, float]:
    times: dict[Work, list[float]] = {without: [], with_owned: []}
    for number in range(ROUNDS):
        for work in (without, with_owned) if number % 2 else (with_owned, without):
            began = time.perf_counter()
            await work()
            times[work].append((time.perf_counter() - began) * 1e3)
    before = median(times[without])
    after = median(times[with_owned])
    return {"without_ms": round(before, 2), "with_ms": round(after, 2), "ratio": round(after / before, 2)}


async def measure(folder: Path) -> dict[str, dict[str, float]]:
    sites = []
    async with AsyncExitStack() as stack:
        for owned in (0, OWNED):
            cluster = ClusterUnderTest.make(folder / str(owned), EMPLOYEES, 1, amended=partial(with_program, owned))
            await stack.enter_async_context(running(cluster))
            client = await stack.enter_async_context(InternalClient(profile_of(cluster, "node-1"), timeout_s=30))
            await client.find_people(READS["people, one"][1])  # it waits for the index
            sites.append(work_of(client))
        return {name: await compare(sites[0][name], sites[1][name]) for name in sites[0]}


def main() -> None:
    with TemporaryDirectory() as folder:
        print(json.dumps(asyncio.run(measure(Path(folder))), indent=1))


if __name__ == "__main__":
    main()
