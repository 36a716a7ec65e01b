"""The agent of a development cluster. It is the one of production, and runs the site's services on loopback.

DIR/agent has its files (`agent.directory`), and one log for the agent and its services.
"""

import asyncio
import os
import shutil
import socket
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Final

import tomli_w

from cluster.node.certificates.listening_sockets import listen
from cluster.node.errors import AddressError
from cluster.state.core.names import Address
from demo.files import DevelopmentDirectory
from demo.program import DevelopmentProgram, wait_until_serving
from tools.agent import run_agent
from tools.cluster.services_view import is_pending, problems_of
from tools.nodes.development_layout import LOOPBACK
from tools.output import Output, shown_path
from watchword.client import TIMEOUT_S_MAX
from watchword.errors import WatchwordError
from watchword.internal_client import InternalClient
from watchword.profile import load_profile

MACHINE: Final = "development"
DIRECTORY: Final = "agent"
LOOPBACK_V6: Final = "::1"  # for programs that resolve `localhost` to IPv6 only
RETRY_S: Final = 0.3

# Adds to the site with an operator's client, before the agent starts. Returns further options for agent.toml.
Preparation = Callable[[InternalClient], Awaitable[dict[str, Any]]]


@dataclass(slots=True)
class DevelopmentAgent(DevelopmentProgram):
    """`notifications` receives the agent's READY=1, as systemd does in production."""

    option = ""
    place: DevelopmentDirectory = field(kw_only=True)
    preparations: Sequence[Preparation] = field(kw_only=True)
    output: Output = field(kw_only=True)
    notifications: socket.socket = field(kw_only=True)
    has_started: bool = False
    has_taken_site: bool = False

    @classmethod
    def make(cls, place: DevelopmentDirectory, preparations: Sequence[Preparation], output: Output) -> DevelopmentAgent:
        directory = place.path / DIRECTORY
        directory.mkdir(mode=0o700, exist_ok=True)
        notifications = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        notifications.bind("")  # the kernel chooses an abstract name
        return cls(directory, place=place, preparations=preparations, output=output, notifications=notifications)

    @property
    def title(self) -> str:
        return "the agent"

    def serve(self) -> int:
        os.environ["NOTIFY_SOCKET"] = f"@{self.notifications.getsockname()[1:].decode()}"
        try:
            self._write_options(asyncio.run(self._prepare()))
            return run_agent(self.directory, None, Output())
        except WatchwordError as error:
            return Output().error(error)

    async def _prepare(self) -> dict[str, Any]:
        """Enroll the machine if necessary, and run the preparations. Returns their options."""
        from agent.directory import profile_path
        from agent.enrollment import enroll

        operator = load_profile(self.place.profile)
        options: dict[str, Any] = {}
        async with InternalClient(operator, timeout_s=TIMEOUT_S_MAX) as client:  # all programs start at once
            await wait_until_serving(client)
            if not await self._is_enrolled():
                shutil.rmtree(profile_path(self.directory).parent, ignore_errors=True)
                (self.directory / "last-good").unlink(missing_ok=True)  # it may be newer than a restored site
                await enroll(client, MACHINE, self.directory, operator.endpoints)
            for prepare in self.preparations:
                options |= await prepare(client)
        return options

    async def _is_enrolled(self) -> bool:
        """Whether the cluster accepts the agent's certificate. After a restore, it may not."""
        from agent.directory import profile_path

        try:
            async with InternalClient(load_profile(profile_path(self.directory))) as client:
                await client.follow_site()
        except WatchwordError:
            return False
        return True

    def _write_options(self, further: dict[str, Any]) -> None:
        from agent.directory import OPTIONS_FILE

        layout = self.place.layout
        options = {
            "radius_listen": [f"{LOOPBACK}:{port}" for port in layout.radius_ports],
            "ldap_listen": [str(layout.ldap_proxy)],
            "web_listen": _list_loopback_addresses(layout.web_port),
            "app_listen": _list_loopback_addresses(layout.app_port),
            "calls_address": LOOPBACK,
        }
        text = f"# Written at each start of `watchword up`.\n{tomli_w.dumps(options | further)}"
        (self.directory / OPTIONS_FILE).write_text(text, encoding="utf-8")

    async def is_ready(self) -> bool:
        """Whether the agent has dealt with the present site, or has ended."""
        with suppress(BlockingIOError):
            self.has_started = self.has_started or bool(self.notifications.recv(256))
        if self.has_started and not self.has_taken_site:
            with suppress(WatchwordError):
                self.has_taken_site = await self._has_taken_site()
        return self.has_taken_site or self.has_ended()

    async def _has_taken_site(self) -> bool:
        async with InternalClient(load_profile(self.place.profile), timeout_s=2.0) as client:
            found = await client.list_machines()
        if any(each.name == MACHINE and is_pending(each, found) for each in found.machines):
            return False
        for problem in problems_of(found):
            self.output.note(f"warning: {problem}")
        return True

    def lines(self) -> list[str]:
        return [f"agent    runs the services of the site file; log: {shown_path(self.directory / 'log')}"]


def _list_loopback_addresses(port: int) -> list[str]:
    """The port on loopback, and also on IPv6 if this machine has that."""
    addresses = [Address(LOOPBACK, port)]
    with suppress(AddressError):
        listen(Address(LOOPBACK_V6, port), "web_listen", "").close()
        addresses.append(Address(LOOPBACK_V6, port))
    return [str(each) for each in addresses]
