"""Decides which revocations stay in force, from what the later histories show and the operator has answered."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from cluster.node.restore.revocations.model import ALL, UNKNOWN, Revocation, caller_of

UNREVIEWED_MAX: Final = 10  # users, and other subjects, whose revocations stay without a question
UNPROVEN_USERS_MIN: Final = 10
UNPROVEN_SHARE: Final = 10  # data that may be forged restricts one in so many users at most


@dataclass(frozen=True, slots=True)
class Answer:
    """The operator's answer: the callers who have erred, or that none has."""

    undone_callers: tuple[str, ...] = ()
    keeps_all: bool = False

    def undoes(self, caller: str) -> bool:
        return ALL in self.undone_callers or caller in self.undone_callers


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
    return Answer(tuple(dict.fromkeys(caller_of(caller) if "/" in caller else caller for caller in callers)), keeps_all)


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
    """The callers in the answer who have neither made nor lifted a revocation. They may be misspelled."""
    known = {ALL, UNKNOWN}.union(*({each.caller, *each.lifted_by} for each in revocations))
    return [caller for caller in answer.undone_callers if caller not in known]


def needs_answer(choice: Choice) -> bool:
    """Whether the revocations that would stay may be the mistake that the recovery is meant to undo."""
    proven = [each for each in choice.kept if each.is_proven and not each.is_routine]
    users = {each.user for each in proven if each.user}
    others = {each.target for each in proven if not each.user}
    return max(len(users), len(others)) > UNREVIEWED_MAX or any(each.needs_review for each in proven)


def choose(revocations: Sequence[Revocation], answer: Answer, user_count: int) -> Choice:
    """A revocation stays unless its caller is undone, or one who is not has lifted it."""
    current = [each for each in revocations if all(map(answer.undoes, each.lifted_by))]
    wanted = [each for each in current if not answer.undoes(each.caller) and not each.obstacle]
    kept = [each for each in wanted if each.is_proven]
    proven_targets = {each.target for each in kept}
    unproven = [each for each in wanted if not each.is_proven and each.restrict and each.target not in proven_targets]
    taken, over_limit = _limit_unproven(unproven, max(UNPROVEN_USERS_MIN, user_count // UNPROVEN_SHARE))
    kept += taken
    staying = {(each.target, each.version) for each in kept}
    undone = [each for each in current if not each.lifted_by and (each.target, each.version) not in staying]
    return Choice(tuple(kept), tuple(undone), tuple(over_limit), answer)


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
