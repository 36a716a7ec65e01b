"""The text connector: its configuration, wording, HTTP providers, and a real message centre."""

import asyncio
import json
import os
import subprocess
import time
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

import pytest
import structlog

from connectors.errors import ConfigurationError
from connectors.sms.configuration import load_configuration
from connectors.sms.provider import Fate, Provider, Sending, Text
from connectors.sms.sending import Texts
from connectors.sms.wording import text_of, texts_of
from tests.support.node_packages import node_js, node_modules
from tests.support.peers import faulty_peer
from tests.support.sms.provider_stand_in import StandIn, provider
from tests.support.sms.scripted_center import configuration_file
from watchword.v1 import errands_pb2 as errands
from watchword.v1.challenges_pb2 import OUTCOME_REPLIED

TEXT = 'code 482913 & "Grüße" = {to}'
CENTRE = Path(__file__).with_name("message_centre.js")


@pytest.fixture(scope="module")
def stand_in() -> Iterator[StandIn]:
    with provider() as server:
        yield server


def configured(directory: Path, http: str, more: str = "") -> Path:
    secret = directory / "secret"
    secret.write_text("pass word")
    secret.chmod(0o600)
    path = directory / "texts.toml"
    path.write_text(f'profile = "client.toml"\nsender = "Watchword"\n{more}\n[http]\n{http}')
    return path


async def sent(path: Path, to: str = "+493023125001") -> Sending:
    accounts = load_configuration(path).accounts()
    try:
        accounts.open()
        account = accounts.choose_for_country("DE")
        return await account.send(Text("r", to, TEXT, account.sender))
    finally:
        await accounts.close()


PROVIDERS = {
    "twilio": (
        """user = "AC1"
password = "file:secret"
fields = { To = "{to}", From = "{sender}", text = "{text}" }""",
        {"To": "+493023125001", "From": "Watchword", "text": TEXT},
    ),
    "vonage": (
        """send_as = "json"
fields = { api_secret = "{password}", to = "{digits}", text = "{text}", n = [1, {a = "{to}"}] }
password = "file:secret"
success = '"status": "queued"'""",
        {"api_secret": "pass word", "to": "493023125001", "text": TEXT, "n": [1, {"a": "+493023125001"}]},
    ),
    "kannel": (
        """send_as = "query"
fields = { to = "{to}", text = "{text}", password = "{password}" }
password = "file:secret"
""",
        {"to": "+493023125001", "text": TEXT, "password": "pass word"},
    ),
}


@pytest.mark.parametrize("name", PROVIDERS)
async def test_one_template_serves_many_providers(tmp_path: Path, stand_in: StandIn, name: str) -> None:
    http, fields = PROVIDERS[name]
    assert (await sent(configured(tmp_path, f'url = "{stand_in.url}"\n{http}'))).fate is Fate.ACCEPTED
    _path, headers, found = stand_in.requests[-1]
    assert found == fields, "the text's own signs are text, and change no field"
    assert ("Authorization" in headers) == (name == "twilio")


@pytest.mark.parametrize(
    ("answer", "fate", "why"),
    [
        ((500, ""), Fate.UNKNOWN, "HTTP 500"),
        ((302, ""), Fate.REFUSED, "HTTP 302"),
        ((200, '{"status": "4"}'), Fate.REFUSED, "its answer does not match http.success, code 4"),
        ((401, '{"code": 20003, "status": 401}'), Fate.REFUSED, "HTTP 401, code 20003"),
        ((403, '{"code": "482913", "status": 493023125001}'), Fate.REFUSED, "HTTP 403"),
        ((200, "x" * 70_000), Fate.UNKNOWN, "its answer is too long"),
    ],
)
async def test_what_a_provider_answers(
    tmp_path: Path, stand_in: StandIn, answer: tuple[int, str], fate: Fate, why: str
) -> None:
    usual, stand_in.answer = stand_in.answer, answer
    number = len(stand_in.requests)
    try:
        path = configured(tmp_path, f'url = "{stand_in.url}"\nfields = {{ text = "{{text}}" }}\nsuccess = "queued"')
        assert await sent(path) == Sending(fate, why)
        assert len(stand_in.requests) == number + 1, "a redirect is not followed, and nothing is sent twice"
    finally:
        stand_in.answer = usual


async def test_the_query_in_the_url_is_kept(tmp_path: Path, stand_in: StandIn) -> None:
    http = f'url = "{stand_in.url}?route=otp"\nsend_as = "query"\nfields = {{ text = "{{text}}" }}'
    await sent(configured(tmp_path, http))
    assert stand_in.requests[-1][2] == {"route": "otp", "text": TEXT}


