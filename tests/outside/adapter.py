"""How an outgoing connection takes part in tests/connectors/test_outside_servers.py.

Every other module in this folder has a list `CONNECTIONS`, and is found automatically. oauth.py is a short example.
"""

from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from pathlib import Path

from connectors.reporting import current_report
from tests.support.peers import Transport

TIMEOUT_S = 1.0  # the value of `timeout_s` for all clients


def reported(kind: str, port: int) -> str:
    """Return what this process reports to the cluster about the server at a port, for `watchword status`."""
    return "".join(each.problem for each in current_report() if each.kind == kind and f":{port}" in each.server)


@dataclass(frozen=True)
class Client:
    """The product's own client, as its program uses it.

    request: makes one request, and returns whether the product reports success. It catches only the product's errors.
    status:  what the program's status tells operators about these servers; empty if it reports no problem.
    """

    request: Callable[[], Awaitable[bool]]
    status: Callable[[], str]


@dataclass(frozen=True)
class Connection:
    """One kind of outgoing connection.

    client:  creates the client for these ports of 127.0.0.1, in this order, with a scratch directory.
    working: runs a healthy server in the same scratch directory, and yields its port. It is entered before `client`.
             Set it if several servers can be configured; then failover is tested, too.
    dialog:  what the dying peer says before it dies; see `faulty_peer`.
    """

    name: str
    client: Callable[[list[int], Path], AbstractAsyncContextManager[Client]]
    working: Callable[[Path], AbstractAsyncContextManager[int]] | None = None
    transport: Transport = "tcp"
    dialog: tuple[bytes, ...] = ()
