"""The outbox, also while the cluster or the mail server is unavailable. Without network and clock."""

import asyncio
from email.headerregistry import Address
from email.message import EmailMessage

import pytest
from structlog.testing import capture_logs

from connectors.mail.delivery import Delivery, Fate
from connectors.mail.errors import MailServerUnavailable
from connectors.mail.outbox import ATTEMPTS_MAX, POLLS_UNTIL_RETAKEN, SERVER_TRIES_MAX, WAIT_S_MAX, wait_s
from tests.support.mail.outbox import LEASE, Cluster, Server, outbox
from watchword.errors import FailedPrecondition, NotFound, Unavailable
from watchword.v1.people_pb2 import (
    MAIL_KIND_ENROLMENT,
    MAIL_KIND_NEW_USER,
    MAIL_KIND_UPDATED_USER,
    HeldLease,
    Mail,
)

ANNA = Mail(mail_id="a1", kind=MAIL_KIND_NEW_USER, user_id="anna", to="anna@example.org", pin="274915")


async def test_one_mail_is_taken_for_each_connection() -> None:
    cluster = Cluster(*(Mail(mail_id=f"a{n}", kind=MAIL_KIND_NEW_USER, to="a@example.org") for n in range(5)))
    sending = outbox(cluster, Server(), Server())
    assert [await sending.send_some(LEASE) for _ in range(4)] == [2, 2, 1, 0]
    assert [(mail_id, outcome) for mail_id, outcome, _, _ in cluster.finished] == [(f"a{n}", "SENT") for n in range(5)]


@pytest.mark.parametrize(
    ("url", "secret", "shown"),
    [
        ("https://mfa.example.org/enrol", "secret", "https://mfa.example.org/enrol?t=secret"),
        ("https://mfa.example.org/enrol", "", ""),
        ("", "secret", ""),
    ],
)
async def test_the_first_mail_has_a_link_if_there_is_one(url: str, secret: str, shown: str) -> None:
    server = Server()
    mail = Mail(mail_id="a1", kind=MAIL_KIND_NEW_USER, user_id="anna", to="anna@example.org", link_secret=secret)
    await outbox(Cluster(mail), server, url=url).send_some(LEASE)
    text = server.sent[0][0].get_body(("plain",)).get_content()
    assert ("?t=" in text, "First, set up" in text) == (bool(shown), bool(shown))
    assert shown in text


@pytest.mark.parametrize(
    ("fate", "outcome", "after_s"),
    [
        (Fate.NEVER, "FAILED", 0),
        (Fate.LATER, "RETRY", 60),
        (Fate.UNKNOWN, "UNCERTAIN", 60),
    ],
)
async def test_the_result_of_each_mail_is_recorded(fate: Fate, outcome: str, after_s: float) -> None:
    cluster = Cluster(ANNA)
    await outbox(cluster, Server(Delivery(fate, "550 5.1.1"))).send_some(LEASE)
    assert cluster.finished == [("a1", outcome, after_s, "550 5.1.1")]


async def test_a_defect_with_one_mail_does_not_stop_the_others() -> None:
    class Odd(Server):
        async def send(self, message: EmailMessage, sender: Address, to: Address) -> Delivery:
            if to.username == "odd":
                raise AttributeError("of a library")
            return await super().send(message, sender, to)

    odd = Mail(mail_id="o1", kind=MAIL_KIND_NEW_USER, to="odd@example.org")
    cluster = Cluster(odd, ANNA)
    sending = outbox(cluster, Odd())
    assert [await sending.send_some(LEASE) for _ in range(2)] == [1, 1]
    assert cluster.finished == [("o1", "UNCERTAIN", 60, "a defect (AttributeError)"), ("a1", "SENT", 0, "")]


async def test_mail_that_is_not_due_is_seldom_requested_and_new_mail_goes_at_once() -> None:
    later = Mail(mail_id="l1", kind=MAIL_KIND_NEW_USER, to="b@example.org", next_ms=1)
    cluster, server = Cluster(later), Server()
    sending = outbox(cluster, server)
    assert [await sending.send_some(LEASE) for _ in range(10)] == [0] * 10
    assert server.opened == 1
    cluster.mails.append(ANNA)
    assert await sending.send_some(LEASE) == 1
    later.next_ms = 0  # its time has come
    cluster.mails = [later]
    assert sum([await sending.send_some(LEASE) for _ in range(POLLS_UNTIL_RETAKEN + 1)]) == 1


