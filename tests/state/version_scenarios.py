"""Logs for the version checks that no released log reaches. `version_checks.py` records them."""

import msgspec

from cluster.state.app.commands import EnrollStoreApp, IssueActivation
from cluster.state.apply import State
from cluster.state.break_in.commands import ChangeBreakIn, Step
from cluster.state.browsers.commands import EndCause, EndWebSession, FinishWithSession, FirstProof
from cluster.state.browsers.forgetting import web_sessions
from cluster.state.challenges.challenge_ends import NEEDED_MS
from cluster.state.challenges.commands import BeginChallenge, CancelChallenge
from cluster.state.challenges.records import CHALLENGES, EARLIER_CHALLENGES_MAX
from cluster.state.clients.commands import AcquireLease
from cluster.state.clients.leases import ALERTS
from cluster.state.core.codec import pack
from cluster.state.core.records import AccessContext, PageAccess, Role
from cluster.state.core.results import Reason
from cluster.state.disconnects.commands import RecordSignedIn, TakeDisconnects
from cluster.state.disconnects.records import DISCONNECTS, NAMES_MAX, Progress
from cluster.state.rules.commands import Assess, BindGroups, PutMemberships, ReplaceRules
from cluster.state.rules.records import MISSES_UNTIL_GONE, Action, BoundGroup, Rule, Unenrolled
from cluster.state.rules.revisions import pack_rules
from cluster.state.sessions.commands import ReportSignIn, ShowLink
from cluster.state.sessions.records import Proof
from cluster.state.settings.commands import SetSettings
from cluster.state.sign_in import continuations, tallies
from cluster.state.sign_in.commands import PutContinuation, Verify, VerifyPasskey
from cluster.state.sign_in.records import ATTEMPTS, ATTEMPTS_KEPT, CONTINUATIONS
from cluster.state.site.commands import ActivateSite, AddMachine, ChangeApplication, SetMachine
from cluster.state.site.records import (
    APPLICATION_INDEX,
    MAINTENANCE,
    METHOD_LINE,
    REVISIONS_KEPT,
    TURN,
    Application,
    FactsWithOwners,
    FactsWithPrograms,
    LaterFileFacts,
    Program,
)
from cluster.state.staff.commands import OpenConsoleByCode
from cluster.state.tokens.commands import (
    AssignToken,
    DeleteToken,
    EraseToken,
    PutToken,
    ReportLost,
    RestoreToken,
    ResyncToken,
    UnassignToken,
)
from cluster.state.tokens.records import TokenType
from cluster.state.users.commands import (
    AccountState,
    BlockUser,
    DeleteUser,
    DisableUser,
    EnableUser,
    ImportUser,
    PutUser,
    ReportAccounts,
    RestoreUser,
    SetLocal,
    UnblockUser,
)
from cluster.state.users.fields import POSSIBLY
from cluster.state.users.identities import permanent_id
from factors.challenge import Outcome
from frontends.site import editable, services
from tests.state.api_keys import KEY, adding
from tests.state.released_logs import Log
from tests.state.scenarios_16 import imports, sign_ins, site_files
from tests.support.state.accounts import CLIENTS, Accounts, person
from tests.support.state.fixtures import FRONTEND, SECRET, hotp
from tests.support.state.phones import BACKUP, PHONE
from tests.support.state.site import PREFIX, Site, needs_of

OIDC = f"{PREFIX}service/oidc"
SITE_FILE = b"""[directory]
servers = ["ldaps://dc1.corp.example"]
base = "DC=corp"
bind_name = "watchword"
password = "secret:directory"

[applications.vpn]
kind = "radius"
addresses = ["192.0.2.1"]
secret = "secret:vpn"
%s
"""


class Recorder(Site, Accounts):
    """Keeps the entries that it applies in `log`. Setting that to None begins a new log."""

    log = None

    def raw(self, *payloads):
        self.log = self.log or Log.beginning_with(self.state)
        self.log.steps.append(("apply", (self.state.position.index + 1, 1, self.now_ms, payloads)))
        return super().raw(*payloads)

    def set_rule(self, rule):
        self.ok(ReplaceRules(0, self.upload(b"# rules"), self.upload(pack_rules([rule]))))


