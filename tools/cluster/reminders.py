"""The warnings of `watchword status` about the recovery kit and this machine's installation."""

import contextlib
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path
from typing import Final

from datastore.private_files import replace_file
from tools import sealing
from tools.cluster.client_files import profile_text
from tools.host import Host
from watchword.profile import load_profile
from watchword.v1.site_pb2 import ListMachinesResponse

RENEW_MS: Final = 90 * 86_400_000


def about_kit(site: ListMachinesResponse, kek_id: str, now_ms: int) -> Iterator[str]:
    """`kek_id`: the cluster's present key, or "" if it is not known."""
    if not site.HasField("kit"):
        return
    renew = "run: watchword kit create --from KIT"
    if kek_id and kek_id != site.kit.kek_id:
        yield f"the recovery kit has a former key-encryption key; to renew it, {renew}"
    elif site.kit.until_ms < now_ms + RENEW_MS:
        yield f"the certificate in the recovery kit expires soon or has expired; to renew it, {renew}"
    elif not site.kit.verified:
        yield "the recovery kit is not verified; store it away from the machines, run: watchword kit verify COPY"


def about_machine(host: Host, nodes: Collection[str]) -> list[str]:
    """What root should know about this machine, if it has one of these nodes."""
    found: list[str] = []
    with contextlib.suppress(OSError):
        if not host.config.exists():
            return found
        from cluster.node.configuration.options import load_configuration
        from cluster.node.errors import NodeError

        with contextlib.suppress(NodeError):
            node = load_configuration(host.config)
            if node.options.name in nodes and node.backups and _mount_of(node.backups) == _mount_of(node.directory):
                found.append(
                    f"the backups in {node.backups} are on this machine's own disk, and would be lost with it; mount"
                    " a share on all machines, run: watchword setup backups"
                )
            if node.options.name in nodes and (host.etc / sealing.PLAIN).exists():
                found.append(sealing.NO_TPM)
    return found


def _mount_of(path: Path) -> str:
    """The mount point that holds a path. The path itself is not touched, since a share may hang."""
    points = (line.split()[1].replace("\\040", " ") for line in Path("/proc/self/mounts").read_text().splitlines())
    return max((each for each in points if path.is_relative_to(each)), key=len, default="/")


def note_nodes(host: Host, addresses: Sequence[str]) -> None:
    """Put all nodes into root's profile, so that commands work while this machine's node is down."""
    known = load_profile(host.profile).endpoints
    if host.profile.read_text() == profile_text(known, "root") and set(known) != set(addresses):
        with contextlib.suppress(OSError):
            replace_file(host.profile, profile_text(addresses, "root").encode())
