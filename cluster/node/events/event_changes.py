"""Turns the old and new data in an event into the `changes` of its line. It is pure.

The trail is plain text, and is sent to other systems. So values that may be secret are withheld, users are named by
pseudonyms, and the size is limited. Rules and applications are compared option by option, whatever options they have.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from ipaddress import ip_network
from typing import Any, Final

import msgspec
from msgspec.structs import asdict, replace

from cluster.services.audit.event_source import PSEUDONYM_MARK, USERS_FIELD, Change
from cluster.services.rules import rule_file
from cluster.services.site.file_facts import applications_in
from cluster.services.site.stored_file import is_readable
from cluster.state.core.results import Event, ValuesEvent
from cluster.state.rules.differences import options_of
from cluster.state.rules.records import DELETED, REMEMBER, UNENROLLED, Rule
from cluster.state.site.commands import RecordDrillEvidence
from cluster.state.site.records import APPLICATIONS_MAX

WITHHELD: Final = "[withheld]"
MORE: Final = "…"  # in the place of a field: further options have changed
# Options that name a secret of the cluster. Agents refuse a file that has the secret itself there, but it is stored.
SECRET_OPTIONS: Final = frozenset({"secret", "static_password"})
TEXT_BYTES_MAX: Final = 2_000  # of all values of one event
VALUE_BYTES_MAX: Final = 500
FIELD_BYTES_MAX: Final = 40
FIELDS_MAX: Final = 32
ENTRIES_MAX: Final = 20  # of a list, for each of the old and the new value
WHOLE_MAX: Final = 5  # a list with more entries is recorded without those that stay
_REFERENCE: Final = re.compile(r"secret:[a-z0-9][a-z0-9._-]{0,63}")
_PRIVATE: Final = re.compile(r"(?<=://)[^/?#]*(?=@)|(?<=[?#]).+", re.DOTALL)  # a URL's password, query and fragment
_WORDS: Final[Mapping[str, Mapping[Any, str]]] = {
    option: {value: word for word, value in words.items()}
    for option, words in (
        ("action", rule_file.ACTIONS),
        ("unenrolled", rule_file.UNENROLLED),
        ("methods", rule_file.METHODS),
    )
}
_IN_CONSOLE: Final = ("application_changed", "application_removed")
_UNITS_MS: Final = {"d": 86_400_000, "h": 3_600_000, "min": 60_000, "ms": 1}
_rule: Final = msgspec.msgpack.Decoder(tuple[int, Rule])
_decode_drill: Final = msgspec.msgpack.Decoder(RecordDrillEvidence).decode

Options = Mapping[str, Any]
EventWithChanges = tuple[int, Event, tuple[Change, ...]]


def with_changes(events: Sequence[Event], pseudonym: Callable[[str], str]) -> list[EventWithChanges]:
    """Return the position of each event in `events`, the event, and its changes.

    The state can't read the site file, so a new one is followed by a further event for each application that differs.
    If the same request has already had an event for that application, as in the console, that one gets the changes.
    """
    expanded: list[EventWithChanges] = []
    for position, event in enumerate(events):
        expanded.append((position, event, ()))
        if not isinstance(event, ValuesEvent):
            continue
        try:
            if event.kind == "site_changed":
                _add_applications(expanded, position, event)
            elif event.kind == "drill_finished":
                _set_changes(expanded, -1, _list_drill_values(_decode_drill(event.after)))
            else:
                old = _decode_options(event, event.before, pseudonym)
                new = _decode_options(event, event.after, pseudonym)
                expanded[-1] = position, event, _compare_options(old, new)
        except Exception:  # noqa: BLE001 - every node would stop at this entry, and again after each restart
            _set_changes(expanded, -1, (Change(MORE, omitted=1),))
    return expanded


def _set_changes(expanded: list[EventWithChanges], place: int, changes: tuple[Change, ...]) -> None:
    position, event, _ = expanded[place]
    expanded[place] = position, event, changes


def _add_applications(expanded: list[EventWithChanges], position: int, event: ValuesEvent) -> None:
    """Record the changes of each application that differs between the event's old and new site file."""
    earlier = {}  # where in `expanded` this request already has an event, by application
    for place, (_, other, _) in enumerate(expanded):
        if other.kind in _IN_CONSOLE and (other.client, other.request_id) == (event.client, event.request_id):
            earlier[getattr(other, "subject", "")] = place
    if not is_readable(event.after):  # Stored by 0.11.0; no machine has taken that file
        return
    old = applications_in(event.before) if is_readable(event.before) else {}  # then all applications are named
    new = applications_in(event.after)
    for name in sorted(old.keys() | new.keys())[: 2 * APPLICATIONS_MAX]:
        changes = _compare_options(old.get(name, {}), new.get(name, {}))
        if name in earlier:
            _set_changes(expanded, earlier[name], changes)
        elif changes:
            kind = "application_applied" if name in new else "application_dropped"
            expanded.append((position, replace(event, kind=kind, subject=_cut(name, VALUE_BYTES_MAX)), changes))


def _list_drill_values(drill: RecordDrillEvidence) -> tuple[Change, ...]:
    """Return what a drill has tested, as new values. Those that it has not found out are left out."""
    values = asdict(drill.evidence) | {"offsite_url": drill.offsite_url, "recovery_ms": drill.recovery_ms}
    counts = ("users", "tokens", "applications") if drill.evidence.cluster_id else ()
    return tuple(
        Change(field, new=(_cut(_format_value(field, value), VALUE_BYTES_MAX),))
        for field, value in values.items()
        if value or field in counts
    )


