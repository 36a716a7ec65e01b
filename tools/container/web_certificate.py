"""Keeps the site's secrets `web-certificate` and `web-key` equal to the pair that the platform mounts and renews.

No call returns a secret or its digest. So the container keeps a receipt for each secret that it has stored: the value's
digest, and the version and time that the cluster gave it. A renewal changes the first. A restore to an earlier time,
`secret set` and `secret remove` change the others. Without its receipts, a container stores the pair once more, which
restarts nothing if the values are the same.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Mapping
from datetime import UTC, datetime
from hashlib import sha256
from pathlib import Path
from typing import Final

import msgspec
from structlog.typing import FilteringBoundLogger

from agent.directory import profile_path
from agent.leases import hold_lease
from agent.machine.container import Layout
from agent.machine.host import ContainerHost
from cluster.state.site.records import TURN
from datastore.errors import DatastoreError
from datastore.private_files import replace_file
from tools.container.tls_folder import check_pair, read_pair
from watchword.errors import Unavailable, WatchwordError
from watchword.internal_client import InternalClient
from watchword.paths import exists
from watchword.profile import load_profile
from watchword.v1.site_pb2 import SecretSummary

CERTIFICATE_SECRET: Final = "web-certificate"  # noqa: S105 - its name
KEY_SECRET: Final = "web-key"  # noqa: S105 - its name
RECEIPTS_FILE: Final = "web-certificate.json"
POLL_S: Final = 2.0
TURN_WAIT_S: Final = 120.0


class Receipt(msgspec.Struct, frozen=True):
    """Says which value one version of a secret has. The time is needed because versions repeat after a restore."""

    sha256: str
    version: int
    set_ms: int

    @classmethod
    def from_secret(cls, value: bytes, secret: SecretSummary) -> Receipt:
        return cls(sha256(value).hexdigest(), secret.version, secret.set_ms)


class WebCertificate:
    """Stores the mounted pair whenever the cluster has another one. Only the first peer runs this."""

    def __init__(self, host: ContainerHost, folder: Path, log: FilteringBoundLogger) -> None:
        self._host = host
        self._folder = folder
        self._log = log
        self._receipts_file = host.layout.agent / RECEIPTS_FILE
        self._receipts = _load_receipts(self._receipts_file)
        self._logged_problem = ""

    async def run(self) -> None:
        """Run until canceled."""
        while True:
            if exists(self._host.profile):
                await self.follow_folder()
            await asyncio.sleep(POLL_S)

    async def follow_folder(self) -> None:
        """Store the mounted pair if that is needed, or log once why it can't be stored."""
        try:
            pair = await asyncio.to_thread(read_pair, self._folder)
            check_pair(pair, datetime.now(UTC))
            async with InternalClient(load_profile(self._host.profile)) as client:
                await self._store_changed(client, {CERTIFICATE_SECRET: pair.chain, KEY_SECRET: pair.key})
        except Unavailable:
            return  # the node logs why it doesn't answer
        except (WatchwordError, DatastoreError, OSError) as error:
            if str(error) != self._logged_problem:
                self._log.warning("web_certificate_not_stored", folder=str(self._folder), reason=str(error))
            self._logged_problem = str(error)
        else:
            self._logged_problem = ""

    async def _store_changed(self, client: InternalClient, values: Mapping[str, bytes]) -> None:
        stored = await _list_secrets(client, values)
        changed = [
            name
            for name, value in values.items()
            if self._receipts.get(name) != Receipt.from_secret(value, stored[name])
        ]
        if not changed:
            return
        is_in_use = any(secret.services for secret in stored.values())
        async with _keeping_agents_waiting(self._host.layout) if is_in_use else contextlib.nullcontext():
            for name in changed:
                await client.set_secret(name, values[name], stored[name].version)
        after = await _list_secrets(client, values)
        for name in changed:
            if after[name].version == stored[name].version + 1:  # otherwise, an operator has set it meanwhile
                self._receipts[name] = Receipt.from_secret(values[name], after[name])
        self._log.info("web_certificate_stored", secrets=changed)
        replace_file(self._receipts_file, msgspec.json.encode(self._receipts))


async def _list_secrets(client: InternalClient, values: Mapping[str, bytes]) -> dict[str, SecretSummary]:
    """Return the summaries of these secrets. A missing one has version 0."""
    existing = {secret.name: secret for secret in await client.list_secrets()}
    return {name: existing.get(name, SecretSummary()) for name in values}


@contextlib.asynccontextmanager
async def _keeping_agents_waiting(layout: Layout) -> AsyncIterator[None]:
    """Take this machine's turn to restart services, so that no agent tries the new certificate with the former key.

    Such an attempt would stop nothing, but it would be reported as a failed change. Only an agent can have the turn.
    """
    async with InternalClient(load_profile(profile_path(layout.agent))) as agent, hold_lease(agent, TURN, TURN_WAIT_S):
        yield


def _load_receipts(file: Path) -> dict[str, Receipt]:
    try:
        return msgspec.json.decode(file.read_bytes(), type=dict[str, Receipt])
    except OSError, ValueError:
        return {}
