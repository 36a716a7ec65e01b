"""`watchword container` as real processes on loopback, with volumes and secrets as Kubernetes presents them."""

import json
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import psutil
import pytest

from agent.machine.container import layout_in
from agent.machine.host import ContainerHost
from cluster.node.directory import DirectoryLock
from datastore.keys import key_text, new_kek
from tests.support.end_to_end.running import COMMAND, SECRET, Process, code, free_ports, wait_for

pytestmark = pytest.mark.timeout(1200)
WAITING = {"WATCHWORD_WAIT_FOR_REPAIR": "true"}


class Containers:
    """Container `n` has the address 127.0.0.n, which is also its name."""

    def __init__(self, directory: Path, memory: Path) -> None:
        self.directory, self.memory, self.port, self.count = directory, memory, free_ports(), 3
        self.processes: dict[int, Process] = {}
        self.variables: dict[str, str] = {}
        self.store("secret", os.urandom(32).hex())
        self.new_key()
        self.folder = directory / "backups/watchword"
        self.folder.parent.mkdir()

    def store(self, name: str, text: str) -> None:
        (self.directory / name).unlink(missing_ok=True)
        (self.directory / name).write_text(text)
        (self.directory / name).chmod(0o440)

    def new_key(self) -> None:
        self.store("kek", key_text(new_kek(os.urandom)))

    def start(self, number: int) -> Process:
        volume = self.directory / f"volume-{number}"
        (volume / "lost+found").mkdir(parents=True, exist_ok=True)
        for path in (volume, *volume.rglob("*")):
            path.chmod(0o2770 if path.is_dir() else 0o660)
        self.processes[number] = Process("container", environment=self.environment(number))
        return self.processes[number]

    def environment(self, number: int) -> dict[str, str]:
        return {
            "TMPDIR": "/dev/shm",
            "WATCHWORD_PROFILE": str(self.memory / f"{number}/operator/client.toml"),
            "WATCHWORD_PEERS": ",".join(f"127.0.0.{each}:{self.port}" for each in range(1, self.count + 1)),
            "WATCHWORD_HOST": f"127.0.0.{number}",
            "WATCHWORD_KEK_FILE": str(self.directory / "kek"),
            "WATCHWORD_SECRET_FILE": str(self.directory / "secret"),
            "WATCHWORD_DATA": str(self.directory / f"volume-{number}"),
            "WATCHWORD_BACKUPS": str(self.directory / "backups"),
            "WATCHWORD_RUNTIME": str(self.memory / str(number)),
        } | self.variables

    def restart(self, number: int) -> Process:
        self.stop(number)
        shutil.rmtree(self.memory / str(number))
        return self.start(number)

    def inside(self, number: int, *arguments: object, stdin: str = "") -> dict[str, Any]:
        """As `kubectl exec`. Returns the answer, or the error."""
        command, environment = [*COMMAND, *map(str, arguments), "--json"], os.environ | self.environment(number)
        done = subprocess.run(command, env=environment, input=stdin, capture_output=True, text=True, check=False)
        print(arguments, done.stdout[:600], done.stderr)  # noqa: T201 - pytest shows it after a failure
        return json.loads(done.stdout or done.stderr.splitlines()[-1])

    def start_with_backups(self, count: int) -> None:
        self.count = count
        for number in range(1, count + 1):
            self.start(number)
        self.until_whole()
        self.inside(1, "user", "add", "alice")
        wait_for(lambda: any(self.folder.glob("*.backup")), "the first backup")

    def leave(self, number: int = 1) -> None:
        assert self.inside(number, "leave", "--force", "--yes")["kept"]

    def problems(self) -> set[str]:
        return {each["name"] for each in self.run(1, "status", "--check")["problems"]}

    def stop(self, number: int) -> None:
        assert self.processes[number].end() == 0, self.processes[number].output
        self.processes.pop(number).close()

    def destroy(self, number: int) -> None:
        """Kill all of its processes, and delete its volume."""
        process = self.processes.pop(number)
        with suppress(psutil.NoSuchProcess):
            parent = psutil.Process(process.process.pid)
            for each in (parent, *parent.children(recursive=True)):
                each.kill()
        process.close()
        shutil.rmtree(self.directory / f"volume-{number}")

    def probe(self, number: int, path: str) -> int:
        return self.fetch(number, path)[0]

    def fetch(self, number: int, path: str) -> tuple[int, str]:
        """Return a probe's status and body, or 0 if nothing answers."""
        connection = HTTPConnection(f"127.0.0.{number}", self.port + 2, timeout=5)
        try:
            connection.request("GET", path)
            response = connection.getresponse()
            return response.status, response.read().decode()
        except OSError:
            return 0, ""
        finally:
            connection.close()

    def until_waiting(self, number: int, reason: str) -> None:
        """Wait until the container is alive, and gives this reason for not being ready."""

        def gives_reason() -> bool:
            assert self.processes[number].process.poll() is None, "the container has ended"
            return reason in self.fetch(number, "/readyz")[1]

        wait_for(gives_reason, f"container {number} to say {reason!r}")
        assert (self.probe(number, "/healthz"), self.probe(number, "/readyz")) == (200, 503)

    def until_ready(self, number: int) -> None:
        wait_for(lambda: self.probe(number, "/readyz") == 200, f"container {number} to be ready")

    def until_secret_warning(self, words: str) -> None:
        """Wait for a warning about the mounted secret with these words, or for none if they are empty."""

        def is_shown() -> bool:
            problems = self.run(1, "status", "--check")["problems"]
            texts = [problem["text"] for problem in problems if problem["name"] == "mounted_secret_wrong"]
            return any(words in text for text in texts) if words else not texts

        wait_for(is_shown, f"the warning {words!r}")

    def node_files(self, number: int) -> dict[Path, bytes]:
        node = self.directory / f"volume-{number}/watchword/node"
        return {file: file.read_bytes() for file in node.rglob("*") if file.is_file() and file.name != "pid"}

    def run(self, number: int, *arguments: str) -> dict[str, Any]:
        profile = self.memory / f"{number}/operator/client.toml"
        wait_for(profile.exists, f"the profile of container {number}")
        return self.inside(number, *arguments)

    def until_whole(self) -> dict[str, str]:
        """Returns the member ids."""

        def voters() -> dict[str, str]:
            return {
                each["id"]: each["member_id"] for each in self.run(1, "node", "list").get("nodes", ()) if each["voter"]
            }

        wait_for(lambda: all(self.probe(each, "/readyz") == 200 for each in self.processes), "all to be ready")
        wait_for(lambda: len(voters()) == self.count, "all to vote")
        return voters()


