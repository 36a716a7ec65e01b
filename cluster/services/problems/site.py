"""The problems of machines, their services, web certificates, off-site copies, the kit and the drill. It is pure."""

from collections.abc import Collection, Iterator
from datetime import UTC, datetime
from typing import Final

from cluster.state.site.declarations import has_pages_without_console
from watchword.machines import STILL_STARTING, is_pending, is_silent, is_slow, offsite_url, web_certificates
from watchword.problems import notice, warning
from watchword.v1.problems_pb2 import SiteProblem
from watchword.v1.site_pb2 import ListMachinesResponse, Machine

KIT_RENEWAL_MS: Final = 90 * 86_400_000
DRILL_OVERDUE_MS: Final = 50 * 3_600_000  # two nights, and the timer's random delay
OFFSITE_DRILL_DAYS: Final = 30
DRILL_LACKS_MEMORY: Final = "memory"  # in the place of a failed step


def find_site_problems(found: ListMachinesResponse, *, in_container: bool = False) -> Iterator[SiteProblem]:
    for machine in found.machines:
        yield from _find_machine_problems(machine, in_container=in_container)
        if found.console_shares_name and has_pages_without_console(machine.allowed):
            text = (
                f"{machine.name} may serve pages under the console's host name, so it could take over staff sessions:"
                " add console_url to the table [web] with `watchword site edit`"
            )
            yield warning("console_shares_name", text, machine=machine.name)
    yield from _find_offsite_problems(found)
    yield from _find_certificate_problems(found)
    for service in found.services:
        if not any(service in each.services for each in found.machines):
            text = f"no machine runs the service {service}: start `watchword agent`, or use `watchword machine set`"
            yield warning("service_unassigned", text, subject=service)
        elif service == "backups" and not any(_may_back_up(each, found) for each in found.machines):
            text = "no machine with a node runs the service backups: start `watchword agent` with --node"
            yield warning("service_unassigned", text, subject=service)


def _find_machine_problems(machine: Machine, *, in_container: bool) -> Iterator[SiteProblem]:
    name = machine.name
    report = machine.report
    if is_silent(machine):
        if in_container:
            advice = "see that container's log; after a restore, restart it (on Kubernetes, delete its pod)"
        else:
            advice = f"start that machine, or its agent; if it is gone for good, use `watchword machine remove {name}`"
        text = f"the agent of {name} is offline: {advice}"
        yield (warning if machine.services else notice)("machine_silent", text, machine=name)
        return
    if report.problem and not is_slow(machine):
        text = f"{name} could not take the latest change of the site: {report.problem}"
        yield warning("change_failed", text, machine=name, since_ms=report.changed_ms)
    for program in report.programs:
        if program.problem == STILL_STARTING:
            text = (
                f"{program.name} is slow to start on {name}: wait, or check that machine's load and the service's log"
            )
            yield warning("service_slow", text, machine=name, subject=program.name)
        elif program.problem and program.problem not in report.problem:
            state = "is failing" if program.name == "offsite" else "is not running"
            text = f"{program.name} {state} on {name}: {program.problem}"
            yield warning("service_failed", text, machine=name, subject=program.name)


def _may_back_up(machine: Machine, found: ListMachinesResponse) -> bool:
    has_node = any("backups" in each.services for each in machine.report.programs)
    return "backups" in machine.services and (has_node or is_pending(machine, found))


def _find_offsite_problems(found: ListMachinesResponse) -> Iterator[SiteProblem]:
    copy = found.offsite
    if copy.overdue:
        age = f"{copy.age_ms // 1000} s" if copy.age_ms < 120_000 else f"{copy.age_ms // 60_000:,} min"
        what = f"the newest off-site copy is {age} old" if copy.confirmed else f"no off-site copy for {age}"
        yield warning("offsite_overdue", f"{what}: run `watchword site check`")
    if copy.weakness:
        text = f"an intruder on a machine may be able to destroy the off-site copies: {copy.weakness}"
        yield notice("offsite_unprotected", text)
    if (url := offsite_url(found)) and found.HasField("kit") and found.kit.offsite_url != url:
        advice = "run: watchword kit create --from KIT --offsite-account NAME"
        yield warning("kit_without_offsite", f"the recovery kit can't read the off-site copies; {advice}")


