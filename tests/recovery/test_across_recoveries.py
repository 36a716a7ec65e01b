"""One ledger follows the site's line across recoveries. Other histories only use up codes, and offer revocations."""

import pytest

from cluster.node.restore.revocations.comparison import Comparison
from cluster.state.members.origins import origins_of
from cluster.state.sign_in.commands import ImportPin
from cluster.state.sign_in.records import PINS
from cluster.state.tokens.commands import DeleteToken
from cluster.state.users.commands import AddUser, DeleteUser, DisableUser, EnableUser, Presence, PutUser, RestoreUser
from cluster.state.users.records import USER_DETAILS
from datastore.backups.files import BackupFiles
from datastore.backups.listing import list_directory
from tests.recovery.revoking_site import FIRST_PIN, PHONE, SCRIPT, RevokingSite
from tools.restore import offer_question
from tools.times import moment

UNDO_SCRIPT = ("--undo-revocations-by", "script")
KEEP = "--keep-revocations"


class Site(RevokingSite):
    def fail_over(self, *words):
        self.work()
        self.leave()
        report = self.fail_over_from(self.life, self.state.position.index, words=words)
        self.work()
        return report

    def practice(self, *commands):
        """Restore a copy that writes to the share, while the site goes on. Returns the copy's name."""
        self.work()
        site = {
            name: vars(self)[name] for name in ("life", "state", "identity", "entries", "base_index", "ring", "node")
        }
        self.take_new_machine()
        self.clock.seconds += 60
        assert self.restore(self.share), self.refusal
        name = self.life.identity.name
        self.work()
        self.sign_in("ben", 3)
        for command in commands:
            self.commit(command)
        self.work()
        vars(self).update(site)
        self.clock.seconds += 60
        self.restart()
        self.look()
        return name


@pytest.fixture
def site(tmp_path, monkeypatch, capsys):
    site = Site(tmp_path, monkeypatch, capsys)
    site.mark()
    return site


def callers_of(rows):
    return {(row["caller"], row["kind"], row["subject"]) for row in rows}


def test_what_was_lifted_after_a_failover_is_lifted(site):
    for command in (DisableUser("anna"), DeleteUser("ida"), DisableUser("jon")):
        site.commit(command)
    site.fail_over()
    site.commit(EnableUser("anna"))
    site.commit(RestoreUser("ida"))

    report = site.go_back(KEEP)

    assert (site.is_enabled("anna"), site.has_user("ida")) == (True, True), "line: a lifted revocation is back"
    assert ("op", "user_disabled", "jon") in callers_of(report["kept_revocations"])
    assert [row for row in report["undone"] if row["subject"] in {"anna", "ida"}] == []


def test_what_a_recovery_converts_keeps_its_first_caller(site):
    site.commit(DeleteToken(site.hardware["ida"]), SCRIPT)
    site.commit(PutUser("jon", Presence.EXISTING, (("phone", "+4930654321"),)), SCRIPT)
    before = site.life.revoked[site.point]
    site.go_back(KEEP)
    site.fail_over()

    report = site.go_back(*UNDO_SCRIPT)

    assert report["kept_revocations"] == [], "line: a revocation has lost its caller"
    assert site.list_refusals() == before
    assert not site.state.read(USER_DETAILS, b"jon").is_barred(PHONE)


def test_what_a_recovery_has_undone_stays_undone(site):
    site.commit(DisableUser("anna"), SCRIPT)
    site.commit(DisableUser("ben"), SCRIPT)
    site.commit(DisableUser("ben"))
    site.go_back(*UNDO_SCRIPT)

    report = site.go_back(KEEP)

    assert callers_of(report["kept_revocations"]) == {("op", "user_disabled", "ben")}, "line: the mistake is back"


def test_what_a_recovery_could_not_read_is_in_force_at_the_second_attempt(site):
    site.commit(DisableUser("anna"))
    site.work()
    site.clock.seconds += 60
    away = site.share.rename(site.new_path("away"))
    assert site.restore(site.point_file), site.refusal
    assert site.is_enabled("anna")
    site.share.rmdir()
    away.rename(site.share)
    site.restart()

    report = site.go_back(KEEP)

    assert ("op", "user_disabled", "anna") in callers_of(report["kept_revocations"]), "line: a revocation is lost"


