"""What apply lets an API key do. A service that forgot its own checks could not get past these."""

from cluster.state.api_keys.commands import RevokeApiKey
from cluster.state.api_keys.records import API_KEYS, KEYS_MAX
from cluster.state.clients.commands import RevokeClient
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Decision, Reason
from cluster.state.handlers import CURRENT
from cluster.state.mail.commands import RetryMail
from cluster.state.rules.commands import Assess, AssessAccount
from cluster.state.settings.commands import SetSettings
from cluster.state.sign_in.commands import IssueBypass, IssueRecoveryCodes, SetPin, Verify
from cluster.state.staff.commands import OpenConsoleByCode, SetUserRole
from cluster.state.tokens.commands import AddToken, DeleteToken, add_token_random_bytes
from cluster.state.tokens.records import TokenType
from cluster.state.users.commands import AddUser, DeleteUser, DisableUser, PutUser
from factors.otp import Algorithm, Otp, code_at
from tests.state.api_keys import KEY, adding, with_key
from tests.support.state.accounts import CONSOLE, HOUR_MS, Accounts


def test_a_key_acts_under_its_own_name_until_it_is_revoked():
    cluster = with_key()
    assert [event.client for event in cluster.ok(AddUser("alice"), client=KEY).events] == [KEY]
    assert cluster.run(adding()).code is Code.ALREADY_EXISTS
    cluster.ok(RevokeApiKey("script"))
    assert cluster.run(AddUser("bob"), client=KEY).code is Code.PERMISSION_DENIED, "a revoked key worked"
    assert cluster.ok(adding()).events[0].subject == "key/script/2 frontend operator"
    assert cluster.run(AddUser("bob"), client=KEY).code is Code.PERMISSION_DENIED, "a revoked key came back"
    cluster.ok(AddUser("bob"), client=f"{KEY}/2")


def test_a_key_expires_by_the_logs_time():
    cluster = with_key()
    cluster.now_ms += HOUR_MS
    assert cluster.run(AddUser("bob"), client=KEY).code is Code.PERMISSION_DENIED, "an expired key worked"


def test_a_key_asks_what_the_rules_require_from_version_10_on():
    for version, code in ((9, Code.PERMISSION_DENIED), (10, Code.OK)):
        cluster = Accounts(version)
        cluster.ok(adding())
        for command in (Assess("anna", "shop"), AssessAccount("anna", "shop")):
            assert cluster.run(command, client=KEY).code is code


def test_a_key_changes_neither_the_cluster_nor_waiting_email():
    cluster = with_key()
    cluster.user("alice")
    others = (adding("other"), RevokeApiKey("script"), RevokeClient("portal"), SetSettings(()), RetryMail(b""))
    for command in (*others, SetUserRole("alice", Role.OPERATOR)):
        assert cluster.run(command, client=KEY).code is Code.PERMISSION_DENIED, "a key changed the cluster"
    proposed = {row.command for row in CURRENT.rows.values() if row.command.ACCESS.key}
    features = {command.__module__.split(".")[2] for command in proposed}
    assert features.isdisjoint({"api_keys", "clients", "mail", "members", "settings", "site"})


def test_a_key_changes_no_staff_account():
    cluster = with_key()
    token_id = cluster.user("anna", Role.HELPDESK)
    cluster.user("operator")  # has the name of an operator's certificate
    for name in ("anna", "operator"):
        for command in (
            *(each(name) for each in (DisableUser, DeleteUser, IssueRecoveryCodes)),
            AddToken(name, TokenType.TOTP),
            SetPin(name),
            IssueBypass(name, 600, "ticket"),
            PutUser(name, values=(("language", "de"),)),
            PutUser("other", former_user_id=name),
            DeleteToken(token_id),
        ):
            assert cluster.run(command, client=KEY).field == "staff_by_key", "a key changed staff"
    assert cluster.run(Verify("anna", cluster.code("anna")), client=KEY).decision is Decision.ACCEPT


def test_a_token_from_a_key_does_not_open_the_console():
    cluster, secret = with_key(), b"known to the script "
    cluster.ok(AddUser("ben"), client=KEY)
    drawn = cluster.draw(add_token_random_bytes(Algorithm.SHA1))
    cluster.ok(AddToken("ben", TokenType.HOTP, period_s=0, secret=secret), client=KEY, generated=drawn)
    cluster.ok(SetUserRole("ben", Role.OPERATOR))
    opened = cluster.run(OpenConsoleByCode("ben", code_at(Otp(secret, Algorithm.SHA1, 6), 0)), client=CONSOLE)
    assert opened.reason is Reason.METHOD_NOT_ALLOWED, "a key counted as an operator's certificate"


def test_keys_have_limits():
    cluster = Accounts()
    assert cluster.run(adding(roles=(Role.MAILER,))).field == "roles", "a key got the role of a service"
    assert cluster.run(adding("a/2")).field == "name"
    assert cluster.run(adding(lifetime_ms=826 * 24 * HOUR_MS)).field == "lifetime_ms"
    for number in range(KEYS_MAX):
        cluster.ok(adding(f"key-{number}"))
    assert cluster.run(adding()).field == "api_keys_max"
    assert cluster.state.count(API_KEYS) == KEYS_MAX
