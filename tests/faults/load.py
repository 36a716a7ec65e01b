"""Front ends that sign users in all the time, with right, wrong and used codes, and record all answers."""

import asyncio
import secrets
import time
from collections import Counter
from random import Random

import pyotp

from tests.faults.record import ACCEPTED, LOCKED, POLICY, lost, unordered, violations, word
from tests.linearizability.operations import Operation, Value
from tests.linearizability.recorder import ClientRecorder
from tests.support.end_to_end.running import SECRET, SECRET_BYTES
from tests.support.faults.fleet import OPERATOR
from watchword.internal_client import InternalClient
from watchword.profile import Profile
from watchword.v1 import administration_pb2

USERS = 8
ATTEMPT_S = 4.0
# How long a request is retried with the same id. The cluster remembers the id for 60 s.
TRIED_FOR_S = 25.0
BETWEEN_S = 0.1
GUESSES = 12
PROGRESS_S = 60.0
LEASES = ("lease-1", "lease-2")
# Much longer than the error of the log's time, so it is mostly certain whether a lease is held.
LEASE_TTL_MS = 10_000
# No test reaches this counter, so codes from here on are wrong.
NOBODYS_COUNTER = 10_000_000

DIGITS = 8  # the recorder enrols tokens with eight digits


def code(counter: int) -> str:
    return pyotp.HOTP(SECRET, digits=DIGITS).at(counter)


