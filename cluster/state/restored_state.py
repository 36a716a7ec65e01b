"""Builds the state of a restored cluster, which begins a new incarnation and accepts no previously used code.

The source is an earlier state. It does not know which codes were used between then and the loss of the cluster. So
every code that may have been used in between is *closed*, which means revoked or skipped: see `Options` and
`InvalidationReport`. Later entries that can still be read are also taken into account (`LaterTokenUse`).
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial
from typing import Final

import msgspec
from msgspec.structs import replace

from cluster.state import migrations
from cluster.state.apply import Position, Record, State
from cluster.state.clients.leases import epoch_floor
from cluster.state.clients.records import CERTIFICATES_KEPT, LEASES, REPLACEMENT, ROLES, IssuedCertificate, Step
from cluster.state.codes_used_later import SKIPPED_CODES_MAX, LaterTokenUse, TokenAdvancer, merge_later_records
from cluster.state.core import digest, features
from cluster.state.core.commands import VERSION
from cluster.state.core.fates import Restore
from cluster.state.core.request_memory import CLIENTS, GENERATION_MS, REQUESTS
from cluster.state.core.store import IDENTITY, SINGLE, TABLES, Table
from cluster.state.members import origins
from cluster.state.members.commands import RaiseWithMigration
from cluster.state.members.failovers import Fencing, new_failover
from cluster.state.members.membership import members_of
from cluster.state.members.records import (
    BACKUP_FOLDERS,
    FAILOVER,
    FORMER_MEMBERS,
    FORMER_MEMBERS_KEPT,
    INVITATIONS,
    MEMBERS,
    ORIGINS,
    TRIAL,
    FormerMember,
    Member,
    Origin,
    Trial,
)
from cluster.state.rules import group_uses
from cluster.state.rules.records import BOUND_NAMES
from cluster.state.sign_in.records import (
    BYPASSES,
    CLOSED_CODES,
    LOCKOUTS,
    PINS,
    RECOVERY_CODES,
    STREAKS,
    Failures,
    RecoveryCodes,
)
from cluster.state.site import lost_facts
from cluster.state.site.records import MACHINES, FactsWithOwners
from cluster.state.tokens.records import COUNTER_MAX, TOKENS, USED_CODES, Token, TokenStatus, TokenType
from cluster.state.tokens.used_codes import UNPROVEN_CODES_MAX, UNPROVEN_STEPS_MAX, merge_records
from cluster.state.users import deleted_users, ended_by_staff
from cluster.state.users.records import DELETED_USERS
from factors.otp import step_at

COUNTER_JUMP: Final = 20
COUNTER_JUMP_MAX: Final = 100_000
CLOSED_CODES_KEPT: Final = 4  # lists of recovery codes, and bypasses, of a user
# How far this machine's clock may be behind that of the leader that stamped the last entry.
CLOCK_BEHIND_MAX_MS: Final = 2_000
# If a token's clock is off by part of a step, its drift is sometimes one step more than the known one.
_BETWEEN_STEPS: Final = 1
STOP_MARGIN_MS: Final = 60_000  # for the former nodes' clocks, and for a stop that is known only to the minute
_NUMBER_BYTES: Final = 8
_encode: Final = msgspec.msgpack.Encoder().encode
_Conversion = Callable[[bytes, bytes], Iterator[Record]]  # from a record's key and packed value to its replacements


class ClockIsEarlier(Exception):
    """This machine's clock is earlier than the last entry's stamp, so time-based codes would work a second time."""

    def __init__(self, behind_ms: int) -> None:
        super().__init__(behind_ms)
        self.behind_ms = behind_ms


@dataclass(frozen=True, slots=True)
class Successor:
    """How the restored cluster starts: its incarnation, its only member, and the time of the restore.

    `operator`: the identity of an operator who gets a new certificate, and this certificate.
    """

    incarnation_counter: int
    incarnation_id: str
    member_id: str
    member: Member
    now_ms: int
    operator: tuple[str, IssuedCertificate] | None = None


@dataclass(frozen=True, slots=True)
class Options:
    """The options of a restore.

    - `counter_jump`: how many codes each HOTP token skips, for each period in which codes may have been used unseen.
    - `keep_one_time_codes` is unsafe, because used recovery codes and bypasses would work again.
    - With `failover`, the new cluster fences the former members, and the nodes at `further_peers`, but none
      at `spared_peers`.
    - With `sends_notice`, a restore fences those of them that were down at its time.
    - With `trial`, it is only a rehearsal, and forgets the former machines.
    - `has_directories_apart` is for `migrations.upgrade_records`, and `lost_facts` for `site.lost_facts`.
    - With `is_for_comparison`, no node gets the state, so the tokens stay as they are. They are most of the work.
    - `line` goes into the new incarnation's `Origin`.
    - `stopped_ms`: the operator states that no former node has run since then. No data can show that, since an archive
      also ends when the share is lost. `seen_running_ms` is when a former node has answered this machine.
    """

    counter_jump: int = COUNTER_JUMP
    accept_earlier_clock: bool = False
    keep_one_time_codes: bool = False
    failover: bool = False
    further_peers: tuple[str, ...] = ()
    trial: Trial | None = None
    sends_notice: bool = False
    has_directories_apart: bool = False
    lost_facts: FactsWithOwners | None = None
    line: origins.TakenLine = field(default_factory=origins.TakenLine)
    is_for_comparison: bool = False
    stopped_ms: int | None = None
    seen_running_ms: int = 0
    spared_peers: tuple[str, ...] = ()


@dataclass(slots=True)
class InvalidationReport:
    """A report for the operator of what the restore has invalidated. Lists are in the order of the tables' keys."""

    counter_jump: int = 0  # of each HOTP token, beyond its last proven counter
    skipped_max: int = 0  # the most codes that one of them skips, including those of earlier recoveries
    jumped: list[tuple[str, str]] = field(default_factory=list)  # HOTP: user id, token id
    shut: list[tuple[str, str]] = field(default_factory=list)  # TOTP, disabled until enrolled again: user id, token id
    held_back: list[str] = field(default_factory=list)  # tokens that unproven data would have moved too far
    imported: list[str] = field(default_factory=list)  # HOTP tokens that a later import has advanced far
    ahead: list[str] = field(default_factory=list)  # TOTP tokens that later data shows as used in the future
    recovery_codes: list[tuple[str, int]] = field(default_factory=list)  # user id, number of codes
    bypasses: list[tuple[str, int]] = field(default_factory=list)  # user id, when it would have expired
    former_members: list[str] = field(default_factory=list)  # names
    invitations: int = 0
    leases: list[str] = field(default_factory=list)  # names of those that were held
    totp_from_ms: int = 0  # when all time-based tokens accept codes again; 0 if there are none
    stopped_ms: int | None = None  # the stated stop of the former nodes, unless it was overridden
    ran_until_ms: int = 0  # if later data has overridden it: the time that this shows; 0 for an unread incarnation
    migrated: tuple[str, ...] = ()  # what was changed because the data is from an earlier release


