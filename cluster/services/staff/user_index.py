"""A search index that finds users by any part of their names, email address or phone number, and by their state.

The index has one line of text and one byte of flags for each user, grouped into parts of a few dozen users. A trigram
index says in which parts any three characters occur, so a search examines few parts, and a count examines only the
flags. Updates are incremental: the state's tables consist of pieces that are copied on write (`copy_on_write`), so a
piece that is still the same object has not changed. All work is done by generators that yield often: see `core.slices`.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Generator, Hashable, Iterable, Iterator, Mapping, Sequence
from functools import cache, reduce
from itertools import compress, islice
from operator import and_, or_
from typing import Any, Final, NamedTuple
from unicodedata import combining, normalize

import msgspec

from cluster.services.core.changed_keys import changed_keys, changed_pieces
from cluster.services.rules import traits
from cluster.services.rules.traits import Traits
from cluster.state.apply import State
from cluster.state.challenges.records import LEASE_OF
from cluster.state.clients.records import LEASES
from cluster.state.core.copy_on_write import FrozenPieces
from cluster.state.core.owned_names import is_owned_key
from cluster.state.core.results import ACCEPTANCES
from cluster.state.core.sourced_groups import LOCAL
from cluster.state.core.store import Table
from cluster.state.rules import memberships
from cluster.state.rules.records import DIRECTORY_REPORTS, MEMBERSHIPS
from cluster.state.sessions.records import LINKS, OWN_ACCESS
from cluster.state.settings.records import OathPin
from cluster.state.sign_in import attempts, working_factors
from cluster.state.sign_in.records import ATTEMPTS, LOCKOUTS, PINS, RECOVERY_CODES, STREAKS
from cluster.state.staff.records import STAFF
from cluster.state.tokens.records import ADDED_WITH, TOKENS, TokenStatus
from cluster.state.users import blocks, former_users
from cluster.state.users.group_methods import methods_of
from cluster.state.users.owned_users import count_site_users, site_keys_from
from cluster.state.users.records import (
    BLOCKS,
    FORMER_USERS,
    GROUP_METHODS,
    LOCAL_USERS,
    NOBODY,
    USER_DETAILS,
    USERS,
    Method,
    UserDetails,
)
from watchword.v1 import console_pb2 as console

PARTS: Final = 1_024  # each part is searched without yielding
USERS_A_STEP: Final = 20  # users indexed without yielding
QUICK_PARTS: Final = 32  # parts searched without yielding, unless many users are found
USERS_FOUND: Final = 200
_PHONE: Final = re.compile(r"\(?[+0-9][0-9 ()/.-]{2,}")
_BLANKS: Final = re.compile(r"[ ()/.-]")
_UMLAUTS: Final = str.maketrans({"ä": "ae", "ö": "oe", "ü": "ue"})
_STROKES: Final = str.maketrans("øłđı", "oldi")  # letters that Unicode does not decompose
# The flags of a user, as bits of a byte. _BARE means that the user has no active device.
_DISABLED = 1
_BARE = 2
_CALLS = 4
_TEXTS = 8
_SIGNED_IN = 16
_INVITED = 32
_WITH_PIN = 64
_PINS_REQUIRED: Final = 128  # a flag of the cluster, used with _CALLS and _TEXTS: see _set_up
_BY_METHOD: Final = {Method.PHONE_CALL: _CALLS, Method.TEXT_MESSAGE: _TEXTS}
LOCKED: Final = console.PERSON_STATE_LOCKED
DISABLED: Final = console.PERSON_STATE_DISABLED
BLOCKED: Final = console.PERSON_STATE_BLOCKED
NO_FACTOR: Final = console.PERSON_STATE_NO_FACTOR
LINK_UNUSED: Final = console.PERSON_STATE_LINK_UNUSED
NEVER_SIGNED_IN: Final = console.PERSON_STATE_NEVER_SIGNED_IN
IS_STAFF: Final = console.PERSON_STATE_STAFF
NO_PIN: Final = console.PERSON_STATE_NO_PIN
STATES: Final[tuple[int, ...]] = (
    *(LOCKED, BLOCKED, DISABLED, NO_FACTOR, NO_PIN),
    *(LINK_UNUSED, NEVER_SIGNED_IN, IS_STAFF),
)
# Few users are in these states. Each has its own tables, but a row there does not always mean that the user is in the
# state, so a predicate decides.
_IS_IN: Final[Mapping[int, tuple[tuple[Table[Any], ...], Callable[[State, bytes, int], bool]]]] = {
    LOCKED: (
        (*LOCKOUTS, STREAKS),
        lambda state, key, now_ms: attempts.locked_anywhere_until_ms(state, key, now_ms) > 0,
    ),
    BLOCKED: ((BLOCKS,), blocks.is_blocked),
    IS_STAFF: ((STAFF,), lambda state, key, _now_ms: state.read_packed(STAFF, key) is not None),
}


Steps = Generator[None]


class _Try(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The leading fields of an Attempt. The rest is not decoded."""

    at_ms: int
    reason: int