def _decode_options(event: ValuesEvent, data: bytes, pseudonym: Callable[[str], str]) -> Options:
    """Decode the old or new data of an event about a setting or a rule."""
    if event.kind == "settings_changed":
        return {event.subject.partition("=")[0]: data.decode()}
    if not data:
        return {}
    position, rule = _rule.decode(data)
    is_placed = event.kind != "rule_changed" or "order" in event.subject.split(", ")
    options = _rule_options(rule, pseudonym) | ({"order": position} if is_placed else {})
    if event.kind == "rule_changed":
        return options
    defaults = _rule_options(Rule(rule.name, continues=rule.continues), pseudonym) | {"continue": False}
    return {option: value for option, value in options.items() if option == "action" or value != defaults.get(option)}


def _rule_options(rule: Rule, pseudonym: Callable[[str], str]) -> dict[str, Any]:
    """A rule in the words of the rule file."""
    unit = next(unit for unit, size in _UNITS_MS.items() if rule.remember_ms % size == 0)
    never = rule_file.NEVER if REMEMBER in rule.stated else ""
    return options_of(rule) | {
        USERS_FIELD: [_hide_user(user, pseudonym) for user in rule.users],
        "networks": [str(ip_network(each, strict=False)) for each in rule.networks],
        "until": _last_day(rule.until_ms) if rule.until_ms else "",
        "action": _WORDS["action"][rule.action],
        "methods": [_WORDS["methods"].get(each, each.name) for each in rule.methods],
        "remember": f"{rule.remember_ms // _UNITS_MS[unit]} {unit}" if rule.remember_ms else never,
        "unenrolled": _WORDS["unenrolled"][rule.unenrolled] if rule.states(UNENROLLED) else "",
        "schedule": rule_file.schedule_text(rule.schedule) if rule.schedule else "",
    }


def _hide_user(user: str, pseudonym: Callable[[str], str]) -> str:
    """Replace a rule's user by a pseudonym, keeping the mark of a deleted user."""
    prefix = DELETED if user.startswith(DELETED) else ""
    return prefix + PSEUDONYM_MARK + pseudonym(user.removeprefix(DELETED))


def _last_day(until_ms: int) -> str:
    try:
        return str(rule_file.last_day(until_ms))
    except ValueError, OverflowError:
        return str(until_ms)


def _compare_options(old: Options, new: Options) -> tuple[Change, ...]:
    """List the options that differ. Each gets an equal share of the space, so that a long one can't hide another."""
    fields = [each for each in {**new, **old} if repr(_sort_tables(old.get(each))) != repr(_sort_tables(new.get(each)))]
    share = TEXT_BYTES_MAX // (2 * min(len(fields), FIELDS_MAX) or 1)
    listed = fields if len(fields) <= FIELDS_MAX else fields[: FIELDS_MAX - 1]
    changes = tuple(_compare_values(each, old.get(each), new.get(each), share) for each in listed)
    return changes if listed == fields else (*changes, Change(MORE, omitted=len(fields) - len(listed)))


def _sort_tables(value: object) -> object:
    """Return the value with all its tables sorted, since the order of their keys means nothing."""
    return sorted((key, _sort_tables(each)) for key, each in value.items()) if isinstance(value, dict) else value


def _compare_values(field: str, old: object, new: object, share_bytes: int) -> Change:
    before = _list_entries(field, old)
    after = _list_entries(field, new)
    omits_staying = max(len(before), len(after)) > WHOLE_MAX or isinstance(new, dict)
    staying = before.keys() & after.keys() if omits_staying else set()
    all_removed = [text for key, text in before.items() if key not in staying]
    all_added = [text for key, text in after.items() if key not in staying]
    removed = _take_fitting_texts(all_removed, share_bytes)
    added = _take_fitting_texts(all_added, share_bytes)
    omitted = len(all_removed) + len(all_added) - len(removed) - len(added)
    return Change(_cut(field, FIELD_BYTES_MAX), removed, added, len(staying), omitted)


def _list_entries(field: str, value: object) -> dict[str, str]:
    """The entries of a value as they are compared, each with the text that is recorded.

    A table has free-form values, such as RADIUS attributes, which may be passwords. Only its keys are recorded.
    """
    if isinstance(value, dict):
        return {repr((key, _sort_tables(each))): f"{key} = {WITHHELD}" for key, each in value.items()}
    if isinstance(value, list | tuple):
        return {repr(entry): _format_value(field, entry) for entry in value}
    if value in (None, ""):
        return {}
    return {repr(value): _format_value(field, value)}


def _format_value(field: str, value: object) -> str:
    if isinstance(value, dict | list) or (field in SECRET_OPTIONS and not _REFERENCE.fullmatch(str(value))):
        return WITHHELD
    text = str(value).lower() if isinstance(value, bool) else str(value)
    return _PRIVATE.sub(WITHHELD, text) if "://" in text else text


def _take_fitting_texts(texts: Sequence[str], room_bytes: int) -> tuple[str, ...]:
    """The first texts that fit. The very first is shortened if necessary."""
    fitting: list[str] = []
    for text in texts[:ENTRIES_MAX]:
        cut = _cut(text, VALUE_BYTES_MAX if fitting else min(VALUE_BYTES_MAX, room_bytes))
        room_bytes -= len(cut.encode())
        if room_bytes < 0:
            break
        fitting.append(cut)
    return tuple(fitting)


def _cut(text: str, bytes_max: int) -> str:
    data = re.sub(r"[\x00-\x1f\x7f-\x9f]", "?", text).encode(errors="replace")
    return data.decode() if len(data) <= bytes_max else data[: bytes_max - 3].decode(errors="ignore") + "…"
