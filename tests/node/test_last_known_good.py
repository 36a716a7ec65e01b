"""Good copies among a stopped node's files, and the commands to recover."""

import os
import shutil
from collections.abc import Callable
from pathlib import Path

import pytest

from cluster.node.directory import RECOVERING
from cluster.node.events.trail import Owner, Trail, TrailLimits
from cluster.node.repair_at_start import open_with_repair, use_last_known_good
from cluster.node.storage.last_known_good import (
    ExaminedFiles,
    advise_on_interrupted_recovery,
    examine,
    explain_damage,
    recovery_options,
)
from cluster.raft.entries import pack_configuration
from cluster.raft.membership import Configuration
from cluster.state.core.records import ClusterIdentity
from cluster.state.genesis import build_joining_state
from datastore.errors import Damaged, WrongKey
from datastore.journal import JournalEntry
from datastore.keys import KeyRing, new_kek
from tests.support.node.directories import (
    FILES,
    KEK,
    NOW,
    advance,
    append,
    close,
    contents,
    flip,
    make_cluster,
    opened,
    write,
)

KEYS = KeyRing.generate(KEK, os.urandom)


def made(directory: Path, nodes: int = 3) -> Path:
    """A stopped node with data files at 1, 4 and 7, and a journal from 1 to 9."""
    node = make_cluster(directory, nodes)[0]
    running = opened(node)
    for count in (3, 3):
        append(running, count)
        advance(running.state, running)
        write(running, running.state, running.generations.temporary_path("x"))
        running.generations.publish(running.generations.temporary_path("x"))
    append(running, 2)
    close(running)
    return node


def examined(node: Path) -> ExaminedFiles:
    before = contents(node)
    found = examine(FILES, node, KEYS)
    assert contents(node) == before, "nothing is changed"
    return found


def packaged(node: Path) -> str:
    return recovery_options(examined(node), node / "watchword.toml", NOW, is_service=True)[-1]


def ways(node: Path) -> list[str]:
    return recovery_options(examined(node), node / "watchword.toml", NOW)


def test_good_data_is_good_and_its_copies_are_known(tmp_path: Path) -> None:
    found = examined(made(tmp_path))
    assert found.is_good
    assert [(copy.path.name, copy.index, copy.members, copy.goes_on) for copy in found.copies] == [
        ("mfa.data", 7, 3, True),
        ("mfa.data.4", 4, 3, True),
        ("mfa.data.1", 1, 3, True),
    ]
    assert not found.is_alone


@pytest.mark.parametrize("damage", [flip, lambda path: os.truncate(path, 100)])
def test_the_generation_before_a_damaged_data_file_loses_nothing(
    tmp_path: Path, damage: Callable[[Path], None]
) -> None:
    node = made(tmp_path)
    damage(node / "mfa.data")
    found = examined(node)
    assert not found.is_good
    assert [copy.index for copy in found.copies] == [4, 1]
    first, *others = ways(node)
    assert first.startswith(f"nothing is lost with {node / 'mfa.data.4'} (entry 4)")
    assert f"watchword node recover --dir {node}" in others[0]
    (last,) = others[1:]
    assert last.startswith("if no other node is left, restore the cluster from all the data that this node had: ")
    assert last.endswith(f": watchword restore {node} --dir NEW_DIR")
    assert f"`watchword restore --kit KIT {node}.before-TIME`" in packaged(node)
    command = first.partition(": ")[2].partition(" && watchword")[0]
    assert os.system(command) == 0
    again = opened(node)
    assert (again.data_file.position.index, again.journal.last_index) == (4, 9)
    close(again)
    assert examined(node).is_good


def test_a_missing_data_file_is_no_problem_if_there_are_older_ones(tmp_path: Path) -> None:
    node = made(tmp_path)
    (node / "mfa.data").unlink()
    assert examined(node).is_good
    for path in node.glob("mfa.data.*"):
        path.unlink()
    assert examined(node).problems == (f"{node / 'mfa.data'} does not exist",)
    assert "restore BACKUP" in ways(node)[-1] or "node recover" in ways(node)[-1]


