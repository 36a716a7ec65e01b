"""Three containers of the real image form a cluster, and one loses its volume while a gateway signs users in.

Podman runs them with the options of compose.yaml, and with volumes and secrets as Kubernetes presents them.
"""

import json
import os
import re
import shlex
import shutil
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import count
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.install import image, packages
from tests.install.bases import ROOT, call
from tests.install.machines import Lab, wait_for
from tests.install.terminal import from_manual
from tests.support.debian_packages import program
from tests.support.end_to_end.running import SECRET, code

SERVICES = yaml.safe_load((ROOT / "packaging/containers/compose.yaml").read_text())["services"]
FIRST, SECOND, THIRD = SERVICES
GROUP = 10001
SITE = """
organization = {name = "Example Ltd"}
backups = {directory = "/backups/watchword"}
web = {address = "https://mfa.corp.example"}
portal = {}
console = {}
"""
# The site has only a temporary certificate.
GET_PAGE = """
import http.client, ssl, sys
path = sys.argv[1]
for _ in range(5):
    connection = http.client.HTTPSConnection("127.0.0.1", context=ssl._create_unverified_context())
    connection.request("GET", path, headers={"Host": "mfa.corp.example"})
    response = connection.getresponse()
    print(response.status, path, response.read())
    if not (path := response.getheader("Location", "").removeprefix("https://mfa.corp.example")):
        break
"""
# Podman's default limits are higher than those that some hosts allow.
LIMITS = ("--ulimit=nofile=4096:4096", "--ulimit=nproc=4096:4096")


class Containers:
    def __init__(self, lab: Lab) -> None:
        self.lab, self.folder = lab, lab.folder / "containers"
        storage = ["--root", f"{self.folder}/storage", "--runroot", f"/run/{lab.name}"]
        storage += ["--storage-driver=overlay", "--storage-opt=overlay.skip_mount_home=true"]  # leaves no mount behind
        self.buildah = [program("buildah", "buildah"), *storage]
        self.podman = [program("podman", "podman"), *storage, "--tmpdir", f"/run/{lab.name}/podman"]
        self.podman += ["--runtime", program("runc", "runc"), "--cgroup-manager=cgroupfs", "--events-backend=none"]
        self.places = {name: lab.new(name, number, ()) for number, name in enumerate([*SERVICES, "gateway"], 1)}

    def new_volume(self, name: str) -> Path:
        """A fresh file system for a pod with `fsGroup`."""
        volume = self.folder / name
        shutil.rmtree(volume, ignore_errors=True)
        (volume / "lost+found").mkdir(mode=0o700, parents=True)
        os.chown(volume, 0, GROUP)
        volume.chmod(0o2775)
        return volume

    def follow(self, block: str) -> str:
        """Types a block of the manual, with Podman in the place of Docker."""
        podman, script = shlex.join(self.podman), from_manual("containers.md", block).replace(" -T ", " ")
        script = script.replace("docker run", f"{podman} run --network=none {' '.join(LIMITS)}")
        return call("env", "-C", self.folder, "sh", "-ec", script.replace("docker compose exec", f"{podman} exec -i"))

    def create_secrets(self) -> None:
        self.follow("secrets")
        (self.folder / "secrets").chmod(0o755)  # Compose mounts each file by itself

    def start(self, name: str) -> None:
        service, volume = SERVICES[name], self.folder / name
        call("chmod", "-R", "g+rwX", volume)  # as the kubelet does at each start
        for setting, value in service["sysctls"].items():  # Podman sets none in a namespace that it has not created
            call("nsenter", f"--net=/run/netns/{self.places[name].namespace}", "sysctl", f"{setting}={value}")
        options = [
            *(["--read-only", "--read-only-tmpfs=false"] if service["read_only"] else []),
            *(f"--cap-drop={each}" for each in service["cap_drop"]),
            *(f"--security-opt={each}" for each in service["security_opt"]),
            *(f"--env={variable}={value}" for variable, value in service["environment"].items()),
            *(f"--volume={volume}:/data", f"--volume={self.folder}/backups:/backups"),
            f"--volume={self.folder}/secrets:/run/secrets/watchword:ro",
            *(f"--network=ns:/run/netns/{self.places[name].namespace}", "--dns=none", "--no-hosts"),
            *(f"--volume={self.lab.folder}/hosts:/etc/hosts:ro", f"--hostname={service['hostname']}"),
        ]
        call(*self.podman, "run", "--detach", "--replace", f"--name={name}", *LIMITS, *options, image.NAME)

    def kill(self, *names: str) -> None:
        call(*self.podman, "kill", *names)
        call(*self.podman, "wait", *names)

    def attempt(self, name: str, *command: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        line = [*self.podman, "exec", "--interactive", name, *command]
        return subprocess.run(line, input=stdin, capture_output=True, text=True, timeout=300, check=False)

    def watchword(self, name: str, *arguments: str, stdin: str = "") -> dict[str, Any]:
        done = self.attempt(name, "watchword", *arguments, "--json", stdin=stdin)
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)

    def verify_as_program(self, user: str, passcode: str) -> str:
        """Asks from another container on the same network, with the profile that the manual has fetched."""
        call("chown", "-R", "10001", self.folder / "shop")
        options = [f"--network=ns:/run/netns/{self.places['gateway'].namespace}", "--dns=none", "--no-hosts"]
        options += [f"--volume={self.lab.folder}/hosts:/etc/hosts:ro", f"--volume={self.folder}/shop:/shop"]
        verify = ("verify", user, passcode, "--profile", "/shop/client.toml")
        return call(*self.podman, "run", "--rm", *LIMITS, *options, image.NAME, *verify)

    def is_healthy(self, name: str) -> bool:
        return self.attempt(name, *SERVICES[name]["healthcheck"]["test"][1:]).returncode == 0

    def until_whole(self) -> dict[str, str]:
        """Waits until all are healthy and vote. Returns their member ids."""
        wait_for(lambda: all(map(self.is_healthy, SERVICES)), "all containers to be healthy", 300, 2)

        def voters() -> dict[str, str]:
            listed = json.loads(self.attempt(FIRST, "watchword", "node", "list", "--json").stdout or "{}")
            return {each["id"]: each["member_id"] for each in listed.get("nodes", ()) if each["voter"]}

        wait_for(lambda: set(voters()) == set(SERVICES), "three voters", 120, 2)
        return voters()

    def logs(self, name: str) -> str:
        done = subprocess.run([*self.podman, "logs", name], capture_output=True, text=True, check=False)
        return done.stdout + done.stderr


