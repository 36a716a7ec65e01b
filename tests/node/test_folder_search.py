"""Which other incarnations a node finds in use in its backup folder."""

import random

import pytest
from msgspec.structs import replace

from cluster.node.backup.backup_directory import BackupDirectory
from cluster.node.histories.folder_search import FolderSearch, Question
from cluster.node.histories.pause_watch import FolderFinding, FormerNodes
from cluster.state.core.store import IDENTITY, SINGLE
from cluster.state.members.commands import BeginComparison
from cluster.state.members.membership import members_of
from cluster.state.members.other_uses import other_uses
from cluster.state.sign_in.commands import Verify
from cluster.state.tokens.records import TOKENS, Token, TokenStatus, TokenType
from cluster.state.users.commands import DisableUser
from datastore.header import Identity
from datastore.keys import KeyRing, new_kek
from factors.otp import Algorithm
from tests.support.node.archive_stage import KEYS, PATH
from tests.support.node.histories import Site, contents, fail_over, live, restore, work
from tests.support.state.fixtures import CLUSTER_ID, OPERATOR

__all__ = ["live"]
PREFIX = f"watchword://{CLUSTER_ID}/"


def search(site, keys=KEYS, connectors=frozenset()):
    question = Question.from_state(site.node.state)._replace(connectors=connectors)
    return FolderSearch(site.stage.files, PATH, site.stage.identity, lambda: keys).search(question)


def run_command(site, command, client):
    """Commit a command, archive it, and return its time."""
    site.stage.clock.seconds += 1
    site.stage.commit_command(command, client)
    at_ms = site.stage.clock.wall_ms()
    site.node.run(8)
    return at_ms


def idle(site):
    site.node.run(3)
    run_command(site, BeginComparison(), f"{PREFIX}node/{next(iter(members_of(site.node.state)))}")


@pytest.mark.parametrize(
    ("command", "client", "is_use"),
    [
        (Verify("user-1", "123456", ""), f"{PREFIX}service/radius", True),
        (DisableUser("user-1"), OPERATOR, True),
        (DisableUser("user-1"), f"{PREFIX}service/directory", False),
        (DisableUser("user-1"), f"{PREFIX}client/by-hand", False),
    ],
)
def test_only_sign_ins_and_changes_of_users_by_others_than_connectors_count(live, command, client, is_use):
    spare = restore(live.stage)
    idle(spare)
    assert search(live).uses == ()
    used_ms = run_command(spare, command, client)
    run_command(spare, command, client)
    found = search(live, connectors=frozenset({f"{PREFIX}client/by-hand"})).uses
    assert [(each.incarnation, each.used_ms) for each in found] == [(spare.stage.identity.name, used_ms)] * is_use


def test_a_use_that_only_the_first_backup_has_counts(live):
    spare = restore(live.stage)
    used_ms = spare.stage.clock.wall_ms() + 1
    token = Token(
        "user-1", TokenType.HOTP, TokenStatus.ACTIVE, Algorithm.SHA1, 6, 0, bytes(20), 1, last_used_ms=used_ms
    )
    spare.stage.clock.seconds += 1
    spare.stage.commit_command(BeginComparison(), f"{PREFIX}node/{next(iter(members_of(spare.node.state)))}")
    spare.node.catch_up()
    spare.node.state._store.commit({(TOKENS.name, b"t"): TOKENS.encode(token)})
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("cluster.node.backup.backup_directory.check_snapshot", lambda *_: None)
        spare.node.run(3)
    assert [each.used_ms for each in search(live).uses] == [used_ms]


def test_a_restored_node_sees_whether_the_former_nodes_went_on(live):
    spare = restore(live.stage)
    idle(spare)
    idle(live)
    assert (search(spare).uses, search(spare).is_complete) == ((), True)
    used_ms = run_command(live, DisableUser("user-1"), OPERATOR)
    assert [each.used_ms for each in search(spare).uses] == [used_ms]


def test_a_folder_without_the_former_nodes_files_shows_nothing(live):
    spare = restore(live.stage)
    for name in contents(live.stage):
        live.stage.files.remove(f"{PATH}/{name}")
    idle(spare)
    assert spare.node.archiver.judge_former_nodes_since(0) is FormerNodes.UNKNOWN


def test_later_files_under_another_key_neither_hold_nor_show_that_the_former_nodes_stopped(live, monkeypatch):
    spare = restore(live.stage)
    work(5, live)
    monkeypatch.setattr(FolderSearch, "_read_modified_ms", lambda *_: live.stage.clock.wall_ms())
    chance = random.Random(1)
    found = search(spare, KeyRing.generate(new_kek(chance.randbytes), chance.randbytes))
    assert (found.uses, found.is_complete) == ((), False)


def test_neither_the_past_nor_the_fenced_side_of_a_failover_counts(live):
    restored = restore(live.stage)
    work(5, restored)
    new = fail_over(restored)
    work(5, restored, new)
    assert search(new).uses == (), "the fenced side holds the site"


def test_another_site_on_the_share_does_not_count(live):
    other = Identity("f" * 32, 2, "2e" * 16)
    directory = BackupDirectory(
        live.stage.files, PATH, other, "a" * 32, keys=lambda: KEYS, random=random.randbytes, wall_ms=lambda: 1
    )
    directory.write_entries(live.stage.entries, bytes(32))
    assert search(live).uses == ()


def test_a_returning_node_writes_nothing_until_the_cluster_could_decide(live):
    spare = restore(live.stage)
    work(5, spare)
    before = contents(live.stage)
    returned = Site.start(live.stage.copy())
    returned.stage.commit()
    began_at = live.stage.clock.seconds
    returned.node.run(0.25)
    assert returned.node.archiver.judge_folder_since(began_at) is FolderFinding.UNDECIDED
    returned.node.run(2)
    assert [*other_uses(returned.node.state)] == [spare.stage.identity.name]
    assert contents(live.stage) == before
    returned.node.run(5)
    assert contents(live.stage) != before, "no node has confirmed a pause, so the archive goes on"


def test_below_version_16_nothing_is_reported(live):
    work(5, restore(live.stage))
    state = live.node.state
    state._store.commit({(IDENTITY.name, SINGLE): IDENTITY.encode(replace(state.identity, command_version=15))})
    state._refresh_caches()
    live.node.archiver.list_again()
    live.node.archiver.tick()
    assert live.node.archiver.judge_folder_since(0) is FolderFinding.OWN
    assert live.node.proposed == []
