"""`watchword status`: the health of the cluster and its nodes."""

import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Annotated, Any

import typer

from cluster.node.container import how_to_end_rehearsal, is_in_container
from tools.cluster.problems import build_problem_document
from tools.output import ExitCode, is_terminal
from tools.session import Session, command
from tools.times import duration, moment, now_ms
from watchword.errors import CredentialsError, NoConnection, NotAllowed, Unavailable, WatchwordError

if TYPE_CHECKING:
    from tools.cluster.view import Answer, ClusterView
    from watchword.health import Health
    from watchword.v1.problems_pb2 import SiteProblem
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

CORE = ("NODE", "ROLE", "LAG", "CLOCK", "VERSION", "ADDRESS")
ARCHIVE_COLUMNS = ("ARCHIVE OF", "ARCHIVED", "BEHIND", "LAST BACKUP", "OF INDEX", "RECOVERY POINT")
# The timeout for nodes that the profile does not name: this machine may be unable to reach them.
FURTHER_S = 2.0
ELECTION_S = 3.0
RESTART_S = 6.0  # for this long `--check` asks again while no node serves
NOTICES_SHOWN = 2  # in the summary, which has to fit 24 lines
LEASE_COLUMNS = ("LEASE", "HOLDER", "EPOCH", "UNTIL")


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

    A terminal gets a summary and the list of problems; --verbose adds every service, archive, lease and notice, and
    the problems that only follow from others.

    LAG is the number of log entries that a node is behind the leader. DATA FILE is the age of its last snapshot. CLOCK
    is its offset from the median clock of a majority of nodes. --wide adds DIGEST: nodes with the same digest at the
    same entry have applied the same commands with the same results. Nodes compare their data separately, twice a day,
    and a difference is listed as a problem. RECOVERY POINT is how much data would be lost if all nodes were lost now.

    Exit codes: 3 if the cluster has no quorum. With --check, 2 means that users cannot sign in, because no node serves,
    no machine runs a front end, or no directory server answers one. 1 means that something else should be fixed.

    With --json: an object that docs/command-line.md describes; with --check {"verdict", "lines", "problems"}
    """
    import asyncio

    from tools.cluster import recovery_view, services_view
    from tools.cluster.view import view_of
    from watchword.health import health_of

    if check:
        return await print_check(session)
    note_unfinished(session)
    try:
        answers = without_former_nodes(session, await ask_when_led(session))
    except CredentialsError as error:
        if error.expired:
            from cluster.node.recovery_advice import EXPIRY_CASE

            error.advice = f"{error.advice}; if all operators' certificates have expired, see {EXPIRY_CASE}"
        raise
    refusal = refusal_of(answers)
    if refusal is not None:
        raise refusal
    view = view_of(answers)
    site, problems = await asyncio.gather(ask_for_services(session, answers), ask_for_problems(session, answers))
    services = services_view.services_of(site)
    health = health_of(answers, problems, site)
    is_brief = is_terminal() and not (session.output.verbose or session.output.wide)
    if session.output.as_json:
        of_site = _describe_site(site, services, health)
        session.output.answer(view.document() | of_site | {"problems": [*map(build_problem_document, problems)]})
    else:
        session.output.answer({}, *trial_lines(view), first_line(view, health))
        print_tables(session, view, services, is_brief=is_brief)
        recovery = recovery_view.lines_of(health.recovery, now_ms(), is_brief=is_brief)
        floating = services_view.floating_lines(site)
        offsite = services_view.offsite_lines(site)
        session.output.answer({}, *drain_lines(view), *floating, *recovery, *offsite)
    shown = [each for each in problems if session.output.verbose or not each.caused_by]
    for line in problem_lines(shown, is_brief=is_brief):
        session.output.note(line, indent="  ")
    return ExitCode.OK if view.quorum else ExitCode.NO_ANSWER


def _describe_site(site: ListMachinesResponse, services: list[dict[str, str]], health: Health) -> dict[str, Any]:
    """Return the part of `status --json` that is about the services and the recovery."""
    from tools.cluster import recovery_view, services_view

    return {
        "certificates": services_view.certificates_of(site),
        "services": services,
        "offsite": services_view.offsite_of(site),
        "floating_addresses": services_view.holders_in(site),
        "verdict": health.verdict.name,
        "recovery": recovery_view.build_recovery_document(health.recovery),
    }


def note_unfinished(session: Session) -> None:
    from agent.machine import host

    with suppress(OSError):  # only root can tell
        if not session.output.as_json and (command := host.this_host().unfinished):
            session.output.note(
                f"warning: `watchword {command}` has not finished here; if it was interrupted, repeat it"
            )


def trial_lines(view: ClusterView) -> Iterator[str]:
    if view.trial is not None:
        answered = ", ".join(("loopback", *view.trial["networks"]))
        ending = how_to_end_rehearsal() if is_in_container() else "`watchword leave` ends it"
        yield (
            f"REHEARSAL since {moment(view.trial['began'])}: this is not the live site, and it answers only {answered};"
            f" {ending}"
        )


def first_line(view: ClusterView, health: Health) -> str:
    from watchword.health import Verdict

    if not view.quorum:
        return view.headline()
    if outage := next((each for each in health.problems if each.outage), None):
        return f"OUTAGE: {outage.text.partition(': ')[0]}"
    serving = sum(bool(each["serving"]) for each in view.nodes)
    healthy = "Healthy: " if serving == len(view.nodes) and health.verdict is Verdict.OK else ""
    return f"{healthy}{serving} of {len(view.nodes)} nodes; {view.headline()}"


def print_tables(session: Session, view: ClusterView, services: list[dict[str, Any]], *, is_brief: bool) -> None:
    from tools.cluster import locations_view, services_view

    session.output.table(COLUMNS, [node_row(node) for node in view.nodes], CORE)
    if view.command_version is not None and not is_brief:
        session.output.answer({}, f"command version of the cluster: {view.command_version}")
    if view.locations:
        session.output.table(locations_view.COLUMNS, locations_view.rows_of(view))
    if is_brief:
        if services:
            session.output.answer({}, services_view.summary_of(services))
        return
    if services:
        session.output.table(services_view.COLUMNS, [services_view.row_of(each) for each in services])
        if view.in_containers and any(service["addresses"] for service in services):
            session.output.answer({}, services_view.OF_CONTAINERS)
    if archives := [archive_row(node) for node in view.nodes if node["archive"]]:
        session.output.table(ARCHIVE_COLUMNS, archives)
    if view.last_backup is not None:
        age = duration(view.last_backup["age_ms"])
        session.output.answer({}, f"last `watchword backup create`: {age} ago, entry {view.last_backup['index']}")
    if view.leases:
        session.output.table(LEASE_COLUMNS, [lease_row(lease) for lease in view.leases])


def drain_lines(view: ClusterView) -> Iterator[str]:
    from cluster.state.site.records import MAINTENANCE
    from watchword.machines import machine_in

    for lease in view.leases:
        if lease["name"] == MAINTENANCE and lease["held"]:
            yield f"{machine_in(lease['holder'])} is drained until it is back, or until {moment(lease['until_ms'])}"


def problem_lines(problems: Sequence[SiteProblem], *, is_brief: bool) -> list[str]:
    """A summary has all problems that need attention, once for all nodes, but only a few notices."""
    from watchword.problems import line_of, needs_attention

    if not is_brief:
        return [*map(line_of, problems)]
    notices = {each.name: each for each in problems if not needs_attention(each) and not each.acknowledged}
    shown = (*filter(needs_attention, problems), *[*notices.values()][:NOTICES_SHOWN])
    alike: dict[tuple[str, int, str], list[SiteProblem]] = {}
    for problem in shown:
        what = problem.text.removeprefix(f"{problem.machine}: ") if problem.of_node else line_of(problem)
        alike.setdefault((problem.name, problem.severity, what), []).append(problem)
    lines = [
        line_of(first) + f" (also on {', '.join(each.machine for each in others)})" * bool(others)
        for first, *others in alike.values()
    ]
    if more := len(problems) - len(shown):
        lines.append(f"notices and acknowledged warnings that only --verbose shows: {more}")
    return lines


def without_former_nodes(session: Session, answers: dict[str, Answer]) -> dict[str, Answer]:
    """Bring root's profile up to date, and leave out the failures of the endpoints that it no longer has."""
    from agent.machine import host
    from tools.cluster.view import view_of

    view = view_of(answers)
    if not view.quorum or session.profile().ca_file.parent != (here := host.this_host()).profile.parent:
        return answers
    from tools.cluster.root_profile import note_nodes

    note_nodes(here, [each["address"] for each in view.nodes if each["address"]])
    kept = session.profile().endpoints
    return {at: each for at, each in answers.items() if at in kept or not isinstance(each, WatchwordError)}


