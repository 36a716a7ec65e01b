"""Derives the steps of the setup checklist from the site's configuration. It is pure, and stores nothing.

A step is completed once it is configured. Whether it works is a matter for the list of problems, so neither a failure
nor a change of something else reopens it.
"""

from collections.abc import Sequence
from enum import StrEnum, auto
from typing import Final, NamedTuple

from cluster.state.site.declarations import SERVICE_OF
from frontends.web.languages import said
from watchword.machines import is_silent
from watchword.v1.cluster_pb2 import GetStatusResponse
from watchword.v1.site_pb2 import ConnectionReport, ListMachinesResponse, Machine

NO_ANSWER: Final = said("The nodes have not provided the current state.")
NO_SITE: Final = said("This cluster has no site file, so the console can’t see this configuration.")
ONLY_STAFF: Final = said("There are no users besides staff yet.")
MACHINES: Final = 3


class State(StrEnum):
    DONE = auto()
    TO_DO = auto()
    UNKNOWN = auto()


class Enrollment(NamedTuple):
    """The numbers of enabled users, for the progress. The last two count all users who are not staff."""

    users: int
    unenrolled: int
    others: int
    others_enrolled: int


class Facts(NamedTuple):
    """What the cluster has answered. None stands for a missing answer."""

    status: GetStatusResponse | None
    site: ListMachinesResponse | None
    enrollment: Enrollment | None


class Topic(NamedTuple):
    """`command` sets it up, and one of its `services` completes it. `manual` is its page in the manual."""

    title: str
    purpose: str
    manual: str
    command: str = ""
    services: tuple[str, ...] = ()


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
    results: Sequence[Result] = ()


TOPICS: Final = {
    "machines": Topic(
        said("Machines"),
        said("With three machines, users can still sign in when one fails."),
        "machines.md",
        "watchword machine code",
    ),
    "backups": Topic(
        said("Backups"),
        said("Scheduled backups protect you against the loss of all machines."),
        "backups.md",
        "watchword setup backups",
        ("backups", "offsite"),
    ),
    "kit": Topic(
        said("Recovery kit"),
        said("You need the kit to restore a backup. Store it away from the machines."),
        "install.md#5-store-the-recovery-kit",
        "watchword kit create",
    ),
    "alerts": Topic(
        said("Alerts"),
        said("Administrators are notified of problems by email or webhook."),
        "monitoring.md#alerts-by-email-and-webhook",
        "watchword setup mail",
        ("alerts",),
    ),
    "directory": Topic(
        said("Directory"),
        said("Users are synchronized from Active Directory or another LDAP directory."),
        "directory.md",
        "watchword setup directory",
        ("directory",),
    ),
    "mail": Topic(
        said("Email"),
        said("Users receive setup links and security notices by email."),
        "mail.md",
        "watchword setup mail",
        ("mail",),
    ),
    "application": Topic(
        said("First application"),
        said("Protect a VPN, Microsoft 365 or a web application."),
        "console.md#add-an-application",
        services=tuple(SERVICE_OF.values()),
    ),
    "enrollment": Topic(
        said("Enrollment"), said("Every enabled user needs a sign-in method."), "install.md#roll-out-mfa-to-all-users"
    ),
}


def steps_of(facts: Facts) -> dict[str, Step]:
    return {name: _step(name, facts) for name in TOPICS}


def is_finished(steps: dict[str, Step]) -> bool:
    return all(each.state is State.DONE or each.is_optional for each in steps.values())


def has_work(steps: dict[str, Step]) -> bool:
    """Whether a required step is known to be left. A missing answer doesn't reopen a finished setup."""
    return any(each.state is State.TO_DO and not each.is_optional for each in steps.values())


def is_testing(site: ListMachinesResponse, check_ms: int) -> bool:
    """Whether a machine that is online has yet to answer this request for a test."""
    return any(each.report.checked_ms < check_ms and not is_silent(each) for each in site.machines)


def _step(name: str, facts: Facts) -> Step:
    status = facts.status
    site = facts.site
    topic = TOPICS[name]
    if status is None or site is None:
        return Step(State.UNKNOWN, NO_ANSWER, "watchword status")
    match name:
        case "machines" if 1 + len(status.peers) >= MACHINES:
            return Step(State.DONE)
        case "machines":  # a site may stay on one machine
            return Step(State.TO_DO, command=topic.command, is_optional=not status.peers)
        case "kit" if site.HasField("kit"):
            return Step(State.DONE, command="" if site.kit.verified else "watchword kit verify COPY")
        case "kit":
            return Step(State.TO_DO, command=topic.command)
        case "enrollment":
            return _enrollment_step(facts.enrollment)
    return _service_step(name, site)


def _enrollment_step(found: Enrollment | None) -> Step:
    """The first user who has enrolled completes it, since there will always be a new one who hasn't."""
    if found is None:
        return Step(State.UNKNOWN, NO_ANSWER)
    return Step(State.DONE) if found.others_enrolled else Step(State.TO_DO, "" if found.others else ONLY_STAFF)


def _service_step(name: str, site: ListMachinesResponse) -> Step:
    topic = TOPICS[name]
    if not site.revision:
        return Step(State.UNKNOWN, NO_SITE, "watchword status")
    if not (configured := set(topic.services).intersection(site.services)):
        if name == "application" and site.programs:
            return Step(State.DONE)
        return Step(State.TO_DO, command=topic.command, is_optional=name == "directory")
    results = [each for machine in site.machines for each in _results(machine, configured, site.changed_ms)]
    return Step(State.DONE, command="watchword alerts test" if name == "alerts" else "", can_test=True, results=results)


def _results(machine: Machine, services: set[str], changed_ms: int) -> list[Result]:
    report = machine.report
    if report.checked_ms < changed_ms:
        return []
    programs = services | {each.name for each in report.programs if services.intersection(each.services)}
    return [Result(machine.name, report.checked_ms, each) for each in report.connections if each.program in programs]
