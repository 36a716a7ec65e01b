"""The output and exit codes of commands.

Results go to standard output, and errors and warnings to standard error. With --json, a result or an error is one JSON
object. Otherwise it is text: wrapped, with aligned tables and color on a terminal, and with tab-separated tables
elsewhere. An error is one line that says what is wrong and what to do next.
"""

import contextlib
import json
import os
import re
import shlex
import shutil
import sys
import textwrap
import traceback
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from enum import IntEnum
from pathlib import Path
from typing import Any, TextIO

from tools.words import use_command_line_name
from watchword import errors
from watchword.paths import PathUnreadable

SERVICE_PREFIX = "/opt/watchword/.venv"  # where the Debian package and packaging/install.sh install
BEFORE_COMMAND = ", run: "
BOLD = "\x1b[1m"
NORMAL = "\x1b[0m"


class ExitCode(IntEnum):
    """Exit codes. REJECTED means only a rejected sign-in for `verify`, and a refused request for other commands."""

    OK = 0
    REJECTED = 1
    WRONG_USE = 2
    NO_ANSWER = 3
    UNEXPECTED = 4
    INTERRUPTED = 130
    OUTPUT_CLOSED = 141  # what a shell reports for other programs of `… | head`


def exit_code_of(error: BaseException) -> ExitCode:
    match error:
        case errors.NotFound() | errors.AlreadyExists() | errors.FailedPrecondition():
            return ExitCode.REJECTED
        case errors.ProfileError() | errors.NotAllowed() | errors.InvalidArgument() | PathUnreadable():
            return ExitCode.WRONG_USE
        case errors.Unavailable():
            return ExitCode.NO_ANSWER
    return ExitCode.UNEXPECTED


def reason_of(error: BaseException) -> str:
    """Return the error's stable, uppercase reason code."""
    return error.reason if isinstance(error, errors.WatchwordError) else reason_of_kind(type(error))


def reason_of_kind(kind: type[BaseException]) -> str:
    """Derive the reason code from the class name: `WRONG_KEY` for WrongKey, `ADDRESS` for AddressError."""
    return re.sub(r"(?<!^)(?=[A-Z])", "_", kind.__name__.removesuffix("Error")).upper()


@dataclass(frozen=True, slots=True)
class Output:
    """The output of one command. `verbose` adds tracebacks to errors, and `wide` shows all columns of tables."""

    as_json: bool = False
    verbose: bool = False
    wide: bool = False

    def answer(self, document: Mapping[str, Any], *lines: str) -> None:
        """Print the document with --json, and the lines without."""
        if self.as_json:
            print(json_text(document, sys.stdout))
        else:
            for line in lines:
                print(wrap_line(_harmless(line), sys.stdout))

    def note(self, line: str, *, indent: str = "") -> None:
        """Print a hint or warning to standard error, unless --json was given. `indent` begins each continuation."""
        if not self.as_json:
            _to_standard_error(wrap_line(_harmless(line), sys.stderr, indent))

    def table(
        self,
        columns: Sequence[str],
        rows: Sequence[Sequence[str]],
        core: Collection[str] = (),
        *,
        empty: str = "",
        has_heading: bool = True,
        keeps_words: bool = False,
    ) -> None:
        """Print a table.

        If the terminal is too narrow, only the columns in `core` are shown, unless --wide was given. Cells that are
        still too long are wrapped, never truncated. If there are no rows, a terminal shows the text `empty` instead.

        `has_heading` is false for the continuation of a table, which repeats the heading only on a terminal.
        """
        cells = [[errors.one_line(cell) for cell in row] for row in rows]
        if not is_terminal():
            for row in (columns, *cells) if has_heading else cells:
                print("\t".join(row))
            return
        if not rows and empty:
            print(empty)
            return
        from tools.table import fitting, table_lines

        width = None if self.wide else terminal_width(sys.stdout)
        if width is not None:
            columns, cells = fitting(columns, cells, core, width)
        heading, *lines = table_lines(columns, cells, width, keeps_words=keeps_words)
        print(f"{BOLD}{heading}{NORMAL}", *lines, sep="\n")

    def error(self, error: BaseException) -> ExitCode:
        """Print an error, and return the exit code that goes with it."""
        code = exit_code_of(error)
        document, line = error_document(error)
        if self.verbose:
            _to_standard_error("".join(traceback.format_exception(error)).rstrip())
        self.write_error({**document, "exit_code": int(code)}, line)
        return code

    def wrong_use(self, message: str, advice: str) -> ExitCode:
        code = ExitCode.WRONG_USE
        document = {"error": "WRONG_USE", "message": message, "advice": advice, "exit_code": int(code)}
        self.write_error(document, f"{message}: {advice}")
        return code

    def not_installed(self, package: str) -> ExitCode:
        """Print how to install the SIP library, which is the only package that can be missing."""
        if sys.prefix == SERVICE_PREFIX and not Path(sys.prefix, "bin/pip").exists():  # the Debian package
            return self.wrong_use(
                "phone calls need the package watchword-voice", "run: apt install ./watchword-voice_*.deb"
            )
        command = f"{sys.prefix}/bin/pip install --require-hashes -r requirements.txt"
        if sys.prefix == SERVICE_PREFIX:
            command = "sh packaging/install.sh"
        return self.wrong_use(f"{package} is not installed", f"in the directory of the release, run: {command}")

    def write_error(self, document: Mapping[str, Any], line: str) -> None:
        """Print the document with --json, and the line without."""
        if self.as_json:
            _to_standard_error(json_text(document, sys.stderr))
        else:
            _to_standard_error(wrap_line(f"watchword: {errors.one_line(line)}", sys.stderr))


