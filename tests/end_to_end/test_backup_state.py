"""What a real node and the commands say about stored backups: damage, a missing key, past drills and the retention."""

import json
import os
import shutil
import subprocess
import time
from pathlib import Path

import pytest

from datastore.backups.files import BackupFiles
from datastore.backups.names import backup_name, parse_backup_name
from datastore.header import header_of
from tests.support.end_to_end.running import COMMAND, Cluster, wait_for
from tests.support.locations.commands import command, run

pytestmark = [pytest.mark.long, pytest.mark.timeout(400)]
DAY_MS = 86_400_000


@pytest.fixture
def share(tmp_path):
    (tmp_path / "share").mkdir(mode=0o750)
    return tmp_path / "share"


@pytest.fixture
def cluster(tmp_path, share, monkeypatch):
    """Only the node's own file names the folder, as on a node that was set up by hand."""
    monkeypatch.chdir(tmp_path)
    cluster = Cluster.start(tmp_path / "cluster", "--nodes", "1")
    try:
        run(cluster, "user", "add", "anna")
        refused = json.loads(command(cluster, "drill", "--stored", "--json").stdout)
        assert (refused["ok"], refused["error"]) == (False, "NO_BACKUP_FOLDER")
        configure(cluster, f'\n[backups]\ndirectory = "{share}"\nkeep_monthly = 36\n')
        wait_for(lambda: any(share.glob("*.verified")), "the first backup")
        yield cluster
    finally:
        cluster.close()


def configure(cluster, text):
    with (cluster.node(1) / "watchword.toml").open("a") as file:
        file.write(text)


def problems_of(cluster):
    return {each["id"]: each for each in json.loads(command(cluster, "status", "--json").stdout)["problems"]}


def damage(path):
    data = path.read_bytes()
    path.write_bytes(data[:900] + bytes(byte ^ 0xFF for byte in data[900:908]) + data[908:])


def test_an_auditor_lists_a_past_drill_and_a_damaged_backup_is_reported(cluster, share, tmp_path):
    assert problems_of(cluster)["backups_without_key"]["severity"] == "critical"
    configure(cluster, f'recipients = ["{run(cluster, "key", "recovery-pair")["recipient"]}"]\n')
    wait_for(lambda: "backups_without_key" not in problems_of(cluster), "the recipient to count")
    (first,) = share.glob("*.backup")
    began_ms = time.time_ns() // 1_000_000
    passed = run(cluster, "drill", "--stored")
    assert (passed["source"], passed["backup"], passed["counts"]["users"]) == ("stored", str(first), 1)
    assert passed["recovery_point"] < began_ms <= passed["at"]
    until_sign_in_s = sum(step["seconds"] for step in passed["steps"][1:6])
    assert [step["name"] for step in passed["steps"][1:6:4]] == ["verify", "sign_in"]
    assert passed["recovery_time_seconds"] >= until_sign_in_s - 0.01

    newest = Path(run(cluster, "backup", "create")["file"])
    damage(newest)
    failed = command(cluster, "drill", "--stored")
    assert (failed.returncode, newest.name in failed.stdout) == (1, True)
    live = command(cluster, "drill", "--live")
    assert ("Restored: 1 user," in live.stdout, "tear_down" in live.stdout) == (True, False)
    problem = f"backup_damaged:{newest.name}"
    wait_for(lambda: problem in problems_of(cluster), "the damage, although the first backup covers it")
    assert "drill_failed" in problems_of(cluster), "a new backup has hidden the failure"
    run(cluster, "acknowledge", problem)
    assert problems_of(cluster)[problem]["acknowledged"]
    newest.unlink()
    wait_for(lambda: problem not in problems_of(cluster), "the end of the problem")

    run(cluster, "client", "add", "audit", "--role", "auditor", "--out", tmp_path / "audit")
    line = [*COMMAND, "report", "drills", "--json", "--profile", tmp_path / "audit/client.toml"]
    rows = json.loads(subprocess.run(line, capture_output=True, check=True).stdout)["rows"]
    found = [(row["result"], row["source"]) for row in rows]
    assert found == [("passed", "new"), ("failed", "stored"), ("passed", "stored"), ("failed", "stored")]
    assert (rows[1]["step"], newest.name in rows[1]["problem"]) == ("verify", True)
    expected = {
        "cluster_id": passed["cluster_id"],
        "backup": str(first),
        "users": "1",
        "tokens": "0",
        "recovery_point_ms": str(passed["recovery_point"]),
        "by": "client/developer",
    }
    assert expected.items() <= rows[2].items()
    assert float(rows[2]["recovery_seconds"]) == pytest.approx(passed["recovery_time_seconds"], abs=0.06)