def a_machine_without_services_takes_the_turn(site):
    agent = site.add_machine("one")
    site.ok(SetMachine("one", ()))
    site.run(AcquireLease(TURN, 30_000), client=agent)


def a_machine_is_drained(site):
    site.run(AcquireLease(MAINTENANCE, 30_000), client=site.add_machine("one"))


def a_site_has_later_services_and_needs(site):
    site.run(AddMachine("one", ("saml",)))
    site.activate(needs=needs_of(saml=[]))
    site.activate(needs=msgspec.json.encode({**msgspec.json.decode(needs_of()), "directories": []}))


def a_connector_takes_the_lease_of_the_alerts(site):
    site.run(AcquireLease(ALERTS, 30_000), client=CLIENTS[Role.CONNECTOR])


def a_membership_is_uncertain(site):
    accounts = (("anna", (f"{POSSIBLY}staff",)),)
    site.run(PutMemberships("directory", site.network.epochs["directory"], accounts), client=CLIENTS[Role.CONNECTOR])


def a_client_has_too_many_continuations(site):
    for number in range(continuations.EARLIER_LIMITS[1] + 1):
        site.ok(PutContinuation(f"user{number}", b"x", 60_000), client=FRONTEND)


def there_are_too_many_tallies(site):
    site.user("anna")
    keys = (tallies.key_of(site.now_ms, Reason.ACCEPTED, Proof.NONE, str(n)) for n in range(tallies.RECENT_TALLIES_MAX))
    _load_more(site, tallies.TALLIES, ((key, 1) for key in keys))
    site.verify("anna", site.code("anna"))


def a_rule_lets_a_browser_skip_the_second_factor(site):
    site.user("anna")
    site.set_rule(Rule("all", action=Action.SKIP))
    access = AccessContext("wiki", "192.0.2.7", password=True)
    site.entry([pack(Assess("anna", "wiki"), request_id="skip", client=FRONTEND, access=access)])


def similar_names_are_forwarded(site):
    site.add_user("anna@corp.example")
    site.user("ben@corp.example")
    site.ok(DeleteUser("ben@corp.example"))
    site.set_rule(Rule("all", unenrolled=Unenrolled.FORWARD))
    site.ok(Assess("ben", "vpn", can_forward=True, in_directory=True), client=FRONTEND)
    site.ok(
        Assess("anna", "vpn", other_names=("anna@corp.example",), can_forward=True, in_directory=True), client=FRONTEND
    )


def the_console_changes_an_application_many_times(site):
    site.user("olga", Role.OPERATOR)
    site.set_pin("olga")
    site.confirm_by_pin(session := site.by_code("olga"), "olga")
    assert site.in_console(site.add_passkey(session).token_id)
    file = SITE_FILE % METHOD_LINE
    tables = services.validate_site_file(file)
    needs = services.needs_of(tables)
    for name in needs["uses"]:
        site.set_secret(name, b"the value of a secret")
    index = msgspec.msgpack.decode(APPLICATION_INDEX.encode(editable.index_of(file, tables, extended=False)))
    site.activate(file, msgspec.json.encode({**needs, "applications": index}))
    for revision in range(1, REVISIONS_KEPT + 2):
        change = ChangeApplication(revision, "vpn", Application("radius", (f"203.0.113.{revision}",)))
        site.ok(change, client=person("olga"), generated=msgspec.msgpack.encode({}))


def an_application_with_a_token_lifetime_is_changed(site):
    file = b'[web]\naddress = "https://mfa.example.org"\n[applications.wiki]\nkind = "oidc"\nsecret = "secret:wiki"\n'
    file += b'redirect_uris = ["https://wiki.example.org"]\ntoken_lifetime_s = 600\n'
    tables = services.validate_site_file(file)
    needs = services.needs_of(tables)
    for name in needs["uses"]:
        site.set_secret(name, b"the value of a secret")
    site.activate(file, msgspec.json.encode({**needs, "applications": editable.index_of(file, tables)}))
    change = ChangeApplication(1, "wiki", Application("oidc", ("https://wiki.example.org",)))
    site.ok(change, generated=msgspec.msgpack.encode({}))


