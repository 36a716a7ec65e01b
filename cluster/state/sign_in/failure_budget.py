"""A limit on the failures of sign-ins that begin without a password, for each application and hour, across all users.

A lockout limits the guesses for one user. An attacker who tries a thousand names has a thousand times as many, and
would find a right code about once a day.

When an application's budget is used up, its codes are not examined for the rest of the hour, except from IP addresses
where the user signed in recently. Passkeys, and sign-ins that begin with a password, have no budget.

One name counts only a few times, since the lockout limits its guesses. So a single client that keeps retrying, such as
that of a disabled user, keeps nobody else out. A name without a user has the same share, so none can be told apart.
"""

from collections.abc import Iterator
from contextlib import suppress
from hashlib import blake2b
from ipaddress import IPv6Address
from typing import Final

import msgspec

from cluster.state.challenges.records import HOUR_MS, PORTAL_APPLICATION
from cluster.state.core import features
from cluster.state.core.context import Context, Reads, command_version_of
from cluster.state.core.records import Role
from cluster.state.core.results import Event
from cluster.state.core.store import REQUEST_KEY, SINGLE, Transaction
from cluster.state.sign_in.real_addresses import is_real_address
from cluster.state.sign_in.records import BUDGET_SHARES, BUDGET_SHARES_MAX, FAILURE_BUDGETS, RECENT_ADDRESSES

APPLICATIONS_MAX: Final = 1_000  # in an hour; further ones share one budget
NAME_SHARE: Final = 5  # the failures of one name that count toward one budget
ADDRESSES_KEPT: Final = 8  # of a user
RECENT_DAYS: Final = 30
_SHARES_DROPPED_MAX: Final = 64  # by one command
_DAY_MS: Final = 24 * HOUR_MS
_HOUR_BYTES: Final = 4
_DAY_BYTES: Final = 3
_DIGEST_BYTES: Final = 8


def is_refused(reads: Reads, key: bytes, application: str, address: str, context: Context) -> bool:
    """Whether this user's attempt is refused without being examined. `key` is the encoded user id."""
    budget = context.rules.failure_budget_hour
    if not budget:
        return False
    failure_count = reads.read(FAILURE_BUDGETS, _budget_key(reads, application, context)) or 0
    if failure_count < budget:
        return False
    return not is_familiar(reads, key, address, context.now_ms)


def is_familiar(reads: Reads, key: bytes, address: str, now_ms: int) -> bool:
    """Whether the user has signed in from this address recently."""
    place = _network_of(address, command_version_of(reads))
    digests = _digest(address), _digest(place)  # earlier versions stored the first
    oldest_day = now_ms // _DAY_MS - RECENT_DAYS
    for entry in reads.read(RECENT_ADDRESSES, key) or ():  # a digest, followed by a day
        if entry.startswith(digests) and int.from_bytes(entry[_DIGEST_BYTES:], "big") >= oldest_day:
            return True
    return False


def count_failure(transaction: Transaction, application: str, name: str, context: Context) -> tuple[Event, ...]:
    """Count a failure of a name, which need not be a user's. Returns an event if it uses up the budget."""
    if not context.rules.failure_budget_hour:
        return ()
    key = _budget_key(transaction, application, context)
    failure_count = transaction.read(FAILURE_BUDGETS, key) or 0
    if context.command_version >= features.COUNTED_GUESSES:
        # What a used-up budget refuses is no guess, and must not use up a budget that an operator then raises.
        is_used_up = failure_count >= context.rules.failure_budget_hour
        if is_used_up or not _take_from_share(transaction, key, name, context):
            return ()
    if not failure_count:  # a new budget begins, so drop those of other hours
        for earlier in transaction.keys(FAILURE_BUDGETS):
            if earlier[:_HOUR_BYTES] != key[:_HOUR_BYTES]:
                transaction.delete(FAILURE_BUDGETS, earlier)
    transaction.write(FAILURE_BUDGETS, key, failure_count + 1)
    if failure_count + 1 != context.rules.failure_budget_hour:
        return ()
    return (context.change_event("failure_budget_exhausted", key[_HOUR_BYTES:].decode()),)


