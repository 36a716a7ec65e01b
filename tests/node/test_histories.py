"""Several histories in one backup folder: a cluster appends only to its own, and a restore never takes a wrong one.

The nodes are the product's archiver and schedule on real states, with a folder in memory and a clock that tests set.
"""

import random
import re

import pytest

from cluster.node.backup.backup_directory import OTHER_WRITER_MS
from cluster.node.errors import DirectoryError
from cluster.node.histories.choosing import HistorySelector
from cluster.node.restore.archive_source import recover_from_archive
from cluster.node.restore.state_copy import RecoveredState
from cluster.node.storage.replay import Until
from cluster.raft.entries import stamp_of
from cluster.services.problems.comparisons import AHEAD, SECOND_COPY, find_record_problems
from cluster.state.members.foreign_entries import foreign_entry
from cluster.state.restored_state import Options, Successor, reincarnate
from tests.support.node.archive_stage import KEYS, PATH, Node, Stage, run_nodes
from tests.support.node.histories import (
    MEMBER,
    Site,
    contents,
    fail_over,
    listed_by,
    live,
    restore,
    restored,
    successor,
    work,
)
from watchword.problems import line_of

__all__ = ["live"]
SEEDS = 150


# A cluster appends only to its own history


def test_after_a_revert_the_problem_stays_and_the_folder_is_left_alone(live):
    before, reverted = contents(live.stage), Site.start(live.stage.copy(8))

    work(30, reverted)
    reverted = Site(reverted.stage, Node(reverted.stage, 2, leads=True, base_index=35))  # its journal has passed them
    live.stage.clock.seconds += 7_200
    work(5, reverted)

    (problem,) = find_record_problems(reverted.node.state, 0)
    assert re.match(r"critical \[archive_ahead\] the backup folder of node-1 .*failover.*restore", line_of(problem))
    assert foreign_entry(reverted.node.state).parted_ms == stamp_of(live.stage.entries[7].data)
    assert contents(live.stage) == before
    assert live.has(restored(live.stage).state)


def test_a_folder_that_returns_after_the_numbers_have_caught_up_is_noticed(live):
    stage = live.stage.copy(8)
    stage.commit(40)
    before, reverted = contents(stage), Site.start(stage)
    work(3, reverted)
    assert (reverted.problems(), contents(stage)) == ({AHEAD}, before)
    assert foreign_entry(reverted.node.state).parted_ms == stamp_of(stage.entries[7].data)


def test_a_leader_that_resumes_from_a_snapshot_of_its_memory_adds_nothing(live):
    later = Site.start(live.stage.copy())
    work(6, later)
    before = contents(live.stage)
    live.node.archiver._listed_at = live.stage.clock.seconds  # its monotonic clock has stood still
    live.node.schedule._every_s = 1
    work(8, live)
    assert (live.problems(), contents(live.stage)) == ({AHEAD}, before)


def test_a_follower_alone_finds_them_and_stops_the_leader(live):
    stage = live.stage.copy(8)
    follower, elsewhere = Node(stage, 2), Stage()
    stage.files = elsewhere.files
    leader = Node(stage, 1, leads=True)
    run_nodes(stage, [leader, follower], 5, stage.commit)
    assert foreign_entry(leader.state) is not None
    assert leader.archiver.is_stopped


def test_a_node_that_lags_reports_nothing(live):
    follower = Node(live.stage, 2)
    work(10, live)
    for _ in range(400):  # it has no quorum, so its barriers are not applied
        live.stage.clock.seconds += 0.25
        follower.archiver.tick()
    assert follower.proposed
    follower.run(10)
    assert (follower.archiver.is_stopped, follower.problems.found) == (False, {})


def test_a_folder_that_is_merely_behind_is_a_gap(live):
    live.stage.commit(30)
    site = Site(live.stage, Node(live.stage, 2, leads=True, base_index=45))
    work(5, site)
    assert (site.problems(), site.node.logged("archive_gap")) == (set(), 1)
    assert site.has(restored(site.stage).state)


