"""docs/log-events.md: the events in the logs of nodes, connectors, RADIUS servers and web programs.

The source is searched for the calls that log them, which gives levels and fields. The meanings are in `MEANINGS`.
"""

import ast
import re
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Final

from tools.generate_reference.log_meanings import LEVELS, MEANINGS
from tools.generate_reference.repetition import Entries, find_shared, split_shared

ROOT: Final = Path(__file__).resolve().parents[2]
_GATEWAYS: Final = "frontends/sign_in/gateways.py"
_OF_FRONT_ENDS: Final = (
    "frontends/password",
    "frontends/sign_in/admission.py",
    "frontends/sign_in/refusals.py",
    "cluster/node/signals.py",
)
_SIGN_IN: Final = {f"frontends/sign_in/{each.name}" for each in (ROOT / "frontends/sign_in").glob("*.py")}
# The folders with the source of each program.
PACKAGES: Final = {
    "Nodes": ("cluster",),
    "Connectors and agents": ("connectors", "agent", "demo", "tools", "cluster/node/signals.py"),
    "RADIUS servers": ("frontends/radius", "frontends/disconnects.py", _GATEWAYS, *_OF_FRONT_ENDS),
    "LDAP proxies": ("frontends/ldap_proxy", *_OF_FRONT_ENDS),
    "Web programs": (
        "frontends/web",
        "frontends/web_server",
        "frontends/disconnects.py",
        *_OF_FRONT_ENDS,
        *sorted(_SIGN_IN - {_GATEWAYS}),
        *(f"frontends/{each.parent.name}" for each in sorted((ROOT / "frontends").glob("*/service.py"))),
    ),
}
LOG_LEVELS: Final = ("debug", "info", "warning", "error")
METHODS: Final = {**{level: level for level in LOG_LEVELS}, "exception": "error"}  # of loggers
TABLE_HEAD: Final = "| event | level | fields | meaning |\n|---|---|---|---|\n"
_EVENT: Final = re.compile(r"[a-z]+(_[a-z]+)*")

INTRODUCTION: Final = """# Log events

All of Watchword's servers write one JSON object for each event. It has the fields `event`,
`level` and `time`, and those below. Nodes add `node`, and RADIUS servers `client` and `request_id` if the event is
about a request. Warnings about other nodes (`peer_…`, `another_process`) also have `peer`, problems of archive and
backups `reason`, and results of mails `mail_id` and `error`. Names of events do not change. `watchword status` shows
the problems that need an operator, and [troubleshooting.md](troubleshooting.md) says what to do.
After the reader of a log has hung, any server writes `log_lines_lost` with the number of `lines`.

This page is generated from the source and from `tools/generate_reference/log_meanings.py`.
"""


@dataclass(slots=True)
class LogEvent:
    """How the source logs an event."""

    levels: set[str] = field(default_factory=set)
    fields: dict[str, None] = field(default_factory=dict)  # in their order

    def add(self, level: str, call: ast.Call) -> None:
        self.levels.add(level)
        self.fields.update(dict.fromkeys(each.arg for each in call.keywords if each.arg not in {None, "exc_info"}))


def log_event_reference() -> str:
    """Return the page: one section for each program, and one for the events that several programs log alike."""
    programs = {program: _rows(program) for program in MEANINGS}
    shared = find_shared(programs.values(), sections_min=2)
    parts = [INTRODUCTION]
    for program, rows in programs.items():
        own_rows, shared_names = split_shared(rows, shared)
        parts.append(f"\n## {program}\n\n")
        if shared_names:
            parts.append(f"[Shared events](#shared-events): {shared_names}.\n\n")
        parts += [TABLE_HEAD, *own_rows]
    parts += ["\n## Shared events\n\n", TABLE_HEAD, *shared.values()]
    return "".join(parts)


def _rows(program: str) -> Entries:
    events = logged_events(program)
    meanings = MEANINGS[program]
    return {name: _row(name, events.get(name, LogEvent()), meanings[name]) for name in sorted(meanings)}


def _row(name: str, event: LogEvent, meaning: str) -> str:
    levels = LEVELS.get(name) or ", ".join(sorted(event.levels, key=LOG_LEVELS.index))
    return f"| `{name}` | {levels} | {', '.join(f'`{each}`' for each in event.fields)} | {meaning} |\n"


@cache
def logged_events(program: str) -> dict[str, LogEvent]:
    """Find the events whose names appear literally in a program's logging calls.

    Some calls go through a helper that logs a warning. These are used only for events that have no direct call.
    """
    logged: defaultdict[str, LogEvent] = defaultdict(LogEvent)
    passed_on: defaultdict[str, LogEvent] = defaultdict(LogEvent)
    for call in _calls(program):
        _, _, method = ast.unparse(call.func).rpartition(".")
        is_logger = method in METHODS and ast.unparse(call.func).lower().endswith(f"log.{method}")
        for name in _texts(call.args[0]):
            if is_logger:
                logged[name].add(METHODS[method], call)
            elif name in MEANINGS[program]:
                passed_on[name].add("warning", call)
    return {**passed_on, **logged}


def _calls(program: str) -> Iterator[ast.Call]:
    for package in PACKAGES[program]:
        for path in sorted((ROOT / package).rglob("*.py")) or [ROOT / package]:
            for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
                if isinstance(node, ast.Call) and node.args:
                    yield node


def _texts(argument: ast.expr) -> Iterator[str]:
    """Yield the event names that a first argument can have: a string literal, or either branch of a conditional."""
    if isinstance(argument, ast.Constant) and isinstance(argument.value, str) and _EVENT.fullmatch(argument.value):
        yield argument.value
    elif isinstance(argument, ast.IfExp):
        yield from _texts(argument.body)
        yield from _texts(argument.orelse)
