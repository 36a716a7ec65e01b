"""A state with a record in every table."""

import msgspec

from cluster.state.apply import State
from cluster.state.clients.commands import AcquireLease
from cluster.state.core.store import Table
from cluster.state.members.commands import Invite
from cluster.state.sign_in.commands import PutContinuation
from cluster.state.users.commands import DeleteUser
from tests.support.state.fixtures import FRONTEND, Driver, hotp
from tests.support.state.user_details import Desk

encode = msgspec.msgpack.encode


def busy() -> Driver:
    """A state with a record in every table."""
    desk = Desk()
    driver = desk.driver
    for name in ("alice", "bob", "carol"):
        driver.add_user(name)
        driver.add_hotp(name, name.encode() * 4)
        desk.set_pin(name, "73519")
    driver.add_totp("bob")
    desk.verify("alice", "73519" + hotp(0, b"alice" * 4))
    desk.verify("bob", "73519000000")
    desk.recovery_codes("carol")
    desk.bypass("bob")
    driver.run(DeleteUser("carol"))
    driver.run(AcquireLease("directory", 30_000))
    driver.run(Invite(3_600_000), generated=bytes(48))
    driver.run(PutContinuation("alice", b"sealed", 1_000), client=FRONTEND)
    return driver


def with_record(state: State, table: Table[object], key: bytes, record: object) -> State:
    """The state after one record was replaced, loaded again."""
    records = {(name, at): packed for name, at, packed in state.records()}
    records[table.name, key] = encode(record)
    return State.load(state.position, [(name, at, packed) for (name, at), packed in sorted(records.items())])
