"""The plug-in clients. Each has a secret in the URL that it calls, because plug-ins can send no other credential."""

import hashlib
import hmac
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from ipaddress import ip_address
from pathlib import Path

from connectors.configuration import read_secret_bytes
from frontends.addresses import Network, parse_network
from frontends.errors import ConfigurationError
from frontends.plugins.options import PluginClientOptions

# A secret must pass through URLs and forms without encoding, and must withstand guessing from the internet.
SECRET = re.compile(rb"[A-Za-z0-9_-]{32,}")


@dataclass(frozen=True, slots=True)
class PluginClient:
    options: PluginClientOptions
    networks: tuple[Network, ...]
    digest: bytes = field(repr=False)  # of the secret
    static_digest: bytes | None = field(repr=False)  # of the static password, if the client must send one

    def may_start_with(self, typed: str) -> bool:
        """Whether a request with this password may start a sign-in."""
        sent = _digest(typed.encode(errors="replace"))
        return self.static_digest is None or hmac.compare_digest(self.static_digest, sent)

    def may_come_from(self, address: str) -> bool:
        try:
            host = ip_address(address)
        except ValueError:
            return False
        return any(host in network for network in self.networks)


def load_clients(options: Iterable[PluginClientOptions], directory: Path) -> tuple[PluginClient, ...]:
    """Read the clients' secrets and networks. Raises ConfigurationError."""
    clients: dict[str, PluginClient] = {}
    digests: dict[bytes, str] = {}
    for client_options in options:
        where = f"plugins.clients: {client_options.name}"
        if client_options.name in clients:
            raise ConfigurationError(f"{where}: there are two clients of this name; rename one")
        digest = _digest_of(client_options.secret, "the secret", directory, where)
        if other := digests.get(digest):
            raise ConfigurationError(f"{where}: {other} has the same secret; give each client its own")
        digests[digest] = client_options.name
        networks = tuple(parse_network(network, where) for network in client_options.networks)
        static = (
            None
            if client_options.static_password is None
            else _digest_of(client_options.static_password, "static_password", directory, where)
        )
        clients[client_options.name] = PluginClient(client_options, networks, digest, static)
    return tuple(clients.values())


def find_client(clients: Sequence[PluginClient], secret: str) -> PluginClient | None:
    """Find the client with this secret, in constant time."""
    digest = _digest(secret.encode(errors="replace"))
    found = [client for client in clients if hmac.compare_digest(client.digest, digest)]
    return found[0] if found else None


def _digest_of(source: str, option: str, directory: Path, where: str) -> bytes:
    secret = read_secret_bytes(source, directory, where)
    if not SECRET.fullmatch(secret):
        raise ConfigurationError(
            f"{where}: {option} must consist of at least 32 letters, digits, - and _; `openssl rand -hex 32` makes one"
        )
    return _digest(secret)


def _digest(secret: bytes) -> bytes:
    return hashlib.sha256(secret).digest()
