"""Checks all ports of a development cluster, and finds other ones if one is in use."""

import socket
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import count
from pathlib import Path

from cluster.node.certificates.listening_sockets import listen, make_listen_error
from cluster.node.errors import AddressError
from cluster.state.core.names import Address
from demo.files import COMPANY
from tools.nodes.development_defaults import NODES, PORT, PORT_MAX
from tools.nodes.development_layout import LAYOUT_FILE, LOOPBACK, Layout
from tools.output import program, shown_path

STEP = 100  # between the first ports that are tried


def check_tcp(name: str, address: Address, advice: str) -> None:
    listen(address, name, advice).close()


@dataclass(frozen=True, slots=True)
class Ports:
    """The ports that `watchword up` needs with these options."""

    directory: Path
    web: bool
    phones: bool

    def check_new(self, layout: Layout) -> None:
        """Raises AddressError."""
        self.check(layout, partial(self._check_all, layout))

    def check(self, layout: Layout, attempt: Callable[[str], None]) -> None:
        """Run a check that takes the advice for its error. Other ports are only probed if it fails."""
        try:
            attempt("")
        except AddressError:
            attempt(self._advise(layout))

    def check_services(self, layout: Layout, advice: str) -> None:
        """Raises AddressError."""
        for name, address in self._tcp_services(layout):
            check_tcp(f"the address of {name}", address, advice)
        for name, address in self._udp_services(layout):
            with socket.socket(type=socket.SOCK_DGRAM) as udp:
                try:
                    udp.bind(address)
                except OSError as error:
                    raise make_listen_error(
                        address, f"the UDP port of {name}", str(error.strerror).lower(), advice
                    ) from error

    def _advise(self, layout: Layout) -> str:
        """Advice with a command that works as typed. An existing cluster keeps its ports, so it needs a new folder."""
        folder = self.directory.absolute()
        if (folder / LAYOUT_FILE).exists():
            folder = next(each for number in count(2) if not (each := Path(f"{folder}-{number}")).exists())
        wanted = {"--web": self.web, "--phones": self.phones, f"--nodes {layout.nodes}": layout.nodes != NODES}
        words = [program(), "up", *(each for each in wanted if wanted[each]), "--dir", shown_path(folder)]
        for port in range(max(PORT, layout.port) + STEP, PORT_MAX, STEP):
            with suppress(AddressError):
                self._check_all(Layout(layout.nodes, port), "")
                return f"stop the program that uses it, or run: {' '.join(words)} --port {port}"
        return "stop the program that uses it"

    def _check_all(self, layout: Layout, advice: str) -> None:
        for node in layout.all_nodes():
            addresses = {"client_address": node.client, "peer_address": node.peer, "metrics_address": node.metrics}
            for option, address in addresses.items():
                if address is not None:
                    check_tcp(option, address, advice)
        self.check_services(layout, advice)

    def _tcp_services(self, layout: Layout) -> Iterator[tuple[str, Address]]:
        if self.web:
            yield "--web", Address(LOOPBACK, layout.web_port)
            yield "the app", Address(LOOPBACK, layout.app_port)
            yield "the mail server", layout.mail_server
        if self.phones:
            yield "the simulated SMS center", layout.sms_center
        if self.web and self.phones:
            yield "the demo", layout.demo
            yield "the LDAP proxy", layout.ldap_proxy
        if (self.web and self.phones) or (self.directory / COMPANY).exists():
            yield "the simulated directory", layout.directory_server

    def _udp_services(self, layout: Layout) -> Iterator[tuple[str, Address]]:
        if self.phones:
            yield "the simulated phones", layout.sip_trunk
        if self.web and self.phones:
            yield from (("RADIUS", Address(LOOPBACK, port)) for port in layout.radius_ports)