async def ask_for_services(session: Session, answers: dict[str, Answer]) -> ListMachinesResponse:
    """The machines and their services, from the most recent node. Empty if it is too old, or this role may not ask."""
    from watchword.v1.site_pb2 import ListMachinesResponse

    if endpoint := _most_recent(answers):
        with suppress(WatchwordError):
            async with session.client(endpoint=endpoint, timeout_s=FURTHER_S) as client:
                return await client.list_machines()
    return ListMachinesResponse()


def _most_recent(answers: dict[str, Answer]) -> str:
    applied = {at: each.node.applied_index for at, each in answers.items() if not isinstance(each, WatchwordError)}
    return max(applied, key=applied.__getitem__, default="")


async def ask_for_problems(session: Session, answers: dict[str, Answer]) -> list[SiteProblem]:
    """The site's problems. For a node on this machine that does not answer, its files may tell the cause."""
    from watchword.problems import NODE_AWAY, current_statuses, listed, notice, of_cluster, warning

    try:
        async with session.client() as client:
            found = await client.list_problems(answers)
    except NotAllowed:
        why = "this profile's role sees only the problems of nodes: use a profile with the role auditor"
        found = listed([*of_cluster(answers), notice("problems_hidden", why)], ())
    if not any(isinstance(answer, WatchwordError) for answer in answers.values()):
        return found
    from tools.cluster.local_nodes import local_problems

    statuses = current_statuses(answers).values()
    explained = {each.machine for each in found if each.name == NODE_AWAY and each.caused_by}
    causes = await local_problems(session.profile(), explained | {each.node.id for each in statuses}, now_ms())
    for name, cause in causes.items():
        away = next((each for each in found if (each.name, each.machine) == (NODE_AWAY, name)), None)
        if away is None:
            found.append(away := warning(NODE_AWAY, "", machine=name))
        away.text = f"{name}, on this machine: {cause}"
    if not (explained or causes) and any(isinstance(answer, NoConnection) for answer in answers.values()):
        advice = "if a node doesn't start, is fenced, or has a new IP address, run `watchword diagnose` on its machine"
        found.append(notice("diagnose", advice))
    return found


