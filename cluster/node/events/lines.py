"""The format of the audit trail: one event is one line, a JSON object. Its last field chains it to the previous line.

The chain value is SHA-256 over the previous chain value (32 bytes; zeros before the first line) and the bytes of the
line before `,"chain":`. docs/events.md describes the format for programs that read the files themselves.
"""

from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from enum import StrEnum
from hashlib import sha256
from typing import Final, NamedTuple

import msgspec

from cluster.node.events.addresses import AddressKey
from cluster.node.events.event_changes import WITHHELD, with_changes
from cluster.services.audit.event_source import EventRecord
from cluster.state.apply import State
from cluster.state.core.names import STAFF_USER
from cluster.state.core.owned_names import is_owned, name_of
from cluster.state.core.results import ACCEPTANCES, Event, OwnEvent, Reason, StepEvent, decision_of
from cluster.state.sign_in import tallies

FORMAT: Final = 1
CHAIN_BYTES: Final = 32
CHAIN_START: Final = bytes(CHAIN_BYTES)
LINE_BYTES_MAX: Final = 64 * 1024
NAME_CHARACTERS_MIN: Final = 3  # shorter names occur within many words

_OPENING: Final = b',"chain":"'
_CLOSING: Final = b'"}'
_TAIL_BYTES: Final = len(_OPENING) + 2 * CHAIN_BYTES + len(_CLOSING)
_LAST_MS: Final = 253_402_300_799_999
_encode: Final = msgspec.json.Encoder().encode
# The texts for decision and reason, by reason; empty for NONE.
_DECISIONS: Final = {each: decision.name if (decision := decision_of(each)) else "" for each in Reason}
_REASONS: Final = {each: each.name if each else "" for each in Reason}


class Note(StrEnum):
    """The kinds of lines that are not events of the cluster but notes of the node about its file."""

    BEGIN = "begin"  # the first line of a file
    POSITION = "position"  # the lines above include all events up to `index`
    GAP = "gap"  # the events of the log entries `from_index` to `index` are missing; `why` has the reason


class Line(EventRecord, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """A line without its chain value: an event, or a note, whose `time` is that of the node's clock."""

    sealed_address: bytes = b""
    from_index: int = 0
    file: int = 0
    oldest: int = 0
    node: str = ""
    cluster: str = ""
    incarnation: str = ""
    previous: str = ""
    format: int = 0
    why: str = ""

    def __repr__(self) -> str:
        return f"<Line {self.index} {self.kind}>"


_decode: Final = msgspec.json.Decoder(Line).decode


class Place(NamedTuple):
    """How far a trail goes: up to event `number` of log entry `entry`, or WHOLE for all events of that entry."""

    entry: int
    number: int


WHOLE: Final = 1 << 62


class DamagedLine(Exception):
    """`what` says what is wrong with the line, without quoting it."""

    def __init__(self, what: str) -> None:
        super().__init__(what)
        self.what = what


class ChainedLine(NamedTuple):
    """A line that was read, and the chain value after it."""

    line: Line
    chain: bytes


def place_of(line: Line) -> Place:
    """How far a trail goes that ends with this line."""
    if line.kind in set(Note) or line.number >= line.of:
        return Place(line.index, WHOLE)
    return Place(line.index, line.number)


def chain_line(line: Line, previous: bytes) -> tuple[bytes, bytes]:
    """The bytes of a line, including the line end, and the chain value after it."""
    body = _encode(line)[:-1]
    chain = sha256(previous + body).digest()
    return b"".join((body, _OPENING, chain.hex().encode(), _CLOSING, b"\n")), chain


def verify_line(data: bytes, previous: bytes | None) -> ChainedLine:
    """Read and verify one line (without its line end).

    `previous`: the chain value before it. None: this is the first line of a file, which names that value itself.

    Raises:
        DamagedLine: the line has another format, or does not follow the previous one.
    """
    if len(data) > LINE_BYTES_MAX:
        raise DamagedLine("is longer than a line may be")
    body = data[:-_TAIL_BYTES]
    tail = data[-_TAIL_BYTES:]
    if len(tail) < _TAIL_BYTES or not tail.startswith(_OPENING) or not tail.endswith(_CLOSING):
        raise DamagedLine("does not end with its chain")
    try:
        line = _decode(body + b"}")
    except ValueError, msgspec.DecodeError:
        raise DamagedLine("is not a line of this format") from None
    if previous is None:
        previous = previous_of(line)
    chain = sha256(previous + body).digest()
    if chain.hex().encode() != tail[len(_OPENING) : -len(_CLOSING)]:
        raise DamagedLine("was changed, or does not follow the line before it")
    return ChainedLine(line, chain)


def peek(data: bytes) -> Line | None:
    """Read a line without verifying its chain value, to search a file. None if it has another format."""
    try:
        return _decode(data[:-_TAIL_BYTES] + b"}")
    except ValueError, msgspec.DecodeError:
        return None


def chain_of(data: bytes) -> str:
    """The chain value that a line ends with, not verified."""
    return data[-_TAIL_BYTES + len(_OPENING) : -len(_CLOSING)].decode("ascii", "replace")


def previous_of(begin: Line) -> bytes:
    """The chain value before a file, which the file's first line names.

    Raises:
        DamagedLine: this is not a first line.
    """
    if begin.kind != Note.BEGIN:
        raise DamagedLine("is not the first line of a file")
    if begin.format != FORMAT:
        raise DamagedLine(f"begins a file of format {begin.format}, but this program reads format {FORMAT}")
    try:
        previous = bytes.fromhex(begin.previous)
    except ValueError:
        raise DamagedLine("does not name the chain value before it") from None
    if len(previous) != CHAIN_BYTES:
        raise DamagedLine("does not name the chain value before it")
    return previous


def timestamp(at_ms: int) -> str:
    """A time as ISO 8601 in UTC, with milliseconds. The latest is the end of the year 9999."""
    seconds, milliseconds = divmod(min(at_ms, _LAST_MS), 1000)
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%dT%H:%M:%S}.{milliseconds:03d}Z"


