"""Without SRTP, a call takes keys only from its negotiated peer, or from the networks that its trunk lists."""

import asyncio
import errno
import select
import socket
from contextlib import asynccontextmanager, closing
from ipaddress import ip_network
from unittest.mock import Mock

import pytest
import pytest_asyncio
from structlog.testing import capture_logs

from connectors.voice import media_filter, messages, sip
from connectors.voice.calls import CALLS_MAX
from connectors.voice.media_filter import MediaFilter, Sender
from connectors.voice.sip_trace import Offer, Peer, read_message
from demo.telephones.behavior import Behavior
from demo.telephones.sound import Sound, answer, key_tones, parse_offer, silence
from demo.telephones.telephone import Telephones
from tests.support.voice.calling import open_telephones, sip_process, trunk_to, until

pytestmark = pytest.mark.asyncio(loop_scope="module")
FOREIGN_KEY = "the call took a key from another sender"


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def process():
    async with sip_process() as running:
        yield running


@asynccontextmanager
async def sender_at(host, port=0):
    _, sender = await asyncio.get_running_loop().create_datagram_endpoint(Sound, (host, port))
    try:
        yield sender
    finally:
        sender.close()


async def next_event(call, kind):
    async with asyncio.timeout(20):
        while not isinstance(event := await call.event(), kind | messages.Closed):
            pass
    assert isinstance(event, kind), event
    return event


@asynccontextmanager
async def answered_call(process, **options):
    """Yields the call, the telephones, their side of the call, and the address of the call's RTP socket."""
    async with open_telephones("127.0.0.1", behaviour=lambda _: Behavior("only answers", listens=False)) as telephones:
        call = await process.dial(trunk_to(telephones, **options).agent(), "+493012345", "")
        await next_event(call, messages.Answered)
        (phone,) = telephones._calls.values()
        await phone.acknowledged.wait()
        yield call, telephones, phone, parse_offer(phone.invitation.body)[0]
        await call.finish()


@pytest.mark.parametrize("dtmf", ["out-of-band", "inband"])
@pytest.mark.parametrize("other", ["host", "port"])
async def test_a_key_from_another_sender_is_dropped(process, other, dtmf):
    async def press(sender, key):
        await (
            sender.play(silence(0.3) + key_tones(key) + silence(0.2), to) if dtmf == "inband" else sender.press(key, to)
        )

    async with answered_call(process, dtmf=dtmf) as (call, _, phone, to):
        async with sender_at(*(("127.0.0.2", phone.sound.port) if other == "host" else ("127.0.0.1",))) as stranger:
            await press(stranger, "#")
        await press(phone.sound, "5")
        assert (await next_event(call, messages.Key)).key == "5", FOREIGN_KEY


async def test_a_listed_network_may_send_keys(process):
    async with answered_call(process, media_networks=("2001:db8::/32", "127.0.1.0/24")) as (call, _, _, to):
        for host, key in (("127.0.2.7", "#"), ("127.0.1.7", "5")):
            async with sender_at(host) as sender:
                await sender.press(key, to)
        assert (await next_event(call, messages.Key)).key == "5", FOREIGN_KEY


async def test_a_peer_that_the_server_names_later_may_send_keys(process):
    """A PBX with direct media hands the audio over to the phone's gateway."""
    async with answered_call(process) as (call, telephones, phone, to), sender_at("127.0.0.3") as gateway:
        sdp = answer("127.0.0.3", gateway.port, 101).replace("o=- 1 1", "o=- 1 2")
        head = telephones._bye(phone).decode().replace("BYE", "INVITE").partition("Content-Length")[0]
        head += f"Contact: <sip:phone@127.0.0.1:{telephones.port}>\r\nContent-Type: application/sdp\r\n"
        telephones._send(f"{head}Content-Length: {len(sdp)}\r\n\r\n{sdp}".encode(), phone.caller)
        pressed = asyncio.ensure_future(next_event(call, messages.Key))
        while not pressed.done():
            await gateway.press("7", to)
        assert pressed.result().key == "7"


async def test_a_call_that_hears_only_another_sender_says_so_and_frees_its_port(process):
    with capture_logs() as logged:
        async with answered_call(process) as (_, _, _, to), sender_at("127.0.0.2") as stranger:
            await stranger.press("#", to)
    assert [each["event"] for each in logged] == ["call_audio_dropped"]
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        await until(lambda: can_bind(probe, to))


def can_bind(probe, address):
    try:
        probe.bind(address)
    except OSError:
        return False
    return True


