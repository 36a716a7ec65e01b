"""Keeps the nodes in root's profile up to date."""

import contextlib
from collections.abc import Sequence

from agent.machine.client_files import profile_text
from agent.machine.host import Host
from datastore.private_files import replace_file
from watchword.profile import load_profile


def note_nodes(host: Host, addresses: Sequence[str]) -> None:
    """Put all nodes into root's profile, so that commands work while this machine's node is down."""
    known = load_profile(host.profile).endpoints
    if not host.container and host.profile.read_text() == profile_text(known, "root") and set(known) != set(addresses):
        with contextlib.suppress(OSError):
            replace_file(host.profile, profile_text(addresses, "root").encode())
