"""Deleting and restoring users: what returns, what never does, and what a return by the directory keeps."""

import random

import pytest
from msgspec.msgpack import encode

from cluster.state.browsers.commands import RecheckSignIn
from cluster.state.clients.commands import PutConnector
from cluster.state.clients.records import CONNECTORS
from cluster.state.codes_used_later import LaterTokenUse
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Reason
from cluster.state.core.store import DISCARDED, TABLES, USER_TABLES
from cluster.state.invariants import find_violations
from cluster.state.mail.records import MAILS
from cluster.state.rules import revisions
from cluster.state.rules.commands import PutMemberships, ReplaceRules
from cluster.state.rules.records import MEMBERSHIPS, Action, Rule, Unenrolled
from cluster.state.rules.requirements import FrontEnd, Outcome, requirement_of
from cluster.state.sessions.commands import SendEnrollment
from cluster.state.sessions.records import Proof
from cluster.state.settings.commands import SetSettings
from cluster.state.sign_in.commands import IssueBypass, IssueRecoveryCodes
from cluster.state.sign_in.records import PINS, RECOVERY_CODES
from cluster.state.staff.commands import SetUserRole
from cluster.state.tokens.commands import (
    AddNumberedToken,
    AssignToken,
    DeleteToken,
    DisableToken,
    PutToken,
    ReportLost,
    UnassignToken,
)
from cluster.state.tokens.records import TokenType
from cluster.state.users import named_users
from cluster.state.users.commands import (
    BindAccount,
    BlockUser,
    DeleteUser,
    DisableUser,
    EnableUser,
    ForgetUser,
    Presence,
    PutUser,
    ReportFraud,
    RestoreUser,
    SetLocal,
    SetMembership,
)
from cluster.state.users.deleted_users import DAY_MS, HOUR_MS
from cluster.state.users.fields import POSSIBLY
from cluster.state.users.identities import permanent_id
from cluster.state.users.records import BLOCKS, BOUND_USERS, DELETED_USERS, USER_DETAILS, USERS
from factors import recovery
from tests.support.state.accounts import CLIENTS, Accounts
from tests.support.state.fixtures import FRONTEND, SECRET, hotp, reloaded
from tests.support.state.phones import PHONE
from tests.support.state.restored import restore
from tests.support.state.site import Site

CONNECTOR = CLIENTS[Role.CONNECTOR]
# Besides the user's records that are DISCARDED: what those point to, and the traces of the deletion.
ENDED = {"sessions", "links", "activations", "challenges", "mails", "notice_mails", "awaited_mails"}
TRACES = {"deleted_tokens", "ended_secrets", "used_codes", "deletions"}
NEVER_RESTORED = {"own_access", "browsers", "user_challenges", "bypasses", "staff"}


class Company(Site, Accounts):
    def __init__(self, **settings):
        super().__init__(**{"deleted_users_days": 30, "self_code_alone": 1} | settings)

    def set_rules(self, *rules):
        self.ok(
            ReplaceRules(revisions.latest(self.state).revision, self.upload(self.draw(8)), self.upload(encode(rules)))
        )

    def sync(self, name="anna", account="1", presence=Presence.ANY, *, welcome=False, **values):
        self.now_ms += 1
        values = tuple(({"enabled": "1", "mail": "anna@example.org"} | values).items())
        return self.run(
            PutUser(name, presence, values, "directory", self.network.epochs["directory"], account, welcome=welcome),
            client=CONNECTOR,
        )

    def hardware(self, name, serial="S1", secret=SECRET, kind=PutToken):
        return self.run(
            kind(name, TokenType.HOTP, period_s=0, secret=secret, serial=serial), generated=self.draw(9) + b"h"
        )

    def recovery_codes(self, name):
        return self.ok(IssueRecoveryCodes(name), generated=self.draw(16 * (1 + recovery.RECOVERY_CODES)))

    def reason(self, counter, name="anna"):
        return self.verify(name, hotp(counter)).reason

    def records(self):
        return {(table, key): packed for table, key, packed in self.state.records() if table in TABLES}


@pytest.fixture
def site():
    return Company()


@pytest.fixture
def synced(site):
    """Anna is synchronized, and has used her token's first code."""
    site.sync(phone=PHONE)
    site.add_hotp("anna")
    assert site.reason(0) is Reason.ACCEPTED
    return site


