"""The helpdesk verifies callers, and reviews reports of fraud."""

import pytest

from cluster.state.app.records import Answer, Answered
from cluster.state.break_in.commands import ChangeBreakIn, Step
from cluster.state.challenges.commands import VerifyCaller
from cluster.state.challenges.records import CHALLENGES
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Decision, Reason
from cluster.state.invariants import find_violations
from cluster.state.sessions.commands import ReportSignIn
from cluster.state.sign_in.records import ATTEMPTS
from cluster.state.tokens.commands import ReportLost
from cluster.state.users.commands import DeleteUser, ReportFraud, ReviewFraudReport
from cluster.state.users.records import FRAUD_REPORTS, Method
from tests.state.app_phones import App
from tests.support.state.accounts import HELPDESK, PORTAL, Accounts
from tests.support.state.fixtures import FRONTEND
from tests.support.state.phones import PHONE


def verify_caller(cluster, user, method):
    return cluster.run(VerifyCaller(user, method), client=HELPDESK, generated=cluster.network.facts(user))


def test_the_code_that_the_helpdesk_sees_signs_nobody_in() -> None:
    cluster = Accounts()
    cluster.user("anna", phone=PHONE, method="3")
    sent = cluster.state.read(CHALLENGES, bytes.fromhex(verify_caller(cluster, "anna", Method.TEXT_MESSAGE).token_id))
    assert sent.phone.number == PHONE
    assert cluster.verify("anna", sent.answer).decision is Decision.REJECT, "the helpdesk's code signed the user in"


def test_a_lost_phone_and_staff_are_not_verified() -> None:
    cluster = Accounts()
    cluster.user("anna", phone=PHONE)
    cluster.user("olga", Role.OPERATOR, phone=PHONE)
    cluster.ok(ReportLost("anna"))
    assert verify_caller(cluster, "anna", Method.TEXT_MESSAGE).reason is Reason.NO_PHONE, "the lost phone got the code"
    assert verify_caller(cluster, "olga", Method.TEXT_MESSAGE).code is Code.PERMISSION_DENIED


@pytest.mark.parametrize("method", [Method.TEXT_MESSAGE, Method.APP])
def test_after_a_break_in_an_unreviewed_phone_or_app_verifies_no_caller(method) -> None:
    cluster = Accounts()
    cluster.user("anna", phone=PHONE)
    cluster.activate(cluster.activation("anna"))
    cluster.ok(ChangeBreakIn(Step.RECORD))
    assert verify_caller(cluster, "anna", method).reason is Reason.METHOD_NOT_ALLOWED, "the intruder is verified"
    cluster.ok(ChangeBreakIn(Step.ACCEPT))
    assert verify_caller(cluster, "anna", method).token_id


def test_an_approval_needs_the_number_and_yields_to_sign_ins() -> None:
    cluster = Accounts()
    cluster.user("anna")
    assert verify_caller(cluster, "anna", Method.APP).reason is Reason.NO_PHONE
    cluster.activate(cluster.activation("anna"))
    asked = bytes.fromhex(verify_caller(cluster, "anna", Method.APP).token_id)
    assert len(cluster.state.read(CHALLENGES, asked).answer) == 2
    assert cluster.begin("anna", FRONTEND, Method.APP).token_id
    assert verify_caller(cluster, "anna", Method.APP).reason is Reason.CONTESTED, "the user's sign-in was replaced"
    assert list(find_violations(cluster.state)) == []


def test_reports_from_the_app_the_portal_and_a_page_wait_for_a_review() -> None:
    app = App()
    assert app.answer(app.device(), app.begin().token_id, Answer.NOT_ME) is Answered.BLOCKED
    assert app.state.read(FRAUD_REPORTS, b"anna").application == "vpn"
    cluster = Accounts()
    cluster.user("anna")
    cluster.user("bert")
    session = cluster.by_code("anna")
    cluster.ok(ReportSignIn(session, cluster.state.read(ATTEMPTS, b"anna")[0].at_ms), client=PORTAL)
    for name in ("bert", "nobody"):
        cluster.ok(ReportFraud(name, "Microsoft", "192.0.2.1"), client=FRONTEND)
    assert list(cluster.state.keys(FRAUD_REPORTS)) == [b"anna", b"bert"]
    at_ms = cluster.state.read(FRAUD_REPORTS, b"bert").at_ms
    cluster.ok(ReviewFraudReport("bert", at_ms - 1), client=HELPDESK)
    assert cluster.state.count(FRAUD_REPORTS) == 2, "a later report was removed unseen"
    cluster.ok(ReviewFraudReport("bert", at_ms), client=HELPDESK)
    cluster.ok(DeleteUser("anna"))
    assert cluster.state.count(FRAUD_REPORTS) == 0
