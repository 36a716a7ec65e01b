"""Runs the restored node of a drill on loopback, in a separate process that exits when the drill exits.

Its key-encryption key is in no file. So its data and its private key can be on any disk, and are useless afterward.
"""

import asyncio
import os
import secrets
import signal
import socket
import subprocess
import sys
from pathlib import Path

from cluster.node.bootstrap import NewNode
from cluster.node.progress import ProgressDeadline
from cluster.node.restore.plan import RestorePlan
from cluster.state.core.names import Address
from datastore.keys import key_text, new_kek
from tools.drill.cleanup import defer_signals, run_interruptibly
from tools.drill.steps import RestoreDiffers
from tools.long_work import showing_node_progress
from watchword.credentials import Credentials
from watchword.errors import WatchwordError
from watchword.internal_client import InternalClient
from watchword.profile import Profile

NAME = "drill"
KEK_VARIABLE = "WATCHWORD_DRILL_KEK"
READY_S = 600.0  # since the node last made progress
POLL_S = 0.05
END_S = 90.0
OUTPUT_TAIL_BYTES = 4096
# The node must not inherit environment variables for the cluster's keys or for a systemd service.
_NOT_PASSED_ON = ("WATCHWORD_", "NOTIFY_", "WATCHDOG_", "CREDENTIALS_", "LISTEN_", "LOGS_", "STATE_", "RUNTIME_")


def make_loopback_node() -> NewNode:
    """Describe a new node on a random loopback IP address, to avoid port conflicts with other programs."""
    host = ".".join(["127", *(str(secrets.randbelow(253) + 1) for _ in range(3))])
    with socket.create_server((host, 0)) as client, socket.create_server((host, 0)) as peer:
        return NewNode(NAME, Address(host, client.getsockname()[1]), Address(host, peer.getsockname()[1]))


class IsolatedNode:
    """Manages the node's process, and creates clients that connect only to that node. `plan` restores it."""

    def __init__(self, directory: Path, node: NewNode, output: Path) -> None:
        self._directory = directory
        self._node = node
        self._output = output
        self.plan = RestorePlan(directory, node, new_kek(os.urandom), f"environment:{KEK_VARIABLE}", seals_key=True)
        self._process: subprocess.Popen[bytes] | None = None

    def start(self, credentials: Credentials) -> None:
        """Start the node and wait until it serves clients. Raises RestoreDiffers if it does not."""
        environment = {name: value for name, value in os.environ.items() if not name.startswith(_NOT_PASSED_ON)}
        environment[KEK_VARIABLE] = key_text(self.plan.kek)
        with self._output.open("wb") as output, defer_signals():
            self._process = subprocess.Popen(  # noqa: S603 - runs this program, with a path that the drill created
                [sys.executable, "-P", "-m", "tools.restore.drill_node", str(os.getpid()), str(self._configuration)],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                env=environment,
                start_new_session=True,  # Ctrl-C must reach only the drill, which then stops the node
                umask=0o077,
            )
        with showing_node_progress(self._directory):
            run_interruptibly(self._wait_until_serving(credentials))

    @property
    def _configuration(self) -> Path:
        return self._directory / "watchword.toml"

    async def _wait_until_serving(self, credentials: Credentials) -> None:
        assert self._process is not None, "it was started"
        patience = ProgressDeadline(self._directory, READY_S)
        async with self.client(credentials) as client:
            while not await _is_serving(client):
                code = self._process.poll()
                if code is not None:
                    self._process = None
                    raise RestoreDiffers(f"the restored node ended with exit code {code}: {self._last_line}")
                if patience.has_run_out():
                    raise RestoreDiffers(f"the restored node made no progress for {READY_S:.0f} s: {self._last_line}")
                await asyncio.sleep(POLL_S)

    @property
    def _last_line(self) -> str:
        text = self._output.read_bytes()[-OUTPUT_TAIL_BYTES:].decode(errors="replace").strip()
        return text.splitlines()[-1] if text else "it printed nothing"

    def client(self, credentials: Credentials) -> InternalClient:
        """Return a client that does not record the incarnation, since this one exists only during the drill."""
        unused = self._directory / "unused"
        return InternalClient(Profile((str(self._node.client),), unused, unused, unused), credentials=credentials)

    def stop(self) -> None:
        """Stop the node. Raises RestoreDiffers if it had to be killed, or exited with an error."""
        process = self._process
        self._process = None
        if process is None:
            return
        process.terminate()
        try:
            code = process.wait(END_S)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
            raise RestoreDiffers(f"the restored node did not stop within {END_S:.0f} s, and was killed") from None
        # A node that is still starting is terminated directly by the signal.
        if code not in {0, -signal.SIGTERM}:
            raise RestoreDiffers(f"the restored node ended with exit code {code}: {self._last_line}")


async def _is_serving(client: InternalClient) -> bool:
    answers = (await client.get_statuses()).values()
    return all(not isinstance(answer, WatchwordError) and answer.node.serving for answer in answers)
