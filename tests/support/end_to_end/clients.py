"""Certificates for programs that a test runs with hand-written files."""

import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from agent.machine.client_files import PROFILE, stage_client_files
from tests.support.end_to_end.running import COMMAND, WAIT_S, Cluster
from watchword.client import Client
from watchword.profile import Profile, load_profile
from watchword.v1.administration_pb2 import Role

CLIENT_FILES: Final = "client"
CLIENTS_MAX: Final = 1_000


async def ensure_client(
    operator: Client, endpoints: Sequence[str], directory: Path, name: str, roles: Sequence[Role.ValueType]
) -> Path:
    """Return the client's profile in `directory/client`. It is created at the first start, or if roles are missing."""
    files = directory / CLIENT_FILES
    if files.exists() and not set(roles) <= await roles_of(operator, name):
        await operator.revoke_client(name)
        shutil.rmtree(files)
    if not files.exists():
        with stage_client_files(files, name) as made:
            answer = await operator.add_client(name, roles, made.request)
            made.finish(answer.certificate_chain, answer.root_certificate, endpoints)
    return files / PROFILE


async def roles_of(operator: Client, name: str) -> set[Role.ValueType]:
    """Return the roles of the unrevoked client with this name."""
    clients = (await operator.list_clients(page_size=CLIENTS_MAX)).clients
    return {role for each in clients if each.name == name and not each.revoked_ms for role in each.roles}


def profile_of(cluster: Cluster, name: str, role: str) -> Profile:
    """The profile of a new client with this role."""
    out = cluster.directory / name
    command = [*COMMAND, "client", "add", name, "--role", role, "--out", str(out)]
    subprocess.run(
        [*command, "--profile", str(cluster.directory / "client.toml")], check=True, capture_output=True, timeout=WAIT_S
    )
    return load_profile(Path(out) / "client.toml")
