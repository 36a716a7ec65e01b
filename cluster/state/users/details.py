"""Changes a user's details, such as phones, email address and groups, for directories, imports and operators.

A connector manages the users that it adds or finds, under its lease. If an operator changes a field of such a user, the
connector leaves that field alone until the operator removes the override (`follow_source`). A handler that refuses a
command raises Refused, and changes nothing. The fields and their validation are in `fields`.
"""

import re
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from cluster.state.clients.records import check_lease
from cluster.state.core import event_details, features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import fold_name, is_user_id
from cluster.state.core.records import COMMAND_VERSION_MAX, Role
from cluster.state.core.results import Code, Event, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.mail import outbox
from cluster.state.mail.records import UNWELCOMED, MailKind
from cluster.state.sign_in import pins, working_factors
from cluster.state.sign_in.records import PINS
from cluster.state.tokens import account_links
from cluster.state.users import (
    delayed_phones,
    directory_memberships,
    ended_values,
    former_ties,
    former_users,
    identities,
    named_users,
    protected_users,
    resolver,
    revoked_users,
    watched_accounts,
)
from cluster.state.users.accounts import is_disabled_here, is_enabled_after_leaving, remove_user, rename_user
from cluster.state.users.commands import (
    ImportUser,
    InitialPin,
    MoveUser,
    Presence,
    PutReviewedUser,
    PutUser,
    PutUserOfMany,
    ReviveReviewedUser,
    ReviveUser,
)
from cluster.state.users.fields import ENABLED, FIELDS, parser_of
from cluster.state.users.own_access import end_link
from cluster.state.users.records import (
    ADOPTED,
    NOBODY,
    SOURCE_ID_CHARACTERS_MAX,
    USER_DETAILS,
    USERS,
    WATCHED_ACCOUNTS,
    FormerTies,
    Method,
    User,
    UserDetails,
    existing_user,
)

_SOURCE_ID: Final = re.compile(r"[\x21-\x7e]*")
_initial_pin: Final = msgspec.msgpack.Decoder(InitialPin)
# The methods for which a user may have a PIN even if the setting oath_pin is off.
_WITH_PIN: Final = frozenset({Method.PHONE_CALL, Method.TEXT_MESSAGE, Method.APP})


@handles(PutUser, PutReviewedUser, ImportUser, PutUserOfMany, ReviveUser, ReviveReviewedUser)
def put_user(transaction: Transaction, command: PutUser, context: Context) -> Result:
    """Add, change or remove one user.

    FAILED_PRECONDITION: `lease_lost`; `source`, if another connector or none manages the user; `source_id`, if the user
    belongs to a different entry of the source; `local_user`; `disabled_namesake`; `mails_max`.
    """
    key = command.user_id.encode()
    values = _values_of(command, key, context.command_version)
    if command.lease:
        check_lease(transaction, command.lease, command.epoch, context)
    elif Role.OPERATOR not in context.roles:
        raise Refused(Code.INVALID_ARGUMENT, "lease")  # a connector needs one
    user = transaction.read(USERS, key)
    before = transaction.read(USER_DETAILS, key) or NOBODY
    if command.lease and before.source not in ("", command.lease):
        raise Refused(Code.FAILED_PRECONDITION, "source")
    if command.lease and before.source_id not in ("", command.source_id):
        # A different entry with the same user id must not get the tokens. The existing user must be removed first.
        raise Refused(Code.FAILED_PRECONDITION, "source_id")
    if command.presence is Presence.REMOVED and _is_successor(transaction, key, command.source_id):
        before = _as_departed(transaction, command, before, context)
    if command.presence in (Presence.LEFT, Presence.REMOVED):
        return _handle_departure(transaction, command, context, user, before)
    if command.former_user_id and (former := _former(transaction, command)) is not None:
        if user is not None:
            raise Refused(Code.ALREADY_EXISTS, "user_id")
        return _rename_user(transaction, command, context, values, former)
    if user is None:
        if command.presence is Presence.EXISTING:
            raise Refused(Code.NOT_FOUND, "user_id")
        return _add_user(transaction, command, context, values)
    if command.presence is Presence.NEW:
        raise Refused(Code.ALREADY_EXISTS, "user_id")
    events: list[Event] = []
    if command.lease and command.source_id and not resolver.bound_account(transaction, command.user_id):
        is_same = isinstance(command, MoveUser) or command.source_id in watched_accounts.disabling_ids(transaction, key)
        if watched_accounts.is_leaver(transaction, key) and not is_same:
            raise Refused(Code.FAILED_PRECONDITION, "disabled_namesake")
        _adopt(transaction, key, context)
        events = watched_accounts.end(transaction, command.user_id, context)
        events += former_users.follow_return(transaction, command.user_id, command.source_id, context)
        user = existing_user(transaction, command.user_id)
        before = transaction.read(USER_DETAILS, key) or NOBODY
    result = _change_user(transaction, command, context, values, user, before)
    return replace(result, events=(*events, *result.events))


