"""The SIP processes of the connector, and the calls in them."""

import asyncio
import sys
from asyncio.subprocess import PIPE, Process
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import count
from typing import Final, NoReturn, Protocol

from structlog.typing import FilteringBoundLogger

from connectors.voice import messages
from connectors.voice.trunks import Trunk, describe_failure

CALLS_MAX: Final = 128  # in one process; the SIP library has audio slots for 256
# A call uses two ports, which the library picks at random. It crashes if it finds none, so half of them stay free.
RTP_PORTS_A_CALL: Final = 4
RESTART_S: Final = 2.0
START_S: Final = 5.0
END_S: Final = 5.0
LOST: Final = "the SIP process has ended"


class Call:
    """One call. Its events are queued until they are read."""

    def __init__(self, number: int, send: Callable[[messages.Order], None]) -> None:
        self._number = number
        self._send = send
        self._events: asyncio.Queue[messages.CallEvent] = asyncio.Queue()
        self._closed: messages.Closed | None = None

    def on_event(self, event: messages.CallEvent) -> None:
        self._events.put_nowait(event)

    async def event(self) -> messages.CallEvent:
        """The next event. After the end of the call it is always Closed."""
        if self._closed is None:
            event = await self._events.get()
            if not isinstance(event, messages.Closed):
                return event
            self._closed = event
        return self._closed

    def play(self, files: Sequence[str]) -> None:
        self._send(messages.Play(self._number, tuple(files)))

    def press(self, keys: str) -> None:
        self._send(messages.Press(self._number, keys))

    def hang_up(self) -> None:
        self._send(messages.HangUp(self._number))

    async def finish(self) -> bool:
        """Hang up and wait for the end of the call. Returns whether the server is still responding."""
        self.hang_up()
        while not isinstance(event := await self.event(), messages.Closed):
            pass
        return event.reason != messages.UNCONFIRMED


class Dialler(Protocol):
    @property
    def has_capacity(self) -> bool:
        """Whether it can take another call."""

    async def dial(self, agent: messages.Agent, number: str, caller_id: str) -> Call: ...


class SipProcess:
    """A child process that carries calls. If it exits, its calls end, and a new process is started."""

    def __init__(self, begin: messages.Begin, log: FilteringBoundLogger) -> None:
        self._begin = begin
        self._log = log
        self._registered: Sequence[Trunk] = ()
        self._numbers = count(1)
        self._calls: dict[int, Call] = {}
        self._process: Process | None = None
        self._ready = asyncio.Event()

    @property
    def is_ready(self) -> bool:
        return self._ready.is_set()

    async def wait_until_ready(self) -> None:
        await self._ready.wait()

    @property
    def active(self) -> int:
        return len(self._calls)

    @property
    def has_capacity(self) -> bool:
        first, last = self._begin.rtp_ports
        return self.active < min(CALLS_MAX, (last - first + 1) // RTP_PORTS_A_CALL)

    async def dial(self, agent: messages.Agent, number: str, caller_id: str) -> Call:
        """Start a call. If the process is still starting, wait for it."""
        place = next(self._numbers)
        call = self._calls[place] = Call(place, self._send)  # before any wait, so that it counts as active
        if not self.is_ready:
            with suppress(TimeoutError):
                await asyncio.wait_for(self.wait_until_ready(), START_S)
        if not self.is_ready:
            self._take(messages.Closed(place, reason=LOST))
        elif place in self._calls:  # else the process has ended again
            self._send(messages.Dial(place, agent, number, caller_id))
        return call

    async def keep_registered(self, trunks: Sequence[Trunk]) -> NoReturn:
        """Keep these trunks registered, and their `registration_error` current, until canceled."""
        self._registered = trunks
        try:
            self._register()
            await asyncio.Event().wait()
            raise AssertionError("nobody sets the event")
        finally:
            self._registered = ()
            self._send(messages.Unregister())

    def _register(self) -> None:
        for agent in dict.fromkeys(trunk.agent() for trunk in self._registered):
            self._send(messages.Register(agent))

    def _send(self, order: messages.Order) -> None:
        if self._process is not None and self._process.stdin is not None and not self._process.stdin.is_closing():
            self._process.stdin.write(messages.line_of(order))

    async def run(self) -> None:
        """Keep the process running until canceled."""
        while True:
            try:
                await self._run_once()
            finally:
                self._ready.clear()
                for number in list(self._calls):
                    self._take(messages.Closed(number, reason=LOST))
            self._log.error("sip_process_ended", way_out="it starts again")
            await asyncio.sleep(RESTART_S)

    async def _run_once(self) -> None:
        arguments = [sys.executable, "-P", "-m", "connectors.voice.sip"]
        process = self._process = await asyncio.create_subprocess_exec(*arguments, stdin=PIPE, stdout=PIPE)
        assert process.stdout is not None, "it is a pipe"
        try:
            self._send(self._begin)
            self._register()
            while line := await process.stdout.readline():
                self._take(messages.events.decode(line))
        finally:
            assert process.stdin is not None, "it is a pipe"
            process.stdin.close()  # this makes it exit
            with suppress(TimeoutError):
                await asyncio.wait_for(process.wait(), END_S)
            if process.returncode is None:
                process.kill()
                await process.wait()

    def _note_registration(self, event: messages.Registered) -> None:
        reason = describe_failure(event.error, event.agent)
        for trunk in self._registered:
            if trunk.agent() == event.agent:
                trunk.registration_error = reason
        if reason:
            self._log.error("trunk_not_registered", server=event.agent.server, reason=reason)
        else:
            self._log.info("trunk_registered", server=event.agent.server)

    def _take(self, event: messages.Event) -> None:
        match event:
            case messages.Ready():
                self._ready.set()
            case messages.Failed():
                self._log.error("sip_not_started", reason=event.reason)
            case messages.Registered():
                self._note_registration(event)
            case messages.Dropped():
                way_out = "if the server sends from other addresses, list them in the trunk's media_networks"
                self._log.warning("call_audio_dropped", server=event.server, packets=event.packets, way_out=way_out)
            case messages.Unfiltered():
                self._log.error("call_keys_ignored", server=event.server, reason=event.reason, way_out="use srtp")
            case messages.Closed():
                if (call := self._calls.pop(event.call, None)) is not None:
                    call.on_event(event)
            case _:
                if (call := self._calls.get(event.call)) is not None:
                    call.on_event(event)
