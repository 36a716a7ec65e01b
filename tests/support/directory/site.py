"""A Watchword node with a directory connector, and its configuration."""

import shlex
import subprocess
from dataclasses import dataclass, field
from pathlib import Path

from connectors.directory.configuration import Configuration, load_configuration
from connectors.directory.run import Comparison, synchronise
from tests.support.command_lines import commands_of
from tests.support.end_to_end.running import COMMAND, Cluster
from watchword.internal_client import InternalClient
from watchword.profile import load_profile
from watchword.v1.administration_pb2 import User


def connector_profile(cluster: Cluster) -> Path:
    """The profile of a new client with the role connector, created with the manual's command."""
    directory = cluster.directory / "directory"
    if not directory.exists():
        add, _ = commands_of("examples/ldap.toml")[0].split(" && ")
        arguments = [*shlex.split(add), "--profile", str(cluster.directory / "client.toml")]
        subprocess.run([*COMMAND, *arguments], cwd=cluster.directory, check=True, capture_output=True, timeout=60)
    return directory / "client.toml"


@dataclass
class Site:
    """A connector with its own lease.

    The methods' `text` has the tables of the configuration. Profile, lease and the options in `top` come before them.
    """

    cluster: Cluster
    directory: Path
    lease: str
    password: str = field(repr=False)

    def configured(self, text: str, top: str = "") -> Configuration:
        return load_configuration(self.written(text, top))

    def written(self, text: str, top: str = "") -> Path:
        secret = self.directory / "password"
        secret.touch(0o600)
        secret.write_text(self.password)
        path = self.directory / f"{self.lease}.toml"
        path.write_text(f'profile = "{connector_profile(self.cluster)}"\nlease = "{self.lease}"\n{top}\n{text}')
        return path

    def client(self) -> InternalClient:
        """An operator's client."""
        return self.cluster.client()

    async def sync(self, configuration: Configuration, *, full: bool = False, by_names: bool = False) -> Comparison:
        async with InternalClient(load_profile(configuration.profile)) as client:
            return await synchronise(client, configuration, lambda _done, _of: None, full=full, by_names=by_names)

    async def users(self) -> dict[str, User]:
        """The users that the connector keeps."""
        async with self.client() as client:
            return {user.user_id: user for user in (await client.list_users(source=self.lease, page_size=1000)).users}
