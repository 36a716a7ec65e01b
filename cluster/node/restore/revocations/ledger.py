"""Collects the revocations of one later history, each with its caller.

One comparison with the restored state is made at two scales. Around each replayed command, it covers what that command
has touched, and the difference is the caller's. At the end, it covers every changed record. What no command explains
then was made in entries that could not be read, and has no known caller.

For example, an operator disables Ben, and a script then deletes all users:

    user_disabled ben, by the operator      user_deleted anna, ben, ..., by the script

The last state doesn't show that Ben was disabled, but the ledger still does. So he stays out if the script is undone.
"""

from collections import defaultdict
from contextlib import suppress
from dataclasses import replace

from cluster.node.restore.revocations.comparison import (
    TOKEN_KINDS,
    CommandEffect,
    Comparison,
    Shown,
    has_gone_with_subject,
)
from cluster.node.restore.revocations.model import Kind, Revocation, Target, caller_of
from cluster.state.apply import State
from cluster.state.core.command_registry import Handler
from cluster.state.core.commands import Command
from cluster.state.core.context import Context
from cluster.state.core.results import Result
from cluster.state.core.store import Transaction
from cluster.state.sessions.commands import OfSession
from cluster.state.sign_in.commands import ChangePin
from cluster.state.users.records import DELETED_USERS


class RevocationLedger:
    """Follows one replay. Call `follow` with each state that it begins or goes on from, and `conclude` at its end."""

    def __init__(self, comparison: Comparison, restored: State) -> None:
        self._comparison = comparison
        self._restored = restored
        self._by_target: defaultdict[Target, dict[str, Revocation]] = defaultdict(dict)  # and then by caller
        self._before_gap: set[Target] = set()  # unread entries may have changed these since
        self._has_gap = False

    def follow(self, later: State, *, is_fork: bool) -> None:
        """Watch all that is applied to a state from now on. Unless it `is_fork`, entries before it were not read."""
        self._has_gap |= not is_fork
        self._before_gap = set(self._by_target)
        later.vocabulary = later.vocabulary.with_wrapped_handlers(self._watch)

    # Around each command

    def _watch(self, handler: Handler) -> Handler:
        def handle(transaction: Transaction, command: Command, context: Context) -> Result:
            result = handler(transaction, command, context)
            # An error would change the command's result. Without this note, its changes only lack their caller.
            with suppress(Exception):
                if effect := self._comparison.of_command(transaction, result.events):
                    self._note_command(effect, command, caller_of(context.client_short))
            return result

        return handle

    def _note_command(self, effect: CommandEffect, command: Command, caller: str) -> None:
        before, after, confirmed, lifted, erased = effect
        for revocation in erased:
            self._add(revocation, caller)
        for target, revocation in before.items():
            if target not in after and not has_gone_with_subject(revocation, after):
                lifted.add(target)
        for target in lifted - after.keys():
            self._lift(target, caller)
        for target, revocation in after.items():
            is_new = target not in before or before[target].version != revocation.version
            if is_new and not self._is_explained(revocation):
                self._lift(target, caller)  # it replaces the earlier values
            elif (target.kind, target.subject) not in confirmed:
                continue
            is_own_pin = target.kind is Kind.PIN_CHANGED and isinstance(command, ChangePin | OfSession)
            self._add(replace(revocation, needs_review=False) if is_own_pin else revocation, caller)

    def _add(self, revocation: Revocation, caller: str) -> None:
        """A waiting list of rules takes effect by a directory's report, so its record says whose it is."""
        if revocation.kind is Kind.RULES_CHANGED:
            caller = revocation.caller
        by_caller = self._by_target[revocation.target]
        by_caller.pop(caller, None)  # the latest comes last
        by_caller[caller] = replace(revocation, caller=caller)
        self._before_gap.discard(revocation.target)

    def _lift(self, target: Target, caller: str) -> None:
        by_caller = self._by_target.get(target, {})
        for maker, revocation in by_caller.items():
            by_caller[maker] = replace(revocation, lifted_by=revocation.lifted_by | {caller})

    def _list_in_force(self, target: Target) -> list[Revocation]:
        return [revocation for revocation in self._by_target.get(target, {}).values() if not revocation.lifted_by]

    def _is_explained(self, revocation: Revocation) -> bool:
        return any(known.version == revocation.version for known in self._list_in_force(revocation.target))

    # At the end

    def conclude(self, last: State, fork: State | None, parted_ms: int) -> list[Revocation]:
        """List the history's revocations, including the lifted ones.

        What the history has inherited at its `fork` is none of them. Without that state, dates decide: the history
        and the restored one were the same up to `parted_ms`.
        """
        shown = self._comparison.of_whole_state(last, self._by_target)
        inherited = (
            {} if fork is None or fork is self._restored else self._comparison.of_whole_state(fork, self._by_target)
        )
        found = []
        for target, by_caller in self._by_target.items():
            for revocation in by_caller.values():
                is_lasting = target.kind is Kind.USER_FORGOTTEN or has_gone_with_subject(revocation, shown)
                if revocation.lifted_by or target in shown or is_lasting:
                    found.append(revocation)
        for target, revocation in shown.items():
            if self._is_explained(revocation) or (self._list_in_force(target) and target not in self._before_gap):
                continue
            is_inherited = target in inherited and inherited[target].version == revocation.version
            if is_inherited or (fork is None and self._comparison.is_newer_here(revocation, parted_ms)):
                continue
            if not self._follows_from_deletion(revocation, shown, last):
                found.append(revocation)
        return self._comparison.complete(found, last)

    def _follows_from_deletion(self, revocation: Revocation, shown: Shown, last: State) -> bool:
        """Whether a token or a name is missing only because its user was deleted, and must return with that user."""
        deletion = Target(Kind.USER_DELETED, revocation.user)
        if deletion not in shown or revocation.kind not in {Kind.USER_FORGOTTEN, *TOKEN_KINDS}:
            return False
        has_seen_all = not self._has_gap or (bool(self._list_in_force(deletion)) and deletion not in self._before_gap)
        if revocation.kind is Kind.USER_FORGOTTEN:
            return has_seen_all
        is_user_kept = last.has(DELETED_USERS, revocation.user.encode())
        return not self._has_gap or (not is_user_kept and revocation.kind is not Kind.TOKEN_DISABLED)
