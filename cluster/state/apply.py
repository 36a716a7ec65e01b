"""Applies log entries to the state. Apply is deterministic and total.

The same entries give the same records, results and running digest on every node, whatever bytes they hold. Bytes that
are not a group or not a command give the result CORRUPT. A defect in a handler gives INTERNAL, and the command changes
nothing.

Two errors end apply:

- NewerCommand: an entry has a command of a later version. Nothing of the entry is applied.
- MemoryError, RecursionError, OSError: a problem of this machine. The state must not be used afterwards.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from copy import copy
from dataclasses import dataclass
from itertools import chain
from typing import Any, Final, Protocol

import msgspec
from msgspec.structs import replace

from cluster.state import event_values
from cluster.state.api_keys import keys as api_keys
from cluster.state.break_in import following as break_in
from cluster.state.challenges import challenge_ends, rate_limits
from cluster.state.clients.records import CONNECTORS, LEASES, ROLES
from cluster.state.core import codec, digest, event_details, features
from cluster.state.core.codec import Envelope
from cluster.state.core.command_registry import CommandRegistry
from cluster.state.core.commands import Barrier, Command, Passkey
from cluster.state.core.context import Context
from cluster.state.core.copy_on_write import FrozenPieces, find_changed_keys, no_pause, sorted_items
from cluster.state.core.errors import DamagedState, NewerCommand, NewerState
from cluster.state.core.names import KEY, MACHINE, SERVICE, STAFF_USER, client_prefix
from cluster.state.core.overlay import Overlay
from cluster.state.core.pseudonyms import Pseudonyms
from cluster.state.core.records import REQUEST_ID_CHARACTERS_MAX, ClusterIdentity, PageAccess, Role
from cluster.state.core.request_memory import CLIENTS, REQUESTS, Generation, RequestMemory, records_of
from cluster.state.core.results import (
    RESULT_CORRUPT,
    RESULT_INTERNAL,
    RESULT_LATE,
    RESULT_OK,
    RESULT_PERMISSION_DENIED,
    RESULT_REQUEST_ID_INVALID,
    RESULT_RESOURCE_EXHAUSTED,
    Code,
    Refused,
    Result,
)
from cluster.state.core.rule_index import NO_RULES
from cluster.state.core.store import IDENTITY, REQUEST_KEY, Store, Table, Transaction
from cluster.state.disconnects import triggers as disconnects
from cluster.state.first_factor.records import LOCKOUT_POLICIES
from cluster.state.handlers import CURRENT
from cluster.state.loading import fill_store
from cluster.state.mail import new_methods
from cluster.state.members import membership
from cluster.state.members.records import BACKUP_FOLDERS, COMPARED, COMPARISON
from cluster.state.owned import isolation
from cluster.state.rules import exempt_groups, group_uses
from cluster.state.rules import revisions as rule_revisions
from cluster.state.rules.commands import Assess
from cluster.state.rules.records import (
    ACTIVE,
    DIRECTORY_REPORTS,
    GROUP_LISTS,
    GROUP_NAMES,
    REVIEWED_GROUPS,
    RULE_LISTS,
    RuleList,
)
from cluster.state.sessions import revocation, sessions
from cluster.state.settings.records import SETTINGS, Rules, Settings
from cluster.state.sign_in import continuations, retries, tallies
from cluster.state.site import machines, programs
from cluster.state.staff import access_changes
from cluster.state.staff import console as staff_console
from cluster.state.tokens import restorable_tokens, token_ids
from cluster.state.tokens.commands import RestoreToken
from cluster.state.tokens.records import TOKENS
from cluster.state.users import deleted_users, ended_by_staff, former_users

__all__ = ["DamagedState", "NewerCommand", "NewerState", "Position", "Snapshot", "State", "client_prefix"]

Record = tuple[str, bytes, bytes]  # table, key, packed value

_encode: Final = msgspec.msgpack.Encoder().encode
# Connectors and nodes rewrite these tables all the time, and do so again after a restore.
_ROUTINE_TABLES: Final = frozenset(
    each.name
    for each in (
        BACKUP_FOLDERS,
        LEASES,
        CONNECTORS,
        DIRECTORY_REPORTS,
        GROUP_LISTS,
        GROUP_NAMES,
        REVIEWED_GROUPS,
        LOCKOUT_POLICIES,
        COMPARISON,
        COMPARED,
    )
)


class LogPositionLike(Protocol):
    """A position in the log, as the header of a data file has it."""

    @property
    def index(self) -> int: ...
    @property
    def term(self) -> int: ...
    @property
    def stamp_ms(self) -> int: ...
    @property
    def running_digest(self) -> bytes: ...


@dataclass(frozen=True, slots=True)
class Position:
    """The last applied log entry, with the log time and the running digest after it."""

    index: int
    term: int
    stamp_ms: int
    running_digest: bytes


@dataclass(frozen=True, slots=True, repr=False)
class Snapshot:
    """The state at `position`. It never changes, so another thread can write it to disk."""

    position: Position
    tables: dict[str, FrozenPieces]
    requests: dict[int, Generation]

    @property
    def count(self) -> int:
        """The number of records, without those that count requests by client."""
        tables = sum(len(shard) for table in self.tables.values() for shard in table)
        return tables + sum(len(generation.requests) for generation in self.requests.values())

    def records(self, pause: Callable[[], None] = no_pause) -> Iterator[Record]:
        """All records, sorted by table and key. `pause` is called regularly during long sorts."""
        return self.records_in((*self.tables, REQUESTS, CLIENTS), pause)

    def records_in(self, names: Iterable[str], pause: Callable[[], None] = no_pause) -> Iterator[Record]:
        """As `records`, for some tables only."""
        for name in sorted(names):
            if name in self.tables:
                for key, packed in sorted_items(self.tables[name], pause):
                    yield name, key, packed
            else:
                yield from records_of(self.requests, name, pause)


class State:
    """All records of the cluster, in memory, as they are after the log entry at `position`.

    Only committed entries change it, through `apply` and `configure`. Each command runs in a `Transaction`, so it takes
    effect completely or not at all. `dry_run`, `begin_draft` and `with_transaction` show what a change would do,
    without making it.

    All calls must come from one thread. To write a data file or a backup in another thread, take a `snapshot`.
    """

    __slots__ = (
        "_applications",
        "_counted",
        "_identity",
        "_keys",
        "_may_have_stray_ids",
        "_now_ms",
        "_persons",
        "_position",
        "_prefix",
        "_requests",
        "_roles",
        "_rule_list",
        "_rules",
        "_settings",
        "_store",
        "access_rules",
        "changed_index",
        "changed_ms",
        "last_sign_in_count",
        "pseudonyms",
        "vocabulary",
    )

    def __init__(
        self, position: Position, store: Store, requests: RequestMemory, vocabulary: CommandRegistry = CURRENT
    ) -> None:
        """Create a state from checked records. Use `load` or `genesis` instead of calling this directly."""
        self.vocabulary = vocabulary
        self._position = position
        self._now_ms = position.stamp_ms  # the log time of the entry that is being applied
        self._store = store
        self._counted: tallies.SignInCounts = Counter()  # the sign-ins of the entry which is being applied
        self.last_sign_in_count = 0  # in the last entry; it is not stored, and no command depends on it
        # The last entry that the archive needs at once. These are not stored either.
        self.changed_index = position.index
        self.changed_ms = position.stamp_ms
        self._may_have_stray_ids = False  # see `token_ids`; it only saves a search that would find nothing
        self._requests = requests
        self.pseudonyms = Pseudonyms(store.read_single(REQUEST_KEY).key)
        self._rule_list: RuleList | None = None
        self.access_rules = NO_RULES  # the rules in effect
        self._refresh_caches()

    @classmethod
    def load(cls, position: LogPositionLike, records: Iterable[Record], vocabulary: CommandRegistry = CURRENT) -> State:
        """Build a state from stored records. Raises NewerState or DamagedState."""
        return cls._load_into(Store(), position, records, vocabulary)

    def copy(
        self, position: LogPositionLike | None = None, replaced: Collection[str] = (), records: Iterable[Record] = ()
    ) -> State:
        """Return an independent state in which the `replaced` tables have only `records`. Raises as `load`.

        The other tables are checked and indexed already, so they take hardly any time or memory.
        """
        requests = self.snapshot().records_in({REQUESTS, CLIENTS}.difference(replaced))
        store = self._store.copy_without(replaced)
        return self._load_into(store, position or self._position, chain(records, requests), CURRENT)

    @classmethod
    def _load_into(
        cls, store: Store, position: LogPositionLike, records: Iterable[Record], vocabulary: CommandRegistry
    ) -> State:
        filled = fill_store(store, records, frozenset((REQUESTS, CLIENTS)))
        memory = RequestMemory(store.read_single(REQUEST_KEY).key)
        for record in filled.foreign_records:
            memory.insert(*record)
        memory.check()
        own_position = Position(position.index, position.term, position.stamp_ms, position.running_digest)
        state = cls(own_position, store, memory, vocabulary)
        state._may_have_stray_ids = filled.has_stray_ids
        if state.identity.command_version > vocabulary.version:
            known = f"and this program knows commands up to {vocabulary.version}"
            raise NewerState(f"is of a cluster at command version {state.identity.command_version}, {known}")
        return state

    @property
    def position(self) -> Position:
        return self._position

    @property
    def running_digest(self) -> bytes:
        return self._position.running_digest

    @property
    def settings(self) -> Settings:
        return self._settings

    @property
    def rules(self) -> Rules:
        """The settings in the form that `factors` takes."""
        return self._rules

    @property
    def identity(self) -> ClusterIdentity:
        return self._identity

    @property
    def requests_remembered(self) -> int:
        return self._requests.count

    def roles_of(self, client: str) -> frozenset[Role]:
        """Return the roles of a certificate, console user or API key; none if it is unknown, revoked or signed out."""
        if client.startswith(self._persons):
            return staff_console.roles_of(self, client.removeprefix(self._persons), self._now_ms)
        roles = self._roles.get(client)
        if roles is not None:
            return roles
        if client.startswith(self._keys):  # not cached, since keys expire
            return api_keys.roles_of(self, client.removeprefix(self._prefix), self._now_ms)
        path = client.removeprefix(self._prefix)
        if path.startswith((MACHINE, SERVICE)):
            roles = machines.roles_of(self, path)
            if roles:
                self._roles[client] = roles
        else:
            record = self._store.read(ROLES, client.encode())
            if record is None:
                return frozenset()  # not cached: requests with made-up names would fill the memory
            roles = self._roles[client] = frozenset() if record.revoked_ms else frozenset(record.roles)
        return roles

    def read[R](self, table: Table[R], key: bytes) -> R | None:
        """One committed record."""
        return self._store.read(table, key)

    def read_packed(self, table: Table[Any], key: bytes) -> bytes | None:
        """One committed record as it is stored."""
        return self._store.read_packed(table, key)

    def find(self, table: Table[Any], term: bytes) -> list[bytes]:
        """The sorted keys of the committed records that have this term."""
        return self._store.find(table, term)

    def has(self, table: Table[Any], term: bytes) -> bool:
        """Whether any committed record has this term."""
        return self._store.count_of(table, term) > 0

    def count_of(self, table: Table[Any], term: bytes) -> int:
        """The number of committed records that have this term."""
        return self._store.count_of(table, term)

    def pieces(self, table: Table[Any]) -> FrozenPieces:
        """Return an immutable view of a table. A piece that has not changed stays the same object."""
        return self._store.pieces(table)

    def keys(self, table: Table[Any]) -> Sequence[bytes]:
        """Return the sorted keys of a table. Use them immediately, because the next entry changes the sequence."""
        return self._store.sorted_keys(table)

    def keys_from(self, table: Table[Any], key: bytes) -> Iterator[bytes]:
        """The keys of a large table from `key` on; see Store.keys_from."""
        return self._store.keys_from(table, key)

    def count(self, table: Table[Any]) -> int:
        return self._store.count(table)

    def snapshot(self) -> Snapshot:
        """Return an immutable copy of the state. It takes about a millisecond for any number of users."""
        return Snapshot(self._position, self._store.freeze(), self._requests.copy())

    def records(self) -> Iterator[Record]:
        """All records, sorted by table and key."""
        return self.snapshot().records()

    def begin_draft(self) -> Transaction:
        """A transaction on this state that no log entry commits. A restore builds its state from the writes."""
        return Transaction(self._store)

    def copy_with_draft(self, draft: Transaction, emptied: Collection[str] = ()) -> State:
        """Return an independent state with the writes of a draft, and without the records of the `emptied` tables."""
        changed = {table for table, _ in draft.writes}
        stored = self.snapshot().records_in(changed)
        kept = ((table, key, packed) for table, key, packed in stored if (table, key) not in draft.writes)
        written = ((table, key, packed) for (table, key), packed in draft.writes.items() if packed is not None)
        return self.copy(replaced={*changed, *emptied}, records=chain(kept, written))

    def commit_draft(self, draft: Transaction) -> None:
        """Make the writes of a draft, outside of the log. Only for the state that a recovery is still building."""
        self._store.commit(draft.writes)
        if draft.touches_unpacked:
            self._refresh_caches()

    def list_changed_keys(self, other: State, table: Table[Any]) -> set[bytes]:
        """The keys of a table whose records differ in another state, or that only one of the two has."""
        return find_changed_keys(self.pieces(table), other.pieces(table))

    def with_transaction(self, transaction: Transaction) -> State:
        """The state as it would be after a transaction on this one. It is only for reading, and for further trials."""
        preview = copy(self)
        preview._store = Overlay(self._store, transaction)  # noqa: SLF001 - it is a State too
        preview._refresh_caches()  # noqa: SLF001
        return preview

    def previewed_keys(self, table: Table[Any]) -> set[bytes]:
        """The keys that the transaction of `with_transaction` has changed. A real state has none."""
        return self._store.written_keys(table) if isinstance(self._store, Overlay) else set()

    def pack_group(self, commands: Sequence[bytes]) -> bytes:
        """The payload of a group with these packed commands, dated with the log's time as this node knows it."""
        return codec.pack_group(commands, self._position.stamp_ms)

    def apply(self, index: int, term: int, stamp_ms: int, group_payloads: Sequence[bytes]) -> list[list[Result]]:
        """Apply the next entry, with any number of groups. Returns the results by group, in the order of the commands.

        A payload that is not a group has one result, CORRUPT. Raises NewerCommand, and then applies nothing.
        """
        before = self._position
        groups = _unpack_groups(index, group_payloads, self.vocabulary.version)
        now_ms = self._advance_time(index, term, stamp_ms)
        results = [self._apply_group(issued_ms, group, now_ms) for issued_ms, group in groups]
        if self._may_have_stray_ids and self._identity.command_version >= features.UNIQUE_TOKEN_IDS:
            token_ids.drop_stray_ids(self._store)
            self._may_have_stray_ids = False
        self.last_sign_in_count = sum(self._counted.values())
        if self._counted:
            tallies.commit_counts(self._store, self._counted, now_ms, self._identity.command_version)
            self._counted.clear()
        running = digest.extend(before.running_digest, index, term, stamp_ms, group_payloads, _encode(results))
        self._position = Position(index, term, now_ms, running)
        return results

    def dry_run(self, packed: bytes) -> Result:
        """The result that a packed command would have now as a new request. Nothing is changed.

        STALE: the command needs a `generated` part that it does not have. Raises Newer.
        """
        return self.dry_run_with_writes(packed)[0]

    def dry_run_with_writes(self, packed: bytes) -> tuple[Result, Transaction | None]:
        """As `dry_run`, with the command's transaction for `with_transaction`.

        There is none if the command is refused.
        """
        envelope = codec.unpack(packed, self.vocabulary.version)
        command = self.vocabulary.decode(envelope) if envelope else None
        if envelope is None or command is None:
            return RESULT_CORRUPT, None
        if not self._may_propose(envelope.client, envelope.kind):
            return RESULT_PERMISSION_DENIED, None
        return self._run_handler(envelope, command, self._position.stamp_ms)

    def configure(self, index: int, term: int, stamp_ms: int, voters: Sequence[str], learners: Sequence[str]) -> None:
        """Apply a configuration entry, which lists the member ids of the voters and learners."""
        before = self._position
        now_ms = self._advance_time(index, term, stamp_ms)
        transaction = Transaction(self._store)
        self.changed_index = index
        self.changed_ms = now_ms
        membership.configure(transaction, voters, learners, now_ms)
        self._store.commit(transaction.writes)
        if transaction.touches_unpacked:
            self._refresh_caches()
        running = digest.extend(before.running_digest, index, term, stamp_ms, (), _encode((voters, learners)))
        self._position = Position(index, term, now_ms, running)

    def _advance_time(self, index: int, term: int, stamp_ms: int) -> int:
        """Advance the log time to this entry and return it. Expired requests, sessions and the like are deleted."""
        before = self._position
        assert index == before.index + 1, f"entry {index} comes after {before.index}"
        assert 0 <= term < 2**63, f"entry {index} has no sensible term"
        assert 0 <= stamp_ms < 2**63, f"entry {index} has no sensible stamp"
        # Stamps never decrease. If one did, the log time would stand still.
        self._now_ms = now_ms = max(stamp_ms, before.stamp_ms)
        if term != before.term:
            self.changed_index = index
            self.changed_ms = now_ms
        self._requests.forget_expired(now_ms, self._settings.request_ids_kept_ms)
        continuations.forget_expired(self._store, now_ms)
        challenge_ends.forget(self._store, now_ms)
        rate_limits.forget(self._store, now_ms)
        sessions.forget(self._store, now_ms)
        tallies.forget_old_hours(self._store, now_ms, self._identity.command_version)
        former_users.forget(self._store, before.stamp_ms, now_ms, self._settings)
        deleted_users.forget(self._store, now_ms, self._settings.deleted_users_days)
        restorable_tokens.forget(self._store, now_ms, self._settings)
        return now_ms

    def _apply_group(self, issued_ms: int, group: list[Envelope | None], now_ms: int) -> list[Result]:
        """Apply a group. All results are LATE if it is so old that its requests may have been forgotten."""
        if now_ms - issued_ms <= codec.GROUP_MS_MAX:
            return [self._apply_envelope(envelope, now_ms) for envelope in group]
        return [RESULT_OK if envelope and envelope.kind == Barrier.KIND else RESULT_LATE for envelope in group]

    def _apply_envelope(self, envelope: Envelope | None, now_ms: int) -> Result:
        """Check one command's envelope and caller, and apply it unless its request was answered before."""
        if envelope is None:
            return RESULT_CORRUPT
        command = self.vocabulary.decode(envelope)
        if command is None:
            return RESULT_CORRUPT
        if envelope.kind == Barrier.KIND:
            return RESULT_OK
        client = envelope.client
        if not self._may_propose(client, envelope.kind):
            return RESULT_PERMISSION_DENIED
        request_id = envelope.request_id
        if not 0 < len(request_id) <= REQUEST_ID_CHARACTERS_MAX or not request_id.isascii():
            return RESULT_REQUEST_ID_INVALID
        key = self._requests.identify(client, request_id)
        contents = self._requests.digest(envelope.kind, envelope.contents)
        if isinstance(command, retries.WITH_FINDINGS):
            forms = retries.forms_of(envelope, command, self._identity.command_version)
            form_digests = [self._requests.digest(envelope.kind, form) for form in forms]
            first_result = self._requests.find(key, contents, *form_digests)
        else:
            forms = None
            first_result = self._requests.find(key, contents)
        if first_result is not None:
            return first_result
        if not self._requests.has_room_for(client, self._settings.request_ids_max):
            return RESULT_RESOURCE_EXHAUSTED
        result = self._run_and_commit(envelope, command, now_ms)
        if result.code is not Code.STALE:
            if forms is not None:
                contents = self._requests.digest(envelope.kind, retries.choose_form(forms, command, result))
            self._requests.remember(now_ms, client, key, contents, result)
        return result

    def _may_propose(self, client: str, kind: int) -> bool:
        access = self.vocabulary.rows[kind].command.ACCESS
        if client.startswith(self._keys):
            is_early = access is Assess.ACCESS and self._identity.command_version < features.ASSESSING_KEYS
            if not access.key or is_early:
                return False
        if client.startswith(self._persons) and not access.console:
            return False
        if access.proposer and client.startswith(self._prefix + access.proposer):
            return True
        return not access.roles.isdisjoint(self.roles_of(client))

    def _run_and_commit(self, envelope: Envelope, command: Command, now_ms: int) -> Result:
        """Run the handler, and commit its writes unless it refuses or fails."""
        result, transaction = self._run_handler(envelope, command, now_ms)
        if transaction is not None:
            if self.changed_index <= self._position.index and _changes_data(transaction, result):
                self.changed_index = self._position.index + 1
                self.changed_ms = now_ms
            if self._identity.command_version >= features.TALLIES:
                tallies.count_sign_ins(self._counted, transaction, result.events, self._identity.command_version)
            if isinstance(command, RestoreToken) and self.read_packed(TOKENS, command.token_id.encode()) is not None:
                self._may_have_stray_ids = True
            self._store.commit(transaction.writes)
            if transaction.touches_unpacked:
                self._refresh_caches()
        return result

    def _run_handler(self, envelope: Envelope, command: Command, now_ms: int) -> tuple[Result, Transaction | None]:
        """Run the handler and the steps that follow every command, without committing anything.

        Returns the result and the transaction; no transaction if the handler refused or failed.
        """
        transaction = Transaction(self._store)
        client = envelope.client
        roles = self.roles_of(envelope.client)
        is_program = Role.PROGRAM in roles or Role.OWNER in roles
        access = programs.access_of(self, client, envelope.access) if is_program else envelope.access
        if access is None:
            return Result(Code.PERMISSION_DENIED, field="application"), None
        context = Context(
            now_ms,
            self._rules,
            client,
            client.removeprefix(self._prefix),
            envelope.request_id,
            envelope.generated,
            roles,
            self._identity.command_version,
            access,
            self.access_rules,
            self._applications,
            envelope.session,
        )
        try:
            isolation.check(transaction, command, context)
            if context.is_api_key:
                api_keys.check_staff(transaction, command)
            staff_console.check_others(transaction, command, context)
            result = self.vocabulary.rows[envelope.kind].handler(transaction, command, context)
            if command.ACCESS.passkey is Passkey.FOR_ACCESS:
                access_changes.check(self, transaction, command, context)
            result = break_in.follow(self, transaction, command, result, context)
            if context.command_version >= features.REVOCATION:
                result = revocation.follow(self, transaction, command, result, context)
            if context.command_version >= features.NEW_METHOD_NOTICES:
                result = new_methods.follow(self, transaction, command, result, context)
            if context.command_version >= features.ENDED_BY_STAFF:
                ended_by_staff.follow(transaction, command)
            group_uses.follow(transaction, context)
            if context.command_version >= features.DISCONNECTS:
                disconnects.follow(self, transaction, command, result, context)
            result = exempt_groups.follow(self, transaction, result, context)
            result = event_values.add_to_result(self, transaction, command, result, context)
        except Refused as refused:
            return refused.result, None
        except MemoryError, RecursionError, OSError:
            raise  # a problem of this machine, so other nodes have a different result
        except Exception:  # noqa: BLE001 - a defect must give the same result on every node, and no change
            return RESULT_INTERNAL, None
        if isinstance(context.access, PageAccess):
            result = replace(result, events=tuple(map(tallies.as_step, result.events)))
        result = staff_console.with_address(self, result, context)
        return event_details.with_address(result, command, context), transaction

    def _refresh_caches(self) -> None:
        """Decode the records that every command needs. Called again when one of them changes."""
        self._identity = self._store.read_single(IDENTITY)
        self._settings = self._store.read_single(SETTINGS)
        self._rules = Rules.from_settings(self._settings)
        self._prefix = client_prefix(self._identity.cluster_id)
        self._persons = self._prefix + STAFF_USER
        self._keys = self._prefix + KEY
        self._roles: dict[str, frozenset[Role]] = {}
        by_service = programs.applications_by_service(self)
        self._applications = {service: frozenset(names) for service, names in by_service.items()}
        rule_list = self.read(RULE_LISTS, ACTIVE)
        if rule_list != self._rule_list:
            try:
                self.access_rules = rule_revisions.index_of(self, rule_list)
            except Refused:
                raise DamagedState(RULE_LISTS.name, "the rules can't be read") from None
            self._rule_list = rule_list


def _changes_data(transaction: Transaction, result: Result) -> bool:
    """Whether a command has changed something that the archive needs at once, and not only routine tables."""
    tables = {name for name, _ in transaction.writes}
    return not tables <= _ROUTINE_TABLES or (bool(result.events) and LEASES.name not in tables)


def _unpack_groups(index: int, payloads: Sequence[bytes], known: int) -> list[tuple[int, list[Envelope | None]]]:
    """Return the creation time and the envelopes of each group; None for a corrupt one. Raises NewerCommand."""
    corrupt = codec.NEVER_LATE, [b""]
    try:
        groups = [codec.split_head(codec.unpack_group(payload), known) or corrupt for payload in payloads]
        unpacked = []
        for issued_ms, commands in groups:
            envelopes = [codec.unpack(command, known) for command in commands]
            unpacked.append((issued_ms, envelopes))
    except codec.Newer as newer:
        raise NewerCommand(index, newer.version, known) from None
    return unpacked
