"""A voice connector without a cluster: the real SIP process, and simulated telephones at the other end."""

import asyncio
import dataclasses
import wave
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import structlog

from connectors.voice import messages
from connectors.voice.caller import Caller
from connectors.voice.calls import SipProcess
from connectors.voice.options import Options, TrunkOptions
from connectors.voice.prompts import PARTS, Prompts
from connectors.voice.trunks import Trunk
from demo.telephones.behavior import PREFIX, behavior_of
from demo.telephones.telephone import Telephones
from watchword.v1 import errands_pb2 as errands
from watchword.v1.challenges_pb2 import Outcome

LOG = structlog.get_logger()
LOUD = b"\0\x20"


def open_telephones(host: str, **options):
    """Phones for calls with `short_prompts`, which have no words to wait for."""
    options.setdefault("behaviour", lambda number: dataclasses.replace(behavior_of(number), listens=False))
    return Telephones.open(host, **options)


def short_prompts(folder: Path, seconds: float = 0.1, loud: str = "") -> Prompts:
    """Silences that are soon over. `loud`: the only part that can be heard."""
    for part in PARTS:
        file = folder / "en" / f"{part}.wav"
        file.parent.mkdir(parents=True, exist_ok=True)
        with wave.open(str(file), "wb") as sound:
            sound.setnchannels(1)
            sound.setsampwidth(2)
            sound.setframerate(8_000)
            sound.writeframes((LOUD if part == loud else b"\0\0") * int(8_000 * seconds))
    return Prompts(folder, "en")


class Cluster:
    """Answers reports. `next_steps`: the answers to what the person types, one after the other."""

    def __init__(self, *next_steps: errands.Next.ValueType) -> None:
        self._next_steps = list(next_steps) or [errands.NEXT_VERIFIED]
        self.reports: list[tuple[str, str, str]] = []

    async def report(self, outcome: Outcome.ValueType, digits: str = "", detail: str = "") -> errands.Next.ValueType:
        self.reports.append((Outcome.Name(outcome).removeprefix("OUTCOME_"), digits, detail))
        return self._next_steps.pop(0) if len(self._next_steps) > 1 else self._next_steps[0]


def job_to(ending: str, **fields: object) -> errands.Errand:
    """A call to the simulated telephone whose number ends so. It waits only for a short time."""
    values = {"to": PREFIX + ending, "country": "DE", "expected": errands.EXPECTED_HASH}
    return errands.Errand(**{**values, "ring_ms": 2_000, "after_greeting_ms": 1_500, **fields})  # type: ignore[arg-type]


async def until(condition: Callable[[], object], seconds: float = 20) -> None:
    async with asyncio.timeout(seconds):
        while not condition():  # noqa: ASYNC110 - a counter of the product, without an event
            await asyncio.sleep(0.01)


@asynccontextmanager
async def sip_process(ca_file: str = "", begin: messages.Begin | None = None) -> AsyncIterator[SipProcess]:
    process = SipProcess(begin or messages.Begin("127.0.0.1", ca_file), LOG)
    running = asyncio.ensure_future(process.run())
    try:
        await until(lambda: process.is_ready)
        yield process
    finally:
        running.cancel()
        with suppress(asyncio.CancelledError):
            await running


@asynccontextmanager
async def registered(process: SipProcess, *trunks: Trunk) -> AsyncIterator[None]:
    registering = asyncio.ensure_future(process.keep_registered(trunks))
    try:
        yield
    finally:
        registering.cancel()
        await asyncio.wait([registering])


def trunk_to(telephones: Telephones, **options: object) -> Trunk:
    return Trunk(TrunkOptions(f"127.0.0.1:{telephones.port}", **options), "")  # type: ignore[arg-type]


def caller_of(trunks: list[Trunk], prompts: Prompts, process: SipProcess, **options: object) -> Caller:
    made = Options(profile="", trunk=tuple(trunk.options for trunk in trunks), **options)  # type: ignore[arg-type]
    return Caller(made, trunks, prompts, lambda: process, LOG)
