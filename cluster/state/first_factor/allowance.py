"""The allowance of password tries, which all pages share so that they can't lock a directory account.

An account has one try less than its lockout threshold (see `policies`). Unknown addresses may use half of them. The
rest is kept for familiar addresses, and the last one for the user's passkey.

Active Directory forgets failures only when its observation window has passed since the latest one. So tries expire all
at once, too: if each expired by itself, a steady trickle would add up to a lockout.

Windows logon has its own count, so that no page can keep a user from the PC. If the directory is known to lock
accounts, that count has no limit: refusing the correct password would only add a second lockout, and prevent none.
"""

from hashlib import blake2b
from typing import Final

from cluster.state.core import features
from cluster.state.core.context import Context, Reads
from cluster.state.core.store import Table, Transaction
from cluster.state.first_factor import policies
from cluster.state.first_factor.records import LOGON_TRIES, TRIES, PasswordTry, Source
from cluster.state.sign_in import failure_budget, working_factors
from cluster.state.users import resolver
from cluster.state.users.records import USER_DETAILS

_REQUEST_BYTES: Final = 8

Tries = tuple[PasswordTry, ...]


def holder_of(reads: Reads, user_id: str, directory_id: str) -> str:
    """The user under whom the account's tries are stored. The portal also serves users who are bound to no account."""
    owners = [key.decode() for key in reads.find(USER_DETAILS, directory_id.encode())] if directory_id else []
    names = owners or [user_id, *resolver.namesakes(reads, user_id)]
    return min(names, key=lambda name: (not resolver.bound_account(reads, name), name))


def source_of(reads: Reads, user_id: str, address: str, now_ms: int) -> Source:
    return Source.FAMILIAR if failure_budget.is_familiar(reads, user_id.encode(), address, now_ms) else Source.UNKNOWN


def reserve(transaction: Transaction, holder: str, source: Source, context: Context) -> bool:
    """Count a try for this request. Returns False if none is left for the source."""
    key = holder.encode()
    table, limit = _count_of(transaction, key, source)
    tries = _read_current_tries(transaction, table, key, limit, context.now_ms)
    if not _has_try(transaction, key, tries, source, limit.tries):
        return False
    tries = (*tries, PasswordTry(context.now_ms, source, request_digest(context.request_id, context)))
    transaction.write(table, key, tries[-limit.tries :])
    return True


def refused_until_ms(reads: Reads, user_id: str, source: Source, now_ms: int) -> int:
    """Until when the user has no try from this source; 0 if there is one now."""
    key = holder_of(reads, user_id, "").encode()
    table, limit = _count_of(reads, key, source)
    tries = _read_current_tries(reads, table, key, limit, now_ms)
    return 0 if _has_try(reads, key, tries, source, limit.tries) else tries[-1].at_ms + limit.pause_ms


def _count_of(reads: Reads, key: bytes, source: Source) -> tuple[Table[Tries], policies.Limit]:
    if source is Source.LOGON:
        return LOGON_TRIES, policies.WITHOUT_LOCKOUT
    return TRIES, policies.limit_of(reads, key)


def _read_current_tries(reads: Reads, table: Table[Tries], key: bytes, limit: policies.Limit, now_ms: int) -> Tries:
    tries = reads.read(table, key) or ()
    return tries if tries and now_ms < tries[-1].at_ms + limit.pause_ms else ()


def _has_try(reads: Reads, key: bytes, tries: Tries, source: Source, most: int) -> bool:
    if source is Source.LOGON:
        return len(tries) < most or policies.has_lockout(reads, key)
    for_unknown = max(1, most // 2)
    if source is Source.UNKNOWN and len(_select_strangers_tries(tries)) >= for_unknown:
        return False
    if source is not Source.PASSKEY and most - for_unknown > 1 and working_factors.has_passkey(reads, key):
        most -= 1
    return len(tries) < most


def release(transaction: Transaction, holder: str, reserved: str, context: Context, *, accepted: bool) -> bool:
    """Give back the try of the request `reserved`. Returns False if this client has no such try.

    If the directory has `accepted` the password, it has reset its own count, and so the user's earlier mistakes end.
    """
    key = holder.encode()
    request = request_digest(reserved, context)
    for table in (TRIES, LOGON_TRIES):
        tries = transaction.read(table, key) or ()
        if (index := next((index for index, each in enumerate(tries) if each.request == request), None)) is None:
            continue
        _write(
            transaction,
            table,
            key,
            (*(_select_strangers_tries(tries[:index]) if accepted else tries[:index]), *tries[index + 1 :]),
        )
        if accepted and table is LOGON_TRIES and (of_pages := transaction.read(TRIES, key)):
            left = (each for each in of_pages if each.source is Source.UNKNOWN or each.at_ms >= tries[index].at_ms)
            _write(transaction, TRIES, key, tuple(left))
        return True
    return False


def forgive(transaction: Transaction, user_id: str, context: Context) -> None:
    """Clear the user's tries, for a helpdesk. The user's own mistakes may have come from an unknown address, too."""
    key = holder_of(transaction, user_id, "").encode()
    for table in (TRIES, LOGON_TRIES):
        if tries := transaction.read(table, key):
            _write(
                transaction,
                table,
                key,
                () if context.command_version >= features.COMPLETE_UNLOCK else _select_strangers_tries(tries),
            )


def _select_strangers_tries(tries: Tries) -> Tries:
    """A correct password doesn't end these. They may still be on their way, or count at another domain controller."""
    return tuple(each for each in tries if each.source is Source.UNKNOWN)


def _write(transaction: Transaction, table: Table[Tries], key: bytes, tries: Tries) -> None:
    if tries:
        transaction.write(table, key, tries)
    else:
        transaction.delete(table, key)


def request_digest(request_id: str, context: Context) -> bytes:
    return blake2b(f"{context.client_short} {request_id}".encode(), digest_size=_REQUEST_BYTES).digest()
