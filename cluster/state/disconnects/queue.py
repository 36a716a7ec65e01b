"""The queue of disconnects. Any server of an application takes them, since only those have its secret or key.

Taking a message postpones it by TAKEN_MS. So if that server fails, another one takes the message afterward.
"""

from collections.abc import Iterator
from hashlib import blake2b
from itertools import islice, takewhile
from typing import Any, Final, Protocol

from msgspec.structs import replace

from cluster.state.core import features
from cluster.state.core.context import Context
from cluster.state.core.results import Event
from cluster.state.core.store import Table, Transaction
from cluster.state.disconnects import signed_in
from cluster.state.disconnects.records import (
    ANSWERS,
    DISCONNECTS,
    DONE,
    HOLDS,
    MESSAGE_PLACES_MAX,
    SIGNED_IN,
    Disconnect,
    Progress,
    SignedIn,
    UserSignedIn,
    name_term,
    read_signed_in,
)
from cluster.state.members.trials import trial_of

TAKEN_MS: Final = 20_000
TAKEN_MAX: Final = 16  # of one application, by one command
RETRY_MS = 2_000
RETRY_MS_MAX = 300_000
GIVEN_UP_MS: Final = 24 * 3_600_000
ATTEMPTS_UNTIL_ALERT: Final = 6  # over a minute, so that a gateway's short outage causes none
# A client may still be completing a connection that was accepted earlier. So each disconnect is sent once more.
REPEATED_MS: Final = 60_000
SIGN_OUTS_MAX: Final = 100_000  # no sign-out joins a longer queue
_ENDED: Final = frozenset({Progress.ENDED, Progress.PARTLY_ENDED})


class InOrder(Protocol):
    """The state, or a transaction."""

    def keys_from(self, table: Table[Any], key: bytes) -> Iterator[bytes]: ...


def put(
    transaction: Transaction,
    key: bytes,
    own: UserSignedIn,
    one: SignedIn,
    context: Context,
    *,
    is_departure: bool = False,
) -> None:
    """Queue a disconnect for one of a user's names. It takes over from an earlier one for that name."""
    is_exact = context.command_version >= features.EXACT_DISCONNECTS
    is_incomplete = is_exact and signed_in.is_incomplete(own, one)
    has_indexes = _has_indexes(one, context)
    one = signed_in.retire_standing(transaction, key, one)
    message = Disconnect(
        one.application,
        one.name,
        one.places,
        key.decode(),
        context.now_ms,
        is_incomplete=is_incomplete,
        is_departure=is_departure,
    )
    if is_exact and signed_in.is_shared(transaction, key, one):
        _put_sign_outs(
            transaction, key.decode(), one, one.places if has_indexes else (), context, is_departure=is_departure
        )
        _put(transaction, replace(message, is_withheld=True), context)
        one = signed_in.note_cause(transaction, key, one, is_departure=is_departure)
        signed_in.advance(transaction, key, one, Progress.SHARED_NAME, context)
        return
    for place in transaction.find_before(DISCONNECTS, name_term(one.application, one.name)):
        if is_exact and (earlier := transaction.read(DISCONNECTS, place)) and not earlier.is_repetition:
            places = tuple(dict.fromkeys((*message.places, *earlier.places)))[:MESSAGE_PLACES_MAX]
            message = replace(message, places=places, is_incomplete=is_incomplete or earlier.is_incomplete)
            message = replace(message, is_departure=message.is_departure and earlier.is_departure)
        transaction.delete(DISCONNECTS, place)
    _put(transaction, message, context)
    one = signed_in.note_cause(transaction, key, one, is_departure=message.is_departure)
    signed_in.advance(transaction, key, one, Progress.QUEUED, context)


def cancel_departures(transaction: Transaction, key: bytes, context: Context) -> None:
    """Cancel the disconnects of a user who is permitted again. The receipt of one that has succeeded stays."""
    for one in read_signed_in(transaction, key).signed_in:
        if one.is_departure and signed_in.is_permitted(transaction, one.application, key, context.now_ms):
            for place in transaction.find_before(DISCONNECTS, name_term(one.application, one.name)):
                if (message := transaction.read(DISCONNECTS, place)) and _is_undone(transaction, message, context):
                    transaction.delete(DISCONNECTS, place)
            returned = signed_in.note_cause(transaction, key, one, is_departure=False)
            if one.progress not in DONE:
                signed_in.advance(transaction, key, returned, Progress.NONE, context)


def _is_undone(transaction: Transaction, message: Disconnect, context: Context) -> bool:
    """Whether the message has no cause any longer. If it may be for several users, that must hold for all."""
    users = [key for key, _ in _records_of(transaction, message)] if message.is_departure else []
    return bool(users) and all(
        read_signed_in(transaction, key).revoked_ms < message.created_ms
        and signed_in.is_permitted(transaction, message.application, key, context.now_ms)
        for key in users
    )


def _has_indexes(one: SignedIn, context: Context) -> bool:
    """Whether the places are known to be sessions, each of which can be ended by itself, and not gateways."""
    return bool(one.standing) or context.service_of(one.application) == "oidc"


def is_added_to(transaction: Transaction) -> bool:
    """Whether the transaction's command disconnects anybody, at once or after a hold."""
    written = (transaction.read(DISCONNECTS, key) for table, key in transaction.writes if table == DISCONNECTS.name)
    is_held = any(table == HOLDS.name for table, _ in transaction.writes)
    return is_held or any(each is not None and not each.is_sign_out for each in written)


