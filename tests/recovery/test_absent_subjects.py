"""A revocation holds even if the restored state lacks its user or token, or has the user as deleted."""

import pytest

from cluster.state.clients.commands import AcquireLease
from cluster.state.rules.known_groups import Membership
from cluster.state.sign_in.commands import IssueRecoveryCodes
from cluster.state.sign_in.one_time_codes import RECOVERY_GENERATED_BYTES
from cluster.state.sign_in.records import PINS, RECOVERY_CODES
from cluster.state.sign_in.working_factors import has_enrolled
from cluster.state.tokens import restorable_tokens
from cluster.state.tokens.commands import (
    AddToken,
    AssignToken,
    DeleteToken,
    DisableToken,
    ImportClassifiedToken,
    ReportLost,
    RestoreToken,
    UnassignToken,
)
from cluster.state.tokens.records import TOKENS, TokenStatus, TokenType
from cluster.state.users.blocks import is_blocked
from cluster.state.users.commands import (
    AddUser,
    BlockUser,
    DeleteUser,
    DisableUser,
    EnableUser,
    ImportUser,
    Presence,
    PutUser,
    RestoreUser,
    SetMembership,
)
from cluster.state.users.records import NOBODY, USER_DETAILS, USERS
from tests.recovery.managed_site import CONNECTOR, KEEP, UNDO_SCRIPT, Site, callers_of
from tests.recovery.revoking_site import OPERATOR, PHONE, SCRIPT, YEAR_S

ROW = (("enabled", "1"), ("group", "payroll"), ("phone", PHONE))
SECRET = bytes(range(20))
SERIAL = "S1"


class ImportingSite(Site):
    def import_files(self):
        """Import Zoe and her token, of which nobody knows whether it is an app."""
        self.commit(ImportUser("zoe", Presence.ANY, ROW))
        token = ImportClassifiedToken("zoe", TokenType.HOTP, period_s=0, secret=SECRET, serial=SERIAL)
        self.token_id = self.commit(token, OPERATOR, self.chance.randbytes(30), may_be_refused=True).value

    def details(self, name):
        return self.state.read(USER_DETAILS, name.encode()) or NOBODY

    def list_working(self, name):
        tokens = {
            each: self.state.read(TOKENS, each.encode()) for each in self.state.read(USERS, name.encode()).token_ids
        }
        return [token_id for token_id, token in tokens.items() if token.status is TokenStatus.ACTIVE]

    def list_closed_gates(self):
        gates = {
            "account": self.is_enabled("zoe") and not is_blocked(self.state, b"zoe", self.now_ms),
            "token": self.list_working("zoe"),
            "phone": PHONE in self.details("zoe").phones_at(self.now_ms),
            "admitting group": self.membership("zoe", "payroll") is Membership.YES,
            "denying group": self.membership("zoe", "barred") is Membership.NO,
        }
        return {gate for gate, is_open in gates.items() if not is_open}


@pytest.fixture
def site(tmp_path, monkeypatch, capsys):
    return ImportingSite(tmp_path, monkeypatch, capsys)


STEPS = {
    "nothing": lambda _: [],
    "disabled": lambda _: [DisableUser("zoe")],
    "enabled again": lambda _: [DisableUser("zoe"), EnableUser("zoe")],
    "blocked": lambda _: [BlockUser("zoe", YEAR_S, "fraud")],
    "deleted": lambda _: [DeleteUser("zoe")],
    "restored": lambda _: [DeleteUser("zoe"), RestoreUser("zoe")],
    "lost": lambda _: [ReportLost("zoe")],
    "left": lambda _: [SetMembership("zoe", "payroll", member=False)],
    "joined": lambda _: [SetMembership("zoe", "barred", member=True)],
    "other number": lambda _: [PutUser("zoe", Presence.EXISTING, (("phone", "+4930654321"),))],
    "token disabled": lambda token_id: [DisableToken(token_id)],
    "token deleted": lambda token_id: [DeleteToken(token_id)],
    "token unassigned": lambda _: [UnassignToken(SERIAL)],
    "token assigned again": lambda _: [UnassignToken(SERIAL), AssignToken(SERIAL, "zoe")],
}


@pytest.mark.parametrize("has_user", [False, True])
@pytest.mark.parametrize("step", STEPS)
def test_a_repeated_import_gives_what_it_would_without_the_restore(site, step, has_user):
    if has_user:
        site.commit(AddUser("zoe"))
    site.mark()
    site.import_files()
    for command in STEPS[step](site.token_id):
        site.commit(command, SCRIPT)
    site.import_files()
    closed = site.list_closed_gates()
    assert bool(closed) == (len(STEPS[step]("")) == 1)

    site.go_back(KEEP)
    site.import_files()
    after = site.list_closed_gates()
    assert "account" in after if step == "deleted" else after == closed, "revocations: an import has undone one"

    site.go_back(KEEP)
    site.import_files()
    assert site.list_closed_gates() == after, "revocations: a second recovery has changed them"


@pytest.mark.parametrize("step", [name for name, step in STEPS.items() if len(step("")) == 1])
@pytest.mark.parametrize("is_newer", [False, True])
def test_its_caller_can_be_undone_unless_it_is_a_loss(site, step, is_newer):
    if not is_newer:
        site.import_files()
    site.mark()
    site.import_files()
    site.commit(STEPS[step](site.token_id)[0], SCRIPT)
    site.import_files()
    site.go_back(*UNDO_SCRIPT)
    site.import_files()
    closed = {"token", "phone"} if step == "lost" else set()
    assert site.list_closed_gates() == closed, "revocations: the wrong ones are undone"


