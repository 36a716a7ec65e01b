"""Describes later revocations as rows for --json, and counts these rows by caller and kind for people. It is pure."""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import Any, Final

from cluster.node.restore.revocations.model import Kind, Revocation
from watchword import plurals

Row = dict[str, Any]

CALLERS_SHOWN_MAX: Final = 10
# What each kind counts, and what has happened to it.
_WORDS: Final[Mapping[str, tuple[str, str]]] = {
    Kind.USER_DELETED: ("user", "deleted"),
    Kind.USER_FORGOTTEN: ("user", "erased"),
    Kind.USER_DISABLED: ("user", "disabled"),
    Kind.USER_BLOCKED: ("user", "blocked"),
    Kind.TOKEN_DELETED: ("device", "deleted"),
    Kind.TOKEN_DISABLED: ("device", "disabled"),
    Kind.TOKEN_UNASSIGNED: ("device", "unassigned"),
    Kind.PHONE_LOST: ("user", "with a lost phone"),
    Kind.PHONE_CHANGED: ("user", "with a replaced phone number"),
    Kind.EMAIL_CHANGED: ("user", "with a replaced email address"),
    Kind.VALUE_ENDED: ("user", "with a later group or value removed"),
    Kind.CODES_ENDED: ("list of one-time codes", "ended"),
    Kind.PIN_CHANGED: ("PIN", "changed"),
    Kind.USER_ENROLLED: ("user", "enrolled"),
    Kind.GROUP_JOINED: ("user", "added to a group"),
    Kind.GROUP_LEFT: ("user", "removed from a group"),
    Kind.DIRECTORY_GROUPS_CHANGED: ("user", "with other directory groups"),
    Kind.ROLE_REMOVED: ("console role", "removed"),
    Kind.SCOPE_LIMITED: ("helpdesk scope", "limited"),
    Kind.CLIENT_REVOKED: ("certificate", "revoked"),
    Kind.API_KEY_REVOKED: ("API key", "revoked"),
    Kind.MACHINE_REMOVED: ("machine", "removed"),
    Kind.SERVICES_WITHDRAWN: ("machine", "limited to fewer services"),
    Kind.SECRET_CHANGED: ("secret", "changed"),
    Kind.APPLICATION_REMOVED: ("application", "removed"),
    Kind.RECIPIENT_REMOVED: ("backup recipient", "removed"),
    Kind.DESTINATION_REMOVED: ("destination", "removed or replaced"),
    Kind.RULES_CHANGED: ("rule list", "changed"),
    Kind.GROUPS_CHANGED: ("application", "with other permitted groups"),
}


def rows_of(revocations: Iterable[Revocation]) -> list[Row]:
    """One row for each caller, kind and subject, without the routine ones. No row has a phone number or a secret."""
    rows = {}
    for revocation in revocations:
        if not revocation.is_routine:
            subject = revocation.user if revocation.is_loss and revocation.user else revocation.subject
            rows[revocation.caller, revocation.reported_kind, subject] = {
                "kind": revocation.reported_kind.value,
                "subject": subject,
                "user": revocation.user,
                "caller": revocation.caller,
                "incarnation": revocation.incarnation,
                "may_be_forged": not revocation.is_proven,
            }
    return [rows[key] for key in sorted(rows)]


def count_by_caller(rows: Iterable[Row]) -> dict[str, str]:
    """Each caller's counts, such as "15 users deleted, 1 certificate revoked". The largest caller comes first."""
    kinds_by_caller = defaultdict[str, list[str]](list)
    for row in rows:
        kinds_by_caller[row["caller"]].append(row["kind"])
    counts = {}
    for caller, kinds in sorted(kinds_by_caller.items(), key=lambda item: (-len(item[1]), item[0])):
        present = ((kinds.count(kind), *words) for kind, words in _WORDS.items() if kind in kinds)
        counts[caller] = ", ".join(f"{plurals.counted(count, noun)} {what}" for count, noun, what in present)
    return counts


def describe_row(row: Row) -> str:
    noun, what = _WORDS[row["kind"]]
    owner = f" of {row['user']}" if row["user"] not in {"", row["subject"]} else ""
    forged = " [may be forged]" if row["may_be_forged"] else ""
    return f"{noun} {what}: {row['subject']}{owner}, by {row['caller']}:{row['kind']}{forged}"
