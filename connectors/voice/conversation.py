"""The dialog of an answered call: the greeting, the user's keys, the cluster's decision, and the closing message."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Final, Protocol

from connectors.voice import messages
from connectors.voice.prompts import Prompts, list_instruction_parts, seconds_of
from watchword.v1 import errands_pb2 as errands
from watchword.v1.challenges_pb2 import (
    OUTCOME_FRAUD,
    OUTCOME_HUNG_UP,
    OUTCOME_NO_ACTION,
    OUTCOME_NO_LINE,
    OUTCOME_PRESSED,
    OUTCOME_TRITONE,
    OUTCOME_VOICEMAIL,
    Outcome,
)

KEYS_MAX: Final = 32
FRAUD_KEYS: Final = "0"  # before #; then 1 confirms it
GOODBYE_S: Final = 1.0  # in addition to the length of the closing message
ANSWER_S: Final = 6.0  # the timeout for the cluster's decision; electing a new leader takes less

Report = Callable[[Outcome.ValueType, str], Awaitable[errands.Next.ValueType]]


class Call(Protocol):
    """An answered call (`calls.Call`)."""

    async def event(self) -> messages.CallEvent:
        """Return the next event. There is none after Closed."""

    def play(self, files: Sequence[str]) -> None: ...
    def press(self, keys: str) -> None: ...


@dataclass(frozen=True, slots=True)
class Typed:
    """The user pressed these keys, followed by #."""

    keys: str


@dataclass(frozen=True, slots=True)
class Ended:
    outcome: Outcome.ValueType


class Conversation:
    """The dialog of one call. `patience_s` is how long it waits for input after the greeting, or after a key."""

    def __init__(self, call: Call, job: errands.Errand, prompts: Prompts, patience_s: float) -> None:
        self._call = call
        self._job = job
        self._prompts = prompts
        self._patience_s = patience_s
        self._has_beeped = False

    async def hold(self, report: Report) -> None:
        """Run the dialog from the greeting to the closing message, and report each of the user's answers."""
        found = await self._ask(self._prompts.greeting(self._job))
        while isinstance(found, Typed):
            if found.keys == FRAUD_KEYS:
                found = await self._ask_for_fraud()
                continue
            try:
                async with asyncio.timeout(ANSWER_S):
                    next_step = await report(OUTCOME_PRESSED, found.keys)
            except TimeoutError:
                await self._say("failed")
                found = Ended(OUTCOME_NO_LINE)
                break
            match next_step:
                case errands.NEXT_AGAIN:
                    found = await self._ask(
                        self._prompts.files(("again", *list_instruction_parts(self._job)), self._job)
                    )
                case errands.NEXT_VERIFIED:
                    return await self._say("verified")
                case errands.NEXT_REFUSED:
                    return await self._say("refused")
                case errands.NEXT_ELSEWHERE:
                    return None
                case _:
                    return await self._say("failed")
        await report(found.outcome, "")
        if found.outcome == OUTCOME_FRAUD:
            await self._say("blocked")
        return None

    async def _ask_for_fraud(self) -> Ended:
        """Ask whether to report fraud. By pressing 0 #, the user has already declined. Only 1 blocks the account."""
        found = await self._ask(self._prompts.files(("report-fraud",), self._job), until_key="1")
        is_fraud = isinstance(found, Typed) and found.keys == "1"
        return Ended(OUTCOME_FRAUD if is_fraud else OUTCOME_HUNG_UP)

    async def _ask(self, files: Sequence[str], until_key: str = "#") -> Typed | Ended:
        """Play the files, and collect keys until #, until the user hangs up, or until the timeout."""
        self._call.play(files)
        keys = ""
        try:
            async with asyncio.timeout(seconds_of(files) + self._patience_s) as waiting:
                while True:
                    match await self._call.event():
                        case messages.Key(key=key) if key == until_key:
                            return Typed(keys if until_key == "#" else key)
                        case messages.Key(key=key):
                            keys = (keys + key)[-KEYS_MAX:]
                            waiting.reschedule(asyncio.get_running_loop().time() + self._patience_s)
                        case messages.Played():  # later than expected if this machine is busy
                            waiting.reschedule(asyncio.get_running_loop().time() + self._patience_s)
                        case messages.Heard(what="tritone"):
                            return Ended(OUTCOME_TRITONE)
                        case messages.Heard(what="beep"):
                            self._has_beeped = True
                        case messages.Closed():
                            # Voicemail also hangs up when it hears nothing. Its beep distinguishes it from a user.
                            return Ended(OUTCOME_VOICEMAIL if self._has_beeped else OUTCOME_HUNG_UP)
        except TimeoutError:
            return Ended(OUTCOME_VOICEMAIL if self._has_beeped else OUTCOME_NO_ACTION)

    async def _say(self, part: str) -> None:
        """Play the closing message. It ends early if the user hangs up."""
        files = self._prompts.files((part,), self._job)
        self._call.play(files)
        try:
            async with asyncio.timeout(seconds_of(files) + GOODBYE_S):
                while not isinstance(await self._call.event(), messages.Played | messages.Closed):
                    pass
        except TimeoutError:
            return
