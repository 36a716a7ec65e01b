"""Restores the kept revision with its secrets and access rules, all or nothing."""

import msgspec
from msgspec.structs import replace

from cluster.state.core.context import Context
from cluster.state.core.results import Code, Event, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.core.vocabulary import handles
from cluster.state.rules import named_users
from cluster.state.rules import revisions as rule_revisions
from cluster.state.rules.commands import ReplaceRules
from cluster.state.rules.records import RULE_LISTS
from cluster.state.site import contents, kept, revisions
from cluster.state.site.commands import RevertSite
from cluster.state.site.records import KEPT_SECRETS, SECRETS


@handles(RevertSite)
def revert_site(transaction: Transaction, command: RevertSite, context: Context) -> Result:
    """Returns the new revision. It has the refusals of ActivateSite."""
    _, revision = kept.revision_of(transaction)
    if revision is None or contents.content_of(transaction, revision.parts) != contents.content_of(
        transaction, command.file
    ):
        raise Refused(Code.FAILED_PRECONDITION, "site_changed")
    events = (*_restore_secrets(transaction, context), *_restore_rules(transaction, context))
    result = revisions.activate_site(transaction, command, context)
    return replace(result, events=(*result.events, *events))


def _restore_secrets(transaction: Transaction, context: Context) -> list[Event]:
    events = []
    for key in transaction.keys(KEPT_SECRETS):
        if secret := transaction.read(KEPT_SECRETS, key):
            version = max(secret.version, (transaction.read(SECRETS, key) or secret).version) + 1
            transaction.write(SECRETS, key, replace(secret, version=version))
            events.append(context.change("secret_set", key.decode()))
    return events


def _restore_rules(transaction: Transaction, context: Context) -> tuple[Event, ...]:
    stored = transaction.read(RULE_LISTS, kept.RULES)
    if stored is None:
        return ()
    latest = rule_revisions.latest(transaction).revision
    named_users.carry_over(transaction, stored.revision, latest + 1)
    rules = stored.rules or contents.store(transaction, msgspec.msgpack.encode(()))  # there was no list yet
    command = ReplaceRules(latest, stored.file, rules)
    return rule_revisions.replace_rules(transaction, command, context, reverts=True).events
