"""Imports of people: all or nothing, in batches, also interrupted and continued. The cluster is simulated."""

import asyncio
import tracemalloc
from pathlib import Path

import pytest

from connectors.imports.batching import CHANGED_MAX
from connectors.imports.errors import FileRefused, MailWaits, Problem
from connectors.imports.plan import Outcome
from connectors.imports.tables.source import SourceFile
from connectors.imports.users import duplicates
from connectors.imports.users.checkpoint import Checkpoint
from connectors.imports.users.import_run import PROBLEMS_MAX, UserImport
from connectors.imports.users.mapping import UserMapping, read_users
from connectors.imports.users.review import SECOND_USER
from connectors.pace import PAUSE_S_MAX
from tests.connectors.imports.fake_users import Cluster
from watchword.errors import Unavailable
from watchword.v1.cluster_pb2 import GetStatusResponse


async def run(path: Path, cluster: Cluster, *, partial: bool = False) -> tuple[Outcome, list[Problem]]:
    problems: list[Problem] = []

    async def sleep(_seconds: float) -> None:
        await asyncio.sleep(0)

    with SourceFile(path) as source:
        work = UserImport(source, read_users(source, UserMapping()), problems.append, sleep=sleep)
        checkpoint = Checkpoint.load_or_create(path, work.identity("", partial=partial))
        outcome = await work.run(cluster, checkpoint, None, partial=partial)
        checkpoint.remove()
        return outcome, problems


def written(path: Path, *users: str) -> Path:
    path.write_text("user,mail\n" + "".join(f"{user},a@b\n" for user in users))
    return path


async def test_one_wrong_row_stops_the_import_unless_it_is_partial(tmp_path: Path) -> None:
    path = written(tmp_path / "a.csv", "anna", "", "berta", "refused")
    cluster = Cluster()
    outcome, problems = await run(path, cluster)
    assert (outcome, cluster.users) == (Outcome(4, 2, 0), [])
    assert [problem.line for problem in problems] == [3, 5], "including the row that the cluster refuses"
    outcome, problems = await run(path, cluster, partial=True)
    assert (outcome, cluster.users) == (Outcome(4, 2, 2), ["anna", "berta", "refused"])
    assert [problem.line for problem in problems] == [3, 5]


async def test_a_full_outbox_is_tried_again(tmp_path: Path) -> None:
    """Each try needs another request id, since the cluster remembers a refusal by it."""
    path = written(tmp_path / "a.csv", "anna", "welcomed")
    cluster = Cluster()
    cluster.full = 3
    outcome, problems = await run(path, cluster)
    assert (outcome, problems) == (Outcome(2, 0, 2), [])
    assert list(cluster.calls.values()) == [["anna", "welcomed"], ["welcomed"], ["welcomed"]]
    cluster.full = 1_000
    with pytest.raises(MailWaits, match="watchword mail status"):
        await run(path, cluster)


async def test_a_second_row_for_a_user_is_a_problem(tmp_path: Path) -> None:
    """Also if the names differ in case, which the cluster ignores."""
    path = tmp_path / "a.csv"
    path.write_text("user,group\nanna,a\nberta,a\nAnna,b\ncarl,a\nANNA,c\nBerta,a\n")
    outcome, problems = await run(path, cluster := Cluster())
    assert (outcome, cluster.users) == (Outcome(5, 2, 0), [])
    assert [(problem.line, problem.what) for problem in problems] == [
        (line, "user: line 2 has the same user") for line in (4, 6)
    ]
    outcome, _ = await run(path, cluster, partial=True)
    assert (outcome, cluster.users) == (Outcome(5, 2, 3), ["anna", "berta", "carl"])


async def test_a_row_that_says_the_same_again_is_left_out(tmp_path: Path) -> None:
    """As in lists of who is in which team."""
    path = tmp_path / "a.csv"
    path.write_text("user,mail,team\nanna,anna@x.test,a\nben,ben@x.test,a\nanna,anna@x.test,b\nben,b@x.test,b\n")
    outcome, problems = await run(path, Cluster())
    assert (outcome.rows, [problem.line for problem in problems]) == (3, [5])


async def test_a_name_with_a_domain_and_one_without_may_be_one_user(tmp_path: Path) -> None:
    names = [
        "CORP\\anna",
        "LAB\\anna",
        "Anna",
        "berta",
        "berta@x.test",
        "berta@y.test",
        "carl@x.test",
        "CORP\\carl",
        "otto",
    ]
    outcome, problems = await run(written(tmp_path / "a.csv", *names), Cluster())
    assert outcome == Outcome(9, 4, 0)
    assert [(problem.line, problem.what.split(";")[0]) for problem in problems] == [
        (line, f"user: this may be the user in line {first}") for line, first in ((4, 2), (6, 5), (7, 5), (9, 8))
    ]


