"""One run of the directory connector: read the directory, compare it with the cluster, and change the cluster."""

import asyncio
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial

import msgspec

from connectors.directory.approval import Losses, Waiting, departures_allowed, required_approval
from connectors.directory.attributes import find_hidden_attribute, missing_attributes
from connectors.directory.cluster import all_known, apply, list_known_users_among
from connectors.directory.comparing import Comparing
from connectors.directory.configuration import Configuration
from connectors.directory.connection import Connection, read_from_any
from connectors.directory.disconnects import DisconnectAllowance
from connectors.directory.group_names import publish_names
from connectors.directory.lockout_policy import read_policy
from connectors.directory.phone_order import with_phone_order
from connectors.directory.plan import Action, Change, only_disabling, plan, replaced_users, with_successions
from connectors.directory.reading import (
    Reader,
    Selection,
    can_read_changes,
    check_ids,
    hides_changes,
    reader_of_items,
)
from connectors.directory.rule_groups import count_misses, follow_groups
from connectors.directory.run_state import (
    ERROR_MAX,
    Memory,
    is_full,
    options_digest,
    pack_memory,
    pause_s,
    some_of,
    unpack_memory,
)
from connectors.directory.unmatched import watch_accounts
from connectors.directory.users import Problem, Trouble
from connectors.errors import DirectoryRefused
from connectors.lease import run_under_lease
from connectors.pace import Pace
from watchword.client import Client
from watchword.errors import WatchwordError
from watchword.v1.people_pb2 import HeldLease, LockoutPolicy

DAY_MS = 86_400_000
PROGRESS_EVERY_S = 5.0  # how often a long run records its progress

Progress = Callable[[int, int], None]


@dataclass(frozen=True, slots=True)
class Comparison:
    """The changes to apply. `people` counts the users that were read. The next run reads changes from `mark` on."""

    changes: tuple[Change, ...]
    problems: tuple[Problem, ...]
    people: int
    allowed: int
    full: bool
    mark: str = ""
    waiting: Waiting | None = None  # set if an approval is needed
    put_off: int = 0  # the number of changes that wait for the approval while the others are applied
    policy: LockoutPolicy | None = None  # only a full comparison reads it
    own_user: str = ""  # the user whose entry has the distinguished name in `bind_name`
    known: int = 0  # how many users the cluster had from this connector before the changes
    texts_elsewhere: int = 0  # as in `Comparing`
    refusal: DirectoryRefused | None = None  # set if only the disabled accounts may be followed

    @property
    def departures(self) -> tuple[str, ...]:
        return tuple(change.id for change in self.changes if change.departs)

    @property
    def losses(self) -> Losses:
        return Losses(self.departures, [change.id for change in self.changes for _ in range(change.phones_removed)])

    @property
    def disabled_accounts(self) -> tuple[Change, ...]:
        return tuple(change for change in self.changes if change.is_account_disabled)

    @property
    def replaced(self) -> int:
        """How many users would lose their tokens, since their entries have new ids."""
        return sum(each.trouble is Trouble.NEW_ID for each in self.problems)


def now_ms() -> int:
    return time.time_ns() // 1_000_000


async def compare(
    client: Client, configuration: Configuration, memory: Memory, *, full: bool, by_names: bool = False
) -> Comparison:
    """Compare the directory with the cluster. Unless `full`, read only the changes since the last run, if possible.

    `by_names` is passed to `plan`.

    Raises:
        DirectoryUnavailable: no server answers.
        DirectoryRefused: the configuration is wrong, or selects no users. That never means that all users have left.
    """
    configuration = await with_phone_order(client, configuration)
    options = configuration.options
    if full:
        configuration.access.servers.reset()
    since = memory.mark if not full and can_read_changes(options) else None
    read = partial(_read, configuration, since, have_worked=memory.options == options_digest(options))
    reader, mark, found, examined, policy = await read_from_any(configuration.access, read, Pace(client))
    problems = [*reader.problems] if examined is None else []
    if reader.possible or hides_changes(options, found):
        mark = ""  # the next run compares all users
    if examined is not None and not examined and memory.waiting is None:
        return Comparison((), (), 0, 0, full=False, mark=mark, known=memory.known)
    if examined is None:
        check_ids(found)
    planner = partial(
        plan,
        now_ms=now_ms(),
        remove_after_ms=options.remove_after_days * DAY_MS,
        examined=examined,
        by_names=by_names,
    )
    # These steps run in a thread, so that the lease can be renewed meanwhile.
    comparing = await asyncio.to_thread(
        Comparing, found, reader.possible, options.attributes, examined, planner, options.directory.bind_name
    )
    # Removals that wait for an approval are of users whose entries have not changed.
    asks_all = examined is None or memory.waiting is not None or not memory.known
    ask = all_known if asks_all else partial(list_known_users_among, ids=comparing.ids, names=comparing.names)
    async for page in ask(client, options.lease):
        await asyncio.to_thread(comparing.add, page)
    changes = await asyncio.to_thread(comparing.finish)
    if any(each.action is Action.ADD or each.former_user_id for each in changes):
        changes = with_successions(changes, await client.list_unmatched_leavers(), by_names=by_names)
    if examined is None and not comparing.people and not comparing.undecided and comparing.present:
        raise DirectoryRefused(
            "the items select no users in the directory, so nothing is changed",
            advice="correct the items, or the account's permissions",
        )
    known = comparing.known if asks_all else memory.known
    allowed = departures_allowed(options.departures_max, known)
    refusal = None
    if examined is None:
        refusal = await asyncio.to_thread(find_hidden_attribute, found, options.attributes, changes, allowed)
        problems += await asyncio.to_thread(missing_attributes, found, options.attributes)
    problems += (*replaced_users(changes), *comparing.problems)
    compared = Comparison(changes, tuple(problems), comparing.people, allowed, examined is None, mark, policy=policy)
    return replace(
        compared, own_user=comparing.own_user, known=known, texts_elsewhere=comparing.texts_elsewhere, refusal=refusal
    )