class Load:
    """One front end for each profile. They share the users, but each also has a user that only it changes."""

    def __init__(self, profiles: list[Profile], random: Random) -> None:
        self.recorder = ClientRecorder(time.monotonic)
        self.kinds: Counter[str] = Counter()
        self.guessed: set[str] = set()
        self._clients = [InternalClient(profile, timeout_s=ATTEMPT_S) for profile in profiles]
        self._random = random
        self._next = {f"user-{number}": 0 for number in range(USERS)}  # by user: the first unused counter
        self._epochs = dict.fromkeys(LEASES, 1)  # the latest known epoch of each lease
        self._free = asyncio.Event()
        self._idle = 0
        self._tasks: list[asyncio.Task[None]] = []

    @property
    def record(self) -> list[Operation]:
        return self.recorder.operations

    async def begin(self) -> None:
        for user in self._next:
            assert await self._enroll(0, user)
        self._free.set()
        self._tasks = [asyncio.create_task(self._front_end(number)) for number in range(len(self._clients))]

    async def close(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        for client in self._clients:
            await client.close()

    # Pace

    @property
    def answered(self) -> int:
        return sum(1 for each in self.record if each.answer is not None)

    async def goes_on(self, operations: int = 20) -> None:
        """Waits for this many further answers. A cluster with a majority must give them under every fault."""
        aim, before = self.answered + operations, time.monotonic()
        while self.answered < aim:
            self._check()
            assert time.monotonic() < before + PROGRESS_S, f"not {operations} answers within {PROGRESS_S} s"
            await asyncio.sleep(0.02)

    async def pause(self) -> None:
        """Pauses all front ends, and waits until their requests have ended."""
        self._free.clear()
        while self._idle < len(self._tasks):
            self._check()
            await asyncio.sleep(0.02)

    def go_on(self) -> None:
        self._free.set()

    def _check(self) -> None:
        for task in self._tasks:
            if task.done():
                task.result()
                raise AssertionError("a front end has ended")

    # A front end

    async def _front_end(self, number: int) -> None:
        own, enabled = f"own-{number}", True
        await self._ask(number, "add_user", user=own)
        while True:
            self._idle += 1
            while not self._free.is_set():  # `wait` also returns if the next pause has begun since `go_on`
                await self._free.wait()
            self._idle -= 1
            drawn = self._random.random()
            user = self._random.choice(list(self._next))
            if drawn < 0.45:
                await self.sign_in(number, user, self._next[user], "right")
            elif drawn < 0.55:
                await self._twice_at_once(number, user)
            elif drawn < 0.63 and self._next[user] > 0:
                await self.sign_in(number, user, self._random.randrange(self._next[user]), "replayed")
            elif drawn < 0.67:
                await self.sign_in(number, user, None, "wrong")
            elif drawn < 0.76:
                enabled = not enabled
                self.kinds["written"] += 1
                await self._ask(number, "enable_user" if enabled else "disable_user", user=own)
            elif drawn < 0.80:
                self.kinds["written"] += 1
                await self._ask(number, "add_user", user=f"new-{secrets.token_hex(6)}")
            elif drawn < 0.84:
                await self._guess(number, f"guessed-{secrets.token_hex(6)}")
            elif drawn < 0.90:
                await self._once(number, user)
            else:
                await self._lease(number)
            await asyncio.sleep(BETWEEN_S)

    async def sign_in(
        self, number: int, user: str, counter: int | None, how: str, request_id: str | None = None
    ) -> None:
        """Signs in with the code of a counter; with a wrong code if `counter` is None."""
        self.kinds[how] += 1
        asked: dict[str, Value] = {"user": user}
        if counter is None:
            asked["code"] = code(NOBODYS_COUNTER + self._random.randrange(NOBODYS_COUNTER))
        else:
            asked.update(code=code(counter), token=f"{user}/1", position=counter, hotp=True)
        answer = await self._ask(number, "verify", request_id, **asked)
        if user in self._next and answer == ACCEPTED and counter is not None:
            self._next[user] = max(self._next[user], counter + 1)
        if user in self._next and answer == LOCKED:
            await self._ask(number, "unlock_user", user=user)

    async def _twice_at_once(self, number: int, user: str) -> None:
        """Two front ends send the same code at once, either as two requests or with the same request id."""
        other, counter = self._random.randrange(len(self._clients)), self._next[user]
        same = secrets.token_hex(16) if self._random.random() < 0.5 else None
        await asyncio.gather(
            self.sign_in(number, user, counter, "twice at once", same),
            self.sign_in(other, user, counter, "twice at once", same),
        )

    async def _once(self, number: int, user: str) -> None:
        """Two front ends send the same bypass or recovery code at once: only one is accepted."""
        self.kinds["issued"] += 1
        issued = await self._asked(number, self._random.choice(("bypass", "recovery_codes")), user=user)
        if shown := (issued.answer or ())[1:]:
            other = (number + 1) % len(self._clients)
            await asyncio.gather(*(self._ask(each, "verify", user=user, code=shown[0]) for each in (number, other)))

    async def _lease(self, number: int) -> None:
        """Acquires, renews or releases a lease. The front ends share one identity, so each may renew any lease."""
        self.kinds["leases"] += 1
        lease = self._random.choice(LEASES)
        kind = self._random.choice(("acquire", "acquire", "renew", "renew", "release"))
        asked: dict[str, Value] = {"lease": lease}
        if kind != "acquire":
            asked["epoch"] = self._epochs[lease]
        if kind != "release":
            asked["ttl_ms"] = LEASE_TTL_MS
        answer = (await self._asked(number, kind, **asked)).answer
        if kind == "acquire" and answer is not None and answer[0] == "OK":
            self._epochs[lease] = max(self._epochs[lease], int(answer[1]))

    async def _guess(self, number: int, user: str) -> None:
        """Sends more wrong codes than the lockout allows, through all front ends at once. Then sends the right code."""
        self.guessed.add(user)
        if not await self._enroll(number, user):
            return
        async with asyncio.TaskGroup() as group:
            for turn in range(GUESSES):
                group.create_task(self.sign_in(turn % len(self._clients), user, None, "guessed"))
        await self.sign_in(number, user, 0, "guessed")

    async def _enroll(self, number: int, user: str) -> bool:
        await self._ask(number, "add_user", user=user)
        secret = SECRET_BYTES.hex()
        return await self._ask(number, "add_token", user=user, token=f"{user}/1", hotp=True, secret=secret) == "OK"

    async def _ask(self, number: int, kind: str, request_id: str | None = None, **arguments: Value) -> str:
        """The first word of the answer; "" without an answer."""
        return word(await self._asked(number, kind, request_id, **arguments))

    async def _asked(self, number: int, kind: str, request_id: str | None = None, **arguments: Value) -> Operation:
        """Sends a request, and retries it with the same id through one front end after another while that is safe.

        All front ends have the same identity, so the cluster recognises the retries.
        """
        before, client = time.monotonic(), number
        request_id = request_id or secrets.token_hex(16)
        while True:
            operation = await self.recorder.record(
                OPERATOR, self._clients[client], kind, request_id=request_id, **arguments
            )
            if operation.answer is not None or time.monotonic() > before + TRIED_FOR_S:
                return operation
            client = (client + 1) % len(self._clients)
            await asyncio.sleep(0.1)

    # Checks

    async def check(self) -> list[str]:
        """The broken promises. Call it while the load pauses and all nodes serve."""
        client = self._clients[0]
        enabled: dict[str, bool] = {}
        page = ""
        while True:
            answer = await client.list_users(page_size=500, page_token=page)
            enabled |= {user.user_id: user.state == administration_pb2.USER_STATE_ENABLED for user in answer.users}
            if not (page := answer.next_page_token):
                break
        counters = {user: (await client.list_tokens(user))[0].counter for user in self._next}
        return [
            *violations(self.record, POLICY.failures_max, frozenset(self.guessed)),
            *lost(self.record, enabled, counters),
            *await asyncio.to_thread(unordered, self.record),
        ]