def live(site, name, draw):
    """Do something to a user. It may be refused."""
    first = site.state.read(USERS, name.encode()).token_ids[0]
    common = [
        lambda: site.verify(name, site.code(name)),
        lambda: site.fail(name, 1),
        lambda: site.set_pin(name),
        lambda: site.add_passkey(site.by_code(name, "192.0.2.1")),
        lambda: site.hardware(name, f"S-{name}", name.encode().ljust(20, b"h")),
        lambda: site.recovery_codes(name),
        lambda: site.begin(name, FRONTEND),
        lambda: site.run(IssueBypass(name, 600, "ticket"), generated=site.draw(32)),
        lambda: site.run(SetUserRole(name, Role.HELPDESK)),
        lambda: site.run(SetMembership(name, "Sales", member=True)),
        lambda: site.run(SetLocal(name, local=True)),
        lambda: site.run(BindAccount(name, f"entra:{name}"), client=FRONTEND),
        lambda: site.run(ReportFraud(name, "vpn", ""), client=FRONTEND),
    ]
    rare = [DisableUser(name), BlockUser(name, 600, "fraud"), DisableToken(first)]
    site.now_ms += 1
    return site.run(draw.choice(rare)) if draw.random() < 0.05 else draw.choice(common)()


def test_deleting_and_restoring_changes_only_the_declared_tables():
    discarded, moved = {each.name for each in USER_TABLES if each.of_user is DISCARDED}, set()
    for draw in map(random.Random, range(25)):
        site, names = Company(), ["anna", "ben", "carla"]
        for name in names:
            site.user(name, mail=f"{name}@example.org", phone=PHONE, allowed="2")
            Accounts.activate(site, site.activation(name))
        site.set_rules(Rule("named", users=tuple(draw.sample(names, 2))))
        for _ in range(40):
            live(site, draw.choice(names), draw)
        before, chosen = site.records(), draw.sample(names, 2)
        for name in chosen:
            site.ok(DeleteUser(name))
        site.state = reloaded(site.state)
        assert not [*find_violations(site.state)]
        moved |= {table for table, _ in before.keys() - site.records().keys()}
        for name in draw.sample(chosen, 2):
            site.ok(RestoreUser(name))
        after = site.records()
        for (table, key), _ in before.items() ^ after.items():
            is_ended = table in ENDED and (table, key) not in after
            assert is_ended or table in TRACES or (table in discarded and key.decode() in chosen), f"{table} changed"
        assert not {(table, name.encode()) for table in NEVER_RESTORED for name in chosen} & after.keys(), "returned"
        assert not [*find_violations(reloaded(site.state))]
    assert moved >= {
        "pins",
        "passkeys",
        "app_devices",
        "recovery_codes",
        "blocks",
        "bindings",
        "sessions",
        "staff",
        "bypasses",
    }


def test_a_restored_user_goes_on_with_the_next_code_and_no_earlier_sign_in(site):
    site.add_user("anna")
    site.add_hotp("anna")
    session, identity = site.by_code("anna"), permanent_id(site.state, "anna")
    site.reason(1)
    held = RecheckSignIn("anna", Proof.CODE, application="vpn", address="", proved_ms=site.now_ms)
    assert site.ok(held, client=FRONTEND).reason is Reason.ACCEPTED
    site.ok(SetUserRole("anna", Role.OPERATOR))
    site.ok(DeleteUser("anna"))
    assert site.reason(2) is Reason.UNKNOWN_USER
    site.pass_time(1)
    for role in set(Role) - {Role.OPERATOR}:
        assert site.run(RestoreUser("anna"), client=CLIENTS[role]).code is Code.PERMISSION_DENIED
    assert site.ok(RestoreUser("anna")).value == "staff_role"
    assert [site.reason(1), site.reason(2)] == [Reason.REPLAYED, Reason.ACCEPTED]
    assert permanent_id(site.state, "anna") == identity
    assert not site.is_open(session)
    assert site.ok(held, client=FRONTEND).reason is Reason.EXPIRED