async def test_enrollment_mail_is_withheld_if_enrollment_is_not_allowed() -> None:
    mail = Mail(mail_id="e1", kind=MAIL_KIND_ENROLMENT, user_id="anna", to="anna@example.org")
    cluster, server = Cluster(mail), Server()
    await outbox(cluster, server).send_some(LEASE)
    assert (cluster.finished, server.sent) == ([("e1", "WITHHELD", 0, "")], [])
    cluster = Cluster(mail)
    await outbox(cluster, server, url="https://mfa.example.org/").send_some(LEASE)
    ((message, _),) = server.sent
    body = message.get_body(("plain",))
    assert body is not None
    assert "https://mfa.example.org/" in body.get_content()


async def test_mail_to_an_invalid_address_fails() -> None:
    """If `a,b@example.org` were read as a list, the PIN would go to the mailbox `a` on the mail server."""
    mail = Mail(mail_id="u1", kind=MAIL_KIND_UPDATED_USER, to="a,b@example.org", changed=["phone"])
    cluster, server = Cluster(mail), Server()
    await outbox(cluster, server).send_some(LEASE)
    assert (cluster.finished[0][1], server.sent) == ("FAILED", [])


async def test_what_was_accepted_is_noted_when_the_cluster_is_back_and_not_sent_again() -> None:
    cluster, server = Cluster(ANNA), Server()
    sending = outbox(cluster, server)
    answers = iter([Unavailable("no quorum"), Unavailable("no quorum"), FailedPrecondition("", reason="LEASE_LOST")])

    def lost() -> None:
        if error := next(answers, None):
            raise error

    cluster.finishing = lost
    with pytest.raises(FailedPrecondition):
        await sending.send_some(LEASE)
    assert cluster.finished == []
    await sending.send_some(HeldLease(name="mail", epoch=2))  # the mail is taken again
    assert (len(server.sent), [outcome for _, outcome, _, _ in cluster.finished]) == (1, ["SENT"])


async def test_stopping_waits_for_the_mail_being_sent(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster, server = Cluster(ANNA, Mail(mail_id="a2", kind=MAIL_KIND_NEW_USER, to="b@example.org")), Server()
    accepting = asyncio.Event()

    async def send(*_: object) -> Delivery:
        await accepting.wait()
        return Delivery(Fate.ACCEPTED)

    monkeypatch.setattr(server, "send", send)
    sending = outbox(cluster, server)
    working = asyncio.ensure_future(sending.work(LEASE))
    await asyncio.sleep(0)
    finishing = asyncio.ensure_future(sending.finish())
    await asyncio.sleep(0)
    accepting.set()
    await finishing
    working.cancel()
    assert [(mail_id, outcome) for mail_id, outcome, _, _ in cluster.finished] == [("a1", "SENT")]


async def test_a_result_that_is_recorded_already_is_no_error() -> None:
    cluster = Cluster(ANNA)

    def unknown() -> None:
        raise NotFound("there is no such mail")

    cluster.finishing = unknown
    assert await outbox(cluster, Server()).send_some(LEASE) == 1


async def test_an_unavailable_mail_server_is_recorded_and_counts_as_no_try() -> None:
    cluster, server, slept = Cluster(ANNA), Server(), []
    server.away = True

    async def sleep(seconds: float) -> None:
        slept.append(seconds)

    with capture_logs() as logs, pytest.raises(MailServerUnavailable):
        await outbox(cluster, server, sleep=sleep).work(LEASE)
    assert len(slept) == SERVER_TRIES_MAX - 1
    assert (cluster.finished, len(cluster.memory), len(logs)) == ([], 1, 1)
    assert b"does not answer" in cluster.memory[0]


async def test_another_connectors_server_error_is_cleared() -> None:
    cluster = Cluster(ANNA)
    sending = outbox(cluster, Server())
    await sending.send_some(LEASE)
    cluster.memory.clear()
    cluster.mails.append(ANNA)

    async def stop(_seconds: float) -> None:
        raise asyncio.CancelledError

    sending._sleep = stop
    with pytest.raises(asyncio.CancelledError):
        await sending.work(LEASE)
    assert cluster.memory == [b'{"trouble":""}']


async def test_logs_have_neither_names_nor_pins() -> None:
    cluster = Cluster(ANNA)
    with capture_logs() as logs:
        await outbox(cluster, Server(Delivery(Fate.LATER, "450"))).send_some(LEASE)
    assert [entry["event"] for entry in logs] == ["mail_retry"]
    assert not any(secret in str(logs) for secret in ("anna", "274915"))


def test_pauses_between_tries_grow_over_four_days() -> None:
    waits = [wait_s(attempts) for attempts in range(1, ATTEMPTS_MAX)]
    assert waits[0] == 60
    assert waits == sorted(waits)  # type: ignore[type-var]
    assert max(waits) == WAIT_S_MAX  # type: ignore[type-var]
    assert 3 * 86_400 < sum(filter(None, waits)) < 5 * 86_400
    assert wait_s(ATTEMPTS_MAX) is None