@pytest.fixture
def containers(tmp_path: Path) -> Iterator[Containers]:
    with tempfile.TemporaryDirectory(dir="/dev/shm") as memory:
        made = Containers(tmp_path, Path(memory))
        try:
            yield made
        finally:
            for number, process in list(made.processes.items()):
                print(number, process.output[-4000:])  # noqa: T201 - pytest shows it after a failure
                with suppress(subprocess.TimeoutExpired):
                    process.end()
                made.destroy(number)


@pytest.mark.long
def test_two_containers_wait_for_each_other_and_form_one_cluster(containers: Containers) -> None:
    containers.count = 2
    containers.start(1).says("127.0.0.2 does not answer")
    assert (containers.probe(1, "/healthz"), containers.probe(1, "/readyz")) == (200, 503)
    backup = containers.directory / "backups/watchword/file"
    backup.touch()
    containers.start(2)
    containers.processes[1].says("restore the cluster")
    backup.unlink()
    containers.until_whole()
    key = (containers.directory / "kek").read_text().split()[-1].encode()
    assert not [
        file for file in containers.directory.glob("volume-*/**/*") if file.is_file() and key in file.read_bytes()
    ]


@pytest.mark.long
def test_the_first_container_rejoins_after_the_loss_of_its_volume(containers: Containers) -> None:
    for number in (3, 2, 1):
        containers.start(number)
    before = containers.until_whole()
    containers.run(2, "user", "add", "alice")

    containers.destroy(1)
    for number in (2, 3):
        containers.stop(number)
    containers.start(1).says("not all peers answer")
    containers.start(2)
    containers.processes[1].says("does not serve")
    containers.start(3)
    after = containers.until_whole()
    assert [before[name] == after[name] for name in sorted(before)] == [False, True, True]
    assert "cluster_created" not in containers.processes[1].output
    assert "alice" in str(containers.run(1, "user", "list"))
    wait_for(lambda: sum(each["online"] for each in containers.run(1, "machine", "list")["machines"]) == 3, "agents")