class Gateway:
    """Each request has the user's next code."""

    def __init__(self, containers: Containers, secret: str) -> None:
        self.containers, self.secret, self.counters = containers, secret, count()
        self.radclient = program("radclient", "freeradius-utils")
        self.token = threading.Lock()  # a later code that overtakes an earlier one invalidates it

    def ask(self, server: str, counter: int | None = None) -> str:
        """Accept, Reject, or empty if the server does not answer."""
        places = self.containers.places
        line = ["nsenter", f"--net=/run/netns/{places['gateway'].namespace}", self.radclient, "-r", "2", "-t", "4"]
        line += [places[server].address, "auth", self.secret]
        with self.token:
            passcode = code(next(self.counters) if counter is None else counter)
            request = f"User-Name = alice, User-Password = {passcode}, Message-Authenticator = 0x00"
            output = subprocess.run(line, input=request, capture_output=True, text=True, check=False).stdout
        return next((each for each in ("Accept", "Reject") if f"Received Access-{each}" in output), "")

    def until_answering(self, server: str) -> None:
        wait_for(lambda: self.ask(server), f"RADIUS at {server}", 180, 1)

    def sign_in_until(self, stop: threading.Event) -> list[str]:
        """Signs in again and again, at the first server that answers."""
        results = []
        while not stop.wait(0.3):
            results.append(next(filter(None, map(self.ask, SERVICES)), "no server answers"))
        return results


