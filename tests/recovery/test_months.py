"""What the summary says about a backup folder, a restore delivers, through months of a site's life."""

import os
import shutil
from dataclasses import dataclass, replace

import pytest

from cluster.node.errors import NodeError
from cluster.node.histories.choosing import HistorySelector
from cluster.node.restore.plan import RestorePlan
from cluster.node.restore.restored_node import restore, restore_in_memory
from cluster.node.storage.replay import Until
from cluster.state.restored_state import Options
from cluster.state.users.commands import AddUser
from datastore.errors import DatastoreError
from datastore.files import RealFiles
from datastore.recipients import OpeningKeys
from tests.recovery.aging_site import DAY, HOUR, NODES, AgingSite
from tests.recovery.token_site import TokenSite
from tools.drill.stored_copies import read_for_drill
from tools.output import Output
from tools.restore.offsite_fetcher import RecoveryTarget
from tools.restore.preparation import Purpose, prepare
from tools.restore.request import RestoreRequest
from watchword.errors import WatchwordError

QUIET, REFUSALS = Output(as_json=True), (NodeError, DatastoreError, WatchwordError)
SEEDS = int(os.environ.get("WATCHWORD_MONTHS_SEEDS", "9"))


def place_of(recovered):
    return recovered.identity.incarnation_counter, recovered.state.position.index


def outcome(site, keys, purpose):
    """Where a restore or a dry run of the latest state ends; None if it refuses."""
    plan = RestorePlan(site.folder / "restored", NODES[0], site.ring.kek, "file:kek")
    try:
        prepared = prepare(RestoreRequest(site.share, keys), purpose, QUIET, site.now_ms)
        if purpose is Purpose.RESTORE:
            made = restore(RealFiles(), prepared.recovered, plan, os.urandom, site.now_ms)
            shutil.rmtree(plan.directory)
        else:
            made = restore_in_memory(prepared.recovered, plan, os.urandom, site.now_ms)
    except REFUSALS:
        return None
    return place_of(prepared.recovered), made.identity.incarnation_counter, prepared.warnings


def check_agreement(site, keys):
    """Returns whether the drill has passed."""
    restored = outcome(site, keys, Purpose.RESTORE)
    assert outcome(site, keys, Purpose.DRY_RUN) == restored, "the dry run and the restore disagree"
    request = RestoreRequest(
        site.share, keys, RecoveryTarget(choice=HistorySelector(site.identity.name, is_running=True))
    )
    try:
        tested = read_for_drill(request, QUIET, site.now_ms)
    except REFUSALS:
        return False
    assert restored is not None, "the drill passes, and the restore refuses"
    assert restored[0] == place_of(tested), "the drill has tested other data"
    return True


def keys_for(site, period, at_ms):
    """The present kit, unless the summary asks for an earlier one."""
    if at_ms >= (period.earlier_kit_before_ms or 0):
        return site.kits[-1][1]
    then = [kit for since_ms, kit in site.kits if since_ms <= at_ms][-1]
    # If the recovery key was replaced too, a backup may have the old keys, and the archive after it the new ones.
    # That is so right after the change, and where a node has written lost files anew.
    others = (kit for since_ms, kit in site.kits if site.was_damaged or since_ms <= at_ms + 10_000)
    return replace(then, opening=OpeningKeys((*then.opening.keys, *(kit.opening.keys[1] for kit in others))))


def check_period(site):
    period = site.period
    assert period is not None
    assert period.until_ms >= site.now_ms - 5000, "the period ends too early"
    edges = [period.from_ms, *(each for gap in period.gaps for each in gap), period.until_ms]
    first, last = site.chance.choice([*zip(edges[::2], edges[1::2], strict=True)])
    busy = [at_ms for at_ms, *_ in site.history if first <= at_ms <= last]
    for at_ms in {
        edges[0],
        edges[-1],
        first,
        last,
        site.chance.randint(first, last),
        site.chance.choice(busy or [last]),
    }:
        request = RestoreRequest(site.share, keys_for(site, period, at_ms), RecoveryTarget(Until(stamp_ms=at_ms)))
        recovered = prepare(request, Purpose.RESTORE, QUIET, site.now_ms).recovered
        expected = max(each for each in site.history if each[0] <= at_ms)[1:]
        assert place_of(recovered) == expected, "the restore does not reach a claimed time"


def add_foreign_files(site):
    for name in ("router.backup", f"._{site.chance.choice(site.files()).name}", "notes.archive", "Thumbs.db"):
        (site.share / name).write_bytes(site.chance.randbytes(site.chance.choice((0, 300))))


