"""The files of an audit trail: appending, rotation, repair after a crash, and verification."""

from pathlib import Path

import pytest

from cluster.node.events.lines import CHAIN_START, WHOLE, Line, Note, Place, lines_of, timestamp
from cluster.node.events.trail import Owner, Trail, TrailLimits, file_name
from cluster.node.events.verification import files_of, verify
from datastore.errors import InsecurePermissions
from datastore.files import RealFiles
from tests.support.node.trails import (
    CLUSTER_ID,
    NOW_MS,
    OWNER,
    PREFIX,
    PSEUDONYMS,
    events_in,
    lines_in,
    locked,
    open_trail,
    sign_in,
    writer,
)

FILES = RealFiles()
SMALL = TrailLimits(file_bytes=1_500)


@pytest.fixture
def events(tmp_path: Path) -> str:
    return str(tmp_path / "events")


def write(trail: Trail, *indices: int) -> None:
    for index in indices:
        trail.append(lines_of(index, NOW_MS, [sign_in(), locked()], PSEUDONYMS.pseudonym_of, PREFIX))
    trail.sync()


def test_the_first_line_names_the_node(events: str) -> None:
    trail = open_trail(FILES, events)
    trail.close()
    (begin,) = lines_in(FILES, events)
    assert begin == Line(
        1,
        timestamp(NOW_MS),
        Note.BEGIN,
        file=1,
        oldest=1,
        node=OWNER.member_id,
        cluster=CLUSTER_ID,
        incarnation=OWNER.incarnation_id,
        previous=CHAIN_START.hex(),
        format=1,
    )
    assert (Path(events).stat().st_mode & 0o777, (Path(events) / file_name(1)).stat().st_mode & 0o777) == (
        0o700,
        0o600,
    )


def test_an_opened_trail_continues_after_its_last_line(events: str) -> None:
    trail = open_trail(FILES, events)
    write(trail, 2, 3)
    trail.close()
    again = open_trail(FILES, events, 1)
    assert again.place == Place(3, WHOLE)
    write(again, 4)
    again.close()
    assert events_in(FILES, events) == [(i, n) for i in (2, 3, 4) for n in (1, 2)]
    assert verify(files_of([Path(events)])).intact


def test_a_gap_after_a_snapshot_is_noted(events: str) -> None:
    """A new node starts with a data file of its peers; so does a node that was away for long."""
    open_trail(FILES, events, 40).close()
    assert [(line.kind, line.from_index, line.index) for line in lines_in(FILES, events)][1:] == [(Note.GAP, 2, 40)]
    open_trail(FILES, events, 40).close()
    trail = open_trail(FILES, events, 99)
    trail.close()
    assert [(line.kind, line.from_index, line.index) for line in lines_in(FILES, events)][2:] == [(Note.GAP, 41, 99)]
    assert trail.place == Place(99, WHOLE)


def test_a_gap_within_an_entry_names_that_entry_too(events: str) -> None:
    trail = open_trail(FILES, events)
    trail.append(lines_of(5, NOW_MS, [sign_in(), locked()], PSEUDONYMS.pseudonym_of, PREFIX)[:1])
    trail.close()
    open_trail(FILES, events, 8).close()
    gap = lines_in(FILES, events)[-1]
    assert (gap.from_index, gap.index) == (5, 8)


@pytest.mark.parametrize("cut", [1, 30, 200])
def test_an_incomplete_last_line_is_removed(events: str, cut: int) -> None:
    trail = open_trail(FILES, events)
    write(trail, 2, 3)
    trail.close()
    path = Path(events) / file_name(1)
    path.write_bytes(path.read_bytes()[:-cut])
    again = open_trail(FILES, events)
    assert again.place == Place(3, 1)
    assert again.trouble == ""
    again.append(lines_of(3, NOW_MS, [sign_in(), locked()], PSEUDONYMS.pseudonym_of, PREFIX)[1:])
    again.close()
    assert events_in(FILES, events) == [(2, 1), (2, 2), (3, 1), (3, 2)]
    assert verify([path]).intact


def test_zeros_at_the_end_count_as_an_incomplete_line(events: str) -> None:
    trail = open_trail(FILES, events)
    write(trail, 2)
    trail.close()
    path = Path(events) / file_name(1)
    path.write_bytes(path.read_bytes() + bytes(100_000))
    again = open_trail(FILES, events)
    again.close()
    assert again.trouble == ""
    assert verify([path]).intact


