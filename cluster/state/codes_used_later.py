"""Collects the codes that were used after the point in time to which a cluster is restored.

A restore or a failover drops the later entries, and with them the fact that codes were used. If these entries can still
be read, `LaterTokenUse` collects how far each token has come, and `TokenAdvancer` carries that into the new state.
`tokens.used_codes` says what counts as accepted.

For example, Anna's token is at counter 10 at the recovery point. Later it accepts the codes up to 19 and is deleted.
Its secret is imported for Ben, who uses the codes up to 59. Carla's token is imported for the first time, and accepts 0
to 4.

- Anna's token returns, and continues after 59, because Ben's was its *successor*. Had both been assigned at the same
  time, they would be *twins*, which count separately, and Anna's would continue after 19.
- Ben's and Carla's tokens are gone. The records of their secrets get 59 and 4, so a repeated import refuses
  these codes. It also skips the counter's jump, since more may have been used than the later data shows.

If the later data may be forged, the same positions are only claimed, so that the cure gives them back.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from functools import cached_property
from operator import attrgetter
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.state.apply import State
from cluster.state.core import features
from cluster.state.core.command_registry import Handler
from cluster.state.core.commands import VERSION, Command
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import Result
from cluster.state.core.store import Transaction
from cluster.state.tokens import used_codes
from cluster.state.tokens.deleted_tokens import REMEMBERED_MAX
from cluster.state.tokens.records import DELETED_TOKENS, TOKENS, USED_CODES, Token, TokenType, UsedCodes
from cluster.state.tokens.used_codes import Progress, identify_codes
from cluster.state.users.records import DELETED_USERS
from factors.otp import STEP_NONE

# If an earlier attempt has skipped more codes than this, they are not skipped again, so that it can be corrected.
SKIPPED_CODES_MAX: Final = 200


class LaterToken(NamedTuple):
    """The furthest that a token has come in any later data. `token` is the version that has the drift of that use."""

    token: Token
    progress: Progress
    last_used_ms: int

    def merge(self, other: LaterToken) -> LaterToken:
        token = other.token if other.progress.claimed > self.progress.claimed else self.token
        return LaterToken(token, self.progress.merge(other.progress), max(self.last_used_ms, other.last_used_ms))


class _TokensBySecret:
    """The tokens of one state that have a user, who may be deleted. The index is built when it is needed."""

    def __init__(self, state: State) -> None:
        self.state = state

    @cached_property
    def _keys(self) -> dict[tuple[int, bytes], list[bytes]]:
        keys = defaultdict(list)
        for key, token in list_tokens(self.state, lambda _key, _packed: True):
            if token.user_id and token.type.has_codes:
                keys[identify_codes(token)].append(key)
        return keys

    def find(self, token: Token) -> list[bytes]:
        """The keys of those that have this token's codes."""
        return self._keys.get(identify_codes(token), [])