def test_a_drill_fails_on_a_copy_that_has_stopped_and_passes_on_one_that_is_behind(cluster, share, tmp_path):
    def mirror(name):
        return shutil.copytree(share, tmp_path / name, ignore=shutil.ignore_patterns("*.tmp", ".*"))

    def drill(*options):
        return json.loads(command(cluster, "drill", "--json", "--from", *options).stdout)

    behind = mirror("behind")
    before = set(share.glob("*.archive"))
    run(cluster, "user", "add", "berta")
    wait_for(lambda: set(share.glob("*.archive")) - before, "the archive")
    assert (drill(behind)["ok"], drill(behind, "--stored")["ok"]) == (True, True)

    configure(cluster, "schedule_s = 10\n")
    wait_for(lambda: len([*share.glob("*.verified")]) > 1, "the next backup")
    wait_for(
        lambda: "this copy of the backups has stopped" in drill(behind, "--stored").get("message", ""), "a failure"
    )
    assert "drill_failed" not in problems_of(cluster)


def test_a_plain_prune_keeps_24_monthly_backups(cluster, share):
    (newest,) = share.glob("*.backup")
    name = parse_backup_name(newest.name)
    identity = header_of(BackupFiles(), str(newest)).identity
    for month in range(1, 25):
        older = share / backup_name(identity, name.index, name.created_ms - 31 * month * DAY_MS)
        shutil.copy(newest, older)
        shutil.copy(f"{newest}.verified", f"{older}.verified")

    pruned = run(cluster, "backup", "prune")
    assert (pruned["directory"], len(pruned["kept"]), pruned["removed"]) == (str(share), 25, [])
    assert cluster.stop() == 0
    assert run(cluster, "backup", "prune", share)["removed"] == [], "the backup's record has the retention too"
    refused = command(cluster, "backup", "prune", share, "--keep-monthly", "12", "--json")
    assert (refused.returncode, "KEEPS_LESS" in refused.stderr, len([*share.glob("*.backup")])) == (1, True, 25)
    assert run(cluster, "backup", "prune", share, "--keep-monthly", "12", "--yes")["removed"]


def test_a_node_without_a_good_copy_prints_a_command_that_restores_it(cluster, share, tmp_path):
    (verified,) = share.glob("*.backup")
    damage(Path(run(cluster, "backup", "create")["file"]))
    cluster.kill(1)
    for each in cluster.node(1).glob("mfa.data*"):
        damage(each)
    configuration = cluster.node(1) / "watchword.toml"
    process = cluster.restart(1)
    assert process.wait() == 5
    diagnosed = json.loads(command(cluster, "diagnose", "--config", configuration, "--json").stdout)
    said = [each["text"] for each in diagnosed["checks"]]
    assert all(f"the newest verified backup is {verified}" in each for each in (process.output, " ".join(said)))
    (words,) = (each.partition(": watchword ")[2].split() for each in said if "NEW_DIR" in each)
    assert run(cluster, *(each.replace("NEW_DIR", str(tmp_path / "new")) for each in words))["users"] == 1


def test_a_backup_from_a_pipe_gets_advice_that_can_be_followed(cluster, tmp_path):
    os.mkfifo(pipe := tmp_path / "pipe")
    for words in (("backup", "verify"), ("restore", "--dry-run"), ("drill", "--from")):
        for source in (pipe, "/dev/stdin"):
            done = command(cluster, *words, source)
            said = " ".join((done.stdout + done.stderr).split())
            assert (done.returncode, "save the backup to a file" in said) == (1, True), said