def a_user_signs_in_from_an_ipv6_address(site):
    site.user("anna")
    assert site.by_code("anna", "2001:db8::7")


def a_code_is_typed_again(site):
    site.user("anna")
    code = site.code("anna")
    assert [site.verify("anna", code).reason for _ in range(2)] == [Reason.ACCEPTED, Reason.REPLAYED]


def a_passkey_is_added(site):
    site.user("anna")
    assert site.add_passkey(site.by_code("anna")).token_id


def a_rule_names_a_group_with_its_source(site):
    site.user("anna", group="Staff")
    site.set_rule(Rule("rule", groups=("local:staff",), action=Action.DENY))
    access = AccessContext("vpn", "", password=True)
    site.entry([pack(Assess("anna", "vpn"), request_id="deny", client=FRONTEND, access=access)])


def a_user_joins_an_exempt_group(site):
    site.set_rule(Rule("rule", groups=("kiosks",), action=Action.SKIP))
    site.user("anna", group="Kiosks")


def a_member_of_a_local_group_is_deleted(site):
    site.ok(SetSettings((("deleted_users_days", 30),)))
    site.user("anna", group="Contractors")
    site.ok(DeleteUser("anna"))


def a_user_with_a_familiar_address_is_disabled(site):
    site.user("anna")
    assert site.by_code("anna", "203.0.113.7")
    site.ok(DisableUser("anna"))


def a_rule_continues(site):
    site.run(ReplaceRules(0, site.upload(b"# rules"), site.upload(pack_rules([Rule("rule", continues=True)]))))


def an_api_key_asks_what_the_rules_require(site):
    site.ok(adding())
    site.run(Assess("anna", "shop"), client=KEY)


def a_site_file_has_permitted_groups(site):
    facts = msgspec.msgpack.encode(LaterFileFacts(permitted={"vpn": ("local:vpn",)}))
    site.run(ActivateSite(0, site.upload(b"# site"), site.upload(needs_of())), generated=facts)


def a_site_file_has_a_program(site):
    facts = msgspec.msgpack.encode(FactsWithPrograms(programs={"shop": Program()}))
    site.run(ActivateSite(0, site.upload(b"# site"), site.upload(needs_of())), generated=facts)


def a_site_file_has_an_owner(site):
    facts = FactsWithOwners(programs={"shop": Program(password_checked=True)}, users_max={"shop": 10})
    site.run(ActivateSite(0, site.upload(b"# site"), site.upload(needs_of())), generated=msgspec.msgpack.encode(facts))


def a_user_lacks_the_default_method(site):
    site.ok(DeleteToken(site.user("carla", phone=PHONE, method="1", allowed="2")))
    command, access = BeginChallenge("carla", bytes(16)), AccessContext("vpn", password=True)
    generated = site.network.facts("carla")
    site.entry([pack(command, request_id="first", client=FRONTEND, generated=generated, access=access)])


def an_application_shares_the_portals_certificate(site):
    site.__init__(10, clients={FRONTEND: [Role.PORTAL, Role.FRONTEND]})
    site.log = None
    site.user("carla", phone=PHONE, method="2")
    site.begin("carla", FRONTEND)


def a_gone_group_is_bound_anew(site):
    site.ok(ActivateSite(0, site.upload(b"# site"), site.upload(needs_of())))
    for group in (BoundGroup("vpn", "first", misses=MISSES_UNTIL_GONE), BoundGroup("vpn", "second")):
        site.ok(BindGroups("directory", site.network.epochs["directory"], (group,)), client=CLIENTS[Role.CONNECTOR])