def lines_of(
    index: int,
    stamp_ms: int,
    events: Sequence[Event],
    pseudonym: Callable[[str], str],
    prefix: str,
    key: AddressKey | None = None,
    methods: Sequence[str] = (),
) -> list[Line]:
    """The events of one log entry as lines, equal on all nodes.

    `prefix`: how this cluster's identities begin. Without `key`, source addresses are left out. `methods` are the
    result of `methods_of`.
    """
    time = timestamp(stamp_ms)
    expanded = with_changes(events, pseudonym)
    return [
        Line(
            index=index,
            time=time,
            kind=event.kind,
            decision=_DECISIONS[event.reason],
            reason=_REASONS[event.reason],
            pseudonym=pseudonym(event.user_id) if event.user_id else "",
            subject=_without_name(getattr(event, "subject", ""), event.user_id),
            token_id=event.token_id,
            client=_hide_staff_name(event.client.removeprefix(prefix), pseudonym),
            application=_without_name(event.application, event.user_id),
            request_id=event.request_id,
            number=number,
            of=len(expanded),
            step=isinstance(event, StepEvent),
            changed=getattr(event, "changed", ()),
            rule=_without_name(getattr(event, "rule", ""), event.user_id),
            revision=getattr(event, "revision", 0),
            count=getattr(event, "count", 0),
            changes=changes,
            by_user=isinstance(event, OwnEvent),
            method=methods[position] if methods else "",
            sealed_address=key.seal(event.address, index, number, time) if key and event.address else b"",
        )
        for number, (position, event, changes) in enumerate(expanded, 1)
    ]


def methods_of(state: State, events: Sequence[Event]) -> Sequence[str]:
    """Return the method of each event that is an accepted sign-in, since its device may be deleted later."""
    return [
        tallies.method_of(state, each.kind, each.token_id).name
        if each.kind in tallies.KINDS and each.reason in ACCEPTANCES
        else ""
        for each in events
    ]


def address_of(line: Line, key: AddressKey) -> str:
    return key.open(line.sealed_address, line.index, line.number, line.time) if line.sealed_address else ""


def _hide_staff_name(client: str, pseudonym: Callable[[str], str]) -> str:
    """Return the caller with any user name replaced by a pseudonym, because the trail is not encrypted."""
    return STAFF_USER + pseudonym(client.removeprefix(STAFF_USER)) if client.startswith(STAFF_USER) else client


def _without_name(text: str, user_id: str) -> str:
    """Free text, or WITHHELD if it contains the user's name: the trail is not encrypted."""
    if not text:
        return text
    names = (user_id.casefold(), name_of(user_id).casefold()) if is_owned(user_id) else (user_id,)
    has_name = any(len(name) >= NAME_CHARACTERS_MIN and name in text.casefold() for name in names)
    return WITHHELD if has_name else text