def put_sign_out(transaction: Transaction, user_id: str, application: str, index: bytes, context: Context) -> None:
    """Queue the logout of one session of single sign-on, if the application has got its index and takes logouts."""
    for one in (
        each for each in read_signed_in(transaction, user_id.encode()).signed_in if each.application == application
    ):
        if context.command_version >= features.EXACT_DISCONNECTS:
            if index in one.places or one.may_lack_places:
                _put_sign_outs(transaction, user_id, one, (index,), context)
        elif index in one.places and _put_sign_outs(transaction, user_id, one, (index,), context):
            signed_in.forget_place(transaction, user_id.encode(), one, index)


def put_all_sign_outs(transaction: Transaction, user_id: str, context: Context) -> None:
    """Queue a logout for every index that the user's applications have got, with a session or without."""
    for one in read_signed_in(transaction, key := user_id.encode()).signed_in:
        if _has_indexes(one, context):
            _put_sign_outs(transaction, user_id, one, signed_in.retire_standing(transaction, key, one).places, context)


def _put_sign_outs(
    transaction: Transaction,
    user_id: str,
    one: SignedIn,
    indexes: tuple[bytes, ...],
    context: Context,
    *,
    is_departure: bool = False,
) -> bool:
    """Returns whether the queue has room."""
    has_room = len(transaction.keys_before(DISCONNECTS)) < SIGN_OUTS_MAX
    for index in indexes if has_room else ():
        message = Disconnect(one.application, one.name, (index,), user_id, context.now_ms, is_sign_out=True)
        _put(transaction, replace(message, is_departure=is_departure), context)
    return has_room


def _put(transaction: Transaction, message: Disconnect, context: Context) -> None:
    """A trial must not end the sessions of the live site. Each message also clears away two that nobody takes."""
    if trial_of(transaction) is None:
        for key in list_due(transaction, message.application, context.now_ms - GIVEN_UP_MS, 2):
            transaction.delete(DISCONNECTS, key)
        _write(transaction, message, context.now_ms)


def _write(transaction: Transaction, message: Disconnect, due_ms: int) -> None:
    name = message.name + b"\0" + message.user_id.encode() if message.is_withheld else message.name
    whose = blake2b(name, key=message.places[0] if message.is_sign_out else b"", digest_size=16).digest()
    transaction.write(DISCONNECTS, _start(message.application, due_ms) + whose, message)


def _start(application: str, due_ms: int) -> bytes:
    return application.encode() + b"\0" + max(0, due_ms).to_bytes(8, "big")


def list_due(reads: InOrder, application: str, now_ms: int, most: int) -> list[bytes]:
    end = _start(application, now_ms + 1)
    keys = reads.keys_from(DISCONNECTS, _start(application, 0))
    return list(islice(takewhile(lambda key: key < end, keys), most))


def take(transaction: Transaction, application: str, context: Context) -> tuple[int, list[Event]]:
    """Begin an attempt with the messages that are due. Returns their number, and the events of withheld ones."""
    keys = list_due(transaction, application, context.now_ms, TAKEN_MAX)
    events = []
    for key in keys:
        if (message := transaction.read(DISCONNECTS, key)) is not None:
            transaction.delete(DISCONNECTS, key)
            if _is_undone(transaction, message, context):  # a sweep may not have reached its user yet
                for user, _ in _records_of(transaction, message):
                    cancel_departures(transaction, user, context)
            elif message.is_withheld:
                events.append(_event(message, message.user_id, Progress.SHARED_NAME, context))
            elif context.now_ms < message.created_ms + GIVEN_UP_MS:
                _write(transaction, replace(message, taken_by=context.request_id), context.now_ms + TAKEN_MS)
    return len(keys), events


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
        if answer is Progress.ENDED and context.command_version >= features.EXACT_DISCONNECTS:
            for user, one in _records_of(transaction, message):
                if message.places[0] in one.places:
                    signed_in.forget_place(transaction, user, one, message.places[0], was_full=one.may_lack_places)
        return []
    if answer is Progress.ENDED and (message.is_incomplete or set(message.places) & set(message.spared)):
        answer = Progress.PARTLY_ENDED
    if answer in DONE and not message.is_repetition:
        _write(transaction, replace(message, is_repetition=True), context.now_ms + REPEATED_MS)
    return _record(transaction, message, answer, context)


def _records_of(transaction: Transaction, message: Disconnect) -> Iterator[tuple[bytes, SignedIn]]:
    """The records with the message's name: those of renamed users, and that of the user who now has its `user_id`."""
    renamed = transaction.find_before(SIGNED_IN, name_term(message.application, message.name))
    for key in (*renamed, message.user_id.encode()):
        for one in read_signed_in(transaction, key).signed_in:
            if (one.application, one.name) == (message.application, message.name):
                yield key, one


def _record(transaction: Transaction, message: Disconnect, answer: Progress, context: Context) -> list[Event]:
    """Write the receipt. A deleted user has only the event, and so has one whose name has passed on."""
    user_id = message.user_id
    before = Progress.ENDED
    has_ended = answer in _ENDED
    for key, one in _records_of(transaction, message):
        if one.progress in {Progress.QUEUED, *ANSWERS} and not one.is_passed_on:
            user_id = key.decode()
            before = one.progress
            if not message.is_repetition or answer is Progress.ENDED or (has_ended and before not in _ENDED):
                signed_in.advance(transaction, key, one, answer, context)
    if message.is_repetition:
        is_news = has_ended and before not in _ENDED
    else:
        is_news = answer is not Progress.NO_ANSWER or message.attempts == ATTEMPTS_UNTIL_ALERT
    return [_event(message, user_id, Progress.ENDED if has_ended else answer, context)] if is_news else []


def _event(message: Disconnect, user_id: str, answer: Progress, context: Context) -> Event:
    event = context.change_event(
        "user_disconnected" if answer in DONE else "disconnect_failed", answer.name.lower(), user_id
    )
    return replace(event, application=message.application)
