"""The state that the connector stores in the cluster between runs, for connectors on all machines. Pure."""

import hashlib
from collections.abc import Iterable, Mapping
from itertools import accumulate

import msgspec
from msgspec import Struct, field
from msgspec.structs import replace

from connectors.directory.approval import Waiting
from connectors.directory.options import Options
from connectors.directory.users import NAME_BYTES_MAX, Problem, Trouble

PROBLEMS_MAX = 30  # even with names of 256 bytes, they fit into what a connector may store
TEXT_MAX = 160
LEAVING_BYTES_MAX = 1_500  # the total size of the names in `leaving`
ERROR_MAX = 500
SERVERS_MAX = 4
BACKOFF_S_MAX = 3600
CLOCKS_MS = 60_000  # allowed difference between the clocks of the connectors' machines
_URGENT = {
    Trouble.HIDDEN_STATE,
    Trouble.HIDDEN_MEMBERS,
    Trouble.MISSING_GROUP,
    Trouble.UNWATCHED,
    Trouble.WELL_KNOWN,
    Trouble.REFUSED,
    Trouble.STAYS,
    Trouble.NEW_ID,
}


class StoredProblem(Struct, frozen=True):
    """A problem, as `watchword directory status` shows it."""

    who: str
    trouble: str
    where: str


class Memory(Struct, frozen=True, omit_defaults=True):
    """The stored state. Times are in milliseconds UTC, by the clock of the machine that made the run."""

    options: str = ""  # a digest of the options with which `mark` was reached
    mark: str = ""  # the position from which the next run reads the directory's changes
    groups_mark: str = ""  # the same for the groups in use, as `follow_groups` has returned it
    begun_ms: int = 0
    ended_ms: int = 0  # of the last complete run
    full_ms: int = 0  # the beginning of the last complete run with a full comparison
    people: int = 0  # how many users that run found
    known: int = 0  # how many users the cluster has from this connector, for a percentage in `departures_max`
    done: int = 0  # changes applied by the current run, or by the last one
    changes: int = 0  # all changes of that run
    waiting: Waiting | None = None
    leaving: tuple[str, ...] = ()  # some of the users that `waiting` covers
    replaced: int = 0  # how many of these users have an entry with a new id
    error: str = ""  # why the last run failed
    refusals: int = 0  # consecutive refusals by the directory
    problems: int = 0  # the number of all problems, of which `told` has the first
    told: tuple[StoredProblem, ...] = field(default=())
    failed_servers: tuple[tuple[str, str], ...] = ()  # each with its problem
    troubles: tuple[str, ...] = ()  # the kinds of all problems, for `watchword status`
    hidden: tuple[StoredProblem, ...] = ()  # Stored by 0.10.0: a part of `told`
    requested_ms: int = 0  # the operator's last request for which a run was begun, by the cluster's clock
    pause_s: int | None = None  # the next run follows within this time; nodes report a problem if it doesn't
    own_user: str = ""  # the user whose entry is the account in `bind_name`, for `watchword status`
    texts_elsewhere: int = 0  # users whose text messages miss their mobile number, at the last full comparison

    def with_failed_servers(self, problems: Mapping[str, str]) -> Memory:
        failed = tuple((_cut(server, 80), _cut(problem, 80)) for server, problem in problems.items())
        return replace(self, failed_servers=failed[:SERVERS_MAX])

    def with_problems(self, problems: tuple[Problem, ...], *, anew: bool) -> Memory:
        """Return the state with these problems added. With `anew` (after a full comparison), they replace earlier ones.

        Problems that affect who may sign in come first.
        """
        first = sorted(problems, key=lambda problem: problem.trouble not in _URGENT)
        told = [
            StoredProblem(_cut(each.who, NAME_BYTES_MAX), each.trouble.value, _cut(each.where, TEXT_MAX))
            for each in first
        ]
        before = () if anew else tuple(each for each in self.told if each not in told)
        count = len(told) + (0 if anew else self.problems - (len(self.told) - len(before)))
        troubles = sorted({each.trouble for each in told}.union(() if anew else self.troubles))
        return replace(self, problems=count, told=(*told, *before)[:PROBLEMS_MAX], troubles=tuple(troubles))


def _cut(text: str, bytes_max: int) -> str:
    return text.encode()[:bytes_max].decode(errors="ignore")


def some_of(names: Iterable[str]) -> tuple[str, ...]:
    """The first names, as far as they fit into what a connector may store."""
    ordered = sorted(names)
    sizes = accumulate(len(name.encode()) for name in ordered)
    return tuple(name for name, size in zip(ordered, sizes, strict=True) if size <= LEAVING_BYTES_MAX)


_decoder = msgspec.msgpack.Decoder(Memory)


def pack_memory(memory: Memory) -> bytes:
    return msgspec.msgpack.encode(memory)


def unpack_memory(data: bytes) -> Memory:
    """Decode the state. An unreadable state, as from another release, is empty, which causes a full comparison."""
    try:
        memory = _decoder.decode(data) if data else Memory()
    except msgspec.DecodeError, UnicodeDecodeError:
        return Memory()
    return replace(memory, told=memory.hidden + memory.told, hidden=())


def options_digest(options: Options) -> str:
    """Compute a digest of the options that determine which users are selected, and which values they get."""
    deciding = (options.directory.kind, options.directory.base, options.attributes, options.items)
    return hashlib.sha256(msgspec.json.encode(deciding)).hexdigest()[:16]


def is_full(memory: Memory, options: Options, now_ms: int) -> bool:
    """Whether the next run makes a full comparison."""
    return (
        not memory.mark
        or (memory.waiting is not None and memory.waiting.full)
        or memory.options != options_digest(options)
        or not 0 <= now_ms - memory.full_ms < options.full_interval_s * 1000
    )


def pause_s(memory: Memory, options: Options) -> int:
    """The time between two runs. It grows after refusals by the directory, which might otherwise lock the account."""
    return max(options.interval_s, min(options.interval_s << min(memory.refusals, 10), BACKOFF_S_MAX))


def due_ms(memory: Memory, options: Options, approved: str, now_ms: int) -> int:
    """When the next run is due. A longer interval takes effect only after the run that the nodes already expect."""
    if memory.waiting is not None and memory.waiting.run == approved:
        return 0
    if memory.begun_ms - now_ms > CLOCKS_MS and not memory.refusals:
        return 0  # the time is from a clock that was wrong
    wait_s = pause_s(memory, options)
    return memory.begun_ms + min(wait_s, memory.pause_s or wait_s) * 1000