@pytest.mark.parametrize("option", ["", 'proxy = "PROXY"', 'proxy = "none"'])
async def test_texts_go_through_the_proxy(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, option: str) -> None:
    for name in ("no_proxy", "NO_PROXY", "all_proxy", "ALL_PROXY", "HTTPS_PROXY"):
        monkeypatch.delenv(name, raising=False)
    with faulty_peer("refuses") as closed, faulty_peer("dies") as proxy:
        url = f"http://127.0.0.1:{proxy.port}"
        monkeypatch.setenv("https_proxy", "" if "PROXY" in option else url)
        http = f'url = "https://127.0.0.1:{closed.port}/"\nfields = {{ text = "{{text}}" }}\n'
        assert (await sent(configured(tmp_path, http + option.replace("PROXY", url)))).fate is not Fate.ACCEPTED
        assert proxy.contacts == (0 if "none" in option else 1)


@pytest.mark.parametrize(
    ("http", "more", "words"),
    [
        ('url = "http://sms.example.org/"\nfields = {}', "", "unencrypted"),
        ('url = "https://sms.example.org/"\nfields = {}', '[texts]\nde = "Ihr Code"', "{code} is missing"),
        ('url = "https://sms.example.org/"\nfields = {}', '[texts]\nde = "{code} {user}"', "only {code}"),
        ('url = "https://sms.example.org/"\nfields = {}\nsuccess = "("', "", "regular expression"),
        ('url = "https://sms.example.org/"\nfields = { text = "%text%" }', "", "no field has the text"),
        ('url = "https://sms.example.org/"\nfields = {}', '[texts]\ngerman = "{code}"', "write a language's code"),
        ('url = "ftp://sms.example.org/"\nfields = {}', "", "http.url"),
        ('url = "https://sms.example.org/"\nfields = {}\npassword = "secret"', "", "http.password"),
        ('url = "https://sms.example.org/"\nfields = { a = "{text}", b = "{password}" }', "", "password is not set"),
        ('url = "https://sms.example.org:port/"\nfields = {}', "", "not a valid URL"),
    ],
)
def test_a_wrong_configuration_is_refused(tmp_path: Path, http: str, more: str, words: str) -> None:
    with pytest.raises(ConfigurationError, match=r".*") as refused:
        load_configuration(configured(tmp_path, http, more))
    assert words in str(refused.value)


def test_a_text_begins_with_the_code_in_the_users_language() -> None:
    texts = texts_of("code")
    assert text_of(texts, "en", "de-AT", "482913", "VPN", 5).startswith("482913 ist Ihr Code für VPN.")
    assert "Watchword" in text_of(texts, "xx", "", "482913", "", 5)
    assert "Ihr Code für Watchword" in text_of(texts, "de", "", "482913", "portal", 5)
    assert text_of({**texts, "DE": "{code}!"}, "en", "de", "482913", "{code}", 5) == "482913!"
    for texts in map(texts_of, ("code", "reply", "reply_with_pin", "changed")):
        assert all(len(text_of(texts, language, "", "482913", "a" * 500, 5)) <= 160 for language in texts)


# A real message centre


@pytest.fixture(scope="module")
def centre() -> Iterator[tuple[int, subprocess.Popen[str]]]:
    """The port of a message centre (npm `smpp`), and its process."""
    environment = {**os.environ, "NODE_PATH": str(node_modules("smpp@0.5.1"))}
    with subprocess.Popen([node_js(), CENTRE], stdout=subprocess.PIPE, text=True, env=environment) as process:
        assert process.stdout is not None
        yield json.loads(process.stdout.readline())["port"], process
        process.kill()


def heard(centre: tuple[int, Any]) -> dict[str, str]:
    """The next text that the message centre took."""
    found: dict[str, str] = json.loads(centre[1].stdout.readline())
    return found


def smpp_file(directory: Path, port: int, password: str = "secret") -> Path:
    text = f'host = "127.0.0.1"\nport = {port}\nsystem_id = "watchword"\npassword = "file:password"\ntls = false'
    return configuration_file(directory, f'profile = "client.toml"\nsender = "+4930231250"\n[smpp]\n{text}', password)


@pytest.fixture
async def smpp(centre: tuple[int, Any], tmp_path: Path) -> AsyncIterator[Provider]:
    (connection,) = load_configuration(smpp_file(tmp_path, centre[0])).accounts().providers
    connection.open()
    yield connection
    await connection.close()


