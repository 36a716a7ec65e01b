"""Issues a new link to the portal, for example after a phone was lost or when a required PIN is missing."""

from cluster.state.break_in import exposure
from cluster.state.core import expiring
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.mail import outbox
from cluster.state.mail.records import MailKind
from cluster.state.sessions import links, self_enrollment
from cluster.state.sessions.commands import SendEnrollment, ShowLink
from cluster.state.sessions.records import LINKS, LINKS_MAX
from cluster.state.sign_in import working_factors
from cluster.state.users import protected_users
from cluster.state.users.records import NOBODY, USER_DETAILS, USERS


@handles(SendEnrollment)
def send_enrollment(transaction: Transaction, command: SendEnrollment, context: Context) -> Result:
    """Put an email with the link that the user needs into the outbox.

    A helpdesk may not do this for itself or for an operator.
    """
    if Role.OPERATOR not in context.roles and protected_users.is_own_or_operator(
        transaction, command.user_id, context.client
    ):
        raise Refused(Code.PERMISSION_DENIED, "user_id")
    kind = _prepare(transaction, command.user_id, context)
    details = transaction.read(USER_DETAILS, command.user_id.encode()) or NOBODY
    if not details.mail:
        raise Refused(Code.FAILED_PRECONDITION, "no_mail_address")
    if exposure.awaits_review(transaction, command.user_id.encode(), details.mail):
        raise Refused(Code.FAILED_PRECONDITION, "address_unreviewed")
    outbox.put(transaction, kind, command.user_id, details.mail, details.language, context)
    return context.user_result("enrolment_requested", command.user_id)


@handles(ShowLink)
def show_link(transaction: Transaction, command: ShowLink, context: Context) -> Result:
    """Create a link for an operator to hand over in person.

    FAILED_PRECONDITION: `link_of_staff`, because the link would open the console to anyone who sees it; `links_max`.
    """
    kind = _prepare(transaction, command.user_id, context)
    if protected_users.is_protected(transaction, command.user_id) and not command.for_staff:
        raise Refused(Code.FAILED_PRECONDITION, "link_of_staff")
    if transaction.count(LINKS) >= LINKS_MAX:
        raise Refused(Code.FAILED_PRECONDITION, "links_max")
    drawn = links.derive_secret(transaction, context.client, context.request_id, command.user_id)
    secret = links.put(transaction, command.user_id, drawn, context, for_pin=kind is MailKind.CHOOSE_PIN, shown=True)
    shown = context.event("link_shown", command.user_id)
    # A welcome email that is sent later would replace this link.
    withheld = outbox.withhold_links(transaction, command.user_id, context) if command.for_staff else ()
    return Result(Code.OK, value=command.ANSWER.encode(expiring.key_of(secret)), events=(shown, *withheld))


def _prepare(transaction: Transaction, user_id: str, context: Context) -> MailKind:
    """Prepare for a link from staff, and return the kind that the user needs. Raises Refused if there is none."""
    key = user_id.encode()
    user = transaction.read(USERS, key)
    if user is None:
        raise Refused(Code.NOT_FOUND, "user_id")
    if not user.enabled:
        raise Refused(Code.FAILED_PRECONDITION, "user_state")
    if not context.rules.own.enrolment:
        raise Refused(Code.FAILED_PRECONDITION, "not_by_oneself")
    kind = links.needed_mail_kind(transaction, key, context.now_ms)
    if kind is None:
        raise Refused(Code.FAILED_PRECONDITION, "has_factor")
    if kind is MailKind.ENROLMENT and not working_factors.has_any(transaction, key, context.now_ms):
        self_enrollment.start_afresh(transaction, user_id)
    return kind