@dataclass(slots=True)
class LaterTokenUse:
    """What the later data shows about tokens. `stamp_ms` is its latest stamp.

    - `written_ms` is the latest time in any file of the cluster, even in one that is elsewhere or can't be read.
    - `tokens` has the tokens that have changed, by their key, and `records` the changed records of USED_CODES.
    - `withdrawn` has the keys of the restored state's tokens that were deleted or unassigned at some later time.
    - `twins` has, for a token of the restored state, the later tokens with its secret that were assigned beside it.
    - `highest` is the number of the last incarnation that this accounts for, and `unread` counts those that could not
      be read. Each of these has skipped counters, and may have used the codes that follow them.
    - `unproven` is the same for data that may be forged.
    - `exposed` has the tables and keys that mark the later secrets after a break-in.
    """

    stamp_ms: int = 0
    written_ms: int = 0
    tokens: dict[bytes, LaterToken] = field(default_factory=dict)
    records: dict[bytes, UsedCodes] = field(default_factory=dict)
    withdrawn: set[bytes] = field(default_factory=set)
    twins: dict[bytes, set[bytes]] = field(default_factory=dict)
    highest: int = 0
    unread: int = 0
    unproven: LaterTokenUse | None = None
    exposed: set[tuple[str, bytes]] = field(default_factory=set)

    def follow(self, later: State, restored: State) -> None:
        """Collect how a later state differs from the restored one, and all that is applied to it from now on."""
        restored_tokens = _TokensBySecret(restored)
        for key, token in list_tokens(later, lambda key, packed: packed != restored.read_packed(TOKENS, key)):
            self._note_token(later, key, token, restored_tokens)
        self.withdrawn.update(key for key in restored.keys(TOKENS) if later.read_packed(TOKENS, key) is None)
        for key in later.keys(USED_CODES):
            packed = later.read_packed(USED_CODES, key)
            if packed is not None and packed != restored.read_packed(USED_CODES, key):
                self._note_record(key, USED_CODES.decode(packed))
        later.vocabulary = later.vocabulary.with_wrapped_handlers(lambda handler: self._watch(handler, restored_tokens))

    def count_jumps(self, restored: int, new: int) -> int:
        """How often a counter jumps when the incarnation with the number `restored` is continued as `new`."""
        return self.unread + new - max(restored, self.highest)

    def _watch(self, handler: Handler, restored_tokens: _TokensBySecret) -> Handler:
        def handle(transaction: Transaction, command: Command, context: Context) -> Result:
            result = handler(transaction, command, context)
            for (table, key), packed in transaction.writes.items():
                if table == TOKENS.name and packed is None:
                    self.withdrawn.add(key)
                elif table == TOKENS.name and packed is not None:
                    self._note_token(transaction, key, TOKENS.decode(packed), restored_tokens)
                elif table == USED_CODES.name and packed is not None:
                    self._note_record(key, USED_CODES.decode(packed))
            return result

        return handle

    def _note_token(self, reads: Reads, key: bytes, token: Token, restored_tokens: _TokensBySecret) -> None:
        noted = LaterToken(token, _lasting_progress(reads, token), token.last_used_ms)
        self.tokens[key] = self.tokens[key].merge(noted) if key in self.tokens else noted
        if not token.user_id:
            self.withdrawn.add(key)
        elif token.type.has_codes and not _is_assigned(restored_tokens.state, key) and _is_assigned(reads, key):
            for restored_key in restored_tokens.find(token):
                if restored_key != key and _is_assigned(reads, restored_key):
                    self.twins.setdefault(restored_key, set()).add(key)

    def _note_record(self, key: bytes, record: UsedCodes) -> None:
        record = UsedCodes(record.positions, claimed=record.claimed)  # its other fields are about the later tokens
        self.records[key] = used_codes.merge_records(self.records.get(key, record), record)


def _lasting_progress(reads: Reads, token: Token) -> Progress:
    """A later token's progress, without the skips of an earlier restore that are not repeated.

    These are very large jumps, and all time steps, since that restore's clock may have been wrong.
    """
    if not token.type.has_codes:
        return Progress(STEP_NONE, STEP_NONE, STEP_NONE)
    progress = used_codes.progress_of(token, used_codes.read_record(reads, token, VERSION))
    if token.type is TokenType.TOTP or token.closed > SKIPPED_CODES_MAX:
        return progress._replace(closed=progress.claimed)
    return progress


def _is_assigned(reads: Reads, key: bytes) -> bool:
    token = reads.read(TOKENS, key)
    return token is not None and bool(token.user_id)


def list_tokens(state: State, is_wanted: Callable[[bytes, bytes], bool]) -> Iterator[tuple[bytes, Token]]:
    """The tokens that are wanted by their key and packed record, and all those of deleted users."""
    for key in state.keys(TOKENS):
        packed = state.read_packed(TOKENS, key)
        if packed is not None and is_wanted(key, packed):
            yield key, TOKENS.decode(packed)
    for key in state.keys(DELETED_USERS):
        deleted = state.read(DELETED_USERS, key)
        for device in deleted.devices if deleted else ():
            if device.token is not None:
                yield device.token_id.encode(), device.token