@pytest.mark.parametrize("ending", ["time", "forget", "setting", "upgraded"])
def test_nothing_of_the_devices_is_left(ending):
    site = Company(deleted_users_days=0 if ending == "upgraded" else 30)
    site.add_user("anna")
    site.add_hotp("anna")
    site.ok(DeleteUser("anna"))
    site.now_ms += 30 * DAY_MS - 1
    site.entry()
    assert site.state.count(DELETED_USERS) == (ending != "upgraded")
    site.now_ms += ending == "time"
    if command := {"forget": ForgetUser("anna"), "setting": SetSettings((("deleted_users_days", 7),))}.get(ending):
        site.ok(command)
    assert site.run(RestoreUser("anna")).field == "deleted_user"
    stored = b"".join(key + packed for (_, key), packed in site.records().items())
    assert SECRET not in stored
    assert (b"anna" in stored) == (ending != "forget")


@pytest.mark.parametrize("how", ["imported", "stocked", "assigned"])
def test_a_device_that_was_given_out_meanwhile_does_not_return(site, how):
    site.add_user("anna")
    site.add_user("ben")
    site.hardware("anna") if how == "assigned" else site.add_hotp("anna")
    site.ok(DeleteUser("anna"))
    if how == "assigned":
        site.ok(AssignToken("S1", "ben"))
        site.ok(UnassignToken("S1"))
    else:
        token_id = site.add_hotp("ben") if how == "imported" else site.hardware("", kind=AddNumberedToken).token_id
        site.reason(0, "ben")
        site.ok(DeleteToken(token_id))
    assert site.ok(RestoreUser("anna")).value == "devices"
    assert site.reason(0) is Reason.NO_TOKEN
    assert outcome(site, Unenrolled.ALLOW) is Outcome.NO_FACTOR


def test_a_passkey_of_another_domain_and_an_account_of_another_user_do_not_return(site):
    for name in ("anna", "ben"):
        site.user(name)
        site.verify(name, site.code(name))
    assert site.add_passkey(site.by_code("anna")).token_id
    site.ok(BindAccount("anna", "entra:1"), client=FRONTEND)
    site.ok(DeleteUser("anna"))
    site.ok(BindAccount("ben", "entra:1"), client=FRONTEND)
    site.ok(SetSettings((("passkey_domain", "example.net"), ("app_address", ""))))
    assert site.ok(RestoreUser("anna")).value == "devices bound_account"
    assert site.state.read(BOUND_USERS, b"entra:1") == "ben"


def test_a_cluster_restore_closes_the_codes_of_deleted_users(site):
    site.add_user("anna")
    token_id = site.add_hotp("anna")
    site.add_totp("anna", b"t" * 20)
    site.recovery_codes("anna")
    site.ok(DeleteUser("anna"))
    backup, codes = reloaded(site.state), (hotp(0), site.totp(secret=b"t" * 20))
    site.ok(RestoreUser("anna"))
    assert {site.verify("anna", each).reason for each in codes} == {Reason.ACCEPTED}
    made = restore(backup, site.now_ms)
    assert made.driver.run(RestoreUser("anna")).value == "recovery_codes"
    assert Reason.ACCEPTED not in {made.driver.verify("anna", each).reason for each in codes}
    assert made.driver.verify("anna", hotp(20)).reason is Reason.ACCEPTED
    assert (made.driver.state.count(RECOVERY_CODES), made.closed.jumped) == (0, [])
    site.ok(DeleteUser("anna"))
    later = LaterTokenUse()
    later.follow(site.state, backup)
    assert later.tokens[token_id.encode()].progress.accepted == 0


def test_namesakes_are_never_guessed_and_get_no_rule_of_each_other(site):
    site.set_rules(Rule("exempt", users=("anna",), action=Action.SKIP))
    identities = []
    for _ in range(2):
        site.pass_time(1)
        site.add_user("anna")
        identities.append(permanent_id(site.state, "anna"))
        site.ok(DeleteUser("anna"))
    assert site.run(RestoreUser("anna")).field == "several_deleted_users"
    site.ok(RestoreUser("anna", identities[1]))
    assert not named_users.rules_for(site.state, site.state.access_rules, "anna")
    assert site.run(RestoreUser("anna", identities[0])).field == "user_replaced"
    site.ok(DeleteUser("anna"))
    site.ok(RestoreUser("anna", identities[0]))
    assert named_users.rules_for(site.state, site.state.access_rules, "anna")


