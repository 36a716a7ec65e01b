"""Real calls over trunks that behave as real ones do: they translate refusals, send tones, sit behind NAT, or die."""

import asyncio
import socket
from collections.abc import AsyncIterator
from dataclasses import replace
from itertools import batched
from pathlib import Path

import audioop
import pytest
import pytest_asyncio
from structlog.testing import capture_logs

from connectors.voice import messages
from connectors.voice.calls import SipProcess
from connectors.voice.configuration import load_configuration
from connectors.voice.dtmf import Keys
from connectors.voice.prompts import Prompts
from connectors.voice.trunks import Trunk
from demo.telephones import telephone
from demo.telephones.behavior import Behavior
from demo.telephones.sound import HEAD_BYTES, PACKET_S, PACKET_SAMPLES, PCMU, Sound, parse_offer
from demo.telephones.telephone import Request, Telephones
from factors.challenge import Effect, Outcome, State, event_of, step
from tests.support.end_to_end.running import free_ports
from tests.support.peers import faulty_peer
from tests.support.voice.calling import (
    LOG,
    Cluster,
    caller_of,
    job_to,
    open_telephones,
    short_prompts,
    sip_process,
    trunk_to,
    until,
)
from watchword.v1 import errands_pb2 as errands

pytestmark = pytest.mark.asyncio(loop_scope="module")


class Line:
    def __init__(self, process: SipProcess, prompts: Prompts) -> None:
        self.process, self.prompts = process, prompts

    async def through(self, *trunks: Trunk, errand: errands.Errand | None = None) -> tuple[str, str]:
        """The outcome and the keys of the connector's only report."""
        cluster = Cluster()
        await caller_of(list(trunks), self.prompts, self.process).carry_out(errand or job_to("005"), cluster.report)
        [report] = cluster.reports
        return report[:2]

    async def to(self, behavior: Behavior, ending: str = "001", **options: object) -> tuple[str, str]:
        """Call a telephone with this behavior. The trunk must count as working afterwards."""
        async with open_telephones("127.0.0.1", behaviour=lambda _: behavior) as telephones:
            trunk = trunk_to(telephones, **options)
            end = await self.through(trunk, errand=job_to(ending, ring_ms=10_000, after_greeting_ms=10_000))
        assert not trunk.error
        return end


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def line(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Line]:
    async with sip_process() as process:
        yield Line(process, short_prompts(tmp_path_factory.mktemp("prompts")))


@pytest.fixture
def invitations(monkeypatch: pytest.MonkeyPatch) -> list[Request]:
    seen: list[Request] = []
    parse = telephone.parse

    def noting(data: bytes) -> Request | None:
        if (request := parse(data)) is not None and request.method == "INVITE":
            seen.append(request)
        return request

    monkeypatch.setattr(telephone, "parse", noting)
    return seen


@pytest.mark.parametrize(("cause", "rings_first"), [(21, True), (21, False), (0, True)])
async def test_a_call_declined_behind_a_pbx_counts_toward_the_pause(line: Line, cause: int, rings_first: bool) -> None:
    outcome, _ = await line.to(Behavior("declines", refusal=403, cause=cause, rings_first=rings_first))
    event = event_of(State.CALLING, Outcome[outcome], right=False, tries=0, phones_left=False)
    assert Effect.PAUSE in step(State.CALLING, event).effect


async def test_a_mailbox_that_hangs_up_is_not_a_user_who_refuses(line: Line) -> None:
    silent_after_its_beep = Behavior("mailbox", sound="recorder", hangs_up_s=1.0)
    after_a_ringing_tone = Behavior("mailbox", sound="voicemail", ringing_tone=True, hangs_up_s=1.0)
    user = Behavior("hangs up", ringing_tone=True, hangs_up_s=1.0)
    ends = await asyncio.gather(*map(line.to, (silent_after_its_beep, after_a_ringing_tone, user)))
    assert [outcome for outcome, _ in ends] == ["VOICEMAIL", "VOICEMAIL", "HUNG_UP"]


async def test_packets_that_arrive_late_in_bursts_are_all_heard(line: Line, monkeypatch: pytest.MonkeyPatch) -> None:
    burst_packets = 15

    async def play_in_bursts(sound: Sound, audio: bytes, to: tuple[str, int]) -> None:
        for number, packet in enumerate(batched(audio, PACKET_SAMPLES, strict=False)):
            if number % burst_packets == 1:  # the first packet is on time
                await asyncio.sleep(burst_packets * PACKET_S)
            sound._send(bytes(packet), PCMU, begins=not number, to=to)
            sound._advance(PACKET_SAMPLES)

    monkeypatch.setattr(Sound, "play", play_in_bursts)
    assert await line.to(Behavior("tri-tones", sound="tritone", hangs_up_s=3.0)) == ("TRITONE", "")


async def test_keys_as_tones_are_heard_unless_the_trunk_forbids_it(line: Line) -> None:
    types = Behavior("types a PIN", keys="1150#", in_band=True)
    ends = await asyncio.gather(line.to(types), line.to(replace(types, hangs_up_s=0.1), dtmf="out-of-band"))
    assert ends == [("PRESSED", "1150"), ("HUNG_UP", "")]


