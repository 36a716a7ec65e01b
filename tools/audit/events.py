"""`watchword events …`: the commands that read, import and verify the audit trail, and their output."""

import re
import shlex
import sys
import textwrap
from datetime import UTC, datetime
from enum import StrEnum
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, NamedTuple

import typer

from tools.kek_source import KekOption
from tools.output import ExitCode, is_terminal, json_text, terminal_width
from tools.restore.commands import RecoveryKeyFilesOption, StoredBeforeOption
from tools.session import Command, EndpointOption, Session, command, group
from tools.short_names import NOT_LOOKED_UP, complete_names
from tools.times import moment_ms
from watchword.errors import FailedPrecondition, InvalidArgument, NoQuorum, NotFound, one_line
from watchword.paths import is_dir

if TYPE_CHECKING:
    from tools.cluster.history import Found, Read
    from tools.restore.restore_keys import RestoreKeys
    from watchword.event_follower import EventPosition
    from watchword.internal_client import InternalClient
    from watchword.v1 import events_pb2

LINES = 20
LIMIT = 100
LIMIT_MAX = 10_000
COLUMNS = ("TIME", "INDEX", "KIND", "DECISION", "REASON", "USER", "SUBJECT", "TOKEN", "BY", "APPLICATION", "ADDRESS")
SHORT = ("TIME", "EVENT", "USER", "DETAILS", "SOURCE")
LONG_ID = re.compile(r"\b([0-9a-f]{8})[0-9a-f]{16,}\b")
SEVERAL_SERVICES = re.compile(r"\bservice/(\w+\+)[\w+]+")
CHAIN = re.compile(r"[0-9a-fA-F]{64}")
WIDE = 160  # the terminal width at which all columns usually fit
BACKUP_OPTIONS = {
    "To search the backups": "--backups --kit --kek --from-incarnation --stored-before --recovery-key-files"
}
TRY_BACKUPS = (
    "The backups may have them: repeat this search with `--backups FOLDER`, or with `--kit FILE` if they are off-site."
)

trail = group("events", "Read and verify the audit trail of sign-ins and changes.")


class DecisionName(StrEnum):
    ACCEPT = "ACCEPT"
    REJECT = "REJECT"


UserOption = Annotated[
    str,
    typer.Option(
        "--user",
        metavar="USER",
        help="Show only this user's events: a user name, display name or email address.",
        show_default=False,
    ),
]
KindOption = Annotated[
    list[str] | None, typer.Option("--kind", metavar="KIND", help="Such as verify or user_added. May be repeated.")
]
DecisionOption = Annotated[DecisionName | None, typer.Option(show_default=False, help="The result of the sign-in.")]
AddressOption = Annotated[str, typer.Option(metavar="IP", help="The IP address or network that a sign-in came from.")]
SinceOption = Annotated[
    str, typer.Option(metavar="TIME", help="The start time: 2026-11-24T08:00Z, or 1h for an hour ago.")
]
LimitOption = Annotated[int, typer.Option(metavar="N", min=1, max=LIMIT_MAX, help="The maximum number of events.")]
TraceOption = Annotated[
    bool,
    typer.Option(
        "--trace",
        help="With --client: also show the events of the credentials and staff that it created, and so on, and the"
        " sign-ins with the devices and codes that any of them supplied.",
    ),
]
BackupsOption = Annotated[
    Path | None,
    typer.Option(
        metavar="FOLDER",
        readable=False,  # root may have to read it as its owner
        help="Search this backup folder instead of the nodes. The default key is this machine's.",
        show_default=False,
    ),
]
KitOption = Annotated[
    Path | None,
    typer.Option(
        metavar="FILE",
        help="The recovery kit. Without --backups, its off-site copies are searched.",
        show_default=False,
    ),
]
IncarnationOption = Annotated[str, typer.Option(metavar="ID", help="Search only this history.", show_default=False)]


class _Search(Command):
    option_groups = BACKUP_OPTIONS


def register(app: typer.Typer) -> None:
    app.add_typer(trail)


