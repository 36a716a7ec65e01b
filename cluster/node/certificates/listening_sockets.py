"""Opens a node's listening sockets, and checks that their addresses belong to this machine."""

import asyncio
import errno
import os
import socket
from collections.abc import Callable, Iterable

from cluster.node.errors import AddressError
from cluster.state.core.names import ALL_ADDRESSES, Address, is_ip_address
from watchword.lookups import DNS_ADVICE, lookups

BACKLOG = 128
NAME_RETRY_S = 1.0
ANOTHER = "stop the process that uses it, or configure another address"


def listen(address: Address, option: str, advice: str = ANOTHER) -> socket.socket:
    """A listening, non-blocking socket. `option` names the address in the error, and `advice` says what to do.

    Raises:
        AddressError: the address is in use, or not this machine's.
    """
    try:
        bound = bound_addresses(address)[0]
        family = socket.AF_INET6 if ":" in bound.host else socket.AF_INET
        is_dual = address.host == ALL_ADDRESSES and family == socket.AF_INET6
        listening = socket.create_server(bound, family=family, backlog=BACKLOG, dualstack_ipv6=is_dual)
    except socket.gaierror as error:
        raise make_listen_error(
            address, option, str(error.strerror), DNS_ADVICE if advice == ANOTHER else advice
        ) from error
    except OSError as error:
        # The text of Python's error repeats the address.
        number = error.errno or 0
        why = os.strerror(number) if number in errno.errorcode else error.strerror or "unknown host"
        if number == errno.EADDRNOTAVAIL and advice == ANOTHER:
            advice = "this machine does not have that address; if it has changed, run `watchword diagnose`"
        raise make_listen_error(address, option, why.lower(), advice) from error
    listening.setblocking(False)
    return listening


def bound_addresses(address: Address) -> list[Address]:
    """The IP addresses to listen on, IPv4 first. Raises socket.gaierror.

    `*` stands for IPv4 and IPv6, or for IPv4 on a machine without IPv6.
    """
    if address.host == ALL_ADDRESSES:
        return [Address("::" if socket.has_dualstack_ipv6() else "0.0.0.0", address.port)]  # noqa: S104 - as configured
    return _build_addresses(lookups.resolve_blocking(address.host), address.port)


def _build_addresses(hosts: Iterable[str], port: int) -> list[Address]:
    return [Address(each, port) for each in sorted(hosts, key=lambda each: ":" in each)]


async def wait_for_names(hosts: Iterable[str], on_wait: Callable[[str, str], None]) -> None:
    """Return when all host names resolve to this machine. Calls `on_wait(host, reason)` once for each reason.

    After a power failure, the DNS servers may start later than the node. A remembered address ends the wait.
    """
    for host in dict.fromkeys(hosts):
        reported = None
        while (reason := await _name_problem(host)) is not None:
            if reason != reported:
                on_wait(host, reason)
            reported = reason
            await asyncio.sleep(NAME_RETRY_S)


async def _name_problem(host: str) -> str | None:
    if host == ALL_ADDRESSES or is_ip_address(host):
        return None
    try:
        first = _build_addresses(await lookups.resolve(host), 0)[0]
        with socket.socket(socket.AF_INET6 if ":" in first.host else socket.AF_INET) as probe:
            probe.bind(first)
    except socket.gaierror:
        return "the name does not resolve"
    except OSError as error:
        return "the name resolves to another machine" if error.errno == errno.EADDRNOTAVAIL else None
    return None


def explain_loopback(address: Address) -> str | None:
    """Explain why other machines cannot reach a host name that resolves to loopback here; None if they can.

    Debian maps a machine's own name to 127.0.1.1 in /etc/hosts. `localhost` is assumed to be intentional.
    """
    if address.host in {"localhost", ALL_ADDRESSES}:
        return None
    try:
        resolved = bound_addresses(address)[0].host
    except OSError:
        return None  # `listen` reports it
    if resolved == address.host or not resolved.startswith("127."):
        return None
    return f"{address.host} is {resolved} on this machine, and other machines cannot reach that; correct /etc/hosts"


def try_listening(address: Address, option: str, advice: str, *, everywhere: bool) -> None:
    """Check that the address is this machine's, and that a node could listen on it, or `everywhere` at its port.

    Raises:
        AddressError: it could not, or other machines could not reach it.
    """
    if not everywhere and (why := explain_loopback(address)) is not None:
        raise AddressError(f"{option} {address}: {why}; {advice}")
    listen(address, option, advice).close()
    if everywhere:
        listen(Address(ALL_ADDRESSES, address.port), option, advice).close()


def make_listen_error(address: Address, option: str, why: str, advice: str = ANOTHER) -> AddressError:
    return AddressError(f"can't listen on {option} {address}: {why}; {advice}")
