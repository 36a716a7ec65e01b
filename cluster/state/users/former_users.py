"""The names of deleted users, so that reports and the audit trail can still tell who left.

A connector may add such a user again. So that a deletion lifts no restriction, the user's restrictions are kept too
(`FormerAccount`). The setting `former_names_days` says for how long, and an operator can erase all of this earlier.
A recovery leaves the same record for a user who was added after its recovery point.
"""

from msgspec.structs import replace

from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import Code, Event, Refused, Result
from cluster.state.core.store import SINGLE, Store, Table, Transaction
from cluster.state.settings.records import SETTINGS, Settings
from cluster.state.sign_in import working_factors
from cluster.state.sign_in.records import MAIN_FAILURES, Failures
from cluster.state.tokens import restorable_tokens
from cluster.state.users import former_ties, resolver, standing, watched_accounts
from cluster.state.users.commands import ForgetUser
from cluster.state.users.deleted_users import DAY_MS
from cluster.state.users.fields import ENABLED
from cluster.state.users.records import (
    BLOCKS,
    DELETED_USERS,
    ENDED_VALUES,
    FORMER_ACCOUNTS,
    FORMER_USERS,
    NOBODY,
    PHONE_DELAY_MS,
    USER_DETAILS,
    USERS,
    WITHHELD,
    Block,
    FormerAccount,
    FormerTies,
    FormerUser,
    account_term,
    existing_user,
)


def keep(transaction: Transaction, user_id: str, context: Context) -> None:
    """Keep the name of a user who is being deleted."""
    settings = transaction.read(SETTINGS, SINGLE)
    assert settings is not None, "every state has settings"
    if context.command_version >= features.FORMER_USERS and settings.former_names_days:
        transaction.write(FORMER_USERS, user_id.encode(), FormerUser(context.now_ms, context.client_short))
    if settings.deleted_users_days or standing.is_strict(transaction):
        _keep_restrictions(transaction, user_id, context)


def _keep_restrictions(transaction: Transaction, user_id: str, context: Context) -> None:
    key = user_id.encode()
    now_ms = context.now_ms
    had_enrolled = working_factors.has_enrolled(transaction, key)
    block = transaction.read(BLOCKS, key)
    details = transaction.read(USER_DETAILS, key) or NOBODY
    is_by_staff = (ENABLED in details.overrides or not details.source) and not watched_accounts.is_held(
        transaction, key
    )
    is_disabled = is_by_staff and not existing_user(transaction, user_id).enabled
    former = FormerAccount(user_id, now_ms, had_enrolled, block, details.barred, is_disabled)
    if context.command_version >= features.FORMER_TIES:
        ties = former_ties.ties_at_deletion(transaction, user_id)
        locked_until_ms = _locked_until_ms(transaction, key)
        former = replace(
            former,
            ties=ties,
            locked_until_ms=locked_until_ms if now_ms < locked_until_ms else 0,
            phones_changed_ms=details.phones_changed_ms if now_ms < details.phones_changed_ms + PHONE_DELAY_MS else 0,
            methods=tuple(sorted(details.methods)) if "method" in ties.withheld else (),
        )
    if (ended := transaction.read(ENDED_VALUES, key)) is not None:
        former = replace(former, ended_values=ended.ended)
    if former != FormerAccount(user_id, now_ms, had_enrolled=False, block=None, barred=(), was_disabled=False):
        transaction.write(FORMER_ACCOUNTS, key_of(user_id, resolver.bound_account(transaction, user_id)), former)


def _locked_until_ms(reads: Reads, key: bytes) -> int:
    return failures.locked_until_ms if (failures := reads.read(MAIN_FAILURES, key)) else 0


def key_of(user_id: str, account: str) -> bytes:
    """A synchronized user is recognized by the account, under any name. Of other users, only the name is known."""
    return account_term(account) if account else user_id.encode()


def follow_return(transaction: Transaction, user_id: str, account: str, context: Context) -> list[Event]:
    """Give the restrictions from before a deletion to a user whom a connector has just added or adopted."""
    key = user_id.encode()
    events = []
    for place in (key_of(user_id, account), key):
        if (former := transaction.read(FORMER_ACCOUNTS, place)) is None:
            continue
        transaction.delete(FORMER_ACCOUNTS, place)
        _restrict(transaction, key, former)
        _hold_back(transaction, key, former)
        user = existing_user(transaction, user_id)
        if former.was_disabled and user.enabled:
            user = replace(user, enabled=False)
            events.append(context.event("user_disabled", user_id))
        transaction.write(USERS, key, replace(user, returned=user.returned or former.had_enrolled))
    return events


def _hold_back(transaction: Transaction, key: bytes, former: FormerAccount) -> None:
    """Pass on what a restored user has in the own records. An adopted user keeps the values that an operator gave."""
    details = transaction.read(USER_DETAILS, key) or NOBODY
    ties = former.ties
    if details.source_id:  # the connector has just added the user
        withheld = tuple(each for each in ties.withheld if each != "method" or details.method not in former.methods)
        ties = replace(ties, withheld=withheld)
        values = {name: WITHHELD[name] for name in withheld}
        details = replace(details, **values, phones_changed_ms=former.phones_changed_ms or details.phones_changed_ms)
    transaction.write(
        USER_DETAILS, key, replace(details, overrides=tuple(sorted({*details.overrides, *ties.withheld})))
    )
    former_ties.add(transaction, key, ties)
    if _locked_until_ms(transaction, key) < former.locked_until_ms:
        transaction.write(MAIN_FAILURES, key, Failures((), former.locked_until_ms))


