"""Nodes of a release are upgraded one by one while its client signs people in, and no sign-in fails."""

import json
import os
import subprocess
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from itertools import count
from pathlib import Path

import pytest

from cluster.state.core.commands import VERSION
from tests.released.releases import COMMAND_VERSIONS, PIN, PREVIOUS, StoredCluster, old_program
from tests.support.end_to_end.running import BETWEEN_S, COMMAND, WAIT_S, code, wait_for

pytestmark = pytest.mark.timeout(600)  # these tests wait for each other, and start many processes


class ReleasedClient:
    """The release's client library in a process of its own; it signs two people in, in turn, until it is closed."""

    def __init__(self, program: Sequence[str], stored: StoredCluster) -> None:
        self.results: list[str] = []
        self._closing = False
        self._process = subprocess.Popen(
            [*program, "--client", stored.environment["WATCHWORD_PROFILE"]],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env={**os.environ, **stored.environment},
        )
        self._thread = threading.Thread(target=self._sign_in)
        self._thread.start()

    def _sign_in(self) -> None:
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        for counter in count(1):
            for user, first in (("anna", 4), ("dora", 1)):
                if self._closing:
                    return
                # One person signs in by single calls, the other over the stream.
                request = [user, PIN + code(first + counter - 1), user == "dora"]
                self._process.stdin.write(json.dumps(request) + "\n")
                self._process.stdin.flush()
                self.results.append(self._process.stdout.readline().strip())
                time.sleep(BETWEEN_S)

    def more(self, number: int = 10) -> None:
        """Wait for further sign-ins."""
        target, deadline = len(self.results) + number, time.monotonic() + WAIT_S
        while len(self.results) < target:
            assert time.monotonic() < deadline, self.results[-3:]
            time.sleep(0.05)

    def close(self) -> None:
        self._closing = True
        self._thread.join(WAIT_S)
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._process.stdin.close()
        self._process.wait(WAIT_S)
        self._process.stdout.close()


@pytest.fixture
def version() -> str:
    """On a release's own commit, the last recorded release is this program, and would show nothing."""
    return PREVIOUS


@pytest.fixture
def release(tmp_path: Path, version: str) -> list[str]:
    return old_program(version, tmp_path / "program")


@contextmanager
def signing_in(
    stored: StoredCluster, release: list[str], *, old: Sequence[int], library: Sequence[str] = ()
) -> Iterator[ReleasedClient]:
    """Start the cluster, with the release on the nodes `old`, and its client or `library`. No sign-in may fail."""
    for number in (1, 2, 3):
        stored.serve(number, release if number in old else COMMAND)
    stored.until_serving()
    with closing(ReleasedClient(library or release, stored)) as client:
        client.more()
        yield client
        client.more()
    assert {json.loads(result)[1] for result in client.results} == {"ACCEPT"}, client.results


def reinstall(stored: StoredCluster, client: ReleasedClient, number: int, program: Sequence[str] = COMMAND) -> None:
    stored.stop(number)
    client.more()
    stored.serve(number, program)
    stored.until_serving()
    client.more()


def command_version(stored: StoredCluster) -> int:
    return int(stored.answer("status")["command_version"])


def test_the_version_rises_when_the_last_node_is_upgraded(
    stored: StoredCluster, release: list[str], version: str
) -> None:
    with signing_in(stored, release, old=[3]) as client:
        assert command_version(stored) == COMMAND_VERSIONS[version]
        reinstall(stored, client, 3)
        wait_for(lambda: command_version(stored) == VERSION, "the cluster's version to rise")


@pytest.mark.long
def test_nodes_are_upgraded_while_the_released_client_signs_users_in(
    stored: StoredCluster, release: list[str], version: str
) -> None:
    with signing_in(stored, release, old=[1, 2, 3]) as client:
        # Until the version rises, a node can go back to the release, which must be able to read its audit trail.
        reinstall(stored, client, 1)
        reinstall(stored, client, 1, release)
        for number in (1, 2, 3):
            assert command_version(stored) == COMMAND_VERSIONS[version]
            reinstall(stored, client, number)
        wait_for(lambda: command_version(stored) == VERSION, "the cluster's version to rise")
    # The release's command works with the upgraded cluster, too.
    users = stored.answer("user", "list", program=release)["users"]
    assert [user["user_id"] for user in users if user["user_id"] in {"anna", "dora"}] == ["anna", "dora"]
    stored.stop(1)
    trail = stored.directory / "cluster" / "node-1" / "events"
    assert stored.answer("events", "verify", str(trail))["findings"] == []
    assert not any(b'"why"' in path.read_bytes() for path in trail.iterdir()), "a program found the trail damaged"


@pytest.mark.long
def test_the_current_client_signs_users_in_at_released_nodes_and_during_their_upgrade(
    stored: StoredCluster, release: list[str], version: str
) -> None:
    current = old_program(version, Path(__file__).parents[2])  # a folder that exists is used as it is
    with signing_in(stored, release, old=[1, 2, 3], library=current) as client:
        for number in (1, 2, 3):
            reinstall(stored, client, number)