def test_duplicates_are_found_within_the_limit_on_memory(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(duplicates, "USERS_MAX", 20_000)
    monkeypatch.setattr(duplicates, "_FIRST_MAX", 5_000)
    table = duplicates.DuplicateFinder(b"key")
    assert not any(table.line_before(f"user{number}", number + 2) for number in range(20_100))
    assert [table.line_before(f"user{number}", 9) for number in (0, 19_999, 20_000)] == [2, 20_001, None]


async def test_other_tasks_run_while_done_rows_are_skipped(tmp_path: Path) -> None:
    path = written(tmp_path / "a.csv", *(f"u{number}" for number in range(4 * CHANGED_MAX + 1)))
    with pytest.raises(Unavailable):
        await run(path, Cluster(calls_max=4))
    turns = []

    async def sleep(seconds: float) -> None:
        turns.append(seconds)

    with SourceFile(path) as source:
        shown: set[str] = set()
        work = UserImport(
            source, read_users(source, UserMapping()), print, lambda what, *_: shown.add(what), sleep=sleep
        )
        await work.run(
            Cluster(), Checkpoint.load_or_create(path, work.identity("", partial=False)), None, partial=False
        )
    assert len(turns) == 5, "one for each batch, including those that were done before"
    assert shown == {"importing"}, "the rows were checked again"


async def test_an_interrupted_import_continues_with_the_same_request_ids(tmp_path: Path) -> None:
    users = [f"u{number}" for number in range(450)]
    path = written(tmp_path / "a.csv", *users)
    stopped = Cluster(calls_max=2)
    with pytest.raises(Unavailable):
        await run(path, stopped)
    assert len(stopped.users) == 2 * CHANGED_MAX
    assert len(stopped.unanswered) > len(set(stopped.unanswered)) == 1, "the same call, repeated"
    continued = Cluster()
    outcome, _ = await run(path, continued)
    assert outcome == Outcome(450, 0, 450)
    assert stopped.users + continued.users == users
    run_id = {request_id.partition(".")[0] for request_id in (*stopped.calls, *continued.calls)}
    assert len(run_id) == 1
    await run(path, again := Cluster())
    assert again.users == users, "a new import"
    assert not run_id & {request_id.partition(".")[0] for request_id in again.calls}


async def test_progress_is_stored_once_a_second_for_the_case_of_a_crash(tmp_path: Path) -> None:
    path = written(tmp_path / "a.csv", *(f"u{number}" for number in range(6 * CHANGED_MAX)))
    stored = []

    async def sleep(_seconds: float) -> None:
        stored.append((Checkpoint.load_or_create(path, "of").line - 3) / CHANGED_MAX)

    with SourceFile(path) as source:
        work = UserImport(
            source, read_users(source, UserMapping()), print, monotonic=lambda: len(stored) / 2, sleep=sleep
        )
        await work.change(Cluster(), Checkpoint.load_or_create(path, "of"), None)
    assert stored == [0, 0, 2, 2, 4, 4]


async def test_the_pause_after_an_outage_is_short(tmp_path: Path) -> None:
    """The pause grows with the time that the batch took, but is not as long as an outage."""
    path = written(tmp_path / "a.csv", "anna")
    times, pauses = iter([0.0, 300.0]), []

    class BusyCluster(Cluster):
        async def get_status(self) -> GetStatusResponse:
            return GetStatusResponse(is_busy=True)

    async def sleep(seconds: float) -> None:
        pauses.append(seconds)

    with SourceFile(path) as source:
        work = UserImport(
            source, read_users(source, UserMapping()), print, monotonic=lambda: next(times, 300.0), sleep=sleep
        )
        await work.change(BusyCluster(), Checkpoint.load_or_create(path, work.identity("", partial=False)), None)
    assert pauses == [PAUSE_S_MAX]


async def test_a_changed_file_is_imported_from_the_beginning(tmp_path: Path) -> None:
    path = written(tmp_path / "a.csv", *(f"u{number}" for number in range(150)))
    with pytest.raises(Unavailable):
        await run(path, Cluster(calls_max=1))
    written(path, *(f"v{number}" for number in range(150)))
    await run(path, cluster := Cluster())
    assert len(cluster.users) == 150


async def test_a_file_with_mostly_wrong_rows_is_refused(tmp_path: Path) -> None:
    path = written(tmp_path / "a.csv", *[""] * (PROBLEMS_MAX + 200))
    with pytest.raises(FileRefused, match="have the right headings"):
        await run(path, Cluster())


@pytest.mark.long
async def test_memory_does_not_grow_with_the_file(tmp_path: Path) -> None:
    """Only one batch is in memory, so five times as many rows need no more."""

    async def peak(rows: int) -> int:
        path = written(tmp_path / "a.csv", *(f"user{number}" for number in range(rows)))
        tracemalloc.start()
        try:
            with SourceFile(path) as source:
                await UserImport(source, read_users(source, UserMapping()), print).check()
            return tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()

    await peak(100)  # loads modules, which would count otherwise
    assert await peak(5_000) < 1.5 * await peak(1_000)


async def test_a_new_user_with_the_address_of_another_one_is_asked_about(tmp_path: Path) -> None:
    (tmp_path / "list").write_text("user,mail\no1,u1@x.test\nu999,u999@x.test\no249,U249@x.test\n")
    with SourceFile(tmp_path / "list") as source:
        work = UserImport(source, read_users(source, UserMapping()), print)
        await work.check(Cluster())
    assert work.plan.warnings[0] == f"lines 2, 4: {SECOND_USER}"
