"""Mutants for what a console session may change without a passkey, and for the sign-ins that a helpdesk sees."""

from cluster.services.staff import helpdesk_scope, history, overview
from cluster.services.staff.console_reads import ConsoleReads
from cluster.services.staff.console_sessions import ConsoleSessions
from cluster.state.apply import State
from cluster.state.staff import access_changes, scopes
from tests.mutants.directory import _of

_TESTS, _CODE, _SHOWN = "console/test_access_changes.py::test_", "a code was enough", "another user's sign-in is shown"
_check, _ties, _has = access_changes.check, access_changes._ties, access_changes._has_passkey
_ANY_SESSION = (
    "any(console.has_recent_passkey(e, context.now_ms) for e in console.confirmed_sessions(reads, context.person, 0))"
)

# fmt: off
MUTANTS = (
    *_of("a console session without a passkey changes nothing that grants access",
         f"{_TESTS}a_code_changes_nothing_that_grants_access",
         ("access-unchecked", State._run_handler, "command.ACCESS.passkey is Passkey.FOR_ACCESS", "False", _CODE),
         ("access-settings", _check, "NEEDING[Needs.PASSKEY]", "()", _CODE),
         ("access-group-methods", _check, "table == GROUP_METHODS.name", "False", _CODE),
         ("access-waiting-rules", _check, "before.read(RULE_LISTS, WAITING)", "None", _CODE),
         ("access-groups", _ties, "memberships.with_sources(reads, key, details)", "()", _CODE),
         ("access-new-name", _ties, "reads.read_packed(USERS, key) is None", "False", _CODE),
         ("access-named-user", _ties, "for index in lists", "for index in ()", _CODE),
         ("access-other-session", _has, "console.has_recent_passkey(session, context.now_ms)", _ANY_SESSION, _CODE),
         ("access-old-passkey", _has, "session, context.now_ms", "session, 0", "an old passkey was enough")),
    *_of("a helpdesk with a scope sees only its own users' sign-ins",
         f"{_TESTS}a_limited_helpdesk_sees_only_its_own_users_sign_ins",
         ("own-users-unlimited", ConsoleSessions.limit, "limit(response, own)", "limit(None, own)", _SHOWN),
         ("own-users-search", history.select_own_events, 'is_own(names.get(event.pseudonym, ""))', "True", _SHOWN),
         ("own-users-named", ConsoleReads.ListSignIns, "is_own and request.user_id", "False", "it was not refused"),
         ("own-users-protected", scopes.manages, "_check_unprotected(reads, user_id, now_ms)", "pass", _SHOWN),
         ("own-users-fraud", overview.fraud_reports, "if is_own:", "if False:", _SHOWN),
         ("own-users-figures", helpdesk_scope.limit, 'response.ClearField("period")', "pass", _SHOWN),
         ("own-users-attempts", helpdesk_scope.limit, 'response.ClearField("attempts")', "pass", _SHOWN),
         ("own-users-lockout", helpdesk_scope._limit_explanation, 'problem.ClearField("client")', "pass", _SHOWN)),
)
