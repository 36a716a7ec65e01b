"""Brings back an earlier state of the site file, the access rules and the bindings of group names, all or nothing.

Each of the three may rely on the others to keep somebody out. So if one has to wait for a directory, they all do.
"""

import msgspec
from msgspec.structs import replace

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.parts import content_of
from cluster.state.core.results import RESULT_OK, Code, Event, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.rules import bindings, known_groups, permitted
from cluster.state.rules import revisions as rule_revisions
from cluster.state.rules.commands import RepeatAccess, ReplaceRules
from cluster.state.rules.records import REVISION_BINDINGS, RULE_LISTS, Bindings
from cluster.state.site import contents, kept, revisions
from cluster.state.site.commands import ActivateSite, RevertSite, RevertToRevision
from cluster.state.site.records import KEPT_SECRETS, REVISIONS, SECRETS
from cluster.state.users import named_users


@handles(RevertSite)
def revert_site(transaction: Transaction, command: RevertSite, context: Context) -> Result:
    """Returns the new revision. It has the refusals of ActivateSite."""
    _, revision = kept.revision_of(transaction)
    if revision is None or content_of(transaction, revision.parts) != content_of(transaction, command.file):
        raise Refused(Code.FAILED_PRECONDITION, "site_changed")
    events = _restore_secrets(transaction, context)
    if rules := _kept_rules(transaction):
        events += rule_revisions.replace_rules(transaction, rules, context, reverts=True).events
    result = revisions.activate_site(transaction, command, context)
    return replace(result, events=(*result.events, *events))


@handles(RevertToRevision)
def revert_to_revision(transaction: Transaction, command: RevertToRevision, context: Context) -> Result:
    """Returns the new revision. It has the refusals of ActivateSite, but only a certificate's change counts as one."""
    if not 0 < command.revision <= command.replaces < 2**63:
        raise Refused(Code.INVALID_ARGUMENT, "reverts")
    key = revisions.key_of(command.revision)
    (kept_key, _) = kept.revision_of(transaction)
    if transaction.read_packed(REVISIONS, key) is None or kept_key > revisions.key_of(command.replaces):
        raise Refused(Code.FAILED_PRECONDITION, "site_changed")
    events = _restore_secrets(transaction, context) if key == kept_key else []
    rules = _kept_rules(transaction) if key == kept_key else None
    site = ActivateSite(max(command.replaces, revisions.head_of(transaction).revision), command.file, command.needs)
    result = _together(transaction, site, rules, transaction.read(REVISION_BINDINGS, key) or Bindings(), context)
    return replace(result, events=(*result.events, *events))


@handles(RepeatAccess)
def repeat_access(transaction: Transaction, command: RepeatAccess, context: Context) -> Result:
    """Returns the latest revision of the rules. It has the refusals of ReplaceRules and ActivateSite."""
    if not command.bindings.are_valid:
        raise Refused(Code.INVALID_ARGUMENT, "bindings")
    result = _together(transaction, command.site, command.rules, command.bindings, context)
    return replace(result, value=command.ANSWER.encode(rule_revisions.latest(transaction).revision))


def _together(
    transaction: Transaction, site: ActivateSite | None, rules: ReplaceRules | None, bound: Bindings, context: Context
) -> Result:
    events = bindings.restore(transaction, known_groups.current_view(transaction, context.now_ms), bound, context)
    if rules is not None:
        written = permitted.written_groups(transaction)
        groups = revisions.permitted_groups_in(context) if site else written
        changed = {name: groups.get(name, ()) for name in sorted({*groups, *written})}
        changed = {name: each for name, each in changed.items() if each != written.get(name, ())}
        events += rule_revisions.replace_rules(transaction, rules, context, reverts=True, together=changed).events
    result = revisions.activate_site(transaction, site, context) if site else RESULT_OK
    return replace(result, events=(*result.events, *events))


def _restore_secrets(transaction: Transaction, context: Context) -> list[Event]:
    events = []
    for key in transaction.keys(KEPT_SECRETS):
        if secret := transaction.read(KEPT_SECRETS, key):
            version = max(secret.version, (transaction.read(SECRETS, key) or secret).version) + 1
            transaction.write(SECRETS, key, replace(secret, version=version))
            events.append(context.change_event("secret_set", key.decode()))
    return events


def _kept_rules(transaction: Transaction) -> ReplaceRules | None:
    """The command that stores the kept rules again, if the console has changed them."""
    stored = transaction.read(RULE_LISTS, kept.RULES)
    if stored is None:
        return None
    latest = rule_revisions.latest(transaction).revision
    named_users.carry_over(transaction, stored.revision, latest + 1)
    rules = stored.rules or contents.store(transaction, msgspec.msgpack.encode(()))  # there was no list yet
    return ReplaceRules(latest, stored.file, rules)