@pytest.mark.parametrize(("entry", "lost"), [("deleted:anna", ""), ("ben", "rules")])
def test_rules_that_were_stored_meanwhile_name_the_user_again(site, entry, lost):
    site.add_user("anna")
    site.set_rules(Rule("strict", users=("anna",)))
    site.ok(DeleteUser("anna"))
    site.set_rules(Rule("strict", users=(entry,)))
    assert site.ok(RestoreUser("anna")).value == lost
    assert named_users.rules_for(site.state, site.state.access_rules, "anna") == (not lost)


@pytest.mark.parametrize("added_again", [False, True])
def test_a_synchronized_user_waits_for_the_directory(synced, added_again):
    synced.ok(PutConnector("directory", synced.network.epochs["directory"], b""), client=CONNECTOR)
    synced.ok(DeleteUser("anna"))
    if added_again:
        synced.sync()
    synced.ok(RestoreUser("anna"))
    assert synced.state.read(CONNECTORS, b"directory").requested_ms
    assert synced.sync(account="another").field == "source_id"
    assert synced.reason(1) is Reason.DISABLED
    synced.sync()
    assert synced.reason(2) is Reason.ACCEPTED


@pytest.mark.parametrize("before", [True, False])
@pytest.mark.parametrize(
    ("command", "reason"),
    [
        (DisableUser("anna"), Reason.DISABLED),
        (BlockUser("anna", 600, "x"), Reason.BLOCKED),
        (ReportLost("anna"), Reason.NO_TOKEN),
    ],
)
def test_a_restore_undoes_no_revocation_from_before_or_after_the_deletion(synced, command, reason, before):
    if before:
        synced.ok(command)
    synced.ok(DeleteUser("anna"))
    synced.sync(phone=PHONE)
    if not before:
        synced.ok(command)
    synced.ok(RestoreUser("anna"))
    synced.sync()
    assert synced.reason(1) is reason
    assert synced.state.read(USER_DETAILS, b"anna").is_barred(PHONE) == (reason is Reason.NO_TOKEN)


@pytest.mark.parametrize(("name", "account"), [("anna", "2"), ("renamed", "1"), ("anna", "1")])
def test_no_other_user_and_no_new_device_is_replaced(synced, name, account):
    synced.ok(DeleteUser("anna"))
    synced.sync(name, account)
    if (name, account) == ("anna", "1"):
        synced.add_hotp("anna", b"n" * 20)
    assert synced.run(RestoreUser("anna")).field == "user_replaced"


def test_groups_that_were_dropped_are_unknown_until_they_are_read(synced):
    synced.ok(
        PutMemberships("directory", synced.network.epochs["directory"], (("anna", ("admins",)),)), client=CONNECTOR
    )
    synced.sync(presence=Presence.REMOVED)
    synced.ok(RestoreUser("anna"))
    assert synced.state.read(MEMBERSHIPS, b"anna") == (("directory", (POSSIBLY + "admins",)),)


def outcome(site, unenrolled, name="anna"):
    asks = FrontEnd("vpn", password=True, can_enroll=True, can_forward=True, other_names=(name,))
    return requirement_of(site.state, Rule("all", unenrolled=unenrolled), name, asks, site.now_ms).outcome


@pytest.mark.parametrize("name", ["anna", "renamed"])
def test_a_user_whom_the_directory_brings_back_keeps_a_block_and_gets_only_a_link(synced, name):
    synced.ok(BlockUser("anna", 60, "fraud"))
    for deleted in ("anna", name):  # a second deletion clears nothing
        synced.ok(DeleteUser(deleted))
        synced.sync(name)
    assert synced.state.read(BLOCKS, name.encode()), "the block is gone"
    assert {outcome(synced, each, name) for each in Unenrolled} == {Outcome.SECOND_FACTOR}
    synced.pass_time(61)
    assert {outcome(synced, each, name) for each in set(Unenrolled) - {Unenrolled.DENY}} == {Outcome.EMAIL_LINK}
    assert outcome(synced, Unenrolled.DENY, name) is Outcome.NO_FACTOR
    synced.ok(SendEnrollment(name))
    synced.ok(DeleteToken(synced.add_hotp(name)))
    assert outcome(synced, Unenrolled.ALLOW, name) is Outcome.NO_FACTOR


def test_a_new_employee_with_the_name_inherits_no_restriction(synced):
    synced.ok(BlockUser("anna", 60, "fraud"))
    synced.ok(DeleteUser("anna"))
    synced.sync(account="2")
    assert outcome(synced, Unenrolled.ALLOW) is Outcome.ACCEPT


