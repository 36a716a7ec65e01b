"""Later revocations stay in force after a recovery, unless the operator undoes their caller."""

import json
import os
import shutil

import pytest

from cluster.node.configuration.options import BackupOptions, load_configuration
from cluster.node.restore.revocations.model import Kind
from cluster.node.storage.replay import Until
from cluster.services.site.stored_file import site_file
from cluster.state.clients.commands import AcquireLease, RevokeClient
from cluster.state.clients.reads import issuing_key, operators
from cluster.state.core.records import Role
from cluster.state.invariants import find_violations
from cluster.state.mail.records import MAILS
from cluster.state.restored_state import Options
from cluster.state.rules import permitted
from cluster.state.rules.known_groups import Membership
from cluster.state.rules.records import Action, Rule
from cluster.state.sign_in.records import PINS
from cluster.state.site.commands import RemoveMachine, SetMachine
from cluster.state.site.records import MACHINES
from cluster.state.staff.commands import SetScopedRole, SetUserRole
from cluster.state.staff.records import STAFF
from cluster.state.tokens import restorable_tokens
from cluster.state.tokens.commands import DeleteToken, DisableToken, EraseToken, ReportLost
from cluster.state.tokens.records import TokenStatus
from cluster.state.users import accounts
from cluster.state.users.commands import (
    AddUser,
    BlockUser,
    DeleteUser,
    DisableUser,
    EnableUser,
    ForgetUser,
    RestoreUser,
)
from cluster.state.users.former_users import is_named
from cluster.state.users.records import USERS
from datastore.keys import new_kek
from tests.recovery.aging_site import DAY
from tests.recovery.managed_site import CONNECTOR, KEEP, UNDO_SCRIPT, Site, callers_of
from tests.recovery.restored_site import JUMP
from tests.recovery.revoking_site import OPERATOR, SCRIPT, STAFF_MEMBERS, YEAR_S
from tools.main import run
from tools.output import Output
from tools.restore import later_histories, revocation_counts, revocation_question
from tools.restore.offsite_fetcher import RecoveryTarget
from tools.restore.preparation import Purpose, prepare
from tools.restore.request import RestoreRequest


@pytest.fixture
def site(tmp_path, monkeypatch, capsys):
    return Site(tmp_path, monkeypatch, capsys)


def test_every_kind_has_words():
    assert set(revocation_counts._WORDS) == set(Kind)


@pytest.mark.parametrize("how", ["entries", "backup", "failover", "undone"])
def test_each_row_of_the_table(site, monkeypatch, how):
    """Each of the steps is made to one of four users, so that few of them hide another."""
    site.mark()
    before = site.list_refusals()
    for number in (0, 2, 5, 7, 8, *range(9, 21), 3, 4):
        name = "lea" if number in {3, 4} else STAFF_MEMBERS[number % 3]
        site._list_steps(name, is_script=False)[number](OPERATOR)
    later = site.list_refusals()
    assert {what for what, _ in later} >= {*site._ask_about("ida"), "password alone", "first secret", "any rule"}
    mails = site.state.count(MAILS)

    if how == "backup":
        monkeypatch.setattr(later_histories, "REPLAYED_ENTRIES_MAX", 0)
        site.work(20)
        site.wait(DAY)
        site.take_new_machine()
        report = site.restore(site.point_file, "--only-this-source", KEEP)
        assert "unknown" in {row["caller"] for row in report["kept_revocations"]}
    elif how == "failover":
        site.work()
        site.take_new_machine()
        report = site.fail_over_from(site.life, site.point, words=("--only-this-source",))
    else:
        report = site.go_back(*(("--undo-revocations-by", "op:all") if how == "undone" else (KEEP,)))
        assert {row["caller"] for row in report["kept_revocations"] + report["undone_revocations"]} == {"op"}

    assert site.list_refusals() == (before if how == "undone" else later), "revocations: they are not as before"
    assert site.state.count(MAILS) <= mails
    assert not list(find_violations(site.state))
    assert "+4930" not in json.dumps(report)