def _adopt(transaction: Transaction, key: bytes, context: Context) -> None:
    """Give an existing user a directory account. Only the name matches, so the devices may be another person's."""
    if resolver.is_local(transaction, key):
        raise Refused(Code.FAILED_PRECONDITION, "local_user")
    if context.command_version >= features.LINKED_PASSKEYS:
        transaction.write(ADOPTED, key, True)


def _is_successor(reads: Reads, key: bytes, account: str) -> bool:
    """Whether this account with an unmatched leaver's name is known to be another one than the leaver's."""
    own = watched_accounts.disabling_ids(reads, key)
    return bool(own and account) and account not in own and watched_accounts.is_leaver(reads, key)


def _as_departed(transaction: Transaction, command: PutUser, before: UserDetails, context: Context) -> UserDetails:
    """Bind a leaver to the own account before the removal, so that nothing is kept under only the successor's name."""
    key = command.user_id.encode()
    details = _details_after_takeover(transaction, existing_user(transaction, command.user_id), before, command)
    account = watched_accounts.disabling_ids(transaction, key)[0]
    details = replace(details, source=command.lease, source_id=account, left_ms=context.now_ms)
    _adopt(transaction, key, context)
    _write(transaction, key, details)
    transaction.delete(WATCHED_ACCOUNTS, key)
    return details


@handles(MoveUser)
def move_user(transaction: Transaction, command: MoveUser, context: Context) -> Result:
    """Change a user's source id, then continue as `put_user`, which alone decides if the former id does not match."""
    if not (command.lease and command.source_id and command.former_source_id):
        raise Refused(Code.INVALID_ARGUMENT, "source_id")
    key = command.user_id.encode()
    before = transaction.read(USER_DETAILS, key) or NOBODY
    if (before.source, before.source_id) != (command.lease, command.former_source_id):
        return put_user(transaction, command, context)
    _write(transaction, key, replace(before, source_id=command.source_id))
    account_links.follow_move(transaction, command.user_id, command.former_source_id, command.source_id)
    result = put_user(transaction, command, context)
    if context.command_version < features.EVENT_DETAILS and result.events:
        return result
    moved = event_details.user_changed_event(
        command.user_id, before, replace(before, source_id=command.source_id), context
    )
    return replace(result, events=(moved, *result.events))


def _values_of(command: PutUser, key: bytes, command_version: int) -> dict[str, Any]:
    if not is_user_id(key):
        raise Refused(Code.INVALID_ARGUMENT, "user_id")
    if len(command.source_id) > SOURCE_ID_CHARACTERS_MAX or not _SOURCE_ID.fullmatch(command.source_id):
        raise Refused(Code.INVALID_ARGUMENT, "source_id")
    values = {
        name: parse(text) if (parse := parser_of(name, command_version)) else None for name, text in command.values
    }
    wrong = [name for name, value in values.items() if value is None]
    if wrong or len(values) < len(command.values):
        raise Refused(Code.INVALID_ARGUMENT, wrong[0] if wrong and parser_of(wrong[0], command_version) else "person")
    return values