def test_more_than_ten_deletions_in_an_hour_cause_one_event_unless_a_directory_makes_them(site):
    def alerts(number, pause_ms=1, by_directory=False):
        for count in range(1, number + 1):
            site.now_ms += pause_ms
            site.sync() if by_directory else site.add_user("anna")
            result = site.sync(presence=Presence.REMOVED) if by_directory else site.ok(DeleteUser("anna"))
            assert result.events[0].kind == "user_deleted"
            yield from (count for each in result.events if each.kind == "many_users_deleted")

    assert [*alerts(15, by_directory=True), *alerts(15, HOUR_MS // 10)] == []
    for _ in range(2):
        site.now_ms += HOUR_MS
        assert [*alerts(25)] == [11]


def added_again(site, **values):
    """Deletes anna, and lets the directory add her again. Returns the command that restores the first anna."""
    restoring = RestoreUser("anna", permanent_id(site.state, "anna"))
    site.ok(DeleteUser("anna"))
    site.sync(**values)
    site.now_ms += 1
    return restoring


def test_deleting_the_later_user_lifts_neither_a_lost_phone_nor_a_disabled_account(synced):
    restoring = added_again(synced, phone=PHONE)
    for command in (ReportLost("anna"), DisableUser("anna"), DeleteUser("anna"), restoring):
        synced.ok(command)
    synced.sync(phone=PHONE)
    assert synced.state.read(USER_DETAILS, b"anna").phones_at(synced.now_ms) == ()
    assert not synced.state.read(USERS, b"anna").enabled


def test_a_restore_keeps_the_later_users_number_and_pin(synced):
    synced.set_pin("anna")
    restoring = added_again(synced, phone="+4915100000009")
    synced.set_pin("anna")
    pin = synced.state.read(PINS, b"anna")
    synced.ok(restoring)
    synced.sync(phone="+4915100000009")
    assert synced.state.read(USER_DETAILS, b"anna").phones_at(synced.now_ms) == ("+4915100000009",)
    assert synced.state.read(PINS, b"anna") == pin


def test_the_directory_can_disable_a_restored_user_who_was_enabled_ahead_of_it(synced):
    for command in (DisableUser, DeleteUser, RestoreUser, EnableUser):
        synced.ok(command("anna"))
    synced.sync()
    assert synced.reason(1) is Reason.ACCEPTED
    synced.sync(enabled="0")
    assert synced.reason(2) is Reason.DISABLED


@pytest.mark.parametrize("how", ["deleted", "removed", "imported again", "never synchronized"])
def test_a_disabled_user_whom_the_directory_brings_back_stays_disabled(site, how):
    site.add_user("anna") if how == "never synchronized" else site.sync()
    site.ok(DisableUser("anna"))
    for _ in range(2):
        site.sync(presence=Presence.REMOVED) if how == "removed" else site.ok(DeleteUser("anna"))
        if how == "imported again":
            site.ok(PutUser("anna", Presence.ANY))
        assert "user_disabled" in [each.kind for each in site.sync(welcome=True).events]
        site.sync()
        assert outcome(site, Unenrolled.ALLOW) is Outcome.SECOND_FACTOR
        assert not site.state.count(MAILS)
    site.ok(EnableUser("anna"))
    site.sync()
    assert outcome(site, Unenrolled.ALLOW) is Outcome.ACCEPT


def test_a_user_whom_only_the_directory_had_disabled_comes_back_enabled(site):
    for presence in (Presence.ANY, Presence.LEFT, Presence.REMOVED, Presence.ANY):
        site.sync(presence=presence)
    assert outcome(site, Unenrolled.ALLOW) is Outcome.ACCEPT


@pytest.mark.parametrize("by_import", [False, True])
def test_a_name_that_an_operator_adds_again_gets_no_earlier_block_at_its_adoption(site, by_import):
    site.add_user("anna")
    site.ok(BlockUser("anna", 600, "fraud"))
    site.ok(DeleteUser("anna"))
    site.ok(PutUser("anna", Presence.ANY)) if by_import else site.add_user("anna")
    site.add_hotp("anna")
    assert site.reason(0) is Reason.ACCEPTED
    site.sync()
    assert site.reason(1) is Reason.ACCEPTED
