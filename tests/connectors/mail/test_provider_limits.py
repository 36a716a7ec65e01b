"""What mail providers demand: a pace, a pause at their daily limit, and a proper greeting."""

import asyncio

import pytest
import structlog

from connectors.mail.configuration import load_configuration
from connectors.mail.delivery import Delivery, Fate, greeting
from connectors.mail.outbox import LIMIT_RETRY_S, Outbox
from connectors.mail.refusals import interpret_refusal
from tests.support.mail.outbox import LEASE, Cluster, Server, outbox
from watchword.v1.people_pb2 import MAIL_KIND_LOCKED_OUT, MAIL_KIND_NEW_USER, Mail


async def first_pause(folder, host, server, more=""):
    """Send over two connections until the connector pauses. Returns the pause and the cluster."""
    (folder / "mail.toml").write_text(f'profile = "p"\nsender = "w@example.org"\n{more}\n[server]\nhost = "{host}"')
    configuration, pauses = load_configuration(folder / "mail.toml"), []
    cluster = Cluster(*(Mail(mail_id=each, kind=MAIL_KIND_LOCKED_OUT, to="a@example.org") for each in "abcde"))

    async def sleep(seconds):
        pauses.append(seconds)
        raise asyncio.CancelledError

    log, interval_s = structlog.get_logger(), configuration.interval_s
    with pytest.raises(asyncio.CancelledError):
        await Outbox(cluster, configuration, [server] * 2, "c", log, interval_s=interval_s, sleep=sleep).work(LEASE)
    return pauses[0], cluster


@pytest.mark.parametrize(("more", "per_minute"), [("", 25), ("per_minute = 10", 10)])
async def test_sending_is_paced(tmp_path, more, per_minute):
    pause_s, cluster = await first_pause(tmp_path, "smtp.office365.com", Server(), more)
    assert [outcome for _, outcome, _, _ in cluster.finished] == ["SENT"] * 2
    assert 2 * 60 / pause_s == pytest.approx(per_minute)


async def test_the_daily_limit_pauses_the_queue_and_is_reported(tmp_path):
    server = Server(Delivery(Fate.LATER, "550 5.4.5", at_daily_limit=True))
    pause_s, cluster = await first_pause(tmp_path, "mail.example.org", server)
    assert (pause_s, [outcome for _, outcome, _, _ in cluster.finished]) == (LIMIT_RETRY_S, ["RETRY"] * 2)
    assert b"no more email for now" in cluster.memory[-1]


async def test_a_rollout_leaves_part_of_the_daily_limit_for_urgent_email():
    cluster = Cluster(*(Mail(mail_id=str(n), kind=MAIL_KIND_NEW_USER, to="a@example.org") for n in range(20)))

    async def idle(_seconds):
        raise asyncio.CancelledError

    async def sent_at(hour):
        """Each time, another machine's connector has the lease."""
        server = Server()
        with pytest.raises(asyncio.CancelledError):
            await outbox(cluster, server, sleep=idle, per_day=10, wall_ms=lambda: round(hour * 3_600_000)).work(LEASE)
        return len(server.sent)

    assert await sent_at(0.9) == 8
    cluster.mails.append(Mail(mail_id="urgent", kind=MAIL_KIND_LOCKED_OUT, to="a@example.org"))
    assert [await sent_at(hour) for hour in (1, 24.8, 25, 26)] == [1, 0, 7, 1]


@pytest.mark.parametrize(
    "text",
    [
        "5.2.0 STOREDRV.Submission.Exception:SubmissionQuotaExceededException; the sender's quota is used up",
        "5.7.233 the tenant is over its daily limit",
        "5.4.5 Daily user sending limit exceeded",
        "5.7.1 Daily SMTP relay limit exceeded",
    ],
)
def test_daily_limits_are_recognized(text):
    assert (interpret_refusal(550, text).at_daily_limit, interpret_refusal(550, text).final) == (True, False)


def test_the_greeting_is_a_full_name_or_an_address_literal():
    assert greeting("vpn-1.example.org", "192.0.2.1") == "vpn-1.example.org"
    for name in ("vpn-1", "localhost.localdomain", "192.0.2.1", "a_b.example", ""):
        assert greeting(name, "192.0.2.1") == "[192.0.2.1]"
    assert greeting("vpn-1", "fe80::1%eth0") == "[IPv6:fe80::1]"
