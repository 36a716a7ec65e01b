"""Reads input that is not on the command line: secrets, passcodes, lists of names, and confirmations.

Arguments are visible in the process list. On a terminal, secrets are read without echo; otherwise from standard input.
"""

import getpass
import sys

from agent.machine.interrupts import interruptible
from watchword.errors import InvalidArgument
from watchword.text_files import UnusableFile, text_of

LINE_CHARACTERS_MAX = 64 * 1024
LINES_BYTES_MAX = 64 << 20  # a million names
STANDARD_INPUT = "-"


def is_interactive() -> bool:
    """Whether standard input is a terminal, so that the user can be prompted."""
    return sys.stdin is not None and sys.stdin.isatty()


@interruptible()
def typed_line(prompt: str) -> str:
    """Ask on the terminal. Raises KeyboardInterrupt for Ctrl-C and Ctrl-D."""
    print(prompt, end="", file=sys.stderr, flush=True)
    if not (line := sys.stdin.readline(LINE_CHARACTERS_MAX)):
        raise KeyboardInterrupt
    return line.strip()


@interruptible()
def read_secret(what: str) -> str:
    """Prompt for a secret on a terminal, or else read the next line of standard input.

    Raises:
        InvalidArgument: the line is empty or too long.
    """
    line = getpass.getpass(f"{what}: ", stream=sys.stderr) if is_interactive() else _next_line(what)
    if not line:
        raise InvalidArgument(
            f"no {what} was given", field=what, advice=f"write the {what} to standard input, in one line"
        )
    return line


def secret_argument(given: str | None, what: str) -> str:
    """An argument that may be secret: as it was given, or read if it is absent or `-`."""
    return read_secret(what) if given is None or given == STANDARD_INPUT else given


def read_lines(what: str) -> list[str]:
    """The lines of standard input up to its end, without blank ones. It may come from an editor on Windows.

    Raises:
        InvalidArgument: it is too long, or neither UTF-8 nor marked as UTF-16.
    """
    try:
        data = b"" if sys.stdin is None else sys.stdin.buffer.read(LINES_BYTES_MAX + 1)
        if len(data) > LINES_BYTES_MAX:
            size = f"{LINES_BYTES_MAX >> 20} MiB"
            raise InvalidArgument(f"the {what} is longer than {size}", field=what, advice="split it")
        text = text_of(data)
    except UnusableFile as error:
        raise InvalidArgument(f"the {what} can't be read: {error}", field=what, advice=error.advice) from error
    return [line for line in map(str.strip, text.split("\n")) if line]


@interruptible()
def ask_to_confirm(question: str, yes: bool) -> bool:
    """Return True if `yes` is set, or if the user confirms on the terminal.

    Raises:
        InvalidArgument: there is no terminal to ask on.
    """
    if yes:
        return True
    if not is_interactive():
        raise InvalidArgument(
            "this asks for a confirmation, and there is no terminal to ask on", advice="add --yes to confirm"
        )
    print(f"{question} [y/N] ", end="", file=sys.stderr, flush=True)
    return sys.stdin.readline().strip().lower() in {"y", "yes"}


def _next_line(what: str) -> str:
    """Read one line, which is empty if standard input is exhausted or closed."""
    line = sys.stdin.readline(LINE_CHARACTERS_MAX + 1).strip("\r\n\ufeff") if sys.stdin is not None else ""
    if len(line) > LINE_CHARACTERS_MAX:
        raise _too_long(what)
    return line


def _too_long(what: str) -> InvalidArgument:
    return InvalidArgument(
        f"the {what} is longer than {LINE_CHARACTERS_MAX} characters", field=what, advice=f"write a shorter {what}"
    )
