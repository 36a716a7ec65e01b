"""A state with protected groups and a helpdesk with a limited scope."""

import msgspec

from cluster.state.api_keys.commands import AddApiKey, AddProgramApiKey, AddScopedApiKey
from cluster.state.api_keys.records import KEY_ROLES
from cluster.state.clients.commands import AddProgramClient, AddScopedClient
from cluster.state.core.records import Role
from cluster.state.rules.commands import PutMemberships, ReportGroups
from cluster.state.rules.records import GroupReport
from cluster.state.site.commands import ActivateSite
from cluster.state.site.records import FactsWithPrograms, Program
from cluster.state.staff.commands import OpenConsoleByCode, SetScopedRole, SetUserRole
from cluster.state.staff.records import STAFF_ROLES
from cluster.state.tokens.commands import PutToken
from cluster.state.tokens.records import TokenType
from cluster.state.users.commands import UnlockUser
from tests.support.state.accounts import CLIENTS, CONSOLE, HELPDESK, HOUR_MS, Accounts, person
from tests.support.state.site import PREFIX, Site, needs_of

BERLIN = ("directory:Berlin", "local:Guests")
SCOPED = f"{PREFIX}client/berlin"
TARGETS = frozenset({"inside", "outside", "protected", "staff"})


def scoped_client(name="berlin", scope=BERLIN, roles=(Role.HELPDESK,)):
    return AddScopedClient(name, roles, bytes(32), 24 * HOUR_MS, 2**60, scope)


class Company(Site, Accounts):
    """Domain Admins are protected. All TARGETS have a hardware token, and all but `outside` are in Berlin."""

    def __init__(self):
        super().__init__(console_code_alone=1, protected_groups="local:Board; directory:Domain Admins")
        self.tokens = {}
        for name in sorted(TARGETS):
            self.from_directory(name)
            self.tokens[name] = self.hardware_token(name, name)
        self.ok(SetUserRole("staff", Role.AUDITOR))
        self.ok(scoped_client())
        self.members(
            inside=("berlin", "paris"), outside=("paris",), protected=("berlin", "domain admins"), staff=("berlin",)
        )
        self.report(*(GroupReport(name, exists=True) for name in ("berlin", "domain admins")))

    def hardware_token(self, serial, user_id):
        return self.add(PutToken(user_id, TokenType.HOTP, period_s=0, secret=self.draw(20), serial=serial))

    def members(self, lease="directory", **groups):
        self.ok(
            PutMemberships(lease, self.network.epochs[lease], tuple(groups.items())), client=CLIENTS[Role.CONNECTOR]
        )

    def report(self, *groups, lease="directory"):
        self.ok(ReportGroups(lease, self.network.epochs[lease], groups), client=CLIENTS[Role.CONNECTOR])

    def signed_in(self, grant):
        self.user(grant.user_id)
        self.ok(grant)
        assert self.ok(OpenConsoleByCode(grant.user_id, self.code(grant.user_id)), client=CONSOLE).value
        return person(grant.user_id)

    def callers(self):
        """Yield the kind, the role, whether it has a scope, and the identity of every kind of caller but an owner."""
        yield from (
            ("certificate", role, False, CLIENTS[role]) for role in Role if role not in (Role.PROGRAM, Role.OWNER)
        )
        for role in sorted(STAFF_ROLES):
            yield "console", role, False, self.signed_in(SetUserRole(f"an-{role}", role))
        for role in sorted(KEY_ROLES - {Role.PROGRAM}):
            self.ok(AddApiKey(role.value, bytes(32), (role,), (), HOUR_MS))
            yield "key", role, False, f"{PREFIX}key/{role}"
        facts = msgspec.msgpack.encode(FactsWithPrograms(programs={"shop": Program(password_checked=True)}))
        self.ok(ActivateSite(0, self.upload(b"# site"), self.upload(needs_of())), generated=facts)
        self.ok(AddProgramClient("shop", (Role.PROGRAM,), bytes(32), 24 * HOUR_MS, 2**60, "shop"))
        self.ok(AddProgramApiKey("shop", bytes(32), (Role.PROGRAM,), (), HOUR_MS, "shop"))
        yield "certificate", Role.PROGRAM, False, f"{PREFIX}client/shop"
        yield "key", Role.PROGRAM, False, f"{PREFIX}key/shop"
        self.ok(AddScopedApiKey("berlin", bytes(32), (Role.HELPDESK,), (), HOUR_MS, BERLIN))
        yield "key", Role.HELPDESK, True, f"{PREFIX}key/berlin"
        yield "certificate", Role.HELPDESK, True, SCOPED
        yield "console", Role.HELPDESK, True, self.signed_in(SetScopedRole("bob", Role.HELPDESK, BERLIN))

    def unlocks(self, user_id, client=HELPDESK):
        result = self.run(UnlockUser(user_id), client=client)
        return result.field or result.code.name