def reincarnate(
    state: State, successor: Successor, options: Options, later: LaterTokenUse | None = None
) -> tuple[State, InvalidationReport]:
    """Return the restored state, at the index of `state`, and a report of what was closed. `state` is unchanged.

    Raises ClockIsEarlier unless the options accept an earlier clock.
    """
    assert successor.incarnation_counter > state.identity.incarnation_counter, "a restore begins a new incarnation"
    assert 0 <= options.counter_jump <= COUNTER_JUMP_MAX, "the jump is within its bounds"
    converter = _StateConverter(state, successor, options, later or LaterTokenUse())
    tables: dict[str, list[Record]] = {name: [] for name in converter.tables}
    for table, key, packed in converter.records():
        tables[table].append((table, key, packed))
    changed = [
        name for name, records in tables.items() if name not in TABLES or _has_other_records(state, name, records)
    ]
    position = state.position
    running = digest.begin_incarnation(position.running_digest, successor.incarnation_counter, successor.incarnation_id)
    records = (record for name in changed for record in tables[name])
    new_position = Position(position.index, position.term, converter.now_ms, running)
    restored = state.copy(new_position, changed, records)
    if state.identity.command_version < RaiseWithMigration.SINCE or options.lost_facts is not None:
        restored, converter.closed.migrated = _migrate(restored, state.identity.command_version, options)
    if state.identity.command_version < features.ENDED_BY_STAFF:
        draft = restored.begin_draft()
        ended_by_staff.note_earlier_records(draft)
        restored.commit_draft(draft)
    return restored, converter.closed