def test_a_second_copy_is_a_problem_and_neither_prunes_the_other(live):
    copy = restore(live.stage)
    for site, hours in ((live, 0), (copy, 0), (live, 24 * 100), (copy, 24 * 100)):
        work(3, live, copy)
        other = copy if site is live else live
        theirs = {name for name in contents(live.stage) if _is_of(name, other)}
        live.stage.clock.seconds += 3_600 * (hours + 1)
        site.node.archiver.list_again()
        other.stage.commit()
        other.node.catch_up()
        other.node.archiver._directory.write_entries(other.stage.entries[-1:], other.node.running_digest)
        work(4, site)
        assert theirs <= contents(live.stage).keys()
        assert SECOND_COPY in site.problems()
    work(2, live)
    live.stage.clock.seconds += OTHER_WRITER_MS / 1000
    work(2, live)
    assert live.problems() == set(), "the copy has stopped"


@pytest.mark.parametrize("starts_without_it", [False, True])
def test_a_share_that_is_mounted_again_after_a_restore_shows_no_second_copy(live, starts_without_it):
    site, files = restore(live.stage), live.stage.files
    work(5, site)
    share = contents(live.stage)
    for name in share:
        files.remove(f"{PATH}/{name}")
    if starts_without_it:
        site.node = Node(site.stage, 2, base_index=site.node.base_index)
    site.node.leads = False
    work(6, site)
    for name, data in share.items():
        files.overwrite(f"{PATH}/{name}", data)
    work(6, site)
    assert site.problems() == set()

    work(12, live, site)
    assert site.problems() == {SECOND_COPY}, "the old site has started again"


def _is_of(name: str, site: Site) -> bool:
    own = site.stage.identity
    return name.startswith((own.name, f"watchword-{own.cluster_id[:8]}-{own.incarnation_counter}-"))


def test_files_that_ransomware_has_overwritten_do_not_stop_pruning(live):
    for name in contents(live.stage):
        live.stage.files.overwrite(f"{PATH}/{name}", b"garbage" * 99)
    site = successor(live.stage, live.node.state, 2)
    work(5, site)
    assert (site.node.schedule.written_count, site.problems()) == (1, set())


# A restore gives the live history, or asks


def test_a_copy_that_wrote_beside_the_live_site_needs_a_choice(live):
    before_ms = live.stage.clock.wall_ms() - 3_000
    copy = restore(live.stage)
    work(5, live, copy)
    work(5, live)
    with pytest.raises(DirectoryError, match="ran side by side") as raised:
        restored(live.stage)
    assert listed_by(raised.value) == [live.stage.identity.name, copy.stage.identity.name]
    chosen = restored(live.stage, live.stage.identity.name)
    assert (live.has(chosen.state), chosen.highest_incarnation) == (True, 2)
    earlier = restored(live.stage, until=Until(stamp_ms=before_ms))
    assert earlier.identity == live.stage.identity, "at that time there was only one"
    running = recover_from_archive(
        live.stage.files, PATH, KEYS, choice=HistorySelector(live.stage.identity.name, is_running=True)
    )
    assert live.has(running.state), "the drill"


def test_what_a_failover_has_replaced_counts_only_if_it_was_written_last(live):
    new = fail_over(live)
    work(5, live, new)
    work(5, new)
    assert new.problems() == set()
    assert new.has(restored(live.stage).state)
    work(5, live)  # its fence was lifted
    with pytest.raises(DirectoryError, match="ran side by side"):
        restored(live.stage)


def test_a_restore_with_an_earlier_clock_is_still_the_newest(live):
    live.stage.clock.seconds -= 600
    begun = Successor(2, "ab" * 16, "cd" * 16, MEMBER, live.stage.clock.wall_ms())
    new = live.stage.copy()
    new.first = reincarnate(live.node.state, begun, Options(accept_earlier_clock=True))[0]
    work(5, site := Site.start(new))
    assert site.has(restored(new).state)