def restore_latest(site):
    if outcome(site, site.kits[-1][1], Purpose.DRY_RUN):
        site.begin_from(
            prepare(RestoreRequest(site.share, site.kits[-1][1]), Purpose.RESTORE, QUIET, site.now_ms).recovered,
            Options(),
        )


def damage(site):
    site.was_damaged = True
    files = site.files(site.chance.choice(("", ".backup", ".archive")))
    first = site.chance.randrange(len(files))
    how = site.chance.choice((os.remove, lambda it: os.truncate(it, 0), lambda it: it.rename(f"{it}.locked")))
    for each in site.chance.choice((files[first : first + 1], files[first : first + 3], files[-2:], files[first:])):
        how(each)


ORDINARY = (
    AgingSite.back_up,
    lambda site: site.back_up("before-the-upgrade.backup"),
    lambda site: site.work(22),  # enough files to merge
    AgingSite.rotate_key,
    AgingSite.replace_lost_kit,
    AgingSite.replace_authority,
    AgingSite.fail_over,
    AgingSite.restart,
    AgingSite.compact,
    restore_latest,
    add_foreign_files,
)


def live(site, steps, has_damage):
    site.look()
    for _ in range(steps):
        site.wait(site.chance.choice((60, HOUR, DAY, 6 * DAY, 17 * DAY)))
        site.chance.choice(ORDINARY)(site)
        site.look()
        assert not site.has_reported_loss, "a loss is reported without damage"
        if has_damage and site.chance.random() < 0.3:
            before = site.period
            damage(site)
            check_agreement(site, site.kits[-1][1])
            site.look()
            has_shrunk = site.period.from_ms > max(before.from_ms, site.now_ms - 14 * DAY * 1000)
            assert site.loss or not has_shrunk, "a loss is not reported"
            site.acknowledge()
            site.has_reported_loss = False
        check_period(site)
        has_passed = check_agreement(site, site.kits[-1][1])
        assert has_passed or has_damage, "the drill fails without damage"
        check_agreement(site, site.chance.choice(site.kits)[1])


@pytest.mark.parametrize("has_damage", [False, True])
def test_a_few_weeks(tmp_path, monkeypatch, has_damage):
    live(AgingSite(tmp_path, monkeypatch, seed=1), 8, has_damage)


def test_foreign_files_do_not_fail_a_drill(tmp_path, monkeypatch):
    (site := AgingSite(tmp_path, monkeypatch)).look()
    add_foreign_files(site)
    assert check_agreement(site, site.kits[-1][1]), "the drill fails without damage"


def test_a_kit_from_before_a_new_authority_passes_no_drill(tmp_path, monkeypatch):
    (site := AgingSite(tmp_path, monkeypatch)).look()
    former = site.kits[-1][1]
    site.replace_authority()
    site.look()
    assert not check_agreement(site, replace(former, opening=site.kits[-1][1].opening))


@pytest.mark.long
@pytest.mark.parametrize("seed", range(SEEDS))
def test_months(tmp_path, monkeypatch, seed):
    live(AgingSite(tmp_path, monkeypatch, seed), 30, has_damage=seed % 3 > 0)


@pytest.mark.parametrize("seed", [0, 1, *(pytest.param(each, marks=pytest.mark.long) for each in range(2, 6 * SEEDS))])
def test_restores_in_a_row(tmp_path, monkeypatch, capsys, seed):
    site = TokenSite(tmp_path, monkeypatch, capsys, seed)
    for _ in range(site.chance.randint(2, 4)):
        site.live_a_while()
        site.recover_at_random()
    site.cure_all_devices()


# Pruning while something else has gone wrong

MONTH, YEAR, KEPT_MONTHS = 31 * DAY, 365 * DAY, 3


@dataclass
class Moment:
    at_ms: int
    incarnation: int
    digest: bytes
    new_at_s: float


