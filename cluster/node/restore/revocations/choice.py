"""Decides which revocations stay in force, from what the later histories show and the operator has answered."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from cluster.node.restore.revocations.model import ALL, UNKNOWN, Kind, Revocation, caller_of
from cluster.state.apply import State
from cluster.state.core.owned_names import application_of
from cluster.state.owned.records import OWNERS
from cluster.state.users.owned_users import count_site_users, count_users_of

UNREVIEWED_MAX: Final = 10  # users, and other subjects, whose revocations stay without a question
UNPROVEN_USERS_MIN: Final = 10
UNPROVEN_SHARE: Final = 10  # data that may be forged restricts one in so many users at most
_DELETIONS: Final = frozenset({Kind.USER_DELETED, Kind.USER_FORGOTTEN})
_EVERYDAY_KINDS: Final = frozenset({Kind.USER_ENROLLED, Kind.DIRECTORY_GROUPS_CHANGED})  # no sign of a mistake

UserCounts = Mapping[str, int]  # by name space: the application that owns the users, or empty for the site's


@dataclass(frozen=True, slots=True)
class Answer:
    """The operator's answer: the callers who have erred, each as CALLER or CALLER:KIND, or that none has."""

    undone_callers: tuple[str, ...] = ()
    keeps_all: bool = False

    def undoes(self, revocation: Revocation) -> bool:
        """A caller's name alone doesn't cover a reported loss. A program acts for all its users, so its name covers
        only its deletions of users.
        """
        if revocation.kind is Kind.CODES_ENDED:
            return False
        is_meant = not revocation.is_loss and (revocation.kind in _DELETIONS or not revocation.is_by_program)
        return self._names(revocation.caller, revocation.reported_kind, is_name_enough=is_meant)

    def undoes_lifting(self, revocation: Revocation) -> bool:
        """Whether all callers who have lifted a revocation are undone. It is true if none has."""
        return all(self._names(each, revocation.reported_kind, is_name_enough=True) for each in revocation.lifted_by)

    def _names(self, caller: str, kind: Kind, *, is_name_enough: bool) -> bool:
        for named_caller, named_kind in map(_split_kind, self.undone_callers):
            if named_caller in {caller, ALL}:
                is_covered = _covers(named_kind, kind) if named_kind else is_name_enough or named_caller == ALL
                if is_covered:
                    return True
        return False


def _split_kind(text: str) -> tuple[str, str]:
    """Split CALLER[:KIND]. A user's name may have a colon, so any other ending is part of the caller."""
    caller, _, kind = text.rpartition(":")
    return (caller, kind) if caller and (kind == ALL or kind in Kind) else (text, "")


def _covers(named_kind: str, kind: Kind) -> bool:
    """A user whose erasure stays could not return, so `user_deleted` includes it."""
    return named_kind in {ALL, kind} or (named_kind == Kind.USER_DELETED and kind in _DELETIONS)


@dataclass(frozen=True, slots=True)
class Choice:
    """The outcome of an `answer`.

    `undone` has only what no other caller keeps in force. `over_limit` names the callers who have restricted too many
    users in data that may be forged. `offered` are the revocations of other histories that were not accepted.
    """

    kept: tuple[Revocation, ...] = ()
    undone: tuple[Revocation, ...] = ()
    over_limit: tuple[str, ...] = ()
    answer: Answer = Answer()
    offered: tuple[Revocation, ...] = ()


def parse_answer(callers: Iterable[str], *, keeps_all: bool) -> Answer:
    """Take callers as the report names them, or as the audit trail does."""
    named = []
    for caller, kind in map(_split_kind, callers):
        name = caller_of(caller) if "/" in caller else caller
        named.append(f"{name}:{kind}" if kind else name)
    return Answer(tuple(dict.fromkeys(named)), keeps_all)


def merge_histories(revocations: Sequence[Revocation]) -> list[Revocation]:
    """Keep one of each revocation, and drop those without a caller if a reading with as much proof names one.

    The histories may have been read twice, with different keys, and an accepted offer may repeat what the line has.
    """
    in_force = [each for each in revocations if not each.lifted_by]
    named = {(each.target, each.version, each.is_proven) for each in in_force if each.caller != UNKNOWN}
    merged: dict[object, Revocation] = {}
    for revocation in sorted(revocations, key=lambda each: not each.is_proven):
        change = (revocation.target, revocation.version)
        is_named = (*change, True) in named or (*change, revocation.is_proven) in named
        if revocation.caller != UNKNOWN or not is_named:
            merged.setdefault((change, revocation.caller, revocation.lifted_by), revocation)
    return list(merged.values())