@pytest.mark.parametrize("left", [0, 1, 100])
def test_a_file_with_an_incomplete_first_line_is_replaced(events: str, left: int) -> None:
    trail = open_trail(FILES, events)
    write(trail, 2)
    trail.rotate()
    trail.close()
    path = Path(events) / file_name(2)
    path.write_bytes(path.read_bytes()[:left])
    again = open_trail(FILES, events)
    again.close()
    assert again.place == Place(2, WHOLE)
    # The first file is the last one again, and is continued.
    assert verify(files_of([Path(events)])).intact


def test_a_new_file_begins_by_size_and_by_age(events: str) -> None:
    now_ms = NOW_MS
    trail = open_trail(FILES, events, limits=TrailLimits(1_500, 60_000), wall_ms=lambda: now_ms)
    assert not trail.is_full()
    write(trail, 2, 3, 4)
    assert trail.is_full()
    trail.rotate()
    assert not trail.is_full()
    now_ms += 60_000
    assert trail.is_full()
    trail.close()


def test_no_new_file_begins_within_a_log_entry(events: str) -> None:
    trail = open_trail(FILES, events, limits=TrailLimits(1, 1))
    trail.append(lines_of(5, NOW_MS, [sign_in(), locked()], PSEUDONYMS.pseudonym_of, PREFIX)[:1])
    assert not trail.is_full()
    trail.close()


def rotated(events: str, files: int, keep: int = 0) -> list[Path]:
    trail = open_trail(FILES, events, limits=TrailLimits(keep_files=keep))
    for index in range(2, files + 1):
        write(trail, index)
        trail.rotate()
    write(trail, files + 1)
    trail.close()
    return files_of([Path(events)])


def test_only_the_configured_number_of_files_is_kept(events: str) -> None:
    paths = rotated(events, 5, keep=2)
    assert [path.name for path in paths] == [file_name(4), file_name(5)]
    assert verify(paths).intact
    assert verify(paths, whole=True).intact, "the node itself has removed the older files"
    assert verify(paths).first_file == 4


@pytest.mark.parametrize("has_unfinished_file", [False, True])
def test_a_lower_limit_applies_at_the_start_and_the_trail_verifies(events: str, has_unfinished_file: bool) -> None:
    paths = rotated(events, 5)
    if has_unfinished_file:
        FILES.create(f"{events}/{file_name(6)}").close()
    for keep_files in (1, 0):
        open_trail(FILES, events, limits=TrailLimits(keep_files=keep_files)).close()
        assert files_of([Path(events)]) == paths[-1:]
        assert verify(paths[-1:], whole=True).intact


def test_a_lower_limit_applies_while_the_node_runs_and_hides_no_other_removal(events: str) -> None:
    paths, limits = rotated(events, 5), TrailLimits()
    running = writer(FILES, events, limits=limits)
    limits.keep_files = 2
    running.start()
    assert running.close()
    assert files_of([Path(events)]) == paths[-2:]
    assert verify(paths[-2:], whole=True).intact
    assert not verify(paths[-1:], whole=True).intact


def test_a_lower_limit_is_not_noted_within_a_log_entry(events: str) -> None:
    paths, trail = rotated(events, 3), open_trail(FILES, events)
    trail.append(lines_of(9, NOW_MS, [sign_in(), locked()], PSEUDONYMS.pseudonym_of, PREFIX)[:1])
    trail.close()
    running = writer(FILES, events, limits=TrailLimits(keep_files=1))
    running.on_entry_applied(9, NOW_MS, [sign_in(), locked()])
    running.start()
    assert running.close()
    assert events_in(FILES, events)[-2:] == [(9, 1), (9, 2)]
    assert verify(paths[-1:], whole=True).intact


def test_an_interrupted_removal_of_files_is_completed(events: str) -> None:
    paths = rotated(events, 5, keep=2)
    left_over = Path(events) / file_name(3)
    left_over.write_bytes(paths[0].read_bytes())
    left_over.chmod(0o600)
    open_trail(FILES, events).close()
    assert not left_over.exists()


