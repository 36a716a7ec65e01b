"""What an old site stores besides tokens: users' details, sign-ins, addresses and sessions, and a full journal."""

import hashlib
import os
import shutil
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Final

from bench.population import LEASE, entry_id, entry_values, populated, token_id, user_id
from cluster.node.configuration.options import SnapshotOptions
from cluster.node.directory import journal_directory
from cluster.raft.entries import pack_groups
from cluster.raft.messages import Group
from cluster.state.apply import Record, State
from cluster.state.browsers.records import FINISHED, FINISHED_KEPT, WEB_SESSIONS, Factor, WebSession, WebSessions
from cluster.state.core.codec import pack, pack_group
from cluster.state.core.records import AccessContext
from cluster.state.core.results import Reason
from cluster.state.sessions.records import Proof
from cluster.state.sign_in.commands import Verify
from cluster.state.sign_in.records import ATTEMPTS, ATTEMPTS_KEPT, RECENT_ADDRESSES, Attempt, PinHash
from cluster.state.users.records import USER_DETAILS, Method, UserDetails
from datastore.datafile import Identity
from datastore.files import RealFiles
from datastore.journal import Journal, JournalEntry
from datastore.keys import KeyRing

HOUR_MS: Final = 3_600_000
DAY_MS: Final = 24 * HOUR_MS
ADDRESSES: Final = 4  # of each user
CLIENT: Final = "service/radius"


def with_real_users(first: State, users: int, pin: PinHash | None = None) -> State:
    further = (each for number in range(users) for each in records_of(number, first.position.stamp_ms))
    return populated(first, users, pin, further)


def records_of(number: int, now_ms: int) -> Iterator[Record]:
    """A user who is synchronized, has signed in for some days from several addresses, and has a web session."""
    key, entry = user_id(number).encode(), entry_values(number)
    noise = hashlib.sha512(key).digest()
    details = UserDetails(
        phone=entry["mobile"],
        mail=entry["mail"],
        language=entry["preferredLanguage"],
        method=Method.OATH_TOKEN,
        source=LEASE,
        source_id=entry_id(number),
        display_name=entry["cn"],
        added_groups=(f"department {number % 40}",),
        given_name=entry["givenName"],
        family_name=entry["sn"],
    )
    addresses = [f"198.18.{noise[each]}.{noise[-each]}" for each in range(1, ADDRESSES + 1)]
    attempts = [
        Attempt(now_ms - each * DAY_MS, Reason.ACCEPTED, token_id(number), CLIENT, "VPN", addresses[each % ADDRESSES])
        for each in range(ATTEMPTS_KEPT, 0, -1)
    ]
    parts, today = [noise[start : start + 8] for start in range(0, 64, 8)], (now_ms // DAY_MS).to_bytes(3)
    session = WebSession(
        digest=noise[:32],
        seed=noise[32:],
        name="Firefox (Windows)",
        directory_id=entry_id(number),
        password_ms=now_ms - 30 * DAY_MS,
        has_password=True,
        factors=(Factor(Proof.CODE, token_id(number)),),
        signed_in_ms=now_ms,
        opened_ms=now_ms,
        until_ms=now_ms + 8 * HOUR_MS,
        applications=("wiki", "mail", "tickets"),
    )
    yield USER_DETAILS.name, key, USER_DETAILS.encode(details)
    yield ATTEMPTS.name, key, ATTEMPTS.encode(attempts)
    yield RECENT_ADDRESSES.name, key, RECENT_ADDRESSES.encode(tuple(each + today for each in parts[:ADDRESSES]))
    yield FINISHED.name, key, FINISHED.encode(tuple(parts[-FINISHED_KEPT:]))
    yield WEB_SESSIONS.name, key, WEB_SESSIONS.encode(WebSessions((session,), now_ms))


def _sign_in(state: State) -> tuple[bytes, int]:
    """The log entry of one VPN sign-in, and how many of them fill the journal's default tail."""
    command = pack(
        Verify(user_id(0), "123456", application="VPN", address="198.18.100.100"),
        request_id="0" * 32,
        client=f"watchword://{state.identity.cluster_id}/{CLIENT}",
        access=AccessContext("vpn", "198.18.100.100", password=True),
    )
    at_ms = state.position.stamp_ms
    entry = pack_groups(at_ms, [Group(bytes(16), pack_group([command], at_ms))])
    return entry, SnapshotOptions().tail_bytes // len(entry)


def after_tail(state: State) -> State:
    """The same records, so much later in the log that `write_tail` has room before them."""
    return State.load(replace(state.position, index=state.position.index + _sign_in(state)[1]), state.records())


def write_tail(node: Path, state: State, identity: Identity, member_id: str, keys: KeyRing) -> None:
    """Give a new node a journal with a full tail. Its data file comes after these entries, so none is applied."""
    (entry, count), at, folder = _sign_in(state), state.position, journal_directory(node)
    shutil.rmtree(folder)
    base = at.index - count
    with closing(Journal.create(RealFiles(), folder, identity, member_id, keys, os.urandom, base, at.term)) as journal:
        for index in range(base + 1, at.index + 1):
            journal.append(JournalEntry(entry, index, at.term))
            if index % 10_000 == 0:
                journal.sync()
        journal.sync()
