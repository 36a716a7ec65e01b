r"""Logs with the digests that a release gave them. Every later program must give the same.

This is also a plugin for pytest that records them. Run it once for each release, from the commit that is released:

    python -m pytest -p tests.state.released_logs --deselect tests/state/test_released_logs.py \
        tests/{state,services,rules,locations,authority,first_factor} tests/saml/test_keys.py \
        tests/site/test_authors.py tests/console/test_{administration,checklist}.py

Of the logs that the tests apply, it keeps one for each outcome of each kind of command, also by the kind of the command
before it. The logs of 0.2.0 named `weak/…` were recorded with that release, too, and do what version 7 refuses.
"""

import lzma
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final, NamedTuple

import msgspec
import pytest

from cluster.state.apply import DamagedState, NewerCommand, Position, State
from cluster.state.core.codec import split_head, unpack, unpack_group
from cluster.state.handlers import CURRENT
from watchword.version import __version__

DIRECTORY: Final = Path(__file__).with_name("logs")
STEPS_MAX: Final = 80
BYTES_MAX: Final = 64 * 1024


class Log(NamedTuple):
    """`steps` are calls of `State.apply` and `State.configure`, which lead to `digest`. `name`: their test."""

    position: tuple[int, int, int, bytes]
    records: list[tuple[str, bytes, bytes]]
    steps: list[tuple[str, tuple[Any, ...]]]
    digest: bytes
    name: str = ""

    def replay(self) -> tuple[bytes, set[str]]:
        """The digest that this program gives, and the outcomes of all commands."""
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
        return state.running_digest, outcomes


def read(release: str) -> list[Log]:
    return msgspec.msgpack.decode(lzma.decompress((DIRECTORY / f"{release}.xz").read_bytes()), type=list[Log])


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
            digest, outcomes = log.replay()
        except (AssertionError, DamagedState, NewerCommand):
            continue
        if digest == state.running_digest and not outcomes <= _outcomes:  # else the test did more than apply entries
            _kept.append(log._replace(digest=digest, name=item.name))
            _outcomes.update(outcomes)
    _applied.clear()


def pytest_sessionfinish() -> None:
    DIRECTORY.mkdir(exist_ok=True)
    (DIRECTORY / f"{__version__}.xz").write_bytes(lzma.compress(msgspec.msgpack.encode(_kept)))


def _recorded(call: Callable[..., Any]) -> Callable[..., Any]:
    def recorded(state: State, *arguments: Any) -> Any:
        if id(state) not in _applied:
            at = state.position
            position = (at.index, at.term, at.stamp_ms, at.running_digest)
            _applied[id(state)] = state, Log(position, list(state.records()), [], b"")
        result = call(state, *arguments)
        _applied[id(state)][1].steps.append((call.__name__, arguments))
        return result

    return recorded
