"""`watchword acknowledge`, and the form of a problem in JSON."""

from typing import TYPE_CHECKING, Annotated, Any

import typer

from tools.output import ExitCode
from tools.session import Session, command
from watchword.errors import FailedPrecondition, NotFound

if TYPE_CHECKING:
    from watchword.v1.problems_pb2 import SiteProblem


def register(app: typer.Typer) -> None:
    command(app, "acknowledge")(acknowledge)


async def acknowledge(
    session: Session,
    problem: Annotated[str, typer.Argument(metavar="ID", help="The ID that `watchword status` shows in brackets.")],
    days: Annotated[int, typer.Option(min=0, max=3650, help="For how long. 0 withdraws the acknowledgment.")] = 30,
) -> int:
    """Acknowledge a warning that is intended.

    It then no longer fails `status --check` or sends alerts. Critical problems cannot be acknowledged.

    With --json: {"id", "days"}

    For example: watchword acknowledge backups_not_shared@vpn-1 --days 365
    """
    from watchword.problems import id_of
    from watchword.v1.problems_pb2 import SEVERITY_CRITICAL

    async with session.client() as client:
        if days:
            found = {id_of(each): each for each in await client.list_problems()}
            if problem not in found:
                raise NotFound("the site has no problem with this ID", advice="`watchword status` shows the IDs")
            if found[problem].severity == SEVERITY_CRITICAL:
                raise FailedPrecondition("a critical problem cannot be acknowledged", advice="fix its cause")
        await client.acknowledge_problem(problem, days)
    how = f"acknowledged for {days} day{'s' * (days > 1)}" if days else "not acknowledged"
    session.output.answer({"id": problem, "days": days}, f"{problem} is {how}")
    return ExitCode.OK


def build_problem_document(problem: SiteProblem) -> dict[str, Any]:
    """A problem for --json."""
    from watchword.problems import id_of, severity_of

    return {
        "id": id_of(problem),
        "name": problem.name,
        "severity": severity_of(problem),
        "machine": problem.machine or None,
        "subject": problem.subject or None,
        "text": problem.text,
        "since_ms": problem.since_ms or None,
        "acknowledged": problem.acknowledged,
        "caused_by": problem.caused_by or None,
        "outage": problem.outage,
    }
