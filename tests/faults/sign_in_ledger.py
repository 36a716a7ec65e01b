"""Users who sign in all the time, and a ledger of the acknowledged writes that the cluster must keep."""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from cluster.services.limits import SIGN_INS_ANSWERED_MAX
from tests.support.end_to_end.running import code, enrol
from watchword.client import Client
from watchword.errors import WatchwordError

ENROLL_EVERY = 8  # sign-ins of a worker
CHECKED_AT_ONCE = SIGN_INS_ANSWERED_MAX // 2  # beyond its limit, a slow node refuses sign-ins as overload


@dataclass(slots=True)
class User:
    name: str
    tried: int = -1  # the last code that was sent
    accepted: int | None = None  # the last whose acceptance was acknowledged


@dataclass(slots=True)
class Ledger:
    """The acknowledged writes. `broken`: the ones that were lost. `unknown`: the number of writes without an answer."""

    users: list[User] = field(default_factory=list)
    named: int = 0
    acknowledged: int = 0
    unknown: int = 0
    broken: list[str] = field(default_factory=list)

    async def enrol(self, client: Client) -> None:
        """Enrols a new user. The user counts only if both steps were acknowledged."""
        self.named += 1
        user = User(f"user-{self.named}")
        self.unknown += 1
        try:
            await enrol(client, user.name)
        except WatchwordError:
            return
        self.unknown -= 1
        self.acknowledged += 2
        self.users.append(user)

    async def sign_in(self, client: Client, user: User) -> None:
        user.tried += 1
        self.unknown += 1
        try:
            answer = await client.verify(user.name, code(user.tried))
        except WatchwordError:
            return
        self.unknown -= 1
        if answer.accepted:
            self.acknowledged += 1
            user.accepted = user.tried
        else:
            self.broken.append(f"{user.name}: the fresh code {user.tried} was refused ({answer.reason})")

    async def load(self, client: Client, workers: int, stop: asyncio.Event) -> None:
        """Signs users in and enrols new ones until `stop` is set. Each user belongs to one worker."""

        async def work(number: int) -> None:
            turn = 0
            while not stop.is_set():
                own = self.users[number::workers]
                await self.sign_in(client, own[turn % len(own)])
                turn += 1
                if turn % ENROLL_EVERY == 0:
                    await self.enrol(client)

        await asyncio.gather(*(work(number) for number in range(workers)))

    def acceptances(self) -> dict[str, int | None]:
        """The last acknowledged code of each user."""
        return {user.name: user.accepted for user in self.users}

    def hold_to(self, acceptances: Mapping[str, int | None]) -> None:
        """Keeps only these acceptances. Later ones may be lost."""
        known = [user for user in self.users if user.name in acceptances]
        self.users = [replace(user, accepted=acceptances[user.name]) for user in known]

    async def check(self, client: Client) -> None:
        """Checks each user: the last accepted code must be refused, and a new one accepted."""
        for first in range(0, len(self.users), CHECKED_AT_ONCE):
            await asyncio.gather(*(self._check(client, user) for user in self.users[first : first + CHECKED_AT_ONCE]))

    async def _check(self, client: Client, user: User) -> None:
        if user.accepted is not None:
            answer = await client.verify(user.name, code(user.accepted))
            if answer.accepted:
                self.broken.append(f"{user.name}: the code {user.accepted} was accepted twice")
        user.tried += 1
        answer = await client.verify(user.name, code(user.tried))
        if answer.accepted:
            user.accepted = user.tried
        else:
            self.broken.append(f"{user.name}: is lost, or the fresh code {user.tried} was refused ({answer.reason})")
