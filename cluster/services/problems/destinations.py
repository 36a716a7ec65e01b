"""The problems of destinations that a restore after a break-in has turned off. It is pure."""

from cluster.services.site.file_facts import find_unconfirmed
from watchword.problems import warning
from watchword.v1.problems_pb2 import SiteProblem


def warn_of_unconfirmed(file: bytes) -> list[SiteProblem]:
    return [
        warning(
            "destination_unconfirmed",
            f"nothing is sent to {destination} until you confirm it: if it is yours, set confirmed = true in the table"
            f" [{table}] with `watchword site edit`; otherwise correct or remove that table",
            subject=table,
        )
        for table, destination in find_unconfirmed(file).items()
    ]
