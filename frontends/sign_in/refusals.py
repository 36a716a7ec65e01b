"""Reports refused sign-ins to the cluster in the background.

A few refusals are sent at once. Further ones go together once a second, so a flood doesn't cost a log entry for each.
A typed name may be a password. It is never logged, and the node drops it unless a user has it.
"""

import asyncio
from collections import Counter
from collections.abc import Sequence
from math import inf
from typing import Final, NamedTuple, Protocol

from structlog.typing import FilteringBoundLogger

from watchword.errors import WatchwordError
from watchword.first_factor_calls import REFUSALS_MAX
from watchword.v1.first_factor_pb2 import RefusedSignIn

PAUSE_S: Final = 1.0
BURST: Final = 3  # the pauses that are left out after a quiet time
WAITING_MAX: Final = 2_048  # different refusals; further ones are dropped
# With these limits, a full batch fits into one request.
_NAME_BYTES_MAX: Final = 256
_TEXT_BYTES_MAX: Final = 128


class RecordsRefusals(Protocol):
    """The call of `watchword.client.Client` that `Refusals` makes."""

    async def record_refusals(self, refusals: Sequence[RefusedSignIn]) -> None: ...


class _Refusal(NamedTuple):
    cause: str
    user_id: str
    directory_id: str
    application: str
    address: str


class Refusals:
    """Collects refusals for the users' histories and the audit trail. Those that are lost are counted in `log`."""

    def __init__(self, cluster: RecordsRefusals, log: FilteringBoundLogger | None = None) -> None:
        self._cluster = cluster
        self._log = log
        self._waiting = Counter[_Refusal]()
        self._dropped = 0
        self._sending = asyncio.Lock()
        self._due_s = -inf
        self._task: asyncio.Task[None] | None = None

    def note(self, why: str, *, user: str, directory_id: str, application: str, address: str) -> None:
        """Record a refusal soon, without waiting or raising. `why` is the word for the log, such as `wrong_password`.

        Call it on the event loop, and only for a refusal that the cluster has not recorded itself.
        """
        refusal = _Refusal(
            _cut(why), _whole_name_or_empty(user), _whole_name_or_empty(directory_id), _cut(application), _cut(address)
        )
        if refusal in self._waiting or len(self._waiting) < WAITING_MAX:
            self._waiting[refusal] += 1
        else:
            self._dropped += 1
        if self._task is None or self._task.done():
            self._task = asyncio.create_task(self._run())

    async def flush(self) -> None:
        """Send what has been noted, and wait for the answer. The client has already tried all nodes if that fails."""
        async with self._sending:
            left = [RefusedSignIn(**each._asdict(), count=count) for each, count in self._waiting.items()]
            self._waiting.clear()
            self._log_lost("too_many", self._dropped)
            self._dropped = 0
            try:
                while left:
                    await self._cluster.record_refusals(left[:REFUSALS_MAX])
                    del left[:REFUSALS_MAX]
            except WatchwordError as error:
                self._log_lost(error.reason, sum(each.count for each in left))

    async def _run(self) -> None:
        while self._waiting:
            await self.flush()
            now_s = asyncio.get_running_loop().time()
            self._due_s = max(self._due_s, now_s - BURST * PAUSE_S) + PAUSE_S
            await asyncio.sleep(self._due_s - now_s)

    def _log_lost(self, why: str, count: int) -> None:
        if count and self._log is not None:
            self._log.warning("refusals_not_recorded", why=why, count=count)


def _cut(text: str, bytes_max: int = _TEXT_BYTES_MAX) -> str:
    return text[:bytes_max].encode(errors="replace")[:bytes_max].decode(errors="ignore")


def _whole_name_or_empty(name: str) -> str:
    """The name, or nothing if it can't be sent as it is: a part of it may be another user's name."""
    return name if _cut(name, _NAME_BYTES_MAX) == name else ""
