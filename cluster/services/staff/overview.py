"""Builds the console's overview: problems of the cluster and its connectors, and the recent sign-ins."""

from collections import Counter, defaultdict
from collections.abc import Collection, Generator, Mapping
from itertools import islice
from typing import Final, NamedTuple

from cluster.services.staff.helpdesk_scope import IsOwn
from cluster.state.apply import State
from cluster.state.challenges.records import HOUR_MS
from cluster.state.core.results import ACCEPTANCES
from cluster.state.owned.records import OWNERS
from cluster.state.sign_in import tallies
from cluster.state.users.blocks import is_blocked
from cluster.state.users.reads import get_details
from cluster.state.users.records import FRAUD_REPORTS
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import console_pb2 as messages

FRAUD_REPORTS_MAX: Final = 20
APPLICATIONS_MAX: Final = 20  # per hour
PERIOD_APPLICATIONS_MAX: Final = 1_000


def fraud_reports(
    state: State, now_ms: int, is_own: IsOwn | None
) -> Generator[None, None, tuple[list[messages.FraudReport], int]]:
    """Return some of the reports that wait for a review, the latest of them first, and the number of all."""
    keys = list(islice(state.keys_from(FRAUD_REPORTS, b""), FRAUD_REPORTS_MAX))
    count = state.count(FRAUD_REPORTS)
    if is_own:
        keys = []
        for key in tuple(state.keys_from(FRAUD_REPORTS, b"")):
            keys += [key] if is_own(key.decode()) else []
            yield
        count = len(keys)
    found = [
        messages.FraudReport(
            user_id=key.decode(),
            display_name=get_details(state, key.decode()).display_name,
            at_ms=report.at_ms,
            client=authentication.ClientInfo(application=report.application, address=report.address),
            blocked=is_blocked(state, key, now_ms),
        )
        for key in keys[:FRAUD_REPORTS_MAX]
        if (report := state.read(FRAUD_REPORTS, key))
    ]
    return sorted(found, key=lambda each: -each.at_ms), count


type _Key = tuple[int, int, str]  # a reason, a method and an application


class _Hour(NamedTuple):
    accepted: int
    rejected: int
    counts: Mapping[_Key, int]


def _hour_of(counts: Mapping[_Key, int]) -> _Hour:
    accepted = sum(number for (reason, _, _), number in counts.items() if reason in ACCEPTANCES)
    return _Hour(accepted, sum(counts.values()) - accepted, counts)


class Hours:
    """Counts the sign-ins of each recent hour. A past hour no longer changes, so it is counted only once."""

    def __init__(self) -> None:
        self._past: dict[int, _Hour] = {}
        self._keys: dict[_Key, _Key] = {}  # the hours share equal keys, to save memory

    def refresh(self, state: State, now_ms: int) -> Generator[None, None, dict[int, _Hour]]:
        """Return the counts by hour, oldest first."""
        found = {}
        stamp_ms = state.position.stamp_ms
        for hour_ms in tallies.hours_kept(max(now_ms, stamp_ms)):
            found[hour_ms] = self._past.get(hour_ms) or self._count_hour(state, hour_ms)
            yield
        self._past = {hour_ms: hour for hour_ms, hour in found.items() if hour_ms + HOUR_MS <= stamp_ms}
        if len(self._keys) > tallies.TALLIES_MAX:
            self._keys = {}
        return found

    def _count_hour(self, state: State, hour_ms: int) -> _Hour:
        counts = {
            (each.reason, each.proof, each.application): each.number for each in tallies.list_for_hour(state, hour_ms)
        }
        return _hour_of({self._keys.setdefault(key, key): number for key, number in counts.items()})

    def figures(
        self, state: State, since_ms: int, now_ms: int, applications: Collection[str] = ()
    ) -> Generator[None, None, messages.GetOverviewResponse]:
        """Return the overview's figures of sign-ins, as GetOverviewRequest describes them."""
        hours = list((yield from self.refresh(state, now_ms)).items())
        names = {*map(str.casefold, applications)}
        owners = {key.decode() for key in state.keys(OWNERS)}
        answer = messages.GetOverviewResponse(now_ms=now_ms, counted_since_ms=tallies.counted_since_ms(state, now_ms))
        total = Counter[_Key]()
        for hour_ms, whole in hours if since_ms else hours[-tallies.RECENT_HOURS :]:
            hour = whole
            if names:
                hour = _hour_of({key: n for key, n in whole.counts.items() if key[2].casefold() in names})
            elif owners:
                hour = _hour_of({key: n for key, n in whole.counts.items() if key[2] not in owners})
            if hour.counts and since_ms:
                answer.hours.add(hour_ms=hour_ms, accepted=hour.accepted, rejected=hour.rejected)
                total.update(hour.counts if hour_ms >= since_ms else {})
            elif hour.counts:
                answer.hours.append(_detailed_hour_message(hour_ms, hour.counts, APPLICATIONS_MAX))
            yield
        if since_ms:
            answer.period.CopyFrom(_detailed_hour_message(since_ms, total, PERIOD_APPLICATIONS_MAX))
        return answer


def _detailed_hour_message(hour_ms: int, counts: Mapping[_Key, int], applications_max: int) -> messages.HourOfSignIns:
    reasons = Counter[int]()
    proofs = Counter[int]()
    applications: dict[str, list[int]] = defaultdict(lambda: [0, 0])
    for (reason, proof, application), number in counts.items():
        accepted = reason in ACCEPTANCES
        (proofs if accepted else reasons)[proof if accepted else reason] += number
        applications[application][accepted] += number
    ordered = sorted(applications, key=lambda name: (not name, -sum(applications[name]), name))
    shown = ordered[:applications_max]
    others = ordered[applications_max:]
    rest = [sum(applications[name][place] for name in others) for place in (0, 1)]
    named = [(name, applications[name]) for name in shown] + ([("", rest)] if any(rest) else [])
    return messages.HourOfSignIns(
        hour_ms=hour_ms,
        accepted=proofs.total(),
        rejected=reasons.total(),
        reasons=[
            messages.ReasonCount(reason=authentication.Reason.ValueType(reason), count=number)
            for reason, number in reasons.most_common()
        ],
        methods=[
            messages.ProofCount(method=authentication.Proof.ValueType(proof), count=number)
            for proof, number in proofs.most_common()
        ],
        applications=[
            messages.ApplicationCount(application=name, rejected=both[0], accepted=both[1]) for name, both in named
        ],
    )
