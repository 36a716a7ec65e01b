"""The order of the outbox, the notice after a lockout, and the lease of the alerts connector."""

import msgspec
import pytest

from cluster.services.problems.services import _find_mail_problems
from cluster.state.clients.commands import AcquireLease, PutConnector
from cluster.state.clients.leases import ALERTS
from cluster.state.core.codec import pack
from cluster.state.core.records import AccessContext, Role
from cluster.state.mail import outbox, reads
from cluster.state.mail.commands import FinishMail, Outcome, TakeMail, TakeUrgentMail
from cluster.state.mail.daily_limit import Memory
from cluster.state.mail.records import AWAITED_MAILS, MAILS, NOTICE_MAILS, MailKind
from cluster.state.sessions.commands import MailConfirmation, SendEnrollment
from cluster.state.sign_in.commands import Verify
from cluster.state.users.commands import DeleteUser, PutUser, UnlockUser
from tests.support.state.accounts import CLIENTS, PORTAL, Accounts
from tests.support.state.fixtures import FRONTEND, Driver, new_state

MAIL = "anna@example.org"


def lock_out(cluster, user_id="anna", password=True, client=CLIENTS[Role.FRONTEND]):
    """Fail until the user is locked out, and unlock the user. Returns the number of waiting emails."""
    for _ in range(100):
        cluster.requests += 1
        wrong, access = f"w{cluster.requests:07}", AccessContext("vpn", password=password)
        packed = pack(Verify(user_id, wrong, "", "vpn", ""), request_id=wrong, client=client, access=access)
        if any(each.kind == "user_locked" for each in cluster.entry([packed])[0][0].events):
            cluster.run(UnlockUser(user_id))
            return cluster.state.count(MAILS)
    raise AssertionError("no lockout")


def send_next(cluster):
    epoch, request_id, client = cluster.network.epochs["mail"], cluster.draw(4).hex(), CLIENTS[Role.CONNECTOR]
    cluster.ok(TakeMail("mail", epoch, 1), client=client, generated=cluster.draw(32), request_id=request_id)
    ((key, mail),) = reads.list_begun_by(cluster.state, request_id, epoch)
    cluster.ok(FinishMail("mail", epoch, key, Outcome.SENT), client=client)
    return mail.kind


def during_a_rollout(version):
    cluster = Accounts(version)
    cluster.user("anna", mail=MAIL)
    for name in "abcde":
        cluster.ok(PutUser(name, values=(("mail", f"{name}@example.org"),)))
        cluster.ok(SendEnrollment(name))
    cluster.pass_time(1)
    lock_out(cluster)
    cluster.pass_time(1)
    cluster.ok(MailConfirmation(cluster.by_code("anna")), client=PORTAL, generated=cluster.draw(16))
    return cluster


def test_codes_and_then_notices_go_before_a_rollout(monkeypatch):
    monkeypatch.setattr(outbox, "LOOKED_AT_MAX", 2)  # the rollout is longer than what one command looks at
    cluster = during_a_rollout(8)
    kinds = [send_next(cluster) for _ in range(7)]
    assert kinds == [MailKind.CONFIRMATION, MailKind.LOCKED_OUT, *[MailKind.ENROLMENT] * 5], "urgent email waited"


def test_invitations_can_be_left_in_the_queue():
    cluster = during_a_rollout(9)
    epoch = cluster.network.epochs["mail"]
    cluster.ok(TakeUrgentMail("mail", epoch, 50), client=CLIENTS[Role.CONNECTOR], request_id="urgent")
    taken = [mail.kind for _, mail in reads.list_begun_by(cluster.state, "urgent", epoch)]
    assert taken == [MailKind.CONFIRMATION, MailKind.LOCKED_OUT]


def test_invitations_that_wait_for_the_daily_limit_are_no_problem():
    def problems(memory, minutes=0):
        command = PutConnector("mail", cluster.network.epochs["mail"], msgspec.json.encode(memory))
        cluster.ok(command, client=CLIENTS[Role.CONNECTOR])
        return [each.name for each in _find_mail_problems(cluster.state, cluster.now_ms + (20 + minutes) * 60_000)]

    cluster, paced = during_a_rollout(9), Memory("", {0: 8}, is_holding=True)
    assert problems(paced) == ["mail_waits"], "urgent email waits"
    send_next(cluster)
    send_next(cluster)
    assert problems(paced) == []
    assert problems(paced, minutes=60) == problems(Memory("refused", {0: 8})) == problems(Memory("")) == ["mail_waits"]


def test_command_version_7_keeps_its_order_and_has_no_notice():
    cluster = during_a_rollout(7)
    assert [send_next(cluster) for _ in range(6)] == [*[MailKind.ENROLMENT] * 5, MailKind.CONFIRMATION]


def test_urgent_emails_are_deleted_with_their_user():
    cluster = during_a_rollout(8)
    cluster.ok(DeleteUser("anna"))
    assert [cluster.state.count(each) for each in (AWAITED_MAILS, NOTICE_MAILS, MAILS)] == [0, 0, 5]


def test_a_lockout_after_a_correct_password_is_told_once_a_day():
    cluster = Accounts()
    cluster.user("anna", mail=MAIL)
    assert [lock_out(cluster, password=False) for _ in range(2)] == [1, 1], "a stranger sent email again"
    assert lock_out(cluster) == 2
    cluster.pass_time(22 * 3600)
    assert lock_out(cluster) == 2, "told twice in a day"
    cluster.pass_time(2 * 3600)
    assert lock_out(cluster) == 3


def test_a_full_outbox_does_not_prevent_a_lockout(monkeypatch):
    cluster = Accounts()
    cluster.user("anna", mail=MAIL)
    monkeypatch.setattr(outbox, "MAILS_MAX", 0)
    assert lock_out(cluster) == 0


def test_no_notice_waits_in_a_cluster_that_sends_no_email():
    cluster = Driver(new_state())
    cluster.run(PutUser("anna", values=(("mail", MAIL),)))
    cluster.add_hotp("anna")
    assert lock_out(cluster, client=FRONTEND) == 0


@pytest.mark.parametrize("role", sorted(AcquireLease.ACCESS.roles))
def test_only_the_alerts_connector_gets_its_lease_and_it_gets_no_other(role):
    name = "mail-2" if role is Role.ALERTS else ALERTS
    cluster = Accounts()
    assert cluster.run(AcquireLease(name, 30_000), client=CLIENTS[role]).field == "lease_role", "a wrong lease"
    cluster.ok(AcquireLease(ALERTS, 30_000), client=CLIENTS[Role.ALERTS])
