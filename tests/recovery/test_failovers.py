"""A failover learns what a restore learns, and both find a backup folder that only a node's own file names."""

import json
import shutil

import pytest

from cluster.node.bootstrap import CONFIGURATION_FILE
from cluster.node.directory import DATA_FILE
from cluster.state.members.commands import RecordForeignEntry
from cluster.state.members.membership import members_of
from cluster.state.users.commands import AddUser, DisableUser
from tests.recovery.restored_site import JUMP, RestoredSite
from tools.failover import taking_over
from tools.main import run


class SiteByHand(RestoredSite):
    """Its site file names no backup folder."""

    def _name_share(self):
        pass


def miss_changes(site):
    """Return the last entry of a node that is off while Anna signs in and Ben is disabled."""
    last_index = site.state.position.index
    site.sign_in("anna", 30)
    site.commit(DisableUser("ben"))
    site.work()
    site.leave()
    site.take_new_machine()
    return last_index


def assert_has_learned(site, report):
    assert site.token("anna").counter == 30 + JUMP, "failover: used codes work again"
    assert report
    assert not site.is_enabled("ben"), "failover: a disabled user signs in"


@pytest.fixture
def site(tmp_path, monkeypatch, capsys):
    return RestoredSite(tmp_path, monkeypatch, capsys)


@pytest.fixture
def by_hand(tmp_path, monkeypatch, capsys):
    return SiteByHand(tmp_path, monkeypatch, capsys)


def test_a_second_failover_takes_a_higher_number(site):
    first_life = site.life
    last_index = miss_changes(site)
    site.fail_over_from(first_life, last_index)
    site.sign_in("anna")
    site.look()
    site.leave()
    site.take_new_machine()
    assert site.fail_over_from(first_life, last_index)["incarnation"] == 3, "failover: a client refuses the site"
    assert site.token("anna").counter == site.shown["anna"] + JUMP


@pytest.mark.parametrize(
    ("trouble", "number", "warning"),
    [
        ("none", 2, ""),
        ("other key", 2, "was retired"),
        ("no folder", 2, "not mounted"),
        ("unreadable incarnation", 4, "has later data"),
    ],
)
def test_a_failover_reports_what_a_restore_from_its_node_does(site, trouble, number, warning):
    life = site.life
    kek = site.ring.kek
    last_index = site.state.position.index
    if trouble == "other key":
        site.rotate_key()
    miss_changes(site)
    if trouble == "no folder":
        shutil.rmtree(site.share)
    if trouble == "unreadable incarnation":
        (site.share / f"3-deadbeef-{1:016}-{2:016}.archive").touch()
    source = site.new_path("source")
    site.write_node(source, life, last_index, kek)
    assert run(["restore", str(source), "--dry-run", "--kek", str(site.write_key(kek)), "--json"]) == 0
    restore = json.loads(site.capsys.readouterr().out)

    failover = site.fail_over_from(life, last_index)

    for name in ("incarnation", "index", "counter_jump", "kept_revocations", "undone", "compared_until"):
        assert failover[name] == restore[name], f"failover: {name} differs"
    without_advice = [[text.partition(";")[0] for text in report["warnings"]] for report in (failover, restore)]
    assert without_advice[0] == without_advice[1]
    assert (failover["incarnation"], failover["counter_jump"]) == (number, (number - 1) * JUMP)
    assert warning in str(failover["warnings"])


@pytest.mark.parametrize(
    ("words", "told"),
    [((), "It continues with the later changes in"), (("--only-this-source",), "op: 1 user disabled")],
)
def test_a_failover_says_what_it_takes_from_the_folder_before_it_asks(site, monkeypatch, words, told):
    last_index = miss_changes(site)
    site.write_node(site.node, site.life, last_index, site.ring.kek)
    site.write_configuration(site.node, [site.ring.kek])
    monkeypatch.setattr(taking_over, "ask_to_confirm", lambda *_: False)
    assert run(["failover", "--dir", str(site.node), *words]) == 1
    assert told in site.capsys.readouterr().err


def test_a_failover_reads_the_folder_in_the_nodes_own_file(by_hand):
    last_index = miss_changes(by_hand)
    by_hand.share = by_hand.share.rename(by_hand.new_path("mount"))  # no report names this path
    report = by_hand.fail_over_from(by_hand.life, last_index, backups={"directory": str(by_hand.share)})
    assert_has_learned(by_hand, report)