def _take_from_share(transaction: Transaction, budget_key: bytes, name: str, context: Context) -> bool:
    """Count a failure toward the name's share of a budget. Returns False if that share is used up."""
    hour = budget_key[:_HOUR_BYTES]
    for oldest in transaction.keys_before(BUDGET_SHARES)[:_SHARES_DROPPED_MAX]:
        if not oldest.startswith(hour):
            transaction.delete(BUDGET_SHARES, oldest)

    request_key = transaction.read(REQUEST_KEY, SINGLE)
    assert request_key is not None, "every state has one"
    # The digest is keyed, since a name may be a password that was typed into the wrong field.
    text = msgspec.msgpack.encode((budget_key, name))
    digest = blake2b(text, key=request_key.key, person=b"budget share", digest_size=_DIGEST_BYTES).digest()
    key = hour + digest
    failure_count = transaction.read(BUDGET_SHARES, key) or 0
    if failure_count and failure_count >= min(NAME_SHARE, context.rules.failure_budget_hour - 1):
        return False
    if failure_count or transaction.count(BUDGET_SHARES) < BUDGET_SHARES_MAX:
        transaction.write(BUDGET_SHARES, key, failure_count + 1)
    return True


def note_address(transaction: Transaction, key: bytes, address: str, context: Context) -> None:
    """Remember that the user was accepted from this address. It writes once a day for each address."""
    if not address or not (context.rules.failure_budget_hour or context.command_version >= features.FAMILIAR_ADDRESSES):
        return
    digest = _digest(_network_of(address, context.command_version))
    latest = digest + (context.now_ms // _DAY_MS).to_bytes(_DAY_BYTES, "big")
    known = transaction.read(RECENT_ADDRESSES, key) or ()
    if latest not in known and is_real_address(address):
        others = (each for each in known if not each.startswith(digest))
        transaction.write(RECENT_ADDRESSES, key, (*others, latest)[-ADDRESSES_KEPT:])


def note_browser(transaction: Transaction, key: bytes, context: Context) -> None:
    """Remember the address of a browser whose sign-in is completed by something other than a second factor."""
    if context.command_version >= features.FAMILIAR_ADDRESSES:
        note_address(transaction, key, context.access.user_address, context)


def list_failures(reads: Reads, now_ms: int) -> Iterator[tuple[str, int]]:
    """Each application that has failures in the present hour, and their number."""
    hour = _hour_prefix(now_ms)
    for key in reads.keys(FAILURE_BUDGETS):
        if key.startswith(hour):
            yield key[_HOUR_BYTES:].decode(), reads.read(FAILURE_BUDGETS, key) or 0


def list_used_up(reads: Reads, budget: int, now_ms: int) -> Iterator[tuple[str, int]]:
    """Each application whose budget is used up until `end_ms`, and its failures. `budget` is the setting."""
    return ((application, count) for application, count in list_failures(reads, now_ms) if 0 < budget <= count)


def end_ms(now_ms: int) -> int:
    """When the present budgets end, and new ones begin."""
    return (now_ms // HOUR_MS + 1) * HOUR_MS


def _budget_key(reads: Reads, application: str, context: Context) -> bytes:
    """The key of the budget. A portal or a console gets no further budget by naming another application."""
    if context.roles.isdisjoint({Role.FRONTEND, Role.PROGRAM}):
        is_console = Role.CONSOLE in context.roles and (Role.PORTAL not in context.roles or application == "console")
        application = "console" if is_console else PORTAL_APPLICATION
    hour = _hour_prefix(context.now_ms)
    key = hour + application.encode()
    if reads.read_packed(FAILURE_BUDGETS, key) is not None:
        return key
    budget_keys = reads.keys(FAILURE_BUDGETS)
    return hour if len(budget_keys) >= APPLICATIONS_MAX and budget_keys[0].startswith(hour) else key


def _hour_prefix(now_ms: int) -> bytes:
    return (now_ms // HOUR_MS).to_bytes(_HOUR_BYTES, "big")


def _network_of(address: str, command_version: int) -> str:
    """The /64 network of an IPv6 address, within which a device changes its address daily. Other addresses stay."""
    if ":" in address and command_version >= features.FAMILIAR_NETWORKS:
        with suppress(ValueError):
            network = int(IPv6Address(address)) >> 64
            if network >> 56:  # in ::/8, an address may stand for any IPv4 address, as behind NAT64
                return f"{network:x}/64"
    return address


def _digest(address: str) -> bytes:
    return blake2b(address.encode(), digest_size=_DIGEST_BYTES).digest()
