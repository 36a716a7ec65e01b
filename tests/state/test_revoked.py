"""What was revoked stays revoked: secrets, users, and all that was on a lost phone."""

import pytest

from cluster.node.histories.history import History
from cluster.node.restore.revocations.comparison import Comparison
from cluster.node.restore.revocations.offers import OtherHistory
from cluster.node.restore.revocations.repeating import repeat_revocations
from cluster.state.core.commands import VERSION
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Reason
from cluster.state.invariants import find_violations
from cluster.state.restored_state import Options, reincarnate
from cluster.state.sessions.commands import RemoveDevice
from cluster.state.staff.commands import ApproveDevices
from cluster.state.tokens import restorable_tokens
from cluster.state.tokens.commands import (
    AddToken,
    DeleteToken,
    EnableToken,
    EraseToken,
    ImportClassifiedToken,
    PutClassifiedToken,
    PutToken,
    ReleaseChosenPhones,
    ReportLost,
    ReviveToken,
)
from cluster.state.tokens.records import TokenStatus, TokenType
from cluster.state.users.commands import (
    DeleteUser,
    DisableUser,
    EnableUser,
    ForgetUser,
    ImportUser,
    PutReviewedUser,
    PutUser,
    RestoreUser,
    ReviveReviewedUser,
    ReviveUser,
)
from cluster.state.users.deleted_users import DAY_MS
from cluster.state.users.identities import permanent_id
from cluster.state.users.records import RESTORABLE_TOKENS, USERS
from tests.support.state.accounts import CLIENTS, PORTAL, person
from tests.support.state.fixtures import SECRET, Driver, hotp, reloaded
from tests.support.state.importing import Company
from tests.support.state.phones import BACKUP, PHONE
from tests.support.state.restored import successor
from tools.restore.site_editor import edit_site_file

REVIVED = "a revoked secret has returned"
ENABLED = "an import has enabled the user"


@pytest.fixture
def site():
    site = Company()
    yield site
    assert list(find_violations(reloaded(site.state))) == []


# Secrets


def _revoke(site, cause):
    if cause.startswith("deleted"):
        site.ok(DeleteToken(site.token_id))
    if cause.startswith("user"):
        site.ok(DeleteUser("anna"))
    if cause.endswith("lost"):
        site.ok(ReportLost("anna"))
    elif cause.endswith("final"):
        site.ok(EraseToken(site.token_id))
    elif cause.endswith("expired"):
        site.now_ms += 31 * DAY_MS
    elif cause.endswith("forgotten"):
        site.ok(ForgetUser("anna"))
    else:
        site.add_hotp("anna", b"o" * 20)
        site.ok(RemoveDevice(site.by_code("anna"), site.token_id), client=PORTAL)


@pytest.mark.parametrize("version", [14, VERSION], ids=["upgraded", "new"])
@pytest.mark.parametrize(
    "cause",
    ["lost", "final", "owner", "deleted_lost", "deleted_final", "deleted_expired", "user_expired", "user_forgotten"],
)
def test_a_revoked_secret_returns_only_when_it_is_revived(cause, version):
    site = Company(version)
    _revoke(site, cause)
    site.upgrade()
    assert site.put(AddToken).field == "secret_revoked", "token add: " + REVIVED
    assert site.put(PutToken).field == "secret_revoked", "import: " + REVIVED
    assert site.put(PutToken, "", SECRET + bytes(1), serial="S1").field == "secret_revoked"

    revived = site.put(ReviveToken)
    assert site.verify("ben", hotp(1)).reason is Reason.ACCEPTED
    assert site.put(PutToken).token_id == revived.token_id, "a repeated import finds it"
    site.ok(DeleteToken(revived.token_id))
    assert site.put(AddToken).code is Code.OK, "it is an ordinary token again"


@pytest.mark.parametrize("deleted", ["token", "user"])
def test_a_token_that_can_be_restored_can_be_added_by_staff(site, deleted):
    site.ok(DeleteToken(site.token_id) if deleted == "token" else DeleteUser("anna"))
    assert site.put(AddToken).code is Code.OK