def _migrate(restored: State, former_version: int, options: Options) -> tuple[State, tuple[str, ...]]:
    """Apply the migration of a version's rise. Its changes become events together with the restore itself."""
    draft = restored.begin_draft()
    changes: tuple[str, ...] = ()
    if former_version < RaiseWithMigration.SINCE:
        changes += migrations.upgrade_records(
            draft, restored.position.stamp_ms, has_directories_apart=options.has_directories_apart
        )
    if options.lost_facts is not None:
        changes += tuple(lost_facts.restore_lost(draft, options.lost_facts))
    key = origins.key_of(restored.identity.incarnation_counter)
    origin = draft.read(ORIGINS, key)
    assert origin is not None, "the restore has just written it"
    draft.write(ORIGINS, key, replace(origin, migrated=changes))
    return restored.copy_with_draft(draft), changes


def with_upgraded_records(state: State) -> State:
    """The state of an earlier release with the migration that a restore applies, so that the two can be compared."""
    if state.identity.command_version >= RaiseWithMigration.SINCE:
        return state
    draft = state.begin_draft()
    migrations.upgrade_records(draft, state.position.stamp_ms, has_directories_apart=False)
    return state.copy_with_draft(draft)


def _has_other_records(state: State, name: str, records: list[Record]) -> bool:
    table = TABLES[name]
    if len(records) != state.count(table):
        return True
    return any(state.read_packed(table, key) != packed for _, key, packed in records)


