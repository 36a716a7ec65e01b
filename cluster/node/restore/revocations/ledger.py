"""Collects the revocations along a line of histories, each with its caller.

Around each replayed command, the ledger compares what that command has touched, and the difference is the caller's. At
the end of a history, it compares every changed record. What no command explains then was made in entries that could not
be read, and has no known caller. For example, an operator disables Ben, and a script then deletes all users:

    user_disabled ben, by the operator      user_deleted anna, ben, ..., by the script

The last state doesn't show that Ben was disabled, but the ledger still does. So he stays out if the script is undone.

Where the line passes through a recovery, the ledger goes on. Each revocation then takes one of these ways:

| The recovery has | The revocation |
|---|---|
| Repeated or converted it, or lacks its subject | Stays, with its first caller, until somebody lifts it |
| Read it, and left it out | Is gone |
| Not read it | Stays, although the next history doesn't show it |
| Gone back to before it was lifted | Is in force again, with its first caller |
"""

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Final, NamedTuple

from cluster.node.histories.history import History, name_parent
from cluster.node.histories.line import has_read
from cluster.node.restore.revocations.choice import Answer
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
from cluster.state.members.records import Origin
from cluster.state.sessions.commands import OfSession
from cluster.state.sign_in.commands import ChangePin
from cluster.state.users.records import DELETED_USERS
from datastore.header import incarnation_name

# How a revocation of each kind looks after a recovery, which may bar replaced numbers, and keeps no deleted tokens.
_CONVERTED_TO: Final[Mapping[Kind, Kind]] = {
    Kind.PHONE_CHANGED: Kind.PHONE_LOST,
    Kind.TOKEN_DELETED: Kind.TOKEN_DELETED,
}


class Fork(NamedTuple):
    """Where a history has parted from the restored one: the state if it can be read, and else the time."""

    state: State | None
    parted_ms: int


@dataclass(slots=True)
class _Entry:
    """One caller's revocation. `version` is the one that the present history shows, even if a recovery converted it.

    `since_ms` says since when each incarnation has had it.
    """

    revocation: Revocation
    version: Hashable
    made_ms: int
    since_ms: dict[str, int]
    lifted_by: frozenset[str] = frozenset()


@dataclass(slots=True)
class _Stretch:
    """The history that is being replayed. `inherited` is what its fork shows; None if that can't be read."""

    history: History
    inherited: Shown | None
    parted_ms: int
    has_begun: bool = False
    has_gap: bool = False
    before_gap: set[Target] = field(default_factory=set)  # unread entries may have changed these since