def test_a_container_makes_backups_drills_at_night_and_restores_without_an_option(containers: Containers) -> None:
    containers.start_with_backups(1)
    home = containers.directory / "volume-1/watchword"
    os.utime(home / "agent/last-drill", (0, 0))
    containers.processes[1].says("drill_ended")
    assert '{"ok": true, "at"' in containers.processes[1].output
    containers.leave()
    containers.processes[1].says("has left its cluster")
    assert (containers.probe(1, "/healthz"), containers.probe(1, "/readyz")) == (200, 503)
    refused = containers.inside(1, "restore", containers.folder, "--dir", home / "node", "--address", "other:7400")
    assert (f"must be 127.0.0.1:{containers.port}" in refused["message"], (home / "node").exists()) == (True, False)

    report = containers.inside(1, "restore", containers.folder)

    assert (report["users"], report["services"], report["warnings"]) == (1, ["backups"], [])
    assert containers.probe(1, "/readyz") == 200


@pytest.mark.long
def test_the_last_volume_fails_over_and_unlisted_members_are_named(containers: Containers) -> None:
    containers.start_with_backups(2)
    containers.destroy(2)
    containers.count, containers.variables = 1, {"WATCHWORD_CREATE_CLUSTER": "false"}
    containers.restart(1).says("members_not_listed")
    containers.count = 2
    containers.restart(1)
    containers.start(2).says("does not serve")
    assert containers.inside(1, "failover", "--yes")["users"] == 1
    containers.until_whole()


@pytest.mark.long
def test_a_failover_refuses_the_codes_that_only_the_backups_show_and_lists_their_changes(containers) -> None:
    containers.start_with_backups(3)
    containers.run(3, "token", "add", "alice", "--type", "hotp", "--secret", SECRET)
    containers.inside(3, "client", "add", "vpn", "--role", "frontend", "--out", containers.directory / "vpn")
    containers.inside(3, "user", "add", "bob")

    def decide(counter):
        profile = containers.directory / "vpn/client.toml"
        return containers.inside(3, "verify", "alice", code(counter), "--profile", profile)["decision"]

    containers.stop(3)
    assert {*map(decide, range(0, 30, 5))} == {"ACCEPT"}
    containers.inside(1, "user", "disable", "bob")
    containers.inside(1, "backup", "create", containers.folder)
    containers.destroy(1)
    containers.destroy(2)
    containers.start(3).says("started")
    assert containers.inside(3, "failover", "--yes")["continued_from"]
    assert [decide(25), decide(46)] == ["REJECT", "ACCEPT"]


@pytest.mark.long
def test_a_container_outlasts_the_removal_of_its_node_only_during_a_command(containers: Containers) -> None:
    containers.start_with_backups(3)
    with ContainerHost.of(layout_in(containers.environment(3))).changing():  # a `leave` that is slow, and then killed
        containers.inside(1, "machine", "remove", "127.0.0.3", "--with-node", "--yes")
        containers.processes[3].says("run `watchword leave --force` here")
    assert (containers.probe(3, "/healthz"), containers.probe(3, "/readyz")) == (200, 503)
    containers.leave(3)
    containers.restart(3)
    containers.until_whole()
    containers.inside(1, "machine", "remove", "127.0.0.2", "--with-node", "--yes")
    assert containers.processes[2].process.wait(120) == 7


@pytest.mark.long
def test_a_command_in_the_place_of_the_container_takes_its_key_from_options(containers: Containers, tmp_path) -> None:
    containers.start_with_backups(1)
    containers.inside(1, "key", "recovery-pair", "--out", tmp_path)
    containers.inside(1, "backup", "create", tmp_path / "file", "--recipient", tmp_path / "recovery.pub")
    containers.leave()
    containers.stop(1)
    shutil.rmtree(containers.memory / "1")
    (tmp_path / "kek").chmod(0o400)
    node = tmp_path / "volume-1/watchword/node"
    for words in (
        ("--dry-run",),
        ("--dry-run", "--name", "spare", "--address", "spare:7400"),
        ("--dir", node, "--recovery-key", tmp_path / "recovery.key", "--write-kek", tmp_path / "new.key"),
    ):
        assert containers.inside(1, "restore", tmp_path / "file", *words)["users"] == 1


