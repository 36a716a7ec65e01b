"""Retires a user's exposed secrets. A user who needs a setup link keeps the devices until its email has been sent."""

from collections.abc import Collection, Iterable

from msgspec.structs import replace

from cluster.state.break_in import exposure, reviews, site_secrets
from cluster.state.break_in.commands import Also, Outcome, ReplaceExposed
from cluster.state.break_in.exposure import Item
from cluster.state.break_in.records import RECOVERIES, REVIEWED_AS_A_WHOLE, BreakIn
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.fates import Kind
from cluster.state.core.results import RECOVERY_CODE, Code, Event, Refused, Result
from cluster.state.core.store import Table, Transaction
from cluster.state.mail import outbox
from cluster.state.mail.records import MAILS, MAILS_FAILED, USER_MAILS, Mail, MailKind
from cluster.state.sessions import links
from cluster.state.sign_in import working_factors
from cluster.state.sign_in.records import PINS, RECOVERY_CODES
from cluster.state.site.records import NEEDS
from cluster.state.tokens import lifecycle
from cluster.state.tokens.records import TOKENS
from cluster.state.users import blocks, deleted_users, protected_users
from cluster.state.users.records import DELETED_USERS, NOBODY, USER_DETAILS, USERS, existing_user


def check_ready(reads: Reads) -> BreakIn:
    """Refuse while the intruder could learn the new secrets.

    FAILED_PRECONDITION: `no_break_in`, `keys_exposed`, `review_pending`, `mail_password_exposed`.
    """
    break_in = reviews.with_new_keys(reads)
    if not set(REVIEWED_AS_A_WHOLE) <= set(break_in.confirmed):
        raise Refused(Code.FAILED_PRECONDITION, "review_pending")
    if site_secrets.has_exposed_mail_password(reads, break_in):
        raise Refused(Code.FAILED_PRECONDITION, "mail_password_exposed")
    return break_in


def select_items(items: Iterable[Item], also: Collection[Also]) -> list[Item]:
    """The items that a replacement with these options retires."""
    asked = {Kind.HARDWARE: Also.HARDWARE, Kind.PINS: Also.PINS}
    return [each for each in items if each.kind in (Kind.APPS, Kind.RECOVERY_CODES) or asked.get(each.kind) in also]


@handles(ReplaceExposed)
def replace_exposed(transaction: Transaction, command: ReplaceExposed, context: Context) -> Result:
    """FAILED_PRECONDITION: as in `check_ready`, and `mails_max`."""
    break_in = check_ready(transaction)
    if command.deleted:
        outcome, events = _replace_for_deleted_user(transaction, break_in, command, context)
    else:
        outcome, events = _replace_for_user(transaction, command, context)
    return Result(Code.OK, value=command.ANSWER.encode(outcome), events=tuple(events))


def _replace_for_user(
    transaction: Transaction, command: ReplaceExposed, context: Context
) -> tuple[Outcome, list[Event]]:
    user_id = command.user_id
    key = command.user_id.encode()
    items = select_items(exposure.list_user_items(transaction, key, context.now_ms), command.also)
    if not items:
        return Outcome.NOTHING, []
    if Also.STAFF not in command.also and protected_users.is_protected(transaction, user_id):
        return Outcome.STAFF, []
    names = [each.name for each in items]
    own = exposure.recovery_of(transaction, key)
    own = replace(own, needs_link=own.needs_link or bool(context.generated))
    loses_pin = any(each.kind is Kind.PINS for each in items) and links.needs_pin(transaction, key)
    wants_link = existing_user(transaction, user_id).enabled and (own.needs_link or loses_pin)
    obstacle = _obstacle(transaction, key, context) if wants_link else None
    if obstacle and Also.UNREACHABLE not in command.also:
        return obstacle, []
    if obstacle or not wants_link:
        transaction.write(RECOVERIES, key, replace(own, retiring=()))
        return Outcome.WITHOUT_METHOD if obstacle else Outcome.RETIRED, retire(transaction, user_id, names, context)

    later = {*own.retiring, *names} - {RECOVERY_CODE} if own.needs_link else set()
    if set(names) <= set(own.retiring) and _setup_emails(transaction, key, MAILS):
        return Outcome.WAITING, []
    transaction.write(RECOVERIES, key, replace(own, retiring=tuple(sorted(later))))
    events = retire(transaction, user_id, [each for each in names if each not in later], context)
    events += outbox.withhold_links(transaction, user_id, context)  # each further email would end the earlier link
    kind = links.needed_mail_kind(transaction, key, context.now_ms)
    details = transaction.read(USER_DETAILS, key) or NOBODY
    assert kind is not None, "the user lacks a method or a PIN"
    outbox.put(transaction, kind, user_id, details.mail, details.language, context)
    return Outcome.LINK, [*events, context.event("enrolment_requested", user_id)]


