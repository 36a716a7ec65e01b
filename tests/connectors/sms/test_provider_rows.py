"""The providers' rows in docs/phones.md work as printed: with a real Kannel, and with simulations of the others."""

import asyncio
import base64
import json
import os
import re
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import ExitStack, asynccontextmanager
from pathlib import Path
from urllib.parse import unquote_to_bytes

import pytest

from connectors.sms import provider as provider_module
from connectors.sms.accounts import Account
from connectors.sms.configuration import load_configuration
from connectors.sms.provider import Fate, Sending, Text
from tests.support.debian_packages import packages, program
from tests.support.sms.provider_stand_in import StandIn, provider
from tests.support.sms.scripted_center import configuration_file, until

ROOT = Path(__file__).resolve().parents[3]
TO, GERMAN, POLISH = "+493023125001", "482913 ist Ihr Code für VPN.", "482913 to Twój kod do usługi VPN."
KANNEL = """group = core
admin-port = 13000
admin-password = secret
smsbox-port = 13001

group = smsc
smsc = fake
port = 13003

group = smsbox
bearerbox-host = 127.0.0.1
sendsms-port = 13013

group = sendsms-user
username = USER
password = secret
"""


def printed(name: str) -> str:
    """The manual's example, with the options in a provider's row, as the connector's own file."""
    section = (ROOT / "docs" / "phones.md").read_text().partition("## HTTP\n")[2]
    (row,) = re.findall(rf"(?m)^\| {name} \|.*", section)
    tables = section.partition("```toml provider\n")[2].partition("```")[0]
    own = tables.replace("[texts]", 'profile = "client.toml"').replace("[texts.", "[")
    return own.replace("secret:sms", "file:password") + "\n".join(re.findall("`(.*?)`", row))


@asynccontextmanager
async def account_of(directory: Path, text: str) -> AsyncIterator[Account]:
    accounts = load_configuration(configuration_file(directory, text, "secret")).accounts()
    accounts.open()
    try:
        yield accounts.choose_for_country("DE")
    finally:
        await accounts.close()


def at(stand_in: StandIn, text: str) -> str:
    return re.sub("https://[^/]+", stand_in.url.removesuffix("/send"), text)


async def send(account: Account, words: str = GERMAN) -> Sending:
    return await account.send(Text("r", TO, words, account.sender))


def basic(user: str) -> str:
    return "Basic " + base64.b64encode(f"{user}:secret".encode()).decode()


@pytest.fixture
def stand_in(monkeypatch: pytest.MonkeyPatch) -> Iterator[StandIn]:
    monkeypatch.setattr(provider_module, "THROTTLED_PAUSE_S", 0.01)
    with provider() as server:
        yield server


async def test_twilio(tmp_path: Path, stand_in: StandIn) -> None:
    def error(status: int, code: int) -> tuple[int, str]:
        return status, json.dumps({"code": code, "message": f"The 'To' number {TO} …", "status": status})

    stand_in.answer = (201, '{"error_code": null, "status": "queued"}')
    async with account_of(tmp_path, at(stand_in, printed("Twilio"))) as account:
        assert account.route().untested
        stand_in.first = [error(429, 20429)]
        assert (await send(account)).fate is Fate.ACCEPTED
        path, headers, fields = stand_in.requests[1]
        assert (path, headers["Authorization"]) == ("/2010-04-01/Accounts/ACCOUNT/Messages.json", basic("ACCOUNT"))
        assert fields == {"To": TO, "From": "+493012345", "Body": GERMAN, "ValidityPeriod": "300"}
        stand_in.first = [error(400, 21211), *[error(400, 21606)] * 3, (504, "")]
        assert await send(account) == Sending(Fate.INVALID_NUMBER, "HTTP 400, code 21211")
        assert (await send(account)).fate is Fate.BAD_REQUEST
        assert (account.route().error, account.route().untested) == ("", False), "one number may be the cause"
        await asyncio.gather(send(account), send(account))
        assert account.route().error == "HTTP 400, code 21606"
        assert await send(account) == Sending(Fate.UNKNOWN, "HTTP 504")


async def test_vonage(tmp_path: Path, stand_in: StandIn) -> None:
    def parts(*statuses: int) -> tuple[int, str]:
        return 200, json.dumps({"messages": [{"to": TO[1:], "status": str(each)} for each in statuses]}, indent=1)

    stand_in.answer = parts(0)
    async with account_of(tmp_path, at(stand_in, printed("Vonage"))) as account:
        stand_in.first = [parts(1)]
        assert (await send(account)).fate is Fate.ACCEPTED
        path, headers, fields = stand_in.requests[1]
        assert (path, headers["Authorization"]) == ("/sms/json", basic("KEY"))
        assert fields == {"to": TO[1:], "from": "493012345", "text": GERMAN, "ttl": "300000"}
        stand_in.first = [parts(0, 9)]
        assert await send(account, POLISH) == Sending(Fate.REFUSED, "its answer matches http.failure, code 9")
        assert stand_in.requests[-1][2]["type"] == "unicode"


def test_kannel(tmp_path: Path) -> None:
    """Kannel listens on all addresses, so it runs in a network namespace, together with the client below."""
    packages("kannel", "kannel-extras")
    if os.geteuid() != 0:
        pytest.skip("machine: network namespaces need root")
    inside = f'{program("ip", "iproute2")} link set lo up && exec "$@"'
    isolated = ["unshare", "--net", "--pid", "--kill-child", "sh", "-c", inside, "sh"]
    command = [*isolated, sys.executable, "-m", __name__, str(tmp_path)]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr
    german, polish = re.findall(r"Got message \d+: <(.*)>", (tmp_path / "fakesmsc").read_text())
    assert german == f"+493012345 {TO} text {GERMAN}"
    assert unquote_to_bytes(polish.partition(" ucs-2 ")[2].replace("+", " ")).decode("utf-16-be") == POLISH


async def through_kannel(directory: Path) -> None:
    """Send two texts. The programs end with this process, which is the first of its PID namespace."""
    (directory / "kannel.conf").write_text(KANNEL)
    fake = ["/usr/lib/kannel/test/fakesmsc", "-H", "127.0.0.1", "-r", "13003", "-m", "0", "1 2 text x"]
    with ExitStack() as stack:
        for command, ports in (
            (["/usr/sbin/bearerbox", "kannel.conf"], (13001, 13003)),
            (["/usr/sbin/smsbox", "kannel.conf"], (13013,)),
            (fake, ()),
        ):
            log = stack.enter_context((directory / Path(command[0]).name).open("w"))
            await asyncio.create_subprocess_exec(*command, cwd=directory, stdout=log, stderr=log)
            for port in ports:
                await until(lambda port=port: f":{port:04X} 00000000:0000 0A" in Path("/proc/net/tcp").read_text())  # type: ignore[misc]
        async with account_of(directory, printed("Kannel")) as account:
            for count, words in enumerate((GERMAN, POLISH), 1):
                assert await send(account, words) == Sending(Fate.ACCEPTED)
                await until(lambda count=count: f"Got message {count}" in (directory / "fakesmsc").read_text())  # type: ignore[misc]


if __name__ == "__main__":
    asyncio.run(through_kannel(Path(sys.argv[1])))