@pytest.mark.long
def test_founding_can_be_forbidden_and_a_site_without_backups_is_warned(containers: Containers) -> None:
    containers.count, containers.variables = 1, {"WATCHWORD_CREATE_CLUSTER": "false"}
    containers.start(1).says("WATCHWORD_CREATE_CLUSTER is false")
    containers.variables = {"WATCHWORD_BACKUPS": ""}
    containers.restart(1)
    assert "backups_off" in containers.problems()


@pytest.mark.long
def test_the_kit_reads_and_the_containers_key_seals(containers: Containers, tmp_path: Path) -> None:
    containers.start_with_backups(1)
    made, first_key = containers.inside(1, "kit", "create"), (tmp_path / "kek").read_text()
    kit, folder = shutil.copy(made["file"], tmp_path / "kit"), containers.folder
    containers.leave()
    assert made["passphrase"] not in containers.processes[1].output
    at = ("--at", datetime.now(UTC).isoformat())

    def restore(*words: str) -> dict[str, Any]:
        return containers.inside(1, "restore", folder, "--kit", kit, *at, *words, stdin=made["passphrase"])

    def files() -> dict[Path, int]:
        return {each: each.stat().st_ctime_ns for each in folder.parent.rglob("*")}

    refusals = [restore(option) for option in ("--trial", "--after-break-in")]
    assert [refusal["error"] for refusal in refusals] == ["KEY_NOT_NEW"] * 2
    assert ["leave" in refusal["advice"] for refusal in refusals] == [False, True]
    containers.new_key()
    containers.restart(1)
    before = files()
    assert restore("--trial")["trial"]["ok"]
    containers.restart(1)
    assert "alice" in str(containers.run(1, "user", "list"))
    assert (containers.probe(1, "/healthz"), containers.probe(1, "/readyz"), files()) == (200, 503, before)
    assert containers.inside(1, "leave", "--yes")["kept"] == []

    assert restore()["incarnation"] == 2
    assert "kit_outdated" in containers.problems()
    containers.leave()
    assert restore("--after-break-in")["error"] == "KEY_NOT_NEW", "the restored site has had this key"
    assert "add --after-break-in" in str(restore("--dry-run")["warnings"])
    containers.store("kek", first_key)
    containers.restart(1)
    assert (restore()["error"], (tmp_path / "volume-1/watchword/node").exists()) == ("KEY_RETIRED", False)

    containers.new_key()
    containers.restart(1)
    for number in (3, 4):
        assert restore("--after-break-in")["incarnation"] == number
        containers.leave()


def test_a_container_waits_for_its_former_key_and_changes_no_data(containers: Containers, tmp_path: Path) -> None:
    containers.count = 1
    containers.variables = WAITING
    containers.start(1)
    containers.run(1, "user", "add", "alice")
    former_key = (tmp_path / "kek").read_text()
    containers.new_key()
    containers.stop(1)
    before = containers.node_files(1)
    shutil.rmtree(containers.memory / "1")

    process = containers.start(1)

    containers.until_waiting(1, "put the former key back")
    assert containers.node_files(1) == before
    containers.store("kek", former_key)
    assert "alice" in str(containers.run(1, "user", "list"))
    assert process.output.count("the node refuses its key") == 1


@pytest.mark.long
def test_without_the_variable_a_refused_key_ends_the_container(containers: Containers) -> None:
    containers.start_with_backups(1)
    containers.new_key()
    assert containers.restart(1).wait() == 5
    containers.processes[1].close()
    containers.store("kek", "x" * 64)
    assert containers.start(1).wait() == 2


