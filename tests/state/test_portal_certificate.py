"""A portal's certificate alone changes no account, and a wrong PIN reaches no phone."""

import msgspec
import pytest

from cluster.state.challenges.records import CHALLENGES
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Reason
from cluster.state.handlers import CURRENT
from cluster.state.sessions.commands import OfSession
from cluster.state.users.records import Method
from tests.support.state.accounts import PORTAL, Accounts
from tests.support.state.kinds import Kind
from tests.support.state.phones import PHONE

PLAIN = {str: "x", bytes: bytes(32), int: 1, bool: True, Method: Method.PHONE_CALL}
OF_SESSIONS = [
    row.command
    for kind, row in CURRENT.rows.items()
    if Role.PORTAL in row.roles and issubclass(row.command, OfSession) and kind != Kind.CLOSE_SESSION
]


@pytest.mark.parametrize("command", OF_SESSIONS)
def test_a_portal_changes_nothing_without_a_session(command):
    cluster = Accounts(self_code_alone=1)
    cluster.user("anna")
    session = cluster.by_code("anna")
    values = {each.name: PLAIN.get(each.type, ()) for each in msgspec.structs.fields(command) if each.required}
    forged = session[:-1] + bytes([session[-1] ^ 1])
    result = cluster.run(command(**values | {"session": forged}), client=PORTAL)
    assert (result.code, result.field) == (Code.FAILED_PRECONDITION, "session_over")


def test_a_wrong_pin_at_the_portal_rings_no_phone():
    cluster = Accounts()
    cluster.user("anna", phone=PHONE, method="2")
    cluster.set_pin("anna")
    assert cluster.begin("anna", pin_right=False).reason is Reason.WRONG
    assert cluster.state.count(CHALLENGES) == 0
    assert cluster.begin("anna", pin_right=True).token_id
