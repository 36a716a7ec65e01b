"""Which codes a recovery marks as accepted, which it only skips, and for which tokens."""

import os

import pytest

from cluster.state.core import features
from cluster.state.sign_in.commands import Verify
from cluster.state.tokens.commands import DeleteToken, PutClassifiedToken
from cluster.state.tokens.records import TOKENS, TokenType
from cluster.state.users.commands import AddUser
from datastore.keys import new_kek
from factors.otp import Algorithm, Otp, code_at
from tests.recovery.aging_site import DAY
from tests.recovery.restored_site import JUMP, RestoredSite
from tools.restore import later_histories

SECRET = b"12345678901234567890"


class Site(RestoredSite):
    """All tokens that it imports have one secret."""

    def set_up(self):
        super().set_up()
        for name in ("frank", "gina"):
            self.commit(AddUser(name))

    def put(self, user_id, counter=0, serial=""):
        command = PutClassifiedToken(
            user_id, TokenType.HOTP, period_s=0, counter=counter, secret=SECRET, serial=serial, revives=True
        )
        return self.commit(command, generated=self.chance.randbytes(30)).value

    def counter_of(self, token_id):
        return self.state.read(TOKENS, token_id.encode()).counter

    def use(self, token_id, times):
        token = self.state.read(TOKENS, token_id.encode())
        for counter in range(token.counter, token.counter + times):
            self.commit(Verify(token.user_id, code_at(Otp(SECRET, Algorithm.SHA1, 6), counter)), "client/vpn")
        assert self.counter_of(token_id) == token.counter + times

    def cure(self, token_id, user_id):
        self.commit(DeleteToken(token_id))
        return self.put(user_id)

    def mark_recovery_point(self):
        self.take_copies()
        self.point = self.state.position.index
        self.point_file = self.copies[-1]

    def recover(self, how):
        """Undo all since the recovery point. For a later backup, the entries before it are not replayed."""
        if how == "later backup":
            self.work(10)
            self.wait(DAY)
        self.work()
        self.leave()
        self.take_new_machine()
        undo = ("--undo-revocations-by", "all")
        if how == "failover":
            return self.fail_over_from(self.life, self.point, words=(*undo, "--only-this-source"))
        if how == "archive":
            return self.restore(self.share, "--index", self.point, *undo)
        keks = [new_kek(os.urandom)] if how == "recovery key" else None
        return self.restore(self.point_file, *undo, "--only-this-source", keks=keks)


@pytest.fixture
def site(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(later_histories, "REPLAYED_ENTRIES_MAX", 0)
    return Site(tmp_path, monkeypatch, capsys)


every_recovery = pytest.mark.parametrize("how", ["archive", "later backup", "failover"])


@every_recovery
@pytest.mark.parametrize("is_deleted", [False, True])
def test_a_repeated_import_reopens_no_code(site, how, is_deleted):
    site.mark_recovery_point()
    token_id = site.put("frank")
    site.use(token_id, 3)
    if is_deleted:
        site.commit(DeleteToken(token_id))
    site.recover(how)
    is_shown = not (is_deleted and how == "later backup")  # otherwise only the record of its secret is left
    imported = site.put("gina", serial="other")
    assert site.counter_of(imported) == 3 + JUMP * is_shown, "used codes: an import has reopened them"
    assert site.counter_of(site.cure(imported, "gina")) == 3, "used codes: the cure has reopened them"


@every_recovery
@pytest.mark.parametrize("is_deleted", [False, True])
def test_a_token_that_returns_refuses_the_codes_of_its_successor(site, how, is_deleted):
    first = site.put("frank")
    site.mark_recovery_point()
    site.commit(DeleteToken(first))
    successor = site.put("gina", serial="other")
    site.use(successor, 30)
    if is_deleted:
        site.commit(DeleteToken(successor))
    site.recover(how)
    assert site.counter_of(first) == 30 + JUMP, "used codes: those of a successor work again"


@every_recovery
@pytest.mark.parametrize("deleted", [(), ("frank",), ("gina",), ("gina", "frank")])
def test_tokens_that_are_assigned_together_keep_their_own_counters(site, how, deleted):
    token_ids = {name: site.put(name) for name in ("frank", "gina")}
    site.mark_recovery_point()
    site.use(token_ids["frank"], 2)
    site.use(token_ids["gina"], 30)
    for name in deleted:
        site.commit(DeleteToken(token_ids[name]))
    site.recover(how)
    counters = [site.counter_of(token_id) for token_id in token_ids.values()]
    assert counters == [2 + JUMP, 30 + JUMP], "used codes: a token has the counter of another"


@pytest.mark.parametrize("is_deleted", [False, True])
def test_a_token_that_was_added_beside_another_does_not_move_it(site, is_deleted):
    first = site.put("frank")
    site.mark_recovery_point()
    site.use(site.put("gina"), 30)
    if is_deleted:
        site.commit(DeleteToken(first))
    site.recover("archive")
    assert site.counter_of(first) == JUMP, "used codes: a token has the counter of another"


@every_recovery
@pytest.mark.parametrize("is_of_former_version", [False, True])
def test_a_wrongly_imported_counter_can_be_cured_after_a_recovery(site, monkeypatch, how, is_of_former_version):
    if is_of_former_version:
        monkeypatch.setattr(features, "CODES_BY_SECRET", 127)
    token_id = site.put("frank")
    site.use(token_id, 1)
    site.mark_recovery_point()
    site.use(token_id, 2)
    site.put("frank", counter=5000)
    report = site.recover(how)
    assert site.counter_of(token_id) == 5000 + JUMP, "the export may be right"
    assert site.counter_of(site.cure(token_id, "frank")) == 3, "used codes: skipped ones count as accepted"
    assert f"has advanced the counter of the token {token_id}" in str(report["warnings"])


@pytest.mark.parametrize("is_imported_later", [False, True])
def test_data_that_may_be_forged_skips_codes_and_the_cure_gives_them_back(site, is_imported_later):
    if is_imported_later:
        site.mark_recovery_point()
    token_id = site.put("frank")
    site.use(token_id, 1)
    if not is_imported_later:
        site.mark_recovery_point()
    site.use(token_id, 49)
    site.recover("recovery key")
    if is_imported_later:
        token_id = site.put("frank")
    assert site.counter_of(token_id) == 50 + JUMP
    cured = site.cure(token_id, "frank")
    assert site.counter_of(cured) == (0 if is_imported_later else 1), "used codes: skipped ones count as accepted"