def _add_user(transaction: Transaction, command: PutUser, context: Context, values: dict[str, Any]) -> Result:
    key = command.user_id.encode()
    if context.command_version >= features.STAFF_PROTECTION and context.person is not None:
        protected_users.select_permitted_values(transaction, command, values, NOBODY, context)
    resolver.check_new_name(transaction, command.user_id, context, command.source_id if command.lease else "")
    values, _, withheld_groups = revoked_users.select_values(transaction, command, values)
    enabled = values.pop(ENABLED, True)
    details = replace(NOBODY, **values, source=command.lease, source_id=command.source_id)
    user = User(enabled=enabled, created_ms=context.now_ms)
    if revoked_users.must_add_disabled(transaction, command):
        user = replace(user, enabled=False)
        details = replace(details, overrides=(ENABLED,) if command.lease else ())
    elif not enabled:
        user = replace(user, disabled_by_import=revoked_users.is_import(transaction, command))
    if revoked_users.is_import(transaction, command):
        details = details.with_barred(former_users.list_barred(transaction, key))
    transaction.write(USERS, key, user)
    _write(transaction, key, details)
    if withheld_groups:  # a group can deny as well as admit, so leaving it out must lift no restriction
        former_groups = set(map(fold_name, ended_values.list_former_groups(transaction, key)))
        possible_groups = tuple(group for group in withheld_groups if fold_name(group) in former_groups)
        former_ties.add(transaction, key, FormerTies(possible_groups))
    events = [context.event("user_added", command.user_id)]
    if command.lease:
        events += former_users.follow_return(transaction, command.user_id, command.source_id, context)
    else:
        former_users.follow_new_user(transaction, key, revives=revoked_users.is_reviving(command))
    if command.welcome and existing_user(transaction, command.user_id).enabled and details.mail:
        complete = bool(details.phone)
        pin = _initial(transaction, details, key, context) if complete else ""
        kind = MailKind.NEW_USER if complete else MailKind.ENROLMENT
        outbox.put(transaction, kind, command.user_id, details.mail, details.language, context, pin=pin)
    elif command.welcome:
        transaction.write(UNWELCOMED, key, True)
    return Result(Code.OK, events=tuple(events))


def _initial(transaction: Transaction, details: UserDetails, key: bytes, context: Context) -> str:
    """Set the command's initial PIN if the user needs one. Returns the PIN, or an empty string."""
    if not _needs_pin(details, pin_required=context.rules.pin_required):
        return ""
    try:
        initial = _initial_pin.decode(context.generated)
    except msgspec.DecodeError, UnicodeDecodeError:
        # The user did not need a PIN yet when the service checked.
        raise Refused(Code.STALE, "pin") from None
    pins.write_initial(transaction, key, initial.hash, context)
    return initial.pin


def _needs_pin(details: UserDetails, *, pin_required: bool) -> bool:
    """Whether the user signs in with a PIN. If oath_pin is required, all users do."""
    return pin_required or (details.pin_mode and details.method in _WITH_PIN)


def _former(transaction: Transaction, command: PutUser) -> User | None:
    """The user whose id changes to that of the command; None if there is no such user."""
    key = command.former_user_id.encode()
    user = transaction.read(USERS, key)
    details = transaction.read(USER_DETAILS, key) or NOBODY
    if user is not None and (
        not command.lease or (details.source, details.source_id) != (command.lease, command.source_id)
    ):
        raise Refused(Code.FAILED_PRECONDITION, "source")
    return user


