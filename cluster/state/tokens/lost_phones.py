"""Handles a lost or stolen phone: everything that may be on it, or that its finder may have obtained, stops working."""

from msgspec.structs import replace

from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.results import Code, Event, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.sessions import own_rights
from cluster.state.sign_in import working_factors
from cluster.state.tokens import lifecycle, restorable_tokens, revoked_secrets
from cluster.state.tokens.commands import ReleaseChosenPhones, ReleasePhones, ReportLost
from cluster.state.tokens.records import TOKENS, Token, TokenStatus
from cluster.state.users import deleted_users, resolver
from cluster.state.users.fields import PHONES
from cluster.state.users.records import DELETED_USERS, NOBODY, USER_DETAILS, account_term, existing_user


@handles(ReportLost)
def report_lost(transaction: Transaction, command: ReportLost, context: Context) -> Result:
    """Revoke what a lost phone gives access to. Its event revokes the rest: see `sessions.revocation`."""
    key = command.user_id.encode()
    user = existing_user(transaction, command.user_id)
    details = transaction.read(USER_DETAILS, key) or NOBODY
    # The numbers that still count after a directory's change are barred too.
    numbers = {*details.phones, *details.phones_at(context.now_ms), *details.removed_phones_at(context.now_ms)}
    can_be_kept = {*user.token_ids, *PHONES}
    if context.command_version >= features.LOST_APPS:
        can_be_kept |= numbers
    if not set(command.kept) <= can_be_kept:
        raise Refused(Code.INVALID_ARGUMENT, "keep")

    events = [context.event("phone_lost", command.user_id)]
    for token_id in user.token_ids:
        token = transaction.read(TOKENS, token_id.encode())
        if token is not None and token_id not in command.kept:
            events += _end_token(transaction, token_id, token, context)
    events += deleted_users.count_token(transaction, context)

    kept_numbers = {getattr(details, name) if name in PHONES else name for name in command.kept}
    lost_numbers = sorted(phone.partition("x")[0] for phone in numbers - kept_numbers)  # without their extensions
    if lost_numbers:
        if working_factors.has_phone(transaction, details):
            working_factors.mark_enrolled(transaction, key)
        transaction.write(USER_DETAILS, key, details.with_barred(lost_numbers))

    events += _strip_deleted_users(transaction, command.user_id, lost_numbers, context)
    for token in restorable_tokens.find_for_lost_phone(transaction, command.user_id):
        restorable_tokens.erase_secret(transaction, token)
        revoked_secrets.mark(transaction, token, context)
    events += own_rights.tell(transaction, command.user_id, "device", context, ("lost", "", ""))
    return Result(Code.OK, events=tuple(events))


def _end_token(transaction: Transaction, token_id: str, token: Token, context: Context) -> list[Event]:
    """Delete an app or a passkey, and disable a token that may be an app. A hardware token stays."""
    if token.is_hardware or (token.serial and context.command_version < features.LOST_APPS):
        return []
    # A pending token can't be disabled, since enabling it would then skip its confirmation.
    if token.is_hardware is False or token.status is TokenStatus.PENDING:
        lifecycle.revoke_token(transaction, token_id, token, context)
        return [context.event("token_deleted", token.user_id, token_id)]
    restorable_tokens.erase_secret(transaction, token)
    revoked_secrets.mark(transaction, token, context)
    if token.status is TokenStatus.DISABLED:
        return []
    transaction.write(TOKENS, token_id.encode(), replace(token, status=TokenStatus.DISABLED))
    return [context.event("token_disabled", token.user_id, token_id)]


def _strip_deleted_users(
    transaction: Transaction, user_id: str, lost_numbers: list[str], context: Context
) -> list[Event]:
    """Take from earlier users with this directory account or this name what may be on the lost phone.

    The user may have been deleted and added again, and `user restore` would bring all of that back.
    """
    keys = transaction.find(DELETED_USERS, account_term(resolver.bound_account(transaction, user_id)))
    goes_by_name = context.command_version >= features.LOST_APPS
    if goes_by_name:
        keys = sorted({*keys, *transaction.find(DELETED_USERS, user_id.encode())})
    events = []
    for key in keys:
        deleted = transaction.read(DELETED_USERS, key)
        assert deleted is not None, "the index has its key"
        for device in deleted.devices:
            if device.token is not None:
                revoked_secrets.mark(transaction, device.token, context)
            elif (in_stock := transaction.read(TOKENS, device.token_id.encode())) and not in_stock.user_id:
                events += _end_token(transaction, device.token_id, in_stock, context)
        numbered = tuple(device for device in deleted.devices if device.token is None)
        stripped = replace(deleted_users.without_recovery_codes(deleted), devices=numbered)
        if goes_by_name:
            stripped = deleted_users.with_barred(stripped, lost_numbers)
        transaction.write(DELETED_USERS, key, stripped)
    return events


@handles(ReleasePhones, ReleaseChosenPhones)
def release_phones(transaction: Transaction, command: ReleasePhones, context: Context) -> Result:
    key = command.user_id.encode()
    existing_user(transaction, command.user_id)
    details = transaction.read(USER_DETAILS, key) or NOBODY
    released = command.phones if isinstance(command, ReleaseChosenPhones) else details.barred
    barred = tuple(number for number in details.barred if number not in released)
    if barred == details.barred:
        return Result(Code.OK)
    transaction.write(USER_DETAILS, key, replace(details, barred=barred))
    return context.user_result("phone_released", command.user_id)
