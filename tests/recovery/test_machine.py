"""The run book on a packaged machine, with a real node: the dry run, its own key, interruptions and lost kits."""

import json
import re
import shutil

import pytest

from agent.machine.host import NODE
from tests.support.end_to_end.running import wait_for
from tests.support.setup.fixtures import new_host

__all__ = ["new_host"]
pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]


def set_up(host, tmp_path):
    """Returns the folder, a stored kit and its passphrase."""
    made = host.set_up(f'machines = 1\n[backups]\nfolder = "{tmp_path}/share"\n').document
    wait_for(lambda: host.run("status", "--json").document["recovery"]["period"], "the first backup")
    return tmp_path / "share", shutil.copy(host.kit, tmp_path / "kit"), made["passphrase"]


def error_of(done):
    return json.loads(done.stderr)["error"]


def test_a_machine_is_restored_with_its_own_key_and_only_the_same_restore_continues(new_host, tmp_path):
    host = new_host()
    share, kit, passphrase = set_up(host, tmp_path)
    assert host.run("user", "add", "anna").code == 0
    index = host.run("backup", "create", share, "--json").document["index"]
    own = ("restore", "--own-key", share)
    for words in (own, ("restore", "--kit", kit, share)):
        assert host.run(*words, "--dry-run", "--json", stdin=passphrase).document["users"] == 1
    assert host.run("drill", "--kit", kit, "--from", share, "--json", stdin=passphrase).document["ok"]
    assert "last drill: passed" in host.run("status").stdout
    assert host.run(*own, "--after-break-in").code == 2
    assert host.run("leave", "--force", "--yes").code == 0
    host.write_agent_options()

    host.failing.add(NODE)
    point = re.search(r"with the data of (.+Z)", host.run(*own).stderr)[1]
    host.failing.clear()
    for other in ((*own, "--index", index), ("restore", "--own-key", next(share.glob("*.backup")))):
        assert error_of(host.run(*other, "--json")) == "OTHER_RESTORE"
    assert "`watchword restore` has not finished" in host.run("status").stderr
    continued = host.run(*own)

    assert (continued.code, point in continued.stdout, host.unfinished_details.exists()) == (0, True, False)
    assert (host.node / "restore-report.txt").stat().st_mode & 0o777 == 0o600
    assert "anna" in host.run("user", "list").stdout
    assert "has not finished" not in host.run("status").stderr


def test_a_kit_that_is_renewed_in_place_is_kept(new_host, tmp_path):
    host = new_host()
    _, former, passphrase = set_up(host, tmp_path)
    renewed = host.run("kit", "create", "--from", host.kit, stdin=passphrase)
    (kept,) = (each for each in host.kit.parent.glob("*.txt") if each.read_bytes() == former.read_bytes())
    assert kept != host.kit
    assert (renewed.code, str(kept) in renewed.stderr, kept.stat().st_mode & 0o077) == (0, True, 0)


def test_a_drill_of_something_else_neither_raises_nor_ends_the_sites_alarm(new_host, tmp_path):
    host = new_host()
    share, kit, passphrase = set_up(host, tmp_path)
    copy = shutil.copytree(share, tmp_path / "copy", ignore=shutil.ignore_patterns("*.tmp"))
    assert host.run("user", "add", "anna").code == 0
    assert host.run("backup", "create", share).code == 0
    assert host.run("drill", "--kit", kit, stdin=passphrase).code == 1, "there are no off-site copies"
    assert host.run("drill", "--stored", "--from", tmp_path / "typo", "--kek", host.etc / "kek.key").code == 1
    assert host.run("drill", "--kit", kit, "--from", copy, stdin=passphrase).code == 0
    assert host.run("status", "--json").document["recovery"]["last_drill"] is None
    assert host.run("drill", "--stored").code == 0, "the console shows this command"
    assert "last drill: passed" in host.run("status").stdout


def test_the_own_key_does_not_restore_beside_a_running_site(new_host, tmp_path):
    first, second = new_host(), new_host("vpn-2")
    assert second.run(*first.set_up().document["join"].split()[1:]).code == 0
    assert first.run("backup", "create", tmp_path / "one.backup").code == 0
    assert second.run("leave", "--yes").code == 0
    refused = second.run("restore", "--own-key", tmp_path / "one.backup", "--json")
    assert (error_of(refused), "answers" in refused.stderr) == ("OLD_SITE_RUNS", True)


def test_a_restore_warns_if_it_revives_a_retired_kit(new_host, tmp_path):
    host = new_host()
    share, _, _ = set_up(host, tmp_path)
    assert host.run("backup", "create", old := tmp_path / "old.backup").code == 0
    passphrase = host.run("kit", "create", "--json").document["passphrase"]
    assert host.run("kit", "verify", kit := shutil.copy(host.kit, tmp_path / "new"), stdin=passphrase).code == 0
    assert host.run("backup", "create", share).code == 0

    def warnings_of(*words):
        done = host.run("restore", *words, "--only-this-source", "--dry-run", "--json", stdin=passphrase)
        return str(done.document["warnings"])

    assert "whose certificate stays revoked" in warnings_of("--own-key", old)
    assert "has an operator's access again" in warnings_of("--own-key", old, "--undo-revocations-by", "all")
    assert "retired recovery kit" not in warnings_of("--kit", kit, share)
    share.rename(tmp_path / "away")
    assert "has an operator's access again" in warnings_of("--kit", kit, old)


def test_a_kit_whose_key_a_later_history_has_replaced_gives_a_new_key(new_host, tmp_path):
    host = new_host()
    _, kit, passphrase = set_up(host, tmp_path)
    old = tmp_path / "old.backup"
    assert host.run("backup", "create", old).code == 0
    keys = [(host.etc / "kek.key").read_text()]
    for number, more in enumerate(((), ("--after-break-in",), ()), 2):
        assert host.run("leave", "--force", "--yes").code == 0
        host.write_agent_options()
        report = host.run("restore", "--kit", kit, old, *more, "--json", stdin=passphrase).document
        assert (report["incarnation"], "gets a new key" in str(report["warnings"])) == (number, number == 4)
        assert ("stolen certificates" in str(report["warnings"])) == (number == 4)
        keys.append((host.etc / "kek.key").read_text())
    assert [*map(keys.index, keys)] == [0, 0, 2, 3]
