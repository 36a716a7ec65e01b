"""Describes the audit trail's changes in words. A kind from a newer release is shown under its own name."""

from typing import Final

from cluster.state.core.event_kinds import EVENT_KINDS, Category
from frontends.console.change_values import RULE_OPTIONS
from frontends.console.reports import COLUMNS
from frontends.web.languages import said, translated
from watchword.v1.events_pb2 import AuditEvent

CATEGORIES: Final = {
    Category.USERS: said("Users"),
    Category.HELPDESK: said("Lockouts and helpdesk"),
    Category.METHODS: said("Methods"),
    Category.RULES: said("Rules"),
    Category.CONFIGURATION: said("Applications and settings"),
    Category.STAFF: said("Staff and roles"),
    Category.SERVERS: said("Servers"),
}
KINDS: Final = {
    category.value: [name for name, kind in EVENT_KINDS.items() if kind.category is category] for category in Category
}
ACTIVITIES: Final = {name: kind.label for name, kind in EVENT_KINDS.items() if kind.category}
_AUTHORS: Final = {
    "person": said("console"),
    "client": said("certificate"),
    "key": said("API key"),
    "service": said("service"),
}
_USER_FIELDS: Final = {
    **COLUMNS,
    "given_name": said("First name"),
    "family_name": said("Last name"),
    "allowed": said("Allowed methods"),
    "method": said("Default sign-in method"),
    "pin_mode": said("PIN"),
    "notify": said("Change notification"),
    "barred": said("Lost phone"),
    **dict.fromkeys(("further_groups", "added_groups"), said("Groups")),
    **dict.fromkeys(("source", "source_id", "left_ms"), said("Directory")),
    "overrides": said("Overrides the directory"),
}
_REVISION: Final = said("Revision %(number)s")


def activity(event: AuditEvent) -> str:
    return translated(ACTIVITIES.get(event.kind, event.kind))


def author(event: AuditEvent) -> tuple[str, str]:
    """Return the name of the caller who made a change, and the kind of caller."""
    if event.by_user:
        return event.user_id, translated(said("console") if event.kind == "console_opened" else said("self-service"))
    kind, _, rest = event.client.partition("/")
    name = rest.partition("/")[0]
    if kind == "service" and "+" in name:  # all services of one process, which does not say which of them acted
        name = ""
    return name, translated(_AUTHORS.get(kind, said("node")))


def actor_of(event: AuditEvent) -> str:
    """Return who made a change, for a spreadsheet."""
    return f"person/{event.user_id or event.pseudonym}" if event.by_user else event.client


def details(event: AuditEvent) -> str:
    """Describe a change that has no old and new values."""
    if event.changes and event.kind != "drill_finished":
        return ""
    if event.kind in ("rules_changed", "rules_waiting", "site_changed") and event.subject.isdecimal():
        return translated(_REVISION) % {"number": event.subject}
    if event.kind == "rule_changed":
        return ", ".join(translated(RULE_OPTIONS.get(each, each)) for each in event.subject.split(", "))
    if event.kind.startswith("permitted_groups_"):
        lists = event.subject.split(" -> ")
        return " → ".join(translated(said("All users")) if each == "*" else each for each in lists)
    if event.changed:
        return ", ".join(dict.fromkeys(translated(_USER_FIELDS.get(each, each)) for each in event.changed))
    return "" if event.subject == event.application else event.subject
