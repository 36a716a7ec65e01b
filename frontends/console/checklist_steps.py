"""Derives the steps of the setup checklist from the status and the list of problems. It is pure, and stores nothing.

A step is completed only on evidence: the absence of a problem is not enough.
"""

from collections.abc import Sequence
from enum import StrEnum, auto
from typing import Final, NamedTuple

from cluster.state.core import features
from cluster.state.site.declarations import SERVICE_OF
from frontends.console.servers import backups_of
from frontends.site.running import services_of
from frontends.web.languages import said
from watchword.machines import is_silent
from watchword.v1.cluster_pb2 import GetStatusResponse
from watchword.v1.console_pb2 import OverviewProblem
from watchword.v1.site_pb2 import ConnectionReport, ListMachinesResponse, Machine

NO_ANSWER: Final = said("The servers have not provided the current state.")
NO_SITE: Final = said("This cluster has no site file, so the console can’t see this configuration.")
NOT_RUNNING: Final = said("No machine reports that the service is running.")
NO_BACKUP: Final = said("No backup has been reported yet.")
NOT_TESTED: Final = said("No test has confirmed the current configuration.")
NOT_TESTABLE: Final = said("Only a test message can confirm this.")
ONLY_STAFF: Final = said("There are no users besides staff yet.")


class State(StrEnum):
    DONE = auto()
    TO_DO = auto()
    PROBLEM = auto()
    UNKNOWN = auto()


class Enrollment(NamedTuple):
    """Numbers of enabled users."""

    users: int
    unenrolled: int
    staff: int


class Facts(NamedTuple):
    """What the cluster has answered. None stands for a missing answer."""

    status: GetStatusResponse | None
    site: ListMachinesResponse | None
    problems: Sequence[OverviewProblem] | None
    enrollment: Enrollment | None


class Topic(NamedTuple):
    """`command` sets it up. Its problems are those of its `services`, and those with one of `words` in their names."""

    title: str
    purpose: str
    command: str = ""
    services: tuple[str, ...] = ()
    words: tuple[str, ...] = ()


class Result(NamedTuple):
    """A connection that a machine has tested since the last change of the site."""

    machine: str
    at_ms: int
    connection: ConnectionReport


class Step(NamedTuple):
    """`is_optional`: the rollout can be finished while the step is in this state."""

    state: State
    note: str = ""
    command: str = ""
    is_optional: bool = False
    can_test: bool = False
    problems: Sequence[OverviewProblem] = ()
    results: Sequence[Result] = ()


TOPICS: Final = {
    "machines": Topic(
        said("Machines"), said("With three machines, users can still sign in when one fails."), "watchword machine code"
    ),
    "backups": Topic(
        said("Backups"),
        said("Scheduled backups protect you against the loss of all machines."),
        "watchword setup backups",
        ("backups", "offsite"),
        ("backup", "backups", "archive", "pruning", "share", "drill", "offsite"),
    ),
    "kit": Topic(
        said("Recovery kit"),
        said("You need the kit to restore a backup. Store it away from the machines."),
        "watchword kit create",
        words=("kit",),
    ),
    "alerts": Topic(
        said("Alerts"),
        said("Administrators are notified of problems by email or webhook."),
        "watchword setup mail",
        ("alerts",),
    ),
    "directory": Topic(
        said("Directory"),
        said("Users are synchronized from Active Directory or another LDAP directory."),
        "watchword setup directory",
        ("directory",),
        ("directory", "run", "group"),
    ),
    "mail": Topic(
        said("Email"),
        said("Users receive setup links and security notices by email."),
        "watchword setup mail",
        ("mail",),
        ("mail",),
    ),
    "application": Topic(
        said("First application"),
        said("Protect a VPN, Microsoft 365 or a web application."),
        services=tuple(SERVICE_OF.values()),
        words=("application", "saml", "rule", "factor"),
    ),
    "enrollment": Topic(said("Enrollment"), said("Every enabled user needs a sign-in method.")),
}


def steps_of(facts: Facts) -> dict[str, Step]:
    return {name: _step(name, facts) for name in TOPICS}


