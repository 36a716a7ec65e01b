"""Users' sessions. The cluster opens one only for a proof that it has checked itself, in the same command.

A session's secret is derived from the request that opened it, so a retry gets the same one at any node. The state
stores only its digest.
"""

from collections.abc import Callable
from hashlib import blake2b
from typing import Final

from msgspec.structs import replace

from cluster.state.app.records import ACTIVATIONS
from cluster.state.break_in import exposure
from cluster.state.core import expiring, shares
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import Code, Event, Refused
from cluster.state.core.store import REQUEST_KEY, SINGLE, Store, Transaction
from cluster.state.sessions.records import (
    LINKS,
    PHONE_TRIES,
    PHONE_TRIES_MS,
    SELF_ENROLLED,
    SESSION_MS,
    SESSIONS,
    SESSIONS_MAX,
    SESSIONS_OF_A_USER_MAX,
    SPENT,
    Proof,
    Proofs,
    Session,
)
from cluster.state.staff import records as staff_records
from cluster.state.users import blocks
from cluster.state.users.own_access import access_of, write_access
from cluster.state.users.records import USERS

_PURPOSE: Final = b"watchword sessions"  # separates this key from others derived from the same secret
_SECRET_BYTES: Final = 28


def begin(
    transaction: Transaction,
    user_id: str,
    proof: Proof,
    context: Context,
    *,
    token_id: str,
    confirmed: bool,
    in_console: bool = False,
    for_pin: bool = False,
    by_earlier_passkey: bool = False,
    added_with: Proofs = (),
) -> tuple[bytes, Event]:
    """Open a session. Returns its key, and an event. FAILED_PRECONDITION: `sessions_max`."""
    if not shares.has_room(transaction, SESSIONS, SESSIONS_MAX, context):
        raise Refused(Code.FAILED_PRECONDITION, "sessions_max")
    until_ms = context.now_ms + (staff_records.SESSION_MS if in_console else SESSION_MS)
    key = expiring.key_of(secret_of(transaction, context.client, context.request_id, expiring.minute_after(until_ms)))
    own = access_of(transaction, user_id)
    open_ = [each for each in own.sessions if transaction.read_packed(SESSIONS, each) is not None and each != key]
    for displaced_key in open_[: max(0, len(open_) + 1 - SESSIONS_OF_A_USER_MAX)]:
        transaction.delete(SESSIONS, displaced_key)
        open_.remove(displaced_key)
    used_ms = context.now_ms if in_console else 0
    session = Session(
        user_id, context.client_short, proof, until_ms, confirmed, in_console, used_ms, for_pin, by_earlier_passkey
    )
    is_self_enrolled = transaction.read_packed(SELF_ENROLLED, user_id.encode()) is not None
    session = replace(session, self_enrolled=is_self_enrolled, added_with=added_with)
    # A session that sets the first PIN also rests on a link, which the intruder doesn't have.
    if for_pin or not exposure.is_exposed_proof(
        transaction.without_changes(), user_id.encode(), token_id, context.now_ms
    ):
        session = replace(session, stamp=exposure.stamp_of(transaction))
    transaction.write(SESSIONS, key, session)
    write_access(transaction, user_id, replace(own, sessions=(*open_, key)))
    kind = "console_opened" if in_console else "session_opened"
    return key, context.change_event(kind, proof.name.lower(), user_id)


def secret_of(reads: Reads, client: str, request_id: str, minute: bytes) -> bytes:
    """The secret of the session that this request opens. `minute`: the beginning of its key."""
    request_key = reads.read(REQUEST_KEY, SINGLE)
    assert request_key is not None, "every state has one"
    derived = blake2b(_PURPOSE, key=request_key.key, digest_size=32).digest()
    asked = b"".join(len(part).to_bytes(4, "big") + part for part in (client.encode(), request_id.encode(), minute))
    return minute + blake2b(asked, key=derived, digest_size=_SECRET_BYTES).digest()


def session_of(reads: Reads, key: bytes, now_ms: int, *, for_pin: bool = False) -> Session:
    """Return an open portal session. FAILED_PRECONDITION: `session_over`, also if the user may no longer sign in.

    With `for_pin`, a session that can only set a PIN is sufficient.
    """
    session = reads.read(SESSIONS, key)
    is_open = session is not None and not session.in_console and now_ms < session.until_ms
    if session is not None and is_open and (for_pin or not session.for_pin):
        user = reads.read(USERS, session.user_id.encode())
        if user is not None and user.enabled and not blocks.is_blocked(reads, session.user_id.encode(), now_ms):
            return session
    raise Refused(Code.FAILED_PRECONDITION, "session_over")


def confirm(transaction: Transaction, key: bytes, session: Session) -> None:
    """Record that the user has given a second proof."""
    transaction.write(SESSIONS, key, replace(session, confirmed=True, by_earlier_passkey=False, mailed=b""))


def end_others(transaction: Transaction, user_id: str, but: bytes = b"") -> None:
    """End the user's sessions, except one."""
    end_those(transaction, user_id, lambda key, _: key != but)


def end_those(transaction: Transaction, user_id: str, ends: Callable[[bytes, Session], bool]) -> None:
    """End those of the user's sessions for whose key and record `ends` is true."""
    own = access_of(transaction, user_id)
    ended = [key for key in own.sessions if (each := transaction.read(SESSIONS, key)) is None or ends(key, each)]
    for key in ended:
        transaction.delete(SESSIONS, key)
    write_access(transaction, user_id, replace(own, sessions=tuple(key for key in own.sessions if key not in ended)))


def count_phone(transaction: Transaction, user_id: str, context: Context, most: int = PHONE_TRIES) -> bool:
    """Count a call or message that a portal begins. Returns False, and counts nothing, if there were too many."""
    own = access_of(transaction, user_id)
    begun_ms = tuple(each for each in own.phones_ms if each > context.now_ms - PHONE_TRIES_MS)
    if len(begun_ms) >= most:
        return False
    write_access(transaction, user_id, replace(own, phones_ms=(*begun_ms, context.now_ms)))
    return True


def forget(store: Store, now_ms: int) -> None:
    """Delete expired sessions, links, activation codes and spent challenges. Called with each log entry."""
    sessions = expiring.list_expired(store, SESSIONS, now_ms)
    links = expiring.list_expired(store, LINKS, now_ms)
    spent = expiring.list_expired(store, SPENT, now_ms)
    activations = expiring.list_expired(store, ACTIVATIONS, now_ms)
    if not sessions and not links and not spent and not activations:
        return
    transaction = Transaction(store)
    for key in sessions:
        session = store.read(SESSIONS, key)
        assert session is not None, "every key of the table has a record"
        transaction.delete(SESSIONS, key)
        own = access_of(transaction, session.user_id)
        left = tuple(each for each in own.sessions if each != key)
        write_access(transaction, session.user_id, replace(own, sessions=left))
    for key in links:
        link = store.read(LINKS, key)
        assert link is not None, "every key of the table has a record"
        transaction.delete(LINKS, key)
        own = access_of(transaction, link.user_id)
        write_access(transaction, link.user_id, replace(own, link=b"" if own.link == key else own.link))
    for key in activations:
        activation = store.read(ACTIVATIONS, key)
        assert activation is not None, "every key of the table has a record"
        transaction.delete(ACTIVATIONS, key)
        own = access_of(transaction, activation.user_id)
        codes = tuple(each for each in own.activations if each != key)
        write_access(transaction, activation.user_id, replace(own, activations=codes))
    for key in spent:
        transaction.delete(SPENT, key)
    store.commit(transaction.writes)
