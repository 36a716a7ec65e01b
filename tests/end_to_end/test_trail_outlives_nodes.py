"""The audit trail of real nodes, after they were replaced, and after all are gone. The tests run in order."""

import shutil
from contextlib import closing

import pytest

from tests.end_to_end.machines import Machines
from tests.support.end_to_end.running import SECRET, code, wait_for

TRACE = ("events", "search", "--client", "laptop", "--trace")


@pytest.fixture(scope="module")
def machines(tmp_path_factory):
    with closing(Machines(tmp_path_factory.mktemp("machines"))) as machines:
        first, backups = machines.node(1), machines.directory / "backups"
        backups.mkdir(mode=0o700)
        machines.answer(
            "init",
            "--dir",
            str(first),
            "--address",
            machines.address(1),
            "--name",
            "machine-1",
            *machines.kek_options(1),
        )
        with (first / "watchword.toml").open("a") as file:  # with a short journal, new nodes get a snapshot
            file.write(f'\n[backups]\ndirectory = "{backups}"\n')
            file.write("[snapshots]\njournal_bytes = 65536\ntail_bytes = 65536\ngenerations = 1\n")
        machines.serve(1)
        wait_for(lambda: any(backups.glob("*.backup")), "the first backup")
        yield machines


@pytest.fixture(scope="module")
def traced(machines):
    def profile(name):
        return "--profile", str(machines.directory / name / "client.toml")

    def add_client(name, role, *by):
        machines.answer(*by, "client", "add", name, "--role", role, "--out", str(machines.directory / name))

    add_client("laptop", "operator")
    add_client("vpn", "frontend")
    machines.answer("user", "add", "anna@example.org")
    add_client("second", "operator", *profile("laptop"))
    machines.answer(*profile("second"), "token", "add", "anna@example.org", "--type", "hotp", "--secret", SECRET)
    machines.answer("key", "rotate")
    machines.answer(*profile("vpn"), "verify", "anna@example.org", code(0))
    for by in (profile("second"), ()):
        bypass = machines.answer(*by, "bypass", "anna@example.org", "--reason", "ticket")
        machines.answer(*profile("vpn"), "verify", "anna@example.org", bypass["passcode"])
    (users := machines.directory / "users.csv").write_text("user\n" + "".join(f"user{n}\n" for n in range(2000)))
    machines.answer("user", "import", str(users), "--yes")
    return events_of(machines.answer(*TRACE))


def events_of(answer):
    return [each | {"node": None, "chain": None} for each in answer["events"]]


def add_machine(machines):
    machines.join(number := machines.new())
    machines.serve(number)
    machines.profile()
    machines.until_voting()
    return str(machines.node(number))


def test_a_live_search_follows_a_credential(machines, traced):
    assert [each["kind"] for each in traced] == ["client_added", "token_added", "verify", "bypass_issued", "verify"]
    assert events_of(machines.answer(*TRACE, "--user", "anna", "--kind", "verify")) == traced[2::2]
    assert "only the last 2 events" in machines.answer(*TRACE, "--limit", "2")["warnings"][-1]


def test_the_removal_of_the_last_trail_warns_and_its_folder_can_be_imported(machines, traced):
    second = add_machine(machines)
    exit_code, _, said = machines.run("node", "remove", "machine-1")
    assert (exit_code, "machine-1 has the last reachable copy of the audit trail before" in said) == (0, True), said
    assert "watchword events import ./COPY" in said
    with closing(machines.processes.pop(1)) as removed:
        removed.wait()
    machines.profile()
    assert "--backups FOLDER" in machines.run(*TRACE)[2]

    machines.answer("events", "import", str(machines.node(1)), "--dir", second)

    found = machines.answer(*TRACE)
    assert (events_of(found), "missing" in found) == (traced, False)


def test_a_running_node_passes_all_its_trails_on(machines, traced):
    third = add_machine(machines)
    assert machines.run("events", "import", "machine-3", "--dir", third)[0] == 1
    assert machines.answer("events", "import", "machine-2", "--dir", third)["added"] == 2
    assert "warnings" not in machines.answer("node", "remove", "machine-2")
    machines.profile(3)
    found = machines.answer(*TRACE)
    assert (events_of(found), "missing" in found) == (traced, False)


def test_the_backups_answer_without_a_cluster(machines, traced):
    key = shutil.copy(machines.kek(1), machines.directory / "kek.key")
    machines.close()
    shutil.rmtree(machines.node(1))
    backups = ("--backups", str(machines.directory / "backups"))
    assert events_of(machines.answer(*TRACE, *backups, "--kek", key)) == traced
    assert events_of(machines.answer(*TRACE, *backups, "--kek", key, "--user", "anna")) == traced[1:]

    machines.answer("key", "new", other := str(machines.directory / "other.key"))
    for options, exit_code, words in (
        ((*backups, "--kek", other), 1, "sealed under"),
        (("--backups", key, "--kek", key), 1, "is not a folder"),
        (("--kek", key), 2, "add --backups"),
        (("--trace",), 2, "add --client"),
    ):
        done = machines.run("events", "search", *options)
        assert (done[0], words in done[2]) == (exit_code, True), done
