"""Restores a deleted user. DESIGN.md says what this rests on, and what never returns."""

from msgspec.structs import replace

from cluster.state.app.records import APP_DEVICES
from cluster.state.browsers.records import REVOKED
from cluster.state.clients.records import ask_for_run
from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import SINGLE, TABLES, Transaction
from cluster.state.disconnects.records import SIGNED_IN
from cluster.state.settings.records import SETTINGS
from cluster.state.sign_in.records import PINS
from cluster.state.staff.records import STAFF
from cluster.state.tokens import revoked_secrets, token_ids, used_codes
from cluster.state.tokens.records import PASSKEYS, TOKENS, TokenStatus, TokenType
from cluster.state.users import (
    accounts,
    deleted_users,
    directory_memberships,
    former_ties,
    former_users,
    named_users,
    resolver,
)
from cluster.state.users.commands import RestoreUser
from cluster.state.users.fields import ENABLED
from cluster.state.users.records import (
    BINDINGS,
    BLOCKS,
    BOUND_USERS,
    DELETED_USERS,
    FORMER_USERS,
    FRAUD_REPORTS,
    NOBODY,
    USER_DETAILS,
    USERS,
    DeletedUser,
    FormerTies,
    KeptDevice,
    Lost,
    User,
    UserDetails,
    existing_user,
)


@handles(RestoreUser)
def restore_user(transaction: Transaction, command: RestoreUser, context: Context) -> Result:
    """NOT_FOUND: `deleted_user`. FAILED_PRECONDITION: `several_deleted_users`, `user_replaced`, `similar_user`."""
    user_id = command.user_id
    key = command.user_id.encode()
    namesakes = deleted_users.find_by_name(transaction, user_id, context.now_ms)
    found = [each for each in namesakes if command.permanent_id in (b"", each[deleted_users.TIME_BYTES :])]
    if len(found) > 1:
        raise Refused(Code.FAILED_PRECONDITION, "several_deleted_users")
    if not found or (deleted := transaction.read(DELETED_USERS, found[0])) is None:
        raise Refused(Code.NOT_FOUND, "deleted_user")
    if is_replaced(transaction, deleted):
        raise Refused(Code.FAILED_PRECONDITION, "user_replaced")
    resolver.check_new_name(transaction, user_id, context, deleted.account)

    # The directory may have added the user again. What staff have decided about that user stays in force.
    interim = transaction.read(USERS, key)
    block = transaction.read(BLOCKS, key)
    ties = former_ties.read_ties(transaction, key)
    interim_details = former_ties.without_withheld(transaction.read(USER_DETAILS, key) or NOBODY, ties)
    pin = transaction.read(PINS, key)
    report = transaction.read(FRAUD_REPORTS, key)
    signed_in = transaction.read(SIGNED_IN, key)  # what that user has open must still end with a later revocation
    withheld = accounts.erase_records(transaction, user_id, interim, context) if interim else ()
    transaction.delete(DELETED_USERS, found[0])
    lost = _put_back(transaction, deleted, deleted_users.deleted_ms(found[0]), context)
    former_users.extend_block(transaction, key, block)
    if interim and pin and pin.changed_ms != interim.created_ms:  # not the initial PIN that came with the welcome
        transaction.write(PINS, key, pin)
    if report:
        transaction.write(FRAUD_REPORTS, key, report)
    if signed_in:
        transaction.write(SIGNED_IN, key, signed_in)
    if deleted.account:
        _await_directory(transaction, deleted, interim, interim_details, context)
    former_ties.add(transaction, key, FormerTies(ties.groups))  # from a later deletion

    former = transaction.read(FORMER_USERS, key)
    is_latest = found == namesakes[-1:] and (not former or former.deleted_ms == deleted_users.deleted_ms(found[0]))
    if not named_users.follow_restore(transaction, user_id, deleted.named_in, is_latest=is_latest):
        lost.append(Lost.RULES)
    transaction.delete(FORMER_USERS, key)
    former_users.follow_restore(transaction, user_id, deleted.account)
    transaction.write(REVOKED, key, context.now_ms)  # a page from before the deletion must not finish its sign-in
    words = " ".join(lost)
    return Result(Code.OK, value=words, events=(context.change_event("user_restored", words, user_id), *withheld))


def is_replaced(reads: Reads, deleted: DeletedUser) -> bool:
    """Whether another user has the name or the directory account. One with both, and nothing to lose, gives way."""
    key = deleted.user_id.encode()
    source = (deleted_users.record_of(deleted, USER_DETAILS) or NOBODY).source
    holders = reads.find(USER_DETAILS, deleted.account.encode()) if deleted.account else []
    holders = [each for each in holders if (reads.read(USER_DETAILS, each) or NOBODY).source == source]
    if (user := reads.read(USERS, key)) is None:
        return bool(holders)
    tokens = (reads.read(TOKENS, each.encode()) for each in user.token_ids)
    has_device = any(each and each.status is not TokenStatus.PENDING for each in tokens)
    return holders != [key] or has_device or reads.read_packed(STAFF, key) is not None


