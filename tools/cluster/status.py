"""`watchword status`: the health of the cluster and its nodes."""

import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from enum import IntEnum
from typing import TYPE_CHECKING, Annotated, Any

import typer

from tools.output import ExitCode, is_terminal
from tools.session import Session, command
from tools.times import duration, moment, now_ms
from watchword.errors import CredentialsError, NoConnection, Unavailable, WatchwordError

if TYPE_CHECKING:
    from tools.cluster.view import Answer, ClusterView
    from watchword.v1.site_pb2 import ListMachinesResponse

COLUMNS = (
    "NODE",
    "ROLE",
    "TERM",
    "COMMIT",
    "APPLIED",
    "LAG",
    "DATA FILE",
    "DIGEST",
    "VERSION",
    "COMMANDS",
    "CLOCK",
    "ADDRESS",
)

CORE = ("NODE", "ROLE", "LAG", "DATA FILE", "CLOCK", "VERSION", "ADDRESS")
ARCHIVE_COLUMNS = ("ARCHIVE OF", "ARCHIVED", "BEHIND", "LAST BACKUP", "OF INDEX", "RECOVERY POINT")
# The timeout for nodes that the profile does not name: this machine may be unable to reach them.
FURTHER_S = 2.0
ELECTION_S = 3.0
LEASE_COLUMNS = ("LEASE", "HOLDER", "EPOCH", "UNTIL")


class Verdict(IntEnum):
    """The exit codes of `status --check`."""

    OK = 0
    WARNING = 1
    CRITICAL = 2
    UNKNOWN = 3


def register(app: typer.Typer) -> None:
    command(app, "status", has_table=True)(status)


async def status(
    session: Session,
    check: Annotated[
        bool,
        typer.Option(
            "--check",
            help="For monitoring: print one line, and exit with 0 (OK), 1 (WARNING), 2 (CRITICAL) or 3 (UNKNOWN).",
        ),
    ] = False,
) -> int:
    """Show the health of the cluster and of each node and service.

    LAG is the number of log entries that a node is behind the leader. DATA FILE is the age of its last snapshot. CLOCK
    is its offset from the median clock of a majority of nodes. --wide adds DIGEST: nodes with the same digest at the
    same entry have identical data. RECOVERY POINT is how much data would be lost if all nodes were lost now.

    Exit codes: 3 if the cluster has no quorum. With --check, 2 means that users cannot sign in, and 1 that something
    should be fixed before the next failure.

    With --json: an object that docs/command-line.md describes; with --check {"verdict", "lines"}
    """
    from tools.cluster import locations_view, services_view
    from tools.cluster.view import view_of

    if check:
        return await print_check(session)
    try:
        answers = await ask_when_led(session)
    except CredentialsError as error:
        if "expired" in error.message:
            from cluster.node.recovery_advice import EXPIRY_CASE

            error.advice = f"{error.advice}; if all operators' certificates have expired, see {EXPIRY_CASE}"
        raise
    refusal = refusal_of(answers)
    if refusal is not None:
        raise refusal
    view = view_of(answers)
    site = await ask_for_services(session, answers)
    services = services_view.services_of(site)
    problems = [*problems_of(session, view, answers), *services_view.problems_of(site)]
    problems += await ask_about_rules(session, answers)
    if session.output.as_json:
        certificates = services_view.certificates_of(site)
        of_site = {"certificates": certificates, "services": services, "offsite": services_view.offsite_of(site)}
        session.output.answer(view.document() | of_site)
    else:
        is_healthy = view.quorum and not needs_repair(view, problems) and all(each["serving"] for each in view.nodes)
        healthy = f"Healthy: {len(view.nodes)} of {len(view.nodes)} nodes; " if is_healthy else ""
        session.output.answer({}, healthy + view.headline())
        print_tables(session, view, services)
        for line in services_view.offsite_lines(site):
            session.output.answer({}, line)
    for line in problems:
        session.output.note(line)
    for unsafe in view.unsafe_settings:
        session.output.note(f"warning: {unsafe['text']}")
    for line in (
        *locations_view.warnings_of(view),
        *services_view.warnings_of(site),
        *reminders_of(session, view, site),
    ):
        session.output.note(f"warning: {line}")
    if view.waiting_changes:
        session.output.note("warning: a directory wants to change staff: review it with `watchword user approve`")
    return ExitCode.OK if view.quorum else ExitCode.NO_ANSWER


