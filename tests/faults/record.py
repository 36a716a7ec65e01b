"""Checks of a record of operations: simple rules for codes, requests and users, and linearizability."""

from collections import defaultdict
from collections.abc import Mapping, Sequence

from cluster.raft.timestamps import LEAD_MS_MAX
from factors.lockout import LockoutPolicy
from tests.linearizability.checker import check
from tests.linearizability.operations import Operation, Value
from tests.linearizability.timing import Timing

ACCEPTED, LOCKED = "ACCEPTED", "LOCKED"
# Answers that reveal whether a code is right. LOCKED is not among them.
TRIES = frozenset({ACCEPTED, "WRONG", "REPLAYED", "TOO_OLD"})
STATES = {"add_user": True, "enable_user": True, "disable_user": False}
# The largest error of the log's time. All clocks but one are right, and followers accept no larger error.
SLACK_S = LEAD_MS_MAX / 1000
POLICY = LockoutPolicy()
TIMING = Timing(POLICY.window_ms / 1000, POLICY.duration_ms / 1000, SLACK_S)


def violations(record: Sequence[Operation], failures_max: int, guessed: frozenset[str]) -> list[str]:
    """The broken rules. `guessed`: the users who got random codes and were never unlocked."""
    return [*used_twice(record), *two_answers(record), *tries_too_many(record, failures_max, guessed)]


def unordered(record: Sequence[Operation]) -> list[str]:
    """The subjects whose answers no order of events explains. Lockouts and leases must last their full time."""
    return [str(refusal) for refusal in check(record, timing=TIMING)]


def word(operation: Operation) -> str:
    """The first word of the answer; "" without an answer."""
    return "" if operation.answer is None else operation.answer[0]


def accepted(record: Sequence[Operation]) -> list[tuple[str, Value, Operation]]:
    """Accepted sign-ins: the user, the code, and the operation. A token's code is given by its counter."""
    return [
        (str(each.arguments["user"]), each.arguments.get("position", each.arguments["code"]), each)
        for each in record
        if each.kind == "verify" and word(each) == ACCEPTED
    ]


def used_twice(record: Sequence[Operation]) -> list[str]:
    uses: dict[tuple[str, Value], set[str]] = defaultdict(set)
    for user, position, each in accepted(record):
        uses[user, position].add(each.request_id)
    return [
        f"the code {position} of {user} was accepted {len(ids)} times"
        for (user, position), ids in uses.items()
        if len(ids) > 1
    ]


def two_answers(record: Sequence[Operation]) -> list[str]:
    """Request ids with more than one answer."""
    answers: dict[str, set[str]] = defaultdict(set)
    for each in record:
        if each.answer is not None and each.request_id:
            answers[each.request_id].add(word(each))
    return [f"the request {found} was answered {sorted(said)}" for found, said in answers.items() if len(said) > 1]


def tries_too_many(record: Sequence[Operation], failures_max: int, guessed: frozenset[str]) -> list[str]:
    """Users for whom more codes were checked than the lockout allows. A retry of a request doesn't count."""
    tries: dict[str, set[str]] = defaultdict(set)
    for each in record:
        if each.kind == "verify" and each.arguments["user"] in guessed and word(each) in TRIES:
            tries[str(each.arguments["user"])].add(each.request_id)
    return [f"{user} was guessed at {len(ids)} times" for user, ids in tries.items() if len(ids) > failures_max]


def lost(record: Sequence[Operation], enabled: Mapping[str, bool], counters: Mapping[str, int]) -> list[str]:
    """Acknowledged changes that are missing in the final state: new users, enabled or disabled users, and used codes.

    `enabled` has all users of the final state, `counters` the next counter of each user's token. Only one front end
    writes a user's state, one write after another. A write without an answer may have happened or not.
    """
    found: list[str] = []
    possible: dict[str, set[bool]] = {}
    for each in sorted((each for each in record if each.kind in STATES), key=lambda each: each.began):
        user, state = str(each.arguments["user"]), STATES[each.kind]
        done = word(each) == "OK"
        possible[user] = {state} if done else possible.get(user, set()) | {state}
        if each.kind == "add_user" and done and user not in enabled:
            found.append(f"{user} was added, but is missing")
    found += [
        f"{user} was {'disabled' if enabled[user] else 'enabled'} last, but is not"
        for user, states in possible.items()
        if user in enabled and enabled[user] not in states
    ]
    found += [
        f"the code {position} of {user} was used, but would be accepted again"
        for user, position, _ in accepted(record)
        if user in counters and isinstance(position, int) and counters[user] <= position
    ]
    return found
