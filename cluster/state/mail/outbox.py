"""The outbox: emails that are waiting to be sent, and their delivery by a connector.

A connector takes emails under its lease, sends them, and reports the results. If it fails in between, the next holder
of the lease takes the same emails again. So an email is sent at least once, and an event records when it may have been
sent twice.

Each user has a list of pending emails (`user_mails`). It follows a rename, and is deleted with the user. So another
user who later gets the old user id receives none of these emails.
"""

from collections.abc import Callable, Sequence
from hashlib import blake2b
from typing import Any, Final

from msgspec.structs import replace

from cluster.state.break_in import exposure
from cluster.state.clients.leases import MAIL
from cluster.state.clients.records import LEASES, check_lease
from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import Code, Event, Refused, Result
from cluster.state.core.store import Table, Transaction
from cluster.state.mail.commands import FinishMail, Outcome, RetryMail, TakeMail, TakeUrgentMail
from cluster.state.mail.records import (
    AWAITED_MAILS,
    INVITED,
    MAIL_ERROR_CHARACTERS_MAX,
    MAIL_WAIT_MS_MAX,
    MAILS,
    MAILS_FAILED,
    MAILS_MAX,
    MAILS_OF_A_USER_MAX,
    MAILS_TAKEN_MAX,
    NOTICE_MAILS,
    UNWELCOMED,
    USER_MAILS,
    Mail,
    MailKind,
)
from cluster.state.sessions import links
from cluster.state.sessions.records import SESSION_MS
from cluster.state.sign_in.records import PINS
from cluster.state.users.records import USER_DETAILS, UserDetails

RETRIED_MAX: Final = 1_000  # by one command
LOOKED_AT_MAX: Final = 5_000  # by one command, which takes some milliseconds
_URGENT: Final = (AWAITED_MAILS, NOTICE_MAILS)
_NOTICES: Final = frozenset({MailKind.UPDATED_USER, MailKind.LOCKED_OUT})
_NUMBER_BYTES: Final = 8


def put(
    transaction: Transaction,
    kind: MailKind,
    user_id: str,
    to: str,
    language: str,
    context: Context,
    *,
    pin: str = "",
    changed: tuple[str, ...] = (),
    device: tuple[str, ...] = (),
    is_awaited: bool = False,
) -> None:
    """Add an email to the outbox. `is_awaited`: the user has just asked for it. FAILED_PRECONDITION: `mails_max`."""
    if is_full(transaction, user_id):
        raise Refused(Code.FAILED_PRECONDITION, "mails_max")
    # The id depends on the request, so it is the same on every node. It reveals nothing about the request.
    request = f"{context.client}\n{context.request_id}\n{kind}\n{to}".encode()
    if context.command_version >= features.NEW_METHOD_NOTICES:  # one command can cause several notices
        request += "".join((*changed, *device)).encode()
    number = blake2b(request, digest_size=_NUMBER_BYTES).digest()
    key = context.now_ms.to_bytes(_NUMBER_BYTES, "big") + number
    device = device if context.command_version >= features.MAIL_DETAILS else ()
    transaction.write(MAILS, key, Mail(kind, user_id, to, language, context.now_ms, pin, changed, device=device))
    transaction.write(USER_MAILS, user_id.encode(), (*_mail_ids(transaction, user_id), key))
    if context.command_version >= features.URGENT_MAIL:
        if is_awaited or kind is MailKind.CONFIRMATION:
            transaction.write(AWAITED_MAILS, key, True)
        elif kind in _NOTICES:
            transaction.write(NOTICE_MAILS, key, True)


def next_in_line(
    reads: Reads, keys_of: Callable[[Table[Any]], Sequence[bytes]], *, only_urgent: bool = False
) -> list[bytes]:
    """Return the ids of the emails that one command looks at: the urgent ones, and then the oldest.

    After a break-in, the oldest may all await the review of their addresses, so the newest follow.
    """
    tables = _URGENT if only_urgent else (*_URGENT, MAILS)
    found = [key for table in tables for key in keys_of(table)[:LOOKED_AT_MAX]]
    if exposure.stamp_of(reads):
        found += (key for table in tables for key in reversed(keys_of(table)[-LOOKED_AT_MAX:]))
    return [*dict.fromkeys(found)]