def error_document(error: BaseException) -> tuple[dict[str, Any], str]:
    """Format an error as a JSON document and as a line of text."""
    if isinstance(error, PathUnreadable):
        problem = f"{error.filename} can't be read ({error.strerror})"
        error = errors.InvalidArgument(problem, advice="check its permissions and its disk, or run this as root")
    if not isinstance(error, errors.WatchwordError):
        # The exception's text could quote an argument such as a passcode, so only its type is printed.
        line = f"unexpected {type(error).__name__}: run again with -v for the traceback, and report it"
        return {"error": "UNEXPECTED", "message": line, "advice": ""}, line
    field = error.field if isinstance(error, errors.InvalidArgument) else ""
    if field:
        error.message = use_command_line_name(field, error.message)
        error.advice = use_command_line_name(field, error.advice)
    document = {"error": error.reason, "message": error.message, "advice": error.advice}
    return {**document, **({"field": field} if field else {})}, str(error)


def wrap_line(line: str, stream: TextIO | None, indent: str = "") -> str:
    """Word-wrap a line if `stream` is a terminal that is too narrow for it.

    Commands are never wrapped, so that they can be copied. A command is either an indented line, or follows `, run: `
    at the end of a line, in which case it moves to a line of its own. One in backticks is kept together if it fits.
    """
    if stream is None or not stream.isatty() or line.startswith(" "):
        return line
    width = terminal_width(stream)
    if len(line) <= width:
        return line
    text, _, command = line.partition(BEFORE_COMMAND)
    text = re.sub(
        r"`[^`]*`\S*", lambda each: each[0].replace(" ", "\0") if len(indent + each[0]) < width else each[0], text
    )
    lines = textwrap.wrap(
        text + BEFORE_COMMAND * bool(command),
        width,
        subsequent_indent=indent,
        break_long_words=False,
        break_on_hyphens=False,
    )
    return "\n".join([*lines, f"  {command}"] if command else lines).replace("\0", " ")


def indent_sentence(text: str) -> list[str]:
    """Indent a sentence, and word-wrap it on a terminal. `wrap_line` would take it for a command."""
    if not is_terminal():
        return [f"  {text}"]
    width = terminal_width(sys.stdout)
    return textwrap.wrap(f"  {text}", width, subsequent_indent="    ", break_long_words=False, break_on_hyphens=False)


def terminal_width(stream: TextIO) -> int:
    """In columns: $COLUMNS, otherwise what the terminal reports, otherwise 80."""
    if (given := os.environ.get("COLUMNS", "")).isdecimal() and int(given) > 0:
        return int(given)
    try:
        return os.get_terminal_size(stream.fileno()).columns or 80
    except OSError, ValueError:
        return 80


_KEPT = frozenset("\t\u200c\u200d")  # the two joiners belong to the spelling of Persian and other languages


def _harmless(line: str) -> str:
    """Replace control characters, so that a file name, for example, cannot control the terminal or forge a line."""
    return "".join(character if character.isprintable() or character in _KEPT else " " for character in line)


def json_text(document: Mapping[str, Any], stream: TextIO | None) -> str:
    """One line of JSON, in ASCII if the stream cannot encode every name."""
    encoding = (getattr(stream, "encoding", None) or "utf-8").lower()
    return json.dumps(document, ensure_ascii=encoding not in {"utf-8", "utf8"})


def _to_standard_error(text: str) -> None:
    """If standard error is closed or full, the exit code still tells what happened."""
    if sys.stderr is None:
        return  # print would write to standard output
    try:
        print(text, file=sys.stderr, flush=True)
    except OSError:
        # Python would flush once more at the end of the process, fail, and change the exit code.
        sys.stderr = None


def is_terminal() -> bool:
    """Whether standard output is a terminal, and not a file or a program."""
    return sys.stdout is not None and sys.stdout.isatty()


# Suggested commands for the user to copy


def program() -> str:
    """Return the command that runs this program from the current directory."""
    if shutil.which("watchword") is not None:
        return "watchword"
    return shown_path(Path(sys.executable).parent / "watchword")


def shown_path(path: Path) -> str:
    """Format a path for the shell, relative to the current directory if it is inside it."""
    with contextlib.suppress(ValueError):
        path = path.relative_to(Path.cwd())
    return shlex.quote(str(path))


def command_line(*words: str, profile: Path | None = None) -> str:
    """A command to paste into a shell, such as `watchword user add 'eve müller'`."""
    named = [] if profile is None else ["--profile", shown_path(profile)]
    return " ".join([program(), *named, *map(shlex.quote, words)])


def format_command(command: str) -> list[str]:
    """An indented command. If the terminal would break it, its last word moves to a continuation line."""
    if not is_terminal() or len(command) + 2 <= terminal_width(sys.stdout):
        return [f"  {command}"]
    start, _, last = command.rpartition(" ")
    return [f"  {start} \\", f"    {last}"]
