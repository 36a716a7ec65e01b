"""The outage of a front end that the site needs, and that no machine runs. It is pure."""

from typing import Final

from cluster.state.site.declarations import SERVICES
from watchword.machines import is_silent
from watchword.problems import outage
from watchword.v1.problems_pb2 import SiteProblem
from watchword.v1.site_pb2 import ListMachinesResponse, Machine

FRONT_ENDS: Final = frozenset(name for name, each in SERVICES.items() if each.probe == "front_end")
GRACE_MS: Final = 45_000  # longer than a service or its agent takes to restart


def runs(machine: Machine, service: str) -> bool:
    """Whether users reach the service on this machine. Pages also need HAProxy, if the machine has it."""
    programs = machine.report.programs
    if is_silent(machine) or (
        SERVICES[service].command == "web" and any(e.name == "haproxy" and e.problem for e in programs)
    ):
        return False
    return service in machine.services and any(service in each.services and not each.problem for each in programs)


class FrontEnds:
    """Remembers when each needed front end last ran on any machine. `now_ms` counts from the node's start."""

    def __init__(self) -> None:
        self._ran_ms: dict[str, int] = {}
        self._looked_ms = 0  # a front end that the site has only just begun to need gets its time from here

    def problems(self, found: ListMachinesResponse, now_ms: int) -> list[SiteProblem]:
        self._ran_ms = {
            each: now_ms if any(runs(m, each) for m in found.machines) else self._ran_ms.get(each, self._looked_ms)
            for each in sorted(FRONT_ENDS.intersection(found.services))
        }
        self._looked_ms = now_ms
        return [_problem(each) for each, ran_ms in self._ran_ms.items() if now_ms - ran_ms >= GRACE_MS]


def _problem(service: str) -> SiteProblem:
    text = (
        f"no machine runs the service {service}, so no user can sign in with it: fix the problems of its machines, or"
        " assign it to one with `watchword machine set`"
    )
    return outage("front_end_down", text, subject=service)
