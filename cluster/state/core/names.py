"""Defines the form of names, network addresses and certificate identities for the state, the services and the nodes.

A Watchword certificate carries one identity, a URI among its subject alternative names:

    watchword://CLUSTER/node/MEMBER is a node, by its member id.
    watchword://CLUSTER/client/NAME is a client. NAME/2 is its identity after it was revoked and added again.
    watchword://CLUSTER/machine/NAME/N      a machine's agent; with /SERVICE+SERVICE, a program that the agent runs
    watchword://CLUSTER/join/INVITATION is a node that is about to join, by the id of its invitation.

A staff member in the console has the identity watchword://CLUSTER/person/USER. No certificate carries it: the cluster
assigns it to calls that have a session (`staff.console`). Likewise, calls with an API key have the identity
watchword://CLUSTER/key/NAME (`api_keys.keys`).
"""

import ipaddress
import re
from typing import Final, Literal, NamedTuple

# Text is measured in bytes of UTF-8.
USER_ID_BYTES_MAX: Final = 256


CLIENT_NAME: Final = re.compile(r"[A-Za-z0-9._@-]{1,64}")
NODE_NAME: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:-]{0,63}")
LOCATION: Final = re.compile(r"[a-z0-9][a-z0-9._-]{0,31}")
LOCATION_FORM: Final = "1 to 32 lowercase letters, digits or . _ -, beginning with a letter or digit"
LEASE_NAME: Final = re.compile(r"[A-Za-z0-9._@/-]{1,64}")
# SOURCE:NAME, which `sourced_groups` describes. The limit is that of a whole list.
_GROUP_NAME: Final = r"[^; \x00-\x1f][^;\x00-\x1f]{0,1023}"
SOURCED_GROUP: Final = re.compile(rf"{LEASE_NAME.pattern}: *{_GROUP_NAME}")
GROUP: Final = re.compile(rf"(?:{SOURCED_GROUP.pattern}|(?!{LEASE_NAME.pattern}:){_GROUP_NAME})")  # or a bare NAME
SOURCED_GROUPS_BYTES_MAX: Final = 2_048
SERIAL_NUMBER: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:/-]{0,63}")  # of a token
KEK_ID: Final = re.compile(r"[0-9a-f]{16}")  # the id of a key-encryption key
_ADDRESS: Final = re.compile(r"(?:\[(?P<v6>[0-9A-Fa-f:.%]+)\]|(?P<host>[A-Za-z0-9._-]+)):(?P<port>[0-9]{1,5})")
STAFF_USER: Final = "person/"  # after the prefix of a cluster
KEY: Final = "key/"
MACHINE: Final = "machine/"
SERVICE: Final = "service/"  # the identity in the log of all programs that agents run for the same services
PORT_MAX: Final = 65_535
ALL_ADDRESSES: Final = "*"  # as a host to listen on
_IDENTITY: Final = re.compile(
    r"watchword://(?P<cluster>[0-9a-f]{32})/"
    rf"(?:node/(?P<node>{CLIENT_NAME.pattern})"
    rf"|client/(?P<client>{CLIENT_NAME.pattern}(?:/(?:[2-9]|[1-9][0-9]{{1,3}}))?)"
    rf"|machine/(?P<machine>{NODE_NAME.pattern}/[0-9]{{1,16}}(?:/[a-z+]{{1,128}})?)"
    r"|join/(?P<join>[0-9a-f]{32}))"
)
_LOWER: Final = {letter: letter | 0x20 for letter in range(ord("A"), ord("Z") + 1)}


class Address(NamedTuple):
    """Where a node listens or is reached. As text: `HOST:PORT`, with an IPv6 address in brackets."""

    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


class CertificateIdentity(NamedTuple):
    """The node, client or invitation that a certificate stands for. A client's `name` includes its generation."""

    cluster_id: str
    kind: Literal["node", "client", "join", "machine"]
    name: str

    @property
    def uri(self) -> str:
        return f"{client_prefix(self.cluster_id)}{self.kind}/{self.name}"

    @property
    def client(self) -> str:
        """The identity under which its commands stand in the log: see `site.machines`."""
        if self.kind == "machine" and self.name.count("/") == 2:
            return f"{client_prefix(self.cluster_id)}{SERVICE}{self.name.rpartition('/')[2]}"
        return self.uri


def is_user_id(key: bytes) -> bool:
    """Whether a user id has an allowed length. `key` is the id in UTF-8; services normalize it first."""
    return 0 < len(key) <= USER_ID_BYTES_MAX


def serial_key(serial: str) -> bytes:
    """Return the table key of a token's serial number, which is case-insensitive."""
    return serial.upper().encode()


def client_prefix(cluster_id: str) -> str:
    """Return the prefix of all identities of a cluster. Records store identities without it."""
    return f"watchword://{cluster_id}/"


def client_name(identity: str) -> str:
    """The name in a client's identity; empty for any other identity."""
    kind, _, name = identity.split("/", 3)[-1].partition("/")
    return name.partition("/")[0] if kind == "client" else ""


def services_of(client_short: str) -> list[str]:
    """The services of the site that an identity in the log stands for; none for any other client."""
    return client_short.removeprefix(SERVICE).split("+") if client_short.startswith(SERVICE) else []


def parse_address(text: str) -> Address:
    """Read `HOST:PORT` or `[IPV6]:PORT`.

    Raises:
        ValueError: the text has another form, or the port is out of range.
    """
    match = _ADDRESS.fullmatch(text)
    if match is None or not 1 <= int(match["port"]) <= PORT_MAX:
        raise ValueError("not HOST:PORT")
    return Address(match["v6"] or match["host"], int(match["port"]))


def is_ip_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


def is_loopback(host: str) -> bool:
    return host == "localhost" or (is_ip_address(host) and ipaddress.ip_address(host).is_loopback)


def parse_identity(uri: str) -> CertificateIdentity | None:
    """The identity that a URI names; None if the URI is not one of Watchword's."""
    match = _IDENTITY.fullmatch(uri)
    if match is None:
        return None
    if match["node"] is not None:
        return CertificateIdentity(match["cluster"], "node", match["node"])
    if match["machine"] is not None:
        return CertificateIdentity(match["cluster"], "machine", match["machine"])
    if match["join"] is not None:
        return CertificateIdentity(match["cluster"], "join", match["join"])
    return CertificateIdentity(match["cluster"], "client", match["client"])


def fold_name(name: str) -> str:
    """The name of an application or a group as it is compared. Only ASCII is folded: Unicode tables differ."""
    return name.lower() if name.isascii() else name.translate(_LOWER)