class Promises:
    """Remembers restorable times. They age while the site runs, and by at most a month in a pause."""

    def __init__(self, site):
        self.site, self.moments, self.uncounted_s = site, [], 0
        site.configure(keep_monthly=KEPT_MONTHS)
        site.look()

    @property
    def running_s(self):
        return self.site.clock.seconds - self.uncounted_s

    def remember(self):
        site = self.site
        site.work(1)
        at_ms, incarnation = site.now_ms, site.identity.incarnation_counter
        self.moments.append(Moment(at_ms, incarnation, site.state.running_digest, self.running_s))
        site.wait(1)

    def recover(self, moment):
        keys = OpeningKeys(tuple(key for _, kit in self.site.kits for key in kit.opening.keys))
        kit = replace(self.site.kits[-1][1], opening=keys)
        request = RestoreRequest(self.site.share, kit, RecoveryTarget(Until(stamp_ms=moment.at_ms)))
        return prepare(request, Purpose.RESTORE, QUIET, self.site.now_ms).recovered

    def forget_expired(self):
        self.moments = [each for each in self.moments if self.running_s - each.new_at_s < KEPT_MONTHS * MONTH]

    def check(self):
        self.forget_expired()
        for each in self.moments:
            try:
                digest = self.recover(each).state.running_digest
            except REFUSALS as error:
                pytest.fail(f"a restorable time is lost: {error}")
            assert digest == each.digest, "a restorable time is lost: it has other data"

    def pause(self):
        """All machines are off, or all clocks jump."""
        seconds = self.site.chance.choice((5 * MONTH, YEAR))
        self.site.clock.seconds += seconds
        self.uncounted_s += seconds - MONTH

    def restore_old_folder(self):
        self.forget_expired()
        target = self.site.chance.choice(self.moments)
        self.pause()
        self.site.begin_from(self.recover(target), Options())
        for each in self.moments:
            if each.incarnation >= target.incarnation:
                each.new_at_s = self.running_s

    def run_with_wrong_clock(self):
        for ahead_s in (YEAR, -YEAR):
            before = {*self.site.files(".backup")}
            self.site.add_wrong_clock(ahead_s, is_noticed=self.site.chance.random() < 0.5)
            self.site.run(154, step_s=11)
            self.site.restart()
            self.check()
            assert {*self.site.files(".backup")} <= before, "a wrong clock has caused a backup"

    def take_files_away(self, suffix=None):
        site, chance = self.site, self.site.chance
        files = site.files(suffix or chance.choice(("", ".backup", ".archive")))
        cut = chance.randrange(len(files))
        files = files if suffix else chance.choice((files, files[:cut], files[cut:], chance.sample(files, cut)))
        moved = {each: each.rename(site.folder / each.name) for each in files}
        chance.choice((site.work, site.restart, site.compact, site.fail_over))()
        for _ in range(3):
            site.wait(chance.choice((HOUR, DAY, 6 * DAY)))
            site.look()
        for place, each in moved.items():
            each.rename(place)
        site.look()
        site.has_reported_loss = False

    def take_backups_away(self):
        self.take_files_away(".backup")

    def leave_a_gap(self):
        """The journal moves on before the archive has its entries."""
        self.site.commit(AddUser(f"unarchived-{len(self.site.history)}"))
        self.site.compact()

    def live_through(self, events):
        for event in events:
            self.site.wait(self.site.chance.choice((HOUR, DAY, 6 * DAY, 17 * DAY)))
            self.site.look()
            self.remember()
            event()
            self.site.look()
            self.check()
            assert not self.site.has_reported_loss, "a loss is reported without damage"


MISHAPS = ("pause", "restore_old_folder", "run_with_wrong_clock", "take_backups_away", "take_files_away")


@pytest.mark.parametrize("mishap", MISHAPS)
def test_a_mishap_after_a_failover_costs_no_restorable_time(tmp_path, monkeypatch, mishap):
    promises = Promises(site := AgingSite(tmp_path, monkeypatch))
    promises.live_through([site.fail_over, getattr(promises, mishap), site.work])


@pytest.mark.long
@pytest.mark.parametrize("seed", range(SEEDS))
@pytest.mark.timeout(900)  # it restores every remembered time after each event
def test_years_of_mishaps_cost_no_restorable_time(tmp_path, monkeypatch, seed):
    promises = Promises(site := AgingSite(tmp_path, monkeypatch, seed))
    events = [getattr(promises, each) for each in (*MISHAPS, "take_files_away", "leave_a_gap")]
    events += site.fail_over, site.back_up, site.replace_lost_kit, site.compact, lambda: site.work(22)
    promises.live_through(site.chance.choices(events, k=25))


@pytest.mark.long
@pytest.mark.parametrize("monthly", [AgingSite.back_up, AgingSite.fail_over, restore_latest])
def test_the_folder_stops_growing(tmp_path, monkeypatch, monthly):
    site, sizes = AgingSite(tmp_path, monkeypatch), []
    site.configure(keep_monthly=12)
    for _ in range(36):
        for _ in range(3):
            site.wait(10 * DAY + 4 * HOUR)
        monthly(site)
        site.look()
        sizes.append(len(site.files()))
    assert max(sizes[24:]) <= 1.1 * max(sizes[:18]), "the folder keeps growing"
    assert YEAR < (site.now_ms - site.period.from_ms) / 1000 < YEAR + 3 * MONTH
    assert not site.has_reported_loss