def test_many_revocations_need_an_answer_and_only_the_named_callers_are_undone(site):
    names = site.add_many()
    site.mark()
    site.commit(DisableUser(names[0]))  # then the script deletes this leaver too
    site.commit(BlockUser(names[1], YEAR_S, "fraud"))
    for name in names:
        site.commit(DeleteUser(name), SCRIPT)
        site.commit(ForgetUser(name), SCRIPT)
    for client in (SCRIPT, OPERATOR):
        site.commit(DisableUser("anna"), client)

    assert site.go_back() is None
    assert all(text in site.refusal for text in ("MANY_REVOCATIONS", "script (30 users deleted, 30 users erased"))
    assert site.restore(site.share, "--index", site.point, "--undo-revocations-by", "scirpt") is None
    assert not site.node.exists()
    report = site.restore(site.share, "--index", site.point, *UNDO_SCRIPT)

    assert all(map(site.has_user, names)), "revocations: the mistake was not undone"
    assert callers_of(report["kept_revocations"]) == {
        ("op", "user_disabled", names[0]),
        ("op", "user_blocked", names[1]),
        ("op", "user_disabled", "anna"),
    }, "revocations: another caller's were undone"
    assert [site.is_enabled(name) for name in ("anna", names[0], names[2])] == [False, False, True]


@pytest.mark.parametrize(("typed", "returns"), [(["2 3", "1"], True), (["none"], False)])
def test_a_terminal_is_asked(site, monkeypatch, typed, returns):
    names = site.add_many()
    site.mark()
    for name in names:
        site.commit(DeleteUser(name), SCRIPT)
    site.commit(DisableUser("anna"))
    site.work()
    monkeypatch.setattr(revocation_question, "is_interactive", lambda: True)
    monkeypatch.setattr(revocation_question, "typed_line", lambda _prompt: typed.pop(0))
    request = RestoreRequest(site.share, site.kits[0][1], RecoveryTarget(Until(site.point)))

    for purpose in (Purpose.DRY_RUN, Purpose.REHEARSAL):
        assert len(prepare(request, purpose, Output(), site.now_ms).choice.kept) == 31
    choice = prepare(request, Purpose.RESTORE, Output(), site.now_ms).choice

    assert (len(choice.kept), typed) == (1 if returns else 31, [])
    assert "1. script: 30 users deleted" in site.capsys.readouterr().err


def test_enrollments_and_directory_groups_need_no_answer(site):
    names = site.add_many()
    site.mark()
    for name in names:
        site.add_token(name)
    assert len(site.go_back()["kept_revocations"]) == len(names)


def test_a_kind_limits_what_is_undone(site):
    site.mark()
    for command in (DisableUser("ida"), DeleteUser("jon"), ForgetUser("jon"), ReportLost("anna")):
        site.commit(command, SCRIPT)
    report = site.go_back(
        "--undo-revocations-by", "script:user_deleted", "--undo-revocations-by", "script:role_removed"
    )
    assert callers_of(report["kept_revocations"]) == {
        ("script", "user_disabled", "ida"),
        ("script", "phone_lost", "anna"),
    }
    assert site.has_user("jon")
    assert "no revocation by script:role_removed" in str(report["warnings"])


def test_the_report_counts_by_caller_and_orders_no_repetition(site):
    names = site.add_many()
    site.mark()
    for name in names:
        site.commit(DeleteUser(name), SCRIPT)
    site.commit(DisableUser("anna"))
    site.run(4, step_s=2)
    words = [site.share, "--index", site.point, "--kek", site.write_key(site.ring.kek), "--dry-run", *UNDO_SCRIPT]
    assert run(["restore", *map(str, words)]) == 0
    report = site.capsys.readouterr().out
    assert (
        "undoes them):\n  op: 1 user disabled\nLater revocations that are undone:\n  script: 30 users deleted\n"
        in report
    )
    assert "many-" not in report
    assert "on one machine only" in report


def test_a_second_attempt_undoes_what_the_first_has_kept(site):
    names = site.add_many()
    site.mark()
    for name in names:
        site.commit(DeleteUser(name), SCRIPT)
    site.commit(DeleteToken(site.token_ids["ben"]), SCRIPT)
    site.commit(DisableUser("anna"))
    site.go_back(KEEP)
    assert not any(map(site.has_user, names))
    site.commit(DisableUser("carla"))
    site.look()

    report = site.go_back(*UNDO_SCRIPT)

    assert all(map(site.has_user, names)), "revocations: the first attempt has made them final"
    assert site.token("ben")
    assert {row["subject"] for row in report["kept_revocations"]} == {"anna", "carla"}
    assert (report["counter_jump"], report["skipped_codes"]) == (JUMP, 2 * JUMP)


