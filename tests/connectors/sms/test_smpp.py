"""The SMPP client meets the habits and faults of real message centers."""

import asyncio
import ssl
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing, suppress
from pathlib import Path

import pytest
import structlog
from hypothesis import given
from hypothesis import strategies as st

from connectors.sms import alphabets, provider, smpp_session
from connectors.sms.configuration import load_configuration
from connectors.sms.options import SmppOptions
from connectors.sms.provider import Fate, Sending, Text
from connectors.sms.sending import Texts
from connectors.sms.smpp import sender_address
from tests.support.peers import faulty_peer
from tests.support.services.certificates import Authority
from tests.support.sms import scripted_center as smpp
from tests.support.sms.scripted_center import DELIVER, PHONE, RESPONSE, Center, delivery, parameter, until
from watchword.v1.challenges_pb2 import OUTCOME_NO_LINE, OUTCOME_REPLIED, OUTCOME_UNDELIVERABLE
from watchword.v1.errands_pb2 import NEXT_VERIFIED, Errand, Next

ACKNOWLEDGED = (DELIVER | RESPONSE, 0)
POLISH = "482913 to Twój kod do usługi Watchword. Nikt nigdy Cię o niego nie poprosi."
QUOTE = b"482913 is your code "


class Connector:
    """The text connector without a cluster. `reports` has what it would tell the cluster."""

    def __init__(self, file: Path) -> None:
        configuration = load_configuration(file)
        self.accounts = configuration.accounts()
        self.account = self.accounts.choose_for_country("DE")
        self.texts = Texts(configuration.options, self.accounts, structlog.get_logger())
        self.reports: list[tuple[int, str]] = []
        self.jobs: list[asyncio.Task[None]] = []

    async def send(self, words: str = "482913", to: str = PHONE) -> Sending:
        return await self.account.send(Text("r", f"+{to}", words, self.account.sender, 300))

    def sign_in(self, *, test: bool = False, country: str = "DE", code: str = "482913") -> asyncio.Task[None]:
        async def report(outcome: int, digits: str, detail: str) -> Next.ValueType:
            self.reports.append((outcome, digits or detail))
            return NEXT_VERIFIED

        until_ms = time.time_ns() // 1_000_000 + 300_000
        errand = Errand(to=f"+{PHONE}", text_code=code, until_ms=until_ms, reply=True, test=test, country=country)
        errand.challenge_id = str(len(self.jobs))
        self.jobs.append(asyncio.ensure_future(self.texts.carry_out(errand, report)))
        return self.jobs[-1]


@asynccontextmanager
async def connected(
    directory: Path, port: int, options: str = "", top: str = "", *, is_plain: bool = True
) -> AsyncIterator[Connector]:
    connector = Connector(smpp.smpp_file(directory, [port], options, top, is_plain=is_plain))
    connector.accounts.open()
    try:
        yield connector
    finally:
        for job in connector.jobs:
            job.cancel()
        await asyncio.gather(*connector.jobs, return_exceptions=True)
        await connector.accounts.close()


@pytest.fixture
async def center(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Center]:
    monkeypatch.setattr(smpp_session, "RECONNECT_S", 0.05)
    async with smpp.message_center() as running:
        yield running


@pytest.fixture
async def connector(center: Center, tmp_path: Path) -> AsyncIterator[Connector]:
    async with connected(tmp_path, center.port) as running:
        yield running


NOTICES = {
    **{f"type {bits:#x}": delivery(QUOTE, bits) for bits in (0x04, 0x08, 0x10, 0x18, 0x20)},
    "message id": delivery(QUOTE, 0, parameter(0x1E, b"1a2b\0")),
    "message state": delivery(QUOTE, 0, parameter(0x427, b"\1")),
    "fields": delivery(b"id:1a2b stat:ENROUTE err:000 text:" + QUOTE),
    "capitals": delivery(b"ID:1a2b Stat: ACCEPTD Text:" + QUOTE),
    "UCS-2": delivery("id:1a2b stat:ENROUTE text:482913".encode("utf-16-be"), coding=8),
    "payload": delivery(b"", 0, parameter(0x424, b"id:1a2b stat:DELIVRD text:" + QUOTE)),
}


