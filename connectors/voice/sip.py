"""The SIP process of the voice connector: `python -m connectors.voice.sip`.

It is a separate process because the SIP library is written in C: a crash ends its calls, but not the connector's lease.
This is the only module that uses the library. Commands arrive on standard input, and events go to standard output (see
`messages`).
"""

import asyncio
import faulthandler
import logging
import re
import sys
import wave
from collections import defaultdict
from collections.abc import Callable, Coroutine
from contextlib import nullcontext, suppress
from ipaddress import ip_network
from math import inf
from pathlib import Path
from typing import Final

import uvloop
from baresip import (
    Account,
    AudioNotActive,
    AudioRestarted,
    BaresipError,
    Call,
    Config,
    Event,
    NoLocalAddressError,
    RegistrationError,
    Runtime,
    StackEvent,
    UserAgent,
)

from connectors.voice import messages
from connectors.voice.dtmf import Keys, tones_of
from connectors.voice.media_filter import MediaFilter, Sender
from connectors.voice.public_address import announcer_of
from connectors.voice.sip_trace import Finding, Offer, Peer, Response, read_message
from connectors.voice.tones import RATE_HZ, SAMPLE_BYTES, Ear
from watchword.pem_files import pem_file

TIMER_SLACK: Final = Path("/proc/self/timerslack_ns")
TIMER_SLACK_NS: Final = 8_000_000
LISTEN_S: Final = 0.1
BYTES_A_SECOND: Final = SAMPLE_BYTES * RATE_HZ
HEARD_BYTES: Final = BYTES_A_SECOND  # the limit for one read
# The library keeps the newest half second for a reader that is more than a second late. It counts what it drops.
LATE_BYTES: Final = BYTES_A_SECOND // 4
AHEAD_S: Final = 1.0  # how much audio is given to the library ahead of playback
AHEAD_BYTES: Final = int(AHEAD_S * BYTES_A_SECOND)
PAUSE: Final = bytes(BYTES_A_SECOND // 10)  # trailing silence, so that hanging up doesn't cut off the last word
SILENCE_S: Final = 1.5
PACKET_S: Final = 0.02
FIRST_SOUND_S: Final = 4.0  # after the answer
REGISTRATION_S: Final = 300
ANY_ADDRESS: Final = "0.0.0.0"  # noqa: S104 - the library's default
# No delay, so that early media can't pass for audio after the answer, and room for 5 seconds of late packets.
# The buffer can't be turned off: baresip 4.14 then fails every call with "Invalid argument".
JITTER_BUFFER: Final = "audio_jitter_buffer_ms 0-20\naudio_jitter_buffer_size 250\n"
# Without it, the library ignores /etc/hosts. It still looks up SRV records in DNS.
SYSTEM_RESOLVER: Final = "dns_getaddrinfo yes\n"
KEYS_APART_MS: Final = 120
ECHO_S: Final = 1.0  # for this long after we have pressed keys, tones may be their echo
CONFIRMATION_S: Final = 5.0  # for the server's response when we hang up; over UDP the request is sent four times
DROPPED_PACKETS_MIN: Final = 5  # fewer may have come from the peer, ahead of its SDP
UNREGISTER_S: Final = 2.0
SIP_LOG: Final = "baresip.native.sip"
_PORT: Final = re.compile(r":[0-9]+$")


def send(event: messages.Event) -> None:
    sys.stdout.buffer.write(messages.line_of(event))
    sys.stdout.buffer.flush()


class Conversation:
    """Plays and analyzes the audio of one call. `announcer` is the responder for the agent's public address."""

    def __init__(self, number: int, call: Call, agent: messages.Agent, announcer: Sender | None = None) -> None:
        self._number = number
        self._call = call
        self._agent = agent
        self._dtmf = agent.dtmf
        self._announcer = announcer
        self._filter: MediaFilter | None = None  # without SRTP, no key counts before it exists
        self._filter_error = ""
        self._has_heard = False
        self._ear = Ear()
        self._keys = Keys()
        self._uses_tones = agent.dtmf == "inband"
        self._tones_from_s = inf  # tones are keys only after the answer
        self._plays_prompt = False
        self._confirmed: asyncio.Event | None = None  # exists once we have hung up
        self._told: set[str] = set()
        self._answered = asyncio.Event()  # set by any response from the server
        self._lost_bytes = 0  # so far
        # how long it has been silent; None before the answer, and once it was reported
        self._silent_s: float | None = None
        self._listened_s = _now_s()
        self._sound = b""  # audio that has not been given to the library yet
        self._speaks_s = 0.0  # playback starts after this time, once the library has dropped the previous audio
        self.is_over = False
        self._hearing = self._speaking = asyncio.get_running_loop().call_soon(self._hear)

    def on_event(self, event: StackEvent) -> None:
        match event.event:
            case Event.CALL_RINGING | Event.CALL_PROGRESS:
                self._tell_once("ringing", messages.Ringing(self._number))
            case Event.CALL_ESTABLISHED:
                self._silent_s = SILENCE_S - FIRST_SOUND_S
                self._listen_anew(_now_s())  # a ringing tone in early media sounds like a beep
                self._tell_once("answered", messages.Answered(self._number))
            case Event.CALL_DTMF_START if event.text:
                if self._keys.is_new_signal(event.text):
                    self._on_key(event.text)
            case Event.CALL_CLOSED if self._confirmed is None:
                self.end(event.text or "")

    def on_finding(self, finding: Finding) -> None:
        if isinstance(finding, Response):
            self._on_response(finding)
        elif not self._agent.srtp and not self.is_over:
            try:
                self._limit_senders(finding)
            except OSError as error:
                self._filter_error = str(error)  # which is no fault if the call has been refused meanwhile

    def _limit_senders(self, finding: Offer | Peer) -> None:
        """The filter begins with our INVITE, so that nothing gets in before the server has named its peer."""
        if isinstance(finding, Offer) and self._filter is None:
            self._filter = MediaFilter(finding.port, self._agent.media_networks)
            if self._announcer is not None:
                self._filter.allow(self._announcer)
        elif isinstance(finding, Peer) and self._filter is not None:
            self._filter.allow(finding.sender)

    def _on_response(self, response: Response) -> None:
        if self._confirmed is not None:
            self._confirmed.set()
        if self._dtmf == "auto" and response.has_key_events is not None:
            self._uses_tones = not response.has_key_events
        if response.status < 200:
            self._tell_once("taken", messages.Taken(self._number))

    def _listen_anew(self, tones_from_s: float) -> None:
        """Discard the audio analysis so far, because another party is now on the line."""
        self._ear = Ear()
        self._keys = Keys()
        self._tones_from_s = tones_from_s
        self._told -= {"tritone", "beep"}

    def _tell_once(self, what: str, event: messages.Event) -> None:
        if what not in self._told and not self.is_over:
            self._told.add(what)
            self._answered.set()
            send(event)

    def _on_key(self, key: str) -> None:
        if self._filter is None and not self._agent.srtp:
            self._tell_once("unfiltered", messages.Unfiltered(self._agent.server, self._filter_error))
            return
        self._has_heard = True
        self._stop()
        if not self.is_over:
            send(messages.Key(self._number, key))

    def play(self, files: tuple[str, ...]) -> None:
        self._play(b"".join(map(sound_of, files)) + PAUSE, is_prompt=True)

    def _play(self, sound: bytes, *, is_prompt: bool) -> None:
        if self.is_over:
            return
        self._stop()
        self._sound = sound
        self._plays_prompt = is_prompt
        self._speak()

    def _stop(self) -> None:
        """Stop playback. The library drops its buffer at the next packet, including anything written until then."""
        self._speaking.cancel()
        self._sound = b""
        with suppress(AudioNotActive, AudioRestarted):
            if self._call.audio.info().tx_buffered:
                self._call.audio.flush_tx()
                self._speaks_s = _now_s() + PACKET_S

    def _speak(self) -> None:
        """Give the library more audio, and schedule the next refill before it runs out."""
        again_s: float | None = LISTEN_S
        with suppress(AudioNotActive, AudioRestarted):  # until the audio stream exists
            again_s = self._hand_over()
        if again_s is not None:
            self._speaking = asyncio.get_running_loop().call_later(again_s, self._speak)
        elif self._plays_prompt:
            send(messages.Played(self._number))

    def _hand_over(self) -> float | None:
        """Refill the library's buffer. Returns the seconds until the next refill, or None if all has been played."""
        waiting = self._call.audio.info().tx_buffered
        if self._speaks_s:
            if waiting or _now_s() < self._speaks_s:
                return PACKET_S
            self._speaks_s = 0.0
        if self._sound:
            taken = self._call.audio.write(self._sound[: max(0, AHEAD_BYTES - waiting)])
            self._sound = self._sound[taken:]
            return AHEAD_S / 2
        return waiting / BYTES_A_SECOND if waiting else None

    def _hear(self) -> None:
        """Read incoming audio for as long as the call lasts. There may be early media before the answer."""
        self._hearing = asyncio.get_running_loop().call_later(LISTEN_S, self._hear)
        with suppress(AudioNotActive, AudioRestarted):  # until the audio stream exists, and when it changes
            self._listen(self._call.audio.read(HEARD_BYTES))

    def _listen(self, sound: bytes) -> None:
        if self._ear.feed(sound, self._newly_lost(sound)):
            self._silent_s = 0.0
            self._has_heard = True
        if self._ear.tritone:
            self._tell_once("tritone", messages.Heard(self._number, "tritone"))
        if self._ear.beep:
            self._tell_once("beep", messages.Heard(self._number, "beep"))
        now_s = _now_s()
        if self._uses_tones and now_s - len(sound) / BYTES_A_SECOND >= self._tones_from_s:
            for key in self._keys.feed(sound):
                self._on_key(key)
        if self._silent_s is not None:  # many phones send no packets during silence
            self._silent_s += min(now_s - self._listened_s, 2 * LISTEN_S)  # a pause of this process is no silence
            if self._silent_s > SILENCE_S:
                self._silent_s = None
                send(messages.Heard(self._number, "silence"))
        self._listened_s = now_s

    def _newly_lost(self, sound: bytes) -> int:
        """Return how many bytes the library has dropped since the last read, because this process was late."""
        if len(sound) < LATE_BYTES:
            return 0
        stats = self._call.audio.stats()
        before = self._lost_bytes
        self._lost_bytes = stats.rx_discarded_bytes + stats.rx_dropped_bytes
        return max(0, self._lost_bytes - before)

    def end(self, reason: str) -> None:
        if self.is_over:
            return
        self.is_over = True
        self._answered.set()
        self._hearing.cancel()
        self._speaking.cancel()
        self._close_filter()
        status, _, words = reason.partition(" ")
        has_status = status.isdecimal() and len(status) == 3
        send(messages.Closed(self._number, int(status) if has_status else 0, words if has_status else reason))

    def _close_filter(self) -> None:
        """Release the port. If only other senders were heard, the server may not announce its real address."""
        if self._filter is None:
            return
        with suppress(OSError):
            if not self._has_heard and (dropped := self._filter.count_dropped()) >= DROPPED_PACKETS_MIN:
                send(messages.Dropped(self._agent.server, dropped))
        self._filter.close()

    async def press(self, keys: str) -> None:
        """Send keys to reach an extension. Another party answers next, so the audio so far is disregarded."""
        tones = tones_of(keys)
        self._listen_anew(_now_s() + len(tones) / BYTES_A_SECOND + ECHO_S)
        if self._dtmf == "inband":
            self._play(tones, is_prompt=False)
            return
        with suppress(BaresipError):  # the call is over
            await self._call.send_dtmf(keys, KEYS_APART_MS)

    async def hang_up(self) -> None:
        """Hang up after the server's first response. SIP can't cancel earlier, and the phone would keep ringing."""
        await self._answered.wait()
        if self.is_over:
            return
        self._confirmed = asyncio.Event()
        with suppress(BaresipError):  # the call is over
            await self._call.hangup()
        with suppress(TimeoutError):
            await asyncio.wait_for(self._confirmed.wait(), CONFIRMATION_S)
        self.end("" if self._confirmed.is_set() else messages.UNCONFIRMED)


def _now_s() -> float:
    return asyncio.get_running_loop().time()


def sound_of(file: str) -> bytes:
    with wave.open(file) as sound:
        samples: bytes = sound.readframes(sound.getnframes())
        return samples


class Registration:
    """Reports each change of an agent's registration. The library renews it by itself, also after an error."""

    def __init__(self, agent: messages.Agent, user_agent: UserAgent) -> None:
        self._agent = agent
        self._user_agent = user_agent
        self._error: str | None = None
        self._has_succeeded = asyncio.Event()
        self._is_over = False

    async def begin(self) -> None:
        self._user_agent.on(self._on_event)
        # The library can unregister only after `register` has returned, so call it again when a later attempt succeeds.
        while not self._is_over:
            try:
                await self._user_agent.register()
            except RegistrationError as error:
                if not self._error:
                    self._tell(error.reason or "no answer")
            else:
                return
            self._has_succeeded.clear()
            await self._has_succeeded.wait()

    def _on_event(self, event: StackEvent) -> None:
        if event.event is Event.REGISTER_OK:
            self._has_succeeded.set()
            self._tell("")
        elif event.event is Event.REGISTER_FAIL:
            self._tell(event.text or "no answer")

    def _tell(self, error: str) -> None:
        if error != self._error and not self._is_over:
            self._error = error
            send(messages.Registered(self._agent, error))

    async def end(self) -> None:
        self._is_over = True
        self._has_succeeded.set()
        self._user_agent.off(self._on_event)
        with suppress(BaresipError):  # then the registration expires
            await self._user_agent.unregister(timeout=UNREGISTER_S)


class Line:
    """All calls of this process."""

    def __init__(self, runtime: Runtime) -> None:
        self._runtime = runtime
        self._agents: dict[messages.Agent, UserAgent] = {}
        self._registrations: dict[messages.Agent, Registration] = {}
        self._registering = asyncio.Lock()  # serializes registering and unregistering
        self._creating = asyncio.Lock()
        self._calls: dict[int, Conversation] = {}
        self._dialled: set[int] = set()  # the library has not returned a call yet
        self._unwanted: set[int] = set()  # hung up before that
        self._tasks: set[asyncio.Task[None]] = set()
        self._by_handle: dict[int, Conversation] = {}
        self._handles: dict[str, int] = {}  # by SIP's Call-ID
        # Events of calls that the library has not returned yet. A call that is refused at once is over before that.
        self._early: defaultdict[int, list[Callable[[Conversation], None]]] = defaultdict(list)
        # The trace and the events arrive separately, so an INVITE can come before its call's handle. By Call-ID.
        self._unclaimed: dict[str, list[Finding]] = {}
        self._announcers: dict[messages.Agent, Sender] = {}
        runtime.subscribe(self._on_event)

    def _on_event(self, event: StackEvent) -> None:
        if event.event is Event.CALL_OUTGOING and event.call_id:
            self._handles[event.call_id] = event.call
            for finding in self._unclaimed.pop(event.call_id, ()):
                self.on_finding(finding)
        self._tell(event.call, lambda conversation: conversation.on_event(event))
        if event.event is Event.CALL_CLOSED:
            asyncio.get_running_loop().call_later(CONFIRMATION_S, self._forget, event.call, event.call_id or "")

    def _forget(self, handle: int, call_id: str) -> None:
        self._by_handle.pop(handle, None)
        self._handles.pop(call_id, None)

    def on_finding(self, finding: Finding) -> None:
        call_id = finding.call_id
        if (handle := self._handles.get(call_id)) is not None:
            self._tell(handle, lambda conversation: conversation.on_finding(finding))
        elif call_id in self._unclaimed:
            self._unclaimed[call_id].append(finding)
        elif isinstance(finding, Offer):
            self._unclaimed[call_id] = [finding]
            asyncio.get_running_loop().call_later(CONFIRMATION_S, self._unclaimed.pop, call_id, None)

    def _tell(self, handle: int, what: Callable[[Conversation], None]) -> None:
        if (conversation := self._by_handle.get(handle)) is not None:
            what(conversation)
        elif self._dialled:
            self._early[handle].append(what)

    async def _agent(self, agent: messages.Agent) -> UserAgent:
        async with self._creating:
            if agent not in self._agents:
                self._agents[agent] = await self._create(agent)
            return self._agents[agent]

    async def _create(self, agent: messages.Agent) -> UserAgent:
        parameters = ["100rel=yes"]
        if agent.public_address:
            host, port = await announcer_of(agent.public_address)
            self._announcers[agent] = Sender(ip_network(host), port)
            parameters += ["medianat=stun", f"stunserver=stun:{host}:{port}"]
        account = Account(
            agent.user,
            agent.server,
            agent.password,
            registrar=f"{agent.proxy};transport={agent.transport}" if agent.proxy else None,
            reg_interval=REGISTRATION_S if agent.registers else 0,
            transport=agent.transport,  # type: ignore[arg-type]  # the options allow these three
            dtmf_mode="auto",
            media_encryption="srtp" if agent.srtp else "none",
            auth_user=agent.login or None,
            extra_params=tuple(parameters),
        )
        created = await UserAgent.create(self._runtime, account, transfer_policy="reject")
        created.on_incoming(lambda call: self._start(_refuse(call)))
        return created

    def obey(self, order: messages.Order) -> None:
        match order:
            case messages.Register():
                self._start(self._register(order.agent))
            case messages.Unregister():
                self._start(self.unregister())
            case messages.Dial():
                self._dialled.add(order.call)
                self._start(self._dial(order))
            case messages.Play() if order.call in self._calls:
                self._calls[order.call].play(order.files)
            case messages.Press() if order.call in self._calls:
                self._start(self._calls[order.call].press(order.keys))
            case messages.HangUp() if order.call in self._calls:
                self._start(self._calls.pop(order.call).hang_up())
            case messages.HangUp() if order.call in self._dialled:
                self._unwanted.add(order.call)

    def _start(self, work: Coroutine[None, None, None]) -> None:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _register(self, agent: messages.Agent) -> None:
        async with self._registering:
            try:
                registration = self._registrations[agent] = Registration(agent, await self._agent(agent))
            except BaresipError as error:
                send(messages.Registered(agent, type(error).__name__))
                return
        await registration.begin()

    async def unregister(self) -> None:
        """Give up all registrations. If the library did that as it closes, it would ignore the password challenge."""
        async with self._registering:
            ending = self._registrations
            self._registrations = {}
            await asyncio.gather(*(registration.end() for registration in ending.values()))

    async def _dial(self, order: messages.Dial) -> None:
        server = f"{order.agent.server};transport={order.agent.transport}"
        shown = order.caller_id or order.agent.user
        headers = {"P-Asserted-Identity": f"<sip:{shown}@{_PORT.sub('', order.agent.server)}>"}
        if order.agent.session_timers:  # the library never refreshes a session, and no call lasts that long
            headers |= {"Supported": "timer", "Session-Expires": "1800;refresher=uas"}
        try:
            agent = await self._agent(order.agent)
            call = await agent.dial(f"sip:{order.number}@{server}", headers)
        except NoLocalAddressError:
            send(messages.Closed(order.call, 0, "no local address reaches the server: check address"))
            return
        except BaresipError as error:
            send(messages.Closed(order.call, 0, str(error)))
            return
        finally:
            self._dialled.discard(order.call)
            is_unwanted = order.call in self._unwanted
            self._unwanted.discard(order.call)
        self._calls = {number: each for number, each in self._calls.items() if not each.is_over}
        conversation = Conversation(order.call, call, order.agent, self._announcers.get(order.agent))
        self._calls[order.call] = self._by_handle[call.handle] = conversation
        for tell in self._early.pop(call.handle, ()):
            tell(conversation)
        if not self._dialled:
            self._early.clear()
        if is_unwanted:
            await conversation.hang_up()


async def _refuse(call: Call) -> None:
    with suppress(BaresipError):  # the call is over
        await call.reject()


class TraceHandler(logging.Handler):
    """Passes on what the library's trace of SIP messages says about the calls."""

    def __init__(self, on_finding: Callable[[Finding], None]) -> None:
        super().__init__()
        self._loop = asyncio.get_running_loop()
        self._on_finding = on_finding

    def emit(self, record: logging.LogRecord) -> None:
        """Called in a thread of the library."""
        for finding in read_message(record.getMessage()):
            self._loop.call_soon_threadsafe(self._on_finding, finding)


def be_modest() -> None:
    """Reduce this process's processor usage. The systemd unit also gives nodes priority.

    The library has three threads per call, one of which polls every 4 ms. Threads inherit the timer slack, which lets
    the system delay their timers slightly, and so wake many threads with one interrupt.
    """
    with suppress(OSError):  # only Linux has this file
        TIMER_SLACK.write_text(str(TIMER_SLACK_NS), encoding="ascii")


async def main() -> None:
    be_modest()
    reader = asyncio.StreamReader()
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)
    begin = messages.orders.decode(await reader.readline())
    assert isinstance(begin, messages.Begin), "the first order begins"
    # The library reads the file itself, and would skip a certificate that follows a byte-order mark.
    with pem_file(Path(begin.ca_file)) if begin.ca_file else nullcontext() as ca_file:
        await serve(begin, ca_file, reader)


