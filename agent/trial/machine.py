"""Marks this machine as a trial's, and erases the trial again."""

import os
import shutil
from contextlib import suppress
from pathlib import Path
from typing import Final

from agent.directory import OPTIONS_FILE
from agent.machine import sealing
from agent.machine.host import AGENT, DRILL, NODE, Host
from datastore.private_files import replace_file
from watchword.paths import is_dir, list_matching, list_tree

# Neither needs the network in a trial. So where the kernel supports it, no later feature of theirs can reach it.
_ONLY_LOOPBACK: Final = b"""# Written by `watchword restore --trial`, and removed by `watchword leave`.
[Service]
IPAddressDeny=any
IPAddressAllow=localhost
"""


def mark(host: Host) -> None:
    """From now on, the machine's files belong to the trial. Raises OSError or FailedPrecondition."""
    for unit in (NODE, AGENT):
        path = host.trial_drop_in(unit)
        path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        replace_file(path, _ONLY_LOOPBACK)
        path.chmod(0o644)
    host.systemctl("daemon-reload")


def erase(host: Host) -> None:
    """Stop the trial, and delete its keys and data. The mark goes last, so this can be repeated after an interruption.

    The node's data and the agent's secrets are encrypted, so it is enough to overwrite the keys.
    """
    assert host.is_trial, "a live site's files are only ever renamed"
    for unit in (AGENT, NODE):
        host.systemctl("disable", "--now", unit)
    of_agent = [each for each in list_matching(host.agent) if each.name != OPTIONS_FILE]
    unfinished_node = host.node.with_name(f".{host.node.name}.restoring")
    keks = (host.etc / sealing.PLAIN, host.etc / sealing.SEALED)
    for path in (*keks, *of_agent, host.profile.parent, host.node, unfinished_node):
        is_folder = is_dir(path) and not path.is_symlink()
        for key in [each for each in list_tree(path) if each.suffix == ".key"] if is_folder else [path]:
            _overwrite(key)
        shutil.rmtree(path) if is_folder else path.unlink(missing_ok=True)
    host.finish()
    for path in (sealing.drop_in(host, NODE), sealing.drop_in(host, DRILL), *map(host.trial_drop_in, (AGENT, NODE))):
        path.unlink(missing_ok=True)
    host.systemctl("daemon-reload")


def _overwrite(path: Path) -> None:
    """Root may be in a folder of the service's user, so a link is only deleted."""
    with suppress(OSError), open(os.open(path, os.O_WRONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "wb") as file:
        if (found := os.fstat(file.fileno())).st_nlink == 1:
            file.write(bytes(found.st_size))
            file.flush()
            os.fsync(file.fileno())