def _rename_user(
    transaction: Transaction, command: PutUser, context: Context, values: dict[str, Any], former: User
) -> Result:
    """Rename a user. There is an event for each id, so that the audit trail of either shows the change."""
    key = command.user_id.encode()
    resolver.check_new_name(transaction, command.user_id, context, command.source_id, command.former_user_id)
    identities.prepare_rename(transaction, command.former_user_id, command.user_id, context)
    rename_user(transaction, command.former_user_id, command.user_id, former)
    if context.command_version >= features.NAME_RESOLUTION:
        named_users.follow_rename(transaction, command.former_user_id, command.user_id)
        directory_memberships.follow_rename(transaction, command.former_user_id, command.user_id)
        resolver.keep_former_name(transaction, command.former_user_id, command.user_id)
    before = transaction.read(USER_DETAILS, key) or NOBODY
    result = _change_user(transaction, command, context, values, former, before)
    renamed = [context.event("user_renamed", name) for name in (command.former_user_id, command.user_id)]
    if context.command_version >= features.STAFF_PROTECTION:
        renamed += protected_users.note_renamed(transaction, command.former_user_id, command.user_id, context)
    return replace(result, events=(*renamed, *result.events))


def _change_user(
    transaction: Transaction,
    command: PutUser,
    context: Context,
    values: dict[str, Any],
    user: User,
    before: UserDetails,
    *,
    own: bool = False,
    is_known: bool = False,
) -> Result:
    """Change an existing user. `own`: the user makes the change in the portal. `is_known`: it needs no notice."""
    key = command.user_id.encode()
    before = _details_after_takeover(transaction, user, before, command)
    overrides = () if command.follow_source else before.overrides
    if command.lease and user.enabled and values.get(ENABLED) and context.command_version >= features.ENDED_OVERRIDES:
        # The source agrees with the operator now. The override would only keep the user enabled after leaving.
        overrides = tuple(name for name in overrides if name != ENABLED)
    values = _effective_values(transaction, values, command, user, before)
    events: list[Event] = []
    if context.command_version >= features.STAFF_PROTECTION and not own:
        values, waits = protected_users.select_permitted_values(transaction, command, values, before, context)
        events.extend(waits)
    if not command.lease and before.source:
        decided = [name for name, value in values.items() if value != _value(user, before, name)]
        new = {*overrides, *decided}
        if ENABLED in decided and values[ENABLED] and is_disabled_here(before):
            new.remove(ENABLED)
        overrides = tuple(sorted(new))
    if command.follow_source and is_enabled_after_leaving(user, before) and not command.lease:
        values = {ENABLED: False, **values}  # the user has left the source, so following it disables the user
    is_disabling = ENABLED in values and not values[ENABLED]
    if ENABLED in values and not (values[ENABLED] and user.enabled):
        values = {**values, ENABLED: watched_accounts.follow_decision(transaction, key, enabled=values[ENABLED])}
    enabled = values.pop(ENABLED, user.enabled)
    after = replace(before, **values, overrides=overrides)
    if not enabled and is_enabled_after_leaving(user, before):
        after = replace(after, left_ms=context.now_ms)
    if command.lease:
        after = replace(after, source=command.lease, source_id=command.source_id, left_ms=0, awaits_source=False)
    if enabled != user.enabled:
        transaction.write(USERS, key, replace(user, enabled=enabled, disabled_by_import=False))
        events.append(context.event("user_enabled" if enabled else "user_disabled", command.user_id))
    if is_disabling:
        revoked_users.note_disabling(transaction, command, user)
    kind, pin = _late_welcome(transaction, command, context, user, after) if enabled and after.mail else (None, "")
    if context.command_version >= features.DELAYED_PHONES:
        after = delayed_phones.with_delay(before, after, context, by_connector=bool(command.lease))
    if after != before:
        always = (own and context.rules.own.notices) or _is_always_told(transaction, before, after, command, context)
        but_at = after.mail if kind or is_known else ""
        events.extend(store(transaction, command.user_id, before, after, context, but_at=but_at, always=always))
    if kind:
        outbox.put(transaction, kind, command.user_id, after.mail, after.language, context, pin=pin)
    return Result(Code.OK, events=tuple(events))


