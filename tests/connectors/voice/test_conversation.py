"""How long a person has to press a key. Time passes at once here, so greetings may be long."""

import asyncio
import selectors
from collections.abc import Sequence
from pathlib import Path

import pytest

from connectors.voice import messages
from connectors.voice.conversation import Conversation
from connectors.voice.prompts import seconds_of
from tests.support.voice.calling import Cluster, job_to, short_prompts

PATIENCE_S = 10.0


class Hurried(selectors.DefaultSelector):
    """Never waits: the clock of the loop goes on instead."""

    def __init__(self) -> None:
        super().__init__()
        self.now_s = 0.0

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        self.now_s += timeout or 0.0
        return super().select(0)


def hurried_loop() -> asyncio.AbstractEventLoop:
    selector = Hurried()
    loop = asyncio.SelectorEventLoop(selector)
    loop.time = lambda: selector.now_s  # type: ignore[method-assign]
    return loop


class Telephone:
    """Answered at 0 s. `late_s`: how much later than expected the greeting ends, because the machine is busy."""

    def __init__(self, key_s: float | None, late_s: float) -> None:
        self._events: asyncio.Queue[messages.CallEvent] = asyncio.Queue()
        self._late_s = late_s
        if key_s is not None:
            asyncio.get_running_loop().call_later(key_s, self._events.put_nowait, messages.Key(1, "#"))

    async def event(self) -> messages.CallEvent:
        return await self._events.get()

    def play(self, files: Sequence[str]) -> None:
        ends_s = seconds_of(files) + self._late_s
        asyncio.get_running_loop().call_later(ends_s, self._events.put_nowait, messages.Played(1))

    def press(self, keys: str) -> None:
        raise AssertionError(keys)


@pytest.mark.parametrize("late_s", [0.0, 5.0])
@pytest.mark.parametrize("greeting_s", [2.0, 15.0])
def test_a_user_has_ten_seconds_after_the_greeting(tmp_path: Path, greeting_s: float, late_s: float) -> None:
    errand = job_to("001")
    prompts = short_prompts(tmp_path, greeting_s / 3)  # it has three parts
    assert seconds_of(prompts.greeting(errand)) == pytest.approx(greeting_s, abs=0.01)

    async def end(key_s: float | None) -> tuple[str, float]:
        cluster = Cluster()
        talk = Conversation(Telephone(key_s, late_s), errand, prompts, PATIENCE_S)
        ended_s = 0.0

        async def report(outcome: int, digits: str) -> int:
            nonlocal ended_s
            ended_s = asyncio.get_running_loop().time()
            return await cluster.report(outcome, digits)

        await talk.hold(report)
        return cluster.reports[0][0], ended_s

    last_s = greeting_s + late_s + PATIENCE_S
    for key_s, outcome in ((last_s - 0.1, "PRESSED"), (last_s + 0.1, "NO_ACTION"), (None, "NO_ACTION")):
        with asyncio.Runner(loop_factory=hurried_loop) as runner:
            found, ended_s = runner.run(end(key_s))
        assert found == outcome
        assert ended_s == pytest.approx(min(key_s or last_s, last_s), abs=0.05)
