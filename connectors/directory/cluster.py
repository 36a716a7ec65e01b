"""Reads the users that this connector manages from the cluster, and changes them in batches with pauses."""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import fields
from functools import partial
from itertools import groupby
from typing import Protocol

from cluster.state.rules.group_lists import LIST_PARTS, digest_of_accounts, part_of
from connectors.directory.plan import Action, Change, KnownUser, only_disabling
from connectors.directory.users import NAME_BYTES_MAX, Problem, Trouble, UserDetails
from connectors.pace import Pace, Status
from watchword.client import Client
from watchword.errors import Unavailable, WatchwordError
from watchword.v1 import administration_pb2, people_pb2

PAGE_SIZE = 250
ASKED = 50  # IDs, and as many names, in one call
ACCOUNTS_A_CALL = 1_000  # of a list of all memberships
BATCH = 20  # small, so that sign-ins wait only briefly, and so that even the longest names fit into one call
TRIES = 5
RETRY_S = 2.0
UNREVIEWED = "?"  # differs from every address in a directory, so the comparison sends that address again
PRESENCES = {
    Action.ADD: people_pb2.PRESENCE_UNSPECIFIED,
    Action.CHANGE: people_pb2.PRESENCE_UNSPECIFIED,
    Action.DISABLE: people_pb2.PRESENCE_LEFT,
    Action.REMOVE: people_pb2.PRESENCE_REMOVED,
}


class Cluster(Status, Protocol):
    """The methods of `watchword.client.Client` that `apply` needs."""

    async def put_people(
        self, changes: Sequence[people_pb2.PersonChange], *, lease: people_pb2.HeldLease, holds_disconnects: bool
    ) -> Sequence[WatchwordError | None]: ...


async def all_known(client: Client, source: str) -> AsyncIterator[list[KnownUser]]:
    """All users that a connector manages, page by page, with pauses. `source` is the name of its lease."""
    token = ""
    pace = Pace(client)
    while True:
        began_s = time.monotonic()
        page = await client.list_users(page_size=PAGE_SIZE, page_token=token, source=source)
        yield [*map(to_known_user, page.users)]
        if not (token := page.next_page_token):
            return
        await pace.pause(began_s)


async def list_known_users_among(
    client: Client, source: str, ids: Iterable[str], names: Iterable[str]
) -> AsyncIterator[list[KnownUser]]:
    """As `all_known`, with at least the users who have one of these IDs or names. A user may come more than once."""
    asked = [_askable(ids), _askable(names)]
    pace = Pace(client)
    for start in range(0, most := max(map(len, asked)), ASKED):
        began_s = time.monotonic()
        own_ids, own_names = (each[start : start + ASKED] for each in asked)
        page = await client.list_users(page_size=PAGE_SIZE, source=source, source_ids=own_ids, user_ids=own_names)
        yield [*map(to_known_user, page.users)]
        if start + ASKED < most:
            await pace.pause(began_s)


def _askable(values: Iterable[str]) -> list[str]:
    """The cluster would refuse a longer value, and no user has one."""
    return sorted(each for each in values if 0 < len(each.encode()) <= NAME_BYTES_MAX)


async def stored_memberships(
    client: Client, source: str, expected: Mapping[str, frozenset[str]]
) -> dict[str, frozenset[str]]:
    """The groups that the cluster has for each account. It lists only the parts that are not as `expected`."""
    if len(expected) < ACCOUNTS_A_CALL or len(digests := await client.get_membership_digests(source)) != LIST_PARTS:
        return await client.list_memberships(source)
    parts: list[list[str]] = [[] for _ in range(LIST_PARTS)]
    for name in expected:
        parts[part_of(name)].append(name)
    own = await asyncio.to_thread(lambda: [digest_of_accounts((n, expected[n]) for n in each) for each in parts])
    differing = {part for part in range(LIST_PARTS) if own[part] != digests[part]}
    if len(differing) * ACCOUNTS_A_CALL > len(expected):
        return await client.list_memberships(source)
    stored = {name: expected[name] for part, names in enumerate(parts) if part not in differing for name in names}
    for part in sorted(differing):
        stored |= await client.list_memberships(source, part=part)
    return stored