def test_a_damaged_file_stays_and_a_new_one_continues(events: str) -> None:
    trail = open_trail(FILES, events)
    write(trail, 2, 3, 4)
    trail.close()
    path = Path(events) / file_name(1)
    damaged = path.read_bytes().replace(b'"index":3', b'"index":9', 1)
    path.write_bytes(damaged)
    again = open_trail(FILES, events, 3)
    assert again.trouble == "events-00000001.jsonl, line 4, was changed, or does not follow the line before it"
    assert again.place == Place(3, WHOLE)
    write(again, 4)
    again.close()
    assert path.read_bytes() == damaged
    begin = lines_in(FILES, events)[-3]
    assert begin.kind == Note.BEGIN
    assert "line 4" in begin.why
    (finding,) = verify(files_of([Path(events)])).findings
    assert (Path(finding.file).name, finding.line) == (file_name(1), 4)


@pytest.mark.parametrize(
    "owner",
    [Owner("0b" * 16, CLUSTER_ID, "1c" * 16), Owner("0a" * 16, CLUSTER_ID, "2c" * 16)],
    ids=["member", "cluster"],
)
def test_another_member_or_incarnation_begins_a_new_file(events: str, owner: Owner) -> None:
    """After a restore the log's indexes may be lower, and its events must not be taken for written ones."""
    trail = open_trail(FILES, events)
    write(trail, 2, 3)
    trail.close()
    other = open_trail(FILES, events, 2, owner=owner)
    assert other.place == Place(2, WHOLE)
    write(other, 3)
    other.close()
    assert verify(files_of([Path(events)])).intact
    assert [line.node for line in lines_in(FILES, events) if line.kind == Note.BEGIN] == [
        OWNER.member_id,
        owner.member_id,
    ]


def test_a_file_that_other_users_may_read_is_refused(events: str) -> None:
    open_trail(FILES, events).close()
    (Path(events) / file_name(1)).chmod(0o644)
    with pytest.raises(InsecurePermissions, match="chmod"):
        open_trail(FILES, events)


# Verification


def test_verification_counts_files_and_lines(events: str) -> None:
    result = verify(rotated(events, 3))
    assert (result.files, result.lines, result.first_file, result.last_index, result.intact) == (3, 9, 1, 4, True)


@pytest.mark.parametrize(("removed", "what"), [(2, "file 2 is missing before it"), (1, "file 1 is missing, which")])
def test_a_missing_file_is_reported(events: str, removed: int, what: str) -> None:
    paths = rotated(events, 4)
    paths[removed - 1].unlink()
    (finding,) = verify(files_of([Path(events)]), whole=True).findings
    assert what in finding.what


def test_several_missing_files_are_reported_together(events: str) -> None:
    paths = rotated(events, 6)
    for path in paths[1:4]:
        path.unlink()
    (finding,) = verify(files_of([Path(events)])).findings
    assert finding.what == "files 2 to 4 are missing before it"


def test_missing_lines_at_the_end_of_a_file_are_noticed(events: str) -> None:
    paths = rotated(events, 3)
    whole = paths[1].read_bytes()
    paths[1].write_bytes(whole[: whole.rindex(b"\n", 0, -1) + 1])
    (finding,) = verify(paths).findings
    assert (finding.file, finding.line) == (str(paths[1]), 3)
    paths[1].write_bytes(whole[:-10])
    (finding,) = verify(paths).findings
    assert (finding.line, finding.what) == (3, "is cut off before its end")


def test_empty_duplicate_and_foreign_files_are_reported(events: str, tmp_path: Path) -> None:
    paths = rotated(events, 2)
    empty, other = tmp_path / "empty", tmp_path / "other"
    empty.write_bytes(b"")
    other.write_bytes(b"\xff\xfe" * 100_000 + b"\n")
    assert verify([empty]).findings[0].what.startswith("is empty")
    assert not verify([other]).intact
    copy = tmp_path / "copy"
    copy.write_bytes(paths[0].read_bytes())
    assert "the same number" in verify([*paths, copy]).findings[0].what


def test_reordered_repeated_or_missing_lines_are_noticed(events: str) -> None:
    (path,) = rotated(events, 1)
    first, second, third = path.read_bytes().splitlines(keepends=True)
    for changed in ((first, third, second), (first, second, second, third), (first, third), (second, third)):
        path.write_bytes(b"".join(changed))
        assert not verify([path]).intact