@pytest.mark.parametrize("deleted", ["token", "user"])
def test_deleting_a_twin_does_not_make_a_lost_secret_restorable(site, deleted):
    twin_id = site.put(AddToken).token_id
    site.ok(ReportLost("anna"))
    site.ok(DeleteToken(twin_id) if deleted == "token" else DeleteUser("ben"))
    assert site.state.count(RESTORABLE_TOKENS) == 0, "kept: " + REVIVED
    assert site.put(AddToken, "anna").field == "secret_revoked", REVIVED
    if deleted == "user":
        site.ok(RestoreUser("ben"))
        assert site.status_of(twin_id) is None, "user restore: " + REVIVED


def test_a_deleted_users_token_that_was_deleted_in_the_stock_is_revoked():
    site = Company(14)
    token_id = site.put(PutToken, "ben", b"h" * 20, serial="S1").token_id
    site.ok(DeleteUser("ben"))
    site.ok(EraseToken(token_id))
    site.upgrade()
    assert site.put(PutToken, "", b"h" * 20, serial="S1").field == "secret_revoked"


def test_the_console_and_the_helpdesk_revive_nothing(site):
    site.user("olga", Role.OPERATOR)
    passkey = site.add_passkey(site.by_code("olga")).token_id
    site.ok(ApproveDevices("olga", (passkey,)))
    assert site.in_console(passkey)
    site.ok(ReportLost("anna"))
    for client in (person("olga"), CLIENTS[Role.HELPDESK], CLIENTS[Role.CONNECTOR]):
        assert site.put(ImportClassifiedToken, revives=True, client=client).code is Code.PERMISSION_DENIED, REVIVED
        assert site.put(PutClassifiedToken, revives=True, client=client).code is Code.PERMISSION_DENIED
        assert site.put(ReviveToken, client=client).code is Code.PERMISSION_DENIED
        assert site.run(ReviveUser("anna"), client=client).code is Code.PERMISSION_DENIED
    assert site.put(PutClassifiedToken, revives=True).code is Code.OK


@pytest.mark.parametrize("later_data", ["backup", "archive"])
def test_a_restore_keeps_what_was_added_and_revoked_after_its_recovery_point(site, later_data):
    backup = reloaded(site.state)
    later = OtherHistory(History(backup.identity.cluster_id, 1, "later"), Comparison(backup, 0, edit_site_file), backup)
    later.follow(site.state if later_data == "archive" else backup.copy())
    site.ok(EraseToken(site.put(AddToken, "ben", b"l" * 20).token_id))
    state, _ = reincarnate(backup, successor(site.now_ms), Options())
    repeat_revocations(state, [finding.revocation for finding in later.conclude(site.state)])
    restored = Driver(reloaded(state))
    restored.now_ms = site.now_ms
    command = PutToken("ben", TokenType.HOTP, period_s=0, secret=b"l" * 20)
    assert restored.run(command, request_id="import", generated=bytes(10)).field == "secret_revoked", REVIVED


# Lost phones


def test_a_loss_ends_each_token_by_its_kind(site):
    token_ids = {
        "app": site.numbered("app", hardware=False),
        "hardware": site.numbered("hardware", hardware=True),
        "unknown": site.numbered("unknown", hardware=None),
        "kept": site.numbered("kept", hardware=None),
    }
    site.ok(ReportLost("anna", (token_ids["kept"],)))
    assert {name: site.status_of(token_id) for name, token_id in token_ids.items()} == {
        "app": None,
        "hardware": TokenStatus.ACTIVE,
        "unknown": TokenStatus.DISABLED,
        "kept": TokenStatus.ACTIVE,
    }, "the lost phone still works"

    assert site.numbered("unknown", hardware=True) == token_ids["unknown"]
    assert site.status_of(token_ids["unknown"]) is TokenStatus.DISABLED, "an import enables no token"
    site.ok(DeleteToken(token_ids["unknown"]))
    assert not site.numbered("unknown", hardware=True, is_import=False), REVIVED


def test_a_pending_token_of_unknown_kind_is_deleted_and_an_enabled_one_is_trusted_again(site):
    pending_id = site.numbered("pending", hardware=None, pending=True)
    found_id = site.numbered("found", hardware=None)
    site.ok(ReportLost("anna"))
    assert site.status_of(pending_id) is None
    site.ok(EnableToken(found_id))
    site.ok(DeleteToken(found_id))
    assert site.numbered("found", hardware=None, is_import=False)