def a_member_of_a_directory_group_is_deleted(site):
    site.from_directory("carla")
    stored = PutMemberships("directory", site.network.epochs["directory"], (("carla", ("vpn",)),))
    site.ok(stored, client=CLIENTS[Role.CONNECTOR])
    site.ok(DeleteUser("carla"))


def _load_more(site, table, records):
    more = [(table.name, key, table.encode(record)) for key, record in records]
    site.state, site.log = State.load(site.state.position, sorted([*site.state.records(), *more])), None


def a_client_has_all_continuations_of_version_8(site):
    key = bytes.fromhex(site.ok(PutContinuation("anna", b"x", 60_000), client=FRONTEND).token_id)
    others = range(continuations.LIMITS_BEFORE_SHARES[1] - 1)
    _load_more(site, CONTINUATIONS, ((key[:16] + number.to_bytes(16, "big"), b"x") for number in others))
    site.ok(PutContinuation("bob", b"x", 60_000), client=FRONTEND)


def ended_challenges_fill_the_table(site):
    site.user("carla", phone=PHONE, method="2")
    key = bytes.fromhex(site.begin("carla", FRONTEND).token_id)
    site.ok(CancelChallenge(key), client=FRONTEND)
    ended, others = site.state.read(CHALLENGES, key), range(EARLIER_CHALLENGES_MAX - 2)
    site.now_ms += NEEDED_MS
    _load_more(site, CHALLENGES, ((key[:8] + number.to_bytes(16, "little"), ended) for number in others))
    site.take_leases()
    site.user("dora", phone=BACKUP, method="2")
    assert site.begin("carla", FRONTEND).token_id
    site.run(BeginChallenge("dora", bytes(16)), client=FRONTEND, generated=site.network.facts("dora"))


def a_user_is_enabled_ahead_of_the_directory(site):
    site.from_directory("carla", enabled="0")
    site.ok(EnableUser("carla"))
    site.from_directory("carla", enabled="1")


def finish(site, method=Proof.CODE, **more):
    more |= {"permanent_id": permanent_id(site.state, "anna").hex(), "directory_id": "id-anna"}
    more.setdefault("password_ms", 1)
    more |= {"sign_in_id": site.draw(8), "first": FirstProof.PASSWORD, "opens": site.draw(32), "lifetime_ms": 60_000}
    site.ok(FinishWithSession("anna", method, 0, "wiki", **more), client=FRONTEND)
    return more["opens"]


def a_front_end_opens_a_session_with_the_factor_of_another(site):
    needs = {**msgspec.json.decode(needs_of(oidc=[])), "application_keys": {"oidc": ["wiki"]}}
    site.activate(needs=msgspec.json.encode(needs))
    site.from_directory("anna")
    site.add_hotp("anna", bytes(20))
    verify, access = Verify("anna", site.code("anna"), "", "wiki", ""), PageAccess("wiki", "", True, (Proof.CODE,))
    site.entry([pack(verify, request_id="page", client=OIDC, access=access)])
    return finish(site)


def a_passkey_that_is_not_among_the_attempts_is_linked(site):
    site.from_directory("anna")
    site.add_hotp("anna", bytes(20))
    session = site.by_code("anna")
    first, second = (site.add_passkey(session).token_id for _ in range(2))
    site.by_passkey(first)
    site.now_ms += 3_600_000
    site.ok(VerifyPasskey("anna", second, site.challenge_key(), "wiki"), client=FRONTEND, generated=site.signed(second))
    finish(site, Proof.PASSKEY, passkey_id=first)
    site.fail("anna", ATTEMPTS_KEPT)
    finish(site, Proof.PASSKEY, passkey_id=second)


def a_name_is_recorded_for_disconnects(site):
    site.user("anna")
    site.ok(RecordSignedIn("anna", "vpn", b"anna", b"gateway"), client=FRONTEND)


def names_are_shared_and_used_again(site):
    for user in ("anna", "ben"):
        site.user(user)
        for number in (*range(NAMES_MAX), 0):
            site.ok(RecordSignedIn(user, "vpn", b"name %d" % number, b"gateway"), client=FRONTEND)
    site.ok(DisableUser("anna"))
    site.ok(RecordSignedIn("ben", "vpn", b"name 0", b"another"), client=FRONTEND)