async def print_check(session: Session) -> int:
    """Print one line in the format of Nagios plug-ins, which other monitoring systems also understand."""
    from tools.cluster.view import view_of
    from watchword.health import Verdict, verdict_of
    from watchword.problems import NO_NODE_SERVES, needs_attention

    try:
        answers = without_former_nodes(session, await ask_past_restart(session))
        refusal = refusal_of(answers)
        if refusal is not None:
            raise refusal
    except WatchwordError as error:
        verdict = Verdict.UNKNOWN
        lines = [str(error)]
        problems = None
        said = lines
    else:
        view = view_of(answers)
        problems = await ask_for_problems(session, answers)
        worded = [(f"{each.text} ({each.name})", each.caused_by) for each in problems if needs_attention(each)]
        lines = [view.check_line(), *(line for line, _ in worded)]
        said = [line for line, cause in worded if not cause]
        outages = [each.name for each in problems if each.outage]
        if NO_NODE_SERVES not in outages:  # otherwise it doesn't matter how many may fail
            said.insert(len(outages) if view.quorum else 0, view.check_line())
        lines = [*lines, *trial_lines(view)]
        said = [*said, *trial_lines(view)]
        verdict = verdict_of(answers, problems)
    shown = None if problems is None else [*map(build_problem_document, problems)]
    document = {"verdict": verdict.name, "lines": lines, "problems": shown}
    session.output.answer(document, f"{verdict.name}: {'. '.join(line.replace('|', ' ') for line in said)}")
    return verdict


async def ask_past_restart(session: Session) -> dict[str, Answer]:
    """Like `ask`, but take no restart, election or single slow answer for an outage."""
    import asyncio

    from watchword.problems import outage_of_nodes

    until = time.monotonic() + RESTART_S
    answers = await ask(session)
    while outage_of_nodes(answers) and not refusal_of(answers):
        await asyncio.sleep(RESTART_S / 10)
        answers = await ask(session)
        if time.monotonic() > until:
            break
    return answers


async def ask_when_led(session: Session) -> dict[str, Answer]:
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


async def ask(session: Session) -> dict[str, Answer]:
    """Get the status from each endpoint in the profile, and from any other nodes that respond."""
    from tools.cluster.view import not_asked
    from watchword.internal_client import InternalClient

    profile = session.profile()
    async with InternalClient(profile) as client:
        answers: dict[str, Answer] = dict(await client.get_statuses())
    further = not_asked(answers)
    if not further:
        return answers
    async with InternalClient(replace(profile, endpoints=further), timeout_s=FURTHER_S) as client:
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


def refusal_of(answers: dict[str, Answer]) -> WatchwordError | None:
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