@command(trail, "tail", short_names="accept")
async def tail(
    session: Session,
    lines: Annotated[
        int, typer.Option("--lines", "-n", metavar="N", min=0, max=LIMIT_MAX, help="The number of events to show.")
    ] = LINES,
    follow: Annotated[
        bool, typer.Option("--follow", "-f", help="Print new events as they occur, until Ctrl-C.")
    ] = False,
    endpoint: EndpointOption = None,
) -> ExitCode:
    """Show the most recent events, one per line.

    The audit trail stores pseudonyms instead of user names. Existing users are shown by name, as are users deleted
    within the last former_names_days days. All others are shown as ~ followed by the start of the pseudonym.

    With --json: one object per line, as described in docs/command-line.md
    """
    from tools.cluster.history import merge_periods, missing_line
    from watchword.event_follower import EventPosition
    from watchword.v1 import events_pb2

    # Even if no past event is shown, the latest one says where the new ones begin.
    request = events_pb2.ReadEventsRequest(limit=max(lines, 1), whole_history=True)
    position = EventPosition(0)
    async with session.client(endpoint=endpoint) as client:
        async for response in client.read_events(request):
            if response.events:
                position = EventPosition.from_event(response.events[-1])
            if lines:
                for period in merge_periods((each.since_ms, each.until_ms) for each in response.missing.periods):
                    session.output.note(missing_line(period))
                for document in (*map(gap_document, response.gaps), *map(build_event_document, response.events)):
                    _print_line(session, document)
        if follow:
            await _follow(session, client, position)
    return ExitCode.OK


async def _follow(session: Session, client: InternalClient, position: EventPosition) -> None:
    """Print the events after a position, from any node that is current. Without a quorum, wait for one."""
    from watchword.event_follower import EventFollower
    from watchword.v1.events_pb2 import EventGap

    follower = EventFollower(client, position)
    noted_at = None
    while True:
        try:
            async for record in follower.events():
                document = gap_document(record) if isinstance(record, EventGap) else build_event_document(record)
                _print_line(session, document)
        except NoQuorum as error:
            if noted_at != follower.position:
                noted_at = follower.position
                session.output.note(f"waiting for new events: {error.message}")
        else:
            return


def _print_line(session: Session, document: dict[str, Any]) -> None:
    print(json_text(document, sys.stdout) if session.output.as_json else line_of(document), flush=True)


@command(trail, "search", has_table=True, short_names="never", cls=_Search)
def search(
    session: Session,
    user: UserOption = "",
    pseudonym: Annotated[str, typer.Option(metavar="HEX", help="Show only events with this pseudonym.")] = "",
    kind: KindOption = None,
    decision: DecisionOption = None,
    reason: Annotated[str, typer.Option(metavar="REASON", help="Why a sign-in was rejected: WRONG, LOCKED, …")] = "",
    token: Annotated[str, typer.Option(metavar="TOKEN_ID", help="The token that was used or changed.")] = "",
    client: Annotated[str, typer.Option(metavar="NAME", help="The caller: a client, key/NAME or person/USER.")] = "",
    trace: TraceOption = False,
    application: Annotated[str, typer.Option(metavar="TEXT", help="The application that a sign-in was for.")] = "",
    address: AddressOption = "",
    request_id: Annotated[str, typer.Option(metavar="ID", help="The request ID.")] = "",
    subject: Annotated[str, typer.Option(metavar="TEXT", help="The setting, client or member that was changed.")] = "",
    since: SinceOption = "",
    until: Annotated[str, typer.Option(metavar="TIME", help="The end time (exclusive), in the same format.")] = "",
    limit: LimitOption = LIMIT,
    endpoint: EndpointOption = None,
    backups: BackupsOption = None,
    kit: KitOption = None,
    kek: KekOption = None,
    from_incarnation: IncarnationOption = "",
    stored_before: StoredBeforeOption = None,
    recovery_key_files: RecoveryKeyFilesOption = None,
) -> ExitCode:
    """Search the audit trail.

    Shows the most recent events that match all options, oldest first. Times without a time zone are in UTC. The search
    reaches across restores and failovers. If one node lacks a period, the others are asked too, unless you give
    --endpoint. A period that all of them lack is reported. A search of the backups needs no cluster.

    If nothing is found because --user or --address names nothing that is known, a warning says so. A deleted user is
    found only by the user name.

    With --json: {"events": [EVENT], "gaps": [GAP]} and any "warnings" and "missing": [{"since_ms", "until_ms"}];
    docs/command-line.md describes the first two

    For example: watchword events search --user alice --since 1h
    """
    from watchword.v1 import authentication_pb2, events_pb2

    request = events_pb2.ReadEventsRequest(
        limit=limit,
        user_id=user,
        pseudonym=pseudonym.removeprefix("~").lower(),
        kinds=kind or [],
        decision=authentication_pb2.Decision.Value(f"DECISION_{decision.value if decision else 'UNSPECIFIED'}"),
        reason=parse_reason(reason),
        token_id=token,
        client=client,
        application=application,
        address=address,
        by_request_id=request_id,
        subject=recorded_subject(subject),
        since_ms=moment_ms("since", since),
        until_ms=moment_ms("until", until),
        whole_history=True,
    )
    copies = _Copies(backups, kit, kek, from_incarnation, stored_before or "", recovery_key_files or "")
    if trace and not client:
        return session.output.wrong_use("--trace follows one credential", "add --client NAME")
    if conflict := copies.conflict(endpoint):
        return session.output.wrong_use(*conflict)
    return (
        _search_in_backups(session, request, copies, trace)
        if backups or kit
        else _live(session, request, endpoint, trace)
    )


