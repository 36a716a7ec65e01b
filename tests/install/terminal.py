"""Types the manual's commands at a machine's terminal, and answers their questions."""

import contextlib
import os
import pty
import re
import subprocess
import textwrap
from collections.abc import Mapping

from tests.install.bases import ROOT
from tests.install.machines import Machine


def from_manual(page: str, name: str) -> str:
    """The block of a page that is marked ```sh run=NAME."""
    (block,) = re.findall(rf"^ *```sh run={name}\n(.*?)\n *```", (ROOT / "docs" / page).read_text(), re.M | re.S)
    return textwrap.dedent(block)


def typed(machine: Machine, line: str, answers: Mapping[str, str] | None = None) -> str:
    """Runs a command that must succeed, and returns the screen. `answers` are by the beginning of their questions.

    Every question must have an answer, and none may be asked twice.
    """
    left, screen, answered = dict(answers or {}), "", 0
    ours, theirs = pty.openpty()
    command = machine.command(f"stty columns 250; {line}")
    with subprocess.Popen(command, stdin=theirs, stdout=theirs, stderr=theirs, start_new_session=True) as process:
        os.close(theirs)
        try:
            with contextlib.suppress(OSError):  # the command has closed the terminal
                while part := os.read(ours, 65536):
                    screen += part.decode(errors="replace").replace("\r", "")
                    last = screen[answered:].rpartition("\n")[2]
                    if answers and last.endswith((": ", "[y/N] ")):
                        question = next((each for each in left if last.strip().startswith(each)), None)
                        assert question is not None, f"an unexpected question:\n{screen}"
                        os.write(ours, f"{left.pop(question)}\n".encode())
                        answered = len(screen)
        except BaseException:
            process.kill()
            raise
        finally:
            os.close(ours)
    assert process.returncode == 0, f"{machine.name}# {line}\n{screen}\n{machine.journal()}"
    assert not left, f"{list(left)} were not asked:\n{screen}"
    return screen
