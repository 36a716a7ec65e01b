"""The output of `watchword break-in`: the report, its lists, and the plan of a replacement."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any, Final

from tools.output import Output
from tools.times import moment
from watchword.break_in import NOUNS, REVIEWS, listed
from watchword.plurals import counted

if TYPE_CHECKING:
    from watchword.v1.break_in_pb2 import BreakInItem, ExposedOwner, GetBreakInResponse

NAMES_SHOWN: Final = 20
KEPT_KEYS: Final = (
    "Replacing the authority leaves the remaining machines their private keys.",
    "If the thief has a copy of one of them, such as a snapshot, that is not enough:",
    "use `watchword restore --after-break-in` (docs/break-in.md).",
)
FORGED: Final = (
    "An intruder with root can forge the dates of passkeys, apps and roles. Only a restore with --at, to a time before"
    " the break-in, undoes that."
)
BEFORE_CONFIRMING: Final = {
    "staff": "First remove any role or API key that you don't know, with `watchword user role USER none` or"
    " `watchword api-key revoke NAME`.",
    "site": "First read the output of each command, and undo the intruder's changes.",
    "emails": "Setup links will go to these addresses. First correct any that is not the user's own, with"
    " `watchword user set USER --mail ADDRESS`.",
    "phones": "First correct any number that is not the user's own, with `watchword user set USER --phone NUMBER`.",
    "passkeys": f"First delete any that its user doesn't know, with `watchword token delete --final ID`. {FORGED}",
}
# Each signing key and each secret comes with its own command.
_COMMANDS: Final = {
    "key-encryption-key": "watchword key rotate --kek FILE",
    "authority": "watchword authority replace",
    **{each: f"watchword break-in confirm {each}" for each in REVIEWS},
    **dict.fromkeys(("apps", "recovery-codes"), "watchword break-in replace"),
    **{each: f"watchword break-in replace --also {each}" for each in ("hardware", "pins")},
}
CHANGES: Final = {
    "link": "Get a setup link, and keep their devices until it is sent",
    "retired": "Need no link (another method remains, or they can't sign in anyway)",
    "without-method": "Get no link, and CAN'T SIGN IN until you give them a method",
}
_UNREACHABLE: Final = "Left alone without --also unreachable, because"
_LEFT_ALONE: Final = {
    "waiting": "Still waiting for their email (see `watchword mail status`)",
    "staff": "Left alone without --also staff",
    "possible-member": "Left alone, because their membership is uncertain",
    "no-email": f"{_UNREACHABLE} they have no email address",
    "unreviewed-email": f"{_UNREACHABLE} their email address awaits its review",
    "email-failed": f"{_UNREACHABLE} their email could not be delivered",
    "no-links": f"{_UNREACHABLE} links need [mail], [portal] and the setting self_enrolment",
    "blocked": f"{_UNREACHABLE} they are blocked",
}


def _steps(found: GetBreakInResponse) -> Iterator[tuple[str, list[str]]]:
    """The heading and the commands of each list that has items."""
    for kind in NOUNS:
        if items := [each for each in found.items if each.kind == kind]:
            heading = f"{'Review' if kind in REVIEWS else 'Replace'} {listed({kind: len(items)})} [{kind}]"
            own = (f"watchword token delete --final {each.name}" if each.user_id else each.detail for each in items)
            yield heading, [_COMMANDS[kind]] if kind in _COMMANDS else [*own]


def _next_command(found: GetBreakInResponse) -> str | None:
    return next((commands[0] for _, commands in _steps(found)), None)


def next_lines(found: GetBreakInResponse) -> list[str]:
    kept = KEPT_KEYS if found.keys_ms != found.recorded_ms else ()  # a restore records both at once
    return ["Next, run:", f"  {command}"] if (command := _next_command(found)) else ["Nothing is left to do.", *kept]


def report_lines(found: GetBreakInResponse) -> list[str]:
    if not found.recorded_ms:
        return ["No break-in is on record."]
    began = moment(found.began_ms) or "unknown (set it with `watchword break-in began TIME`)"
    lines = [f"Break-in recorded: {moment(found.recorded_ms)}", f"Began: {began}", ""]
    for number, (heading, commands) in enumerate(_steps(found), 1):
        lines += [f"{number}. {heading}", *(f"     {each}" for each in commands[:NAMES_SHOWN])]
        if len(commands) > NAMES_SHOWN:
            lines.append(f"     and {len(commands) - NAMES_SHOWN:,} more")
    if found.items:
        lines += ["", "`watchword break-in status LIST` shows the items of a list in brackets."]
    if not found.keys_ms:
        lines.append("Replace the keys first, in this order. docs/break-in.md has the steps.")
        lines.append("Store the new key-encryption key away from the machines before you rotate.")
    if any(each.detail.startswith("watchword secret rotate watchword.") for each in found.items):
        lines.append("Rotate Watchword's own keys twice, because the previous value stays valid.")
    return [*lines, FORGED, "", *next_lines(found)]


def item_document(item: BreakInItem) -> dict[str, Any]:
    fields = ("user_id", "name", "detail", "added_ms")
    return {"list": item.kind} | {name: getattr(item, name) or None for name in fields}


def build_break_in_document(found: GetBreakInResponse, items: Sequence[BreakInItem]) -> dict[str, Any]:
    times = {name: getattr(found, name) or None for name in ("recorded_ms", "began_ms", "keys_ms")}
    return times | {"next": _next_command(found), "items": [*map(item_document, items)]}


def print_items(output: Output, items: Sequence[BreakInItem]) -> None:
    """Email addresses in the rarest domains come last, so that they stay on the screen. Empty columns are left out."""

    def domain(item: BreakInItem) -> str:
        return item.name.rpartition("@")[2].lower() if item.kind == "emails" else ""

    domains = Counter(map(domain, items))
    ordered = sorted(items, key=lambda each: (-domains[domain(each)], each.detail.startswith("overrides")))
    rows = [(each.user_id, each.name, moment(each.added_ms), each.detail) for each in ordered]
    used = [place for place in range(4) if place == 1 or any(row[place] for row in rows)]
    columns = [("USER", "ITEM", "ADDED", "DETAIL")[place] for place in used]
    output.table(columns, [[row[place] for place in used] for row in rows], columns, empty="Nothing is left there.")


def plan_document(plan: Sequence[ExposedOwner], *, replaced: bool) -> dict[str, Any]:
    users = [
        {name: getattr(each, name) for name in ("user_id", "deleted", "outcome", "loses_mailbox")}
        | {name: [*getattr(each, name)] for name in ("covered", "kept", "applications")}
        for each in plan
    ]
    return {"replaced": replaced, "users": users}


def _list_ids(owners: Sequence[ExposedOwner]) -> str:
    names = [(each.user_id or "an unassigned token") + (" (deleted)" if each.deleted else "") for each in owners]
    if len(names) <= NAMES_SHOWN:
        return ", ".join(names)
    return f"{', '.join(names[:3])} and {len(names) - 3:,} more (--json lists all)"


def _list_retired_kinds(owners: Sequence[ExposedOwner], *outcomes: str) -> str:
    return listed(Counter(kind for each in owners if each.outcome in outcomes for kind in each.covered))


def _outcome_lines(owners: Sequence[ExposedOwner], texts: dict[str, str]) -> Iterator[str]:
    for outcome, text in texts.items():
        if alike := [each for each in owners if each.outcome == outcome]:
            yield f"- {text}: {_list_ids(alike)}"


def plan_lines(plan: Sequence[ExposedOwner]) -> Iterator[str]:
    yield f"The plan retires {_list_retired_kinds(plan, *CHANGES) or 'nothing'}."
    yield from _outcome_lines(plan, CHANGES | _LEFT_ALONE)
    for kind, count in Counter(kind for each in plan for kind in each.kept).items():
        owners = _list_ids([each for each in plan if kind in each.kept])
        yield f"- {listed({kind: count})} left alone without --also {kind}: {owners}"
    if not (linked := [each for each in plan if each.outcome == "link"]):
        return
    applications = ", ".join(sorted({name for each in linked for name in each.applications})) or "Watchword"
    yield ""
    yield (
        f"warning: Users can't read their link if their mailbox is behind {applications}. Have them open the mailbox"
        " first, or hand over a link from `watchword user enroll USER --show` afterward."
    )
    if behind := [each for each in linked if each.loses_mailbox]:
        yield f"warning: These users lose their method for Microsoft 365, including its mailboxes: {_list_ids(behind)}"


def result_lines(done: Sequence[ExposedOwner]) -> Iterator[str]:
    if retired := _list_retired_kinds(done, "retired", "without-method"):
        yield f"Retired {retired}."
    if links := sum(each.outcome == "link" for each in done):
        yield f"Queued {counted(links, 'setup link')}. `watchword mail status` shows the progress."
    yield from _outcome_lines(done, _LEFT_ALONE)
    yield "To see what is left, run: watchword break-in status"
