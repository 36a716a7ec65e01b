"""Runs one command line again and again. Each run is killed (SIGKILL) one disk operation later than the one before.

After each run it prints `killed` or `done CODE`, and waits for a line, so that the test can look at the files. Each run
is a fork of this process, which has imported all modules.
"""

import os
import signal
import sys
from collections.abc import Callable
from typing import Any

import tools.backup.creation
import tools.backup.listing
import tools.restore.restore_run  # noqa: F401 - imported here once, and not in each fork
from tools.main import run

STEPS = (
    "write",
    "writev",
    "pwrite",
    "fsync",
    "fdatasync",
    "replace",
    "rename",
    "link",
    "unlink",
    "remove",
    "mkdir",
    "rmdir",
)
STEPS_MAX = 500


def killed_at(step: int) -> None:
    """Kill this process instead of its `step`-th disk operation, counted from 1."""
    taken = 0

    def counting(call: Callable[..., Any]) -> Callable[..., Any]:
        def counted(*arguments: Any, **named: Any) -> Any:
            nonlocal taken
            taken += 1
            if taken == step:
                os.kill(os.getpid(), signal.SIGKILL)
            return call(*arguments, **named)

        return counted

    for name in STEPS:
        setattr(os, name, counting(getattr(os, name)))


def print_line(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


def main(arguments: list[str]) -> None:
    for step in range(1, STEPS_MAX):
        child = os.fork()
        if child == 0:
            nowhere = os.open(os.devnull, os.O_WRONLY)
            os.dup2(nowhere, 1)
            killed_at(step)
            os._exit(run(arguments))
        _, status = os.waitpid(child, 0)
        if os.WIFEXITED(status):
            print_line(f"done {os.WEXITSTATUS(status)}")
            return
        assert os.WTERMSIG(status) == signal.SIGKILL, status
        print_line("killed")
        sys.stdin.readline()


if __name__ == "__main__":
    main(sys.argv[1:])