def _dequeue(transaction: Transaction, mail_id: bytes) -> None:
    transaction.delete(MAILS, mail_id)
    for table in _URGENT:
        if transaction.read_packed(table, mail_id) is not None:
            transaction.delete(table, mail_id)


def notify_of_change(
    transaction: Transaction,
    user_id: str,
    before: UserDetails,
    after: UserDetails,
    context: Context,
    *,
    but_at: str = "",
    always: bool = False,
) -> tuple[Event, ...]:
    """Notify a user of a changed phone number or email address, if the user has notifications turned on.

    The email also goes to the old address. `but_at` is an address to skip, because it gets another email about the same
    change. `always` sends it even if notifications are off.
    """
    if transaction.read_packed(UNWELCOMED, user_id.encode()) is not None:
        return ()  # the welcome email has not been sent yet
    is_other = {"phone": before.phones != after.phones, "mail": before.mail != after.mail}
    changed = tuple(name for name, other in is_other.items() if other)
    addresses = [address for address in (before.mail, after.mail) if address != but_at]
    return _notify(transaction, user_id, after, addresses, changed, context, always=always)


def notify_of_pin(transaction: Transaction, user_id: str, context: Context) -> tuple[Event, ...]:
    """Notify a user of a changed PIN, if the user has notifications turned on."""
    details = transaction.read(USER_DETAILS, user_id.encode())
    return () if details is None else _notify(transaction, user_id, details, (details.mail,), ("pin",), context)


def notify_of(
    transaction: Transaction,
    user_id: str,
    details: UserDetails,
    changed: str,
    context: Context,
    device: tuple[str, ...] = (),
    *,
    also_at: str = "",
) -> tuple[Event, ...]:
    """Notify a user of a change to the sign-in methods, even if the user has notifications turned off."""
    addresses = (details.mail, also_at)
    return _notify(transaction, user_id, details, addresses, (changed,), context, always=True, device=device)


def _notify(
    transaction: Transaction,
    user_id: str,
    details: UserDetails,
    addresses: Sequence[str],
    changed: tuple[str, ...],
    context: Context,
    *,
    always: bool = False,
    device: tuple[str, ...] = (),
) -> tuple[Event, ...]:
    """Notify a user at these email addresses. If the outbox is full, an event records that no email is sent."""
    addresses = [address for address in dict.fromkeys(addresses) if address]
    if not changed or not (details.notify or always) or not addresses:
        return ()
    if is_full(transaction, user_id, len(addresses)):
        return (context.event("mail_failed", user_id),)
    for address in addresses:
        put(
            transaction,
            MailKind.UPDATED_USER,
            user_id,
            address,
            details.language,
            context,
            changed=changed,
            device=device,
        )
    return ()


def is_set_up(reads: Reads) -> bool:
    """Whether a mail connector has ever run. Otherwise a notice would wait forever, and `status` would report it."""
    return any(name.startswith(MAIL.encode()) for name in reads.keys(LEASES))


def is_full(transaction: Transaction, user_id: str, more: int = 1) -> bool:
    """Whether the outbox is full, or `more` emails would exceed this user's limit."""
    if len(_mail_ids(transaction, user_id)) + more > MAILS_OF_A_USER_MAX:
        return True
    return transaction.count(MAILS) + transaction.count(MAILS_FAILED) >= MAILS_MAX


def _mail_ids(transaction: Transaction, user_id: str) -> tuple[bytes, ...]:
    return transaction.read(USER_MAILS, user_id.encode()) or ()


def _unlist(transaction: Transaction, mail_id: bytes, user_id: str) -> None:
    """Remove an email from its user's list."""
    listed = _mail_ids(transaction, user_id)
    if mail_id in listed:
        left = tuple(each for each in listed if each != mail_id)
        if left:
            transaction.write(USER_MAILS, user_id.encode(), left)
        else:
            transaction.delete(USER_MAILS, user_id.encode())


def rename(transaction: Transaction, former: str, user_id: str) -> None:
    """Update the user id in a renamed user's emails. The list itself moves with the user's other records."""
    for mail_id in _mail_ids(transaction, former):
        for table in (MAILS, MAILS_FAILED):
            if (mail := transaction.read(table, mail_id)) is not None:
                transaction.write(table, mail_id, replace(mail, user_id=user_id))


