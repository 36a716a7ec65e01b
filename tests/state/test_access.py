"""Who may use each command against whom: staff, protected groups, helpdesk scopes, and the services of machines."""

import ast
from pathlib import Path

import msgspec
import pytest
from msgspec import inspect

from cluster.services import roles
from cluster.state import handlers
from cluster.state.clients.commands import AcquireLease, RenewLease, RevokeClient
from cluster.state.core import command_registry
from cluster.state.core.commands import USER_FIELDS, Command, Effect, allow
from cluster.state.core.context import Context
from cluster.state.core.event_kinds import EVENT_KINDS
from cluster.state.core.records import Role
from cluster.state.core.results import Code
from cluster.state.handlers import CURRENT
from cluster.state.rules.records import GroupReport
from cluster.state.settings.commands import SetSettings
from cluster.state.site.commands import SetMachine
from cluster.state.site.records import ISSUED, RENEWAL
from cluster.state.staff.commands import SetScopedRole, SetUserRole
from cluster.state.staff.records import SCOPE_GROUPS_MAX
from cluster.state.tokens.commands import DeleteToken
from cluster.state.users.commands import PutUser
from tests.state.company import BERLIN, SCOPED, TARGETS, Company, scoped_client
from tests.support.state.accounts import CLIENTS, HELPDESK, Accounts
from tests.support.state.fixtures import reloaded
from tests.support.state.kinds import sample
from tests.support.state.site import Site, needs_of

# The expectations don't use the declared effects, so a wrong declaration fails. What is not listed must be refused.
CONSOLE_AGAINST_STAFF = {"AddUser", "PutUser", "EnableUser", "DisableUser", "UnlockUser", "BlockUser", "UnblockUser"}
CONSOLE_AGAINST_STAFF |= {"RevokeBypass", "ImportUser"}
CONSOLE_AGAINST_STAFF |= {"ForgetBrowser", "VerifyCaller", "ReviewFraudReport", "SetMembership"}
CONSOLE_AGAINST_STAFF |= {"BeginCallerCheck", "FinishCallerCheck"}
CONNECTOR_AGAINST_STAFF = {"AddUser", "PutUser", "ImportUser", "MoveUser", "DisableUser", "DeleteUser"}
CONNECTOR_AGAINST_STAFF |= {"PutUserOfMany"}


def off_limits(name, kind, role, is_scoped):
    if role is Role.HELPDESK:
        return {"staff", "protected", *["outside"] * is_scoped}
    if role is Role.CONNECTOR and name != "TellFormerPhone":
        return {"protected"} if name in CONNECTOR_AGAINST_STAFF else {"protected", "staff"}
    if role is Role.OPERATOR and (kind == "key" or (kind == "console" and name not in CONSOLE_AGAINST_STAFF)):
        return {"staff"}
    return set()


def test_every_command_as_each_role_against_staff_protected_users_and_users_outside_the_scope(monkeypatch):
    monkeypatch.setattr("cluster.state.staff.console.has_recent_passkey", lambda *_: True)
    company, reached = Company(), []
    callers = list(company.callers())

    def watch(handler):
        return lambda *arguments: reached.append(handler) or handler(*arguments)

    def passes(command, client):
        reached.clear()
        result = company.state.dry_run(company.packed(command, client=client))
        assert reached or result.code is Code.PERMISSION_DENIED, type(command)
        return bool(reached)

    company.state.vocabulary = CURRENT.with_wrapped_handlers(watch)
    for command, _ in CURRENT.rows.values():
        blank, access, name = sample(inspect.type_info(command)), command.ACCESS, command.__name__
        fields = USER_FIELDS.intersection(command.__struct_fields__)
        for kind, role, is_scoped, client in callers:
            may = role in access.roles and {"certificate": True, "console": access.console, "key": access.key}[kind]
            assert fields or passes(blank, client) is may, (name, client)
            for field in fields:
                values = company.tokens if field == "token_id" else {each: each for each in TARGETS}
                aimed = {each: msgspec.structs.replace(blank, **{field: value}) for each, value in values.items()}
                refused = {each for each in TARGETS if not passes(aimed[each], client)}
                expected = off_limits(name, kind, role, is_scoped) if may else TARGETS
                assert refused == expected, f"other users are off limits: {name}.{field} by {client}"


def test_a_command_without_a_declaration_cannot_be_registered():
    for field, declared in (
        ("user_id", {}),
        ("serial", {"ACCESS": allow(Role.OPERATOR)}),
        ("whom", {"ACCESS": allow(Role.HELPDESK)}),
        ("whom", {"ACCESS": allow(Role.OPERATOR, console=True)}),
        ("whom", {"ACCESS": allow(Role.OPERATOR, console=True, effect=Effect.NONE)}),
        ("whom", {"ACCESS": allow(Role.OPERATOR, key=True)}),
        ("whom", {"ACCESS": allow(Role.HELPDESK, effect=Effect.FACTORS)}),
    ):
        command = msgspec.defstruct("New", [(field, str)], bases=(Command,), namespace={"KIND": 9999, **declared})
        with pytest.raises(TypeError, match="New must"):
            command_registry.handles(command)(print)


def test_the_methods_for_api_keys_agree_with_the_declarations():
    of_commands = {id(row.command.ACCESS) for row in CURRENT.rows.values()}
    changes = {method: access for method, access in roles._METHODS.items() if id(access) in of_commands}
    without_route = {f"/watchword.v1.Authentication/{name}" for name in ("VerifyStream", "VerifyMsChap")}
    assert {method for method, access in changes.items() if access.key} - without_route == roles.FOR_KEYS & set(changes)