def print_tables(session: Session, view: "ClusterView", services: list[dict[str, Any]]) -> None:
    from tools.cluster import locations_view, services_view

    session.output.table(COLUMNS, [node_row(node) for node in view.nodes], CORE)
    if view.command_version is not None and (session.output.wide or not is_terminal()):
        session.output.answer({}, f"command version of the cluster: {view.command_version}")
    if view.locations:
        session.output.table(locations_view.COLUMNS, locations_view.rows_of(view))
    if services:
        session.output.table(services_view.COLUMNS, [services_view.row_of(each) for each in services])
    if archives := [archive_row(node) for node in view.nodes if node["archive"]]:
        session.output.table(ARCHIVE_COLUMNS, archives)
    if view.last_backup is not None:
        age = duration(view.last_backup["age_ms"])
        session.output.answer({}, f"last `watchword backup create`: {age} ago, entry {view.last_backup['index']}")
    if view.leases:
        session.output.table(LEASE_COLUMNS, [lease_row(lease) for lease in view.leases])


def reminders_of(session: Session, view: "ClusterView", site: "ListMachinesResponse") -> Iterator[str]:
    """The warnings about the recovery kit and this machine. Root's profile also learns the nodes that have joined."""
    from tools import host
    from tools.cluster import reminders

    yield from reminders.about_kit(site, view.keys.kek_id if view.keys else "", now_ms())
    if session.profile().ca_file.parent == (here := host.this_host()).profile.parent:
        yield from reminders.about_machine(here, [each["id"] for each in view.nodes])
        if view.quorum:
            reminders.note_nodes(here, [each["address"] for each in view.nodes if each["address"]])


def needs_repair(view: "ClusterView", problems: Sequence[str]) -> bool:
    return bool(problems) or (len(view.nodes) > 2 and not view.failure_tolerance)


async def ask_for_services(session: Session, answers: "dict[str, Answer]") -> "ListMachinesResponse":
    """The machines and their services, from the most recent node. Empty if it is too old, or this role may not ask."""
    from watchword.v1.site_pb2 import ListMachinesResponse

    if endpoint := _most_recent(answers):
        with suppress(WatchwordError):
            async with session.client(endpoint=endpoint, timeout_s=FURTHER_S) as client:
                return await client.list_machines()
    return ListMachinesResponse()


async def ask_about_rules(session: Session, answers: "dict[str, Answer]") -> list[str]:
    """The warnings about access rules, from the most recent node. Empty if it is too old, or this role may not ask."""
    if endpoint := _most_recent(answers):
        with suppress(WatchwordError):
            async with session.client(endpoint=endpoint, timeout_s=FURTHER_S) as client:
                return [each.text for each in (await client.get_rules(only_warnings=True)).warnings]
    return []


def _most_recent(answers: "dict[str, Answer]") -> str:
    applied = {at: each.node.applied_index for at, each in answers.items() if not isinstance(each, WatchwordError)}
    return max(applied, key=applied.__getitem__, default="")


def problems_of(session: Session, view: "ClusterView", answers: "dict[str, Answer]") -> Iterator[str]:
    """Yield each problem, with advice on how to fix it."""
    from tools.cluster.key_view import rotation_line

    for node in view.nodes:
        if node.get("events_failing"):
            yield f"{node['id']} cannot write its audit trail: see its log"
    for node in view.nodes:
        for problem in node["problems"]:
            yield f"{node['id']}: {problem['text']} ({problem['name']}, since {moment(problem['since'])})"
    for failed in view.failed_servers:
        yield (
            f"client {failed['client']} can't use {failed['server']}: {failed['problem']}"
            f" ({failed['kind']}, since {moment(failed['since_ms'])})"
        )
    if view.keys is not None and (line := rotation_line(view.keys)):
        yield line
    explained = {node["id"] for node in view.nodes if node["problems"]}
    if any(isinstance(answer, WatchwordError) for answer in answers.values()):
        from tools.cluster.local_nodes import local_problems

        answered = {answer.node.id for answer in answers.values() if not isinstance(answer, WatchwordError)}
        for name, problem in local_problems(session.profile(), answered | explained, now_ms()).items():
            explained.add(name)
            yield f"{name}, on this machine: {problem}"
    for endpoint, answer in answers.items():
        if isinstance(answer, WatchwordError):
            yield without_answer(endpoint, answer, view, explained)
        elif endpoint in view.left_out:
            yield f"{endpoint} is a node from before a restore: stop it"
    if not explained and any(isinstance(answer, NoConnection) for answer in answers.values()):
        yield "if a node does not start, or its IP address has changed, run `watchword diagnose` on its machine"