class _Copies(NamedTuple):
    """The options that select backups."""

    folder: Path | None
    kit: Path | None
    keks: list[Path] | None
    incarnation: str
    stored_before: str
    recovery_key_files: str

    def conflict(self, endpoint: str | None) -> tuple[str, str] | None:
        """What is wrong with the combination of options, and what to do."""
        if any(self) and not (self.folder or self.kit):
            return "an option for backups is given, but no backups", "add --backups FOLDER or --kit FILE"
        if any(self) and endpoint:
            return "a search of the backups asks no node", "leave out --endpoint"
        if self.kit and self.keks:
            return "--kit has the keys", "leave out --kek"
        if self.folder and self.stored_before:
            return "an option for off-site copies is given with --backups", "leave out one of them"
        return None

    def keys(self, session: Session) -> RestoreKeys:
        from tools.install import kits
        from tools.restore import restore_keys

        return (
            restore_keys.keys_from_kit(kits.read(self.kit, session.output))
            if self.kit
            else restore_keys.keys_for_command(session, self.keks)
        )


def _search_in_backups(
    session: Session, request: events_pb2.ReadEventsRequest, copies: _Copies, trace: bool
) -> ExitCode:
    from cluster.node.errors import NodeError
    from cluster.node.histories.choosing import HistorySelector
    from datastore.errors import DatastoreError
    from tools.audit import from_backups
    from tools.nodes.errors import print_node_error
    from tools.restore.offsite_fetcher import RecoveryTarget
    from tools.restore.request import RestoreRequest

    wanted = RecoveryTarget(
        stored_before_ms=moment_ms("stored-before", copies.stored_before, zone=True) or None,
        choice=HistorySelector(copies.incarnation),
        recovery_key_files=copies.recovery_key_files,
    )
    try:
        backups = RestoreRequest(copies.folder, copies.keys(session), wanted)
        found = from_backups.search(backups, request, session.output, trace=trace)
    except (NodeError, DatastoreError) as error:
        return ExitCode(print_node_error(error, session.output, ExitCode.REJECTED))
    print_found(session, found, request.address)
    return ExitCode.OK


def _live(session: Session, request: events_pb2.ReadEventsRequest, endpoint: str | None, trace: bool) -> ExitCode:
    import asyncio

    from tools.cluster import history

    read: Read = history.read_from_node if endpoint else partial(history.read_from_site, session)
    if trace:
        from tools.audit.selection import trace_client

        read = partial(trace_client, read)

    async def ask() -> Found:
        async with session.client(endpoint=endpoint) as client:
            return await search_with_warnings(client, request, read)

    if names := complete_names([request.user_id], "accept", session.client, session.output):
        request.user_id = names[0]
    print_found(session, asyncio.run(ask()), request.address, TRY_BACKUPS)
    if names is None:
        print(NOT_LOOKED_UP, file=sys.stderr)
    return ExitCode.OK