class _StateConverter:
    """Converts the records one by one. A table without an entry in `tables` stays as it is.

    A conversion yields the records that replace the old one. Some collect their records instead, and `records` adds
    these at the end.
    """

    def __init__(self, state: State, successor: Successor, options: Options, later: LaterTokenUse) -> None:
        behind_ms = max(state.position.stamp_ms, later.stamp_ms) - successor.now_ms
        if behind_ms > CLOCK_BEHIND_MAX_MS and not options.accept_earlier_clock:
            raise ClockIsEarlier(behind_ms)
        self._state = state
        self._successor = successor
        self._options = options

        # The log time goes back only if the operator has accepted an earlier clock. Stored times then move with it.
        self._last_stamp_ms = state.position.stamp_ms
        self._is_clock_earlier = self._last_stamp_ms - successor.now_ms > CLOCK_BEHIND_MAX_MS
        if self._is_clock_earlier:
            self.now_ms = successor.now_ms
            self._shift_ms = self.now_ms - self._last_stamp_ms
        else:
            self.now_ms = max(successor.now_ms, self._last_stamp_ms)
            self._shift_ms = 0

        # How far tokens move: by what the later data shows, and by jumps for what it can't show.
        self._proven = TokenAdvancer(state, later, is_proven=True)
        self._unproven = TokenAdvancer(state, later.unproven or LaterTokenUse(), is_proven=False)
        incarnations = (state.identity.incarnation_counter, successor.incarnation_counter)
        self._unproven_jump = (later.unproven or later).count_jumps(*incarnations) * options.counter_jump
        self.closed = InvalidationReport(counter_jump=later.count_jumps(*incarnations) * options.counter_jump)
        self._window_steps = state.settings.totp_window_steps
        self._used_until_ms = self._find_end_of_use(later, later.count_jumps(*incarnations))

        # The records that are collected.
        self._used_codes = merge_later_records(self.closed.counter_jump, self._proven, self._unproven)
        self._former_members: dict[bytes, FormerMember] = {}
        self._request_counts: Counter[bytes] = Counter()
        self._codes_by_user: defaultdict[bytes, list[RecoveryCodes]] = defaultdict(list)  # those that are closed

        self.tables = self._choose_conversions()

    def _find_end_of_use(self, later: LaterTokenUse, periods: int) -> int:
        """Until when the former nodes may have accepted codes: until now, unless the operator knows better.

        All evidence against the statement counts, even if it may be forged, since that only keeps the default. With
        several `periods`, a later incarnation can't be read, and may have run at any time.
        """
        stopped_ms = self._options.stopped_ms
        if stopped_ms is None:
            return self.now_ms
        ran_until_ms = max(self._last_stamp_ms, later.written_ms, self._options.seen_running_ms)
        if ran_until_ms > stopped_ms + STOP_MARGIN_MS:
            self.closed.ran_until_ms = ran_until_ms
            return self.now_ms
        if periods > 1:
            return self.now_ms
        self.closed.stopped_ms = stopped_ms
        return min(self.now_ms, stopped_ms + STOP_MARGIN_MS)

    def _choose_conversions(self) -> dict[str, _Conversion]:
        """Return the conversion of each table that changes, by the table's name. Each declares its `restore`."""
        conversions: dict[str, _Conversion] = {
            BACKUP_FOLDERS.name: self._convert_backup_folder,
            BYPASSES.name: self._convert_bypass,
            CLOSED_CODES.name: self._convert_closed_codes,
            DELETED_USERS.name: self._convert_deleted_user,
            **{table.name: partial(self._convert_failures, table) for table in LOCKOUTS},
            STREAKS.name: self._convert_streaks,
            FORMER_MEMBERS.name: self._convert_former_member,
            IDENTITY.name: self._convert_identity,
            INVITATIONS.name: self._convert_invitation,
            LEASES.name: self._convert_lease,
            MACHINES.name: self._convert_machine,
            MEMBERS.name: self._convert_member,
            PINS.name: self._convert_pin,
            RECOVERY_CODES.name: self._convert_recovery_codes,
            REPLACEMENT.name: _convert_replacement,
            ROLES.name: self._convert_client,
            TOKENS.name: self._convert_token,
            USED_CODES.name: self._convert_used_codes_record,
        }
        declared = {*_list_tables(Restore.CONVERTED), *_list_tables(Restore.CLOSED)}
        assert conversions.keys() == declared, "a table has a function if it declares a conversion, and only then"
        conversions |= {name: partial(_keep_record, name) for name in _list_tables(Restore.EXTENDED)}
        conversions |= dict.fromkeys(_list_tables(Restore.EMPTIED), _drop_record)
        conversions |= {REQUESTS: self._convert_request, CLIENTS: self._convert_request_client}
        if self._options.trial is not None:
            conversions[MACHINES.name] = _drop_record
        if self._options.is_for_comparison:
            del conversions[TOKENS.name]
        if self._is_clock_earlier:
            conversions |= dict.fromkeys(_list_tables(Restore.EMPTIED_IF_CLOCK_IS_EARLIER), _drop_record)
        return conversions

    def records(self) -> Iterator[Record]:
        """Yield the new records of all `tables`."""
        converted = (name for name, conversion in self.tables.items() if conversion is not _drop_record)
        for table, key, packed in self._state.snapshot().records_in(converted):
            yield from self.tables[table](key, packed)
        successor = self._successor
        yield MEMBERS.name, successor.member_id.encode(), _encode(successor.member)
        if self._options.trial is not None:
            yield TRIAL.name, SINGLE, _encode(self._options.trial)
        if self._options.failover or self._options.sends_notice:
            fencing = Fencing(self._options.failover, self._options.further_peers, self._options.spared_peers)
            failover = new_failover(self._state, self._last_stamp_ms, successor.member, fencing, self.now_ms)
            yield FAILOVER.name, SINGLE, _encode(failover)
        oldest_first = sorted(self._former_members, key=lambda key: (self._former_members[key].removed_ms, key))
        for key in oldest_first[-FORMER_MEMBERS_KEPT:]:
            yield FORMER_MEMBERS.name, key, _encode(self._former_members[key])
        for key, codes in self._codes_by_user.items():
            yield CLOSED_CODES.name, key, _encode(codes[-CLOSED_CODES_KEPT:])
        for key, record in self._used_codes.items():
            yield USED_CODES.name, key, USED_CODES.encode(record)
        for key, count in self._request_counts.items():
            yield CLIENTS, key, count.to_bytes(_NUMBER_BYTES, "big")

    # The cluster, its members, and leases

    def _convert_backup_folder(self, key: bytes, packed: bytes) -> Iterator[Record]:
        """Keep only the folder of a failover's node, and with it any loss that is not acknowledged."""
        member = self._state.read(MEMBERS, key)
        if self._options.failover and member is not None and member.name == self._successor.member.name:
            yield BACKUP_FOLDERS.name, self._successor.member_id.encode(), packed

    def _convert_identity(self, key: bytes, packed: bytes) -> Iterator[Record]:
        """Begin the new incarnation, and record where it comes from."""
        before = IDENTITY.decode(packed)
        successor = self._successor
        after = replace(
            before,
            incarnation_counter=successor.incarnation_counter,
            incarnation_id=successor.incarnation_id,
            command_version=max(before.command_version, VERSION),  # the only member runs this program
        )
        yield IDENTITY.name, key, _encode(after)
        is_upgrade = before.command_version < features.GROUP_IDENTITIES
        if is_upgrade and (inherited := group_uses.inherited_names(self._state, self._last_stamp_ms)):
            yield BOUND_NAMES.name, SINGLE, _encode(inherited)
        position = self._state.position
        names = tuple(sorted(member.name for member in members_of(self._state).values()))
        origin = Origin(
            self.now_ms,
            self._options.failover,
            position.index,
            position.stamp_ms,
            before.incarnation_counter,
            before.incarnation_id,
            nodes=len(names) or 1,
            awaited=names,
            **self._options.line._asdict(),
        )
        yield ORIGINS.name, origins.key_of(successor.incarnation_counter), _encode(origin)

    def _convert_member(self, key: bytes, packed: bytes) -> Iterator[Record]:
        name = MEMBERS.decode(packed).name
        self.closed.former_members.append(name)
        self._former_members[key] = FormerMember(name, self.now_ms)
        yield from ()

    def _convert_former_member(self, key: bytes, packed: bytes) -> Iterator[Record]:
        self._former_members.setdefault(key, FORMER_MEMBERS.decode(packed))
        yield from ()

    def _convert_invitation(self, _key: bytes, packed: bytes) -> Iterator[Record]:
        invitation = INVITATIONS.decode(packed)
        if not invitation.member_id and invitation.expires_ms > self._last_stamp_ms:
            self.closed.invitations += 1
        yield from ()

    def _convert_machine(self, key: bytes, packed: bytes) -> Iterator[Record]:
        machine = MACHINES.decode(packed).with_new_services(self._state.identity.command_version, VERSION)
        yield MACHINES.name, key, _encode(replace(machine, is_restored=True))

    def _convert_lease(self, key: bytes, packed: bytes) -> Iterator[Record]:
        lease = LEASES.decode(packed)
        if lease.is_held(self._last_stamp_ms):
            self.closed.leases.append(key.decode())
        epoch = max(lease.epoch, epoch_floor(self._successor.incarnation_counter))
        yield LEASES.name, key, _encode(replace(lease, epoch=epoch, until_ms=min(lease.until_ms, self.now_ms)))

    def _convert_client(self, key: bytes, packed: bytes) -> Iterator[Record]:
        client = ROLES.decode(packed)
        if self._successor.operator is not None:
            operator_identity, certificate = self._successor.operator
            if operator_identity.encode() == key:
                client = replace(client, certificates=(*client.certificates, certificate)[-CERTIFICATES_KEPT:])
        if client.belongs_to_node and not client.revoked_ms:  # that node is no longer a member
            client = replace(client, revoked_ms=self.now_ms, revoked_by=client.created_by)
        yield ROLES.name, key, ROLES.encode(client)

    # Codes

    def _convert_token(self, key: bytes, packed: bytes) -> Iterator[Record]:
        yield TOKENS.name, key, TOKENS.encode(self._close_used_codes(key, TOKENS.decode(packed)))

    def _convert_used_codes_record(self, key: bytes, packed: bytes) -> Iterator[Record]:
        if key in self._used_codes:
            self._used_codes[key] = merge_records(USED_CODES.decode(packed), self._used_codes[key])
        else:
            yield USED_CODES.name, key, packed

    def _close_used_codes(self, key: bytes, restored: Token) -> Token:
        """Return a token that refuses every code that may have been used since the recovery point."""
        token = self._proven.advance(key, restored)
        if self._proven.count_imported(key, restored) > SKIPPED_CODES_MAX:
            self.closed.imported.append(key.decode())
        if not token.type.has_codes:
            return token
        return self._close_counters(key, token) if token.type is TokenType.HOTP else self._close_time_steps(key, token)

    def _convert_deleted_user(self, key: bytes, packed: bytes) -> Iterator[Record]:
        """Convert a deleted user's devices and records like a present user's, but leave them out of the report.

        The user may have been restored since, and have used codes.
        """
        deleted = DELETED_USERS.decode(packed)
        if not self._options.keep_one_time_codes:
            deleted = deleted_users.without_recovery_codes(deleted)
        report = self.closed
        self.closed = InvalidationReport(report.counter_jump)
        devices = tuple(
            replace(device, token=device.token and self._close_used_codes(device.token_id.encode(), device.token))
            for device in deleted.devices
        )
        records: list[tuple[str, bytes]] = []
        for table, record in deleted.records:
            if table in self.tables and table != CLOSED_CODES.name:
                records += [(table, converted) for _, _, converted in self.tables[table](b"", record)]
            else:
                records.append((table, record))
        self.closed = report
        deleted_ms = max(0, deleted_users.deleted_ms(key) + self._shift_ms)
        key = deleted_users.key_at(deleted_ms, key[deleted_users.TIME_BYTES :])
        yield DELETED_USERS.name, key, DELETED_USERS.encode(replace(deleted, devices=devices, records=tuple(records)))

    def _close_counters(self, key: bytes, token: Token) -> Token:
        """Move the counter past every code that may have been used.

        It jumps from the last proven counter, or from the one that unproven data claims, whichever ends higher. For
        example, with single jumps of 20, a token that is proven at 10 and claimed at 50 continues at 70. A claim of
        5,000 counts only up to UNPROVEN_CODES_MAX beyond the proven counter, since it may be forged.
        """
        self.closed.jumped.append((token.user_id, key.decode()))
        claimed = self._unproven.advance(key, token)
        reached = self._limit_claim(key, claimed.counter, token.counter + UNPROVEN_CODES_MAX)
        counter = max(token.counter + self.closed.counter_jump, reached + self._unproven_jump)
        counter = min(counter, COUNTER_MAX + 1)
        base = claimed if reached == claimed.counter else token
        skipped = base.closed + counter - base.counter
        if token.user_id:
            self.closed.skipped_max = max(self.closed.skipped_max, skipped)
        return replace(base, counter=counter, closed=skipped)

    def _limit_claim(self, key: bytes, claimed: int, limit: int) -> int:
        """Return the claimed position, up to `limit`. A token that is held back is named in the report."""
        if claimed > limit:
            self.closed.held_back.append(key.decode())
        return min(claimed, limit)

    def _close_time_steps(self, key: bytes, token: Token) -> Token:
        """Move the token past every step that may have been used, by a clock with the known drift or without any."""
        drift = max(token.drift_steps, 0)
        last_possible_step = step_at(self._used_until_ms, token.period_s) + drift + self._window_steps + _BETWEEN_STEPS
        if self._is_clock_earlier and (token.last_used_ms > self.now_ms or token.last_step > last_possible_step):
            self.closed.shut.append((token.user_id, key.decode()))
            return replace(token, status=TokenStatus.DISABLED, last_step=COUNTER_MAX, closed=0)
        last_step = max(token.last_step, last_possible_step)
        claimed = self._unproven.advance(key, token).last_step
        last_step = max(last_step, self._limit_claim(key, claimed, last_step + UNPROVEN_STEPS_MAX))
        if token.last_used_ms > self.now_ms and token.last_step > last_possible_step:
            self.closed.ahead.append(key.decode())
        elif token.status is not TokenStatus.DISABLED and last_step < COUNTER_MAX:
            from_ms = (last_step + 1 - min(token.drift_steps, 0)) * token.period_s * 1000
            self.closed.totp_from_ms = max(self.closed.totp_from_ms, from_ms, self.now_ms)
        return replace(token, last_step=last_step, closed=token.closed + last_step - token.last_step)

    def _convert_recovery_codes(self, key: bytes, packed: bytes) -> Iterator[Record]:
        codes = RECOVERY_CODES.decode(packed)
        self.closed.recovery_codes.append((key.decode(), len(codes.fingerprints)))
        if self._options.keep_one_time_codes:
            yield RECOVERY_CODES.name, key, packed
        else:
            self._codes_by_user[key].append(codes)

    def _convert_bypass(self, key: bytes, packed: bytes) -> Iterator[Record]:
        bypass = BYPASSES.decode(packed)
        if bypass.expires_ms <= self._last_stamp_ms:
            return
        self.closed.bypasses.append((key.decode(), bypass.expires_ms))
        if self._options.keep_one_time_codes:
            yield BYPASSES.name, key, BYPASSES.encode(replace(bypass, expires_ms=bypass.expires_ms + self._shift_ms))
        else:
            self._codes_by_user[key].append(RecoveryCodes(bypass.salt, (bypass.fingerprint,), 0))

    def _convert_closed_codes(self, key: bytes, packed: bytes) -> Iterator[Record]:
        self._codes_by_user[key] = [*CLOSED_CODES.decode(packed), *self._codes_by_user[key]]
        yield from ()

    # Records whose times must be shifted if the log time restarts at an earlier value

    def _convert_failures(self, table: Table[Failures], key: bytes, packed: bytes) -> Iterator[Record]:
        failures = table.decode(packed)
        shifted = replace(
            failures,
            failures_ms=tuple(max(0, at_ms + self._shift_ms) for at_ms in failures.failures_ms),
            locked_until_ms=max(0, failures.locked_until_ms + self._shift_ms) if failures.locked_until_ms else 0,
        )
        yield table.name, key, table.encode(shifted) if self._shift_ms else packed

    def _convert_streaks(self, key: bytes, packed: bytes) -> Iterator[Record]:
        streaks = STREAKS.decode(packed)
        shifted = tuple(
            (name, streak._replace(locked_until_ms=max(0, streak.locked_until_ms + self._shift_ms)))
            for name, streak in streaks.by_lockout
        )
        yield STREAKS.name, key, _encode(streaks.from_streaks(streaks.epoch, shifted))

    def _convert_pin(self, key: bytes, packed: bytes) -> Iterator[Record]:
        pin = PINS.decode(packed)
        is_in_future = pin.changed_ms > self.now_ms
        yield PINS.name, key, _encode(replace(pin, changed_ms=self.now_ms)) if is_in_future else packed

    def _convert_request(self, key: bytes, packed: bytes) -> Iterator[Record]:
        yield REQUESTS, self._limit_generation(key), packed

    def _convert_request_client(self, key: bytes, packed: bytes) -> Iterator[Record]:
        self._request_counts[self._limit_generation(key)] += int.from_bytes(packed, "big")
        yield from ()

    def _limit_generation(self, key: bytes) -> bytes:
        """The key with a generation that is not newer than the present one: see `request_memory`."""
        number = min(int.from_bytes(key[:_NUMBER_BYTES], "big"), self.now_ms // GENERATION_MS)
        return number.to_bytes(_NUMBER_BYTES, "big") + key[_NUMBER_BYTES:]


def _convert_replacement(key: bytes, packed: bytes) -> Iterator[Record]:
    """Return an unfinished replacement of the authority to its first step: the new node has an old certificate."""
    replacement = REPLACEMENT.decode(packed)
    if replacement.is_under_way:
        replacement = replace(replacement, step=Step.TRUST)
    yield REPLACEMENT.name, key, _encode(replacement)


def _list_tables(restore: Restore) -> list[str]:
    """The names of the tables that declare this treatment."""
    return sorted(name for name, table in TABLES.items() if table.restore is restore)


def _keep_record(table: str, key: bytes, packed: bytes) -> Iterator[Record]:
    yield table, key, packed


def _drop_record(_key: bytes, _packed: bytes) -> Iterator[Record]:
    return iter(())