def list_accounts(reads: Reads, key: bytes) -> list[FormerAccount]:
    """What is kept of the former users with this name."""
    records = (reads.read(FORMER_ACCOUNTS, place) for place in reads.find(FORMER_ACCOUNTS, key))
    return [former for former in records if former is not None]


def list_barred(reads: Reads, key: bytes) -> list[str]:
    """The numbers that the deleted users with this name had reported lost."""
    return [number for former in list_accounts(reads, key) for number in former.barred]


def follow_new_user(transaction: Transaction, key: bytes, *, revives: bool = False) -> None:
    """A user whom an operator adds is a new one. What was kept under only the name must not apply at an adoption.

    But a user whom a recovery has rolled back is the same one, and gets the restrictions again.
    """
    former = transaction.read(FORMER_ACCOUNTS, key)
    if former is None:
        return
    transaction.delete(FORMER_ACCOUNTS, key)
    if not former.was_rolled_back:
        return
    user = replace(existing_user(transaction, key.decode()), returned=former.had_enrolled)
    if former.was_disabled and not revives:
        user = replace(user, enabled=False, disabled_by_import=False)
    transaction.write(USERS, key, user)
    extend_block(transaction, key, former.block)
    former_ties.add(transaction, key, former.ties)
    if former.barred:
        transaction.write(USER_DETAILS, key, (transaction.read(USER_DETAILS, key) or NOBODY).with_barred(former.barred))


def follow_restore(transaction: Transaction, user_id: str, account: str) -> None:
    """A restored user has the restrictions again, and also those of a later user of the same account."""
    if account and (former := transaction.read(FORMER_ACCOUNTS, account_term(account))):
        _restrict(transaction, user_id.encode(), former)
        former_ties.add(transaction, user_id.encode(), FormerTies(former.ties.groups))
    transaction.delete(FORMER_ACCOUNTS, key_of(user_id, account))


def _restrict(transaction: Transaction, key: bytes, former: FormerAccount) -> None:
    """Pass on the block, the lost phones, and the override that keeps a connector from enabling the user."""
    extend_block(transaction, key, former.block)
    details = transaction.read(USER_DETAILS, key) or NOBODY
    barred = tuple(dict.fromkeys((*details.barred, *former.barred)))
    overrides = tuple(sorted({*details.overrides, ENABLED})) if former.was_disabled else details.overrides
    transaction.write(USER_DETAILS, key, replace(details, barred=barred, overrides=overrides))


def extend_block(transaction: Transaction, key: bytes, block: Block | None) -> None:
    """Give the user this block, unless the present one lasts longer."""
    present = transaction.read(BLOCKS, key)
    if block is not None and (present is None or present.until_ms < block.until_ms):
        transaction.write(BLOCKS, key, block)


@handles(ForgetUser)
def forget_user(transaction: Transaction, command: ForgetUser, context: Context) -> Result:
    """Erase all that is kept of the deleted users with a name. NOT_FOUND: `former_user`, if there is nothing."""
    if not erase_kept(transaction, command.user_id):
        raise Refused(Code.NOT_FOUND, "former_user")
    return context.user_result("user_forgotten", command.user_id)


def erase_kept(transaction: Transaction, user_id: str) -> bool:
    """Erase the deleted users with this name, and their deleted tokens. Returns whether there was such a user."""
    key = user_id.encode()
    kept = [(table, each) for table in (DELETED_USERS, FORMER_ACCOUNTS) for each in transaction.find(table, key)]
    was_kept = bool(kept) or transaction.read_packed(FORMER_USERS, key) is not None
    transaction.delete(FORMER_USERS, key)
    for table, record_key in kept:
        transaction.delete(table, record_key)
    restorable_tokens.follow_forgotten_user(transaction, user_id)
    return was_kept


def is_named(reads: Reads, key: bytes) -> bool:
    """Whether this is the id of a user, or of one who was deleted and whose name is kept."""
    return reads.read_packed(USERS, key) is not None or reads.read_packed(FORMER_USERS, key) is not None


def forget(store: Store, before_ms: int, now_ms: int, settings: Settings) -> None:
    """Erase the names whose retention has expired. Called with each log entry, it scans all names once a day.

    `before_ms` is the log time at the previous entry.
    """
    if now_ms // DAY_MS == before_ms // DAY_MS:
        return
    _forget(store, FORMER_USERS, now_ms - settings.former_names_days * DAY_MS)
    _forget(store, FORMER_ACCOUNTS, now_ms - max(settings.former_names_days, settings.deleted_users_days) * DAY_MS)


def _forget(store: Store, table: Table[FormerUser] | Table[FormerAccount], until_ms: int) -> None:
    records = (each for piece in store.pieces(table) for each in piece.items())
    store.commit({(table.name, key): None for key, packed in records if table.decode(packed).deleted_ms <= until_ms})