@pytest.mark.parametrize("name", NOTICES)
async def test_a_delivery_notice_signs_nobody_in(center: Center, connector: Connector, name: str) -> None:
    job = connector.sign_in()
    await until(lambda: center.texts)
    assert await center.ask(DELIVER, NOTICES[name]) == ACKNOWLEDGED
    await center.ask(DELIVER, delivery(b"the user types 482913"))
    await job
    assert connector.reports == [(OUTCOME_REPLIED, "the user types 482913")]


@pytest.mark.parametrize(
    "reply",
    [
        delivery("482913".encode("utf-16-be"), coding=8),
        delivery(b"", 0, parameter(0x424, b"482913")),
        delivery(b"\5\0\3\x39\2\1" + b"482913", 0x40),
        delivery(b"482913", 0x03, parameter(0x1401, b"\xff") + b"\0", coding=0xF1, phone=f"+{PHONE}"),
    ],
    ids=["UCS-2", "payload", "part", "vendor's extras"],
)
async def test_replies_in_every_form(center: Center, connector: Connector, reply: bytes) -> None:
    job = connector.sign_in()
    await until(lambda: center.texts)
    await center.ask(DELIVER, reply)
    await job
    assert connector.reports == [(OUTCOME_REPLIED, "482913")]


FAILED = parameter(0x427, b"\5")
RECEIPTS = {
    "seconds": (b"1a2b", b"id:1a2b submit date:260101000000 done date:260101000001 stat:UNDELIV err:00B", b""),
    "decimal receipt": (b"1A2B", b"id:0000006699 stat:UNDELIV text:stat:DELIVRD", b""),
    "hexadecimal receipt": (b"6699", b"id:1a2b stat:undelivered", b""),
    "parameters only": (b"1a2b", b"", parameter(0x1E, b"1a2b\0") + FAILED + parameter(0x423, b"\3\0\xfe")),
    "parameters first": (b"1a2b", b"id:1 stat:ENROUTE", parameter(0x1E, b"1a2b\0") + FAILED),
}


@pytest.mark.parametrize("is_early", [False, True], ids=["after the response", "before it"])
@pytest.mark.parametrize("name", RECEIPTS)
async def test_failures_in_every_form(center: Center, connector: Connector, name: str, *, is_early: bool) -> None:
    center.message_id, words, parameters = RECEIPTS[name]
    receipt = delivery(words, 4, parameters)
    center.before_response = receipt if is_early else b""
    job = connector.sign_in()
    await until(lambda: center.texts)
    if not is_early:
        assert await center.ask(DELIVER, receipt) == ACKNOWLEDGED
    await asyncio.wait_for(job, smpp.WAIT_S)
    assert connector.reports == [(OUTCOME_UNDELIVERABLE, "UNDELIV")]
    assert len(center.binds) == 1


async def test_a_receipt_for_another_text_ends_no_sign_in(center: Center, connector: Connector) -> None:
    center.message_id = b"10"
    assert (await connector.send(to="493023125777")).fate is Fate.ACCEPTED
    center.message_id = b"16"
    job = connector.sign_in()
    await until(lambda: len(center.texts) == 2)
    for words in (b"id:16 stat:UNDELIV", b"id:22 stat:UNDELIV", b"stat:UNDELIV"):  # 16 is 0x10, and 22 is 0x16
        await center.ask(DELIVER, delivery(words, 4, phone="493023125777"))
    await center.ask(DELIVER, delivery(b"482913"))
    await job
    assert connector.reports == [(OUTCOME_REPLIED, "482913")]


async def test_odd_requests_are_answered_and_keep_the_session(center: Center, connector: Connector) -> None:
    await connector.send()
    assert await center.ask(DELIVER, b"\xff\xff") == ACKNOWLEDGED
    assert await center.ask(0x103, b"\0\1\1" + b"49\0\1\1" + b"49\0\4\0\0") == (0x103 | RESPONSE, 0)
    assert await center.ask(0x10201) == (RESPONSE, 3)
    assert await center.ask(smpp.ENQUIRE) == (smpp.ENQUIRE | RESPONSE, 0)
    center.status = lambda _text: 0x22
    assert await connector.send() == Sending(Fate.REFUSED, "status 0x22")
    assert (connector.account.route().error, len(center.binds)) == ("status 0x22", 1)
    assert await center.ask(smpp.UNBIND) == (smpp.UNBIND | RESPONSE, 0)
    center.status = lambda _text: 0
    assert (await connector.send()).fate is Fate.ACCEPTED
    assert (connector.account.route().error, len(center.binds)) == ("", 2)