def test_what_an_attempt_has_kept_stays_if_only_its_own_history_is_left(site):
    site.mark()
    site.commit(DisableUser("anna"))
    site.go_back()
    site.leave()
    shutil.rmtree(site.share)
    shutil.rmtree(site.first_life.node)
    report = site.restore(site.point_file, "--only-this-source")
    assert callers_of(report["kept_revocations"]) == {("unknown", "user_disabled", "anna")}
    assert not site.is_enabled("anna")


def test_undoing_a_caller_also_undoes_its_lifting_of_revocations(site):
    site.mark()
    for name in ("anna", "ben"):
        site.commit(DisableUser(name))
        site.commit(EnableUser(name), SCRIPT)
    site.commit(EnableUser("ben"))
    own_pin = site.set_pin("ida")
    site.set_pin("ida", SCRIPT)
    site.go_back(*UNDO_SCRIPT)
    assert [site.is_enabled("anna"), site.is_enabled("ben")] == [False, True]
    assert site.state.read(PINS, b"ida").current == own_pin


def test_a_deletion_is_final_only_if_it_was(site):
    site.commit(DisableToken(site.token_ids["dora"]))
    site.mark()
    for name in ("anna", "dora"):
        site.commit(DeleteToken(site.token_ids[name]))
    site.commit(EraseToken(site.token_ids["ben"]))
    site.commit(DeleteUser("ida"))
    site.commit(DeleteUser("jon"))
    site.commit(ForgetUser("jon"))
    site.go_back()
    kept = [name for name in ("anna", "ben", "dora") if restorable_tokens.find(site.state, site.token_ids[name])]
    assert (kept, site.token("dora")) == (["anna", "dora"], None)
    assert not is_named(site.state, b"jon")
    site.commit(RestoreUser("ida"))
    assert site.state.read(USERS, b"ida").token_ids == (site.hardware["ida"],)


@pytest.mark.parametrize("mistake", ["token", "user"])
def test_a_phone_that_is_lost_after_the_mistake_stays_lost(site, mistake):
    site.commit(AddUser("zoe"))
    token_id = site.add_token("zoe")
    site.mark()
    site.commit(DeleteToken(token_id) if mistake == "token" else DeleteUser("zoe"), SCRIPT)
    if mistake == "user":
        site.commit(AddUser("zoe"))
    site.commit(ReportLost("zoe"))
    site.go_back(*UNDO_SCRIPT)
    assert site.state.read(USERS, b"zoe").token_ids == ()
    assert restorable_tokens.find(site.state, token_id) is None


def test_a_user_who_was_deleted_before_the_recovery_point_is_erased_again(site):
    site.commit(DeleteUser("ida"))
    site.mark()
    site.commit(ForgetUser("ida"))
    site.go_back()
    assert not is_named(site.state, b"ida")


def test_a_renamed_user_is_the_same_user(site):
    site.add_directory()
    for name, account in (("zoe", "1"), ("zack", "2")):
        site.synchronize(name, account)
    site.mark()
    site.synchronize("zoe.new", "1", former="zoe")
    site.synchronize("zoe", "2", former="zack")
    site.commit(DisableUser("zoe"))
    site.replace_rules([Rule("out", users=("zoe.new",), action=Action.DENY)])
    site.go_back(KEEP)
    assert [(site.is_enabled(name), site.is_denied(name)) for name in ("zoe", "zack")] == [(True, True), (False, False)]


@pytest.mark.parametrize("by", ["directory", "operator", "both"])
def test_only_who_could_enable_a_synchronized_user_can_do_so_afterward(site, by):
    site.add_directory()
    site.synchronize("zoe", enabled="0" if by == "both" else "1")
    site.mark()
    if by == "directory":
        site.synchronize("zoe", enabled="0")
    else:
        site.commit(DisableUser("zoe"))
    site.go_back()
    assert not site.is_enabled("zoe")
    site.epoch = int(site.commit(AcquireLease("directory", 3_600_000), CONNECTOR).value)
    site.synchronize("zoe", enabled="1")
    assert site.is_enabled("zoe") == (by == "directory")


