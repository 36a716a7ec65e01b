"""Mail from a real cluster through a real Postfix to mailboxes, also when a connector dies."""

import asyncio
import json
import signal
import socket
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from email.headerregistry import Address
from pathlib import Path
from typing import Self

import pytest
from aiosmtplib import SMTPSenderRefused

from connectors.mail.configuration import Server
from connectors.mail.delivery import Delivery, Fate, MailServer, _connection_advice
from connectors.mail.errors import MailServerUnavailable
from connectors.mail.message import Letterhead, compose
from connectors.mail.templates import Text
from tests.support.command_lines import DOCS, Typed, commands_of
from tests.support.end_to_end.running import WAIT_S, Cluster, Process, wait_for
from tests.support.mail.messages import pin_in, text_of
from tests.support.mail.postfix import PASSWORD, USER, Postfix
from tools.main import run
from watchword.v1 import people_pb2 as people

pytestmark = pytest.mark.timeout(240)


class LostAnswer:
    """A proxy in front of a mail server. It drops the server's answer that it has accepted a mail."""

    def __init__(self, port: int) -> None:
        self._behind = port
        self._listening = socket.create_server(("127.0.0.1", 0))
        self.port = self._listening.getsockname()[1]
        self.accepted = threading.Event()
        self._ends: list[socket.socket] = [self._listening]

    def __enter__(self) -> Self:
        threading.Thread(target=self._serve, daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        for end in self._ends:
            end.close()

    def _serve(self) -> None:
        with suppress(OSError):
            front = self._listening.accept()[0]
            back = socket.create_connection(("127.0.0.1", self._behind))
            self._ends += [front, back]
            threading.Thread(target=self._pass_on, args=(front, back), daemon=True).start()
            self._pass_on(back, front)

    def _pass_on(self, source: socket.socket, target: socket.socket) -> None:
        with suppress(OSError):
            while data := source.recv(65_536):
                if b"queued as" in data:
                    self.accepted.set()
                    return
                target.sendall(data)


@pytest.fixture(scope="module")
def postfix() -> Iterator[Postfix]:
    postfix = Postfix("anna", "berta", "carl", "dora", "emil", "emil.b", "you")
    yield postfix
    postfix.close()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    cluster = Cluster.start(tmp_path_factory.mktemp("mail") / "cluster", "--nodes", "1")
    yield cluster
    cluster.close()


@pytest.fixture(scope="module")
def directory(cluster: Cluster, postfix: Postfix, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A connector's directory, set up with the manual's commands. Only the mail server's name is different."""
    directory = tmp_path_factory.mktemp("mailer")
    profile = str(cluster.directory / "client.toml")
    join = commands_of("examples/mail.toml")[0].replace("--out mail && cd mail", f"--out {directory}").split()
    assert run([*join, "--profile", profile]) == 0
    (directory / "password").touch(0o600)
    (directory / "password").write_text(PASSWORD)
    server = f'host = "127.0.0.1"\nport = {postfix.ports["starttls"]}\nca_file = "{postfix.ca_file}"'
    example = (DOCS / "examples" / "mail.toml").read_text()
    (directory / "mail.toml").write_text(example.replace('host = "smtp.example.org"', server))
    return directory


@pytest.fixture
def typed(
    cluster: Cluster, directory: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> Typed:
    return Typed(directory, cluster.directory / "client.toml", monkeypatch, capsys)


@pytest.fixture
def connector() -> Iterator[Callable[[Path], Process]]:
    started = []

    def start(configuration: Path) -> Process:
        started.append(Process("connector", "mail", "--config", str(configuration)))
        return started[-1]

    yield start
    for process in started:
        process.end()  # releases the lease
        process.close()


def add(cluster: Cluster, name: str, *, welcome: bool = True, **values: object) -> None:
    """Add a user with a mail address and an initial PIN. Without `welcome`, the user gets no welcome mail."""
    person = people.Person(
        **{"mail": f"{name}@example.org", "phone": "+493012345678", "pin_mode": True, **values},  # type: ignore[arg-type]
        method=people.METHOD_PHONE_CALL,
    )

    async def put() -> None:
        async with cluster.client() as client:
            assert await client.put_people([change]) == [None]

    change = people.PersonChange(user_id=name, person=person, welcome=welcome)
    asyncio.run(put())


def test_an_initial_pin_arrives_and_is_in_no_log(
    cluster: Cluster, postfix: Postfix, directory: Path, connector: Callable[[Path], Process], typed: Typed
) -> None:
    add(cluster, "anna", language="de-AT")
    running = connector(directory / "mail.toml")
    (message,) = postfix.arrived("anna")
    assert message["Subject"] == "Zweistufige Überprüfung einrichten – Example Ltd"
    pin = pin_in(message)
    assert pin in text_of(message, "html")
    running.says("mail_sent")
    assert running.end() == 0
    assert (pin in running.output, pin in cluster.log(1), "anna" in running.output) == (False, False, False)
    assert typed("mail status") == "0 waiting, 0 failed\n"


def test_enrollment_mail_and_notice_of_a_new_address_at_both_addresses(
    cluster: Cluster, postfix: Postfix, directory: Path, connector: Callable[[Path], Process], typed: Typed
) -> None:
    add(cluster, "dora", phone="")
    add(cluster, "emil", welcome=False, notify=True)
    typed("user set emil --mail emil.b@example.org")
    connector(directory / "mail.toml")
    (enrolment,) = postfix.arrived("dora")
    assert enrolment["Subject"] == "Set up two-step verification – Example Ltd"
    for kind in ("plain", "html"):
        assert "https://mfa.example.org/enrol" in text_of(enrolment, kind)
        assert "PIN" not in text_of(enrolment, kind)
    for name in ("emil", "emil.b"):
        (updated,) = postfix.arrived(name)
        assert updated["Subject"] == "Your security info was changed – Example Ltd"
        assert "- Your email address was changed" in text_of(updated)


def test_a_mail_whose_result_was_lost_is_sent_again_and_audited(
    cluster: Cluster, postfix: Postfix, directory: Path, connector: Callable[[Path], Process], typed: Typed
) -> None:
    with LostAnswer(postfix.ports["none"]) as proxy:
        (directory / "proxy.toml").write_text(
            f'profile = "client.toml"\nsender = "w@example.org"\n'
            f'server = {{ host = "127.0.0.1", port = {proxy.port}, tls = "none" }}\n'
        )
        add(cluster, "berta")
        dying = connector(directory / "proxy.toml")
        assert proxy.accepted.wait(WAIT_S)
        assert dying.end(signal.SIGKILL) == -signal.SIGKILL
    (first,) = postfix.arrived("berta")
    typed("lease release mail")  # otherwise it expires after half a minute
    following = connector(directory / "mail.toml")
    following.says("mail_sent")
    both = postfix.arrived("berta", 2)
    assert {message["Message-ID"] for message in both} == {first["Message-ID"]}
    assert {pin_in(message) for message in both} == {pin_in(first)}
    search = "events search --kind mail_repeated --json"
    # The trail is written a moment after the change.
    wait_for(lambda: len(json.loads(typed(search))["events"]) == 1, "the event")


# A command may end before the mail server has answered the end of TLS.
@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
def test_the_commands_of_the_manual_and_a_mail_that_failed(
    cluster: Cluster, postfix: Postfix, directory: Path, connector: Callable[[Path], Process], typed: Typed
) -> None:
    _, preview, trial, connect, status = commands_of("examples/mail.toml")
    assert connect == "connector mail --config mail.toml"
    assert "Guten Tag Anna Berg," in typed(preview)
    typed(trial)
    assert pin_in(postfix.arrived("you")[0]) == "274915"
    refused = typed("mail test nobody@example.org --config mail.toml", code=1)
    assert refused == "the email server did not accept it: 550 5.1.1: there is no such mailbox\n"
    assert ("the server says: 5.1.1 … Recipient address" in typed.notes, "nobody" in typed.notes) == (True, False)

    add(cluster, "carl", mail="carll@example.org")
    connector(directory / "mail.toml").says("mail_failed")
    answer = json.loads(typed(f"{status} --json", code=1))
    assert (answer["waiting"], answer["failed"], answer["server_error"]) == (0, 1, None)
    assert answer["mails"][0]["error"] == "550 5.1.1"
    typed("user set carl --mail carl@example.org")
    assert "no such mailbox" in " ".join(typed(f"{status} --wide", code=1).split())
    assert "will be sent next" in typed("mail retry")
    wait_for(lambda: any("PIN: " in text_of(each) for each in postfix.box("carl")), "the mail with the PIN")
    assert typed("mail retry").startswith("no message has failed")


async def test_each_kind_of_connection_and_its_errors(postfix: Postfix) -> None:
    trusted = ssl.create_default_context(cafile=str(postfix.ca_file))
    good = Server("127.0.0.1", postfix.ports["starttls"], trusted, False, USER, PASSWORD, 30.0)
    first = replace(good, port=postfix.ports["first"], tls_first=True, user="", password="")
    plain = replace(first, port=postfix.ports["none"], tls=None, tls_first=False)
    for server in (good, first, plain):
        assert [await deliver(server, name) for name in ("you", "later", "policy", "nobody")] == [
            Delivery(Fate.ACCEPTED),
            Delivery(Fate.LATER, "450 4.2.1"),
            Delivery(Fate.LATER, "554 5.7.1: `watchword mail test` to this address shows the server's message"),
            Delivery(Fate.NEVER, "550 5.1.1"),
        ]
    for server, complaint in (
        (replace(good, password="wrong"), "accepts no mail from this connector: 535 5.7.8"),
        (replace(good, user="", password=""), "accepts no mail from this connector: 5"),
        (replace(good, tls=ssl.create_default_context()), "no trusted certificate for this name"),
        (replace(first, tls=ssl.create_default_context()), "no trusted certificate for this name"),
        (replace(good, host="localhost"), "no trusted certificate for this name"),
        (replace(good, port=postfix.ports["none"]), "offers no TLS"),
        (replace(good, port=first.port, timeout_s=1), 'set server.tls = "first"'),
        (replace(plain, port=postfix.ports["none"] + 1), "does not answer"),
    ):
        with pytest.raises(MailServerUnavailable, match=complaint) as raised:
            await deliver(server, "you")
        assert PASSWORD not in str(raised.value)


async def deliver(server: Server, name: str) -> Delivery:
    connection = MailServer(server)
    sender = Address("", "watchword", "example.org")
    to = Address("", name, "example.org")
    try:
        await connection.open()
        return await connection.send(compose(Text("Subject", "Text"), to, Letterhead(sender), "<a@b>", 0), sender, to)
    finally:
        await connection.close()


def test_a_refused_sender_that_only_has_to_log_in() -> None:
    refused = SMTPSenderRefused(550, "5.1.0 Authentication Required", "watchword@example.org")
    assert _connection_advice(refused).startswith("set server.user")
