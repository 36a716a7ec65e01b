"""A node's process: imports the node's modules once, and turns an error into a line and an exit code."""

import importlib
import resource
import sys
from pathlib import Path

from tools.output import Output


def load_node() -> None:
    """Import all modules of a node, which takes most of the time of its start."""
    # structlog imports rich for coloured logs, which a node never writes.
    sys.modules["rich"] = None  # type: ignore[assignment]
    importlib.import_module("tools.nodes.serve")


def serve(configuration: Path, *, is_temporary: bool = False) -> int:
    """Run one node until it ends, and return the exit code of its process."""
    from tools.nodes.serve import serve_command

    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))  # a core dump would expose keys and PIN data
    output = Output()
    try:
        return serve_command(configuration, output=output, is_alone=False, is_temporary=is_temporary)
    except Exception as error:  # noqa: BLE001 - the outermost frame of the process: one line and a code
        return output.error(error)
