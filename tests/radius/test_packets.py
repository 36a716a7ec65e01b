"""Valid packets (RFC 2865), arbitrary bytes, and the packets of a BlastRADIUS attack (CVE-2024-3596)."""

from ipaddress import IPv4Address
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from frontends.radius import packets
from frontends.radius.errors import Discarded
from frontends.radius.packets import Code
from tests.support.radius.asking import ACCEPT, PROXY_STATE, REJECT, SECRET, Gateway, access_request, proven
from tests.support.radius.in_process import FakeCluster, client, serving

KEY = SECRET.encode()
HOST = IPv4Address("192.0.2.1")


def read(datagram: bytes) -> packets.Request:
    return packets.read(packets.extract_packet(datagram), KEY)


@given(st.binary(max_size=60), st.integers(0, 3))
def test_passwords_come_as_they_were_typed(password: bytes, padding: int) -> None:
    """Some gateways fill them up with more NULs than necessary."""
    packet = access_request("alice", "")
    packet[2] = [packet.PwCrypt(password + bytes(padding * 16))]
    assert read(packet.RequestPacket()).password() == password.partition(b"\0")[0]


@pytest.mark.parametrize(("proof", "answer"), [(True, ACCEPT), (None, REJECT)])
async def test_stray_bytes_after_the_padding_are_ignored_if_the_secret_is_proved(
    tmp_path: Path, proof: bool | None, answer: int
) -> None:
    packet = access_request("alice", "", message_authenticator=proof)
    packet[2] = [packet.PwCrypt(b"755224" + bytes(10) + bytes(range(0x15, 0x25)))]
    async with serving(
        tmp_path, client("require_message_authenticator = false"), FakeCluster(codes={"755224"})
    ) as running:
        with Gateway() as gateway:
            assert (await gateway.ask(packet, running.port)).code == answer


@pytest.mark.parametrize("length", [6, 13, 30])
async def test_the_log_names_the_dummy_password_of_sshd(tmp_path: Path, length: int) -> None:
    async with serving(tmp_path, client()) as running:
        with Gateway() as gateway:
            dummy = ("\b\n\r\x7fINCORRECT" * 3)[:length]
            assert (await gateway.sign_in(running.port, "alice", dummy)).code == REJECT
    assert "sshd_refused_account" in running.log.getvalue()
    assert not running.cluster.asked


@given(st.integers(min_value=0), st.integers(0, 7))
def test_a_packet_with_any_bit_changed_is_discarded(place: int, bit: int) -> None:
    data = bytearray(access_request("alice", "755224").RequestPacket())
    data[place % len(data)] ^= 1 << bit
    with pytest.raises(Discarded):
        read(bytes(data))


@given(st.binary(max_size=200))
def test_any_bytes_are_a_request_or_discarded(data: bytes) -> None:
    with pytest.raises(Discarded):
        read(data)


def test_padding_does_not_change_the_request_id() -> None:
    """Otherwise an attacker who records a packet could have it counted repeatedly, with other padding."""
    data = access_request("alice", "755224").RequestPacket()
    assert packets.extract_packet(data + b"anything") == data
    hosts = [packets.fingerprint(data, host) for host in (HOST, IPv4Address(1))]
    ids = {packets.request_id(each, port) for each in hosts for port in (1, 2)}
    assert len(ids) == 4
    assert all(len(each) == 64 for each in ids)


def test_an_answer_repeats_each_proxy_state_in_order() -> None:
    packet = access_request("alice", "755224")
    packet[PROXY_STATE] = [b"first", b"second"]
    answer = packets.reply(read(packet.RequestPacket()), Code.ACCESS_REJECT)
    assert proven(packet, answer)[PROXY_STATE] == [b"first", b"second"]


# BlastRADIUS: an attacker between gateway and server adds a Proxy-State to the request. The server's rejection repeats
# it, and it is chosen so that the rejection's MD5 is also valid for an acceptance. Remedies: such a request gets no
# answer, and answers have an HMAC.


def with_attribute(data: bytes, kind: int, value: bytes) -> bytes:
    """The packet with one more attribute, as an attacker can change it without the secret."""
    attribute = bytes([kind, len(value) + 2]) + value
    return data[:2] + (len(data) + len(attribute)).to_bytes(2, "big") + data[4:] + attribute


@pytest.mark.parametrize("proof", [True, None])
@pytest.mark.parametrize("required", ["true", "false"])
async def test_a_request_with_a_planted_proxy_state_has_no_answer(
    tmp_path: Path, proof: bool | None, required: str
) -> None:
    """With the Message-Authenticator of the original request, and without one."""
    options = client(f"require_message_authenticator = {required}")
    async with serving(tmp_path, options, FakeCluster(codes={"755224"})) as running:
        packet = access_request("alice", "755224", message_authenticator=proof)
        with Gateway() as gateway:
            await gateway.send(with_attribute(packet.RequestPacket(), PROXY_STATE, b"collision" * 20), running.port)
            assert (await gateway.sign_in(running.port, "alice", "755224")).code == ACCEPT, "the first had an answer"
        assert len(running.cluster.asked) == 1
    assert "Message-Authenticator" in running.log.getvalue()


async def test_an_option_allows_requests_without_message_authenticator(tmp_path: Path) -> None:
    cluster = FakeCluster(codes={"755224"})
    async with serving(tmp_path, client("require_message_authenticator = false"), cluster) as running:
        with Gateway() as gateway:
            answer = await gateway.ask(access_request("alice", "755224", message_authenticator=None), running.port)
            assert answer.code == ACCEPT