class RevocationLedger:
    """For each history, call `begin`, then `follow` with each state that its replay loads, and then `conclude`.

    `changed_ms` says when a caller has last made or lifted each revocation.
    """

    def __init__(self, comparison: Comparison, restored: State) -> None:
        self.changed_ms: dict[Target, int] = {}
        self._comparison = comparison
        self._restored = restored
        self._restored_name = incarnation_name(restored.identity.incarnation_counter, restored.identity.incarnation_id)
        self._by_target: defaultdict[Target, dict[str, _Entry]] = defaultdict(dict)  # and then by caller
        self._concluded: dict[str, _Stretch] = {}  # by incarnation
        self._last_shown: Shown = {}  # at the end of the previous history
        self._stretch: _Stretch | None = None

    def begin(self, history: History, read_fork: Callable[[], Fork]) -> None:
        """Go on in this history. What it has inherited at its fork is no revocation.

        The fork is read only if the history descends neither from the restored state nor from one that was concluded.
        """
        origin = history.origin if history.incarnation != self._restored_name else None
        parent = self._concluded.get(name_parent(origin)) if origin else None
        if origin and name_parent(origin) == self._restored_name and origin.index >= self._restored.position.index:
            self._stretch = _Stretch(history, {}, 0)
        elif parent and parent.history.incarnation != self._restored_name:
            self._stretch = _Stretch(history, parent.inherited, parent.parted_ms)
        else:
            fork = read_fork()
            inherited = None if fork.state is None else self._compare(fork.state)
            self._stretch = _Stretch(history, inherited, fork.parted_ms)

    def follow(self, later: State, *, is_fork: bool = False) -> None:
        """Watch all that is applied to a state from now on. Unless it `is_fork`, entries before it were not read."""
        stretch = self._present
        origin = stretch.history.origin
        if not stretch.has_begun and origin and self._by_target and stretch.history.incarnation not in self._concluded:
            self._pass_recovery(origin, self._compare(later))
        stretch.has_begun = True
        stretch.has_gap |= not is_fork
        stretch.before_gap = set(self._by_target)
        later.vocabulary = later.vocabulary.with_wrapped_handlers(partial(self._watch, stretch))

    def is_inherited(self, revocation: Revocation) -> bool:
        """Whether this revocation's target already differed at the fork, or its subject was missing there."""
        forks = (stretch.inherited or {} for stretch in self._concluded.values())
        return any(revocation.target in shown or has_gone_with_subject(revocation, shown) for shown in forks)

    @property
    def _present(self) -> _Stretch:
        assert self._stretch is not None, "`begin` comes first"
        return self._stretch

    def _compare(self, later: State) -> Shown:
        return {} if later is self._restored else self._comparison.of_whole_state(later, self._by_target)

    # Around each command

    def _watch(self, stretch: _Stretch, handler: Handler) -> Handler:
        def handle(transaction: Transaction, command: Command, context: Context) -> Result:
            result = handler(transaction, command, context)
            if stretch is self._stretch:  # a replay may go on after its history has left the line
                # An error would change the command's result. Without this note, its changes only lack their caller.
                with suppress(Exception):
                    if effect := self._comparison.of_command(transaction, command, result.events):
                        self._note_command(effect, command, caller_of(context.client_short), context.now_ms)
            return result

        return handle

    def _note_command(self, effect: CommandEffect, command: Command, caller: str, now_ms: int) -> None:
        before, after, confirmed, lifted, erased = effect
        for revocation in erased:
            self._add(revocation, caller, now_ms)
        for target, revocation in before.items():
            if target not in after and not has_gone_with_subject(revocation, after):
                lifted.add(target)
        for target in lifted - after.keys():
            self._lift(target, caller, now_ms)
        for target in lifted & after.keys():
            if self._was_at_fork(after[target]):  # a namesake stands in for the subject, which a recovery has lost
                self._lift(target, caller, now_ms, made_in=self._present.history.counter)
        for target, revocation in after.items():
            is_new = target not in before or before[target].version != revocation.version
            if is_new and not self._is_explained(revocation):
                self._lift(target, caller, now_ms)  # it replaces the earlier values
            elif (target.kind, target.subject) not in confirmed:
                continue
            is_own_pin = target.kind is Kind.PIN_CHANGED and isinstance(command, ChangePin | OfSession)
            self._add(replace(revocation, needs_review=False) if is_own_pin else revocation, caller, now_ms)

    def _add(self, revocation: Revocation, caller: str, now_ms: int) -> None:
        """A waiting list of rules takes effect by a directory's report, so its record says whose it is."""
        if revocation.kind is Kind.RULES_CHANGED:
            caller = revocation.caller
        history = self._present.history
        made = replace(revocation, caller=caller, incarnation=history.counter)
        by_caller = self._by_target[revocation.target]
        by_caller.pop(caller, None)  # the latest comes last
        by_caller[caller] = _Entry(made, made.version, now_ms, {history.incarnation: now_ms})
        self._present.before_gap.discard(revocation.target)
        self.changed_ms[revocation.target] = now_ms

    def _lift(self, target: Target, caller: str, now_ms: int, made_in: int | None = None) -> None:
        for entry in self._by_target.get(target, {}).values():
            if made_in in {None, entry.revocation.incarnation}:
                entry.lifted_by |= {caller}
        self.changed_ms[target] = now_ms

    def _list_in_force(self, target: Target) -> list[_Entry]:
        return [entry for entry in self._by_target.get(target, {}).values() if not entry.lifted_by]

    def _list_entries(self) -> list[tuple[Target, _Entry]]:
        return [(target, entry) for target, by_caller in self._by_target.items() for entry in by_caller.values()]

    def _remove(self, target: Target, entry: _Entry) -> None:
        del self._by_target[target][entry.revocation.caller]

    def _is_explained(self, revocation: Revocation) -> bool:
        return any(entry.version == revocation.version for entry in self._list_in_force(revocation.target))

    def _was_at_fork(self, revocation: Revocation) -> bool:
        stretch = self._present
        if stretch.inherited is None:
            return self._comparison.is_newer_here(revocation, stretch.parted_ms)
        return _has_version(stretch.inherited, revocation)

    # Through a recovery

    def _pass_recovery(self, origin: Origin, shown: Shown) -> None:
        """Follow the table above. `shown` is that of the first state after the recovery."""
        answer = Answer(origin.undone_callers)
        incarnation = self._present.history.incarnation
        for target, entry in self._list_entries():
            now = shown.get(target)
            if entry.lifted_by:
                has_returned = now and now.version == entry.version and not _has_version(self._last_shown, now)
                if now is None or not has_returned or self._was_at_fork(now):
                    continue
                entry.lifted_by = frozenset()
            is_read = any(has_read(origin, *since) for since in entry.since_ms.items())
            if is_read and entry.made_ms > origin.last_ms and answer.undoes(entry.revocation):
                self._remove(target, entry)
            elif self._follow_conversion(target, entry, shown) or _lasts(target, entry, shown):
                entry.since_ms[incarnation] = 0
            elif is_read:
                self._remove(target, entry)

    def _follow_conversion(self, target: Target, entry: _Entry, shown: Shown) -> bool:
        """Enter a revocation under the form in which a recovery has repeated it. Returns whether there is one."""
        converted = (
            shown.get(target._replace(kind=_CONVERTED_TO[target.kind])) if target.kind in _CONVERTED_TO else None
        )
        if converted is None or (converted.target != target and converted.target in self._last_shown):
            return False
        self._remove(target, entry)
        entry.version = converted.version
        self._by_target[converted.target][entry.revocation.caller] = entry
        return True

    # At the end of a history

    def conclude(self, last: State) -> list[Revocation]:
        """End the present history with its `last` state. Returns the revocations so far, including the lifted ones."""
        stretch = self._present
        shown = self._compare(last)
        for target, entry in self._list_entries():
            is_in_force_here = not entry.lifted_by and stretch.history.incarnation in entry.since_ms
            if is_in_force_here and not _lasts(target, entry, shown):
                self._remove(target, entry)  # entries that could not be read have lifted it
        for revocation in list(self._list_unexplained(shown, last)):
            self._add(revocation, revocation.caller, last.position.stamp_ms)
        self._concluded[stretch.history.incarnation] = stretch
        self._last_shown = shown
        self._stretch = None
        found = [replace(entry.revocation, lifted_by=entry.lifted_by) for _, entry in self._list_entries()]
        return self._comparison.complete(found, last)

    def _list_unexplained(self, shown: Shown, last: State) -> Iterator[Revocation]:
        for target, revocation in shown.items():
            is_known = bool(self._list_in_force(target)) and target not in self._present.before_gap
            if is_known or self._is_explained(revocation) or self._was_at_fork(revocation):
                continue
            was_judged = _has_version(self._last_shown, revocation) and not self._by_target.get(target)
            if not was_judged and not self._follows_from_deletion(revocation, shown, last):
                yield revocation

    def _follows_from_deletion(self, revocation: Revocation, shown: Shown, last: State) -> bool:
        """Whether a token or a name is missing only because its user was deleted, and must return with that user."""
        stretch = self._present
        deletion = Target(Kind.USER_DELETED, revocation.user)
        if deletion not in shown or revocation.kind not in {Kind.USER_FORGOTTEN, *TOKEN_KINDS}:
            return False
        if revocation.kind is Kind.USER_FORGOTTEN:
            return not stretch.has_gap or (bool(self._list_in_force(deletion)) and deletion not in stretch.before_gap)
        is_user_kept = last.has(DELETED_USERS, revocation.user.encode())
        return not stretch.has_gap or (not is_user_kept and revocation.kind is not Kind.TOKEN_DISABLED)


def _has_version(shown: Shown, revocation: Revocation) -> bool:
    return revocation.target in shown and shown[revocation.target].version == revocation.version


def _lasts(target: Target, entry: _Entry, shown: Shown) -> bool:
    """Whether a state shows a revocation, or can't show it any longer."""
    return target in shown or target.kind is Kind.USER_FORGOTTEN or has_gone_with_subject(entry.revocation, shown)
