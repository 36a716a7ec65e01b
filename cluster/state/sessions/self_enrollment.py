"""Setup links that users without a factor ask for themselves, after only a password, where an access rule offers that.

Such a user is marked. Every device that a marked user adds in the portal needs an operator's approval for the console:
otherwise a password would be enough to add one device, and with it a second one that looks trustworthy. A link from
staff removes the mark, once nothing is left that the password alone has created.
"""

from msgspec.structs import replace

from cluster.state.core import expiring
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.results import RESULT_OK, Code, Result
from cluster.state.core.store import Transaction
from cluster.state.mail import outbox
from cluster.state.mail.records import MailKind
from cluster.state.rules import enforcement, requirements
from cluster.state.rules.requirements import Outcome
from cluster.state.sessions import links, sessions
from cluster.state.sessions.commands import EmailSetupLink, RequestSetupLink
from cluster.state.sessions.records import LINKS, LINKS_MAX, PHONE_TESTS, PHONE_TRIES, SELF_ENROLLED
from cluster.state.sign_in.records import RECOVERY_CODES
from cluster.state.users.own_access import end_link
from cluster.state.users.records import NOBODY, USER_DETAILS


@handles(RequestSetupLink, EmailSetupLink)
def request_setup_link(transaction: Transaction, command: RequestSetupLink, context: Context) -> Result:
    """Email or show a setup link, if the rules and the rate limits allow one now."""
    verdict, _, required = requirements.reassess(transaction, command, context)
    if required.outcome is not (Outcome.EMAIL_LINK if command.by_email else Outcome.ENROLL):
        return RESULT_OK
    user_id = command.user_id
    most = PHONE_TRIES if command.by_email else PHONE_TESTS
    if transaction.count(LINKS) >= LINKS_MAX or not sessions.count_phone(transaction, user_id, context, most):
        return RESULT_OK
    transaction.write(SELF_ENROLLED, user_id.encode(), True)
    if command.by_email:
        details = transaction.read(USER_DETAILS, user_id.encode()) or NOBODY
        outbox.put(transaction, MailKind.ENROLMENT, user_id, details.mail, details.language, context, is_awaited=True)
        key = b""
    else:
        drawn = links.derive_secret(transaction, context.client, context.request_id, user_id)
        key = expiring.key_of(links.put(transaction, user_id, drawn, context, for_pin=False, shown=True))
    event = context.change_event("setup_link_requested", "email" if command.by_email else "page", user_id)
    event = replace(event, application=command.application, address=command.address)
    return Result(
        Code.OK, value=command.ANSWER.encode(key), events=enforcement.events_of(event, verdict._replace(reported=()))
    )


def start_afresh(transaction: Transaction, user_id: str) -> None:
    """Remove the mark from a user without a factor, to whom staff give a link. Earlier links and sessions end."""
    key = user_id.encode()
    if transaction.read_packed(SELF_ENROLLED, key) is not None and transaction.read_packed(RECOVERY_CODES, key) is None:
        end_link(transaction, user_id)
        sessions.end_others(transaction, user_id)
        transaction.delete(SELF_ENROLLED, key)