@pytest.mark.parametrize("last", [12, 30])
def test_both_histories_of_one_incarnation_can_be_chosen(live, last):
    """Release 0.5.0 made backups after a revert, and `backup create` still does."""
    reverted = live.stage.copy(8)
    for index in (10, last):
        reverted.clock.seconds += 60
        reverted.commit(index - len(reverted.entries))
        node = Node(reverted, 2)
        node.archiver._directory.write_backup(node.freeze())
    with pytest.raises(DirectoryError, match="incarnation 1 has 2 different histories") as raised:
        restored(live.stage)
    later, earlier = listed_by(raised.value)
    assert restored(reverted, later).state.position == node.state.position
    assert live.has(restored(reverted, earlier).state)
    with pytest.raises(DirectoryError, match="2 different histories"):
        restored(reverted, live.stage.identity.name)


class Drawn:
    """A site's life, drawn at random. `others` are the copies and the replaced nodes that still write."""

    def __init__(self, seed: int) -> None:
        self.chance, self.live, self.others = random.Random(seed), Site.start(Stage(seed)), list[Site]()
        self.may_ask, self.story = False, list[str]()
        self.work()

    def work(self) -> None:
        if self.chance.random() < 0.3:
            self.live.stage.clock.seconds += 3_700  # a backup is due
        work(self.chance.randint(4, 6), self.live, *self.others)

    def step(self) -> None:
        action = self.chance.choice((self.restore, self.failover, self.copy, self.revert, self.clone, self.stop_copies))
        self.story.append(action.__name__)
        action()
        self.work()
        self.check()

    def check(self) -> RecoveredState:
        """Returns what the operator ends up with."""
        try:
            found = restored(self.live.stage)
        except DirectoryError as error:
            found = self._choose(error)
        assert self.live.has(found.state), self.story
        if not self.may_ask:
            assert self.live.problems() == set(), self.story
        return found

    def _choose(self, error: DirectoryError) -> RecoveredState:
        assert self.may_ask, f"{self.story}: {error}"
        names = [each for each in listed_by(error) if each.startswith(self.live.stage.identity.name)]
        assert names, f"{self.story}: the live history is not offered"
        return next(it for it in (restored(self.live.stage, each) for each in names) if self.live.has(it.state))

    def _replace(self, new: Site) -> None:
        self.live, self.may_ask = new, bool(self.others)

    def restore(self) -> None:
        found = self.check()
        self._replace(successor(self.live.stage, found.state, found.highest_incarnation + 1))

    def failover(self) -> None:
        """The old side may go on for a while, until it is fenced. A mistaken failover is undone on that side."""
        old, new = self.live, fail_over(self.live)
        if self.chance.random() < 0.5:
            work(3, old, new, *self.others)
        if self.chance.random() < 0.2:
            work(3, new, *self.others)
            mistaken, new = (
                new,
                successor(old.stage, old.node.state, new.stage.identity.incarnation_counter + 1, failover=True),
            )
            work(3, mistaken, new, *self.others)
        self._replace(new)

    def copy(self) -> None:
        found = self.check()
        self.others.append(successor(self.live.stage, found.state, found.highest_incarnation + 1))
        self.may_ask = True

    def stop_copies(self) -> None:
        self.others.clear()

    def _snapshot(self) -> Site:
        stage, first = self.live.stage, self.live.stage.first.position.index
        return Site.start(stage.copy(self.chance.randint(first, max(first, len(stage.entries) - 4))))

    def clone(self) -> None:
        """Snapshots of all machines are started beside the live ones."""
        clone = self._snapshot()
        work(6, self.live, clone, *self.others)
        assert AHEAD in clone.problems(), self.story

    def revert(self) -> None:
        """All machines are reverted, and the operator takes one of the two ways out."""
        reverted = self._snapshot()
        work(self.chance.choice((5, 20)), reverted, *self.others)
        assert AHEAD in reverted.problems(), self.story
        if self.chance.random() < 0.5:
            self.restore()
        else:
            self._replace(fail_over(reverted))


def _seeds():
    return [seed if seed < 3 else pytest.param(seed, marks=pytest.mark.long) for seed in range(SEEDS)]


@pytest.mark.parametrize("seed", _seeds())
def test_a_restore_gives_the_live_history_or_asks(seed):
    drawn = Drawn(seed)
    for _ in range(7):
        drawn.step()
