"""How alerts are worded. It is pure.

Names and reasons come from users. They never reach a subject line, and can't add lines or markup to a message.
"""

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from itertools import zip_longest
from typing import Final

import msgspec
from msgspec import Struct

from cluster.state.core.event_kinds import EVENT_KINDS
from watchword.v1.events_pb2 import AuditEvent

PROBLEM = "problem"
RESOLVED = "resolved"
LOCKOUT = "user_locked"
GAP = "events_missing"
TEST = "test"
EVENTS: Final = {name: kind.alert for name, kind in EVENT_KINDS.items() if kind.alert}
HEADINGS: Final = {PROBLEM: "Problem", RESOLVED: "Resolved", **EVENTS, GAP: "Events missing", TEST: "Test alert"}
LINE_CHARACTERS_MAX: Final = 700
CHAT_CHARACTERS_MAX: Final = 1_900  # of subject and text together: Discord takes 2,000, and a block in Slack 3,000
HEADINGS_IN_SUBJECT: Final = 3
OUTAGE: Final = "OUTAGE, users can't sign in"
_MORE: Final = "- …"
# What chat services read as HTML, Markdown, a mention or a link. No way of escaping works in all of them.
_MARKUP: Final = re.compile(r"[<>\[\]*~|&]|(?<![^\W_])[@_]|_(?![^\W_])|:(?=//)")
_FULL_WIDTH: Final = 0xFEE0  # the distance from an ASCII character to its full-width form


class Alert(Struct, frozen=True, omit_defaults=True):
    """One line of a message, and one entry in the webhook's JSON. `kind` is a key of HEADINGS."""

    kind: str
    text: str
    name: str = ""  # of a problem
    machine: str = ""
    severity: str = ""
    user: str = ""
    count: int = 1  # more if the line stands for events that are not listed
    caused_by: str = ""  # the ID of the problem that explains this one, which is then only in the JSON
    outage: bool = False  # users can't sign in


class Message(Struct, frozen=True):
    subject: str
    text: str
    alerts: Sequence[Alert]
    chat_text: str  # with as many lines of each kind as chat services take


def alert_of(event: AuditEvent) -> Alert:
    """Describe an event whose kind is in EVENTS."""
    user = event.user_id or event.pseudonym
    facts = {"user": user, "details": event.subject, "application": event.application, "IP address": event.address}
    listed = ", ".join(f'{label} "{value}"' for label, value in (facts | {"by": event.client}).items() if value)
    at = datetime.fromtimestamp(event.at_ms // 1000, UTC)
    return Alert(event.kind, f"{at:%Y-%m-%d %H:%M:%S} UTC: {listed}", user=user)


def message_of(alerts: Sequence[Alert], organization: str, machine: str) -> Message:
    """Word the alerts, with outages and then the most urgent kind first. `machine` is the one that sends them."""
    counts = _counts(alerts)
    shown = sorted((each for each in alerts if not each.caused_by), key=lambda each: not each.outage)
    titles = {kind: f"{heading} ({counts[kind]:,})" for kind, heading in HEADINGS.items() if counts[kind]}
    lines = {title: [f"- {_one_line(e.text)}" for e in shown if e.kind == kind] for kind, title in titles.items()}
    summary = ", ".join([*titles.values()][:HEADINGS_IN_SUBJECT]) + (", …" if len(titles) > HEADINGS_IN_SUBJECT else "")
    if any(each.outage and each.kind == PROBLEM for each in shown):
        summary = f"{OUTAGE}: {summary}"
    footer = f"Sent by {machine}. For details, run `watchword status` or `watchword events search`."
    subject = _one_line(f"Watchword at {organization}: {summary}" if organization else f"Watchword: {summary}")
    fitting = _take_fitting_lines(lines, CHAT_CHARACTERS_MAX - len(subject) - len(_text_of({}, footer)))
    return Message(subject, _text_of(lines, footer), alerts, _text_of(fitting, footer))


def without_details(alerts: Sequence[Alert]) -> list[Alert]:
    """Only the number of each kind, for a receiver that has refused the whole message."""
    return [Alert(kind, "the receiving server has refused the details", count=n) for kind, n in _counts(alerts).items()]


def _counts(alerts: Sequence[Alert]) -> Counter[str]:
    counts = Counter[str]()
    for alert in alerts:
        if not alert.caused_by:
            counts[alert.kind] += alert.count
    return counts


def _text_of(lines: Mapping[str, Sequence[str]], footer: str) -> str:
    return "\n\n".join([*("\n".join([title, *own]) for title, own in lines.items()), f"{footer}\n"])


def _take_fitting_lines(lines: Mapping[str, Sequence[str]], room: int) -> dict[str, list[str]]:
    """Keep every title, and take the kinds' lines in turn while they fit. So many of one kind hide no other."""
    kept: dict[str, list[str]] = {title: [] for title in lines}
    room -= sum(len(f"{title}\n{_MORE}\n\n") for title in lines)
    for row in zip_longest(*lines.values()):
        for title, line in zip(lines, row, strict=True):
            if line is not None and len(line) < room:
                kept[title].append(line)
                room -= len(line) + 1
    return {title: own + [_MORE] * (len(own) < len(lines[title])) for title, own in kept.items()}


def webhook_body(message: Message, template: str) -> bytes:
    """Build the webhook's JSON. `template` is empty, or JSON with {subject} and {text} inside its strings."""
    values = {"subject": _inert(message.subject), "text": _inert(message.chat_text)}
    if not template:
        return msgspec.json.encode({**values, "alerts": message.alerts})
    escaped = {name: msgspec.json.encode(value).decode()[1:-1] for name, value in values.items()}
    return re.sub(r"\{(subject|text)\}", lambda found: escaped[found[1]], template).encode()


def _one_line(text: str) -> str:
    return _cut("".join(each if each.isprintable() else ascii(each)[1:-1] for each in text), LINE_CHARACTERS_MAX)


def _cut(text: str, most: int) -> str:
    return text if len(text) <= most else f"{text[: most - 1]}…"


def _inert(text: str) -> str:
    """Replace markup by characters that look alike and have no effect."""
    return _MARKUP.sub(lambda found: chr(ord(found[0]) + _FULL_WIDTH), text.replace("`", "'"))
