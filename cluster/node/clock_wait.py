"""Holds back a node's start while its clock is wrong, or is about to be corrected (docs/architecture.md, "Time").

After a power outage all clocks may be wrong alike, so the nodes would agree on a wrong time. A time in the future could
then never be taken back.
"""

import signal
import sys
import time
from collections.abc import Callable
from functools import partial
from typing import Final, NamedTuple

from structlog.typing import FilteringBoundLogger

from cluster.node import time_service
from cluster.node.certificates.checks import RENEW_IF_RIGHT, UNREADABLE
from cluster.node.certificates.tls_files import TlsFiles
from cluster.node.certificates.x509 import to_datetime, validity
from cluster.node.clock import BEHIND_MANUAL, BEHIND_MAX_MS, system_wall_ms
from cluster.node.errors import EXIT_STOPPED
from cluster.node.service_manager import ServiceManager
from cluster.node.signals import STOPS
from cluster.node.storage.opened_node import OpenedNode, last_stamp_ms
from cluster.node.time_service import TimeService

BOOT_S: Final = 180.0
CHECK_S: Final = 1.0
FOR_TIME_SERVICE: Final = (
    "the time service has not synchronized the clock yet, and no serving node confirms it; the node starts by itself,"
    " at the latest three minutes after the boot"
)


class ClockWait(NamedTuple):
    """Why a node waits. Unlike `text`, `cause` stays the same while the time passes."""

    cause: str
    text: str


def plan_wait_for_time_service(
    uptime_s: float | None, service: Callable[[], TimeService], is_confirmed: Callable[[], bool]
) -> ClockWait | None:
    """Return the wait for a time service that has yet to set the clock after a boot, or None.

    `uptime_s` is None where a node never waits for a time service. The functions are called only if needed.
    """
    if uptime_s is None or uptime_s >= BOOT_S or service() in {TimeService.NONE, TimeService.SYNCHRONIZED}:
        return None
    return None if is_confirmed() else ClockWait("time_service", FOR_TIME_SERVICE)


def plan_wait_for_slow_clock(wall_ms: int, valid_from_ms: int, stamp_ms: int) -> ClockWait | None:
    """Return the wait for a clock that is behind the node's certificate or its data, or None.

    `valid_from_ms` is the beginning of the certificate, and `stamp_ms` the last time in the data.
    """
    says = f"this machine's clock says {to_datetime(wall_ms):%Y-%m-%d %H:%M} UTC"
    then = "correct the clock, and the node starts by itself"
    if wall_ms < valid_from_ms:
        begins = f"{to_datetime(valid_from_ms):%Y-%m-%d %H:%M} UTC"
        early = f"{says}, but the node's certificate is not valid before {begins}"
        return ClockWait("certificate", f"{early}; {then}; {RENEW_IF_RIGHT}")
    if wall_ms < stamp_ms - BEHIND_MAX_MS:
        behind = f"which is {(stamp_ms - wall_ms) // 1000} s behind the last entry in the data"
        return ClockWait(
            "data", f"{says}, {behind}; {then}; if the clock is right, wait that long, or see {BEHIND_MANUAL}"
        )
    return None


def wait_for_clock(
    opened: OpenedNode,
    tls: TlsFiles,
    manager: ServiceManager,
    log: FilteringBoundLogger,
    say: Callable[[str], None],
    on_wait: Callable[[], None],
) -> None:
    """Return when the node may start. `say` gets each new reason. SIGTERM and SIGINT end the process meanwhile."""
    others = [member.client_address for member_id, member in opened.members.items() if member_id != opened.member_id]
    # A node with peers starts although it is behind its data. It serves when its clock allows, and `status` says why.
    stamp_ms = 0 if others else last_stamp_ms(opened)
    is_confirmed = partial(time_service.is_confirmed_by, others, tls)
    try:
        valid_from_ms = validity(tls.chain_pem).from_ms
    except UNREADABLE:
        return  # the next check says what is wrong with the certificate

    def find_reason_to_wait() -> ClockWait | None:
        # Only a service starts with the boot: a demo or a drill doesn't wait.
        uptime_s = time_service.uptime_s() if manager.is_present else None
        waiting = plan_wait_for_time_service(uptime_s, time_service.time_service, is_confirmed)
        # The clock is read last, since asking the other nodes takes time.
        slow = plan_wait_for_slow_clock(system_wall_ms(), valid_from_ms, stamp_ms)
        return slow or waiting

    # The handler only takes a note, because Python ignores an exception that interrupts a finalizer.
    stops: list[int] = []
    handlers = {number: signal.signal(number, lambda received, _: stops.append(received)) for number in STOPS}
    logged = ""
    while not stops and (wait := find_reason_to_wait()):
        if wait.cause != logged:
            log.warning("waiting_for_clock", reason=wait.text)
            say(wait.text)
        logged = wait.cause
        manager.report_waiting(wait.text)
        on_wait()
        time.sleep(CHECK_S)
    for number, handler in handlers.items():
        signal.signal(number, handler)
    if stops:
        sys.exit(EXIT_STOPPED)
