"""VPN sign-ins beyond a site's capacity: a flood of unknown names, too many users, and a slow directory.

Each part starts a site of its own on loopback, and loads it for a fixed time. The gateway sends a packet three times,
5 s apart. A user types the code in 1 to 3 s, and after a failure starts again in 2 to 5 s. Tokens are HOTP, but as with
TOTP, a user types an unanswered code again within its 30 s. An acceptance counts if the gateway still waits for it.
"""

import asyncio
import gc
import random
import re
import secrets
import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import AsyncExitStack, asynccontextmanager, closing, suppress
from itertools import cycle
from pathlib import Path
from typing import NamedTuple

import httpx

from bench import front_ends, organization
from bench.callers import ACCESS_ACCEPT, ACCESS_CHALLENGE, Gateway
from bench.cluster_under_test import ClusterUnderTest, running
from bench.load import CAPACITY_CALLERS, CAPACITY_S, closed_loop
from bench.population import PASSWORD, LoadUser
from bench.rounds import Figure

USERS = 5_000
RESEND_S, SENDS = 5.0, 3
TIMES = 4  # the overload, as a multiple of the capacity
OVERLOAD_S = 25.0
RETURNING_A_SECOND, PROMPT_S = 20, 5.0
RECONNECT_S, RECONNECTED_S, RECONNECT_DELAY_S, RECONNECT_TRIES = 30.0, 90.0, 0.15, 20
SLOW_A_SECOND, SLOW_S, SLOW_COUNTED_S, SLOW_DELAY_S = 80, 30.0, 10.0, 0.5
CONNECTIONS, ANSWERS = 50, 3  # to the directory by default, and from it for each sign-in
RECOVERY_S_MAX = 60.0
SEED = 400
ACCEPTED, WITHOUT_CODE = "accepted", "accepted without a code"
ACCEPTANCE, LOCKOUT = 'decision="ACCEPT"', 'reason="LOCKED"'  # labels of a metric

now = time.monotonic


class User(LoadUser):
    """A user who may be in several sign-ins at once, but types one code at a time."""

    def __init__(self, number: int) -> None:
        super().__init__(number)
        self._typing = asyncio.Lock()
        self._unanswered = -1.0, ""  # the period in which a code got no answer, and that code

    async def sign_in(self, gateway: Gateway, typing_s: float = 0.0) -> str:
        answer, state = await gateway.ask(self.user_id, PASSWORD)
        if answer != ACCESS_CHALLENGE:
            return {0: "password unanswered", ACCESS_ACCEPT: WITHOUT_CODE}.get(answer, "password rejected")
        await asyncio.sleep(typing_s)
        async with self._typing:
            period = time.time() // 30
            code = self._unanswered[1] if self._unanswered[0] == period else self.next_code()
            self._unanswered = period, code  # also if the run ends meanwhile
            answer, _ = await gateway.ask(self.user_id, code, state)
            if answer:
                self._unanswered = -1.0, ""
        return {0: "code unanswered", ACCESS_ACCEPT: ACCEPTED}.get(answer, "code rejected")


class Success(NamedTuple):
    """When a user arrived and was accepted, in seconds from the start."""

    came_s: float
    in_s: float


class Crowd:
    """Users who arrive at random, whatever the site does. Each tries up to `tries` times."""

    def __init__(self, gateway: Gateway, users: Iterator[User], *, tries: int = 3, types: bool = True) -> None:
        self.came_s: list[float] = []
        self.successes: list[Success] = []
        self.outcomes = Counter[str]()
        self._gateway, self._users, self._tries, self._types = gateway, users, tries, types
        self._random = random.Random(SEED)
        self._began = now()

    async def run(self, a_second: float, seconds: float, until_s: float = 0.0) -> None:
        """Let users arrive for `seconds`. Those who are not in by then, or by `until_s`, give up."""
        self.came_s = sorted(self._random.uniform(0, seconds) for _ in range(round(a_second * seconds)))
        self._began = now()
        with suppress(TimeoutError):
            async with asyncio.timeout(max(seconds, until_s)), asyncio.TaskGroup() as group:
                for due_s in self.came_s:
                    if (early_s := self._began + due_s - now()) > 0:
                        await asyncio.sleep(early_s)
                    group.create_task(self._one(due_s))

    async def _one(self, came_s: float) -> None:
        user = next(self._users)
        for left in reversed(range(self._tries)):
            outcome = await user.sign_in(self._gateway, self._random.uniform(1, 3) * self._types)
            self.outcomes[outcome] += 1
            if outcome == ACCEPTED:
                self.successes.append(Success(came_s, now() - self._began))
                return
            if left:
                await asyncio.sleep(self._random.uniform(2, 5))

    def a_second(self, from_s: float, to_s: float) -> float:
        return sum(from_s <= each.in_s < to_s for each in self.successes) / (to_s - from_s)

    def figure(self, name: str, share: float) -> Figure:
        end_s = max((each.in_s for each in self.successes), default=0.0)
        rates = [round(self.a_second(begin, begin + 5)) for begin in range(0, int(end_s) + 1, 5)]
        return {"figure": name, "share": share, "came": len(self.came_s), "outcomes": self.outcomes, "each_5_s": rates}


class Stranger(User):
    """Types another unknown name each time."""

    async def sign_in(self, gateway: Gateway, typing_s: float = 0.0) -> str:  # noqa: ARG002
        answer, _ = await gateway.ask(secrets.token_hex(6), "wrong")
        return f"answer {answer}"