def with_logout(site):
    """Returns the command that signs the session out, and the one that has recorded it."""
    digest = a_front_end_opens_a_session_with_the_factor_of_another(site)
    index = bytes.fromhex(web_sessions(site.state, "anna", site.now_ms)[0].index_at("wiki"))
    site.ok(record := RecordSignedIn("anna", "wiki", b"anna", index), client=OIDC)
    return EndWebSession("anna", digest, EndCause.SIGNED_OUT), record


def a_session_is_signed_out(site):
    site.ok(with_logout(site)[0], client=OIDC)


def a_session_is_recorded_again_before_its_logout_is_answered(site):
    for command in (*with_logout(site), TakeDisconnects(("wiki",))):
        site.ok(command, client=OIDC)
    site.ok(TakeDisconnects((), ((site.state.keys(DISCONNECTS)[0], Progress.ENDED),)), client=OIDC)


def an_expired_session_is_signed_out(site):
    sign_out, _ = with_logout(site)
    finish(site, password_ms=0)
    site.now_ms += 3_600_000
    site.ok(sign_out, client=OIDC)


def a_sign_in_with_a_session_is_reported(site):
    with_logout(site)
    site.ok(
        ReportSignIn(site.by_code("anna"), site.state.read(ATTEMPTS, b"anna")[0].at_ms), client=CLIENTS[Role.PORTAL]
    )


def a_leavers_name_is_enabled_again(site):
    site.ok(SetSettings((("follow_disabled_accounts", 1),)))
    site.user("anna")
    for found in (AccountState.DISABLED, AccountState.ENABLED):
        report = ReportAccounts("directory", site.network.epochs["directory"], (("anna", found),))
        site.ok(report, client=CLIENTS[Role.CONNECTOR])


def a_refused_code_becomes_valid_under_a_rule_without_codes(site):
    site.add_user("anna")
    site.add_totp("anna")
    site.set_rule(Rule("Texts", methods=(Proof.TEXT_MESSAGE,)))
    site.verify("anna", later := site.totp(4))
    site.pass_time(120)
    site.verify("anna", later)


def a_locked_user_types_a_wrong_pin_on_the_phone(site):
    site.user("anna", phone=PHONE, method="2", pin_mode="1")
    site.set_pin("anna")
    call = site.network.begin("anna").token_id
    site.fail("anna", 5)
    site.network.report(call, Outcome.PRESSED, pin_right=False)


def staff_resynchronize_with_wrong_codes(site):
    site.run(ResyncToken(site.user("anna"), "000000", "000001"))


def a_stranger_locks_a_user(site):
    site.user("anna", mail="anna@example.org")
    for number in range(5):
        site.verify("anna", f"{number:06}")


def a_token_is_resynchronized(site):
    site.add_user("anna")
    site.ok(ResyncToken(site.add_hotp("anna"), hotp(50), hotp(51)))


def users_leave_the_permitted_groups(site):
    for user in ("anna", "ben"):
        site.user(user)
        site.ok(RecordSignedIn(user, "vpn", user.encode(), b"gateway"), client=FRONTEND)
    a_site_file_has_permitted_groups(site)
    site.ok(PutUser("anna", values=(("group", "Sales"),)))
    site.ok(SetLocal("ben", True))


def a_break_in_is_accepted(site):
    site.add_user("anna")
    site.ok(adding())
    site.ok(ShowLink("anna"))
    site.ok(ChangeBreakIn(Step.RECORD))
    site.ok(EnableUser("anna"), client=KEY)
    site.ok(ChangeBreakIn(Step.ACCEPT))


def a_stranger_sprays_words(site):
    site.ok(SetSettings((("long_locks", 1), ("lockout_failures", 20))))
    site.user("anna")
    for number in range(15):
        site.run(Verify("anna", f"word{number}"), client=FRONTEND)