async def test_a_call_without_a_filter_takes_no_keys(monkeypatch):
    sent = []
    monkeypatch.setattr(sip, "send", sent.append)
    monkeypatch.setattr(MediaFilter, "_attach", Mock(side_effect=OSError(errno.ENOPROTOOPT, "no filters")))
    monkeypatch.setattr(sip.Conversation, "_hear", Mock())
    monkeypatch.setattr(sip.Conversation, "_stop", Mock())
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as rtp:
        rtp.bind(("127.0.0.1", 0))
        conversation = sip.Conversation(1, Mock(), messages.Agent("200", "pbx"))
        conversation.on_finding(Offer("id", rtp.getsockname()[1]))
    conversation.on_event(Mock(event=sip.Event.CALL_DTMF_START, text="#"))
    assert [type(each) for each in sent] == [messages.Unfiltered], FOREIGN_KEY


@pytest.mark.parametrize(("host", "other_network"), [("127.0.0.1", "::/0"), ("::1", "0.0.0.0/0")])
async def test_the_kernel_drops_all_but_the_allowed_senders(host, other_network):
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    with socket.socket(family, socket.SOCK_DGRAM) as rtp, socket.socket(family, socket.SOCK_DGRAM) as peer:
        if not can_bind(rtp, (host, 0)):
            pytest.skip("machine: no IPv6 on loopback")
        peer.bind((host, 0))
        rtp.settimeout(20)
        most_networks = [other_network, *(f"2001:db8::{number}/128" for number in range(15))]
        with closing(MediaFilter(rtp.getsockname()[1], most_networks)) as limited:
            for number in range(media_filter.PEERS_KEPT):
                limited.allow(Sender(ip_network(host), number + 1))
            peer.sendto(b"too early", rtp.getsockname())
            await until(lambda: limited.count_dropped() or select.select([rtp], [], [], 0)[0])
            limited.allow(Sender(ip_network(host), peer.getsockname()[1]))
            peer.sendto(b"allowed", rtp.getsockname())
            assert rtp.recv(100) == b"allowed", FOREIGN_KEY


@pytest.mark.parametrize(
    ("first_line", "sdp", "peer"),
    [
        ("SIP/2.0 183 Progress", "c=IN IP4 192.0.2.1|m=audio 4000 RTP/AVP 0", "192.0.2.1"),
        ("ACK sip:a SIP/2.0", "c=IN IP4 192.0.2.1|m=audio 4000 RTP/AVP 0|c=IN IP6 2001:db8::1", "2001:db8::1"),
        ("SIP/2.0 200 OK", "c=IN IP4 192.0.2.1|m=audio 4000 RTP/AVP 0|m=video 5000|c=IN IP4 192.0.2.2", "192.0.2.1"),
        ("SIP/2.0 488 Not Acceptable", "c=IN IP4 192.0.2.1|m=audio 4000 RTP/AVP 0", None),
        ("OPTIONS sip:a SIP/2.0", "c=IN IP4 192.0.2.1|m=audio 4000 RTP/AVP 0", None),
        ("SIP/2.0 200 OK", "c=IN IP4 192.0.2.1|m=audio 0 RTP/AVP 0", None),
        ("SIP/2.0 200 OK", "c=IN IP4 pbx.example.org|m=audio 4000 RTP/AVP 0", None),
    ],
)
async def test_the_peer_is_the_address_of_the_audio_in_an_offer_or_an_answer(first_line, sdp, peer):
    text = f"RX UDP\n{first_line}|Call-ID: a||v=0|{sdp}|".replace("|", "\r\n")
    found = [each.sender for each in read_message(text) if isinstance(each, Peer)]
    assert found == ([Sender(ip_network(peer), 4000)] if peer else [])


async def test_the_peer_is_found_after_long_headers(process, monkeypatch):
    def response(*arguments):
        padding = (b"X-Padding: " + b"x" * 87 + b"\r\n") * 70
        return plain_response(*arguments).replace(b"Content-Length", padding + b"Content-Length")

    plain_response = Telephones._response
    monkeypatch.setattr(Telephones, "_response", response)
    async with answered_call(process) as (call, _, phone, to):
        await phone.sound.play(silence(0.2), to)
        await phone.sound.press("5", to)
        assert (await next_event(call, messages.Key)).key == "5"


@pytest.mark.long
async def test_all_calls_of_a_full_process_hear_their_peers(process):
    """The filters follow the library's trace, which drops lines if its reader falls behind."""

    async def key_of_call(agent):
        call = await process.dial(agent, "+493012345", "")
        key = (await next_event(call, messages.Key)).key
        await call.finish()
        return key

    behavior = Behavior("presses a key a few times", keys="5" * 30, listens=False)
    async with open_telephones("127.0.0.1", behaviour=lambda _: behavior) as telephones:
        agent = trunk_to(telephones).agent()
        assert set(await asyncio.gather(*(key_of_call(agent) for _ in range(CALLS_MAX)))) == {"5"}
