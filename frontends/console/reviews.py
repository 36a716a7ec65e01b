"""Words a dry run in the reader's language: who gains and who loses at each application, and the warnings."""

from collections.abc import AsyncIterator, Hashable, Iterable, Mapping
from datetime import UTC, datetime
from typing import Final, NamedTuple

from starlette.responses import Response, StreamingResponse

from frontends.console.clock import Clock
from frontends.console.pages import Staff
from frontends.web.languages import said, translated
from frontends.web.method_labels import LABELS
from watchword.affected_users import csv_of
from watchword.methods import BYPASS, NAMES
from watchword.rule_calls import ProposedChange, has_gains
from watchword.v1.rules_pb2 import AccessChange, ReplaceRulesResponse, RuleWarning

OTHERS: Final = said("Other applications")
# By the kind of change, and whether it is a gain.
EFFECTS: Final = {
    ("access", True): said("Gain access"),
    ("access", False): said("Lose access"),
    ("method", True): said("Can sign in with a method that wasn’t accepted before"),
    ("method", False): said("Are left without a usable method"),
    ("exemption", True): said("No longer need a second factor"),
    ("exemption", False): said("Now need a second factor"),
    ("enroll", True): said("Can enroll with their password alone"),
    ("enroll", False): said("Can no longer enroll with their password alone"),
    ("remember", True): said("Can have a browser remembered"),
    ("remember", False): said("Can no longer have a browser remembered"),
    ("remember_longer", True): said("Can have a browser remembered for longer"),
    ("weaker_methods", True): said("May use weaker methods"),
    ("connection", False): said("Are disconnected, if still connected"),
    ("option", True): said("An option lets more sign-ins through"),
}
_METHODS: Final = {name: LABELS[method] for method, name in NAMES.items()} | {NAMES[BYPASS]: said("Bypass code")}
_WITHOUT_PASSWORD: Final = said("Watchword no longer checks the password")
_FIRST: Final = ("access", "exemption", "weaker_methods", "option")
UP_TO: Final = said("up to %(number)s")
READING_S: Final = 20.0  # how long a page waits for a directory group that is being read
# By the kind of warning, and its variant.
WARNINGS: Final = {
    ("overruled", ""): said(
        "The rule “%(rule)s” doesn’t deny all of its users, because the rule “%(detail)s” matches first. Users who "
        "keep their access: %(users)s. To deny them, move the rule up."
    ),
    ("overruled", "unconfirmed"): said(
        "The rule “%(rule)s” may not deny all members of its groups, because the rule “%(detail)s” is checked first. "
        "To deny them all, move the rule up."
    ),
    ("preempted", ""): said(
        "The rule “%(rule)s” isn’t reached when the earlier rule “%(detail)s” matches. Users whom both rules cover: "
        "%(users)s. To apply both, edit the earlier rule, and select “Also apply later rules”."
    ),
    ("preempted", "final"): said(
        "The rule “%(rule)s” isn’t reached when the earlier rule “%(detail)s” matches. Users whom both rules cover: "
        "%(users)s."
    ),
    ("preempted", "unenrolled"): said(
        "The rule “%(rule)s” doesn’t decide what happens to users who have not enrolled when the earlier rule "
        "“%(detail)s” matches. Users whom both rules cover: %(users)s."
    ),
    ("preempted", "remember"): said(
        "The rule “%(rule)s” doesn’t decide whether browsers are remembered when the earlier rule “%(detail)s” "
        "matches. Users whom both rules cover: %(users)s."
    ),
    ("still_exempt", "allow"): said(
        "The later rule “%(detail)s” still accepts the password alone from users of “%(rule)s” who have not enrolled. "
        "Users whom both rules cover: %(users)s."
    ),
    ("still_exempt", "enroll"): said(
        "The later rule “%(detail)s” still lets users of “%(rule)s” enroll with their password alone. Users whom both "
        "rules cover: %(users)s."
    ),
    ("still_exempt", "forward"): said(
        "The later rule “%(detail)s” still forwards users of “%(rule)s” who have not enrolled to the other RADIUS "
        "server. Users whom both rules cover: %(users)s."
    ),
    ("still_exempt", "remember"): said(
        "The later rule “%(detail)s” still remembers the browsers of users of “%(rule)s”. Users whom both rules cover: "
        "%(users)s."
    ),
    ("ends_without_method", ""): said(
        "%(application)s: a rule ends after %(day)s. Users who will then have no usable method: %(users)s."
    ),
    ("never_matches", "ended"): said("The rule “%(rule)s” never matches, because its last day has passed."),
    ("never_matches", "covered"): said(
        "The rule “%(rule)s” never matches, because the earlier rule “%(detail)s” covers all of its sign-ins."
    ),
    ("unknown_application", ""): said(
        "The rule “%(rule)s” names the application “%(subject)s”, which isn’t set up, and has had no sign-in for two "
        "days."
    ),
    ("front_ends_rejected", ""): said(
        "Front ends have signed users in as %(detail)s. They will be rejected unless they name a known application. To "
        "keep them, first list these names in a rule."
    ),
    ("front_ends_rejected", "unnamed"): said(
        "Front ends without a display name have signed users in. They will be rejected unless they name a known "
        "application."
    ),
    ("unknown_group", ""): said("The rule “%(rule)s” names the group “%(subject)s”, which doesn’t exist."),
    ("ambiguous_group", ""): said(
        "The rule “%(rule)s” names the group “%(subject)s”, but several groups have this name. Choose one from the "
        "list."
    ),
    ("unknown_user", ""): said(
        "The rule “%(rule)s” names users who don’t exist, at position %(detail)s. It will apply to the first users "
        "who get these names."
    ),
    ("deleted_user", "deny"): said(
        "The rule “%(rule)s” names deleted users, at position %(detail)s, and denies new users with their names. "
        "Remove these entries."
    ),
    ("deleted_user", ""): said(
        "The rule “%(rule)s” names deleted users, at position %(detail)s. Remove these entries."
    ),
    ("renamed_user", ""): said(
        "The rule “%(rule)s” has the former names of renamed or deleted users, at position %(detail)s. It would apply "
        "to the next users with these names."
    ),
    ("no_effect", "own"): said(
        "The rule “%(rule)s” exempts no one in the portal or the console, which always need a second factor."
    ),
    ("no_effect", "entra"): said("The rule “%(rule)s” exempts no one in %(application)s. Use Conditional Access."),
    ("no_effect", "password"): said(
        "The rule “%(rule)s” exempts no one in %(application)s, where Watchword checks no password."
    ),
    ("no_effect", "forward"): said(
        "The rule “%(rule)s” forwards no one from %(application)s, which doesn’t use RADIUS."
    ),
    ("escapes", "outage"): said("During an outage, %(application)s admits users whom a rule denies."),
    ("escapes", ""): said("%(application)s has an exemption of its own, which applies only where no rule matches."),
    ("unknown_address", "deny"): said(
        "%(application)s doesn’t know its users’ IP addresses, so the rule “%(rule)s” denies them in all networks."
    ),
    ("unknown_address", "never"): said(
        "%(application)s doesn’t know its users’ IP addresses, so the rule “%(rule)s” never applies there."
    ),
    ("unknown_address", "all"): said(
        "%(application)s doesn’t know its users’ IP addresses, so they must satisfy both the rule “%(rule)s” and the "
        "rules after it."
    ),
    ("codes_unknown", ""): said(
        "This review assumes that %(application)s takes no codes. If its users type them into OpenVPN’s static "
        "challenge, set that up as the manual’s OpenVPN guide describes."
    ),
    ("ipv6_missing", ""): said(
        "The rule “%(rule)s” covers all of IPv4 and none of IPv6. To cover everyone, remove its networks."
    ),
    ("waits", "dry_run"): said(
        "The directory hasn’t provided the members of these groups yet: %(detail)s. The numbers are upper limits, and "
        "the change takes effect when the groups have been read. Check that the directory connector is running."
    ),
    ("waits", ""): said(
        "The latest rules take effect when the group “%(subject)s” has been synchronized. Check that the directory "
        "connector is running."
    ),
    ("permitted_groups_wait", ""): said(
        "The new permitted groups of %(application)s take effect when they have been read. Check that the directory "
        "connector is running."
    ),
    ("shuts_out", ""): said(
        "The latest rules aren’t in effect, because no operator could sign in to the console with them, or because "
        "their directory was removed."
    ),
    ("ends_soon", ""): said("The rule “%(rule)s” ends after %(day)s."),
    ("group_unreadable", ""): said("Some members of the group “%(subject)s” can’t be read: %(detail)s"),
    ("time_zone_changed", ""): said(
        "The data for the time zone %(subject)s has changed. Update tzdata on all machines, restart them, and save the "
        "rules again."
    ),
}