@pytest.mark.parametrize("which", [0, -1])
def test_with_a_damaged_journal_the_changes_after_the_data_file_are_lost(tmp_path: Path, which: int) -> None:
    node = made(tmp_path)
    flip(sorted((node / "journal").iterdir())[which])
    found = examined(node)
    assert not found.is_good
    assert [copy.goes_on for copy in found.copies] == [False] * 3
    assert not any("nothing is lost" in way for way in ways(node))
    (last,) = ways(node)[1:]
    assert last.startswith("if no other node is left, and no backup is newer, restore ")
    assert "; everything after entry 7 (2026-09-21 14:13:20Z) is lost: " in last
    assert last.endswith(f": watchword restore {node / 'mfa.data'} --dir NEW_DIR")
    assert f"--kit KIT {node}.before-TIME/mfa.data`" in packaged(node)


def test_a_lost_journal_and_an_older_one_are_reported(tmp_path: Path) -> None:
    node = made(tmp_path)
    shutil.copytree(node / "journal", tmp_path / "older")
    running = opened(node)
    append(running, 3)
    advance(running.state, running)
    write(running, running.state, running.generations.temporary_path("x"))
    running.generations.publish(running.generations.temporary_path("x"))
    close(running)
    shutil.rmtree(node / "journal")
    assert "does not exist" in examined(node).problems[0]
    shutil.copytree(tmp_path / "older", node / "journal")
    found = examined(node)
    assert found.problems == (f"{node / 'mfa.data'} and the journal do not belong together",)
    assert [copy.goes_on for copy in found.copies] == [False, True, True]
    assert not any("mfa.data.4" in way for way in ways(node)), "with this journal it lacks what mfa.data has"


def test_a_single_node_is_not_told_to_recover_from_others(tmp_path: Path) -> None:
    node = made(tmp_path, nodes=1)
    flip(node / "mfa.data")
    assert examined(node).is_alone
    assert not any("node recover" in way for way in ways(node))


def joined(node: Path, *members: str) -> None:
    """Appends an entry with which the cluster has these members too."""
    running = opened(node)
    configuration = Configuration(tuple(sorted((running.member_id, *members))))
    running.journal.append(JournalEntry(pack_configuration(NOW, configuration), running.journal.last_index + 1, 1))
    running.journal.sync()
    close(running)


def test_an_older_copy_does_not_prove_that_a_node_is_alone(tmp_path: Path) -> None:
    """Nodes may have joined after it was written."""
    node = made(tmp_path, nodes=1)
    joined(node, "f" * 32)
    flip(node / "mfa.data")
    assert not examined(node).is_alone, "the journal has a second member"
    assert any("node recover" in way for way in ways(node))
    flip(sorted((node / "journal").iterdir())[-1])
    assert not examined(node).is_alone, "nothing that is left tells who joined"
    assert any("node recover" in way for way in ways(node))


def test_a_node_that_the_others_have_left_is_alone(tmp_path: Path) -> None:
    node = made(tmp_path, nodes=1)
    joined(node, "f" * 32)
    joined(node)
    flip(node / "mfa.data")
    assert examined(node).is_alone


def test_the_state_with_which_a_node_joined_is_no_copy_to_restore(tmp_path: Path) -> None:
    node = made(tmp_path)
    running = opened(node)
    at, identity = running.state.position, running.state.identity
    close(running)
    cluster = ClusterIdentity(identity.cluster_id, identity.incarnation_counter, identity.incarnation_id, NOW)
    write(running, build_joining_state(cluster=cluster, members={}, root_certificate=b""), str(node / "mfa.data.0"))
    assert examined(node).copies[-1].index == 0 < at.index
    flip(node / "mfa.data")
    assert [copy.index for copy in examined(node).copies] == [4, 1]
    for path in node.glob("mfa.data.[14]"):
        flip(path)
    assert ways(node)[1:] == ["if no other node is left: watchword restore BACKUP --dir NEW_DIR"]
    assert "--kit KIT BACKUP`" in packaged(node)


def test_damage_to_an_older_generation_does_not_prevent_a_start(tmp_path: Path) -> None:
    node = made(tmp_path)
    flip(node / "mfa.data.4")
    found = examined(node)
    assert found.is_good
    assert [copy.index for copy in found.copies] == [7, 1]


