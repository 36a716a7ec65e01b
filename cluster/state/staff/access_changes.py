"""Keeps a console session without a recent passkey from changing what grants access or an exemption.

A code and a password can be phished together, and these changes would outlast the session. Apply compares the records
before and after each command that declares `Passkey.FOR_ACCESS`, so it doesn't matter which field or handler made the
change, and a command that changes none of this needs no passkey.

Every local group counts, also one that no rule names. A RADIUS gateway may get its user's rights from any group, which
the state can't know, and a rule that names the group may come later.
"""

from typing import Final

from cluster.state.break_in import exposure
from cluster.state.core.commands import Command
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import Code, Refused
from cluster.state.core.rule_index import RuleIndex
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.rules import memberships, revisions
from cluster.state.rules.records import RULE_LISTS, WAITING
from cluster.state.sessions.records import SESSIONS
from cluster.state.settings.declarations import NEEDING, Needs
from cluster.state.settings.records import SETTINGS
from cluster.state.staff import console, protection
from cluster.state.users import named_users
from cluster.state.users.records import FORMER_TIES, GROUP_METHODS, NOBODY, USER_DETAILS, USERS

_GROUP_FIELDS: Final = ("group", "further_groups")


def check(before: Reads, after: Transaction, command: Command, context: Context) -> None:
    """Refuse what the command has done. FAILED_PRECONDITION: `passkey_needed`, `proof_exposed`.

    The setting is on in every cluster below command version 9.
    """
    old = before.read(SETTINGS, SINGLE)
    new = after.read(SETTINGS, SINGLE)
    assert old is not None, "every state has settings"
    if context.person is None or old.access_without_passkey or _has_passkey(before, context):
        return
    lists = (context.access_rules, revisions.index_of(before, before.read(RULE_LISTS, WAITING)))
    users = protection.list_affected_users(before, command)
    if (
        any(getattr(old, name) != getattr(new, name) for name in NEEDING[Needs.PASSKEY])
        or any(table == GROUP_METHODS.name for table, _ in after.writes)
        or any(_ties(before, lists, each) != _ties(after, lists, each) for each in users)
    ):
        console.check_passkey_reviewed(before, context)
        raise Refused(Code.FAILED_PRECONDITION, "passkey_needed")


def _has_passkey(reads: Reads, context: Context) -> bool:
    """Only the command's own session counts: a stolen one must not profit from the operator's other session."""
    session = reads.read(SESSIONS, context.session)
    if session and exposure.is_exposed(reads, session):
        return False
    return session is not None and console.has_recent_passkey(session, context.now_ms)


def _ties(reads: Reads, lists: tuple[RuleIndex, ...], user_id: str) -> list[object]:
    """Everything by which rules, applications and scopes tell this user from others. It is empty without a user.

    So adding a user counts if the name brings a rule or a directory's groups with it. Deleting one counts too, because
    the user could be added again without a group that restricts them.
    """
    key = user_id.encode()
    if reads.read_packed(USERS, key) is None:
        return []
    details = reads.read(USER_DETAILS, key) or NOBODY
    found = (
        ("groups", memberships.with_sources(reads, key, details)),
        ("former", reads.read_packed(FORMER_TIES, key)),
        ("overrides", [each for each in details.overrides if each in _GROUP_FIELDS]),
        *(("rules", named_users.rules_for(reads, index, user_id) & ~index.users.free) for index in lists),
    )
    return [each for each in found if each[1]]