async def _read(
    configuration: Configuration, since: str | None, connection: Connection, *, have_worked: bool
) -> tuple[Reader, str, Selection, frozenset[str] | None, LockoutPolicy | None]:
    """The reader, the new mark, the selected entries, the ids of the changed ones (None: all), and the policy."""
    reader = await reader_of_items(connection, configuration, have_worked=have_worked)
    mark = await reader.mark()
    if since is not None and not reader.missing:
        # If this is refused, for example because there are too many changes, all users are read instead.
        with suppress(DirectoryRefused):
            if (newer := await reader.newer(since)) is not None:
                changed = await reader.read_changed_entries(newer)
                return reader, mark, changed.found, changed.examined, None
    found = await reader.all_entries()
    return reader, mark, found, None, await read_policy(connection, reader, found)


async def plan_full_run(client: Client, configuration: Configuration, *, by_names: bool = False) -> Comparison:
    """What a full run would do now. `waiting` is set if it would need an approval."""
    connector = await client.get_connector(configuration.options.lease)
    memory = unpack_memory(connector.memory if connector else b"")
    compared = await compare(client, configuration, memory, full=True, by_names=by_names)
    if compared.refusal:
        raise compared.refusal
    waiting = required_approval(compared.losses, compared.allowed, None, "", now_ms())
    put_off = _without_late(compared, waiting).put_off if waiting else 0
    return replace(compared, waiting=waiting, put_off=put_off)


def _without_late(compared: Comparison, waiting: Waiting) -> Comparison:
    """Let only overdue removals wait for the approval, if the other changes are within the limit.

    Otherwise, if many users left a month ago, their removal today would delay all other changes.
    """
    now = tuple(change for change in compared.changes if not change.late)
    if max(map(len, replace(compared, changes=now).losses)) > compared.allowed:
        return replace(compared, waiting=waiting)
    # The cluster knows when these users left, so every comparison finds them again, not only a full one.
    waiting = msgspec.structs.replace(waiting, full=False)
    return replace(compared, changes=now, waiting=waiting, put_off=len(compared.changes) - len(now))


