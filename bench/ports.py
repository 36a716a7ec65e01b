"""Free ports on the loopback address."""

import os
import socket
from itertools import cycle, islice

LOOPBACK = "127.0.0.1"
PORTS = range(10_000, 32_768)  # below those that the kernel gives to clients, since a server listens only later
APART = 32  # between the first ports of processes with consecutive IDs, which may each make a cluster
_next_ports = islice(cycle(PORTS), os.getpid() * APART % len(PORTS), None)


def free_ports(count: int) -> list[int]:
    """Free ports that this process has not been given before."""
    return list(islice(filter(_is_free, islice(_next_ports, len(PORTS))), count))


def _is_free(port: int) -> bool:
    try:
        socket.create_server((LOOPBACK, port)).close()
    except OSError:
        return False
    return True
