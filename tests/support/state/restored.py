"""A backup of a driver's state, and a driver of what a restore makes of it."""

from dataclasses import dataclass, field

from cluster.state.apply import State
from cluster.state.members.records import Member
from cluster.state.restored_state import InvalidationReport, Options, Successor, reincarnate
from tests.support.state.fixtures import Driver, reloaded

MEMBER_ID = "ee" * 16
INCARNATION_ID = "2c" * 16
MEMBER = Member("restored", "127.0.0.1:9001", "127.0.0.1:9000")


@dataclass
class Restored:
    driver: Driver
    closed: InvalidationReport = field(default_factory=InvalidationReport)


def successor(now_ms: int, counter: int = 2) -> Successor:
    return Successor(counter, INCARNATION_ID, MEMBER_ID, MEMBER, now_ms)


def restore(backup: State, now_ms: int, options: Options | None = None, lives: int = 1) -> Restored:
    state, closed = reincarnate(
        backup, successor(now_ms, backup.identity.incarnation_counter + lives), options or Options()
    )
    driver = Driver(reloaded(state))
    driver.now_ms, driver.requests = now_ms, 1_000_000  # no request id of before
    return Restored(driver, closed)
