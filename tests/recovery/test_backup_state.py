"""No backup counts that a restore would refuse, and a damaged one is named even if others cover it."""

import os
import random
from pathlib import Path

import pytest
from msgspec.structs import replace

from cluster.node import cluster_views
from cluster.node.backup.file_check import NotRestorable, check_backup
from cluster.node.errors import DataRefusedError
from cluster.node.storage.state_file import write_snapshot
from cluster.state.core.copy_on_write import PIECES_MIN, RECORDS_PER_PIECE, CopyOnWriteDict
from cluster.state.members.records import MEMBERS
from cluster.state.site.commands import RecordDrill
from cluster.state.snapshot_check import find_defect
from cluster.state.users.records import GROUP_METHODS, USERS
from datastore.backups.files import BackupFiles
from datastore.backups.names import parse_backup_name
from tests.recovery.aging_site import AgingSite
from tools.backup.listing import list_backups
from tools.output import Output
from tools.restore.preparation import Purpose, prepare
from tools.restore.request import RestoreRequest
from watchword.problems import listed, of_cluster
from watchword.v1.cluster_pb2 import GetStatusResponse, NodeStatus

HOUR_S = 3_600


@pytest.fixture
def site(tmp_path, monkeypatch):
    made = AgingSite(tmp_path, monkeypatch)
    made.work()
    made.look()
    return made


def list_missing_token(state):
    key = state.keys(USERS)[0]
    return {(USERS.name, key): USERS.encode(replace(state.read(USERS, key), token_ids=("none",)))}


def remove_all_members(state):
    return {(MEMBERS.name, key): None for key in state.keys(MEMBERS)}


def store_garbage(_state):
    return {(GROUP_METHODS.name, b"group"): b"\xc1"}


@pytest.mark.parametrize("spoil", [list_missing_token, remove_all_members, store_garbage])
def test_a_snapshot_fails_the_check_exactly_if_a_restore_refuses_its_file(site, tmp_path, spoil):
    assert find_defect(site.state.snapshot(), lambda: None) is None
    site.state._store.commit(spoil(site.state))
    path = str(tmp_path / "spoiled")
    write_snapshot(BackupFiles(), path, site.identity, site.ring, os.urandom, site.state.snapshot(), site.now_ms)
    with pytest.raises(DataRefusedError) as refused:
        check_backup(BackupFiles(), path, site.ring)
    assert find_defect(site.state.snapshot(), lambda: None) in str(refused.value)


def test_data_that_a_restore_would_refuse_gives_no_backup_and_is_a_problem(site):
    before = site.files(".backup")
    site.state._store.commit(list_missing_token(site.state))
    site.wait(2 * HOUR_S)
    assert site.files(".backup") == before
    assert "a restore would refuse" in site.problems.text_of("backup_failing")
    with pytest.raises(NotRestorable):
        site.back_up()


@pytest.mark.parametrize("count", [0, 1_000, PIECES_MIN * RECORDS_PER_PIECE + 5_000])
def test_frozen_pieces_are_read_like_their_dict_and_stay_unchanged(count):
    original = CopyOnWriteDict()
    keys = [random.Random(number).randbytes(8) for number in range(count)]
    for key in keys:
        original.put(key, key)
    shared = CopyOnWriteDict.from_frozen(original.freeze())
    assert [*map(shared.get, keys)] == keys
    shared.put(b"new", b"")
    assert (len(shared), b"new" in original) == (count + 1, False)


def damaged_ids(site):
    archives = [cluster_views._make_archive_status(each, None, site.state) for each in site.nodes]
    answers = {f"{place}": GetStatusResponse(node=NodeStatus(archive=each)) for place, each in enumerate(archives)}
    return [each.subject for each in listed(of_cluster(answers), ()) if each.name == "backup_damaged"]


def flip(path, at):
    """Damage a file as a failing disk does, without a new date."""
    status = path.stat()
    data = bytearray(path.read_bytes())
    data[at] ^= 1
    path.write_bytes(data)
    os.utime(path, ns=(status.st_atime_ns, status.st_mtime_ns))


@pytest.mark.parametrize("at", [0, -40])
def test_a_silently_damaged_backup_is_one_problem_until_it_is_gone(site, at):
    for _ in range(2):
        site.wait(HOUR_S)
    site.look()
    assert damaged_ids(site) == []
    flip(damaged := site.files(".backup")[0], at)
    for _ in range(6):  # each new backup lets the nodes read another one again
        site.wait(HOUR_S)
        site.look()
    assert damaged_ids(site) == [damaged.name]
    damaged.unlink()
    site.look()
    assert damaged_ids(site) == []


@pytest.mark.parametrize("manual_backups", [0, 1, 2])
def test_the_backups_that_have_failed_a_drill_are_marked_and_replaced(site, manual_backups):
    def list_marked():
        listed_backups = list_backups(BackupFiles(), site.share)
        return {Path(each.path) for each in listed_backups if each.damaged and not each.verification_method}

    def drill():
        return prepare(RestoreRequest(site.share, site.kits[0][1]), Purpose.DRILL, Output(), site.now_ms).failures

    for _ in range(4):
        site.wait(HOUR_S)
        site.look()
    manual = {site.back_up() for _ in range(manual_backups)}
    site.look()
    before = set(site.files(".backup"))
    damaged = manual or {max(before, key=lambda each: parse_backup_name(each.name).index)}
    for each in damaged:
        flip(each, -40)
    assert drill()
    site.commit(RecordDrill("verify", 0))
    site.look()
    assert set(damaged_ids(site)) == {each.name for each in damaged}
    assert list_marked() == damaged
    assert not drill()
    site.look()
    assert len(set(site.files(".backup")) - before) == 1

    for each in damaged:
        flip(each, -40)
        each.touch()
    site.look()
    assert (damaged_ids(site), list_marked()) == ([], set())
