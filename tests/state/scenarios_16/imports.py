"""Logs at command version 15 that notice the checks of version 16 for imports."""

from cluster.state.core.records import Role
from cluster.state.settings.commands import SetSettings
from cluster.state.tokens.commands import DeleteToken, PutToken, UnassignToken
from cluster.state.tokens.records import TokenType
from cluster.state.users.commands import DeleteUser, ImportUser, PutUser, SetMembership
from tests.support.state.accounts import CLIENTS


def a_deleted_token_is_imported_again(site):
    site.ok(SetSettings((("deleted_users_days", 30), ("keep_deleted_tokens", 1))))
    site.user("anna")
    row = PutToken("anna", TokenType.HOTP, period_s=0, secret=b"h" * 20, serial="S1")
    site.ok(DeleteToken(site.ok(row, generated=bytes(10)).token_id))
    site.ok(row, generated=b"2" * 10)
    site.ok(UnassignToken("S1"))


def a_deleted_member_is_imported_again(site):
    row = ImportUser("anna", values=(("group", "VPN"),))
    site.ok(SetSettings((("deleted_users_days", 30),)))
    site.ok(row)
    site.ok(DeleteUser("anna"))
    site.ok(row)
    site.ok(SetMembership("anna", "VPN", member=False))


def a_former_name_is_imported(site):
    epoch = site.network.epochs["directory"]
    for user_id, former in (("anna", ""), ("anne", "anna")):
        command = PutUser(user_id, 0, (), "directory", epoch, "id-1", former_user_id=former)
        site.ok(command, client=CLIENTS[Role.CONNECTOR])
    site.ok(ImportUser("anna"))


def an_app_is_imported_again_with_its_drift(site):
    site.user("anna")
    for drift_steps in (0, 3):
        site.ok(PutToken("anna", TokenType.TOTP, secret=b"h" * 20, drift_steps=drift_steps), generated=bytes(10))


SCENARIOS = (
    a_deleted_token_is_imported_again,
    a_deleted_member_is_imported_again,
    a_former_name_is_imported,
    an_app_is_imported_again_with_its_drift,
)