def a_used_token_is_imported_again_and_deleted(site):
    site.add_user("anna")
    token_id = site.add_hotp("anna", bytes(20))
    site.run(Verify("anna", site.code("anna")), client=FRONTEND)
    site.ok(PutToken("anna", TokenType.HOTP, period_s=0, counter=50, secret=bytes(20)))
    site.ok(DeleteToken(token_id))


def a_backup_phone_is_added_during_a_delay(site):
    site.from_directory("carla", phone=PHONE)
    site.from_directory("carla", phone=BACKUP)
    site.ok(PutUser("carla", values=(("backup_phone", "+493023125003"),)))


def a_secret_has_several_tokens(site):
    site.add_user("anna")
    in_use = site.add_hotp("anna", bytes(range(1, 21)))
    put = PutToken("", TokenType.HOTP, period_s=0, secret=bytes(range(1, 21)), serial="in-stock")
    site.ok(put, generated=bytes(30))
    site.run(Verify("anna", site.code("anna")), client=FRONTEND)
    site.ok(DeleteToken(in_use))
    site.ok(AssignToken("in-stock", "anna"))


def a_used_token_is_advanced(site):
    site.add_user("anna")
    site.add_hotp("anna", SECRET)
    site.run(Verify("anna", hotp(0)), client=FRONTEND)
    site.ok(PutToken("anna", TokenType.HOTP, period_s=0, counter=50, secret=SECRET))


def a_used_token_is_unassigned(site):
    site.add_user("anna")
    site.ok(PutToken("anna", TokenType.HOTP, period_s=0, secret=SECRET, serial="in-use"), generated=bytes(30))
    site.run(Verify("anna", hotp(0)), client=FRONTEND)
    site.ok(UnassignToken("in-use"))


def a_secret_with_a_zero_byte_is_deleted(site):
    site.add_user("anna")
    site.ok(DeleteToken(site.add_hotp("anna", SECRET + bytes(1))))


def a_front_end_names_no_application(site):
    site.user("anna")
    site.set_rule(Rule("rule", applications=("payroll",), action=Action.DENY))
    site.verify("anna", site.code("anna"))


def a_directory_removes_a_number(site):
    lease = {"lease": "directory", "epoch": site.network.epochs["directory"], "source_id": "1"}
    for phone in (PHONE, ""):
        site.ok(PutUser("anna", values=(("phone", phone),), **lease), client=CLIENTS[Role.CONNECTOR])


def staff_mistype_at_the_console(site):
    site.user("olga", Role.OPERATOR)
    site.run(OpenConsoleByCode("olga", "000000"), client=CLIENTS[Role.CONSOLE])


def a_passkey_is_overwritten(site):
    site.ok(SetSettings((("deleted_users_days", 30), ("keep_deleted_tokens", 1))))
    site.user("anna")
    site.user("ben")
    credential = site.credential()
    token_id = site.add_passkey(site.by_code("anna"), credential).token_id
    site.ok(DeleteToken(token_id))
    deleted_ms = site.state.position.stamp_ms
    assert site.add_passkey(site.by_code("ben"), credential + b" of ben").token_id == token_id
    site.ok(RestoreToken(token_id, deleted_ms, is_chosen_by_id=True))
    site.ok(DeleteUser("ben"))
    site.ok(RestoreUser("ben"))


def a_passkey_with_the_id_of_a_kept_one_is_erased(site):
    site.ok(SetSettings((("deleted_users_days", 30), ("keep_deleted_tokens", 1))))
    site.user("anna")
    credential = site.credential()
    site.ok(DeleteToken(site.add_passkey(site.by_code("anna"), credential).token_id))
    site.ok(EraseToken(site.add_passkey(site.by_code("anna"), credential).token_id))


def an_activation_code_is_issued_twice(site):
    site.user("anna")
    digest = site.draw(28)
    for public_key in (b"first key", b"second key"):
        site.ok(IssueActivation("anna"), generated=digest)
        site.ok(EnrollStoreApp(digest, public_key), client=CLIENTS[Role.RELAY], generated=b"server's key")
        site.ok(BlockUser("anna", 60, "ends the code"))
        site.ok(UnblockUser("anna"))