async def test_texts_by_smpp(centre: tuple[int, Any], smpp: Provider) -> None:
    receipts: asyncio.Queue[tuple[str, Sending]] = asyncio.Queue()
    smpp.on_receipt = lambda reference, sending: receipts.put_nowait((reference, sending))
    text = "482913 ist Ihr Code für VPN: @£¥èéùìòÇØøÅåΔ_ΦΩÆæßÉ¤¡ÄÖÑÜ§¿äöñà^{}[~]|€"
    assert (await smpp.send(Text("a", "+4930231250", text, "Watchword"))).fate is Fate.ACCEPTED
    assert heard(centre) == {"to": "4930231250", "from": "Watchword", "text": text}
    assert (await smpp.send(Text("b", "+4930231252", text, "Watchword"))).fate is Fate.ACCEPTED, "after a throttled try"
    heard(centre)
    assert await smpp.send(Text("c", "+4930231253", text, "Watchword")) == Sending(
        Fate.INVALID_NUMBER, "ESME_RINVDSTADR"
    )
    assert (await smpp.send(Text("d", "+4930231254", text, "Watchword"))).fate is Fate.ACCEPTED
    heard(centre)
    assert await asyncio.wait_for(receipts.get(), 5) == ("d", Sending(Fate.UNDELIVERABLE, "UNDELIV"))


async def test_another_implementation_reads_the_parts_of_a_long_text(centre: tuple[int, Any], smpp: Provider) -> None:
    text = "482913 to Twój kod do usługi Watchword. Nikt nigdy Cię o niego nie poprosi."
    assert (await smpp.send(Text("a", "+4930231250", text, "Watchword", 300))).fate is Fate.ACCEPTED
    assert heard(centre)["text"] + heard(centre)["text"] == text


async def test_a_message_center_that_refuses_the_password(centre: tuple[int, Any], tmp_path: Path) -> None:
    accounts = load_configuration(smpp_file(tmp_path, centre[0], "wrong")).accounts()
    accounts.open()
    assert (
        await accounts.choose_for_country("DE").send(Text("a", "+4930231250", "482913", "Watchword"))
    ).fate is Fate.REFUSED
    assert "refuses this connector (ESME_RBINDFAIL)" in accounts.routes()[0].error
    await accounts.close()


# Answers to texts


async def answered(centre: tuple[int, Any], directory: Path, to: str, *, reply: bool = True) -> list[str]:
    """What the connector reports of answers to one text, until the challenge is over. The code is 482913."""
    configuration = load_configuration(smpp_file(directory, centre[0]))
    accounts = configuration.accounts()
    texts = Texts(configuration.options, accounts, structlog.get_logger())
    reports: list[str] = []

    async def report(outcome: int, digits: str, _detail: str) -> errands.Next.ValueType:
        assert outcome == OUTCOME_REPLIED
        reports.append(digits)
        return errands.NEXT_VERIFIED if "482913" in digits else errands.NEXT_AGAIN

    until_ms = time.time_ns() // 1_000_000 + 1_000
    errand = errands.Errand(
        challenge_id=to, attempt=1, to=to, text_code="482913", until_ms=until_ms, reply=reply, country="DE"
    )
    accounts.open()
    try:
        await texts.carry_out(errand, report)
        await asyncio.sleep(0.1)  # a second answer must find nobody
    finally:
        await accounts.close()
    assert ("reply" in heard(centre)["text"]) is reply
    return reports


async def test_users_answer_from_their_own_number(centre: tuple[int, Any], tmp_path: Path) -> None:
    assert await answered(centre, tmp_path, "+4930231255") == ["Code 482913"]
    assert await answered(centre, tmp_path, "+4930231256") == ["482913"], "an answer that comes twice counts once"
    assert await answered(centre, tmp_path, "+4930231257") == [], "it is from another number"
    assert await answered(centre, tmp_path, "+4930231259") == ["000000"], "a wrong one counts once, and words never"
    assert await answered(centre, tmp_path, "+4930231255", reply=False) == [], "answers are off by default"


def test_accounts_and_senders_by_country(tmp_path: Path, stand_in: StandIn) -> None:
    http = f'url = "{stand_in.url}"\nfields = {{ text = "{{text}}", from = "{{sender}}" }}'
    more = """
[[account]]
countries = ["US", "CA"]
sender = "+12025550123"
[account.http]
url = "https://sms.example.org/"
fields = { text = "{text}" }
[[account]]
countries = ["FR"]
sender = "38015"
"""
    accounts = load_configuration(configured(tmp_path, http, more)).accounts()
    american, french, german = (accounts.choose_for_country(country) for country in ("CA", "FR", "DE"))
    assert [each.sender for each in (american, french, german)] == ["+12025550123", "38015", "Watchword"]
    assert french.provider is german.provider is not american.provider