def withhold(transaction: Transaction, user_id: str, context: Context) -> tuple[Event, ...]:
    """Delete a user's emails. Returns an event for each waiting one that is not currently being sent."""
    events = []
    for mail_id in _mail_ids(transaction, user_id):
        waiting = transaction.read(MAILS, mail_id)
        if waiting is not None and not waiting.begun_epoch:
            events.append(context.event("mail_withheld", waiting.user_id))
        _dequeue(transaction, mail_id)
        transaction.delete(MAILS_FAILED, mail_id)
    return tuple(events)


def withhold_links(transaction: Transaction, user_id: str, context: Context) -> tuple[Event, ...]:
    """Delete the user's unsent emails that would get a link when the connector takes them."""
    kinds = _WITH_LINK | {MailKind.NEW_USER} if links.is_due(transaction, user_id, context) else _WITH_LINK
    events = []
    for mail_id in _mail_ids(transaction, user_id):
        mail = transaction.read(MAILS, mail_id) or transaction.read(MAILS_FAILED, mail_id)
        if mail is not None and mail.kind in kinds:
            transaction.delete(MAILS_FAILED, mail_id)
            events.append(_withhold_mail(transaction, mail_id, mail, context))
    return tuple(events)


@handles(TakeMail, TakeUrgentMail)
def take_mail(transaction: Transaction, command: TakeMail, context: Context) -> Result:
    """Take the next emails that are due, up to `most`, and set their `begun_by` to this request."""
    check_lease(transaction, command.lease, command.epoch, context)
    if not 0 < command.most <= MAILS_TAKEN_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "most")
    taken = 0
    events = []
    for key in next_in_line(transaction, transaction.keys_before, only_urgent=isinstance(command, TakeUrgentMail)):
        mail = transaction.read(MAILS, key)
        assert mail is not None, "every key of the table has a record"
        if mail.begun_epoch == command.epoch or context.now_ms < mail.next_ms:
            continue
        to = _address(transaction, mail)
        if not to or _is_outdated(mail, to, context):
            events.append(_withhold_mail(transaction, key, mail, context))
            continue
        if mail.kind not in _NOTICES and exposure.awaits_review(transaction, mail.user_id.encode(), to):
            continue  # it may have a link or a PIN, so it waits for the review
        if mail.kind in _WITH_LINK and context.command_version >= features.EMAILED_LINKS:
            if not links.is_due(transaction, mail.user_id, context, for_pin=mail.kind is MailKind.CHOOSE_PIN):
                events.append(_withhold_mail(transaction, key, mail, context))
                continue
            mail = links.with_link(transaction, key, mail, context)
        elif mail.kind is MailKind.NEW_USER and context.command_version >= features.EMAILED_LINKS:
            # The user has a number, but calls may be impossible or not allowed. Then a link is needed to enroll.
            is_due = links.is_due(transaction, mail.user_id, context)
            mail = links.with_link(transaction, key, mail, context) if is_due else replace(mail, link=b"")
        if mail.begun_ms:
            events.append(context.event("mail_repeated", mail.user_id))
        begun = replace(
            mail,
            to=to,
            pin=_valid_pin(transaction, mail),
            begun_ms=context.now_ms,
            begun_epoch=command.epoch,
            begun_by=context.request_id,
            next_ms=0,
        )
        transaction.write(MAILS, key, begun)
        taken += 1
        if taken == command.most:
            break
    return Result(Code.OK, events=tuple(events))


def _is_outdated(mail: Mail, to: str, context: Context) -> bool:
    """Whether the email is a confirmation code whose session has expired, or whose user's address has changed."""
    return mail.kind is MailKind.CONFIRMATION and (to != mail.to or context.now_ms >= mail.created_ms + SESSION_MS)


def _withhold_mail(transaction: Transaction, mail_id: bytes, mail: Mail, context: Context) -> Event:
    """Delete an email that must not be sent."""
    _dequeue(transaction, mail_id)
    _unlist(transaction, mail_id, mail.user_id)
    return context.event("mail_withheld", mail.user_id)


