"""Chooses the transport of this process. It imports neither, so that commands start quickly."""

import os
from typing import Final

CORE_VARIABLE: Final = "WATCHWORD_GRPC_CORE"

_is_own_process = False


def mark_as_own_process() -> None:
    """Give gRPC's C core to the clients of one of Watchword's own processes. Its children don't inherit this."""
    global _is_own_process  # noqa: PLW0603 - the core also belongs to the whole process
    _is_own_process = True


def uses_grpc_core() -> bool:
    return _is_own_process or os.environ.get(CORE_VARIABLE, "").lower() in {"1", "true"}