@pytest.mark.long
def test_three_containers_recover_from_a_break_in_in_the_wrong_order(containers: Containers, tmp_path: Path) -> None:
    containers.variables = WAITING
    containers.start_with_backups(3)
    containers.inside(1, "token", "add", "alice", "--type", "hotp", "--secret", SECRET)
    made = containers.inside(1, "kit", "create")
    kit = shutil.copy(made["file"], tmp_path / "kit")
    former = {name: (tmp_path / name).read_text() for name in ("kek", "secret")}

    def decide(counter: int, client: str) -> str:
        if not (tmp_path / client).exists():
            containers.inside(1, "client", "add", client, "--role", "frontend", "--out", tmp_path / client)
        profile = tmp_path / client / "client.toml"
        return containers.inside(1, "verify", "alice", code(counter), "--profile", profile)["decision"]

    def restart_with_new_secret() -> None:
        containers.new_key()
        containers.store("secret", os.urandom(32).hex())
        for number in (1, 2, 3):
            containers.restart(number)
        for number in (1, 2, 3):
            containers.until_waiting(number, "the node refuses its key")

    assert decide(0, "vpn") == "ACCEPT"
    members = containers.until_whole()
    restart_with_new_secret()
    for name, text in former.items():
        containers.store(name, text)
    assert containers.until_whole() == members
    assert [decide(0, "vpn"), decide(1, "vpn")] == ["REJECT", "ACCEPT"]
    containers.inside(1, "backup", "create", containers.folder)

    restart_with_new_secret()
    for number in (3, 2, 1):
        containers.leave(number)
    report = containers.inside(
        1, "restore", containers.folder, "--kit", kit, "--after-break-in", stdin=made["passphrase"]
    )
    assert report["users"] == 1
    for number in (2, 3):
        containers.restart(number)
    containers.until_whole()
    assert [decide(1, "new-vpn"), decide(report["counter_jump"] + 2, "new-vpn")] == ["REJECT", "ACCEPT"]

    containers.restart(1)  # its memory had the new kit
    containers.until_whole()
    assert "make another one: watchword kit create" in str(containers.run(1, "status", "--check")["problems"])
    made = containers.inside(1, "kit", "create")
    containers.inside(1, "kit", "verify", shutil.copy(made["file"], tmp_path / "new-kit"), stdin=made["passphrase"])
    assert not [name for name in containers.problems() if name.startswith("kit_")]


@pytest.mark.long
def test_a_container_waits_with_an_unusable_secret_or_damaged_data(containers: Containers, tmp_path: Path) -> None:
    containers.variables = WAITING
    containers.start_with_backups(1)
    containers.inside(1, "backup", "create", containers.folder)
    key = (tmp_path / "kek").read_text()
    containers.store("next-kek", "")
    containers.variables = WAITING | {"WATCHWORD_NEXT_KEK_FILE": str(tmp_path / "next-kek")}
    containers.restart(1)
    containers.until_waiting(1, "next-kek must have")
    containers.store("next-kek", key)
    containers.until_ready(1)

    containers.stop(1)
    shutil.rmtree(tmp_path / "volume-1/watchword/node/journal")
    containers.start(1)
    containers.until_waiting(1, "the node refuses its data")
    containers.store("kek", "x" * 64)
    containers.until_waiting(1, "holds no key")
    containers.leave()
    assert containers.inside(1, "restore", containers.folder)["error"] == "SECRET_UNUSABLE"
    containers.store("kek", key)
    containers.until_waiting(1, "has left its cluster")
    assert containers.inside(1, "restore", containers.folder)["users"] == 1


@pytest.mark.long
def test_a_refused_container_leaves_and_joins_again_while_the_others_serve(containers: Containers, tmp_path) -> None:
    containers.variables = WAITING
    containers.start_with_backups(3)
    wait_for((tmp_path / "volume-3/watchword/agent/client").exists, "the agent's profile")
    containers.stop(3)
    shutil.rmtree(tmp_path / "volume-3/watchword/node/journal")
    containers.start(3)
    containers.until_waiting(3, "the node refuses its data")
    containers.leave(3)
    containers.restart(3)
    containers.until_whole()
    assert "alice" in str(containers.run(3, "user", "list"))