async def serve(begin: messages.Begin, ca_file: Path | None, reader: asyncio.StreamReader) -> None:
    """Start the library, and execute commands until the input ends."""
    trust = f"sip_cafile {ca_file}\nsip_verify_server yes\n" if ca_file else ""
    runtime = Runtime()
    network = f"sip_listen {begin.address or ANY_ADDRESS}:{begin.port}\n"
    network += f"rtp_ports {begin.rtp_ports[0]}-{begin.rtp_ports[1]}\n"
    network += "net_af ipv4\n" if begin.ipv4_only else ""
    try:
        await runtime.start(
            Config(
                net_interface=begin.address or None,
                max_concurrent_calls=None,
                sip_trace=True,
                extra_config_text=f"{network}{JITTER_BUFFER}{SYSTEM_RESOLVER}{trust}",
            )
        )
    except BaresipError as error:
        send(messages.Failed(str(error)))
        return
    line = Line(runtime)
    trace = logging.getLogger(SIP_LOG)
    trace.propagate = False  # it has phone numbers
    trace.setLevel(logging.DEBUG)
    trace.addHandler(TraceHandler(line.on_finding))
    send(messages.Ready())
    while order := await reader.readline():  # the input ends when the connector stops
        line.obey(messages.orders.decode(order))
    await line.unregister()
    await runtime.close()


if __name__ == "__main__":
    faulthandler.enable()
    uvloop.run(main())