async def print_check(session: Session) -> int:
    """Print one line in the format of Nagios plug-ins, which other monitoring systems also understand."""
    from tools.cluster import services_view
    from tools.cluster.view import view_of

    try:
        answers = await ask(session)
        refusal = refusal_of(answers)
        if refusal is not None:
            raise refusal
    except WatchwordError as error:
        verdict, lines = Verdict.UNKNOWN, [str(error)]
    else:
        view = view_of(answers)
        site = await ask_for_services(session, answers)
        lines = [view.check_line(), *problems_of(session, view, answers), *services_view.problems_of(site)]
        lines += await ask_about_rules(session, answers)
        verdict = (
            Verdict.CRITICAL if not view.quorum else Verdict.WARNING if needs_repair(view, lines[1:]) else Verdict.OK
        )
    document = {"verdict": verdict.name, "lines": lines}
    session.output.answer(document, f"{verdict.name}: {'. '.join(line.replace('|', ' ') for line in lines)}")
    return verdict


async def ask_when_led(session: Session) -> "dict[str, Answer]":
    """Like `ask`, but on a terminal wait briefly for an election, rather than report a lost quorum after a start."""
    import asyncio

    from tools.cluster.view import view_of

    answers = await ask(session)
    waits = is_terminal() and not session.output.as_json
    until = time.monotonic() + ELECTION_S
    while waits and view_of(answers).may_elect() and time.monotonic() < until:
        await asyncio.sleep(ELECTION_S / 10)
        answers = await ask(session)
    return answers


async def ask(session: Session) -> "dict[str, Answer]":
    """Get the status from each endpoint in the profile, and from any other nodes that respond."""
    from tools.cluster.view import not_asked
    from watchword.client import Client

    profile = session.profile()
    async with Client(profile) as client:
        answers: dict[str, Answer] = dict(await client.get_statuses())
    further = not_asked(answers)
    if not further:
        return answers
    async with Client(replace(profile, endpoints=further), timeout_s=FURTHER_S) as client:
        found = await client.get_statuses()
    for endpoint, answer in found.items():
        if isinstance(answer, WatchwordError):
            session.output.note(
                f"{endpoint} did not answer, and is shown as other nodes report it: add it to the endpoints of the"
                " profile, or make it reachable from this machine"
            )
        else:
            answers[endpoint] = answer
    return answers


def without_answer(endpoint: str, error: WatchwordError, view: "ClusterView", explained: set[str]) -> str:
    """Explain why a node returned no status. `explained` holds the nodes whose problem was already reported."""
    names = [node["id"] for node in view.nodes if node["address"] == endpoint != node["id"]]
    if not names:
        return str(error)
    if names[0] in explained:
        return f"{names[0]} ({endpoint}) does not answer: see its problem above"
    if isinstance(error, NoConnection) and "refused)" in error.message:
        return f"{names[0]} ({endpoint}) does not answer: start it"
    return f"{names[0]}: {error}"


def refusal_of(answers: "dict[str, Answer]") -> WatchwordError | None:
    """Return the error if every responding node refused the request; None if one succeeded or none responded."""
    refusals = [
        answer
        for answer in answers.values()
        if isinstance(answer, WatchwordError) and not isinstance(answer, Unavailable)
    ]
    answered = any(not isinstance(answer, WatchwordError) for answer in answers.values())
    return refusals[0] if refusals and not answered else None


def node_row(node: dict[str, Any]) -> tuple[str, ...]:
    digest = f"{node['digest'][:8]}@{node['digest_index']}" if node["digest"] else ""
    return (
        node["id"],
        node["role"],
        text(node["term"]),
        text(node["commit_index"]),
        text(node["applied_index"]),
        text(node["lag"]),
        duration(node["data_file_age_ms"]),
        digest,
        text(node["version"]),
        text(node["command_version"]),
        "" if node["clock_offset_ms"] is None else f"{node['clock_offset_ms']:+d} ms",
        text(node["address"]),
    )


def archive_row(node: dict[str, Any]) -> tuple[str, ...]:
    archive = node["archive"]
    return (
        node["id"],
        text(archive["archived_index"]),
        duration(archive["lag_ms"]),
        duration(archive["backup_age_ms"]) or "none",
        text(archive["backup_index"]),
        duration(archive["recovery_point_ms"]) or "none",
    )


def lease_row(lease: dict[str, Any]) -> tuple[str, ...]:
    from tools.cluster.view import holder_of

    return lease["name"], holder_of(lease), str(lease["epoch"]), moment(lease["until_ms"])


def text(value: object) -> str:
    return "" if value is None else str(value)