@handles(FinishMail)
def finish_mail(transaction: Transaction, command: FinishMail, context: Context) -> Result:
    """Record the result of an attempt. NOT_FOUND: this epoch has not taken the email, or has already finished it."""
    check_lease(transaction, command.lease, command.epoch, context)
    if not 0 <= command.retry_after_ms <= MAIL_WAIT_MS_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "retry_after_ms")
    if len(command.error) > MAIL_ERROR_CHARACTERS_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "error")
    mail = transaction.read(MAILS, command.mail_id)
    if mail is None or mail.begun_epoch != command.epoch:
        raise Refused(Code.NOT_FOUND, "mail_id")
    tried = replace(mail, begun_ms=0, begun_epoch=0, begun_by="", attempts=mail.attempts + 1, error=command.error)
    if command.outcome in _TRIED_AGAIN:
        begun_ms = mail.begun_ms if command.outcome is Outcome.UNCERTAIN else 0
        next_ms = context.now_ms + command.retry_after_ms
        transaction.write(MAILS, command.mail_id, replace(tried, begun_ms=begun_ms, next_ms=next_ms))
        return Result(Code.OK)
    _dequeue(transaction, command.mail_id)
    is_invitation = mail.link and mail.kind is not MailKind.CHOOSE_PIN
    if is_invitation and command.outcome is Outcome.SENT and context.command_version >= features.MAIL_DETAILS:
        transaction.write(INVITED, mail.user_id.encode(), True)
    if command.outcome is Outcome.FAILED and not _is_to_former_address(transaction, mail):
        transaction.write(MAILS_FAILED, command.mail_id, replace(tried, link=b""))
    else:
        _unlist(transaction, command.mail_id, mail.user_id)
    return Result(Code.OK, events=(context.event(_FINISHED[command.outcome], mail.user_id),))


@handles(RetryMail)
def retry_mail(transaction: Transaction, command: RetryMail, context: Context) -> Result:
    """Make one email due now, or up to RETRIED_MAX of those that failed permanently."""
    if command.mail_id:
        mail_ids: Sequence[bytes] = [command.mail_id]
    else:
        mail_ids = transaction.keys_before(MAILS_FAILED)[:RETRIED_MAX]
    events = []
    for mail_id in mail_ids:
        mail = transaction.read(MAILS_FAILED, mail_id) or transaction.read(MAILS, mail_id)
        if mail is None:
            raise Refused(Code.NOT_FOUND, "mail_id")
        transaction.delete(MAILS_FAILED, mail_id)
        to = _address(transaction, mail) or mail.to
        transaction.write(MAILS, mail_id, replace(mail, to=to, next_ms=0, attempts=0))
        events.append(context.event("mail_retried", mail.user_id))
    return Result(Code.OK, events=tuple(events))


def _valid_pin(transaction: Transaction, mail: Mail) -> str:
    """Return the PIN in an email, or an empty string if the user's PIN has changed since the email was created."""
    if mail.kind is MailKind.CONFIRMATION:
        return mail.pin
    kept = transaction.read(PINS, mail.user_id.encode())
    return mail.pin if kept is not None and kept.changed_ms == mail.created_ms else ""


def _address(transaction: Transaction, mail: Mail) -> str:
    """Return the recipient's current email address, which may be empty. Notifications keep their original address."""
    details = transaction.read(USER_DETAILS, mail.user_id.encode())
    return mail.to if mail.kind is MailKind.UPDATED_USER else details.mail if details is not None else ""


def _is_to_former_address(transaction: Transaction, mail: Mail) -> bool:
    """Whether the email is a notification to a previous address, which may be closed. Its failure is not kept."""
    details = transaction.read(USER_DETAILS, mail.user_id.encode())
    return mail.kind is MailKind.UPDATED_USER and details is not None and details.mail != mail.to


_WITH_LINK: Final = frozenset({MailKind.ENROLMENT, MailKind.CHOOSE_PIN})
_TRIED_AGAIN: Final = frozenset({Outcome.RETRY, Outcome.UNCERTAIN})
_FINISHED: Final = {
    Outcome.SENT: "mail_sent",
    Outcome.FAILED: "mail_failed",
    Outcome.WITHHELD: "mail_withheld",
}
