"""The file in which the agent tells this machine's alerts connector why its node has stopped.

Agents report that to the nodes, so it would reach no one while no node runs.
"""

from collections.abc import Iterable
from pathlib import Path
from typing import Final

from google.protobuf.message import DecodeError

from watchword.v1.problems_pb2 import ListProblemsResponse, SiteProblem

FILE: Final = Path("sockets/alerts/node-problems")  # beside the configuration, where an agent publishes files
BYTES_MAX: Final = 64 * 1024


def encode_problems(problems: Iterable[SiteProblem]) -> bytes:
    return ListProblemsResponse(problems=problems).SerializeToString()


def read(path: Path) -> list[SiteProblem]:
    """Blocks on the disk. A connector that was started by hand has no such file."""
    try:
        with path.open("rb") as file:
            return [*ListProblemsResponse.FromString(file.read(BYTES_MAX)).problems]
    except OSError, DecodeError:
        return []