def test_the_kinds_of_events_in_the_source_are_listed():
    """`Driver` checks the events that tests cause, including those whose kind is computed."""
    makers = {
        method.__name__ for method in (Context.event, Context.user_result, Context.change_event, Context.change_result)
    }
    kinds = set()
    for path in Path(handlers.__file__).parent.rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text())):
            match node:
                case ast.Call(ast.Attribute(ast.Name("context"), method), [kind, *_]) if method in makers:
                    choices = (kind.body, kind.orelse) if isinstance(kind, ast.IfExp) else (kind,)
                    kinds |= {each.value for each in choices if isinstance(each, ast.Constant)}
    assert "role_set" in kinds
    assert kinds - set(EVENT_KINDS) == set()


def test_a_group_that_was_not_read_protects_everyone_and_grants_nothing():
    company = Company()
    company.user("manual")
    for reports in ((), [GroupReport("domain admins", is_known=False)], [GroupReport("domain admins", exists=False)]):
        company.report(*reports)
        assert {company.unlocks("inside"), company.unlocks("manual")} == {"protection_pending"}, "unknown was allowed"
    company.report(GroupReport("domain admins", exists=True, problem="the server is down"))
    assert (company.unlocks("inside"), company.unlocks("protected")) == ("OK", "protected_user")
    assert company.unlocks("inside", SCOPED) == "outside_scope", "unknown was allowed"
    company.ok(SetSettings((("protected_groups", "directroy:Domain Admins"),)))
    assert company.unlocks("protected") == "protection_pending", "unknown was allowed"


def test_a_group_counts_only_from_its_own_source():
    company = Company()
    company.user("labeled", group="Berlin")
    company.user("guest", group="Domain Admins", further_groups="GUESTS")
    company.user("chair", group="Guests; Board")
    company.leases["other"] = Role.CONNECTOR
    company.take_leases()
    company.ok(PutUser("foreign", lease="other", epoch=1, source_id="1"), client=CLIENTS[Role.CONNECTOR])
    company.report(GroupReport("berlin", exists=True), lease="other")
    company.members("other", labeled=("berlin",), foreign=("berlin",))
    company.members(foreign=("berlin",), outside=("guests",))
    for name in ("labeled", "foreign", "outside"):
        assert company.unlocks(name, SCOPED) == "outside_scope", "a group of another source counted"
    assert (company.unlocks("guest", SCOPED), company.unlocks("chair", SCOPED)) == ("OK", "protected_user")
    company.report()
    assert company.unlocks("foreign") == "OK"


def test_protection_follows_other_spellings_and_renames():
    company = Company()
    company.user("corp\\protected")
    assert company.unlocks("corp\\protected") == "protected_user", "another spelling was not protected"
    company.from_directory("renamed", former="protected")
    company.state = reloaded(company.state)
    assert (company.unlocks("renamed"), company.unlocks("outside", SCOPED)) == ("protected_user", "outside_scope")


def test_a_helpdesk_with_a_scope_deletes_no_token_from_the_stock():
    company = Company()
    delete = DeleteToken(company.hardware_token("spare", ""))
    assert company.run(delete, client=SCOPED).field == "outside_scope", "the stock was changed"
    company.ok(delete, client=HELPDESK)


def test_only_a_certificate_changes_protection_and_a_new_scope_ends_the_sessions():
    company = Company()
    olga = company.signed_in(SetUserRole("olga", Role.OPERATOR))
    assert company.run(SetSettings((("protected_groups", ""),)), client=olga).field == "certificate_needed"
    bob = company.signed_in(SetUserRole("bob", Role.HELPDESK))
    limited = company.ok(SetScopedRole("bob", Role.HELPDESK, BERLIN))
    assert limited.events[0].subject == "helpdesk scope=directory:Berlin;local:Guests"
    assert company.unlocks("inside", bob) == "PERMISSION_DENIED"
    assert not company.ok(SetScopedRole("bob", Role.HELPDESK, BERLIN)).events
    assert company.ok(SetUserRole("bob", Role.HELPDESK)).events[0].subject == "helpdesk"


def test_scopes_have_limits():
    cluster = Accounts()
    for scope in ((), ("",), ("local: ",), ("local:a;local:b",), (f"local:{'x' * 1000}",) * 3):
        assert cluster.run(scoped_client(scope=scope)).field == "scope"
    for held in ((Role.AUDITOR,), (Role.HELPDESK, Role.OPERATOR), (Role.HELPDESK, Role.CONNECTOR)):
        assert cluster.run(scoped_client(roles=held)).field == "scope", "a scope would have had no effect"
    assert cluster.run(SetSettings((("protected_groups", "directory:"),))).field == "protected_groups"
    for first in range(0, SCOPE_GROUPS_MAX, 100):
        cluster.ok(scoped_client(f"desk-{first}", tuple(f"local:{first + each}" for each in range(100))))
    assert cluster.run(scoped_client()).field == "scope_groups_max"
    cluster.ok(RevokeClient("desk-0"))
    cluster.ok(scoped_client())


def test_only_a_machine_that_orders_certificates_holds_their_lease():
    site, (_, account) = Site(), ISSUED["web"]
    site.set_secret(account, b"key")
    assert site.activate(needs=needs_of(radius=[], portal=[account])).code is Code.OK
    branch, web = site.add_machine("branch", "radius"), site.add_machine("web", "portal")
    acquire, renew = AcquireLease(RENEWAL, 60_000), RenewLease(RENEWAL, 1, 60_000)
    assert site.run(acquire, client=branch).field == "machine", "another machine held the lease"
    assert [site.run(each, client=web).code for each in (acquire, renew)] == [Code.OK, Code.OK]
    site.run(SetMachine("web", ("radius",)))
    assert site.run(renew, client=web).field == "machine", "another machine held the lease"