def shows_all_use(earlier: State, later: State) -> bool:
    """Whether `later` shows all that the entries since `earlier` would. Time-based codes expire in any case."""
    missing = list_tokens(earlier, lambda key, _packed: later.read_packed(TOKENS, key) is None)
    deleted = [token for _, token in missing if token.type is TokenType.HOTP]
    if earlier.identity.command_version < features.USED_CODES or later.count(DELETED_TOKENS) >= REMEMBERED_MAX:
        return not deleted  # their codes were not recorded
    # The record of a secret doesn't say which of two twins has accepted its codes.
    earlier_tokens = _TokensBySecret(earlier)
    return all(len(earlier_tokens.find(token)) <= 1 for token in deleted)


class _SecretRankings(NamedTuple):
    """The tokens with one secret, best first. Thousands may share one, so they are compared only once.

    - `twins`: the last accepted position and the key of each token that has a user in the restored state.
    - `used`: the keys of the other later tokens that have signed in, once for each value in `_MERGED_VALUES`.
    - `unused`: the keys of the remaining later tokens, by their accepted position.
    """

    twins: list[tuple[int, bytes]]
    used: list[list[bytes]]
    unused: list[bytes]


# `TokenAdvancer._apply_use` takes the maximum of each, so only the successors that lead in one of them matter.
_MERGED_VALUES: Final = ("progress.claimed", "progress.closed", "last_used_ms", "progress.accepted")