async def test_throttling_delays_only_the_throttled_text(
    center: Center, connector: Connector, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(provider, "THROTTLED_PAUSE_S", 0.01)
    for _ in range(50):
        await connector.send()
    center.status = lambda text: 0x58 if text.data == b"slow" else 0
    slow = asyncio.ensure_future(connector.send("slow"))
    await until(lambda: center.commands.count(smpp.SUBMIT) >= 52)
    assert {each.fate for each in await asyncio.gather(*(connector.send() for _ in range(8)))} == {Fate.ACCEPTED}
    center.status = lambda _text: 0
    assert (await slow).fate is Fate.ACCEPTED
    assert len(center.texts) == 59


async def test_texts_are_refused_and_not_queued_while_the_center_is_down(center: Center, connector: Connector) -> None:
    await connector.send("first")
    center.stop()
    await until(lambda: "connection refused" in connector.account.route().error)
    assert connector.accounts.are_disconnected
    assert await connector.send("lost") == Sending(Fate.REFUSED, "not connected to the message center")
    await center.start()
    await until(lambda: not connector.account.route().error)
    await connector.send("second")
    assert [text.data for text in center.texts] == [b"first", b"second"]


async def test_a_center_that_falls_silent_is_noticed_without_a_text(center: Center, tmp_path: Path) -> None:
    async with connected(tmp_path, center.port, "enquire_link_s = 1", "timeout_s = 1") as connector:
        await until(lambda: smpp.ENQUIRE in center.commands)
        center.is_silent = True
        await until(lambda: "no answer" in connector.account.route().error)


async def test_an_unconfirmed_text_fails_a_test_but_not_a_sign_in(center: Center, tmp_path: Path) -> None:
    async with connected(tmp_path, center.port, top="timeout_s = 1") as connector:
        await until(lambda: connector.account.provider.is_connected)
        center.is_silent = True
        sign_in = connector.sign_in()
        await connector.sign_in(test=True)
        assert connector.reports == [(OUTCOME_NO_LINE, "not confirmed: no answer within the timeout")]
        assert not sign_in.done(), "the text may have gone out, so its code stays valid"
        assert connector.account.route().error
        assert not connector.account.route().tests_sent


async def test_a_silent_provider_does_not_hold_up_another_account(center: Center, tmp_path: Path) -> None:
    with faulty_peer("silent") as peer:
        american = f"""at_once = 1\ntimeout_s = 60\n[[account]]\ncountries = ["US"]\nsender = "12345"
            http = {{ url = "http://127.0.0.1:{peer.port}/", fields = {{ text = "{{text}}" }} }}"""
        async with connected(tmp_path, center.port, top=american) as connector:
            connector.sign_in(country="US")
            connector.sign_in()
            await until(lambda: center.texts)
            assert [(route.untested, route.error) for route in connector.accounts.routes()] == [(True, ""), (False, "")]


async def test_a_long_text_is_sent_in_parts_or_as_payload(center: Center, connector: Connector, tmp_path: Path) -> None:
    assert (await connector.send(POLISH)).fate is Fate.ACCEPTED
    first, second = center.texts
    assert (first.esm_class, first.coding, first.data[:3], first.data[4:6]) == (0x40, 8, b"\5\0\3", b"\2\1")
    assert second.data[:6] == first.data[:5] + b"\2"
    assert (first.data[6:] + second.data[6:]).decode("utf-16-be") == POLISH
    async with connected(tmp_path, center.port, 'long_texts = "payload"') as other:
        await other.send(POLISH)
    assert (center.texts[2].data, center.texts[2].parameters) == (b"", parameter(0x424, POLISH.encode("utf-16-be")))


@given(st.text("a€ü@{", max_size=400) | st.text("aę😀", max_size=400))
def test_each_part_fits_one_sms_and_has_whole_characters(text: str) -> None:
    coding, parts = alphabets.encode(text)
    assert "".join(alphabets.decode(coding, part) for part in parts) == text
    limits = (160, 153) if coding == alphabets.GSM else (140, 134)
    assert all(len(part) <= limits[len(parts) > 1] for part in parts)
    assert (len(parts) == 1) == (sum(map(len, parts)) <= limits[0])


async def test_a_text_expires_with_its_code_where_the_center_allows_it(center: Center, connector: Connector) -> None:
    connector.sign_in()
    connector.sign_in(code="")
    await until(lambda: len(center.texts) == 2)
    assert b"000000000400000R" < center.texts[0].validity <= b"000000000500000R"
    assert center.texts[1].validity == b"", "the notice of a changed number is useful for longer"
    center.status = lambda text: 0x62 if text.validity else 0
    assert (await connector.send()).fate is Fate.ACCEPTED


@pytest.mark.parametrize(
    ("bind", "commands"), [("transceiver", [9]), ("transmitter", [2]), ("separate", [1, 2])], ids=str
)
async def test_the_bind_is_as_the_provider_dictates(tmp_path: Path, bind: str, commands: list[int]) -> None:
    authority, tls = Authority(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    leaf = authority.leaf()
    (tmp_path / "server.pem").write_bytes(leaf.certificate_pem + leaf.key_pem)
    (tmp_path / "smsc-ca.pem").write_bytes(authority.certificate_pem)
    tls.load_cert_chain(tmp_path / "server.pem")
    async with smpp.message_center(tls) as center:
        options = f'system_type = "OTP"\nbind = "{bind}"\n'
        async with connected(tmp_path, center.port, f'{options}ca_file = "smsc-ca.pem"', is_plain=False) as connector:
            assert (await connector.send()).fate is Fate.ACCEPTED
            await until(lambda: len(center.binds) == len(commands))
            assert connector.account.takes_replies is (bind != "transmitter")
        assert smpp.UNBIND in center.commands
        (tmp_path / "other-ca.pem").write_bytes(Authority().certificate_pem)
        async with connected(tmp_path, center.port, f'{options}ca_file = "other-ca.pem"', is_plain=False) as connector:
            assert (await connector.send()).fate is Fate.REFUSED
            assert "certificate is not trusted" in connector.account.route().error
            assert "tls = false" not in connector.account.route().error
        assert sorted(center.binds) == [(command, [b"ww", b"Twelve-chars", b"OTP"]) for command in commands]


@pytest.mark.parametrize("reaction", ["waits", "closes", "answers"])
async def test_a_center_without_tls_gets_no_password_by_default(tmp_path: Path, reaction: str) -> None:
    received = bytearray()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(OSError, asyncio.CancelledError):
            received.extend(await reader.read(4096))
            if reaction == "answers":
                writer.write(smpp.pdu(smpp.RESPONSE, 2, 0, b""))
            if reaction != "closes":
                received.extend(await reader.read())

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        port = server.sockets[0].getsockname()[1]
        async with connected(tmp_path, port, top="timeout_s = 1", is_plain=False) as connector:
            await until(lambda: received and "127.0.0.1" in connector.account.route().error)
            assert b"Twelve-chars" not in received, "the password was sent in plain text"
            assert "write tls = false" in connector.account.route().error


@pytest.mark.parametrize(
    ("sender", "ton", "address"),
    [
        ("Watchword", None, (5, 0, "Watchword")),
        ("+4930123", None, (1, 1, "4930123")),
        ("493023125500", None, (1, 1, "493023125500")),
        ("262966", None, (3, 1, "262966")),
        ("03023125500", None, (0, 1, "03023125500")),
        ("262966", 6, (6, 1, "262966")),
    ],
)
def test_the_senders_type_of_number(sender: str, ton: int | None, address: tuple[int, int, str]) -> None:
    assert sender_address(sender, SmppOptions("host", "ww", "file:x", sender_ton=ton)) == address