def print_found(session: Session, found: Found, address: str, if_missing: str = "") -> None:
    from tools.cluster.history import missing_document, missing_line
    from watchword import addresses

    warnings = found.warnings
    if address and not found.events and not addresses.is_address_or_network(address):
        warnings = ["--address is neither an IP address nor a network such as 192.0.2.0/24", *warnings]
    events = [build_event_document(each) for each in found.events]
    gaps = [gap_document(each) for each in found.gaps]
    if session.output.as_json:
        more = {"warnings": warnings, "missing": [*map(missing_document, found.missing or ())]}
        session.output.answer({"events": events, "gaps": gaps} | {name: each for name, each in more.items() if each})
        return
    if is_terminal() and not session.output.wide and terminal_width(sys.stdout) < WIDE:
        _print_narrow(session, [short_row(document) for document in events])
    else:
        session.output.table(COLUMNS, [event_row(document) for document in events], empty="no events")
    lacking = map(line_of, gaps) if found.missing is None else map(missing_line, found.missing)
    advice = [if_missing] if found.missing and if_missing else []
    sys.stdout.flush()
    for line in (*lacking, *advice, *(f"warning: {each}" for each in warnings)):
        session.output.note(line)


def _print_narrow(session: Session, rows: list[tuple[str, ...]]) -> None:
    """Print a table, or a paragraph for each event if the table could fit only by splitting words."""
    from tools.table import has_room_for_words

    width = terminal_width(sys.stdout)
    if not rows or has_room_for_words(SHORT, rows, width):
        session.output.table(SHORT, rows, empty="no events", keeps_words=True)
        return
    wrapper = textwrap.TextWrapper(width, subsequent_indent="    ", break_long_words=False, break_on_hyphens=False)
    for *cells, source in rows:
        print(wrapper.fill("  ".join(map(one_line, filter(None, (*cells, source and f"({source})"))))))


async def search_with_warnings(client: InternalClient, request: events_pb2.ReadEventsRequest, read: Read) -> Found:
    """Search the nodes' trails, and add warnings if nothing is found.

    The texts are first taken as they are: the trail also has names that no user has, and addresses of other forms.
    """
    from watchword.user_search import user_meant

    found = await read(client, request)
    warnings = []
    if found.events:
        return found
    if request.user_id and not request.pseudonym:
        meant = await user_meant(client, request.user_id)
        name = request.user_id
        advice = f"find the user name with: watchword user list --search {shlex.quote(name)}"
        if meant.is_ambiguous:
            raise NotFound(f"several users are called {name}", advice=advice, reason="AMBIGUOUS_USER")
        if not meant.user_id:
            warnings.append(f"no user has the name or email address {name}; {advice}")
        elif meant.candidates:
            request.user_id = meant.user_id
            found = await read(client, request)
    found.warnings += warnings
    return found


@command(trail, "import")
async def import_(
    session: Session,
    source: Annotated[
        str,
        typer.Argument(
            metavar="SOURCE",
            help="The name of a running node, or the path of a former node's directory, such as ./node.",
            show_default=False,
        ),
    ],
    directory: Annotated[
        Path | None,
        typer.Option(
            "--dir", metavar="NODE_DIR", help="The node that gets it. Default: this machine's.", show_default=False
        ),
    ] = None,
) -> ExitCode:
    """Copy another node's audit trail to this machine.

    A node lacks the events from before it joined. So before you remove the last node that has them, run this as root on
    a machine that stays. Searches and the console read the copy at once. A repeat adds only what is new.

    With --json: {"files", "added", "warnings"}

    For example: watchword events import vpn-1
    """
    from agent.machine.host import this_host
    from datastore.errors import DatastoreError
    from tools.audit.importing import import_trails

    try:
        done = await import_trails(session, source, directory or this_host().node)
    except (OSError, DatastoreError) as error:
        advice = "correct that, and run the command again as root"
        raise FailedPrecondition(f"the audit trail was not copied completely: {error}", advice=advice) from error
    warnings = [*dict.fromkeys(done.warnings)]
    line = f"This node now has the audit trail of {source} (files: {done.files:,}, new or longer: {done.added:,})."
    session.output.answer({"files": done.files, "added": done.added, "warnings": warnings}, line)
    for warning in warnings:
        session.output.note(f"warning: {warning}")
    return ExitCode.OK