def test_a_wrong_key_is_no_damage(tmp_path: Path) -> None:
    node = made(tmp_path)
    other = KeyRing.generate(new_kek(os.urandom), os.urandom)
    with pytest.raises(WrongKey):
        examine(FILES, node, other)
    error = Damaged("x", 1, "y")
    assert "could not be examined" in explain_damage(error, FILES, node, other, node / "watchword.toml")


def test_the_error_of_a_refused_start_has_one_line(tmp_path: Path) -> None:
    node = made(tmp_path)
    flip(node / "mfa.data")
    error = Damaged(str(node / "mfa.data"), 1, "y")
    said = explain_damage(error, FILES, node, KEYS, node / "watchword.toml")
    assert said == (
        f"{node / 'mfa.data'} is damaged at byte 1: y; nothing was changed. Last known good: {node / 'mfa.data.4'}"
        f" (entry 4), and 1 more; for the recovery options, run: watchword diagnose --config {node / 'watchword.toml'}"
    )


def test_an_interrupted_recovery_must_be_finished(tmp_path: Path) -> None:
    node = made(tmp_path)
    assert advise_on_interrupted_recovery(node, node / "watchword.toml") == []
    (node / RECOVERING).mkdir()
    (way,) = advise_on_interrupted_recovery(node, node / "watchword.toml")
    assert f"watchword node recover --dir {node}" in way


def zero(path: Path) -> None:
    path.write_bytes(bytes(path.stat().st_size))


def with_trail(node: Path) -> Path:
    """Brings the audit trail up to the data file, as a running node does."""
    running = opened(node)
    owner = Owner(running.member_id, running.identity.cluster_id, running.identity.incarnation_id)
    Trail.open(FILES, str(node / "events"), owner, running.state.position.index, lambda: NOW, TrailLimits()).close()
    close(running)
    return node


@pytest.mark.parametrize("damage", [flip, zero, lambda path: os.truncate(path, 0)])
@pytest.mark.parametrize(("names", "index"), [(["mfa.data"], 4), (["mfa.data", "mfa.data.4"], 1)])
def test_a_start_uses_the_last_known_good_copy_and_keeps_the_damage(tmp_path: Path, damage, names, index) -> None:
    node = with_trail(made(tmp_path))
    for name in names:
        damage(node / name)
    damaged = sorted((node / name).read_bytes() for name in names)
    again, copy = open_with_repair(lambda: opened(node), FILES, node, KEYS, NOW)
    assert (copy, again.data_file.position.index, again.journal.last_index) == (node / f"mfa.data.{index}", index, 9)
    close(again)
    assert sorted(each.read_bytes() for each in node.glob("*.damaged-*")) == damaged


def is_left_alone(node: Path) -> bool:
    before = contents(node)
    return use_last_known_good(FILES, node, KEYS, NOW) is None and contents(node) == before


def test_an_older_journal_proves_nothing(tmp_path: Path) -> None:
    node = made(tmp_path)
    shutil.copytree(node / "journal", tmp_path / "older")
    running = opened(node)
    append(running, 1)
    advance(running.state, running)
    write(running, running.state, running.generations.temporary_path("x"))
    running.generations.publish(running.generations.temporary_path("x"))
    close(running)
    shutil.rmtree(with_trail(node) / "journal")
    shutil.copytree(tmp_path / "older", node / "journal")
    for damage in (flip, zero):
        damage(node / "mfa.data")
        assert is_left_alone(node), "an entry is lost"


@pytest.mark.parametrize(
    "further",
    [
        lambda node: flip(max((node / "journal").iterdir())),
        lambda node: [flip(each) for each in node.glob("mfa.data.*")],
        lambda node: shutil.rmtree(node / "events"),
        lambda node: flip(max((node / "events").iterdir())),
        lambda node: (node / RECOVERING).mkdir(),
    ],
)
def test_without_the_whole_proof_nothing_is_repaired(tmp_path: Path, further) -> None:
    node = with_trail(made(tmp_path))
    assert is_left_alone(node)
    zero(node / "mfa.data")
    further(node)
    assert is_left_alone(node)
