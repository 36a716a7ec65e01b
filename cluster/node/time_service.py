"""What a node can find out about its clock before it starts: from the operating system, and from the other nodes."""

import subprocess
import time
from collections.abc import Iterable
from contextlib import ExitStack, suppress
from enum import Enum, auto
from pathlib import Path
from typing import Final

import grpc

from cluster.node.certificates.tls_files import TlsFiles
from cluster.node.clock import AGREEMENT_MAX_MS, system_wall_ms
from watchword.lookups import host_of, lookups
from watchword.problems import serves
from watchword.transport.grpc_core import channel_to
from watchword.v1.cluster_pb2 import GetStatusRequest, GetStatusResponse
from watchword.v1.cluster_pb2_grpc import ClusterStub

TIMEDATECTL: Final = Path("/usr/bin/timedatectl")
SYSTEM_BUS: Final = Path("/run/dbus/system_bus_socket")
CONTAINER: Final = Path("/run/systemd/container")  # systemd writes it when it boots in one
SYSTEM_S: Final = 15.0
NODES_S: Final = 2.0


class TimeService(Enum):
    NONE = auto()  # none runs, or this machine has no way to tell
    UNKNOWN = auto()  # the system has not answered, as when it is overloaded
    NOT_SYNCHRONIZED = auto()
    SYNCHRONIZED = auto()


def uptime_s() -> float | None:
    """How long ago this machine has booted. None in a container, whose clock and time service are its host's."""
    return None if CONTAINER.exists() else time.clock_gettime(time.CLOCK_BOOTTIME)


def time_service() -> TimeService:
    """Ask systemd, which knows timesyncd and chrony. The node's sandbox forbids asking the kernel.

    Other services don't count: NTPsec marks the clock as synchronized even if it reaches no server.
    """
    if not (TIMEDATECTL.exists() and SYSTEM_BUS.exists()):
        return TimeService.NONE
    try:
        timedatectl = subprocess.run(  # noqa: S603 - a fixed command
            [TIMEDATECTL, "show"], capture_output=True, env={}, timeout=SYSTEM_S, check=True
        )
    except OSError, subprocess.SubprocessError:
        return TimeService.UNKNOWN
    lines = timedatectl.stdout.splitlines()
    if b"NTP=yes" not in lines:
        return TimeService.NONE
    return TimeService.SYNCHRONIZED if b"NTPSynchronized=yes" in lines else TimeService.NOT_SYNCHRONIZED


def time_service_notice() -> str | None:
    """What to tell the operator if a node on this machine can't wait for the right time after a boot."""
    if uptime_s() is None or time_service() is not TimeService.NONE:
        return None
    return (
        "a node can't tell whether this machine's clock is synchronized, so it may start with a wrong time after a"
        " power outage; use chrony or systemd-timesyncd, so that `timedatectl` shows an active NTP service"
    )


def confirms(status: GetStatusResponse, asked_ms: int, answered_ms: int) -> bool:
    """Whether the node serves, and its clock agrees with this one, which showed these times around the call."""
    return serves(status.node) and asked_ms - AGREEMENT_MAX_MS <= status.wall_ms <= answered_ms + AGREEMENT_MAX_MS


def is_confirmed_by(endpoints: Iterable[str], tls: TlsFiles) -> bool:
    """Whether one of these nodes confirms this machine's clock. Blocks for NODES_S at most."""
    credentials = grpc.ssl_channel_credentials(tls.root_pem, tls.key_pem, tls.chain_pem)
    with ExitStack() as stack:
        channels = []
        for endpoint in endpoints:
            host = host_of(endpoint)
            lookups.begin(host)  # for the next call
            target, options = channel_to(endpoint, lookups.recall(host))
            channels.append(stack.enter_context(grpc.secure_channel(target, credentials, options)))
        asked_ms = system_wall_ms()
        calls = [ClusterStub(channel).GetStatus.future(GetStatusRequest(), timeout=NODES_S) for channel in channels]
        for call in calls:
            with suppress(grpc.RpcError):
                if confirms(call.result(), asked_ms, system_wall_ms()):
                    return True
    return False