class Site(NamedTuple):
    cluster: ClusterUnderTest
    organization: organization.Organization
    gateways: dict[str, Gateway]  # by their `on_unavailable`
    users: Iterator[User]

    async def recover(self) -> float:
        """Wait until a sign-in is prompt again, and return how long that took."""
        began = now()
        gc.collect()
        while now() - began < RECOVERY_S_MAX:
            with suppress(TimeoutError):
                if await asyncio.wait_for(next(self.users).sign_in(self.gateways["silent"]), 0.7) == ACCEPTED:
                    break
                await asyncio.sleep(0.2)
        return round(now() - began, 1)

    async def decisions(self, label: str) -> int:
        """The number of sign-ins that the nodes have decided, and counted with this label."""
        async with httpx.AsyncClient(trust_env=False, timeout=RECOVERY_S_MAX) as scraper:
            pages = [(await scraper.get(f"http://{each}/metrics")).text for each in self.cluster.metrics.values()]
        counts = re.findall(rf"^watchword_decisions_total\{{.*{label}.* (\S+)$", "".join(pages), re.MULTILINE)
        return round(sum(map(float, counts)))


@asynccontextmanager
async def _site(directory: Path, *, relayed: bool = False) -> AsyncIterator[Site]:
    cluster = await asyncio.to_thread(ClusterUnderTest.make, directory, USERS)
    async with (
        running(cluster),
        organization.running(cluster, USERS, relayed=relayed) as own,
        AsyncExitStack() as stack,
    ):
        gateways = {
            name: stack.enter_context(closing(Gateway(own.machine.radius_port, own.secret, source, RESEND_S, SENDS)))
            for name, source in organization.GATEWAYS.items()
        }
        site = Site(cluster, own, gateways, cycle([User(number) for number in range(USERS)]))
        await front_ends.until_leader_is_known([_expecting_success(site, {})])
        gc.disable()  # its pauses would distort the arrivals
        stack.callback(gc.enable)
        yield site


def _expecting_success(site: Site, accepted: dict[User, None]) -> Callable[[int], Awaitable[None]]:
    async def sign_in(_caller: int) -> None:
        user = next(site.users)
        outcome = await user.sign_in(site.gateways["silent"])
        assert outcome == ACCEPTED, f"a sign-in without overload has failed: {outcome}"
        accepted[user] = None

    return sign_in


async def flood(directory: Path, _rounds: int) -> AsyncIterator[list[Figure]]:
    """Offer four times the capacity: in unknown names beside returning users, and then in users at each gateway."""
    async with _site(directory) as site:
        known: dict[User, None] = {}
        capacity = (await closed_loop(CAPACITY_CALLERS, CAPACITY_S, _expecting_success(site, known), ())).a_second
        yield [{"figure": "capacity", "a_second": round(capacity, 1)}]
        strangers = Crowd(site.gateways["silent"], cycle([Stranger(0)]), tries=1)
        crowd = Crowd(site.gateways["silent"], cycle(known), tries=1, types=False)
        await asyncio.gather(strangers.run(TIMES * capacity, OVERLOAD_S), crowd.run(RETURNING_A_SECOND, OVERLOAD_S))
        # Queues have filled after a third of the time, and the last users who count have their full time.
        counted = {each for each in crowd.came_s if OVERLOAD_S / 3 < each < OVERLOAD_S - PROMPT_S}
        prompt = sum(each.came_s in counted and each.in_s - each.came_s < PROMPT_S for each in crowd.successes)
        more = {"unknown": strangers.outcomes, "recovered_s": await site.recover()}
        yield [crowd.figure("unknown-names", prompt / len(counted)) | more]
        failed_open = 0
        for name, gateway in site.gateways.items():
            crowd, before = Crowd(gateway, site.users), await site.decisions(ACCEPTANCE)
            await crowd.run(TIMES * capacity, OVERLOAD_S)
            unchecked = max(0, len(crowd.successes) - (await site.decisions(ACCEPTANCE) - before))
            failed_open += crowd.outcomes[WITHOUT_CODE] + unchecked
            share = crowd.a_second(OVERLOAD_S / 2, OVERLOAD_S) / capacity
            yield [crowd.figure(f"overload-{name}", share) | {"recovered_s": await site.recover()}]
        yield [{"figure": "failed-open", "count": failed_open}]
        yield [{"figure": "locked-out", "count": await site.decisions(LOCKOUT)}]


async def slow_directory(directory: Path, _rounds: int) -> AsyncIterator[list[Figure]]:
    """All users reconnect while the directory is slow. Then it is slower still, and more come than it can answer."""
    async with _site(directory, relayed=True) as site:
        relay, gateway = site.organization.relay, site.gateways["silent"]
        assert relay is not None, "the site has a relay"
        crowd, relay.delay_s = Crowd(gateway, site.users, tries=RECONNECT_TRIES), RECONNECT_DELAY_S
        await crowd.run(USERS / RECONNECT_S, RECONNECT_S, RECONNECTED_S)
        relay.delay_s = 0
        yield [crowd.figure("reconnect", len(crowd.successes) / USERS) | {"recovered_s": await site.recover()}]
        crowd, relay.delay_s = Crowd(gateway, site.users, types=False), SLOW_DELAY_S
        await crowd.run(SLOW_A_SECOND, SLOW_S)
        relay.delay_s = 0
        share = crowd.a_second(SLOW_S - SLOW_COUNTED_S, SLOW_S) / (CONNECTIONS / (ANSWERS * SLOW_DELAY_S))
        yield [crowd.figure("slow-directory", share) | {"recovered_s": await site.recover()}]