@pytest.mark.long
def test_a_rehearsal_never_names_the_command_that_stops_a_site(containers: Containers, tmp_path: Path) -> None:
    containers.variables = WAITING
    containers.start_with_backups(1)
    made = containers.inside(1, "kit", "create")
    rehearse = ("restore", containers.folder, "--kit", shutil.copy(made["file"], tmp_path / "kit"), "--trial")

    def printed_by(*arguments: object) -> str:
        command = [*COMMAND, *map(str, arguments)]
        environment = os.environ | containers.environment(1)
        done = subprocess.run(
            command, env=environment, input=made["passphrase"], capture_output=True, text=True, check=False
        )
        return done.stdout + done.stderr

    printed = {"rehearse in a separate container": printed_by(*rehearse)}
    containers.leave()
    printed["a secret that only the rehearsal uses"] = printed_by(*rehearse)
    containers.new_key()
    containers.processes[1].says("secret_changed")
    printed["End the rehearsal by deleting"] = printed_by(*rehearse)
    printed["REHEARSAL since"] = printed_by("status")
    printed["runs a rehearsal"] = printed_by("kit", "create")
    containers.new_key()
    containers.restart(1)
    containers.until_waiting(1, "the node refuses its key")
    printed["put the former key back"] = containers.fetch(1, "/readyz")[1]
    for expected, text in printed.items():
        assert expected in text
        assert "leave" not in text


@pytest.mark.long
def test_empty_containers_follow_the_secret_unless_a_command_runs(containers: Containers, tmp_path: Path) -> None:
    containers.count = 2
    containers.variables = WAITING
    first = containers.start(1)
    first.says("does not answer")
    host = ContainerHost.of(layout_in(containers.environment(1)))
    with host.changing():
        before = host.layout.kek.read_text()
        containers.new_key()
        containers.store("secret", os.urandom(32).hex())
        containers.until_waiting(1, "a command is changing")
        containers.start(2).says("has another secret")
        assert host.layout.kek.read_text() == before
    containers.until_whole()
    assert host.layout.kek.read_text() == (tmp_path / "kek").read_text()

    containers.store("secret", os.urandom(32).hex())
    containers.until_secret_warning("another join secret")
    containers.inside(1, "machine", "remove", "127.0.0.2", "--with-node", "--yes")
    containers.until_waiting(2, "was removed from its cluster")


def test_status_warns_while_the_secret_has_another_key(containers: Containers, tmp_path: Path) -> None:
    containers.count = 1
    containers.start(1)
    containers.until_ready(1)
    containers.new_key()
    containers.until_secret_warning(f"save the key in use from {containers.memory}/1/kek.key")


@pytest.mark.long
def test_a_rotation_causes_no_warning_and_the_warning_ends(containers: Containers, tmp_path: Path) -> None:
    new_key = key_text(new_kek(os.urandom))
    containers.store("next-kek", new_key)
    containers.variables = {"WATCHWORD_NEXT_KEK_FILE": str(tmp_path / "next-kek")}
    containers.start_with_backups(1)
    copy = containers.memory / "1/next-kek.key"
    assert containers.inside(1, "key", "rotate", "--kek", copy)["done"]
    containers.store("next-kek", key_text(new_kek(os.urandom)))
    containers.until_secret_warning(f"save the key in use from {copy}")
    assert containers.processes[1].output.count('"mounted_secret_wrong"') == 1

    containers.store("next-kek", copy.read_text())
    containers.store("kek", new_key)  # the rotation's next step
    containers.until_secret_warning("")
    (tmp_path / "next-kek").unlink()
    containers.until_secret_warning("next-kek can't be read")


@pytest.mark.long
def test_a_container_waits_briefly_for_its_services_before_it_is_ready(containers: Containers, tmp_path: Path) -> None:
    agent = tmp_path / "volume-1/watchword/agent"
    radius = ("127.0.0.1", containers.port + 10)
    agent.mkdir(parents=True)
    (agent / "agent.toml").write_text(f'radius_listen = ["127.0.0.1:{radius[1]}"]\n')
    containers.start_with_backups(1)
    containers.inside(1, "application", "add", "vpn", "--radius", "127.0.0.1")

    def is_listening() -> bool:
        return any(connection.laddr == radius for connection in psutil.net_connections("udp4"))

    def restart_without_agent() -> DirectoryLock:
        containers.stop(1)
        lock = DirectoryLock.take(agent)
        containers.start(1)
        containers.until_waiting(1, "the services are starting")
        return lock

    wait_for(is_listening, "RADIUS")
    lock = restart_without_agent()
    assert "alice" in str(containers.run(1, "user", "list")), "gRPC waits too"
    lock.release()
    wait_for(lambda: not (containers.memory / "1/control/services.starting").exists(), "the agent")
    assert is_listening()
    containers.until_ready(1)

    lock = restart_without_agent()
    containers.until_ready(1)
    assert not is_listening()
    lock.release()
