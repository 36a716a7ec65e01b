"""Invites nodes, and lets them join a state."""

from hashlib import sha256

from cluster.state.core.results import Code, Result
from cluster.state.members import reads as member_reads
from cluster.state.members.commands import CreateJoinCode, Invite, Join
from tests.support.state.fixtures import CLUSTER_ID, Driver

FIRST = "0a" * 16
SECRET = sha256(b"secret").digest()
HOUR_MS = 3_600_000
NODE = f"watchword://{CLUSTER_ID}/node/{FIRST}"
PREFIX = f"watchword://{CLUSTER_ID}/"
CODE, OTHER_CODE = sha256(b"code").digest(), sha256(b"other code").digest()


def member_id(number: int) -> str:
    return bytes([number] * 16).hex()


def joiner(number: int) -> str:
    return f"watchword://{CLUSTER_ID}/join/{member_id(number)}"


def join_command(number: int, key: bytes = b"k" * 32, secret: bytes = SECRET) -> Join:
    return Join(secret, key, f"machine-{number}", f"10.0.0.{number}:2", f"10.0.0.{number}:1")


def invite(driver: Driver, number: int, lifetime_ms: int = HOUR_MS) -> Result:
    return driver.run(Invite(lifetime_ms), generated=bytes([number] * 16) + SECRET)


def join(driver: Driver, number: int, key: bytes = b"k" * 32, secret: bytes = SECRET) -> Result:
    return driver.run(join_command(number, key, secret), client=joiner(number), generated=bytes([number] * 16))


def configure(driver: Driver, voters: list[str], learners: list[str] | None = None) -> None:
    driver.state.configure(driver.state.position.index + 1, 1, driver.now_ms, voters, learners or [])


def joined(driver: Driver, number: int) -> str:
    """Add a member with a vote."""
    assert invite(driver, number).code is Code.OK
    assert join(driver, number).code is Code.OK
    voters = [*member_reads.configuration(driver.state)[0], member_id(number)]
    configure(driver, sorted(voters))
    return member_id(number)


def outcome(result: Result) -> str:
    return "accepted" if result.code is Code.OK else result.field or result.code.name


def with_code(machines: int, *services: str, with_node: bool = True) -> Driver:
    driver = Driver()
    assert outcome(driver.run(CreateJoinCode(CODE, machines, with_node, services))) == "accepted"
    return driver
