"""The agent's only way to start a program. In a rehearsal, it refuses most programs, and limits the others."""

import errno
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import PurePath
from typing import Final

import msgspec

from agent.machine.host import this_host
from agent.plans import Plan
from agent.processes import Launch, Launcher
from agent.program_files import OPTIONS_FILE
from agent.trial.confinement import LIMITS_FILE, Limits, Server
from cluster.state.site.declarations import IN_TRIAL, ROUTES, SERVICES
from connectors.ldap import endpoint_of
from frontends.addresses import parse_address
from frontends.errors import ConfigurationError
from frontends.radius.options import SHORT_REQUEST_S_MAX
from frontends.site.reading import Tables
from frontends.site.services import HAPROXY
from watchword.v1.site_pb2 import Delivery

LOOPBACK: Final = ("127.0.0.0/8", "::1/128")
COMMANDS: Final = frozenset({HAPROXY, *(SERVICES[each].command for each in IN_TRIAL)})
# The tables with servers that check no passwords. They are removed, since one server may have both jobs.
LEFT_OUT: Final = ("forward", "accounting")


class Guarded:
    """A `Launcher` that passes the plans of a live site on to `launcher` as they are."""

    def __init__(self, launcher: Launcher) -> None:
        self._launcher = launcher
        self._networks: tuple[str, ...] | None = None

    def note(self, delivery: Delivery) -> None:
        """Call this before anything of a delivery is started. A rehearsal stays one."""
        if delivery.HasField("trial"):
            self._networks = tuple(delivery.trial.networks)

    @property
    def state(self) -> PurePath:
        return self._launcher.state

    @property
    def has_units(self) -> bool:
        return self._launcher.has_units

    def launch_of(self, plan: Plan) -> Launch:
        return self._launcher.launch_of(plan if self._networks is None else confine_plan(plan, self._networks))


def confine_plan(plan: Plan, networks: Sequence[str]) -> Plan:
    """The plan as a rehearsal runs it. Raises PermissionError."""
    if plan.command not in COMMANDS or not IN_TRIAL.issuperset(plan.services):
        raise PermissionError(errno.EACCES, f"a rehearsal does not run {plan.name}")
    options = {
        name: each for name, each in msgspec.json.decode(plan.files[OPTIONS_FILE]).items() if name not in LEFT_OUT
    }
    for client in options["clients"] if plan.command == "radius" else ():
        if client.get("phones") != "hold" and "timeout_s" in client:  # `forward` may have allowed a longer one
            client["timeout_s"] = min(client["timeout_s"], SHORT_REQUEST_S_MAX)
    directories = [
        each for table in (options, *(options.get(name, {}) for name in ROUTES)) for each in table.get("ldap", ())
    ]
    for directory in directories:
        directory["change_passwords"] = False
    if this_host().container:
        options = _on_loopback(options)
        plan = replace(plan, listen=tuple(map(_loopback, plan.listen)))
    limits = Limits((*LOOPBACK, *networks), tuple(_directory_servers(directories)), tuple(_upstream_servers(options)))
    files = {OPTIONS_FILE: msgspec.json.encode(options), LIMITS_FILE: msgspec.json.encode(limits)}
    return replace(plan, files=plan.files | files)


def _on_loopback(options: Tables) -> Tables:
    """`hosts` has the entrances of HAProxy."""
    listening = {name: [*map(_loopback, options[name])] for name in ("listen", "http_listen") if name in options}
    return options | listening | ({"hosts": [*map(_on_loopback, options["hosts"])]} if "http_listen" in options else {})


def _loopback(listen: str) -> str:
    host, _, port = listen.rpartition(":")
    loopback = {"0.0.0.0": "127.0.0.1", "[::]": "[::1]"}.get(host)  # noqa: S104 - it is replaced
    return f"{loopback}:{port}" if loopback else listen


def _directory_servers(directories: Sequence[Tables]) -> Iterator[Server]:
    for url in (url for each in directories for url in each["servers"]):
        with suppress(ValueError):  # the program says what is wrong with it
            yield endpoint_of(url)[1:]


def _upstream_servers(options: Tables) -> Iterator[Server]:
    for text in options.get("upstream", {}).get("servers", ()):
        with suppress(ConfigurationError):  # as above
            address = parse_address(text, "servers")
            yield str(address.host), address.port