def _is_always_told(reads: Reads, before: UserDetails, after: UserDetails, command: PutUser, context: Context) -> bool:
    """Whether a user who wants no notifications gets one: a directory has changed where codes and links are sent."""
    if context.command_version >= features.MOVED_CONTACT_NOTICES:
        moved = before.mail not in ("", after.mail) and working_factors.has_enrolled(reads, command.user_id.encode())
        return bool(command.lease) and (moved or before.phones != after.phones)
    return after.phones_changed_ms == context.now_ms and bool(before.phones)


def store(
    transaction: Transaction,
    user_id: str,
    before: UserDetails,
    after: UserDetails,
    context: Context,
    *,
    but_at: str = "",
    always: bool,
) -> tuple[Event, ...]:
    """Write a changed user, and notify the user as `outbox.notify_of_change` does. Returns the events."""
    key = user_id.encode()
    if context.command_version >= features.ENROLLMENT_BY_PHONE and working_factors.has_phone(transaction, before):
        working_factors.mark_enrolled(transaction, key)
    _write(transaction, key, after)
    if after.mail != before.mail:
        end_link(transaction, user_id)  # the previous address may no longer be the user's
    told = outbox.notify_of_change(transaction, user_id, before, after, context, but_at=but_at, always=always)
    return (event_details.user_changed_event(user_id, before, after, context), *told)


def change_approved(
    transaction: Transaction, user_id: str, texts: tuple[tuple[str, str], ...], context: Context
) -> Result:
    """Apply a directory change that an operator has approved. The directory continues to manage these fields."""
    before = transaction.read(USER_DETAILS, user_id.encode()) or NOBODY
    after = replace(before, **{name: FIELDS[name].parse(text) for name, text in texts})
    if after.phones != before.phones:
        after = delayed_phones.without_delay(after)
    return Result(Code.OK, events=store(transaction, user_id, before, after, context, always=True))


def change_own(
    transaction: Transaction, user_id: str, values: dict[str, Any], context: Context, *, is_known: bool = False
) -> Result:
    """Apply a user's own change from the portal. It overrides a connector as an operator's change does."""
    key = user_id.encode()
    user = transaction.read(USERS, key)
    before = transaction.read(USER_DETAILS, key) or NOBODY
    assert user is not None, "a session belongs to a user"
    command = PutUser(user_id, Presence.EXISTING)
    return _change_user(transaction, command, context, values, user, before, own=True, is_known=is_known)


def _late_welcome(
    transaction: Transaction, command: PutUser, context: Context, user: User, details: UserDetails
) -> tuple[MailKind | None, str]:
    """Return the kind of email that an existing user gets with this change, and the PIN in it.

    It is the welcome email, if that could not be sent before. Or it is an initial PIN, if the user had neither phone
    nor token when added, and needs a PIN now.
    """
    key = command.user_id.encode()
    first = _is_unwelcomed(transaction, key)
    if not (command.welcome or first):
        return None, ""
    may_get_pin = _may_get_pin(transaction, key, user, details)
    if (
        may_get_pin
        and context.command_version >= features.STAFF_PROTECTION
        and (command.lease or not context.is_operator_certificate)
    ):
        may_get_pin = not protected_users.is_protected(transaction, command.user_id)
    pin = _initial(transaction, details, key, context) if may_get_pin else ""
    if first:
        transaction.delete(UNWELCOMED, key)
        return MailKind.NEW_USER if details.phone or user.token_ids else MailKind.ENROLMENT, pin
    if pin:
        return MailKind.INITIAL_PIN, pin
    return None, ""


