"""The process pauses for a moment while an entry is appended."""

import pytest

from tests.raft.stage import Stage, entry


def test_an_entry_is_appended_also_by_a_process_that_stood_still_for_a_moment(monkeypatch: pytest.MonkeyPatch) -> None:
    """pysyncobj reads the clock twice, and would append nothing if 0.1 s have passed between the two readings."""
    stage = Stage("a")
    a = stage.elect("a")
    stage.settle()
    before, looks = a.journal.last_index, 0

    def late(_engine: object) -> float:
        nonlocal looks
        looks += 1
        return stage.time.now + min(looks, 2) * 0.5

    with monkeypatch.context() as patched:
        patched.setattr(type(a.engine), "monotonic", late)
        a.core.propose(entry(b"one"))
    assert a.journal.last_index == before + 1
