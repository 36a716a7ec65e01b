"""When a break-in is declared over, nothing that was stolen works."""

import pytest

from cluster.state.break_in.commands import ChangeBreakIn, Step
from cluster.state.break_in.new_keys import may_hand_out_kek
from cluster.state.members.commands import Invite, Join
from datastore.keys import new_kek
from tests.recovery.broken_site import BrokenSite, Recovery


@pytest.mark.parametrize("seed", [0, 1, *(pytest.param(each, marks=pytest.mark.long) for each in range(2, 20))])
@pytest.mark.parametrize("ending", ["finished", "accepted"])
@pytest.mark.parametrize("page", ["disk", "ransomware", "at"])
def test_nothing_that_was_stolen_works_once_the_problem_has_ended(tmp_path, monkeypatch, page, ending, seed):
    recovery = Recovery(BrokenSite(tmp_path, monkeypatch, seed))
    assert recovery.intruder.knows(recovery.seeds[1]), "the intruder can't even read the archive"
    if page == "disk":
        recovery.after_stolen_disk()
    else:
        recovery.after_ransomware(with_at=page == "at")
    gains = recovery.finish(accepts=ending == "accepted")
    assert not gains, f"the intruder has {', '.join(gains)}"


@pytest.mark.parametrize("seed", [0, *(pytest.param(each, marks=pytest.mark.long) for each in range(1, 8))])
@pytest.mark.parametrize("trick", ["accept", "record", "rotate"])
def test_a_thief_who_accepts_and_records_the_break_in_gains_nothing(tmp_path, monkeypatch, trick, seed):
    recovery = Recovery(BrokenSite(tmp_path, monkeypatch, seed))
    recovery.intruder.trick, recovery.intruder.may_rotate = trick, False
    recovery.after_stolen_disk()
    assert not recovery.intruder.trick, "the intruder has not tried it"
    gains = recovery.finish(accepts=False)
    assert not gains, f"the intruder has {', '.join(gains)}"


def test_a_key_is_handed_out_only_by_a_join_that_notes_it(tmp_path, monkeypatch):
    site = BrokenSite(tmp_path, monkeypatch, 0)
    site.commit(ChangeBreakIn(Step.RECORD))
    site.rotate_to(new_kek(site.random))
    site.commit(ChangeBreakIn(Step.ACCEPT))
    assert not may_hand_out_kek(site.state), "a repeated join gets the new key"
    invitation = site.commit(Invite(3_600_000), generated=bytes(48)).value
    site.commit(
        Join(bytes(32), bytes(32), "other", "127.0.0.1:2", "127.0.0.1:1"), f"join/{invitation}", site.random(16)
    )
    assert may_hand_out_kek(site.state)
