"""Keeps what an operator's certificate needs to undo the changes of console sessions.

That is the last revision that a certificate wrote, with its secrets and access rules. A secret or the rule list is
set aside when a console first replaces it, and is released when a certificate replaces it or writes a revision.
"""

from typing import Final

from cluster.state.core import features
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import STAFF_USER
from cluster.state.core.store import Transaction
from cluster.state.rules.records import RULE_LISTS, RuleList
from cluster.state.site.records import KEPT_SECRETS, REVISIONS, SECRETS, Revision

RULES: Final = b"kept"  # the key in RULE_LISTS


def revision_of(reads: Reads) -> tuple[bytes, Revision | None]:
    """The key and the record of the last revision that a certificate wrote."""
    for key in reversed(reads.keys(REVISIONS)):
        if (revision := reads.read(REVISIONS, key)) and not revision.by.startswith(STAFF_USER):
            return key, revision
    return b"", None


def on_secret_change(transaction: Transaction, name: str, context: Context) -> None:
    """Secrets that a console has generated after the kept revision are not kept, so that it can't fill the table."""
    if context.command_version < features.GUARDED_SITE:
        return
    key = name.encode()
    if context.person is None:
        transaction.delete(KEPT_SECRETS, key)
    elif (secret := transaction.read(SECRETS, key)) and transaction.read_packed(KEPT_SECRETS, key) is None:
        _, revision = revision_of(transaction)
        if revision and (secret.set_ms <= revision.at_ms or not secret.set_by.startswith(STAFF_USER)):
            transaction.write(KEPT_SECRETS, key, secret)


def on_rules_change(transaction: Transaction, present: RuleList, context: Context) -> None:
    if context.command_version < features.GUARDED_SITE:
        return
    if context.person is None:
        transaction.delete(RULE_LISTS, RULES)
    elif transaction.read_packed(RULE_LISTS, RULES) is None:
        transaction.write(RULE_LISTS, RULES, present)


def on_new_revision(transaction: Transaction, context: Context) -> bytes | None:
    """Returns the key of a revision that must stay beside the next one."""
    if context.command_version < features.GUARDED_SITE:
        return None
    if context.person is not None:
        return revision_of(transaction)[0]
    transaction.delete(RULE_LISTS, RULES)
    for key in transaction.keys(KEPT_SECRETS):
        transaction.delete(KEPT_SECRETS, key)
    return None
