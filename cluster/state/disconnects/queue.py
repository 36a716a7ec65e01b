"""The queue of disconnects. Any server of an application takes them, since only those have its secret or key.

Taking a message postpones it by TAKEN_MS. So if that server fails, another one takes the message afterward.
"""

from collections.abc import Iterator
from hashlib import blake2b
from itertools import islice, takewhile
from typing import Any, Final, Protocol

from msgspec.structs import replace

from cluster.state.core.context import Context
from cluster.state.core.results import Event
from cluster.state.core.store import Table, Transaction
from cluster.state.disconnects import signed_in
from cluster.state.disconnects.records import DISCONNECTS, DONE, SIGNED_IN, Disconnect, Progress, SignedIn, name_term
from cluster.state.members.trials import trial_of

TAKEN_MS: Final = 20_000
TAKEN_MAX: Final = 16  # of one application, by one command
RETRY_MS, RETRY_MS_MAX = 2_000, 300_000
GIVEN_UP_MS: Final = 24 * 3_600_000
ATTEMPTS_UNTIL_ALERT: Final = 6  # over a minute, so that a gateway's short outage causes none
# A client may still be completing a connection that was accepted earlier. So each disconnect is sent once more.
REPEATED_MS: Final = 60_000
SIGN_OUTS_MAX: Final = 100_000  # no sign-out joins a longer queue


class InOrder(Protocol):
    """The state, or a transaction."""

    def keys_from(self, table: Table[Any], key: bytes) -> Iterator[bytes]: ...


def put(transaction: Transaction, user_id: str, one: SignedIn, context: Context) -> None:
    """Queue a disconnect, in place of an earlier one for that name."""
    for earlier in transaction.find_before(DISCONNECTS, name_term(one.application, one.name)):
        transaction.delete(DISCONNECTS, earlier)
    _put(transaction, Disconnect(one.application, one.name, one.places, user_id, context.now_ms), context)


def is_added_to(transaction: Transaction) -> bool:
    """Whether the transaction's command disconnects anybody."""
    written = (transaction.read(DISCONNECTS, key) for table, key in transaction.writes if table == DISCONNECTS.name)
    return any(each is not None and not each.is_sign_out for each in written)


def put_sign_out(transaction: Transaction, user_id: str, application: str, index: bytes, context: Context) -> None:
    """Queue the logout of one session of single sign-on, if the application has got its index and takes logouts."""
    has_room = len(transaction.before(DISCONNECTS)) < SIGN_OUTS_MAX
    for one in signed_in.of(transaction, user_id.encode()).signed_in:
        if has_room and one.application == application and index in one.places:
            _put(transaction, Disconnect(application, one.name, (index,), user_id, context.now_ms, True), context)
            signed_in.forget_place(transaction, user_id.encode(), one, index)


def _put(transaction: Transaction, message: Disconnect, context: Context) -> None:
    """A trial must not end the sessions of the live site. Each message also clears away two that nobody takes."""
    if trial_of(transaction) is None:
        for key in due(transaction, message.application, context.now_ms - GIVEN_UP_MS, 2):
            transaction.delete(DISCONNECTS, key)
        _write(transaction, message, context.now_ms)


def _write(transaction: Transaction, message: Disconnect, due_ms: int) -> None:
    whose = blake2b(message.name, key=message.places[0] if message.is_sign_out else b"", digest_size=16).digest()
    transaction.write(DISCONNECTS, _start(message.application, due_ms) + whose, message)


def _start(application: str, due_ms: int) -> bytes:
    return application.encode() + b"\0" + max(0, due_ms).to_bytes(8, "big")


def due(reads: InOrder, application: str, now_ms: int, most: int) -> list[bytes]:
    end, keys = _start(application, now_ms + 1), reads.keys_from(DISCONNECTS, _start(application, 0))
    return list(islice(takewhile(lambda key: key < end, keys), most))


def take(transaction: Transaction, application: str, context: Context) -> int:
    """Begin an attempt with the messages that are due, and return their number."""
    keys = due(transaction, application, context.now_ms, TAKEN_MAX)
    for key in keys:
        if (message := transaction.read(DISCONNECTS, key)) is not None:
            transaction.delete(DISCONNECTS, key)
            if context.now_ms < message.created_ms + GIVEN_UP_MS:
                _write(transaction, replace(message, taken_by=context.request_id), context.now_ms + TAKEN_MS)
    return len(keys)


def finish(transaction: Transaction, key: bytes, answer: Progress, context: Context) -> list[Event]:
    """Record an answer. It is ignored if the message was taken again or dropped meanwhile."""
    message = transaction.read(DISCONNECTS, key)
    if message is None or not message.taken_by or not signed_in.is_callers(message.application, context):
        return []
    transaction.delete(DISCONNECTS, key)
    message = replace(message, attempts=message.attempts + 1, taken_by="")
    if answer is Progress.NO_ANSWER and not message.is_repetition:
        pause_ms = min(RETRY_MS << min(message.attempts - 1, 8), RETRY_MS_MAX)
        _write(transaction, message, context.now_ms + pause_ms)
    if message.is_sign_out:
        return []
    if answer in DONE and not message.is_repetition:
        _write(transaction, replace(message, is_repetition=True), context.now_ms + REPEATED_MS)
    return _record(transaction, message, answer, context)


def _record(transaction: Transaction, message: Disconnect, answer: Progress, context: Context) -> list[Event]:
    """Write the receipt. A deleted user has only the event."""
    user_id, before = message.user_id, Progress.ENDED
    for key in (*transaction.find_before(SIGNED_IN, name_term(message.application, message.name)), user_id.encode()):
        for one in signed_in.of(transaction, key).signed_in:
            if (one.application, one.name) == (message.application, message.name) and one.progress > Progress.HELD:
                user_id, before = key.decode(), one.progress
                if not message.is_repetition or answer is Progress.ENDED:
                    signed_in.advance(transaction, key, one, answer, context)
    if message.is_repetition:
        is_news = answer is Progress.ENDED and before is not Progress.ENDED
    else:
        is_news = answer is not Progress.NO_ANSWER or message.attempts == ATTEMPTS_UNTIL_ALERT
    event = context.change("user_disconnected" if answer in DONE else "disconnect_failed", answer.name.lower(), user_id)
    return [replace(event, application=message.application)] * is_news
