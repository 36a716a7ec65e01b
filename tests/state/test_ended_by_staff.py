"""An import brings back no secret, assignment, membership or other value that anything but an import has ended."""

from base64 import b32encode

import pyotp
import pytest
from msgspec.structs import replace

from cluster.node.restore.revocations.repeating import repeat_revocations
from cluster.state.core.commands import Barrier
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Reason
from cluster.state.invariants import find_violations
from cluster.state.restored_state import Options, reincarnate
from cluster.state.sign_in.commands import ImportPin
from cluster.state.sign_in.records import PINS
from cluster.state.tokens import ended_secrets
from cluster.state.tokens.commands import (
    AssignToken,
    DeleteToken,
    DisableImportedToken,
    DisableToken,
    EnableToken,
    PutClassifiedToken,
    PutToken,
    UnassignToken,
)
from cluster.state.tokens.records import ENDED_SECRETS, TOKENS, TokenStatus, TokenType
from cluster.state.users import ended_by_staff, ended_values
from cluster.state.users.commands import (
    AddUser,
    DeleteUser,
    EnableUser,
    ForgetUser,
    ImportUser,
    PutReviewedUser,
    PutUser,
    RestoreUser,
    ReviveUser,
    SetMembership,
)
from cluster.state.users.deleted_users import DAY_MS
from cluster.state.users.records import ENDED_VALUES, FORMER_TIES, NOBODY, USER_DETAILS, USERS
from factors.pin import COST
from tests.support.state.accounts import CLIENTS
from tests.support.state.fixtures import SECRET, hotp, reloaded
from tests.support.state.former_side import compare_sides
from tests.support.state.importing import Company
from tests.support.state.phones import BACKUP, PHONE
from tests.support.state.restored import successor

HARDWARE = b"h" * 20
SECRET_RETURNED = "an import has brought back a secret"
REASSIGNED = "an import has repeated an ended assignment"
REJOINED = "an import has repeated an ended membership"
OVERRULED = "an import has overruled staff"


@pytest.fixture
def site():
    site = Company()
    yield site
    assert list(find_violations(reloaded(site.state))) == []


def import_hardware(site, user_id, serial="S1", **fields):
    return site.put(PutClassifiedToken, user_id, HARDWARE, serial=serial, **fields)


def import_row(site, user_id="ben", kind=ImportUser, **values):
    """Returns the user's details afterward."""
    site.ok(kind(user_id, values=tuple(values.items())))
    return site.state.read(USER_DETAILS, user_id.encode()) or NOBODY


# Secrets


@pytest.mark.parametrize("is_upgraded", [False, True])
@pytest.mark.parametrize("ending", ["deleted", "disabled", "disabled_deleted", "user_deleted"])
def test_an_ended_secret_returns_only_when_it_is_revived(ending, is_upgraded):
    site = Company(15) if is_upgraded else Company()
    if "disabled" in ending:
        site.ok(DisableToken(site.token_id))
    if "deleted" in ending:
        site.ok(DeleteUser("anna") if ending == "user_deleted" else DeleteToken(site.token_id))
    site.upgrade()
    assert site.put(PutToken).field == "secret_revoked", SECRET_RETURNED
    assert site.put(PutToken, "", SECRET + bytes(1), serial="S2").field == "secret_revoked", SECRET_RETURNED
    assert site.put(PutClassifiedToken, revives=True).code is Code.OK
    assert site.verify("ben", hotp(0)).reason is Reason.ACCEPTED


def test_a_deleted_pending_token_stays_deleted(site):
    site.ok(DeleteToken(import_hardware(site, "ben", serial="", pending=True).token_id))
    assert import_hardware(site, "ben", serial="", pending=True).field == "secret_revoked", SECRET_RETURNED


def test_an_enabled_token_leaves_no_record(site):
    site.ok(DisableToken(site.token_id))
    site.ok(EnableToken(site.token_id))
    assert site.verify("anna", hotp(0)).reason is Reason.ACCEPTED
    assert site.state.count(ENDED_SECRETS) == 0


