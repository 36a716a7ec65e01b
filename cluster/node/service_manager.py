"""Notifies systemd (sd_notify(3)): the node is ready, it stops, and, with WatchdogSec=, its event loop still runs.

Each notification is a datagram to the socket that NOTIFY_SOCKET names. Without that variable nothing is sent.
"""

import asyncio
import socket
from collections.abc import Mapping
from typing import Final

SIGNALS_PER_WATCHDOG: Final = 3
WAITING: Final = "waiting: "  # begins the STATUS of a node that waits to start; the agent reports the rest


class ServiceManager:
    """Sends notifications to the socket at `path`, if there is one. `watchdog_s` is 0 without a watchdog."""

    def __init__(self, path: str = "", watchdog_s: float = 0.0) -> None:
        self._path = f"\0{path[1:]}" if path.startswith("@") else path
        self.watchdog_s = watchdog_s
        self.is_present = bool(path)
        self._is_waiting = False

    @classmethod
    def from_environment(cls, environment: Mapping[str, str], pid: int) -> ServiceManager:
        """Create an instance from systemd's environment variables."""
        usec = environment.get("WATCHDOG_USEC", "")
        is_meant = environment.get("WATCHDOG_PID", str(pid)) == str(pid)
        watchdog_s = int(usec) / 1e6 if is_meant and usec.isascii() and usec.isdigit() else 0.0
        return cls(environment.get("NOTIFY_SOCKET", ""), watchdog_s)

    def tell(self, *assignments: str) -> bool:
        """Send assignments such as READY=1. Returns whether they were sent; a failure must not stop the node."""
        if not self._path:
            return False
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC | socket.SOCK_NONBLOCK) as sender:
            try:
                sender.sendto("\n".join(assignments).encode(), self._path)
            except OSError:
                return False
        return True

    def report_waiting(self, reason: str) -> None:
        """Say why the node can't start yet, and repeat this every few seconds.

        The service counts as started, since the boot and `systemctl start` would otherwise wait just as long.
        """
        self._is_waiting = True
        self.tell("READY=1", f"STATUS={WAITING}{reason}", "WATCHDOG=1")

    def report_ready(self) -> None:
        """Say that the node has started."""
        if self._is_waiting:
            self.tell("READY=1", "STATUS=")
        else:
            self.tell("READY=1")
        self._is_waiting = False

    async def feed_watchdog(self) -> None:
        """Keep the watchdog satisfied until cancelled; returns at once if there is none."""
        while self._path and self.watchdog_s:
            self.tell("WATCHDOG=1")
            await asyncio.sleep(self.watchdog_s / SIGNALS_PER_WATCHDOG)
