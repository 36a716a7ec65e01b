"""Prints the manual page watchword(1), which is made from the help texts. The Debian package contains it."""

from collections.abc import Iterator
from typing import Any

from tools.generate_reference.commands import SHARED, command_contexts
from tools.main import EXIT_CODES, HELP
from tools.session import format_help_row
from watchword.version import __version__


def manual_page() -> str:
    contexts = sorted(command_contexts(), key=lambda context: context.command_path)
    lines = [
        f'.TH WATCHWORD 1 "" "Watchword {__version__}"',
        ".nh\n.ad l",
        ".SH NAME\nwatchword \\- multi-factor authentication server",
        ".SH SYNOPSIS\n.B watchword\n.I COMMAND\n.RI [ OPTIONS ]",
        ".SH DESCRIPTION",
        *_paragraphs(HELP),
        *_paragraphs(EXIT_CODES),
        ".SH OPTIONS\nAll commands take these options.",
        *_parameters(contexts[0].find_root(), shared=True),
        ".SH COMMANDS",
    ]
    for context in contexts:
        usage = " ".join([context.command_path, *context.command.collect_usage_pieces(context)])
        lines += [f".SS\n{_escape_for_roff(usage)}", *_paragraphs(context.command.help or ""), *_parameters(context)]
    lines.append(".SH SEE ALSO\nThe manual is /usr/share/doc/watchword/manual/index.html.")
    return "\n".join(lines)


def _paragraphs(text: str) -> Iterator[str]:
    for paragraph in text.strip().split("\n\n"):
        if paragraph.startswith("\b"):  # typer's mark for lines that keep their shape
            yield from (".PP\n.nf", *map(_escape_for_roff, paragraph.splitlines()[1:]), ".fi")
        else:
            yield f".PP\n{_escape_for_roff(' '.join(paragraph.split()))}"


def _parameters(context: Any, *, shared: bool = False) -> Iterator[str]:
    for parameter in context.command.params:
        if (parameter.name in SHARED) == shared and (record := format_help_row(parameter, context)):
            yield f".TP\n\\fB{_escape_for_roff(record[0])}\\fR\n{_escape_for_roff(' '.join(record[1].split()))}"


def _escape_for_roff(line: str) -> str:
    """A line as literal text for roff. Hyphens and quotes stay ASCII, so that examples can be pasted."""
    special = {"\\": r"\e", "-": r"\-", "'": r"\(aq", "`": r"\(ga", "~": r"\(ti", "|": r"|\:"}
    return r"\&" + "".join(special.get(each, each if each.isascii() else f"\\[u{ord(each):04X}]") for each in line)


if __name__ == "__main__":
    print(manual_page())
