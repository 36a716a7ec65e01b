r"""Logs with the digests and the records that a release gave them. Every later program must give the same.

This is also a plugin for pytest that records them. Run it once for each release, from the commit that is released:

    python -m pytest --assert plain -p tests.state.released_logs --deselect tests/state/test_released_logs.py \
        tests/{state,services,rules,locations,authority,first_factor,saml,owned} \
        tests/node/test_{comparisons,pauses,histories}.py tests/site/test_authors.py \
        tests/console/test_{administration,checklist}.py tests/connectors/directory/test_limits.py \
        tests/recovery/test_owned_users.py

Of the logs that the tests apply, it keeps one for each outcome of each kind of command, also by the kind of the command
before it. Add the tests of the release's new commands to that list.
The logs of 0.2.0 named `weak/…` were recorded with that release, too, and do what version 7 refuses.

The running digest covers commands and results, but not what they store. So each log also has a hash of its final
records. `by_archived_program` computes both with a program in `tests/released`.
"""

import lzma
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, Final, NamedTuple

import msgspec
import pytest

from cluster.state.apply import DamagedState, NewerCommand, Position, State
from cluster.state.core.codec import split_head, unpack, unpack_group
from cluster.state.core.records import COMMAND_VERSION_FIRST
from cluster.state.core.store import IDENTITY
from cluster.state.handlers import CURRENT
from cluster.state.members.comparisons import comparable
from datastore.datafile import state_digest
from tests.released import releases
from watchword.version import __version__

DIRECTORY: Final = Path(__file__).with_name("logs")
STEPS_MAX: Final = 160
BYTES_MAX: Final = 64 * 1024


class Log(NamedTuple):
    """`steps` are calls of `State.apply` and `State.configure`, which lead to `digest` and `records_hash`."""

    position: tuple[int, int, int, bytes]
    records: list[tuple[str, bytes, bytes]]
    steps: list[tuple[str, tuple[Any, ...]]]
    digest: bytes
    name: str = ""  # of the test that applied it
    records_hash: bytes = b""

    @classmethod
    def beginning_with(cls, state: State) -> Log:
        at = state.position
        return cls((at.index, at.term, at.stamp_ms, at.running_digest), list(state.records()), [], b"")

    def hash_of(self, records: Iterable[tuple[str, bytes, bytes]]) -> bytes:
        """Records must have the same bytes, except for what `comparable` allows the first release."""
        [version] = (IDENTITY.decode(each).command_version for name, _, each in self.records if name == IDENTITY.name)
        return state_digest(comparable(records) if version == COMMAND_VERSION_FIRST else records)

    def replay(self) -> tuple[bytes, bytes, set[str]]:
        """The digest and the hash of the records that this program gives, and the outcomes of all commands."""
        state, outcomes = State.load(Position(*self.position), self.records), set[str]()
        before = None
        for name, arguments in self.steps:
            results = getattr(state, name)(*arguments) or []
            for payload, answers in zip(arguments[3], results, strict=False):
                _, commands = split_head(unpack_group(payload)) or (0, [b""])
                for command, result in zip(commands, answers, strict=True):
                    envelope, events = unpack(command), [event.kind for event in result.events]
                    outcome = (result.code, result.reason, result.field, events)
                    kind = envelope.kind if envelope else None
                    outcomes.add(f"{kind} {outcome} after {before}")
                    before = kind
        return state.running_digest, self.hash_of(state.records()), outcomes


def read(release: str) -> list[Log]:
    return msgspec.msgpack.decode(lzma.decompress((DIRECTORY / f"{release}.xz").read_bytes()), type=list[Log])


def write(release: str, logs: list[Log]) -> None:
    (DIRECTORY / f"{release}.xz").write_bytes(lzma.compress(msgspec.msgpack.encode(logs)))


def by_archived_program(release: str, logs: list[Log]) -> list[Log]:
    """The logs with the digests and hashes that the release's own program gives them; no digest if it fails to load."""
    with tempfile.TemporaryDirectory() as directory:
        releases.extract(releases.HERE / release / "program.tar.xz", Path(directory))
        command = [sys.executable, "-P", str(Path(__file__).with_name("archived_replay.py")), directory]
        ends = msgspec.msgpack.decode(subprocess.check_output(command, input=msgspec.msgpack.encode(logs)))
    return [log._replace(digest=end[0], records_hash=log.hash_of(end[1])) for log, end in zip(logs, ends, strict=True)]


# The plugin

_applied: dict[int, tuple[State, Log]] = {}  # by the state's id, of the test that runs
_kept: list[Log] = []
_outcomes: set[str] = set()


def pytest_configure() -> None:
    for name in ("apply", "configure"):
        setattr(State, name, _recorded(getattr(State, name)))


@pytest.hookimpl(trylast=True)  # when the test's own patches are undone
def pytest_runtest_teardown(item: pytest.Item) -> None:
    applied = list(_applied.values())
    _applied.clear()
    for state, log in applied:
        if (
            state.vocabulary is not CURRENT
            or len(log.steps) > STEPS_MAX
            or len(msgspec.msgpack.encode(log)) > BYTES_MAX
        ):
            continue
        try:
            digest, records_hash, outcomes = log.replay()
        except AssertionError, DamagedState, NewerCommand:
            continue
        if digest == state.running_digest and not outcomes <= _outcomes:  # else the test did more than apply entries
            _kept.append(log._replace(digest=digest, name=item.name, records_hash=records_hash))
            _outcomes.update(outcomes)
    _applied.clear()


def pytest_sessionfinish() -> None:
    write(__version__, _kept)


def _recorded(call: Callable[..., Any]) -> Callable[..., Any]:
    def recorded(state: State, *arguments: Any) -> Any:
        if id(state) not in _applied:
            _applied[id(state)] = state, Log.beginning_with(state)
        result = call(state, *arguments)
        _applied[id(state)][1].steps.append((call.__name__, arguments))
        return result

    return recorded