def is_finished(steps: dict[str, Step]) -> bool:
    return all(each.state is State.DONE or each.is_optional for each in steps.values())


def is_testing(site: ListMachinesResponse, check_ms: int) -> bool:
    """Whether a machine that is online has yet to answer this request for a test."""
    return any(each.report.checked_ms < check_ms and not is_silent(each) for each in site.machines)


def _topics_of(problem: OverviewProblem) -> list[str]:
    """A problem that no topic claims counts for the machines, so that a new kind of problem is never overlooked."""
    words = set(problem.name.split("_"))
    found = [name for name, each in TOPICS.items() if words & set(each.words) or problem.subject in each.services]
    return found or ["machines"]


def _step(name: str, facts: Facts) -> Step:
    step = _progress(name, facts)
    problems = [each for each in facts.problems or () if not each.notice and name in _topics_of(each)]
    if step.state is State.TO_DO and name in ("backups", "kit"):
        return step._replace(problems=problems)  # a new site has these warnings, although nothing has failed
    if problems or any(each.connection.state == "failed" for each in step.results):
        command = "" if name == "kit" else step.command  # each problem of the kit names its own
        return step._replace(state=State.PROBLEM, note="", command=command, is_optional=False, problems=problems)
    return step


def _progress(name: str, facts: Facts) -> Step:
    status, site, topic = facts.status, facts.site, TOPICS[name]
    is_current = status is not None and status.quorum and status.command_version >= features.SITE_PROBLEMS
    if status is None or site is None or facts.problems is None or not is_current:
        return Step(State.UNKNOWN, NO_ANSWER, "watchword status")
    match name:
        case "machines" if status.failure_tolerance:
            return Step(State.DONE, command="watchword status")
        case "machines":
            command = "watchword status" if len(status.peers) > 1 else topic.command
            return Step(State.TO_DO, command=command, is_optional=not status.peers)  # a site may stay on one machine
        case "kit" if site.HasField("kit"):
            return Step(State.DONE if site.kit.verified else State.TO_DO, command="watchword kit verify COPY")
        case "kit":
            return Step(State.TO_DO, command=topic.command)
        case "enrollment":
            return _of_enrollment(facts.enrollment)
    return _of_services(name, status, site)


def _of_enrollment(found: Enrollment | None) -> Step:
    if found is None:
        return Step(State.UNKNOWN, NO_ANSWER)
    if found.users <= found.staff:
        return Step(State.TO_DO, ONLY_STAFF)
    return Step(State.TO_DO if found.unenrolled else State.DONE)


def _of_services(name: str, status: GetStatusResponse, site: ListMachinesResponse) -> Step:
    topic = TOPICS[name]
    if not site.revision:
        return Step(State.UNKNOWN, NO_SITE, "watchword status")
    if not (needed := set(topic.services).intersection(site.services)):
        return Step(State.TO_DO, command=topic.command, is_optional=name == "directory")
    running = [each for each in services_of(site) if each["service"] in needed and each["state"] == "running"]
    by_machine = {each.name: _results(each, needed, site.changed_ms) for each in site.machines}
    step = Step(State.UNKNOWN, can_test=True, results=[each for found in by_machine.values() for each in found])
    if needed - {each["service"] for each in running}:
        return step._replace(note=NOT_RUNNING)
    if name == "backups" and not backups_of(status).last_ms:
        return step._replace(note=NO_BACKUP)
    if name in ("backups", "application"):
        return step._replace(state=State.DONE)
    states = [{each.connection.state for each in by_machine[row["machine"]]} for row in running]
    if all("ok" in each for each in states):
        return step._replace(state=State.DONE)
    if name == "alerts" and all(states):  # a webhook can't be tested without a message
        return step._replace(note=NOT_TESTABLE, command="watchword alerts test", is_optional=True)
    return step._replace(note=NOT_TESTED)


def _results(machine: Machine, services: set[str], changed_ms: int) -> list[Result]:
    report = machine.report
    if report.checked_ms < changed_ms:
        return []
    programs = services | {each.name for each in report.programs if services.intersection(each.services)}
    return [Result(machine.name, report.checked_ms, each) for each in report.connections if each.program in programs]