def test_later_rules_and_permitted_groups_bring_their_directory_groups(site):
    site.add_directory()
    site.synchronize("zoe", "1")
    site.synchronize("zack", "2")
    site.activate()
    site.replace_rules([Rule("old", groups=("directory:old",), action=Action.DENY)])
    site.report_groups(old=["zack"])
    site.mark()
    site.replace_rules([Rule(name, groups=(f"directory:{name}",), action=Action.DENY) for name in ("old", "new")])
    site.activate(groups=("directory:staff",))
    site.report_groups(old=["zoe"], new=["zack"], staff=["zoe"])

    assert site.go_back() is None
    report = site.restore(site.share, "--index", site.point, KEEP)

    members = {
        group: [name for name in ("zoe", "zack") if site.membership(name, group, "directory") is not Membership.NO]
        for group in ("old", "new", "staff")
    }
    assert members == {"old": ["zoe"], "new": ["zack"], "staff": ["zoe"]}
    assert [rule.name for rule in site.state.access_rules.rules] == ["old", "new"]
    assert permitted.permission_of(site.state, "vpn").active == ("directory:staff",)
    assert b'permitted_groups = ["directory:staff"]' in site_file(site.state)
    assert ("ldap", "directory_groups_changed", "zoe") in callers_of(report["kept_revocations"])
    assert not report["warnings"]


def test_what_only_admits_more_is_undone(site):
    site.activate(groups=("local:vpn",))
    site.replace_rules([Rule("out", users=("ida",), action=Action.DENY)])
    site.commit(SetScopedRole("jon", Role.HELPDESK, ("local:vpn",)))
    site.mark()
    site.activate()
    site.replace_rules([Rule("everyone", action=Action.SKIP)])
    site.commit(SetUserRole("ida", Role.OPERATOR))
    site.commit(SetUserRole("jon", Role.HELPDESK))
    report = site.go_back()
    assert (report["kept_revocations"], site.is_denied("ida")) == ([], True)
    assert permitted.permission_of(site.state, "vpn").active == ("local:vpn",)
    assert (site.state.read(STAFF, b"ida").role, site.state.read(STAFF, b"jon").scope) == (
        Role.HELPDESK,
        ("local:vpn",),
    )


@pytest.mark.parametrize("options", ["", 'clients = ["192.0.2.1"]\n'])
def test_the_later_secret_of_an_application_is_kept_even_if_its_table_has_changed(site, options):
    site.activate()
    site.mark()
    site.set_secret(b"second")
    site.activate(options)
    report = site.go_back(KEEP)
    assert (site.secret, report["warnings"]) == (b"second", [])


def test_a_removed_machine_loses_its_certificates_and_keeps_its_limits(site):
    site.commit(SetMachine("ida", ("portal",)))
    site.mark()
    site.commit(RemoveMachine("ida"))
    site.commit(SetMachine("jon", ("radius",)))
    report = site.go_back()
    assert ("machine", "ida") in site.list_refusals()
    assert [site.state.read(MACHINES, name).services for name in (b"ida", b"jon")] == [("portal",), ("radius",)]
    assert [row["kind"] for row in report["kept_revocations"]] == ["services_withdrawn"]


@pytest.mark.parametrize("how", ["restore", "failover"])
def test_an_intruder_who_revokes_all_operators_locks_nobody_out(site, how):
    site.mark()
    site.add_client("intruder", Role.OPERATOR)
    for name in ("op", "script"):
        site.commit(RevokeClient(name), "client/intruder")
    site.run(4, step_s=2)
    site.take_new_machine()
    if how == "restore":
        report = site.restore(site.share, "--index", site.point)
    else:
        report = site.fail_over_from(site.life, site.point, words=("--only-this-source",))
    assert operators(site.state) == {"op": f"watchword://{site.identity.cluster_id}/client/op/2"}
    assert report["profile"] == str(site.node / "client.toml")
    assert all((site.node / name).exists() for name in ("client.toml", "op.pem", "op.key"))