@command(trail, "verify")
def verify(
    session: Session,
    paths: Annotated[
        list[Path], typer.Argument(metavar="FILE…", help="Audit trail files or directories.", show_default=False)
    ],
    chains: Annotated[
        list[str] | None,
        typer.Option(
            "--chain", metavar="HEX", help="A chain value that the audit trail must contain. May be repeated."
        ),
    ] = None,
) -> ExitCode:
    """Check that audit trail files have not been modified.

    No node or key is needed. Each line contains a checksum of the previous line, and each file one of the previous
    file, which reveals modified lines and missing files. To detect a truncated audit trail, or one rewritten with new
    checksums, add --chain with a value that was stored elsewhere.

    Exit codes: 1 if anything was modified or is missing.

    With --json: {"intact", "files", "lines", "first_file", "last_index", "findings": [{"file", "line", "what"}]}
    """
    from cluster.node.events import verification

    if not all(CHAIN.fullmatch(chain) for chain in chains or ()):
        raise InvalidArgument(
            "--chain must be 64 hexadecimal digits", field="--chain", advice="copy the field `chain` of an event"
        )
    expected = [bytes.fromhex(chain) for chain in chains or ()]
    try:
        files = verification.files_of(paths)
        result = verification.verify(files, whole=any(is_dir(path) for path in paths), chains=expected)
    except OSError as error:
        raise InvalidArgument(
            f"{error.filename} cannot be read: {error.strerror}", field="FILE", advice="run this as the node's user"
        ) from error
    if not files:
        raise InvalidArgument(
            "there are no files of an audit trail", field="FILE", advice="name a node's events directory"
        )
    document = {
        "intact": result.intact,
        "files": result.files,
        "lines": result.lines,
        "first_file": result.first_file,
        "last_index": result.last_index,
        "findings": [{"file": each.file, "line": each.line, "what": each.what} for each in result.findings],
    }
    lines = [
        f"{each.file}, line {each.line} {each.what}" if each.line else f"{each.file}: {each.what}"
        for each in result.findings
    ]
    if result.intact:
        lines = [f"intact: {result.lines} lines in {result.files} files, up to entry {result.last_index}"]
        if result.first_file > 1:
            lines.append(f"the trail begins with file {result.first_file}: earlier files were not given")
    session.output.answer(document, *lines)
    return ExitCode.OK if result.intact else ExitCode.REJECTED


def gap_document(gap: events_pb2.EventGap) -> dict[str, Any]:
    return {"kind": "gap", "from_index": gap.from_index, "to_index": gap.to_index}


def build_event_document(event: events_pb2.AuditEvent) -> dict[str, Any]:
    from watchword.v1.authentication_pb2 import Decision, Reason
    from watchword.verification import name_of

    return {
        "index": event.index,
        "number": event.number,
        "at_ms": event.at_ms,
        "kind": event.kind,
        "decision": name_of(Decision, event.decision, "DECISION_") if event.decision else None,
        "reason": name_of(Reason, event.reason, "REASON_") if event.reason else None,
        "user_id": event.user_id or None,
        "pseudonym": event.pseudonym or None,
        "subject": subject_of(event.kind, event.subject) or None,
        "token_id": event.token_id or None,
        "client": event.client or None,
        "application": event.application or None,
        "request_id": event.request_id or None,
        "address": event.address or None,
        "changed": list(event.changed),
        "changes": [change_of(event.kind, each) for each in event.changes],
        "by_user": event.by_user,
        "rule": event.rule or None,
        "revision": event.revision or None,
        "count": event.count or None,
        "node": event.node or None,
        "chain": event.chain or None,
    }


def change_of(kind: str, change: events_pb2.ValueChange) -> dict[str, Any]:
    old, new = (
        [subject_of(kind, f"{change.field}={text}").partition("=")[2] for text in side]
        if kind == "settings_changed"
        else [*side]
        for side in (change.old, change.new)
    )
    return {"field": change.field, "old": old, "new": new, "unchanged": change.unchanged, "omitted": change.omitted}


