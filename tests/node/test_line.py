"""One function says how two histories are related, from their dates and from what recoveries have recorded."""

from dataclasses import replace

import pytest

from cluster.node.backup.log_positions import LogFile, LogPoint
from cluster.node.histories.choosing import NO_CHOICE, Undecided, choose_histories
from cluster.node.histories.history import History, histories_of
from cluster.node.histories.line import Relation, as_reverted, find_end_on_line, find_last_read, relate, trace_line
from cluster.node.storage.replay import Until
from cluster.state.members.foreign_entries import ForeignEntry
from cluster.state.members.records import Origin, Reached

PAST, AHEAD, OTHER = Relation


def point(at_ms, index=None):
    """Unless a test says otherwise, each millisecond has one entry."""
    return LogPoint(index or at_ms, 1, at_ms, b"%d" % at_ms)


def with_files(history, *points):
    return histories_of(history, [LogFile(f"{history.name}/{points[-1].stamp_ms}", points, is_backup=False)])[0]


def founded(until):
    return with_files(History("cluster", 1, "1" * 8), point(1), point(until))


def recovered(counter, parent, at, until, *, point_ms=None, is_failover=False, read=(), others=()):
    """Without `read`, the recovery has recorded nothing, like one by 0.11.0."""
    point_ms = point_ms or min(at, parent.written_ms)
    ends = {each.incarnation: min(at, each.written_ms) for each in read}
    reached = tuple(Reached(name, at_ms, 1, at_ms, b"%d" % at_ms) for name, at_ms in ends.items())
    names = tuple(each.incarnation for each in others)
    origin = Origin(at, is_failover, point_ms, point_ms, parent.counter, parent.prefix, reached=reached, others=names)
    history = History("cluster", counter, str(counter) * 8, origins={**parent.origins, counter: origin})
    return with_files(history, point(at), point(until))


def test_a_child_continues_a_parent_that_had_ended():
    parent = founded(100)
    child = recovered(2, parent, 110, 200)
    assert (relate(parent, child), relate(child, parent)) == (PAST, AHEAD)


@pytest.mark.parametrize("copy_until", [60, 300], ids=["thrown away", "switched on again"])
def test_a_restore_beside_a_site_that_went_on_is_another_history(copy_until):
    site = founded(100)
    assert relate(recovered(2, site, 50, copy_until), site) is OTHER, "a practice copy counts as the site"


def test_a_failover_of_a_practice_copy_is_another_history_too():
    site = founded(100)
    copy = recovered(2, site, 50, 60)
    failed_over = recovered(3, copy, 110, 120, is_failover=True)
    assert relate(failed_over, site, [copy]) is relate(failed_over, site) is OTHER


def test_a_failover_continues_its_parent_unless_that_outlives_it():
    parent = founded(100)
    child = recovered(2, parent, 50, 200, is_failover=True)
    assert relate(child, parent) is AHEAD
    assert find_end_on_line(parent, child) == Until(stamp_ms=50), "the fenced tail is on the line"
    assert relate(recovered(2, parent, 50, 60, is_failover=True), parent) is OTHER


def test_the_line_has_a_first_attempt_but_no_practice_copy():
    site = founded(100)
    copy = recovered(2, site, 50, 60)
    attempt = recovered(3, site, 110, 120)
    second = recovered(4, site, 130, 200, point_ms=20)
    for own in (site, attempt, second):
        assert trace_line(own, [second, attempt, copy, site]) == [site, attempt, second]


def test_a_copy_of_old_data_is_judged_by_the_incarnation_that_was_running():
    first = founded(100)
    site = recovered(2, first, 110, 200)
    assert relate(recovered(3, first, 150, 160), first, [site]) is OTHER


def test_a_recorded_answer_outweighs_the_dates():
    first = founded(125)  # a former node was started by mistake
    attempt = recovered(2, first, 110, 150)
    assert relate(attempt, recovered(3, first, 160, 200), [first]) is OTHER
    assert relate(attempt, recovered(3, first, 160, 200, read=[first, attempt]), [first]) is PAST


def test_the_question_is_asked_once():
    first = founded(100)
    copy = recovered(2, first, 50, 150)
    with pytest.raises(Undecided):
        next(choose_histories([first, copy], NO_CHOICE))
    site = recovered(3, first, 110, 200, read=[first], others=[copy])
    assert next(choose_histories([first, copy, site], NO_CHOICE))[0] is site
    assert next(choose_histories([first, copy, site], NO_CHOICE, Until(stamp_ms=70)))[0] is first


def test_reverted_nodes_are_behind_the_history_that_went_on():
    folder = founded(100)
    nodes = with_files(History("cluster", 1, "1" * 8), point(1), point(50), point(150, index=51))
    foreign = ForeignEntry(150, "a", 100, 1, 100, b"100", parted_ms=50)
    later = recovered(2, folder, 110, 120)
    assert [relate(each, as_reverted(nodes, foreign), [folder]) for each in (folder, later)] == [OTHER, OTHER]
    reverted = as_reverted(nodes, ForeignEntry(150, "a", 100, 1, 100, b"100", parted_ms=50, is_revert=True))
    assert [relate(each, reverted, [folder]) for each in (folder, later)] == [AHEAD, AHEAD]
    site = recovered(2, folder, 160, 200, is_failover=True, read=[folder])
    assert [relate(each, site) for each in (folder, nodes)] == [PAST, OTHER]


def test_a_former_node_offers_only_what_no_recovery_has_read():
    former = founded(100)
    shared = replace(former, written_ms=80)
    assert find_last_read(former, recovered(2, shared, 90, 200, point_ms=20, read=[shared])) == Until(index=80)
    assert find_last_read(former, recovered(2, shared, 90, 200, point_ms=20)) == Until(stamp_ms=90)
    assert find_last_read(former, recovered(2, shared, 90, 200, is_failover=True)) == Until(stamp_ms=80)
