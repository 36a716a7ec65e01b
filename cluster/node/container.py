"""What a node knows about Watchword's container image, where other advice applies and no systemd supervises it."""

import os
from pathlib import Path
from typing import Final

# `watchword container` sets this for its children. It names the directory of the marks below.
CONTROL_VARIABLE: Final = "WATCHWORD_CONTROL_DIR"
LAST_ERROR: Final = "node.error"  # why the node has ended, as JSON with the keys "error" and "message"
SERVICES_STARTING: Final = "services.starting"  # exists from the node's start until the agent has started the services


def is_in_container() -> bool:
    return bool(os.environ.get("WATCHWORD_PEERS"))


def control_file(name: str) -> Path | None:
    """Return the path of a mark, or None unless `watchword container` has started this process."""
    directory = os.environ.get(CONTROL_VARIABLE)
    return Path(directory, name) if directory else None


def note_services_started() -> None:
    """End the node's wait for the services, each of which now listens or has failed. The agent calls this."""
    if (mark := control_file(SERVICES_STARTING)) is not None:
        mark.unlink(missing_ok=True)


def how_to_end_rehearsal() -> str:
    """Return the advice. A container's never names `leave`, since a command easily reaches the live site's instead."""
    if is_in_container():
        return "end the rehearsal by deleting its container and its volume"
    return "end the rehearsal with `watchword leave`"