def restorable(reads: Reads, user_id: str, now_ms: int) -> tuple[bytes, DeletedUser] | None:
    """The latest deleted user with devices who could take this user's place, and the key of that record."""
    for key in reversed(deleted_users.find_by_name(reads, user_id, now_ms)):
        if (deleted := reads.read(DELETED_USERS, key)) and deleted.devices and not is_replaced(reads, deleted):
            return key, deleted
    return None


def _put_back(transaction: Transaction, deleted: DeletedUser, deleted_ms: int, context: Context) -> list[Lost]:
    """Move the records back into their tables. Returns what is missing."""
    key = deleted.user_id.encode()
    lost = list(deleted.lost)
    for name, packed in deleted.records:
        transaction.write_packed(TABLES[name], key, packed)
    user = existing_user(transaction, deleted.user_id)
    restored_ids = tuple(
        device.token_id
        for device in deleted.devices
        if _put_device(transaction, deleted.user_id, device, deleted_ms, context)
    )
    if restored_ids != user.token_ids:
        transaction.write(USERS, key, replace(user, token_ids=restored_ids, had_token=True))
        lost.append(Lost.DEVICES)
    if (binding := transaction.read(BINDINGS, key)) is not None:
        if transaction.read_packed(BOUND_USERS, binding.account.encode()) is None:
            transaction.write(BOUND_USERS, binding.account.encode(), deleted.user_id)
        else:
            transaction.delete(BINDINGS, key)
            lost.append(Lost.BOUND_ACCOUNT)
    return lost


def _put_device(transaction: Transaction, user_id: str, device: KeptDevice, deleted_ms: int, context: Context) -> bool:
    """Give a device back, and return whether that was possible. One from the stock keeps its present state."""
    key = device.token_id.encode()
    token = device.token
    present = transaction.read(TOKENS, key)
    settings = transaction.read(SETTINGS, SINGLE)
    assert settings is not None, "every state has settings"
    if token is None:
        if present is None or present.user_id:
            return False
        token = replace(present, user_id=user_id)
    elif token_ids.is_taken(transaction, device.token_id, context):
        return False
    if token.type is TokenType.PASSKEY and token.domain != settings.passkey_domain:
        return False
    if token.user_id != user_id and context.command_version >= features.UNIQUE_TOKEN_IDS:
        return False  # the user had a stray ID
    if revoked_secrets.is_marked(transaction, token):
        return False
    transaction.write(TOKENS, key, used_codes.bring_back(transaction, token, deleted_ms, context))
    if token.type is TokenType.PASSKEY:
        transaction.write(PASSKEYS, key, True)
    if device.app is not None:
        transaction.write(APP_DEVICES, key, device.app)
    return True


def _await_directory(
    transaction: Transaction, deleted: DeletedUser, interim: User | None, later: UserDetails, context: Context
) -> None:
    """Treat the user as one who has left. The connector ends that when it finds the account's permanent ID."""
    key = deleted.user_id.encode()
    user = existing_user(transaction, deleted.user_id)
    details = transaction.read(USER_DETAILS, key) or NOBODY
    overrides = {*details.overrides, *later.overrides} - {ENABLED}
    if any(each and not each.enabled and ENABLED in own.overrides for each, own in ((user, details), (interim, later))):
        overrides.add(ENABLED)
    if interim:  # its numbers are in effect already, and the earlier ones may have been given up
        numbers = {name: getattr(later, name) for name in ("phone", "backup_phone") if name not in details.overrides}
        details = replace(
            details, **numbers, phones_before=later.phones_before, phones_changed_ms=later.phones_changed_ms
        )
    details = replace(
        details,
        **{name: getattr(later, name) for name in later.overrides if name != ENABLED},
        overrides=tuple(sorted(overrides)),
        barred=tuple(dict.fromkeys((*details.barred, *later.barred))),
        added_groups=tuple(dict.fromkeys((*details.added_groups, *later.added_groups))),
        left_ms=context.now_ms,
        awaits_source=True,
    )
    transaction.write(
        USERS, key, replace(user, enabled=False, had_token=user.had_token or bool(interim and interim.had_token))
    )
    transaction.write(USER_DETAILS, key, details)
    directory_memberships.follow_restore(transaction, key, details.source, deleted.groups)
    ask_for_run(transaction, details.source, context)