@pytest.mark.parametrize("source", ["directory", "data file", "backup beside a renamed node"])
def test_a_restore_reads_the_folder_in_a_nodes_own_file(by_hand, source):
    last_index = miss_changes(by_hand)
    by_hand.share = by_hand.share.rename(by_hand.new_path("mount"))
    node = by_hand.node.with_name("node.before" if "renamed" in source else "elsewhere")
    by_hand.write_node(node, by_hand.life, last_index, by_hand.ring.kek)
    by_hand.write_configuration(node, [by_hand.ring.kek], backups={"directory": str(by_hand.share)})
    if source == "data file":
        shutil.copy(by_hand.copies[1], node / DATA_FILE)
    paths = {"directory": node, "data file": node / DATA_FILE}
    assert_has_learned(by_hand, by_hand.restore(paths.get(source, by_hand.copies[1]), "--only-this-source"))


def test_a_dry_run_reads_the_folder_of_the_node_that_is_still_in_place(by_hand):
    miss_changes(by_hand)
    by_hand.node.mkdir()
    kek_file = by_hand.write_key(by_hand.ring.kek)
    by_hand.share = by_hand.share.rename(by_hand.new_path("mount"))
    by_hand.write_configuration(by_hand.node, [by_hand.ring.kek], backups={"directory": str(by_hand.share)})
    words = [by_hand.copies[1], "--dry-run", "--dir", by_hand.node, "--name", "node-1", "--kek", kek_file]
    assert run(["restore", *map(str, words), "--only-this-source"]) == 0
    assert "op: 1 user disabled" in by_hand.capsys.readouterr().out


def test_a_restore_on_a_new_machine_reads_the_folder_that_the_nodes_have_reported(by_hand):
    by_hand.look()
    by_hand.take_copies()
    miss_changes(by_hand)
    assert_has_learned(by_hand, by_hand.restore(by_hand.copies[-1], "--only-this-source"))


def test_a_nodes_unusable_file_is_a_warning(by_hand):
    by_hand.leave()
    (by_hand.life.node / CONFIGURATION_FILE).write_text("[backups")
    assert f"its {CONFIGURATION_FILE} is unusable" in str(by_hand.restore(by_hand.copies[1])["warnings"])


def test_a_folder_that_was_named_relative_to_a_lost_node_is_no_warning(by_hand):
    share = by_hand.share
    lost_node = share.with_name("lost-node")
    lost_node.mkdir()
    by_hand.share = lost_node / ".." / share.name
    by_hand.restart()
    by_hand.look()
    by_hand.work()
    by_hand.leave()
    by_hand.take_new_machine()
    lost_node.rmdir()
    by_hand.share = share
    assert by_hand.restore(share)["warnings"] == []


def test_a_clients_damaged_file_does_not_stop_a_failover(site):
    last_index = miss_changes(site)
    site.node.parent.mkdir(parents=True, exist_ok=True)
    site.node.with_name("client.incarnation").write_text("")
    assert site.fail_over_from(site.life, last_index)["incarnation"] == 2


@pytest.mark.parametrize("own_changes", [1, 100], ids=["behind the folder", "past the folder"])
def test_a_failover_after_a_revert_reads_the_folders_history(site, own_changes):
    snapshot = site.state.copy()
    entry_count = len(site.entries)
    site.clock.seconds += 10
    site.commit(DisableUser("ben"))
    site.sign_in("anna", 30)
    at = site.state.position
    site.run(4, step_s=2)
    site.work()

    site.state = snapshot
    del site.entries[entry_count:]
    site.clock.seconds += 60
    found = RecordForeignEntry(at.index, at.term, at.stamp_ms, at.running_digest, snapshot.position.stamp_ms)
    site.commit(found, f"node/{next(iter(members_of(site.state)))}")
    for number in range(own_changes):
        site.commit(AddUser(f"new-{number}"))

    report = site.fail_over_from(site.life, site.state.position.index)

    assert_has_learned(site, report)
    assert [(row["kind"], row["subject"]) for row in report["kept_revocations"]] == [("user_disabled", "ben")]