class _Owned(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The leading fields of a Token."""

    user_id: str
    type: int
    status: int


_tries: Final = msgspec.msgpack.Decoder(list[_Try]).decode
_owned: Final = msgspec.msgpack.Decoder(_Owned).decode
_ACCEPTED: Final = frozenset(map(int, ACCEPTANCES))


class Wanted(NamedTuple):
    """A search. Each word has one or two forms, and at least one form of each word must occur."""

    words: tuple[tuple[str, ...], ...] = ()
    group: str = ""
    states: tuple[int, ...] = ()
    group_source: str = ""


class GroupCounts(NamedTuple):
    """The numbers of users by SOURCE:NAME, with each spelling of a name apart."""

    members: Counter[str]
    unenrolled: Counter[str]


class Found(NamedTuple):
    """A page of matching users, in order, and the total number of matches."""

    user_ids: tuple[str, ...]
    is_last: bool
    total: int


class _User(NamedTuple):
    """A user's index entry. `text` is case-folded. Each group is written SOURCE:NAME, and is enclosed in tabs."""

    text: str
    groups: str
    known: int
    traits: Traits  # the same for users whom the access rules can't tell apart


class _Part(NamedTuple):
    """A part of the index: the users' keys, their texts and groups as lines in the same order, and their flags."""

    keys: tuple[bytes, ...] = ()
    texts: str = ""
    groups: str = ""
    known: bytearray = bytearray()
    traits: tuple[Traits, ...] = ()

    def users(self) -> dict[bytes, _User]:
        lines = self.texts.split("\n"), self.groups.split("\n")
        rows = zip(self.keys, *lines, self.known, self.traits, strict=False)
        return {key: _User(text, groups, known, alike) for key, text, groups, known, alike in rows}

    def find_matches(self, search: Wanted, states: bytes) -> Sequence[bytes]:
        """Return the keys of the users that match the search. `states` maps each flag byte to 1 if it matches."""
        for forms in search.words:
            if forms[0] not in self.texts and forms[-1] not in self.texts:
                return ()
        found = self.known.translate(states) if search.states else b"\1" * len(self.keys)
        if 1 not in found:
            return ()
        places: Iterable[int] = compress(range(len(found)), found)
        lines = self.texts.split("\n") if search.words else []
        for one, *other in search.words:
            places = [at for at in places if one in lines[at] or (other and other[0] in lines[at])]
        if search.group_source:  # as in access rules, only ASCII is folded
            exact = f"\t{search.group_source}:{search.group}\t".encode().lower()
            rows = self.groups.encode().lower().split(b"\n")
            places = [at for at in places if exact in rows[at]]
        elif search.group:
            wanted_group = fold(f"\t{LOCAL}:{search.group}\t")
            lines = fold(self.groups).split("\n")
            places = [at for at in places if wanted_group in lines[at]]
        return tuple(map(self.keys.__getitem__, places))


def build_search(text: str, group: str, states: Iterable[int], group_source: str = "") -> Wanted:
    """Build a search from the text that was entered."""
    folded = fold(text).strip()
    if _PHONE.fullmatch(folded):
        digits = _BLANKS.sub("", folded)
        # 0049 means +49, and a national number's leading 0 is omitted after the country code.
        forms = (digits, f"+{digits[2:]}") if digits.startswith("00") else (digits.removeprefix("0"),)
        return Wanted((forms,), group, tuple(states), group_source)
    return Wanted(tuple((word,) for word in folded.split()), group, tuple(states), group_source)


def signed_in_ms(state: State, key: bytes) -> int:
    """The time of the last acceptance among a user's latest attempts; 0 without one."""
    packed = state.read_packed(ATTEMPTS, key)
    if packed is not None:
        for attempt in reversed(_tries(packed)):
            if attempt.reason in _ACCEPTED:
                return attempt.at_ms
    return 0


def fold(text: str) -> str:
    return text.lower() if text.isascii() else normalize("NFC", text).casefold().replace("’", "'")


def _spellings(name: str) -> str:
    """Return a folded name with the spellings that staff type for it: Müller is also found as Muller and Mueller."""
    folded = fold(name)
    if folded.isascii():
        return folded
    bare = "".join(each for each in normalize("NFKD", folded) if not combining(each)).translate(_STROKES)
    return "\t".join(dict.fromkeys((folded, bare, folded.translate(_UMLAUTS))))


class _Places:
    """A trigram index, which maps three consecutive characters to a bit mask of the parts that contain them.

    Entries are never removed, so a lookup may return false positives.
    """

    def __init__(self) -> None:
        self._parts: dict[tuple[str, ...], int] = {}

    def add(self, number: int, texts: str) -> None:
        parts = self._parts
        bit = 1 << number
        for three in set(zip(texts, texts[1:], texts[2:], strict=False)):
            parts[three] = parts.get(three, 0) | bit

    def parts_with_words(self, words: Iterable[Sequence[str]]) -> Sequence[int]:
        """The numbers of the parts in which one form of each word may occur."""
        found = every = (1 << PARTS) - 1
        for forms in words:
            found &= reduce(or_, (self._parts_with_text(form, every) for form in forms))
        return [number for number, bit in enumerate(reversed(f"{found:b}")) if bit == "1"]

    def _parts_with_text(self, text: str, every: int) -> int:
        threes = zip(text, text[1:], text[2:], strict=False)
        return reduce(and_, (self._parts.get(three, 0) for three in threes), every)


class UserIndex:
    """The index of all users. Use it only on the event loop, and run only one `refresh` at a time."""

    def __init__(self) -> None:
        self._parts: list[_Part] = [_Part()] * PARTS
        self._places = _Places()
        self._seen: dict[Table[Any], FrozenPieces] = {}
        self._directories: tuple[object, ...] = ()  # they and a setting decide whose memberships count
        self._kinds: dict[tuple[object, ...], tuple[int, str]] = {}  # see _kind_of
        self._traits: dict[Hashable, int] = {}  # the parts of traits, numbered as they appear
        self._names: dict[bytes, bytes] = {}  # ids of present and former users, by pseudonym

    # Changes

    def refresh(self, state: State) -> Steps:
        """Index the users that have changed since the last refresh. The first refresh indexes all users."""
        tables: tuple[Table[Any], ...] = (GROUP_METHODS, FORMER_USERS, *_OWNERS)
        pieces = {table: state.pieces(table) for table in tables}
        before = self._seen
        for piece, former in changed_pieces(pieces[FORMER_USERS], before.get(FORMER_USERS, ())):
            for key in changed_keys(piece, former):
                self._name(state, key)
            yield
        changed: dict[int, set[bytes]] = defaultdict(set)
        directories = (*state.keys(DIRECTORY_REPORTS), state.settings.lenient_directory)
        if pieces[GROUP_METHODS] != before.get(GROUP_METHODS) or directories != self._directories:
            # The methods or groups of any user may have changed.
            before = {}
            self._kinds = {}
            for number, part in enumerate(self._parts):  # some of these users may have been deleted meanwhile
                changed[number].update(part.keys)
                yield
        for table, owners in _OWNERS.items() if before else [(USERS, changed_keys)]:
            for piece, former in changed_pieces(pieces[table], before.get(table, ())):
                for key in owners(piece, former):
                    if is_owned_key(key):  # only the audit trail needs these users, for their names
                        if table is USERS:
                            self._name(state, key)
                    elif table is ATTEMPTS:
                        self._note_attempt(state, key)
                    else:
                        changed[hash(key) % PARTS].add(key)
                yield
        for number, keys in changed.items():
            yield from self._read(state, number, keys)
        self._seen = pieces
        self._directories = directories

    def _note_attempt(self, state: State, key: bytes) -> None:
        """Update a user after a sign-in attempt, the most frequent change. Only the first acceptance changes a flag."""
        part = self._parts[hash(key) % PARTS]
        if key in part.keys:
            place = part.keys.index(key)
            if not part.known[place] & _SIGNED_IN and signed_in_ms(state, key):
                part.known[place] |= _SIGNED_IN

    def _read(self, state: State, number: int, keys: set[bytes]) -> Steps:
        """Reindex these users of a part."""
        users = self._parts[number].users()
        new = list[str]()
        for count, key in enumerate(keys):
            if count % USERS_A_STEP == 0:
                yield
            user = self._user_of(state, key)
            if user is None:
                if users.pop(key, None) is not None:
                    self._name(state, key)
                continue
            former = users.get(key)
            if former is None:
                self._name(state, key)
            if former is None or former.text != user.text:
                new.append(user.text)
            users[key] = user
        self._places.add(number, "\n".join(new))
        texts, groups, known, alike = zip(*users.values(), strict=True) if users else ((), (), (), ())
        self._parts[number] = _Part(tuple(users), "\n".join(texts), "\n".join(groups), bytearray(known), alike)

    def _user_of(self, state: State, key: bytes) -> _User | None:
        user = state.read(USERS, key)
        if user is None:
            return None
        details = state.read(USER_DETAILS, key) or NOBODY
        known = 0 if user.enabled else _DISABLED
        for token_id in user.token_ids:
            token = state.read_packed(TOKENS, token_id.encode())
            if token is not None and _owned(token).status == TokenStatus.ACTIVE:
                break
        else:
            known |= _BARE
        allowed, groups = self._kind_of(state, key, details)
        if details.phone or details.backup_phone or details.phones_before:
            known |= allowed
        if signed_in_ms(state, key):
            known |= _SIGNED_IN
        if state.read_packed(PINS, key) is not None:
            known |= _WITH_PIN
        access = state.read(OWN_ACCESS, key)
        link = state.read(LINKS, access.link) if access is not None and access.link else None
        if link is not None and not link.holder and not link.for_pin:
            known |= _INVITED
        texts = key.decode(), fold(details.mail), details.phone, details.backup_phone, _spellings(details.display_name)
        own = traits.read_traits(state, key, user, details)
        alike = Traits(*[self._traits.setdefault(each, len(self._traits)) for each in own])
        return _User("\t".join(texts), groups, known, alike)

    def _kind_of(self, state: State, key: bytes, details: UserDetails) -> tuple[int, str]:
        """Return the flags of the allowed phone methods, and the groups as in `_User`. The result is cached."""
        stored = None if state.read_packed(LOCAL_USERS, key) else state.read_packed(MEMBERSHIPS, key)
        kind = (details.method, details.allowed, details.group, details.other_groups, details.source, stored)
        if (known := self._kinds.get(kind)) is None:
            methods = methods_of(state, details)
            names = [":".join(each) for each in memberships.with_sources(state, key, details)]
            allowed = sum(bit for method, bit in _BY_METHOD.items() if method in methods)
            known = self._kinds[kind] = allowed, "\t".join(("", *names, "")) if names else ""
        return known

    def _flags_of(self, key: bytes) -> int:
        part = self._parts[hash(key) % PARTS]
        return part.known[part.keys.index(key)] if key in part.keys else 0

    # Names

    def name_of(self, state: State, pseudonym: str) -> str:
        """Return the name of the current or former user with this pseudonym from the audit trail, or ""."""
        key = self._names.get(bytes.fromhex(pseudonym))
        return "" if key is None or not former_users.is_named(state, key) else key.decode()

    def _name(self, state: State, key: bytes) -> None:
        """Add the pseudonym of a new user, or remove that of a user whose name was erased."""
        if former_users.is_named(state, key):
            self._names[state.pseudonyms.digest(key)] = key
        else:
            self._names.pop(state.pseudonyms.digest(key), None)

    # Searches. They need a completed `refresh`; a later one may run concurrently.

    def find(self, state: State, search: Wanted, after: str, limit: int, now_ms: int) -> Generator[None, None, Found]:
        """Up to `limit` users whose ids come after `after`."""
        begin = after.encode()
        best = list[bytes]()
        total = 0
        if not any(search):
            keys = (key for key in site_keys_from(state, begin) if key != begin)
            best = list(islice(keys, limit + 1))
            total = count_site_users(state)
        else:
            for matching in self._find_matches(state, search, now_ms):
                total += len(matching)
                last = best[-1] if len(best) > limit else None
                if first := [key for key in matching if key > begin and (last is None or key < last)]:
                    best = sorted(best + first)[: limit + 1]
                yield
        return Found(tuple(key.decode() for key in best[:limit]), len(best) <= limit, total)

    def _find_matches(self, state: State, search: Wanted, now_ms: int) -> Generator[Sequence[bytes]]:
        """Yield the keys of the matching users, in batches."""
        states = _bytes_in(frozenset(search.states), _set_up(state, now_ms))
        numbers: Iterable[int] = self._places.parts_with_words(search.words)
        few: set[bytes] | None = None
        if small := [each for each in search.states if each in _IS_IN]:
            few = set()
            for some in _scan_small_table(state, small, now_ms):
                few.update(some)
                yield ()
            numbers = {hash(key) % PARTS for key in few}.intersection(numbers)
        found: list[bytes] = []
        for count, number in enumerate(numbers):
            found += self._parts[number].find_matches(search, states)
            if len(found) > USERS_FOUND or count % QUICK_PARTS == 0:
                yield found if few is None else [key for key in found if key in few]
                found = []
        yield found if few is None else [key for key in found if key in few]

    def count(self, state: State, now_ms: int) -> Generator[None, None, dict[int, int]]:
        """The number of users in each state."""
        counts = dict.fromkeys(STATES, 0)
        set_up = _set_up(state, now_ms)
        for which in STATES:
            if which in _IS_IN:
                for some in _scan_small_table(state, [which], now_ms):
                    counts[which] += len(some)
                    yield
                continue
            states = _bytes_in(frozenset({which}), set_up)
            for number, part in enumerate(self._parts):
                counts[which] += part.known.translate(states).count(1)
                if number % QUICK_PARTS == 0:
                    yield
        return counts

    def count_groups(self, state: State, now_ms: int) -> Generator[None, None, GroupCounts]:
        counts = GroupCounts(Counter(), Counter())
        states = _bytes_in(frozenset({NO_FACTOR}), _set_up(state, now_ms))
        for part in self._parts:
            lines = part.groups.split("\n")
            for counter, chosen in zip(counts, (lines, compress(lines, part.known.translate(states))), strict=True):
                counter.update(filter(None, "".join(chosen).split("\t")))
            yield
        return counts

    def samples(self, apart: set[bytes]) -> traits.Samples:
        """Yield the users of each part with their traits, except for those `apart`."""
        for part in list(self._parts):
            users: Iterable[tuple[bytes, Traits | None]] = zip(part.keys, part.traits, strict=True)
            yield users if apart.isdisjoint(part.keys) else [(key, None if key in apart else e) for key, e in users]

    def first_with(
        self, holds: Callable[[bytes], bool], after: bytes, limit: int
    ) -> Generator[None, None, list[bytes]]:
        """Return the first keys after `after` for which a condition holds. It is tested once for equal devices."""
        verdicts = dict[Hashable, bool]()
        found = list[bytes]()
        for part in self._parts:
            alike = [each.devices for each in part.traits]
            for devices in set(alike).difference(verdicts):
                verdicts[devices] = holds(part.keys[alike.index(devices)])
            found += filter(after.__lt__, compress(part.keys, map(verdicts.__getitem__, alike)))
            if len(found) > 2 * limit:
                found = sorted(found)[:limit]
            yield
        return sorted(found)[:limit]

    def states_of(self, state: State, user_id: str, now_ms: int) -> list[int]:
        """The states of one user."""
        key = user_id.encode()
        user = self._user_of(state, key) if is_owned_key(key) else None  # the index omits the users of programs
        known = _states_in(user.known if user else self._flags_of(key), _set_up(state, now_ms))
        return [each for each in STATES if each in known or (each in _IS_IN and _IS_IN[each][1](state, key, now_ms))]


def _scan_small_table(state: State, states: Sequence[int], now_ms: int) -> Generator[Sequence[bytes]]:
    """Yield the keys of the users who are in all of these states, in batches."""
    seen: set[bytes] = set()
    for table in _IS_IN[states[0]][0]:
        after = b""
        while part := list(islice(site_keys_from(state, after + b"\0", table), USERS_A_STEP)):
            after = part[-1]
            keys = [key for key in part if key not in seen]
            seen.update(keys)
            yield [
                key
                for key in keys
                if all(_IS_IN[each][1](state, key, now_ms) for each in states)
                and state.read_packed(USERS, key) is not None
            ]


def _set_up(state: State, now_ms: int) -> int:
    """The bits of the phone methods that are set up, and _PINS_REQUIRED."""
    pins = _PINS_REQUIRED if state.settings.oath_pin == OathPin.REQUIRED else 0
    leases = ((bit, state.read(LEASES, LEASE_OF[method].encode())) for method, bit in _BY_METHOD.items())
    since_ms = now_ms - working_factors.SET_UP_MS
    return pins + sum(bit for bit, lease in leases if lease is not None and lease.is_held(since_ms))


def _is_known(which: int, known: int, set_up: int) -> bool:
    """Return whether a user with the flags `known` is in the state. `set_up` has the cluster's flags."""
    is_bare = bool(known & _BARE) and not known & set_up
    match which:
        case console.PERSON_STATE_DISABLED:
            return bool(known & _DISABLED)
        case console.PERSON_STATE_NO_FACTOR:
            return is_bare
        case console.PERSON_STATE_NO_PIN:
            return bool(set_up & _PINS_REQUIRED) and not known & _WITH_PIN and not is_bare
        case console.PERSON_STATE_LINK_UNUSED:
            return bool(known & _INVITED)
        case console.PERSON_STATE_NEVER_SIGNED_IN:
            return not known & _SIGNED_IN
    return True


@cache
def _states_in(known: int, set_up: int) -> frozenset[int]:
    return frozenset(each for each in STATES if each not in _IS_IN and _is_known(each, known, set_up))


@cache
def _bytes_in(states: frozenset[int], set_up: int) -> bytes:
    """Return a table for `bytes.translate` that maps a flag byte to 1 if its user is in all of these states."""
    return bytes(all(_is_known(each, known, set_up) for each in states) for known in range(256))


# Finding the users whose records have changed, from the pieces of a table


def _users_of_changed_tokens(piece: Mapping[bytes, bytes], former: Mapping[bytes, bytes]) -> Iterator[bytes]:
    """Yield the users of tokens whose traits may have changed. Removing a token also changes the user's record."""
    for key, record in piece.items():
        if (earlier := former.get(key)) is not record:
            token = _owned(record)
            if token.user_id and (earlier is None or traits.traits_of_token(record) != traits.traits_of_token(earlier)):
                yield token.user_id.encode()


def _users_of_changed_links(piece: Mapping[bytes, bytes], former: Mapping[bytes, bytes]) -> Iterator[bytes]:
    for key in changed_keys(piece, former):
        yield LINKS.decode(piece.get(key) or former[key]).user_id.encode()


_OWNERS: Final[Mapping[Table[Any], Callable[[Mapping[bytes, bytes], Mapping[bytes, bytes]], Iterable[bytes]]]] = {
    USERS: changed_keys,
    USER_DETAILS: changed_keys,
    ATTEMPTS: changed_keys,
    PINS: changed_keys,
    MEMBERSHIPS: changed_keys,
    LOCAL_USERS: changed_keys,
    RECOVERY_CODES: changed_keys,
    ADDED_WITH: changed_keys,
    TOKENS: _users_of_changed_tokens,
    LINKS: _users_of_changed_links,
}
