"""The file names and ports of a development cluster. `up` creates one, and `restore` can restore a node into it.

Ports: clients from PORT on, peers from PORT + 6 on, metrics from PORT + 12 on; node-1 has the first of each.
`Layout` has those of the services, from PORT + 18 on.
"""

from pathlib import Path

import msgspec

from cluster.node import bootstrap
from cluster.node.errors import ConfigurationError
from cluster.state.core.names import Address
from tools.nodes.development_defaults import NODES_MAX
from watchword.paths import exists
from watchword.toml_files import toml_of

LOOPBACK = "127.0.0.1"
SIMULATORS = "127.0.0.2"  # also loopback; the simulated servers need fixed ports, and LOOPBACK has none left
LAYOUT_FILE = "development.toml"
PROFILE_FILE = "client.toml"
KEK_FILE = "kek.key"
LOG_FILE = "log"


class Layout(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The number of nodes and the first port, which the first start decides."""

    nodes: int
    port: int

    def node(self, number: int) -> bootstrap.NewNode:
        """Node `number`, from 1."""
        return bootstrap.NewNode(
            name=f"node-{number}",
            client=Address(LOOPBACK, self.port + number - 1),
            peer=Address(LOOPBACK, self.port + NODES_MAX + number - 1),
            metrics=Address(LOOPBACK, self.port + 2 * NODES_MAX + number - 1),
            further_hosts=("localhost", "::1"),
        )

    def all_nodes(self) -> list[bootstrap.NewNode]:
        return [self.node(number) for number in range(1, self.nodes + 1)]

    @property
    def web_port(self) -> int:
        """The next port is that of the stand-in for Microsoft Entra ID."""
        return self.port + 3 * NODES_MAX

    @property
    def app_port(self) -> int:
        return self.web_port + 2

    @property
    def demo(self) -> Address:
        """The demo page has the metrics port of the last possible node, if there is no such node."""
        return Address(LOOPBACK if self.nodes < NODES_MAX else SIMULATORS, self.web_port - 1)

    @property
    def radius_ports(self) -> tuple[int, int]:
        """For authentication and accounting. They are UDP ports, so they don't collide with those of the pages."""
        return self.web_port, self.web_port + 1

    @property
    def mail_server(self) -> Address:
        return Address(SIMULATORS, self.web_port)

    @property
    def sms_center(self) -> Address:
        return Address(SIMULATORS, self.web_port + 1)

    @property
    def ldap_proxy(self) -> Address:
        return Address(SIMULATORS, self.app_port)

    @property
    def directory_server(self) -> Address:
        return Address(SIMULATORS, self.port)

    @property
    def sip_trunk(self) -> Address:
        """A UDP port."""
        return Address(LOOPBACK, self.app_port)


def layout_of(directory: Path) -> Layout | None:
    """The layout of the development cluster in a directory; None if there is none. Raises ConfigurationError."""
    file = directory / LAYOUT_FILE
    return read_layout(file) if exists(file) else None


def read_layout(file: Path) -> Layout:
    try:
        return msgspec.convert(toml_of(file.read_bytes()), Layout)
    except (OSError, ValueError, msgspec.ValidationError) as error:
        raise ConfigurationError(
            f"{file} must have the two lines nodes = N and port = PORT; correct it, or use another --dir"
        ) from error