async def memberships_among(client: Client, source: str, names: Iterable[str]) -> dict[str, frozenset[str]]:
    """Return the stored groups of these accounts."""
    stored = dict[str, frozenset[str]]()
    asked = _askable(names)
    for start in range(0, len(asked), ASKED):
        own = asked[start : start + ASKED]
        stored |= await client.list_memberships(source, user_ids=own)
    return stored


def to_known_user(user: administration_pb2.User) -> KnownUser:
    values = {each.name: getattr(user.person, each.name) for each in fields(UserDetails)}
    values["enabled"] = user.state == administration_pb2.USER_STATE_ENABLED
    values |= dict.fromkeys(values.keys() & user.source.unreviewed, UNREVIEWED)
    return KnownUser(
        user.source.id,
        user.user_id,
        UserDetails(**values),
        frozenset(user.source.overrides),
        user.source.left_ms,
    )


def change_message(change: Change) -> people_pb2.PersonChange:
    given = {
        each.name: value for each in fields(UserDetails) if (value := getattr(change.person, each.name)) is not None
    }
    return people_pb2.PersonChange(
        user_id=change.user_id,
        presence=PRESENCES[change.action],
        person=people_pb2.Person(**given),
        source_id=change.id,
        welcome=change.welcome,
        former_user_id=change.former_user_id,
        former_source_id=change.former_id,
    )


def batches(changes: Sequence[Change]) -> Iterator[Sequence[Change]]:
    """Batches in the order of the changes. Each has one kind of action, since the cluster reorders within a batch."""
    for _, alike in groupby(changes, key=lambda change: change.action):
        found = tuple(alike)
        yield from (found[start : start + BATCH] for start in range(0, len(found), BATCH))


async def _put(
    put_people: Callable[[Sequence[people_pb2.PersonChange]], Awaitable[Sequence[WatchwordError | None]]],
    changes: Sequence[Change],
    sleep: Callable[[float], Awaitable[None]],
) -> Sequence[WatchwordError | None]:
    """Make a batch of changes, with retries if the cluster is unavailable. Repeating a change does no harm."""
    messages = [change_message(change) for change in changes]
    for _ in range(TRIES - 1):
        with suppress(Unavailable):
            return await put_people(messages)
        await sleep(RETRY_S)
    return await put_people(messages)


async def apply(
    cluster: Cluster,
    lease: people_pb2.HeldLease,
    changes: Sequence[Change],
    progress: Callable[[int], Awaitable[None]],
    *,
    holds_disconnects: bool = False,
    monotonic: Callable[[], float] = time.monotonic,
    sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
) -> list[Problem]:
    """Apply the changes. Those that the cluster refuses are returned as problems, and don't stop the others.

    If this is interrupted, the next run compares again and finds the remaining changes.
    """
    put_people = partial(cluster.put_people, lease=lease, holds_disconnects=holds_disconnects)
    problems: list[Problem] = []
    done = 0
    pace = Pace(cluster, monotonic, sleep)
    for batch in batches(changes):
        begun_s = monotonic()
        results = await _put(put_people, batch, sleep)
        refused = [(change, error) for change, error in zip(batch, results, strict=True) if error is not None]
        problems += [Problem(change.user_id, Trouble.REFUSED, error.message) for change, error in refused]
        # A user whose new name is taken keeps the former one, but must not stay enabled for that reason.
        if disabled := [only_disabling(each) for each, _ in refused if each.former_user_id and each.departs]:
            await _put(put_people, disabled, sleep)
        done += len(batch)
        await progress(done)
        if done < len(changes):
            await pace.pause(begun_s)
    return problems
