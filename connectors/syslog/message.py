"""Events as syslog messages (RFC 5424), and their framing on a connection."""

import json
from datetime import UTC, datetime
from typing import Any, Final

from connectors.syslog.options import Framing
from watchword.v1.authentication_pb2 import Decision, Reason
from watchword.v1.events_pb2 import AuditEvent, EventGap, ValueChange
from watchword.verification import name_of

PROGRAM: Final = "watchword"
FACILITY: Final = 10  # security and authorization messages
WARNING = 4
NOTICE = 5
INFO = 6
# The events that need an operator's attention.
WARNINGS: Final = frozenset(
    {"user_locked", "user_blocked", "sign_in_reported", "country_closed", "app_refused", "mail_failed", "gap"}
    | {"password_spraying"}
)


def event_message(event: AuditEvent, host_name: str, *, names: bool) -> bytes:
    """Format an event. With `names`, it includes users' names and IP addresses, and not only their pseudonyms."""
    rejected = event.decision == Decision.DECISION_REJECT
    fields = {
        "kind": event.kind,
        "decision": name_of(Decision, event.decision, "DECISION_") if event.decision else "",
        "reason": name_of(Reason, event.reason, "REASON_") if event.reason else "",
        "user": event.user_id if names else "",
        "pseudonym": event.pseudonym,
        "subject": event.subject,
        "changed": list(event.changed),
        "changes": [_change(each, names=names) for each in event.changes],
        "by_user": event.by_user,
        "rule": event.rule,
        "revision": event.revision,
        "count": event.count,
        "token_id": event.token_id,
        # For an action in the console, the client contains a staff member's name.
        "client": event.client if names or not event.client.startswith("person/") else "person",
        "application": event.application,
        "address": event.address if names else "",
        "request_id": event.request_id,
        "index": event.index,
        "number": event.number,
        "node": event.node,
        "chain": event.chain,
    }
    severity = WARNING if event.kind in WARNINGS else NOTICE if rejected else INFO
    return _message(severity, event.at_ms, host_name, event.kind, fields)


def _change(change: ValueChange, *, names: bool) -> dict[str, Any]:
    is_shown = names or change.field != "users"
    old, new = ([*each] if is_shown else ["person"] * len(each) for each in (change.old, change.new))
    fields = {"field": change.field, "old": old, "new": new, "unchanged": change.unchanged, "omitted": change.omitted}
    return {name: value for name, value in fields.items() if value}


def gap_message(gap: EventGap, at_ms: int, host_name: str) -> bytes:
    """Format a message saying that the node's audit trail lacks the events of some log entries."""
    fields = {"kind": "gap", "from_index": gap.from_index, "to_index": gap.to_index}
    return _message(WARNING, at_ms, host_name, "gap", fields)


def _message(severity: int, at_ms: int, host_name: str, kind: str, fields: dict[str, Any]) -> bytes:
    at = datetime.fromtimestamp(at_ms / 1000, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
    head = f"<{8 * FACILITY + severity}>1 {at} {host_name} {PROGRAM} - {kind} - "
    # JSON escapes all but printable ASCII, so no value can end the message or forge another one.
    text = json.dumps({name: value for name, value in fields.items() if value}, separators=(",", ":"))
    return (head + text).encode("ascii")


def frame_message(message: bytes, framing: Framing) -> bytes:
    """Prefix the message with its length (RFC 5425, section 4.3), or append a line feed (RFC 6587, section 3.4.2)."""
    return message + b"\n" if framing == "newline" else b"%d %b" % (len(message), message)
