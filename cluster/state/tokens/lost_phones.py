"""Handles a lost or stolen phone: everything that may be on it, or that its finder may have obtained, stops working."""

from typing import Final

from msgspec.structs import replace

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.sessions import own_rights
from cluster.state.sign_in import working_factors
from cluster.state.tokens import deleted_tokens, lifecycle, restorable_tokens
from cluster.state.tokens.commands import ReleasePhones, ReportLost
from cluster.state.tokens.records import TOKENS
from cluster.state.users import deleted_users
from cluster.state.users.fields import PHONES
from cluster.state.users.records import NOBODY, USER_DETAILS, USERS

BARRED_MAX: Final = 16  # the latest numbers of a user


@handles(ReportLost)
def report_lost(transaction: Transaction, command: ReportLost, context: Context) -> Result:
    """Revoke what a lost phone gives access to. Its event revokes the rest: see `sessions.revocation`."""
    key = command.user_id.encode()
    user = transaction.read(USERS, key)
    if user is None:
        raise Refused(Code.NOT_FOUND, "user_id")
    if not set(command.kept) <= {*user.token_ids, *PHONES}:
        raise Refused(Code.INVALID_ARGUMENT, "keep")
    events = [context.event("phone_lost", command.user_id)]
    for token_id in user.token_ids:
        token = transaction.read(TOKENS, token_id.encode())
        if token is not None and not token.serial and token_id not in command.kept:
            deleted_tokens.remember(transaction, token, context)
            lifecycle.remove_token(transaction, token_id, token)
            events.append(context.event("token_deleted", command.user_id, token_id))
    events += deleted_users.count_token(transaction, context)
    deleted_users.follow_lost_phone(transaction, command.user_id)
    restorable_tokens.follow_lost_phone(transaction, command.user_id)
    details = transaction.read(USER_DETAILS, key) or NOBODY
    # The numbers that still count after a directory's change are barred too.
    lost = {*details.phones, *details.phones_at(context.now_ms), *details.removed_phones_at(context.now_ms)}
    lost -= {getattr(details, field) for field in PHONES if field in command.kept}
    if lost:
        if working_factors.has_phone(transaction, details):
            working_factors.mark_enrolled(transaction, key)
        lost_numbers = sorted(phone.partition("x")[0] for phone in lost)  # without their extensions
        barred = tuple(dict.fromkeys((*details.barred, *lost_numbers)))
        transaction.write(USER_DETAILS, key, replace(details, barred=barred[-BARRED_MAX:]))
    events += own_rights.tell(transaction, command.user_id, "device", context, ("lost", "", ""))
    return Result(Code.OK, events=tuple(events))


@handles(ReleasePhones)
def release_phones(transaction: Transaction, command: ReleasePhones, context: Context) -> Result:
    key = command.user_id.encode()
    if transaction.read_packed(USERS, key) is None:
        raise Refused(Code.NOT_FOUND, "user_id")
    details = transaction.read(USER_DETAILS, key) or NOBODY
    if not details.barred:
        return Result(Code.OK)
    transaction.write(USER_DETAILS, key, replace(details, barred=()))
    return context.user_result("phone_released", command.user_id)
