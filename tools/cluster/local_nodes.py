"""Diagnoses local nodes that do not respond, for `watchword status`. This works even if all nodes are down."""

import contextlib
from collections.abc import Collection
from pathlib import Path
from typing import Final

from agent import systemd
from agent.machine.host import NODE
from agent.node_units import why_stopped
from cluster.node.bootstrap import CONFIGURATION_FILE
from cluster.node.configuration.options import load_configuration
from cluster.node.errors import NodeError
from cluster.node.histories.fence_files import fence_advice
from cluster.node.recovery_advice import advise_on_changed_address, advise_on_expired_certificate, advise_on_older_copy
from watchword.profile import Profile

PACKAGED_NODE: Final = Path("/var/lib/watchword/node")


async def local_problems(profile: Profile, answered: Collection[str], now_ms: int) -> dict[str, str]:
    """By node name, what is wrong with this cluster's nodes on this machine, except those in `answered`.

    Nodes are searched for where the package, `watchword init` and `watchword up` put them. Unreadable ones are skipped.
    """
    beside = profile.ca_file.parent
    found: dict[str, str] = {}
    for directory in (PACKAGED_NODE, beside, *sorted(beside.glob("node-*"))):
        with contextlib.suppress(NodeError, OSError):
            node = load_configuration(directory / CONFIGURATION_FILE)
            if node.options.name in answered or node.ca_file.read_bytes() != profile.ca_file.read_bytes():
                continue
            fenced = fence_advice(node.directory)
            if (
                problem := fenced
                or advise_on_older_copy(node)
                or advise_on_expired_certificate(node, now_ms)
                or advise_on_changed_address(node)
            ):
                found[node.options.name] = problem
            elif directory == PACKAGED_NODE and (
                stopped := why_stopped(await systemd.properties(NODE), node.options.name, directory)
            ):
                found[node.options.name] = stopped.text
    return found