class Sentence(NamedTuple):
    """`is_english`: the cluster has given a warning that this release has no wording for."""

    text: str
    is_english: bool = False


class Row(NamedTuple):
    change: AccessChange
    effect: str
    day: str  # after which it begins; empty if it begins at once
    methods: list[str]
    applications: list[str]  # their display names


class Review(NamedTuple):
    rows: list[Row]
    omitted: int
    warnings: list[Sentence]
    has_gains: bool


def review_of(checked: ReplaceRulesResponse, labels: Mapping[str, str], clock: Clock) -> Review:
    alike: dict[Hashable, Row] = {}  # a rule for all applications has the same effect in most of them
    for change in checked.review.changes:
        key = (
            change.kind,
            change.gain,
            change.option,
            change.from_ms,
            change.partial,
            change.unconfirmed,
            *change.methods,
        )
        row = alike.setdefault((key, change.users, *change.examples), _row(change, clock))
        row.applications.append(_label(change.application, labels))
    rows = sorted(
        alike.values(), key=lambda row: (not row.change.gain, (*_FIRST, row.change.kind).index(row.change.kind))
    )
    shown = (each for each in checked.warnings if each.kind != "no_usable_method")
    return Review(rows, checked.review.omitted, sentences_of(shown, labels, clock), has_gains(checked))


