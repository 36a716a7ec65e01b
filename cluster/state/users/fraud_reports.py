"""Keeps users' reports of fraud, from a call, the app, the portal or a sign-in page, until staff review them."""

from typing import Final

from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.results import ChangeEvent, Code, Reason, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.sign_in import attempts
from cluster.state.sign_in.records import ADDRESS_BYTES_MAX, APPLICATION_BYTES_MAX, Attempt
from cluster.state.users.commands import ReportFraud, ReviewFraudReport
from cluster.state.users.records import FRAUD_REPORTS, USERS, FraudReport

REPORTED: Final = "the user says: it was not me"  # the note of such an attempt


def note(transaction: Transaction, user_id: str, application: str, address: str, context: Context) -> None:
    if context.command_version >= features.FRAUD_REPORTS:
        transaction.write(FRAUD_REPORTS, user_id.encode(), FraudReport(context.now_ms, application, address))


@handles(ReportFraud)
def report_fraud(transaction: Transaction, command: ReportFraud, context: Context) -> Result:
    """Record a report. An unknown user gets the same result, since front ends must not learn who exists."""
    key = command.user_id.encode()
    application = command.application
    address = command.address
    if len(application.encode()) > APPLICATION_BYTES_MAX or len(address.encode()) > ADDRESS_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "client")
    if transaction.read_packed(USERS, key) is None:
        return Result(Code.OK)
    note(transaction, command.user_id, application, address, context)
    disowned = Attempt(context.now_ms, Reason.CANCELLED, "", context.client_short, application, address, REPORTED)
    attempts.remember(transaction, key, disowned)
    about = (command.user_id, "", Reason.CANCELLED, application, address)
    event = ChangeEvent("sign_in_reported", context.client, context.request_id, *about, subject=context.client_short)
    return Result(Code.OK, events=(event,))


@handles(ReviewFraudReport)
def review(transaction: Transaction, command: ReviewFraudReport, context: Context) -> Result:
    """Remove the report, unless a later one has replaced it."""
    report = transaction.read(FRAUD_REPORTS, command.user_id.encode())
    if report is None or report.at_ms != command.at_ms:
        return Result(Code.OK)
    transaction.delete(FRAUD_REPORTS, command.user_id.encode())
    return context.user_result("fraud_report_reviewed", command.user_id)