def a_lost_phone_is_imported_again(site):
    site.ok(SetSettings((("deleted_users_days", 30),)))
    site.user("anna")
    site.ok(DeleteUser("anna"))
    site.ok(ImportUser("anna", values=(("phone", PHONE),)))
    site.add_hotp("anna")
    site.ok(PutToken("anna", TokenType.HOTP, period_s=0, secret=b"h" * 20, serial="S1"), generated=bytes(30))
    site.run(ReportLost("anna", (PHONE,)))
    site.ok(ReportLost("anna"))
    site.add_hotp("anna")


SCENARIOS = {  # by the version of the cluster in which they run
    7: (
        a_machine_without_services_takes_the_turn,
        a_site_has_later_services_and_needs,
        a_connector_takes_the_lease_of_the_alerts,
        a_membership_is_uncertain,
        a_client_has_too_many_continuations,
        there_are_too_many_tallies,
        a_rule_lets_a_browser_skip_the_second_factor,
        similar_names_are_forwarded,
        the_console_changes_an_application_many_times,
    ),
    8: (
        a_user_signs_in_from_an_ipv6_address,
        a_client_has_all_continuations_of_version_8,
        ended_challenges_fill_the_table,
        a_site_file_has_permitted_groups,
        a_user_joins_an_exempt_group,
        a_machine_is_drained,
        an_application_with_a_token_lifetime_is_changed,
        a_code_is_typed_again,
        a_passkey_is_added,
        a_user_is_enabled_ahead_of_the_directory,
        a_rule_names_a_group_with_its_source,
    ),
    9: (
        a_rule_continues,
        an_api_key_asks_what_the_rules_require,
        a_gone_group_is_bound_anew,
        a_user_lacks_the_default_method,
        a_site_file_has_a_program,
        a_member_of_a_local_group_is_deleted,
        a_member_of_a_directory_group_is_deleted,
        a_user_with_a_familiar_address_is_disabled,
    ),
    10: (
        a_front_end_opens_a_session_with_the_factor_of_another,
        a_passkey_that_is_not_among_the_attempts_is_linked,
        a_name_is_recorded_for_disconnects,
        a_leavers_name_is_enabled_again,
        names_are_shared_and_used_again,
        a_session_is_signed_out,
        an_application_shares_the_portals_certificate,
        a_session_is_recorded_again_before_its_logout_is_answered,
        an_expired_session_is_signed_out,
        a_sign_in_with_a_session_is_reported,
    ),
    11: (
        a_break_in_is_accepted,
        a_refused_code_becomes_valid_under_a_rule_without_codes,
        a_locked_user_types_a_wrong_pin_on_the_phone,
        users_leave_the_permitted_groups,
        staff_resynchronize_with_wrong_codes,
    ),
    12: (a_stranger_sprays_words, a_used_token_is_imported_again_and_deleted),
    13: (
        a_backup_phone_is_added_during_a_delay,
        a_secret_has_several_tokens,
        a_used_token_is_advanced,
        a_used_token_is_unassigned,
        a_secret_with_a_zero_byte_is_deleted,
    ),
    14: (
        a_front_end_names_no_application,
        a_directory_removes_a_number,
        staff_mistype_at_the_console,
        a_passkey_is_overwritten,
        a_passkey_with_the_id_of_a_kept_one_is_erased,
        an_activation_code_is_issued_twice,
        a_lost_phone_is_imported_again,
        a_stranger_locks_a_user,
        a_token_is_resynchronized,
        a_site_file_has_an_owner,
    ),
    15: (*imports.SCENARIOS, *sign_ins.SCENARIOS, *site_files.SCENARIOS),
}


def logs(version: int) -> list[Log]:
    found = []
    for scenario in SCENARIOS.get(version, ()):
        scenario(site := Recorder(version, self_code_alone=1, console_code_alone=1, failure_budget_hour=100))
        found.append(site.log._replace(name=f"scenario: {scenario.__name__}"))
    return found