def list_unmatched_callers(revocations: Collection[Revocation], answer: Answer) -> list[str]:
    """The callers in the answer who have neither made nor lifted such a revocation. They may be misspelled."""
    known = {(caller, each.reported_kind) for each in revocations for caller in (each.caller, *each.lifted_by, ALL)}
    unmatched = []
    for text in answer.undone_callers:
        named_caller, named_kind = _split_kind(text)
        is_known = any(caller == named_caller and _covers(named_kind or ALL, kind) for caller, kind in known)
        if not is_known and text not in {ALL, UNKNOWN}:
            unmatched.append(text)
    return unmatched


def needs_answer(choice: Choice) -> bool:
    """Whether the revocations that would stay may be the mistake that the recovery is meant to undo."""
    proven = [each for each in choice.kept if each.is_proven and not (each.is_routine or each.kind in _EVERYDAY_KINDS)]
    users = {each.user for each in proven if each.user}
    others = {each.target for each in proven if not each.user}
    return max(len(users), len(others)) > UNREVIEWED_MAX or any(each.needs_review for each in proven)


def count_users(state: State) -> UserCounts:
    applications = (key.decode() for key in state.keys(OWNERS))
    return {"": count_site_users(state)} | {name: count_users_of(state, name) for name in applications}


def choose(revocations: Sequence[Revocation], answer: Answer, user_counts: UserCounts) -> Choice:
    """A revocation stays unless its caller is undone, or one who is not has lifted it."""
    current = [each for each in revocations if answer.undoes_lifting(each)]
    wanted = [each for each in current if not answer.undoes(each) and not each.obstacle]
    kept = [each for each in wanted if each.is_proven]
    proven_targets = {each.target for each in kept}
    unproven = [each for each in wanted if not each.is_proven and each.restrict and each.target not in proven_targets]
    taken, over_limit = _limit_each_name_space(unproven, user_counts)
    kept += taken
    staying = {(each.target, each.version) for each in kept}
    undone = [each for each in current if not each.lifted_by and (each.target, each.version) not in staying]
    return Choice(tuple(kept), tuple(undone), tuple(over_limit), answer)


def _limit_each_name_space(
    revocations: Iterable[Revocation], user_counts: UserCounts
) -> tuple[list[Revocation], list[str]]:
    """A program's users don't use up the limit of the site's, or of another program's.

    What locks out no user of the restored state has no limit.
    """
    taken = []
    by_name_space = defaultdict[str, list[Revocation]](list)
    for revocation in revocations:
        if revocation.has_subject:
            by_name_space[application_of(revocation.user)].append(revocation)
        else:
            taken.append(revocation)
    over_limit = []
    for name_space, own in sorted(by_name_space.items()):
        users_max = max(UNPROVEN_USERS_MIN, user_counts.get(name_space, 0) // UNPROVEN_SHARE)
        within_limit, callers = _limit_unproven(own, users_max)
        taken += within_limit
        over_limit += callers
    return taken, list(dict.fromkeys(over_limit))


def _limit_unproven(revocations: Iterable[Revocation], users_max: int) -> tuple[list[Revocation], list[str]]:
    """Take whole callers, smallest first, up to so many users. Returns their revocations, and the other callers.

    Restricting is an attack too. An intruder who has disabled everyone is left out, and the helpdesk's leavers stay.
    """
    by_caller = defaultdict[str, list[Revocation]](list)
    for revocation in revocations:
        by_caller[revocation.caller].append(revocation)
    affected = {caller: {each.user or each.target for each in own} for caller, own in by_caller.items()}
    taken = []
    over_limit = []
    restricted: set[object] = set()
    for caller in sorted(by_caller, key=lambda caller: (len(affected[caller]), caller)):
        if len(restricted) + len(affected[caller] - restricted) <= users_max:
            restricted |= affected[caller]
            taken += by_caller[caller]
        else:
            over_limit.append(caller)
    return taken, over_limit
