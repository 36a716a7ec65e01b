"""A state in which staff revoke, and files are imported."""

from cluster.state.core.commands import VERSION
from cluster.state.core.records import Role
from cluster.state.members.commands import RaiseVersion, ReportMember
from cluster.state.tokens.commands import (
    PutClassifiedToken,
)
from cluster.state.tokens.records import TOKENS, TokenType
from cluster.state.users.commands import (
    ImportUser,
    PutUser,
)
from cluster.state.users.records import USER_DETAILS, USERS
from tests.support.state.accounts import CLIENTS, Accounts
from tests.support.state.fixtures import SECRET
from tests.support.state.phones import PHONE
from tests.support.state.site import NODE


class Company(Accounts):
    """Anna has a token with SECRET, and Ben has none."""

    def __init__(self, version=VERSION):
        super().__init__(version, deleted_users_days=30, keep_deleted_tokens=1, self_code_alone=1)
        self.ok(PutUser("anna", values=(("phone", PHONE),)))
        self.add_user("ben")
        self.token_id = self.add_hotp("anna")

    def upgrade(self):
        self.ok(ReportMember(VERSION, "new"), client=NODE)
        self.ok(RaiseVersion(VERSION), client=NODE)

    def put(self, kind, user_id="ben", secret=SECRET, *, client=CLIENTS[Role.OPERATOR], **fields):
        command = kind(user_id, TokenType.HOTP, period_s=0, secret=secret, **fields)
        return self.run(command, generated=self.draw(9) + b"r", client=client)

    def numbered(self, serial, hardware, user_id="anna", **fields):
        secret = serial.encode().ljust(20)
        return self.put(PutClassifiedToken, user_id, secret, serial=serial, hardware=hardware, **fields).token_id

    def status_of(self, token_id):
        token = self.state.read(TOKENS, token_id.encode())
        return token and token.status

    def import_user(self, enabled="1", kind=ImportUser, user_id="anna"):
        """Returns whether the user is enabled afterward."""
        self.ok(kind(user_id, values=(("enabled", enabled),)))
        return self.state.read(USERS, user_id.encode()).enabled

    def drop_file(self):
        """Import Anna as the import folder does. Returns whether she is enabled afterward."""
        epoch = self.network.epochs["directory"]
        self.ok(ImportUser("anna", 0, (("enabled", "1"),), "directory", epoch), client=CLIENTS[Role.CONNECTOR])
        return self.state.read(USERS, b"anna").enabled

    def barred(self):
        return self.state.read(USER_DETAILS, b"anna").barred