@pytest.mark.parametrize("step", [step for step in STEPS if step != "restored"])  # a namesake lifts no deletion
def test_a_user_who_was_lost_and_imported_again_keeps_the_later_revocations(site, step):
    site.mark()
    site.import_files()
    site.work()
    with_user = site.state.position.index
    site.go_back(KEEP)
    site.import_files()
    for command in STEPS[step](site.token_id):
        site.commit(command)
    closed = None if step == "deleted" else site.list_closed_gates()

    site.point = with_user
    site.go_back(KEEP)

    assert (site.list_closed_gates() if site.has_user("zoe") else None) == closed, "revocations: they differ"


def test_the_deletion_of_a_newer_token_can_be_lifted(site):
    site.mark()
    site.import_files()
    site.commit(DeleteToken(site.token_id))
    site.commit(RestoreToken(site.token_id, restorable_tokens.find(site.state, site.token_id).deleted_ms))
    site.go_back()
    site.import_files()
    assert site.list_working("zoe")


def test_a_directory_adds_a_newer_user_as_disabled_and_enrolled(site):
    site.add_directory()
    site.mark()
    for name, account in (("zoe", "1"), ("zack", "2")):
        site.synchronize(name, account)
        site.add_token(name)
    site.commit(DisableUser("zoe"))

    report = site.go_back()

    site.epoch = int(site.commit(AcquireLease("directory", 3_600_000), CONNECTOR).value)
    site.synchronize("zoe.renamed", "1", enabled="1")
    site.synchronize("zack", "2", enabled="1")
    assert [site.is_enabled("zoe.renamed"), site.is_enabled("zack")] == [False, True]
    assert has_enrolled(site.state, b"zack")
    assert callers_of(report["kept_revocations"]) == {("op", "user_disabled", "zoe")}


@pytest.mark.parametrize("is_deleted_again", [False, True])
@pytest.mark.parametrize("answer", [(KEEP,), UNDO_SCRIPT])
def test_a_user_who_was_deleted_at_the_recovery_point_returns_with_the_later_revocations(
    site, answer, is_deleted_again
):
    additions = [AddToken("ida", TokenType.HOTP, period_s=0, secret=site.chance.randbytes(20)) for _ in range(2)]
    apps = [site.commit(command, generated=site.chance.randbytes(30)).value for command in additions]
    serial = site.state.read(TOKENS, site.hardware["ida"].encode()).serial
    site.commit(DeleteUser("ida"))
    site.mark()
    site.commit(RestoreUser("ida"))
    commands = (DisableUser("ida"), DeleteToken(apps[0]), DisableToken(apps[1]), UnassignToken(serial))
    for command in (*commands, SetMembership("ida", "vpn", member=False)):
        site.commit(command, SCRIPT)
    pin = site.set_pin("ida", SCRIPT)
    if is_deleted_again:
        site.commit(DeleteUser("ida"))

    site.go_back(*answer)
    site.commit(RestoreUser("ida"))

    is_undone = answer == UNDO_SCRIPT
    assert site.is_enabled("ida") == is_undone
    assert len(site.list_working("ida")) == (3 if is_undone else 0)
    assert (site.membership("ida", "vpn") is Membership.YES) == is_undone
    assert (site.state.read(PINS, b"ida").current != pin) == is_undone


def test_a_token_that_went_to_a_colleague_does_not_return_with_its_deleted_user(site):
    site.commit(DeleteUser("ida"))
    site.mark()
    site.commit(AssignToken(site.state.read(TOKENS, site.hardware["ida"].encode()).serial, "jon"))
    site.go_back()
    site.commit(RestoreUser("ida"))
    assert site.list_working("ida") == [], "revocations: the colleague's token has returned"


def test_a_token_that_was_revived_under_another_id_stays(site):
    site.import_files()
    site.mark()
    site.commit(DeleteToken(site.token_id))
    token = ImportClassifiedToken("zoe", TokenType.HOTP, period_s=0, secret=SECRET, serial=SERIAL, revives=True)
    site.commit(token, OPERATOR, site.chance.randbytes(30))
    site.go_back()
    assert site.list_working("zoe") == [site.token_id]


def test_a_replaced_email_address_and_number_are_removed(site):
    def put(**values):
        site.commit(PutUser("ida", Presence.EXISTING, tuple(values.items())))

    put(mail="stranger@example.org")
    site.mark()
    put(mail="ida@example.org", phone="+4930654321")
    site.go_back()
    site.commit(ImportUser("ida", Presence.ANY, (("mail", "stranger@example.org"), ("phone", PHONE))))
    assert (site.details("ida").mail, site.details("ida").phones) == ("", ())


def test_only_the_one_time_codes_that_the_later_data_has_are_kept(site):
    def issue(name):
        site.commit(IssueRecoveryCodes(name), OPERATOR, site.chance.randbytes(RECOVERY_GENERATED_BYTES))

    names = ("ida", "jon", "kim", "lea")
    for name in names:
        issue(name)
    site.mark()
    site.commit(ReportLost("ida"))
    issue("jon")
    site.commit(DeleteUser("kim"))
    site.go_back("--unsafe-keep-one-time-codes", "--undo-revocations-by", "all")
    assert [name for name in names if site.state.read(RECOVERY_CODES, name.encode())] == ["kim", "lea"]