async def test_an_extension_is_dialed_in_tones_and_their_echo_accepts_nobody(
    line: Line, monkeypatch: pytest.MonkeyPatch, invitations: list[Request]
) -> None:
    heard = bytearray()

    def echo(sound: Sound, data: bytes, _address: object) -> None:
        if data[1] & 0x7F == 0:
            heard.extend(data[HEAD_BYTES:])
            to, _ = parse_offer(invitations[0].body)
            asyncio.get_running_loop().call_later(0.4, lambda: sound._transport and sound._transport.sendto(data, to))

    monkeypatch.setattr(Sound, "datagram_received", echo)
    switchboard = Behavior("switchboard", in_band=True, hangs_up_s=3.5)
    assert await line.to(switchboard, "001x12#", dtmf="inband") == ("HUNG_UP", "")
    assert Keys().feed(audioop.ulaw2lin(heard, 2)) == "12#"


async def test_the_invitation_has_what_the_network_and_the_server_need(
    tmp_path: Path, invitations: list[Request]
) -> None:
    """Fixed ports, a name from /etc/hosts, the public address, reliable provisional responses, and session timers."""
    port = free_ports()  # TLS takes the next one
    async with open_telephones("127.0.0.1") as telephones:
        (tmp_path / "voice.toml").write_text(
            f'profile = "client.toml"\nport = {port}\nrtp_ports = "20000-20099"\n[[trunk]]\n'
            f'server = "localhost:{telephones.port}"\npublic_address = "203.0.113.7"\nsession_timers = true\n'
        )
        configuration = load_configuration(tmp_path / "voice.toml")
        async with sip_process(begin=configuration.begin) as process:
            assert await Line(process, configuration.prompts).through(*configuration.trunks) == ("BUSY", "")
    (host, rtp_port), _ = parse_offer(invitations[0].body)
    assert (host, 20_000 <= rtp_port <= 20_099) == ("203.0.113.7", True)
    assert f"127.0.0.1:{port};" in invitations[0].get("via")
    supported = ",".join(value for name, value in invitations[0].headers if name == "supported")
    assert {"100rel", "timer"} <= set(supported.split(","))


async def test_calls_wait_if_the_rtp_ports_are_few(line: Line) -> None:
    cluster = Cluster()
    async with (
        open_telephones("127.0.0.1", behaviour=lambda _: Behavior("busy", refusal=486, late_s=0.2)) as telephones,
        sip_process(begin=messages.Begin("127.0.0.1", rtp_ports=(20_100, 20_111))) as process,
    ):
        caller = caller_of([trunk_to(telephones)], line.prompts, process)
        await asyncio.gather(*(caller.carry_out(job_to("005"), cluster.report) for _ in range(12)))
    assert [report[0] for report in cluster.reports] == ["BUSY"] * 12


async def test_a_port_that_is_taken_is_named_in_the_log() -> None:
    with socket.create_server(("127.0.0.1", 0)) as other, capture_logs() as logs:
        running = asyncio.ensure_future(SipProcess(messages.Begin("127.0.0.1", port=other.getsockname()[1]), LOG).run())
        try:
            await until(lambda: logs)
        finally:
            running.cancel()
            await asyncio.wait([running])
    assert logs[0]["event"] == "sip_not_started"


async def test_the_next_trunk_calls_after_the_timeout_of_a_silent_one(line: Line) -> None:
    with faulty_peer("silent", "udp") as silent:
        async with open_telephones("127.0.0.1") as telephones:
            first, second = trunk_to(silent, timeout_s=1.0), trunk_to(telephones)  # type: ignore[arg-type]
            async with asyncio.timeout(25):  # SIP itself gives up after 32 s
                assert await line.through(first, second) == ("BUSY", "")
    assert (first.route.error, second.route.error) == ("the server does not answer", "")


async def test_a_server_that_dies_during_a_call_does_not_count_as_working(
    line: Line, monkeypatch: pytest.MonkeyPatch
) -> None:
    """If the phone has not rung by then, the call is not held against the user either."""
    reply = Telephones._reply

    def reply_and_die(telephones: Telephones, call: telephone.Call, status: int, body: str = "") -> None:
        last_status = int(call.invitation.number[-3:])
        if status <= last_status:
            reply(telephones, call, status, body)
        if status == last_status:
            telephones.close()

    async def end_after(status: int) -> tuple[str, str]:
        async with open_telephones("127.0.0.1", behaviour=lambda _: Behavior("answers")) as telephones:
            trunk = trunk_to(telephones)
            outcome, _ = await line.through(trunk, errand=job_to(str(status)))
        return outcome, trunk.route.error

    monkeypatch.setattr(Telephones, "_reply", reply_and_die)
    ends = await asyncio.gather(*map(end_after, (100, 180, 200)))
    assert ends == [(outcome, messages.UNCONFIRMED) for outcome in ("NO_LINE", "NO_ANSWER", "NO_ACTION")]