# Assignments


def _reassign(site):
    site.ok(UnassignToken("S1"))
    site.ok(AssignToken("S1", "anna"))
    site.ok(UnassignToken("S1"))


def _delete_and_add(site):
    site.ok(DeleteUser("ben"))
    site.now_ms += 400 * DAY_MS
    site.ok(AddUser("ben"))


@pytest.mark.parametrize("end", [lambda site: site.ok(UnassignToken("S1")), _reassign, _delete_and_add])
def test_an_ended_assignment_returns_only_when_it_is_revived(site, end):
    import_hardware(site, "ben")
    end(site)
    for serial in ("S1", "S2", ""):
        assert import_hardware(site, "ben", serial).field == "ended_by_staff", REASSIGNED
    site.add_user("carla")
    assert import_hardware(site, "carla").code is Code.OK, "a list may hand the token to the next user"
    assert import_hardware(site, "ben").field == "ended_by_staff"
    site.ok(UnassignToken("S1"))
    assert import_hardware(site, "ben", revives=True).code is Code.OK
    assert import_hardware(site, "ben").code is Code.OK, "a repeated import finds it"


@pytest.mark.parametrize("is_deleted", [False, True])
def test_an_ended_assignment_follows_a_renamed_user(site, is_deleted):
    def put(user_id, former=""):
        command = PutUser(user_id, 0, (), "directory", site.network.epochs["directory"], "id-1", former_user_id=former)
        site.ok(command, client=CLIENTS[Role.CONNECTOR])

    put("carla")
    import_hardware(site, "carla")
    site.ok(UnassignToken("S1"))
    if is_deleted:
        site.ok(DeleteUser("carla"))
    put("carola", "carla")
    assert import_hardware(site, "carola").field == "ended_by_staff", REASSIGNED


@pytest.mark.parametrize("by_restore", [False, True])
def test_a_token_that_was_unassigned_before_the_upgrade_goes_to_nobody(by_restore):
    site = Company(15)
    import_hardware(site, "ben")
    site.put(PutToken, "", b"n" * 20, serial="NEW")
    site.ok(UnassignToken("S1"))
    if by_restore:
        site.state = reloaded(reincarnate(reloaded(site.state), successor(site.now_ms), Options())[0])
    else:
        site.upgrade()
    assert import_hardware(site, "ben").field == "ended_by_staff", REASSIGNED
    assert site.put(PutToken, "ben", b"n" * 20, serial="NEW").code is Code.OK


def test_too_many_former_holders_count_as_anybody(site, monkeypatch):
    monkeypatch.setattr(ended_secrets, "_HOLDER_DIGESTS_MAX", 3)
    import_hardware(site, "ben")
    _reassign(site)
    assert import_hardware(site, "ben").field == "ended_by_staff", REASSIGNED


# Tokens that a file revokes


def test_an_import_disables_a_token_only_until_staff_have_enabled_it(site):
    site.ok(DisableToken(site.token_id))
    site.ok(DisableImportedToken(site.token_id))
    site.ok(EnableToken(site.token_id))
    site.ok(DisableImportedToken(site.token_id))
    assert site.status_of(site.token_id) is TokenStatus.DISABLED
    site.ok(EnableToken(site.token_id))
    site.ok(DisableImportedToken(site.token_id))
    assert site.status_of(site.token_id) is TokenStatus.ACTIVE, OVERRULED


def test_an_import_deletes_a_pending_token_that_its_file_revokes(site):
    token_id = import_hardware(site, "ben", pending=True).token_id
    site.ok(DisableImportedToken(token_id))
    assert site.status_of(token_id) is None


# Memberships and other values