class Run:
    """One run under a lease. It records its progress and result in the cluster."""

    def __init__(self, client: Client, configuration: Configuration, lease: HeldLease, progress: Progress) -> None:
        self._client = client
        self._configuration = configuration
        self._lease = lease
        self._progress = progress
        self._recorded_s = 0.0
        self._groups_mark = ""

    async def run(self, *, full: bool, by_names: bool = False) -> Comparison:
        """Compare, and apply the changes. Errors of either step are recorded, and raised."""
        self._configuration = await with_phone_order(self._client, self._configuration)
        options = self._configuration.options
        connector = await self._client.get_connector(options.lease)
        memory = unpack_memory(connector.memory if connector else b"")
        approved = connector.approved if connector else ""
        requested_ms = connector.requested_ms if connector else 0
        full = full or requested_ms != memory.requested_ms
        last_ms = memory.full_ms if memory.error else memory.begun_ms
        memory = msgspec.structs.replace(memory, begun_ms=now_ms(), requested_ms=requested_ms)
        disconnects = DisconnectAllowance(self._client, self._lease, options, memory.people)
        try:
            # Groups are followed even if the rest fails or waits.
            full = full or by_names or is_full(memory, options, memory.begun_ms)
            since = "" if full else memory.groups_mark
            missing, self._groups_mark = await follow_groups(
                self._client, self._configuration, self._lease, by_names=by_names, full=full, since=since
            )
            await disconnects.settle()
            full = full or bool(missing)
            compared = await compare(self._client, self._configuration, memory, full=full, by_names=by_names)
            await self._disable_accounts(compared, disconnects)
            if compared.refusal:
                raise compared.refusal
            await publish_names(self._client, self._configuration, self._lease, 0 if full else last_ms)
            earlier = memory.waiting
            if by_names and earlier is not None and earlier.run != approved:
                earlier = None  # an approval of that run would also remove the users whom this one keeps
            waiting = required_approval(
                compared.losses, compared.allowed, earlier, approved, memory.begun_ms, full=compared.full
            )
            losing = (each.user_id for each in compared.changes if each.departs or each.phones_removed)
            leaving = some_of(losing) if waiting else ()
            memory = msgspec.structs.replace(memory, leaving=leaving, replaced=compared.replaced if waiting else 0)
            if waiting is not None:
                compared = _without_late(compared, waiting)
                if not compared.put_off:
                    unread = await watch_accounts(self._client, self._configuration, self._lease)
                    memory = memory.with_problems(tuple(unread), anew=False)
                    await self._report_policy(compared)
                    await self._remember(msgspec.structs.replace(memory, waiting=waiting, error="", refusals=0))
                    return compared
            refused = await self._apply(compared.changes, memory, full=compared.full)
            if compared.changes:
                await disconnects.settle()
            # Afterward, since most unmatched users of a first run have been adopted by then.
            refused += await watch_accounts(self._client, self._configuration, self._lease, by_names=by_names)
            await self._report_policy(compared)  # afterward, since it covers only the users who exist
            if compared.people:  # otherwise the account may have lost the right to read any group
                await count_misses(self._client, self._lease, missing)
        except WatchwordError as error:
            refusals = memory.refusals + 1 if isinstance(error, DirectoryRefused) else 0
            await self._remember(msgspec.structs.replace(memory, error=str(error)[:ERROR_MAX], refusals=refusals))
            raise
        compared = replace(compared, problems=(*compared.problems, *refused))
        await self._remember(self._update_memory(memory, compared))
        return compared

    async def _disable_accounts(self, compared: Comparison, disconnects: DisconnectAllowance) -> None:
        """Disable the users of disabled accounts, even if the rest of the run waits or fails.

        That is easily undone. Their disconnects are not, so those wait for an approval if the accounts are many.
        """

        async def ignore_progress(_done: int) -> None:
            pass

        changes = [only_disabling(change) for change in compared.disabled_accounts]
        are_many = len(changes) > compared.allowed
        await apply(self._client, self._lease, changes, ignore_progress, holds_disconnects=are_many)
        if are_many:
            await disconnects.settle()

    async def _apply(self, changes: tuple[Change, ...], memory: Memory, *, full: bool) -> list[Problem]:
        async def progress(before: int, done: int) -> None:
            done += before
            self._progress(done, len(changes))
            if time.monotonic() - self._recorded_s > PROGRESS_EVERY_S:
                self._recorded_s = time.monotonic()
                await self._remember(msgspec.structs.replace(memory, done=done, changes=len(changes), error=""))

        first = [each for each in changes if each.action is not Action.ADD]
        refused = await apply(self._client, self._lease, first, partial(progress, 0))
        added = [each for each in changes if each.action is Action.ADD]
        # An account may be newer than the groups that were read, or its name may have been another user's until now.
        moved = [each for each in first if each.former_user_id or each.former_id]
        if added or moved:
            new_users = [each.user_id for each in added]
            names = [*new_users, *(name for each in moved for name in (each.user_id, each.former_user_id))]
            _, self._groups_mark = await follow_groups(
                self._client, self._configuration, self._lease, new_users, reassigned=names, full=full
            )
        return refused + await apply(self._client, self._lease, added, partial(progress, len(first)))

    async def _report_policy(self, compared: Comparison) -> None:
        if compared.full:
            await self._client.report_lockout_policy(self._lease, compared.policy)

    def _update_memory(self, memory: Memory, compared: Comparison) -> Memory:
        actions = Counter(each.action for each in compared.changes)
        # Any refusal may be that of a new user. A number that is too low only asks for an approval sooner.
        refused = sum(each.trouble is Trouble.REFUSED for each in compared.problems)
        memory = msgspec.structs.replace(
            memory,
            options=options_digest(self._configuration.options),
            mark=compared.mark,
            known=max(0, compared.known + max(0, actions[Action.ADD] - refused) - actions[Action.REMOVE]),
            ended_ms=now_ms(),
            done=len(compared.changes),
            changes=len(compared.changes),
            waiting=compared.waiting,
            error="",
            refusals=0,
        )
        if compared.full:
            memory = msgspec.structs.replace(
                memory,
                full_ms=memory.begun_ms,
                people=compared.people,
                own_user=compared.own_user,
                texts_elsewhere=compared.texts_elsewhere,
            )
        return memory.with_problems(compared.problems, anew=compared.full)

    async def _remember(self, memory: Memory) -> None:
        memory = memory.with_failed_servers(self._configuration.access.servers.problems)
        pause = pause_s(memory, self._configuration.options)
        memory = msgspec.structs.replace(memory, pause_s=pause, groups_mark=self._groups_mark)
        await self._client.put_connector(self._lease, pack_memory(memory))


async def synchronise(
    client: Client, configuration: Configuration, progress: Progress, *, full: bool, by_names: bool = False
) -> Comparison:
    """Perform one run. Raises FailedPrecondition (LEASE_HELD) if another run is in progress."""

    async def work(lease: HeldLease) -> Comparison:
        return await Run(client, configuration, lease, progress).run(full=full, by_names=by_names)

    return await run_under_lease(client, configuration.options.lease, work)