class TokenAdvancer:
    """Carries one `LaterTokenUse` into the restored state. Unless it `is_proven`, it marks no code as accepted."""

    def __init__(self, restored: State, later: LaterTokenUse, *, is_proven: bool) -> None:
        self._restored = restored
        self._later = later
        self._is_proven = is_proven
        self._restored_tokens = _TokensBySecret(restored)
        self._rankings: dict[tuple[int, bytes], _SecretRankings] = {}

    def advance(self, key: bytes, token: Token) -> Token:
        """Return a token of the restored state with its own later codes used up, and those of its successors."""
        if not self._later.tokens and not self._later.records:
            return token
        uses = [self._later.tokens[key]] if key in self._later.tokens else []
        if not token.type.has_codes:
            return replace(token, last_used_ms=max(token.last_used_ms, uses[0].last_used_ms)) if uses else token
        is_out_of_service = not token.user_id or self._restored.read_packed(TOKENS, key) is None
        if is_out_of_service or key in self._later.withdrawn:
            uses += self._list_uses_of_successors(key, token)
        for use in uses:
            token = self._apply_use(token, use)
        return token

    def count_imported(self, key: bytes, token: Token) -> int:
        """By how many counters a later import has advanced a token of the restored state, with no sign-in since."""
        later = self._later.tokens.get(key)
        if later is None or token.type is not TokenType.HOTP:
            return 0
        return later.progress.claimed - max(later.progress.accepted, token.counter - 1)

    def list_records(self, jump: int) -> Iterator[tuple[bytes, UsedCodes]]:
        """What must be merged into USED_CODES, so that a token which is added or assigned refuses the later codes."""
        records = [*self._later.records.items()]
        for key, later in self._later.tokens.items():
            if later.progress.accepted > STEP_NONE and not _is_assigned(self._restored, key):
                record_key = used_codes.list_keys(later.token, VERSION)[0]
                records.append((record_key, UsedCodes((later.progress.accepted,))))
            if later.token.type is TokenType.HOTP and self._restored.read_packed(TOKENS, key) is None:
                # A claim is given back by the cure, and counts only so far beyond the accepted codes.
                claimed = later.progress.closed + jump
                if later.progress.accepted > STEP_NONE:
                    claimed = min(claimed, later.progress.accepted + used_codes.UNPROVEN_CODES_MAX)
                records.append((used_codes.list_keys(later.token, VERSION)[0], UsedCodes(claimed=claimed)))
        for record_key, record in records:
            if self._is_proven:
                yield record_key, record
            else:
                yield record_key, UsedCodes(claimed=max((*record.positions, record.claimed)))

    def _apply_use(self, token: Token, use: LaterToken) -> Token:
        progress = used_codes.progress_of(token, used_codes.read_record(self._restored, token, VERSION))
        if not self._is_proven:
            return used_codes.with_progress(token, progress.merge(use.progress._replace(accepted=progress.accepted)))
        if use.progress.claimed > progress.claimed:
            token = replace(token, drift_steps=use.token.drift_steps)
        token = replace(token, last_used_ms=max(token.last_used_ms, use.last_used_ms))
        return used_codes.with_progress(token, progress.merge(use.progress))

    def _list_uses_of_successors(self, key: bytes, token: Token) -> Iterator[LaterToken]:
        rankings = self._rank_tokens(token)
        added_twins = self._later.twins.get(key, set()) - {key}
        accepted_by_first_twin = next((accepted for accepted, twin in rankings.twins if twin != key), STEP_NONE)
        twins_accepted = max([accepted_by_first_twin, *self._list_accepted(added_twins)])

        def find_successor(later_keys: Iterable[bytes]) -> LaterToken | None:
            for later_key in later_keys:
                if not (later_key in added_twins or later_key == key):
                    return self._later.tokens[later_key]
            return None

        yield from filter(None, map(find_successor, rankings.used))
        unused = find_successor(rankings.unused)
        if unused and unused.progress.accepted > twins_accepted:  # an unused token's counter is only an import's word
            yield _accepted_only(unused.token, unused.progress.accepted)

        # Only the secret's record shows a token that was deleted before the backup that was read.
        known = used_codes.read_record(self._restored, token, VERSION).positions
        for record_key in used_codes.list_keys(token, VERSION):
            record = self._later.records.get(record_key, UsedCodes())
            last = max(set(record.positions).difference(known), default=STEP_NONE)
            if last > twins_accepted:
                yield _accepted_only(token, last)

    def _rank_tokens(self, token: Token) -> _SecretRankings:
        secret = identify_codes(token)
        if secret not in self._rankings:
            twin_keys = set(self._restored_tokens.find(token))
            twins = [(max(self._list_accepted([key]), default=STEP_NONE), key) for key in twin_keys]
            others = [key for key in self._later_keys_by_secret.get(secret, ()) if key not in twin_keys]
            used = [key for key in others if self._later.tokens[key].last_used_ms]
            unused = [key for key in others if not self._later.tokens[key].last_used_ms]
            self._rankings[secret] = _SecretRankings(
                twins=sorted(twins, reverse=True),
                used=[self._sort_later_keys(used, value) for value in _MERGED_VALUES],
                unused=self._sort_later_keys(unused, "progress.accepted"),
            )
        return self._rankings[secret]

    def _sort_later_keys(self, keys: Iterable[bytes], value: str) -> list[bytes]:
        read_value = attrgetter(value)
        return sorted(keys, key=lambda key: read_value(self._later.tokens[key]), reverse=True)

    def _list_accepted(self, keys: Iterable[bytes]) -> Iterator[int]:
        """The last positions that these tokens have accepted, in the restored state and later."""
        for key in keys:
            if (token := self._restored.read(TOKENS, key)) is not None:
                yield _lasting_progress(self._restored, token).accepted
            if key in self._later.tokens:
                yield self._later.tokens[key].progress.accepted

    @cached_property
    def _later_keys_by_secret(self) -> dict[tuple[int, bytes], list[bytes]]:
        keys = defaultdict(list)
        for key, later in self._later.tokens.items():
            if later.token.type.has_codes:
                keys[identify_codes(later.token)].append(key)
        return keys


def merge_later_records(jump: int, *advancers: TokenAdvancer) -> dict[bytes, UsedCodes]:
    """The records that the later data adds to USED_CODES, by their keys. Counters skip `jump` further codes."""
    records: dict[bytes, UsedCodes] = {}
    for advancer in advancers:
        for key, record in advancer.list_records(jump):
            records[key] = used_codes.merge_records(records.get(key, record), record)
    return records


def _accepted_only(token: Token, position: int) -> LaterToken:
    return LaterToken(token, Progress(position, position, position), last_used_ms=0)
