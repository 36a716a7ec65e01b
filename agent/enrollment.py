"""Adds a machine to the cluster, and gives its agent a certificate."""

from collections.abc import Sequence
from pathlib import Path
from typing import Final

from agent.machine.client_files import stage_client_files
from watchword.errors import InvalidArgument
from watchword.internal_client import InternalClient

CLIENT: Final = "client"  # in an agent's directory, the folder with its profile


async def enroll(
    client: InternalClient, name: str, directory: Path, endpoints: Sequence[str], services: Sequence[str] = ()
) -> None:
    """Add the machine, and write its agent's key, certificate and profile into the agent's directory."""
    try:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)  # noqa: ASYNC240 - nothing else runs yet
    except OSError as error:
        raise InvalidArgument(f"{directory} can't be made ({error.strerror})", advice="name another one") from error
    with stage_client_files(directory / CLIENT, "agent") as made:
        answer = await client.add_machine(name, made.request, services)
        made.finish(answer.certificate_chain, answer.root_certificate, endpoints)