@pytest.fixture(scope="module")
def containers(lab: Lab) -> Iterator[Containers]:
    made = Containers(lab)
    try:
        base = image.import_base(made.buildah, image.python_base())
        image.build(base, made.buildah, packages.built(), image.CONTAINERFILE)
        made.create_secrets()
        for name in (*SERVICES, "backups"):
            made.new_volume(name)
        yield made
    finally:
        for name in SERVICES:
            print(f"{name}:\n{made.logs(name)[-3000:]}")  # noqa: T201
        call(*made.podman, "rm", "--all", "--force", "--time=0")
        for folder in (made.folder, Path("/run", lab.name)):
            shutil.rmtree(folder, ignore_errors=True)


def test_containers_survive_the_loss_of_one_volume_and_are_restored_after_the_loss_of_all(
    containers: Containers,
) -> None:
    for name in SERVICES:
        containers.start(name)
    before = containers.until_whole()
    assert containers.attempt(FIRST, "id", "-u").stdout == "10001\n"
    assert "Read-only" in containers.attempt(FIRST, "touch", "/var/tmp").stderr
    containers.watchword(FIRST, "site", "apply", "/dev/stdin", stdin=SITE)
    for path in ("/", "/console"):
        page = containers.attempt(SECOND, "python3", "-c", GET_PAGE, path).stdout
        assert page.splitlines()[-1].startswith(f"200 {path}"), page
    vpn = containers.watchword(SECOND, "application", "add", "vpn", "--radius", containers.places["gateway"].address)
    containers.watchword(THIRD, "user", "add", "alice")
    containers.watchword(THIRD, "token", "add", "alice", "--type", "hotp", "--secret", SECRET)
    gateway = Gateway(containers, vpn["secret"])
    assert [gateway.ask(name) for name in SERVICES] == ["Accept"] * 3
    containers.follow("program")
    assert "ACCEPT" in containers.verify_as_program("alice", code(next(gateway.counters)))
    passphrase = re.search(r"Passphrase: +(.+)", containers.follow("kit"))[1]
    containers.attempt(SECOND, "sh", "-c", "cat >/dev/shm/kit", stdin=(containers.folder / "kit.txt").read_text())
    containers.watchword(SECOND, "kit", "verify", "/dev/shm/kit", stdin=passphrase)

    stop = threading.Event()
    with ThreadPoolExecutor() as pool:
        signing_in = pool.submit(gateway.sign_in_until, stop)
        try:
            containers.kill(FIRST)  # it has founded the cluster, and must not do so again
            containers.new_volume(FIRST)
            containers.start(FIRST)
            after = containers.until_whole()
            gateway.until_answering(FIRST)
        finally:
            stop.set()
    assert set(signing_in.result()) == {"Accept"}
    assert [before[name] == after[name] for name in SERVICES] == [False, True, True]
    assert (gateway.ask(FIRST), gateway.ask(FIRST, 0)) == ("Accept", "Reject")

    call(*containers.podman, "stop", "--time=90", SECOND)
    assert call(*containers.podman, "wait", SECOND).strip() == "0"
    containers.start(SECOND)
    assert containers.until_whole() == after

    wait_for(lambda: list((containers.folder / "backups/watchword").glob("*backup*")), "a backup")
    assert "a user signed in" in containers.follow("commands")
    containers.kill(*SERVICES)
    for name in SERVICES:
        containers.new_volume(name)
        containers.start(name)
    wait_for(lambda: "restore the cluster" in containers.logs(FIRST), "the first container to ask for a restore")
    node = ("--dir", "/data/watchword/node", "--address", f"{FIRST}:7400", "--kek", "/dev/shm/watchword/kek.key")
    containers.watchword(FIRST, "restore", "/backups/watchword", *node)
    containers.until_whole()
    gateway.until_answering(THIRD)
    used = next(gateway.counters) + 20
    assert (gateway.ask(THIRD, 0), gateway.ask(THIRD, used)) == ("Reject", "Accept")

    for name in reversed(SERVICES):
        containers.watchword(name, "leave", "--force", "--yes")
    containers.follow("restore")
    for name in (SECOND, THIRD):
        call(*containers.podman, "stop", name)
        containers.start(name)
    containers.until_whole()
    assert (gateway.ask(FIRST, used), gateway.ask(FIRST, used + 21)) == ("Reject", "Accept")
