"""A caller proves possession of a device in the portal, and reads a word to the helpdesk."""

import pytest
from msgspec.msgpack import encode

from cluster.state.core.records import Role
from cluster.state.core.results import Code, Decision, Reason
from cluster.state.invariants import find_violations
from cluster.state.sessions.records import SESSIONS
from cluster.state.settings.records import OathPin
from cluster.state.sign_in.commands import PinGenerated, PinSplit
from cluster.state.staff.caller_checks import CHECK_MS
from cluster.state.staff.commands import (
    BeginCallerCheck,
    FinishCallerCheck,
    ProveCallerByCode,
    ProveCallerByPasskey,
    ProveCallerByPin,
)
from cluster.state.tokens.commands import ReportLost
from cluster.state.users.commands import BlockUser, DeleteUser, DisableUser
from factors.passcode import LETTERED
from tests.support.state.accounts import CLIENTS, HELPDESK, PORTAL, Accounts
from tests.support.state.fixtures import reloaded


class Desk(Accounts):
    def __init__(self, **settings):
        super().__init__(**settings)
        self.user("anna")
        self.user("ben")
        self.ask()

    def ask(self, user="anna"):
        self.ok(BeginCallerCheck(user), client=HELPDESK)

    def prove(self, user="anna", code=""):
        return self.ok(ProveCallerByCode(user, code or self.code(user)), client=PORTAL)

    def hears(self, word, user="anna", client=HELPDESK):
        return self.ok(FinishCallerCheck(user, word), client=client).reason is Reason.ACCEPTED


def test_the_word_is_good_once_for_one_check_and_signs_nobody_in():
    desk = Desk()
    assert not desk.hears(""), "wrongly verified"
    code = desk.code("anna")
    word = desk.prove(code=code).value
    assert list(find_violations(reloaded(desk.state))) == []
    assert not desk.prove(code=code).value, "wrongly verified"
    assert not desk.prove("ben").value
    desk.ask("ben")
    assert not desk.hears(desk.prove("ben").value), "wrongly verified"
    assert not desk.hears(word, client=CLIENTS[Role.OPERATOR]), "wrongly verified"
    assert {desk.verify("anna", each).decision for each in (word, code)} == {Decision.REJECT}
    assert desk.state.count(SESSIONS) == 0
    assert desk.hears(word)
    assert not desk.hears(word), "wrongly verified"


@pytest.mark.parametrize(
    "end",
    [
        Desk.ask,
        lambda desk: setattr(desk, "now_ms", desk.now_ms + CHECK_MS),
        lambda desk: [desk.hears(each) for each in "ABC"],
        lambda desk: desk.ok(ReportLost("anna")),
        lambda desk: desk.ok(DisableUser("anna")),
        lambda desk: desk.ok(BlockUser("anna", 60, "stolen")),
        lambda desk: desk.ok(DeleteUser("anna")),
    ],
)
def test_a_word_ends_with_its_check(end):
    desk = Desk()
    assert (word := desk.prove().value)
    end(desk)
    assert not desk.hears(word), "wrongly verified"


def test_a_callers_guesses_count_toward_the_portals_lockout():
    desk = Desk()
    for guess in range(desk.state.settings.lockout_failures):
        assert desk.prove(code=f"{guess:06}").reason is Reason.WRONG
    assert (desk.prove().reason, desk.by_code("anna")) == (Reason.LOCKED, b"")
    assert desk.verify("anna", desk.code("anna")).decision is Decision.ACCEPT


def test_a_passkey_verifies_a_caller_but_no_bypass_does():
    desk = Desk(self_code_alone=1)
    assert desk.prove(code="ABCDEFGHJKMN").reason is Reason.METHOD_NOT_ALLOWED, "wrongly verified"
    passkey = desk.add_passkey(desk.by_code("anna")).token_id
    assert desk.hears(desk.by_passkey(passkey, ProveCallerByPasskey).value)
    assert desk.state.count(SESSIONS) == 1


def test_a_required_pin_is_required_of_callers():
    def prove(split):
        facts = encode(PinGenerated(desk.pin_version("anna")))
        return desk.ok(ProveCallerByPin("anna", (split,)), client=PORTAL, generated=facts)

    desk = Desk(oath_pin=OathPin.REQUIRED)
    desk.set_pin("anna")
    assert desk.run(ProveCallerByCode("anna", desk.code("anna")), client=PORTAL).code is Code.STALE
    assert not prove(PinSplit(6)).value
    assert prove(PinSplit(LETTERED)).reason is Reason.METHOD_NOT_ALLOWED
    assert desk.hears(prove(PinSplit(6, True, desk.code("anna"))).value)