def test_after_a_break_in_restrictions_are_limited_and_reversible(site):
    names = site.add_many()
    site.mark()
    site.commit(DeleteUser("ida"))
    site.commit(EraseToken(site.token_ids["anna"]))
    site.commit(RevokeClient("jon"))
    site.set_pin("kim")
    site.set_secret(b"the intruder's")
    for name in names:
        site.commit(DisableUser(name), SCRIPT)
    site.work()
    request = RestoreRequest(site.share, site.kits[0][1], RecoveryTarget(Until(site.point)), is_after_break_in=True)

    prepared = prepare(request, Purpose.RESTORE, Output(as_json=True), site.now_ms)
    site.begin_from(prepared.recovered, Options())

    assert site.list_refusals() == {("account", "ida")}, "revocations: forged data has done more than restrict"
    assert site.token("anna").status is TokenStatus.DISABLED
    assert all(map(site.is_enabled, names)), "revocations: an intruder has locked everyone out"
    assert "too many revocations by script" in str(prepared.warnings)


def test_later_data_counts_as_proven_if_the_restored_state_has_no_more_proof(site):
    site.mark()
    site.commit(RevokeClient("ida"))
    site.work()
    site.restore(site.share, "--index", site.point, keks=[new_kek(os.urandom)])
    assert ("certificate", "ida") in site.list_refusals()


# An older source is continued


def test_a_node_that_was_behind_is_continued(site):
    site.mark()
    site.commit(AddUser("newcomer"))
    site.work()
    behind = site.new_path("behind")
    site.write_node(behind, site.life, site.point, site.ring.kek)
    report = site.restore(behind)
    assert report, f"continuing: {site.refusal}"
    assert (site.has_user("newcomer"), report["continued_from"]) == (True, [str(site.share)]), (
        "continuing: data is lost"
    )


@pytest.mark.parametrize("is_same_node", [True, False])
def test_only_a_node_with_the_former_name_and_address_inherits_its_backups(site, is_same_node):
    site.leave()
    former = site.life.node
    site.write_configuration(former, [site.ring.kek], backups={"directory": str(site.share), "keep_monthly": 36})
    (former / "ca.pem").write_bytes(issuing_key(site.state).root_certificate)
    address = load_configuration(former / "watchword.toml").client if is_same_node else "127.0.0.1:9"
    site.restore(site.share, "--address", address)
    loaded = load_configuration(site.node / "watchword.toml")
    inherited = (site.share, 36) if is_same_node else (None, BackupOptions().keep_monthly)
    assert (loaded.backups, loaded.options.backups.keep_monthly) == inherited


@pytest.mark.parametrize("how", ["restore", "failover"])
def test_damaged_later_data_names_the_last_entry_that_can_be_restored(site, how):
    site.mark()
    site.work(3)
    *_, good, damaged, _ = site.files(".archive")
    last_good = int(good.stem.split("-")[-1])
    assert last_good > site.point
    damaged.write_bytes(damaged.read_bytes()[:200])
    if how == "failover":
        report = site.fail_over_from(site.life, site.point)
        assert (report["index"], "can't be read" in str(report["warnings"])) == (last_good, True)
        return
    behind = site.new_path("behind")
    site.write_node(behind, site.life, site.point, site.ring.kek)
    assert site.restore(behind) is None
    assert f"restore from {site.share} with --index {last_good}" in site.refusal
    assert site.restore(site.share, "--index", last_good)["index"] == last_good


def test_entries_that_make_the_state_invalid_name_the_last_good_one(site, monkeypatch):
    site.work()
    good = site.state.position.index
    monkeypatch.setattr(accounts, "forget_token", lambda *_: None)  # a defect
    site.commit(AddUser("zoe"))
    site.add_token("zoe")
    site.commit(DeleteUser("zoe"))
    site.work()
    assert site.restore(site.share) is None
    assert f"add --index {good + 2}," in site.refusal
    assert site.restore(site.share, "--index", good + 2, "--undo-revocations-by", "op")


def test_another_history_with_later_changes_stops_a_restore_without_a_target(site):
    copy = shutil.copytree(site.share, site.new_path("copy"))
    site.mark()
    site.go_back()
    site.look()
    site.leave()
    assert site.restore(copy) is None
    assert all(text in site.refusal for text in ("LATER_DATA", "--only-this-source"))
    assert site.restore(copy, "--only-this-source")["continued_from"] == []


def test_a_backup_from_a_pipe_gets_advice_that_can_be_followed(site):
    os.mkfifo(pipe := site.folder / "pipe")
    assert site.restore(pipe) is None
    assert "save the backup to a file" in site.refusal