def _find_certificate_problems(found: ListMachinesResponse) -> Iterator[SiteProblem]:
    for certificate in web_certificates(found):
        is_ordered = certificate.source == "acme"
        if certificate.problem:
            text = f"the certificate for {certificate.host} can't be ordered by ACME: {certificate.problem}"
            yield warning("acme_failed", text, subject=certificate.host)
        if certificate.expires_soon:
            # An agent has reported the time, and no value may keep the list from being made.
            day = datetime.fromtimestamp(min(max(certificate.expires_ms // 1000, 0), 1 << 33), UTC).date()
            advice = "check ACME" if is_ordered else "store a new one with `watchword secret set`"
            text = f"the certificate for {certificate.host} is valid only until {day}: {advice}"
            yield warning("web_certificate_expiring", text, subject=certificate.host, until_ms=certificate.expires_ms)
        if certificate.temporary:
            advice = "the CA has not issued one yet" if is_ordered else "add certificate_file and key, or [web.acme]"
            text = f"{certificate.host} has a temporary certificate, which browsers don't trust: {advice}"
            yield notice("web_certificate_temporary", text, subject=certificate.host)


def find_kit_problems(
    found: ListMachinesResponse, kek_id: str, now_ms: int, *, in_container: bool = False
) -> Iterator[SiteProblem]:
    """Yield the problems of the recovery kit. `kek_id` is the cluster's present key-encryption key."""
    if not found.HasField("kit"):
        return
    renew = "to renew it, run: watchword kit create --from KIT"
    if kek_id != found.kit.kek_id:
        yield warning("kit_outdated", f"the recovery kit has a former key-encryption key; {renew}")
    elif found.kit.until_ms < now_ms + KIT_RENEWAL_MS:
        yield warning("kit_expiring", f"the certificate in the recovery kit expires soon or has expired; {renew}")
    elif not found.kit.verified:
        text = "the recovery kit is not verified; store it away from the machines, run: watchword kit verify COPY"
        if in_container:  # it keeps a new kit only in memory
            text += "; if it was lost in a restart before you fetched it, make another one: watchword kit create"
        yield warning("kit_unverified", text)


def find_schedule_problems(
    found: ListMachinesResponse, *, has_archive: bool, in_container: bool = False
) -> Iterator[SiteProblem]:
    """A recovery kit restores nothing without backups. `has_archive`: this node's own configuration may have them."""
    if (found.HasField("kit") or in_container) and "backups" not in found.services and not has_archive:
        advice = "turn them on as docs/containers.md describes" if in_container else "run `watchword setup backups`"
        yield warning("backups_off", f"the site has no scheduled backups: {advice}")


def find_drill_problems(
    found: ListMachinesResponse, created_ms: int, now_ms: int, *, in_container: bool = False
) -> Iterator[SiteProblem]:
    """`created_ms` is when the cluster was created."""
    drill = found.last_drill
    log = "the first container's log" if in_container else "`journalctl -u watchword-drill`"
    if drill.failed_step == DRILL_LACKS_MEMORY:
        text = (
            "the restore drill was not started, because its machine has too little memory or disk space: add what"
            f" {log} shows, and repeat the drill"
        )
        yield warning("drill_lacks_memory", text, since_ms=drill.at_ms)
    elif drill.failed_step:
        text = (
            f'the restore drill has failed at the step "{drill.failed_step}", so a restore may fail too: fix the cause'
            " that `watchword report drills` shows, and repeat the drill"
        )
        yield warning("drill_failed", text, since_ms=drill.at_ms)
    due_ms = (drill.at_ms or created_ms) + DRILL_OVERDUE_MS
    if "backups" in found.services and due_ms < now_ms:
        # Outside containers, only a site with the packaged units has a recovery kit.
        advice = (
            "run `systemctl start watchword-drill`" if found.HasField("kit") else "schedule `watchword drill --stored`"
        )
        advice = "run `watchword drill --stored` in the first container" if in_container else advice
        text = f"no restore drill has run for two days: {advice}"
        yield warning("drill_overdue", text, since_ms=due_ms)


def find_offsite_drill_problems(
    found: ListMachinesResponse, folders: Collection[str], now_ms: int
) -> Iterator[SiteProblem]:
    """`folders` has the state of each node's backup folder.

    Machines can't read the off-site copies, so the nightly drill says nothing about them. Where no other copy would
    survive, an administrator must test them with the kit.
    """
    drill = found.last_offsite_drill
    url = offsite_url(found)
    if not url:
        return
    is_tested = drill.offsite_url == url
    due_ms = drill.at_ms + OFFSITE_DRILL_DAYS * 86_400_000 if is_tested else 0
    if is_tested and drill.failed_step == DRILL_LACKS_MEMORY:
        text = (
            "the drill with the off-site copies was not started: on a machine with more memory, run:"
            " watchword drill --kit KIT"
        )
        yield warning("offsite_drill_lacks_memory", text, since_ms=drill.at_ms)
    elif is_tested and drill.failed_step:
        text = (
            f'the drill with the off-site copies has failed at the step "{drill.failed_step}": fix the cause, and run:'
            " watchword drill --kit KIT"
        )
        yield warning("offsite_drill_failed", text, since_ms=drill.at_ms)
    elif not {"local", "unproven"}.isdisjoint(folders) and "shared" not in folders and due_ms < now_ms:
        text = (
            "only the off-site copies would survive the machines, and no drill has restored from them in the last"
            f" {OFFSITE_DRILL_DAYS} days; run: watchword drill --kit KIT"
        )
        yield warning("offsite_drill_overdue", text, since_ms=due_ms)