def _obstacle(reads: Reads, key: bytes, context: Context) -> Outcome | None:
    """Why no setup link would reach the user. Without a site file, the services are run by hand and are unknown."""
    address = (reads.read(USER_DETAILS, key) or NOBODY).mail
    services = set(reads.keys(NEEDS))
    if not context.rules.own.enrolment or (services and not {b"mail", b"portal"} <= services):
        return Outcome.NO_LINKS
    if not address:
        return Outcome.NO_EMAIL
    if exposure.awaits_review(reads, key, address):
        return Outcome.UNREVIEWED_EMAIL
    if blocks.is_blocked(reads, key, context.now_ms):
        return Outcome.BLOCKED
    failed = (each for each in _setup_emails(reads, key, MAILS_FAILED) if each.created_ms >= exposure.stamp_of(reads))
    return Outcome.EMAIL_FAILED if any(each.to == address for each in failed) else None


def _setup_emails(reads: Reads, key: bytes, table: Table[Mail]) -> list[Mail]:
    mails = (reads.read(table, each) for each in reads.read(USER_MAILS, key) or ())
    return [each for each in mails if each and each.kind is MailKind.ENROLMENT]


def retire(transaction: Transaction, user_id: str, names: Iterable[str], context: Context) -> list[Event]:
    """Delete those of the named secrets that the user still has. The events end the user's sessions."""
    key = user_id.encode()
    events = []
    for name in names:
        if name == RECOVERY_CODE:
            working_factors.mark_enrolled(transaction, key)  # they may have been the user's only method
            transaction.delete(RECOVERY_CODES, key)
            events.append(context.change_event("secret_retired", Kind.RECOVERY_CODES.value, user_id))
        elif (pin := transaction.read(PINS, key)) and name == exposure.pin_name(pin):
            transaction.delete(PINS, key)
            events.append(context.change_event("secret_retired", Kind.PINS.value, user_id))
        elif (token := transaction.read(TOKENS, name.encode())) and token.user_id == user_id:
            lifecycle.revoke_token(transaction, name, token, context)
            events.append(context.event("token_deleted", user_id, name))
    return events


def _replace_for_deleted_user(
    transaction: Transaction, break_in: BreakIn, command: ReplaceExposed, context: Context
) -> tuple[Outcome, list[Event]]:
    """The event names no user, because the name may belong to somebody else by now."""
    deleted = transaction.read(DELETED_USERS, command.deleted)
    if deleted is None or not (
        items := select_items(exposure.list_deleted_user_items(break_in, deleted), command.also)
    ):
        return Outcome.NOTHING, []
    kinds = {each.kind for each in items}
    names = {each.name for each in items}
    user = deleted_users.record_of(deleted, USERS)
    if Kind.RECOVERY_CODES in kinds:
        deleted = deleted_users.without_recovery_codes(deleted)
        user = user and replace(user, had_token=True)
    records = dict(deleted.records) | ({USERS.name: USERS.encode(user)} if user else {})
    if Kind.PINS in kinds:
        del records[PINS.name]
    devices = tuple(each for each in deleted.devices if each.token_id not in names)
    after = replace(deleted, devices=devices, records=tuple(sorted(records.items())))
    transaction.write(DELETED_USERS, command.deleted, after)
    return Outcome.RETIRED, [context.change_event("secret_retired", "deleted-user")]
