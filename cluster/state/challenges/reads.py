"""Read-only queries about challenges and countries, for services and nodes."""

from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

from cluster.state.apply import State
from cluster.state.challenges import rate_limits
from cluster.state.challenges.challenge_ends import end_of
from cluster.state.challenges.records import (
    ACCEPTANCE_TOLD_MS,
    CHALLENGES,
    COUNTRIES,
    LEASE_OF,
    REACHED,
    USER_CHALLENGES,
    Challenge,
    Country,
    Reached,
)
from cluster.state.clients.reads import full_client
from cluster.state.core.results import Decision, Reason
from cluster.state.settings.records import PhoneRules
from cluster.state.users.records import BLOCKS, GROUP_METHODS, Block, Method
from factors.challenge import Outcome
from factors.challenge import State as ChallengeState


class Standing(NamedTuple):
    """The status of a challenge, as reported to the client that began it."""

    decision: Decision
    reason: Reason


def get_challenge(state: State, challenge_id: bytes, client: str) -> Challenge | None:
    """The challenge, if this client began it. `client` is a complete identity."""
    challenge = state.read(CHALLENGES, challenge_id)
    return challenge if challenge is not None and full_client(state, challenge.client) == client else None


def standing_of(state: State, challenge: Challenge, now_ms: int) -> Standing:
    """Return the decision so far. An acceptance is reported only for a limited time."""
    reason = end_of(state, challenge, now_ms)
    if reason is Reason.NONE:
        is_text = challenge.state is ChallengeState.TEXTED
        return Standing(Decision.CHALLENGE if is_text else Decision.PENDING, reason)
    if reason is Reason.ACCEPTED:
        if now_ms < challenge.ended_ms + ACCEPTANCE_TOLD_MS:
            return Standing(Decision.ACCEPT, reason)
        reason = Reason.EXPIRED
    return Standing(Decision.REJECT, reason)


def open_for(state: State, lease: str, epoch: int) -> Iterator[tuple[bytes, Challenge]]:
    """Yield the open challenges for which this connector has a job."""
    for challenge_id in tuple(state.keys(CHALLENGES)):
        challenge = state.read(CHALLENGES, challenge_id)
        if challenge is not None and is_for(state, challenge, lease, epoch):
            yield challenge_id, challenge


def is_for(state: State, challenge: Challenge, lease: str, epoch: int) -> bool:
    """Whether the connector has a job for the challenge. A push message may be sent under any epoch, and repeated."""
    return (
        LEASE_OF[challenge.method] == lease
        and (challenge.method is Method.APP or challenge.epoch == epoch)
        and end_of(state, challenge, state.position.stamp_ms) is Reason.NONE
    )


def open_counts(state: State) -> Counter[Method]:
    """Count the open challenges by method. This scans the whole table."""
    found = (state.read(CHALLENGES, key) for key in state.keys(CHALLENGES))
    now_ms = state.position.stamp_ms
    return Counter(each.method for each in found if each is not None and end_of(state, each, now_ms) is Reason.NONE)


def list_countries(state: State) -> Iterator[tuple[str, Country]]:
    """The open countries, by code."""
    for key in state.keys(COUNTRIES):
        country = state.read(COUNTRIES, key)
        assert country is not None, "a key of the table is in the table"
        yield key.decode(), country


def list_groups(state: State) -> Iterator[tuple[str, tuple[Method, ...]]]:
    """Yield each group that has allowed methods, with those methods."""
    for key in state.keys(GROUP_METHODS):
        yield key.decode(), state.read(GROUP_METHODS, key) or ()


def list_counts_by_country(state: State) -> Iterator[tuple[int, str, Reached]]:
    """For each hour that is kept, and each country: the beginning of the hour, the country, and the counts."""
    found: dict[tuple[int, str], Reached] = {}
    for key in state.keys(REACHED):
        hour_ms, kind, name = rate_limits.split_counter_key(key)
        if kind.lower() == rate_limits.COUNTRY and (own := state.read(REACHED, key)) is not None:
            other = found.get((hour_ms, name.decode()), Reached())  # the portal's counts, which are stored separately
            both = Reached(own.begun + other.begun, own.accepted + other.accepted, own.missed + other.missed)
            found[hour_ms, name.decode()] = both
    return ((hour_ms, country, counts) for (hour_ms, country), counts in sorted(found.items()))


def outcomes(state: State) -> Iterator[tuple[int, Method, Outcome, Reached]]:
    """Yield the outcomes of calls, text messages and approval requests for each hour that is kept."""
    for key in state.keys(REACHED):
        hour_ms, kind, name = rate_limits.split_counter_key(key)
        record = state.read(REACHED, key)
        if kind == rate_limits.OUTCOME and record is not None:
            yield hour_ms, Method(name[0]), Outcome(name[1]), record


def get_block(state: State, user_id: str, now_ms: int) -> Block | None:
    """Return the user's block, or None if there is none or it has expired."""
    block = state.read(BLOCKS, user_id.encode())
    return block if block is not None and max(now_ms, state.position.stamp_ms) < block.until_ms else None


def paused_until_ms(state: State, user_id: str, now_ms: int) -> int:
    """Return the end of the user's pause of calls, text messages and approval requests; 0 if there is none."""
    own = state.read(USER_CHALLENGES, user_id.encode())
    until_ms = rate_limits.paused_until_ms(own, PhoneRules.from_settings(state.settings)) if own is not None else 0
    return until_ms if max(now_ms, state.position.stamp_ms) < until_ms else 0