def change_text(change: dict[str, Any]) -> str:
    old, new = (", ".join(change[side]) or "none" for side in ("old", "new"))
    counts = [f"{change[name]:,} {name}" for name in ("unchanged", "omitted") if change[name]]
    return f"{change['field']}: {old} -> {new}" + (f" ({', '.join(counts)})" if counts else "")


def subject_of(kind: str, subject: str) -> str:
    """The subject with a setting's value as `settings show` prints it, and not as the number in the trail."""
    from tools.cluster.settings import as_text, to_json_value
    from watchword.v1.settings_pb2 import Settings

    name, _, value = subject.partition("=")
    field = Settings.DESCRIPTOR.fields_by_name.get(name)
    if kind != "settings_changed" or field is None or not value.isdecimal():
        return subject
    known = field.enum_type is None or int(value) + 1 in field.enum_type.values_by_number
    return f"{name}={as_text(to_json_value(field, int(value) + (field.enum_type is not None)))}" if known else subject


def recorded_subject(text: str) -> str:
    """Convert a subject such as `oath_pin=required` to its recorded numeric form. Other values are unchanged."""
    from tools.cluster.settings import parse_value
    from watchword.v1.settings_pb2 import Settings

    name, _, value = text.partition("=")
    field = Settings.DESCRIPTOR.fields_by_name.get(name)
    if field is None or not value:
        return text
    try:
        return f"{name}={int(parse_value(field, value)) - (field.enum_type is not None)}"
    except ValueError:
        return text


def event_row(document: dict[str, Any]) -> tuple[str, ...]:
    whom = document["user_id"] or (f"~{document['pseudonym'][:12]}" if document["pseudonym"] else "")
    client = "the user" if document["by_user"] else (document["client"] or "").removeprefix("client/")
    rule = f'rule "{document["rule"]}" (revision {document["revision"]})' if document["rule"] else ""
    changes = "; ".join(map(change_text, document["changes"]))
    if document["kind"] == "drill_finished":  # its values replace nothing, and `report drills` shows them
        changes = ""
    # The changes of a rule or a setting include what its subject says.
    subject = document["subject"] if not changes or document["kind"].startswith("application_") else ""
    count = f"({document['count']:,} times)" if (document["count"] or 0) > 1 else ""
    return (
        f"{datetime.fromtimestamp(document['at_ms'] / 1000, UTC):%Y-%m-%d %H:%M:%S}Z",
        str(document["index"]),
        document["kind"],
        document["decision"] or "",
        document["reason"] or "",
        whom,
        " ".join(filter(None, (subject or ",".join(document["changed"]), rule, changes, count))),
        document["token_id"] or "",
        client,
        document["application"] or "",
        document["address"] or "",
    )


def short_row(document: dict[str, Any]) -> tuple[str, ...]:
    """Format an event for 80 columns: kind and reason are merged, the IP address replaces the subject, IDs are cut.

    The source of a sign-in is its application, and that of a change is its client.
    """
    time, _, kind, decision, reason, whom, subject, _, client, application, address = event_row(document)
    details = subject if document["changes"] else address or subject
    source = application if decision and application else SEVERAL_SERVICES.sub(r"\1…", client)
    return time, f"{kind} {reason}".rstrip(), whom, *(LONG_ID.sub(r"\1…", each) for each in (details, source))


def line_of(document: dict[str, Any]) -> str:
    """An event or a gap as a line of text."""
    if document["kind"] == "gap":
        return f"this node's trail has a gap: log entries {document['from_index']} to {document['to_index']}"
    time, index, *cells, token, client, application, address = event_row(document)
    parts = [time, index, *(cell for cell in cells if cell)]
    for name, cell in (("token", token), ("by", client), ("for", application), ("from", address)):
        if cell:
            parts += [name, cell]
    return one_line(" ".join(parts))


def parse_reason(name: str) -> Any:
    from watchword.v1.authentication_pb2 import Reason

    if not name:
        return Reason.Value("REASON_UNSPECIFIED")
    known = [each.removeprefix("REASON_") for each in Reason.keys() if each != "REASON_UNSPECIFIED"]  # noqa: SIM118
    if name.upper() not in known:
        raise InvalidArgument("there is no such reason", field="reason", advice=f"one of {', '.join(known)}")
    return Reason.Value(f"REASON_{name.upper()}")