def changed_fields(source: Reads, command: PutUser) -> list[str]:
    """The fields of an existing user to which a valid command would give another value. Imports show them in a plan."""
    key = command.user_id.encode()
    user = source.read(USERS, key)
    before = source.read(USER_DETAILS, key) or NOBODY
    assert user is not None, "the user exists"
    taken_over = _details_after_takeover(source, user, before, command)
    values = _effective_values(source, _values_of(command, key, COMMAND_VERSION_MAX), command, user, taken_over)
    if values.get(ENABLED) and watched_accounts.is_held(source, key):
        del values[ENABLED]
    return [name for name, value in values.items() if value != _value(user, before, name)]


def preview_selection(source: Reads, command: PutUser) -> ended_values.Selection:
    """What a valid row of an import would write, and what it would leave out."""
    values = _values_of(command, command.user_id.encode(), COMMAND_VERSION_MAX)
    return revoked_users.select_values(source, command, values)


def _details_after_takeover(reads: Reads, user: User, details: UserDetails, command: PutUser) -> UserDetails:
    """A user whom an operator has disabled stays disabled when a connector begins to manage the user.

    If an operator has enabled a restored user ahead of the connector, the connector decides again from now on.
    """
    if command.lease and details.awaits_source and user.enabled:
        return replace(details, overrides=tuple(name for name in details.overrides if name != ENABLED))
    is_taken_disabled = command.lease and not details.source and not user.enabled
    if is_taken_disabled and not watched_accounts.is_held(reads, command.user_id.encode()):
        return replace(details, overrides=tuple(sorted({*details.overrides, ENABLED})))
    return details


def _value(user: User, details: UserDetails, name: str) -> object:
    return user.enabled if name == ENABLED else getattr(details, name)


def _effective_values(
    reads: Reads, values: dict[str, Any], command: PutUser, user: User, before: UserDetails
) -> dict[str, Any]:
    """Drop a connector's values for the fields that an operator has overridden, and what an import may not undo."""
    values = revoked_users.select_values(reads, command, values).values
    if values.get(ENABLED) and revoked_users.must_stay_disabled(reads, command, user, before):
        return {name: value for name, value in values.items() if name != ENABLED}
    if not command.lease or command.follow_source:
        return values
    return {name: value for name, value in values.items() if name not in before.overrides}


def _is_unwelcomed(source: Reads, key: bytes) -> bool:
    """Whether the user's welcome email could not be sent yet."""
    return source.read(UNWELCOMED, key) is not None


def _may_get_pin(source: Reads, key: bytes, user: User, details: UserDetails) -> bool:
    """Whether an existing user may get an initial PIN, if one is needed."""
    return bool(user.token_ids or details.phone) and source.read(PINS, key) is None


def _handle_departure(
    transaction: Transaction, command: PutUser, context: Context, user: User | None, before: UserDetails
) -> Result:
    """Delete or disable a user who left the source. A user whom an operator has enabled is not disabled."""
    if not command.lease:
        raise Refused(Code.INVALID_ARGUMENT, "presence")
    if user is None:
        if command.presence is Presence.REMOVED:
            return Result(Code.OK)
        raise Refused(Code.NOT_FOUND, "user_id")
    if before.source != command.lease:
        raise Refused(Code.FAILED_PRECONDITION, "source")
    key = command.user_id.encode()
    if command.presence is Presence.REMOVED:
        withheld = remove_user(transaction, command.user_id, user, context, by_synchronization=True)
        return Result(Code.OK, events=(context.event("user_deleted", command.user_id), *withheld))
    if before.left_ms:
        return Result(Code.OK)
    if user.enabled and ENABLED not in before.overrides:
        transaction.write(USERS, key, replace(user, enabled=False))
    _write(transaction, key, replace(before, left_ms=context.now_ms))
    return Result(Code.OK, events=(context.event("user_left", command.user_id),))


def _write(transaction: Transaction, key: bytes, details: UserDetails) -> None:
    if details == NOBODY:
        transaction.delete(USER_DETAILS, key)
    else:
        transaction.write(USER_DETAILS, key, details)
