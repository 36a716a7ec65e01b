"""What `watchword status` shows of the machines' services. It is pure."""

from collections.abc import Iterator
from typing import Any, Final

from cluster.services.problems.site import find_site_problems
from frontends.site.running import services_of
from tools.times import duration
from watchword.machines import SILENT_MS, holders_of, is_pending, is_silent, offsite_url, web_certificates
from watchword.problems import needs_attention
from watchword.v1.site_pb2 import ListMachinesResponse

__all__ = ["SILENT_MS", "is_pending", "is_silent", "services_of"]  # the console uses these, too

COLUMNS: Final = ("MACHINE", "SERVICE", "STATE", "REVISION", "ADDRESS")
OF_CONTAINERS: Final = (
    "These are the containers' own addresses. Gateways need those at which your platform publishes the ports."
)


def certificates_of(found: ListMachinesResponse) -> list[dict[str, Any]]:
    """The certificates that browsers see, as --json has them."""
    fields = ("host", "source", "temporary", "expires_ms", "expires_soon", "problem")
    return [{name: getattr(each, name) for name in fields} for each in web_certificates(found)]


def offsite_of(found: ListMachinesResponse) -> dict[str, Any] | None:
    """The newest off-site copy, as --json has it; None if the site has no such copies."""
    if not found.HasField("offsite"):
        return None
    copy = found.offsite
    return {
        "url": offsite_url(found),
        "age_ms": copy.age_ms if copy.confirmed else None,
        "overdue": copy.overdue,
        "weakness": copy.weakness or None,
    }


def offsite_lines(found: ListMachinesResponse) -> Iterator[str]:
    if copy := offsite_of(found):
        yield "newest off-site copy: " + ("none yet" if copy["age_ms"] is None else f"{duration(copy['age_ms'])} old")


def holders_in(found: ListMachinesResponse) -> dict[str, list[str]]:
    """The machines that hold each floating address, as --json has them."""
    named = sorted({address for each in found.machines for address in each.floating_addresses})
    return {address: holders for address in named if (holders := holders_of(found, address))}


def floating_lines(found: ListMachinesResponse) -> Iterator[str]:
    return (f"floating address {address}: on {', '.join(names)}" for address, names in holders_in(found).items())


def problems_of(found: ListMachinesResponse) -> Iterator[str]:
    """What needs a repair after a change of the site, with what to do."""
    return (each.text for each in find_site_problems(found) if needs_attention(each))


def summary_of(services: list[dict[str, Any]]) -> str:
    running = [each for each in services if each["state"] == "running"]
    return f"services: {len(running)} of {len(services)} running"


def row_of(service: dict[str, Any]) -> tuple[str, ...]:
    """The cells under COLUMNS."""
    first = "".join(service["addresses"][:1])
    return service["machine"], service["service"], service["state"], str(service["revision"]), first
