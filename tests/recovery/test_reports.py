"""What an operator sees on the screen when a site of two machines is restored several times."""

import math
import re
import shutil

import pytest

from tests.support.setup.fixtures import new_host

__all__ = ["new_host"]
pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]


def count_rows(report):
    return sum(max(1, math.ceil(len(line) / 80)) for line in report.splitlines())


def test_a_plain_restore_fits_on_a_screen_and_a_second_one_counts_only_what_people_did(new_host, tmp_path):
    first, second = new_host(), new_host("vpn-2")
    share = tmp_path / "share"
    made = first.set_up(f'[backups]\nfolder = "{share}"\n').document
    kit = shutil.copy(first.kit, tmp_path / "kit")
    assert second.run(*made["join"].split()[1:]).code == 0
    for user in ("anna", "ben"):
        assert first.run("user", "add", user).code == 0
        assert first.run("token", "add", user).code == 0
    index = first.run("backup", "create", share, "--json").document["index"]
    single = tmp_path / "single.backup"
    assert first.run("backup", "create", single).code == 0

    def restore(name, *words):
        for host in (second, first):
            if host.is_member:
                assert host.run("leave", "--force", "--yes").code == 0
            host.write_agent_options()
        done = first.run("restore", "--kit", kit, *words, stdin=made["passphrase"], on_screen=True)
        (tmp_path / f"{name}.screen").write_text(done.stdout)
        assert done.code == 0, done.stdout
        before, result, rest = done.stdout.partition("Restored: ")
        return before, result + rest

    _, report = restore("first", share)

    # The test's paths are longer than those of a site.
    assert count_rows(report.replace(str(first.root), "").replace(str(tmp_path), "/mnt")) < 25, report

    code = first.run("machine", "code", "--json").document
    assert second.run("join", code["server"], code["code"]).code == 0
    assert first.run("user", "disable", "ben").code == 0
    assert first.run("backup", "create", share).code == 0
    first_incarnation = re.match(r"1-\w+", next(share.glob("1-*.archive")).name)[0]

    _, report = restore("second", share, "--index", index, "--from-incarnation", first_incarnation)

    assert [line for line in report.splitlines() if line.startswith("   - ")] == [], report
    assert re.search(r"undoes them\):\s+root@vpn-1: 1 user disabled\s", report), report

    refused = first.run("restore", "--kit", kit, single, "--dry-run", stdin=made["passphrase"])
    assert (refused.code, "restore from there, or add --only-this-source" in refused.stderr) == (1, True)
    _, report = restore("single", single, "--only-this-source")

    assert "1 user disabled" in report
    assert "no later" not in report

    single.write_bytes(single.read_bytes()[:-100])
    drill = first.run("drill", "--kit", kit, "--from", single, stdin=made["passphrase"], on_screen=True)
    (tmp_path / "drill.screen").write_text(drill.stdout)

    assert (drill.code, drill.stdout.count("Drill failed")) == (1, 1), drill.stdout
