"""The process of a drill's restored node: `python -m tools.restore.drill_node DRILL_PID CONFIGURATION`.

An upgrade may replace the program's files while a drill runs, and that drill then starts the new release's module.
So this module's name and arguments must not change.
"""

import ctypes
import faulthandler
import os
import signal
import sys
from pathlib import Path

from tools.nodes.node_process import load_node, serve

_PR_SET_PDEATHSIG = 1


def main(parent: int, configuration: str) -> int:
    """Run the node in the child process. The kernel kills it if the drill's process exits."""
    if ctypes.CDLL(None, use_errno=True).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL) != 0:
        raise OSError(ctypes.get_errno(), "prctl")
    if os.getppid() != parent:
        return 1  # the drill has already exited
    load_node()
    return serve(Path(configuration), is_temporary=True)


if __name__ == "__main__":
    faulthandler.enable()
    sys.exit(main(int(sys.argv[1]), sys.argv[2]))