@pytest.mark.parametrize("kind", [ImportUser, PutReviewedUser])
@pytest.mark.parametrize(
    "ending", [SetMembership("ben", "vpn", member=False), PutUser("ben", values=(("group", "Sales"),))]
)
def test_an_ended_membership_returns_only_when_it_is_revived(site, kind, ending):
    import_row(site, group="VPN; Sales")
    site.ok(ending)
    assert "VPN" not in import_row(site, kind=kind, group="Sales;VPN;Wiki").groups, REJOINED
    assert import_row(site, kind=kind, group="Wiki", further_groups="vpn").groups == ("Wiki",), REJOINED
    assert import_row(site, kind=ReviveUser, group="VPN").groups == ("VPN",)
    assert import_row(site, group="").groups == ()
    assert import_row(site, group="VPN").groups == ("VPN",), "an import may undo what an import has done"


def test_an_old_row_leaves_the_group_that_staff_have_given_instead(site):
    import_row(site, group="VPN")
    site.ok(PutUser("ben", values=(("group", "Quarantine"),)))
    assert import_row(site, group="VPN").groups == ("Quarantine",), OVERRULED
    assert import_row(site, group="Sales").groups == ("Sales",)


def test_the_import_folder_repeats_no_membership_when_it_takes_a_user_over(site):
    import_row(site, group="VPN")
    site.ok(SetMembership("ben", "VPN", member=False))
    row = ImportUser("ben", 0, (("group", "VPN"),), "directory", site.network.epochs["directory"])
    site.ok(row, client=CLIENTS[Role.CONNECTOR])
    assert site.state.read(USER_DETAILS, b"ben").groups == (), REJOINED


def test_staff_can_end_their_own_decision(site):
    import_row(site, group="VPN")
    site.ok(SetMembership("ben", "VPN", member=False))
    site.ok(SetMembership("ben", "VPN", member=True))
    assert site.state.count(ENDED_VALUES) == 0


@pytest.mark.parametrize("returns_by", ["import", "staff", "restore"])
def test_ended_memberships_outlast_the_users_deletion(site, returns_by):
    import_row(site, group="VPN;Contractors")
    site.ok(SetMembership("ben", "VPN", member=False))
    site.ok(DeleteUser("ben"))
    if returns_by != "import":
        site.ok(AddUser("ben") if returns_by == "staff" else RestoreUser("ben"))
    for _ in range(2):
        groups = import_row(site, group="VPN;Contractors").groups
        assert groups == (("Contractors",) if returns_by == "restore" else ()), REJOINED
        site.ok(EnableUser("ben"))
    if returns_by == "import":
        ties = site.state.read(FORMER_TIES, b"ben")
        assert ties is not None, "a rule that denies no longer reaches the user"
        assert ties.groups == ("Contractors",)


def test_a_forgotten_user_has_no_ended_memberships(site):
    import_row(site, group="VPN")
    site.ok(DeleteUser("ben"))
    site.ok(ForgetUser("ben"))
    assert import_row(site, group="VPN").groups == ("VPN",)


def test_a_membership_that_a_deletion_has_ended_before_the_upgrade_stays_ended():
    site = Company(15)
    import_row(site, group="VPN")
    site.from_directory("carla")
    site.ok(SetMembership("carla", "VPN", member=True))
    for user_id in ("ben", "carla"):
        site.ok(DeleteUser(user_id))
    site.from_directory("carla")
    site.upgrade()
    assert [import_row(site, user_id, group="VPN").groups for user_id in ("ben", "carla")] == [(), ()], REJOINED


def test_a_rename_keeps_what_was_ended_and_its_old_name_admits_nobody(site):
    def put(user_id, group, former=""):
        epoch = site.network.epochs["directory"]
        command = PutUser(user_id, 0, (("group", group),), "directory", epoch, "id-1", former_user_id=former)
        site.ok(command, client=CLIENTS[Role.CONNECTOR])

    put("carla", "VPN;Sales")
    put("carla", "Sales")
    put("carola", "", former="carla")
    assert import_row(site, "carola", group="VPN;Sales").groups == (), REJOINED
    import_row(site, "carla", group="VPN")
    assert not site.state.read(USERS, b"carla").enabled, "the former name is a second user"


