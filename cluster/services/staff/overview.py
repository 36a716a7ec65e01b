"""Builds the console's overview: problems of the cluster and its connectors, and the sign-ins of the last two days."""

from collections import Counter, defaultdict
from collections.abc import Generator, Iterable
from itertools import islice
from typing import Final

from cluster.state.apply import State
from cluster.state.challenges.records import HOUR_MS
from cluster.state.core.results import ACCEPTANCES
from cluster.state.sign_in import tallies
from cluster.state.users.blocks import is_blocked
from cluster.state.users.reads import get_details
from cluster.state.users.records import FRAUD_REPORTS
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import console_pb2 as messages
from watchword.v1.problems_pb2 import SEVERITY_CRITICAL, SEVERITY_NOTICE, SiteProblem

FRAUD_REPORTS_MAX: Final = 20
APPLICATIONS_MAX: Final = 20  # per hour


def problems(found: Iterable[SiteProblem]) -> list[messages.OverviewProblem]:
    """Return the problems that are not acknowledged, in the overview's form."""
    return [
        messages.OverviewProblem(
            name=each.name,
            urgent=each.severity == SEVERITY_CRITICAL,
            notice=each.severity == SEVERITY_NOTICE,
            since_ms=each.since_ms,
            until_ms=each.until_ms,
            subject=each.subject or each.machine,
            count=each.count,
            text=each.cause or each.text.removeprefix(f"{each.machine}: "),
            run=each.run,
        )
        for each in found
        if not each.acknowledged
    ]


def fraud_reports(state: State, now_ms: int) -> list[messages.FraudReport]:
    """Return some of the reports that wait for a review, the latest of them first."""
    found = [
        messages.FraudReport(
            user_id=key.decode(),
            display_name=get_details(state, key.decode()).display_name,
            at_ms=report.at_ms,
            client=authentication.ClientInfo(application=report.application, address=report.address),
            blocked=is_blocked(state, key, now_ms),
        )
        for key in islice(state.keys_from(FRAUD_REPORTS, b""), FRAUD_REPORTS_MAX)
        if (report := state.read(FRAUD_REPORTS, key))
    ]
    return sorted(found, key=lambda each: -each.at_ms)


class Hours:
    """Counts the sign-ins of each recent hour. A past hour no longer changes, so it is counted only once."""

    def __init__(self) -> None:
        self._past: dict[int, messages.HourOfSignIns] = {}

    def refresh(self, state: State, now_ms: int) -> Generator[None, None, list[messages.HourOfSignIns]]:
        """Return the hours that had sign-ins, oldest first."""
        known, self._past, found = self._past, {}, []
        for hour_ms in tallies.hours_kept(max(now_ms, state.position.stamp_ms)):
            hour = known.get(hour_ms) or _hour(hour_ms, list(tallies.of_hour(state, hour_ms)))
            if hour_ms + HOUR_MS <= state.position.stamp_ms:
                self._past[hour_ms] = hour
            if hour.accepted or hour.rejected:
                found.append(hour)
            yield
        return found


def _hour(hour_ms: int, counts: list[tallies.Tally]) -> messages.HourOfSignIns:
    reasons, proofs = Counter[int](), Counter[int]()
    applications: dict[str, list[int]] = defaultdict(lambda: [0, 0])
    for each in counts:
        accepted = each.reason in ACCEPTANCES
        (proofs if accepted else reasons)[each.proof if accepted else each.reason] += each.number
        applications[each.application][accepted] += each.number
    ordered = sorted(applications, key=lambda name: (not name, -sum(applications[name]), name))
    shown, others = ordered[:APPLICATIONS_MAX], ordered[APPLICATIONS_MAX:]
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