def test_a_revocation_that_a_recovery_has_brought_back_has_its_first_caller(site):
    first = site.point
    site.commit(DisableUser("anna"), SCRIPT)
    site.mark()
    site.commit(EnableUser("anna"))
    site.go_back(KEEP)
    assert not site.is_enabled("anna")
    site.point = first
    assert callers_of(site.go_back(KEEP)["kept_revocations"]) == {("script", "user_disabled", "anna")}


def test_what_a_first_attempt_has_lacked_from_its_start_is_no_change(site):
    monday = site.point
    site.commit(PutUser("ida", Presence.EXISTING, (("group", "sales"),)))
    site.mark()
    tuesday, site.point = site.point, monday
    site.go_back(KEEP)
    site.point = tuesday

    report = site.go_back(KEEP)

    subjects = {row["subject"] for row in (*report["undone"], *report["kept_revocations"])}
    assert "ida" not in subjects, "line: the first attempt is said to have changed it"


@pytest.mark.parametrize("was_deleted", [False, True])
def test_a_user_whom_a_recovery_has_lost_is_followed_in_the_namesake(site, was_deleted):
    monday = site.point
    site.commit(AddUser("nia"))
    site.commit(ImportPin("nia", FIRST_PIN))
    site.mark()
    if was_deleted:
        site.commit(DeleteUser("nia"), SCRIPT)
    tuesday, site.point = site.point, monday
    site.go_back(KEEP)
    site.commit(AddUser("nia"))
    later_pin = site.set_pin("nia")
    site.commit(DeleteUser("nia"))
    site.commit(RestoreUser("nia"))
    site.point = tuesday

    site.go_back(KEEP)

    assert site.has_user("nia") != was_deleted
    assert was_deleted or site.state.read(PINS, b"nia").current == later_pin, "line: a replaced PIN works again"


def test_a_failover_only_names_what_a_practice_copy_has_revoked(site):
    copy = site.practice(DeleteUser("ida"), DisableUser("anna"))

    report = site.fail_over()

    assert (site.has_user("ida"), site.is_enabled("anna")) == (True, True), "line: a practice copy has changed the site"
    assert {row["subject"] for row in report["offered_revocations"]} == {"ida", "anna"}
    assert any("incarnation 2 has made revocations" in warning for warning in report["warnings"])
    assert report["undone"] is None
    assert site.token("ben").counter >= site.shown["ben"], "a code that the copy has accepted works again"
    assert origins_of(site.state)[3].others == (copy,)


def test_a_restore_asks_once_which_history_was_in_use(site):
    site.practice(DeleteUser("ida"))
    at = moment(site.now_ms)
    site.leave()
    for source in (site.share, site.point_file):
        assert site.restore(source, KEEP) is None
        assert "--from-incarnation" in site.refusal
    assert site.restore(site.share, KEEP, "--from-incarnation", site.first_life.identity.name)
    site.work()
    site.leave()

    assert site.restore(site.share, "--at", at, KEEP), "line: the question was asked again"
    assert site.has_user("ida")
    assert len(list_directory(BackupFiles(), str(site.share)).holdings) == 3


def test_an_offer_that_is_accepted_at_a_terminal_only_disables(site, monkeypatch):
    site.practice(DeleteUser("ida"), DisableUser("anna"))
    site.commit(DisableUser("anna"))
    site.commit(EnableUser("anna"))
    monkeypatch.setattr(offer_question, "_can_ask", lambda _output: True)
    monkeypatch.setattr(offer_question, "ask_to_confirm", lambda *_, **__: True)

    site.go_back()

    assert (site.has_user("ida"), site.is_enabled("ida"), site.is_enabled("anna")) == (True, False, True)


def test_proven_data_that_cannot_be_compared_refuses_the_restore(site, monkeypatch):
    site.commit(DisableUser("anna"))
    monkeypatch.setattr(Comparison, "complete", lambda *_: 1 / 0)
    assert site.go_back(KEEP) is None, "line: the restore has gone on without the revocations"
    assert "--only-this-source" in site.refusal
    report = site.restore(site.share, "--index", site.point, "--only-this-source")
    assert "comparing it has failed" in str(report["warnings"])
