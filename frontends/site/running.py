"""Where the site's services run. It is pure."""

from typing import Any

from watchword.machines import STILL_STARTING, is_pending, is_silent
from watchword.v1.site_pb2 import ListMachinesResponse


def services_of(found: ListMachinesResponse) -> list[dict[str, Any]]:
    """Every service on every machine, as --json has them. `state`: running, starting, failed or offline."""
    rows = []
    for machine in found.machines:
        for service in machine.services:
            programs = [each for each in machine.report.programs if service in each.services]
            problem = next((each.problem for each in programs if each.problem), "")
            if service in {"backups", "offsite"} and not programs:  # only an agent with a node reports them
                continue
            if programs:
                state = "starting" if problem == STILL_STARTING else "failed" if problem else "running"
            else:
                state = "starting" if is_pending(machine, found) else "failed"
            rows.append(
                {
                    "machine": machine.name,
                    "service": service,
                    "state": "offline" if is_silent(machine) else state,
                    "revision": machine.report.revision,
                    "addresses": [address for each in programs for address in each.addresses],
                    "problem": problem,
                }
            )
    return rows
