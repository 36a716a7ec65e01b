"""The one form in which a restore, its dry run, a failover and a rehearsal report to their operator.

The result comes first, in one sentence. Then come the facts, the warnings, and last a numbered list of what to do.
"""

import sys
import textwrap
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from tools.output import Output, is_terminal, terminal_width, wrap_line
from watchword.errors import one_line

_INDENT = "   "


@dataclass(frozen=True, slots=True)
class Task:
    """One thing to do. `items` are listed below it. `commands` are never wrapped, so that they can be copied."""

    text: str
    commands: Sequence[str] = ()
    items: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class Report:
    result: str
    facts: Sequence[str]
    warnings: Sequence[str]
    tasks: Sequence[Task]


def print_report(report: Report, output: Output) -> None:
    """Print the whole report, or nothing with --json."""
    print_result(report.result, report.facts, output)
    print_tasks(report.warnings, report.tasks, output)


def print_result(result: str, facts: Sequence[str], output: Output) -> None:
    if not output.as_json:
        output.answer({}, result, "", *facts, "")


def print_tasks(warnings: Sequence[str], tasks: Sequence[Task], output: Output) -> None:
    """Print the end of a report. Warnings go to standard error, like those of every command."""
    if output.as_json:
        return
    if warnings:
        sys.stdout.flush()
        for warning in warnings:
            output.note(f"warning: {warning}", indent="  ")
        output.note("")
        tasks = [Task("Act on each warning above."), *tasks]
    output.answer({}, "What to do:", *_number_tasks(tasks))


def _number_tasks(tasks: Sequence[Task]) -> Iterator[str]:
    for number, task in enumerate(tasks, 1):
        yield from wrap_line(f"{number}. {one_line(task.text)}", sys.stdout, _INDENT).splitlines()
        for item in task.items:
            yield from _wrap_item(one_line(item))
        for command in task.commands:
            yield f"{_INDENT}{command}"


def _wrap_item(text: str) -> list[str]:
    line = f"{_INDENT}- {text}"
    if not is_terminal():
        return [line]
    width = terminal_width(sys.stdout)
    return textwrap.wrap(line, width, subsequent_indent=f"{_INDENT}  ", break_long_words=False, break_on_hyphens=False)