async def dry_run_change(staff: Staff, change: ProposedChange) -> ReplaceRulesResponse:
    """The dry run of a change, after its new directory groups have been read."""
    return await staff.client.review_change(change, reading_s=READING_S)


async def download(staff: Staff, change: ProposedChange) -> Response:
    """All users whom a change affects. A later error breaks the download off, so that no part looks complete."""
    parts = csv_of(staff.client.list_affected(change))
    first = await anext(parts)

    async def content() -> AsyncIterator[bytes]:
        yield first
        async for part in parts:
            yield part

    headers = {"content-disposition": 'attachment; filename="affected-users.csv"'}
    return StreamingResponse(content(), media_type="text/csv", headers=headers)


def sentences_of(warnings: Iterable[RuleWarning], labels: Mapping[str, str], clock: Clock) -> list[Sentence]:
    found = []
    for warning in warnings:
        wording = WARNINGS.get((warning.kind, warning.variant))
        if wording is None or ("%(detail)s" in wording and not warning.detail):
            found.append(Sentence(warning.text[:1].upper() + warning.text[1:], is_english=True))
            continue
        values = {name: getattr(warning, name) for name in ("rule", "subject", "detail", "users")}
        values |= {"application": _label(warning.subject, labels), "day": _last_day(warning.from_ms, clock)}
        if warning.unconfirmed:
            values["users"] = translated(UP_TO) % {"number": warning.users}
        found.append(Sentence(translated(wording) % values))
    return list(dict.fromkeys(found))


def _row(change: AccessChange, clock: Clock) -> Row:
    effect = EFFECTS.get((change.kind, change.gain), change.kind)
    effect = translated(_WITHOUT_PASSWORD if change.option in {"password", "first_factor"} else effect)
    methods = [translated(_METHODS.get(each, each)) for each in change.methods]
    return Row(change, effect, _last_day(change.from_ms, clock), methods, [])


def _label(key: str, labels: Mapping[str, str]) -> str:
    return labels.get(key, key) or translated(OTHERS)


def _last_day(until_ms: int, clock: Clock) -> str:
    """A rule's last day is one in UTC."""
    return clock.day(datetime.fromtimestamp(until_ms // 1000 - 1, UTC)) if until_ms else ""
