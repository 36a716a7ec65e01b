"""Warns while the mounted secret would not start the next container. The agent reports that to `watchword status`.

The running node keeps its copies of the keys, which may then be the last ones.

A rotation must cause no warning, however late the platform updates the files. So the secret is compared with the keys
that the header of the node's data file names, and not with those that this container started with:

| Step of a rotation | The secret has | The data file needs |
|---|---|---|
| The next key is stored, and the containers restart | old, new | old |
| `watchword key rotate` | old, new | both, then new |
| The new key replaces the old one | old, new; later only new | new |
"""

import asyncio
import contextlib
from collections.abc import Collection
from typing import Final

from structlog.typing import FilteringBoundLogger

from agent.machine.container import Layout
from cluster.node.directory import DATA_FILE
from datastore.errors import DatastoreError
from datastore.files import RealFiles
from datastore.header import header_of
from datastore.private_files import replace_file
from tools.container.mounted_secret import SECRET_ERRORS, Secret, SecretFiles

CHECK_S: Final = 2.0
JOINING_WOULD_FAIL: Final = (
    "the mounted secret has another join secret than the one in use, so a container with an empty volume couldn't"
    " join; put the former one back, or restart the containers one at a time"
)


def find_secret_problem(layout: Layout, running: Secret, mounted: Secret | str, needed_ids: Collection[str]) -> str:
    """Return the warning, or "". `mounted` is the secret, or what is wrong with it; the data needs `needed_ids`."""
    copies = dict(zip(running.key_ids, (layout.kek, layout.next_kek), strict=False))
    in_use = [kek_id for kek_id in needed_ids if kek_id in copies]
    if isinstance(mounted, str):
        problem = mounted
    elif missing := [kek_id for kek_id in in_use if kek_id not in mounted.key_ids]:
        problem = f"it lacks the key-encryption key {' and '.join(missing)}"
    elif mounted.join_secret != running.join_secret and len(layout.peers) > 1:
        return JOINING_WOULD_FAIL
    else:
        return ""
    files = " and ".join(str(copies[kek_id]) for kek_id in in_use) or layout.kek
    return (
        f"the mounted secret would not start the next container: {problem}; restart nothing, save the key in use"
        f" from {files} in this container, and correct the secret"
    )


class SecretWatch:
    """Keeps the file `secret_problem` up to date. `running` is the secret with which the node was started."""

    def __init__(self, layout: Layout, files: SecretFiles, running: Secret, log: FilteringBoundLogger) -> None:
        self._layout = layout
        self._files = files
        self._running = running
        self._log = log
        self._problem = ""

    async def run(self) -> None:
        """Check the secret until canceled."""
        self._layout.secret_problem.unlink(missing_ok=True)
        while True:
            await asyncio.sleep(CHECK_S)
            with contextlib.suppress(DatastoreError, OSError):  # the node reports a data file that is unusable
                self._publish(await asyncio.to_thread(self._check))

    def _check(self) -> str:
        """Read the secret before the data file, since a rotation drops the old key from them in the opposite order."""
        mounted: Secret | str
        try:
            mounted = self._files.read()
        except SECRET_ERRORS as error:
            mounted = error.problem
        header = header_of(RealFiles(), str(self._layout.config.with_name(DATA_FILE)))
        return find_secret_problem(self._layout, self._running, mounted, header.kek_ids)

    def _publish(self, problem: str) -> None:
        if problem == self._problem:
            return
        if problem:
            replace_file(self._layout.secret_problem, problem.encode())
            self._log.warning("mounted_secret_wrong", reason=problem)
        else:
            self._layout.secret_problem.unlink(missing_ok=True)
        self._problem = problem
