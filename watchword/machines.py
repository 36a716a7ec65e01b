"""Interprets what `Client.list_machines` returns. It is pure."""

from typing import Final

from watchword.v1.site_pb2 import CertificateReport, ListMachinesResponse, Machine

SILENT_MS: Final = 15_000
# The problem of a program that takes long to start. It also ends that of a machine whose change waits for the program.
STILL_STARTING: Final = "it is still starting"


def is_silent(machine: Machine) -> bool:
    return machine.silent_ms >= SILENT_MS


def machine_in(identity: str) -> str:
    """The name in an agent's identity, which ends in `machine/NAME/ENROLLED`; empty for any other identity."""
    return identity.partition("/machine/")[2].partition("/")[0]


def is_pending(machine: Machine, found: ListMachinesResponse) -> bool:
    """Whether the machine has not dealt with the latest change yet."""
    return machine.report.changed_ms < found.changed_ms


def is_slow(machine: Machine) -> bool:
    """Whether the latest change has not failed on the machine, but waits there for a program that is still starting."""
    return machine.report.problem.endswith(STILL_STARTING)


def holders_of(found: ListMachinesResponse, address: str) -> list[str]:
    """The machines that hold this floating address."""
    return [each.name for each in found.machines if address in each.floating_addresses and not is_silent(each)]


def web_certificates(found: ListMachinesResponse) -> list[CertificateReport]:
    """The certificates that browsers see. For each host name, the worst report counts."""
    reports = [report for machine in found.machines if not is_silent(machine) for report in machine.report.certificates]
    reports.sort(key=lambda report: (report.host, bool(report.problem), report.expires_soon, report.temporary))
    return [*{report.host: report for report in reports}.values()]


def offsite_url(found: ListMachinesResponse) -> str | None:
    programs = (program for machine in found.machines for program in machine.report.programs)
    return next((url for program in programs if program.name == "offsite" for url in program.addresses), None)