@pytest.mark.parametrize(
    ("field", "old", "new"),
    [
        ("phone", BACKUP, ""),
        ("backup_phone", BACKUP, PHONE),
        ("mail", "old@example.org", "new@example.org"),
        ("method", "3", "1"),
        ("allowed", "2 3", "2"),
        ("pin_mode", "0", "1"),
    ],
)
def test_an_import_sets_no_field_back(site, field, old, new):
    import_row(site, **{field: old})
    decided = import_row(site, kind=PutUser, **{field: new})
    details = import_row(site, language="de", **{field: old})
    assert (getattr(details, field), details.language) == (getattr(decided, field), "de"), OVERRULED


def test_an_import_can_always_remove_a_number(site):
    site.ok(PutUser("ben", values=(("phone", PHONE),)))
    assert import_row(site, phone="").phone == ""


def test_too_many_ended_values_count_as_all(site, monkeypatch):
    monkeypatch.setattr(ended_values, "_ENDED_MAX", 1)
    import_row(site, group="A;B")
    site.ok(PutUser("ben", values=(("group", ""),)))
    assert import_row(site, group="A;B").groups == (), REJOINED


def test_a_way_of_ending_that_no_list_has_is_covered(site):
    """It writes the records as a later command might: without any handler of today."""
    site.set_pin("ben")
    pin = site.state.read(PINS, b"ben")
    token_id = import_hardware(site, "ben").token_id
    import_row(site, group="VPN")
    draft = site.state.begin_draft()
    for table in (USER_DETAILS, PINS):
        draft.delete(table, b"ben")
    draft.write(USERS, b"ben", replace(site.state.read(USERS, b"ben"), token_ids=()))
    draft.write(TOKENS, token_id.encode(), replace(site.state.read(TOKENS, token_id.encode()), user_id=""))
    ended_by_staff.follow(draft, Barrier())
    site.state.commit_draft(draft)

    assert import_row(site, group="VPN").groups == (), REJOINED
    assert import_hardware(site, "ben").field == "ended_by_staff", REASSIGNED
    importable = replace(pin.current, **COST._asdict())
    assert site.run(ImportPin("ben", importable)).field == "ended_by_staff", SECRET_RETURNED


def test_what_a_restore_revokes_again_stays_ended(site):
    import_hardware(site, "ben")
    import_row(site, group="VPN")
    backup = reloaded(site.state)
    site.ok(UnassignToken("S1"))
    site.ok(SetMembership("ben", "VPN", member=False))
    revocations = [each.revocation for each in compare_sides(backup, site.state, backup, site.now_ms).findings]
    site.state = reincarnate(backup, successor(site.now_ms), Options())[0]
    assert repeat_revocations(site.state, revocations) == []
    assert import_hardware(site, "ben").field == "ended_by_staff", REASSIGNED
    assert import_row(site, group="VPN").groups == (), REJOINED


# The last step and the drift


def test_a_repeated_import_keeps_the_drift_that_was_measured_here(site):
    def put(**fields):
        command = PutToken("ben", TokenType.TOTP, secret=HARDWARE, **fields)
        token_id = site.ok(command, generated=site.draw(9) + b"t").token_id
        token = site.state.read(TOKENS, token_id.encode())
        return token.last_step, token.drift_steps

    step = site.now_ms // 30_000
    put()
    assert put(drift_steps=3) == (-1, 3)
    assert site.verify("ben", pyotp.TOTP(b32encode(HARDWARE)).at(30 * (step + 2))).reason is Reason.ACCEPTED
    assert put(last_step=step - 10, drift_steps=3) == (step + 2, 2), "an older file has changed the token"
    assert put(last_step=step + 4, drift_steps=4) == (step + 4, 4)
