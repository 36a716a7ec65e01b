"""How far the machines are with the site, and what is wrong with their services. It is pure."""

from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Any, Final

from frontends.site.running import SILENT_MS, is_pending, is_silent, services_of
from tools.times import duration
from watchword.v1.site_pb2 import ListMachinesResponse, Machine

__all__ = ["SILENT_MS", "is_pending", "is_silent", "services_of"]  # the console uses these, too

COLUMNS: Final = ("MACHINE", "SERVICE", "STATE", "REVISION", "ADDRESS")


def problems_of(found: ListMachinesResponse) -> Iterator[str]:
    """What needs a repair, with what to do."""
    for machine in found.machines:
        if is_silent(machine):
            if machine.services:
                yield f"the agent of {machine.name} is offline: start it, or run `watchword machine remove`"
            continue
        if machine.report.problem:
            yield f"{machine.name} could not take the latest change of the site: {machine.report.problem}"
        for each in machine.report.programs:
            if each.problem and each.problem not in machine.report.problem:
                state = "is failing" if each.name == "offsite" else "is not running"
                yield f"{each.name} {state} on {machine.name}: {each.problem}"
    if found.offsite.overdue:
        age = duration(found.offsite.age_ms)
        what = f"the newest off-site copy is {age} old" if found.offsite.confirmed else f"no off-site copy for {age}"
        yield f"{what}: run `watchword site check`"
    yield from _certificate_problems(found)
    for service in found.services:
        if not any(service in each.services for each in found.machines):
            yield f"no machine runs the service {service}: start `watchword agent`, or use `watchword machine set`"
        elif service == "backups" and not any(_may_back_up(each, found) for each in found.machines):
            yield "no machine with a node runs the service backups: start `watchword agent` with --node"


def certificates_of(found: ListMachinesResponse) -> list[dict[str, Any]]:
    """The certificates that browsers see, as --json has them. For each host name, the worst report counts."""
    reports = [each for machine in found.machines if not is_silent(machine) for each in machine.report.certificates]
    reports.sort(key=lambda each: (each.host, bool(each.problem), each.expires_soon, each.temporary))
    fields = ("host", "source", "temporary", "expires_ms", "expires_soon", "problem")
    return [*{each.host: {name: getattr(each, name) for name in fields} for each in reports}.values()]


def _certificate_problems(found: ListMachinesResponse) -> Iterator[str]:
    for each in certificates_of(found):
        if each["problem"]:
            yield f"the certificate for {each['host']} can't be ordered by ACME: {each['problem']}"
        if each["expires_soon"]:
            day = datetime.fromtimestamp(each["expires_ms"] / 1000, UTC).date()
            advice = "check ACME" if each["source"] == "acme" else "store a new one with `watchword secret set`"
            yield f"the certificate for {each['host']} is valid only until {day}: {advice}"


def offsite_of(found: ListMachinesResponse) -> dict[str, Any] | None:
    """The newest off-site copy, as --json has it; None if the site has no such copies."""
    if not found.HasField("offsite"):
        return None
    copy, programs = found.offsite, (each for machine in found.machines for each in machine.report.programs)
    return {
        "url": next((url for each in programs if each.name == "offsite" for url in each.addresses), None),
        "age_ms": copy.age_ms if copy.confirmed else None,
        "overdue": copy.overdue,
        "weakness": copy.weakness or None,
    }


def offsite_lines(found: ListMachinesResponse) -> Iterator[str]:
    if copy := offsite_of(found):
        yield "newest off-site copy: " + ("none yet" if copy["age_ms"] is None else f"{duration(copy['age_ms'])} old")


def warnings_of(found: ListMachinesResponse) -> Iterator[str]:
    if found.offsite.weakness:
        yield f"an intruder on a machine may be able to destroy the off-site copies: {found.offsite.weakness}"
    if (url := (offsite_of(found) or {}).get("url")) and found.HasField("kit") and found.kit.offsite_url != url:
        advice = "run: watchword kit create --from KIT --offsite-account NAME"
        yield f"the recovery kit can't read the off-site copies; {advice}"
    for each in certificates_of(found):
        if each["temporary"]:
            is_ordered = each["source"] == "acme"
            advice = "the CA has not issued one yet" if is_ordered else "add certificate_file and key, or [web.acme]"
            yield f"{each['host']} has a temporary certificate, which browsers don't trust: {advice}"


def _may_back_up(machine: Machine, found: ListMachinesResponse) -> bool:
    has_node = any("backups" in each.services for each in machine.report.programs)
    return "backups" in machine.services and (has_node or is_pending(machine, found))


def row_of(service: dict[str, Any]) -> tuple[str, ...]:
    """The cells under COLUMNS."""
    first = "".join(service["addresses"][:1])
    return service["machine"], service["service"], service["state"], str(service["revision"]), first