def test_an_import_records_the_kind_of_a_token_from_before_the_upgrade():
    site = Company(14)
    token_id = site.put(PutToken, "anna", b"S1".ljust(20), serial="S1").token_id
    site.upgrade()
    kinds = []
    for _ in range(2):
        result = site.put(PutClassifiedToken, "anna", b"S1".ljust(20), serial="S1", hardware=True)
        kinds += [event.kind for event in result.events]
    assert kinds == ["token_classified"]
    site.ok(ReportLost("anna"))
    assert site.status_of(token_id) is TokenStatus.ACTIVE
    site.ok(DeleteToken(token_id))
    assert restorable_tokens.find(reloaded(site.state), token_id).token.hardware is True


def test_user_restore_brings_back_nothing_of_a_lost_phone(site):
    site.numbered("app", hardware=False)
    site.numbered("unknown", hardware=None)
    hardware_id = site.numbered("hardware", hardware=True)
    first_id = permanent_id(site.state, "anna")
    site.ok(DeleteUser("anna"))
    site.now_ms += 1
    site.ok(ImportUser("anna", values=(("phone", PHONE),)))
    site.ok(ReportLost("anna"))
    site.ok(DeleteUser("anna"))
    site.ok(RestoreUser("anna", first_id))
    assert site.state.read(USERS, b"anna").token_ids == (hardware_id,), REVIVED
    assert site.barred() == (PHONE,), "the lost number works again"


def test_a_former_number_can_be_kept_and_each_number_is_released_alone(site):
    site.from_directory("anna", phone=PHONE)
    site.from_directory("anna", phone=BACKUP)
    site.ok(ReportLost("anna", (PHONE,)))
    assert site.barred() == (BACKUP,)
    site.ok(ReportLost("anna"))
    site.ok(ReleaseChosenPhones("anna", (BACKUP,)))
    assert site.barred() == (PHONE,), "the lost number works again"


# Users


@pytest.mark.parametrize("kind", [ImportUser, PutReviewedUser])
def test_an_import_enables_only_whom_an_import_has_disabled(site, kind):
    assert not site.import_user("0", kind)
    assert site.import_user("1", kind)
    assert not site.import_user("0", kind, "carla")
    assert site.import_user("1", kind, "carla")

    site.ok(DisableUser("anna"))
    assert not site.import_user("1", kind), ENABLED
    site.import_user("0", kind)
    assert not site.import_user("1", kind), "after repeating the decision: " + ENABLED
    assert site.import_user("1", ReviveUser if kind is ImportUser else ReviveReviewedUser)


@pytest.mark.parametrize("decision", [DisableUser("anna"), PutUser("anna", values=(("enabled", "0"),))])
def test_staff_can_take_over_the_disabling_of_an_import(site, decision):
    site.import_user("0")
    site.ok(decision)
    assert not site.import_user("1"), ENABLED


def test_an_import_does_not_enable_whom_the_directory_has_disabled(site):
    site.import_user("0")
    site.ok(EnableUser("anna"))
    site.from_directory("anna", enabled="0")
    assert not site.import_user("1"), ENABLED


def test_users_who_were_disabled_or_deleted_before_the_upgrade_stay_disabled():
    site = Company(14)
    site.import_user("0")
    site.ok(DeleteUser("ben"))
    site.upgrade()
    assert not site.import_user("1")
    assert not site.import_user("1", user_id="ben")


@pytest.mark.parametrize("days", [0, 31])
def test_an_import_adds_a_deleted_user_as_disabled(site, days):
    site.ok(ReportLost("anna"))
    site.ok(DeleteUser("anna"))
    site.now_ms += days * DAY_MS
    assert not site.import_user("1"), ENABLED
    assert not site.import_user("1")
    assert site.import_user("1", ReviveUser)
    assert site.barred() == (PHONE,), "the lost number works again"


def test_a_forgotten_user_is_a_new_one(site):
    site.ok(DeleteUser("anna"))
    site.ok(ForgetUser("anna"))
    assert site.import_user("1")


def test_the_import_folder_adds_a_deleted_user_as_disabled_until_an_operator_decides(site):
    site.ok(DeleteUser("anna"))
    assert [site.drop_file(), site.drop_file()] == [False, False], ENABLED
    site.ok(EnableUser("anna"))
    assert site.drop_file()
    site.ok(DisableUser("anna"))
    assert not site.drop_file()
