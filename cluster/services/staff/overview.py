"""Builds the console's overview: problems of the cluster and its connectors, and the sign-ins of the last two days."""

from collections import Counter, defaultdict
from collections.abc import Generator, Iterator
from itertools import islice
from typing import Final

import msgspec

from cluster.services.challenges.phone_operations import routes_of
from cluster.state.apply import State
from cluster.state.challenges import reads as challenge_reads
from cluster.state.challenges.records import HOUR_MS, LEASE_OF
from cluster.state.clients.reads import get_client, list_leases
from cluster.state.clients.records import CONNECTORS, ROLES
from cluster.state.core.results import ACCEPTANCES
from cluster.state.mail import reads as mail_reads
from cluster.state.mail.records import MAILS
from cluster.state.sign_in import failure_budget, tallies
from cluster.state.sign_in.problems import MAIL_WAITS_MS
from cluster.state.staff.records import WAITING_CHANGES
from cluster.state.users.blocks import is_blocked
from cluster.state.users.reads import get_details
from cluster.state.users.records import FRAUD_REPORTS
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import cluster_pb2
from watchword.v1 import console_pb2 as messages

NO_CONNECTORS: Final = ("node:", "watchword/")  # the prefixes of the leases that nodes and agents hold
ARCHIVE_LAGS_MS: Final = 10 * 60 * 1000
DAY_MS: Final = 24 * 3600 * 1000
BACKUP_OLD_MS: Final = 8 * DAY_MS
ENDS_SOON_MS: Final = 30 * DAY_MS
# Connectors and certificates that have been offline or expired for this long are considered retired.
FORGOTTEN_MS: Final = 7 * DAY_MS
FRAUD_REPORTS_MAX: Final = 20
APPLICATIONS_MAX: Final = 20  # per hour

Problem = messages.OverviewProblem


class _Run(msgspec.Struct):
    """The fields needed here of the run state that a directory connector stores (connectors/directory/run_state.py)."""

    run: str = ""
    departures: int = 0


class _Memory(msgspec.Struct):
    waiting: _Run | None = None
    error: str = ""
    begun_ms: int = 0


_memory: Final = msgspec.msgpack.Decoder(_Memory)


def problems(
    status: cluster_pb2.GetStatusResponse, state: State, now_ms: int
) -> Generator[None, None, list[messages.OverviewProblem]]:
    """Return all problems, the urgent ones first."""
    found = [*_of_nodes(status, state, now_ms), *_of_connectors(state, now_ms), *_of_mail(state, now_ms)]
    yield
    found += [*_of_directories(state), *_of_phones(state), *_of_sign_ins(state, now_ms)]
    found += [Problem(name="unsafe_setting", subject=each.name, text=each.text) for each in status.unsafe_settings]
    found += [
        Problem(
            name="server_failed", subject=each.client, since_ms=each.since_ms, text=f"{each.server}: {each.problem}"
        )
        for each in status.failed_servers
    ]
    for key in tuple(state.keys(ROLES)):
        found += _of_client(state, key.decode(), now_ms)
        yield
    return sorted(found, key=lambda each: not each.urgent)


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


def _of_nodes(status: cluster_pb2.GetStatusResponse, state: State, now_ms: int) -> Iterator[Problem]:
    if not status.quorum:
        text = "a majority of the nodes is unreachable, so no user can sign in: start the nodes that are offline"
        yield Problem(name="no_quorum", urgent=True, text=text)
    for peer in status.peers:
        for each in peer.problems:
            yield Problem(name=each.name, since_ms=each.since, subject=peer.id, text=each.text)
        if peer.role == cluster_pb2.NODE_ROLE_UNREACHABLE:
            text = f"{peer.id} is unreachable: start it, or check its log and its network"
            yield Problem(name="node_away", urgent=status.failure_tolerance == 0, subject=peer.id, text=text)
    for each in status.node.problems:
        yield Problem(name=each.name, since_ms=each.since, subject=status.node.id, text=each.text)
    archive = status.node.archive
    if archive.lag_ms > ARCHIVE_LAGS_MS:
        text = "the archive lags behind: check that its directory is mounted, writable and not full"
        yield Problem(name="archive_lags", since_ms=now_ms - archive.lag_ms, subject=status.node.id, text=text)
    made_ms = max(
        status.last_backup.made_ms, now_ms - archive.backup_age_ms if archive.HasField("backup_age_ms") else 0
    )
    if max(made_ms, state.identity.created_ms) < now_ms - BACKUP_OLD_MS:
        text = "no backup was made in the last week: run `watchword backup create`, or check the scheduled backups"
        yield Problem(name="no_backup", since_ms=made_ms, text=text)


def _of_connectors(state: State, now_ms: int) -> Iterator[Problem]:
    for lease in list_leases(state, now_ms):
        if lease.held or lease.name.startswith(NO_CONNECTORS) or lease.until_ms < now_ms - FORGOTTEN_MS:
            continue
        text = f"the connector {lease.name} is not running: start it; its log says why it stopped"
        calls = lease.name in LEASE_OF.values()
        yield Problem(name="connector_away", urgent=calls, since_ms=lease.until_ms, subject=lease.name, text=text)


def _of_mail(state: State, now_ms: int) -> Iterator[Problem]:
    failed = mail_reads.failed(state)
    if failed:
        text = (
            "emails could not be delivered: `watchword mail status` says why; `watchword mail retry` sends them again"
        )
        yield Problem(name="mail_failed", count=failed, text=text)
    oldest = next(state.keys_from(MAILS, b""), None)
    mail = None if oldest is None else state.read(MAILS, oldest)
    if mail is not None and mail.created_ms < now_ms - MAIL_WAITS_MS:
        text = "emails are queued: check that the email connector is running and can reach the mail server"
        yield Problem(name="mail_waits", since_ms=mail.created_ms, count=mail_reads.waiting(state), text=text)


def _of_directories(state: State) -> Iterator[Problem]:
    for key in state.keys(CONNECTORS):
        connector, name = state.read(CONNECTORS, key), key.decode()
        try:
            memory = _memory.decode(connector.memory) if connector is not None else _Memory()
        except (msgspec.DecodeError, UnicodeDecodeError):
            continue  # another kind of connector, with another format
        run = memory.waiting
        if connector is not None and run is not None and run.run and run.run != connector.approved:
            text = f"{run.departures} users left the directory {name}: approve the change, or fix the directory"
            yield Problem(
                name="run_waits", subject=name, run=run.run, count=run.departures, since_ms=memory.begun_ms, text=text
            )
        if memory.error:
            yield Problem(name="run_failed", subject=name, since_ms=memory.begun_ms, text=memory.error)


def _of_phones(state: State) -> Iterator[Problem]:
    for lease in sorted(LEASE_OF.values()):
        for route in routes_of(state, lease):
            if route.error:
                yield Problem(name="route_failed", subject=f"{lease} {route.name}", text=route.error)
    for code, country in challenge_reads.list_countries(state):
        if country.closed_ms:
            text = f"{code} was closed automatically, as few sign-ins there succeeded: reopen it if that was no attack"
            yield Problem(name="country_closed_itself", subject=code, since_ms=country.closed_ms, text=text)


def _of_sign_ins(state: State, now_ms: int) -> Iterator[Problem]:
    if waiting := state.count(WAITING_CHANGES):
        text = "a directory wants to change staff: review it with `watchword user approve`"
        yield Problem(name="change_waits", count=waiting, text=text)
    for application, failures in failure_budget.failures(state, now_ms):
        if 0 < state.settings.failure_budget_hour <= failures:
            text = (
                "too many sign-ins without a password have failed in this hour: look for an attack in the audit trail"
            )
            until_ms = (now_ms // HOUR_MS + 1) * HOUR_MS
            yield Problem(
                name="failure_budget", urgent=True, subject=application, count=failures, until_ms=until_ms, text=text
            )


def _of_client(state: State, identity: str, now_ms: int) -> Iterator[Problem]:
    client = get_client(state, identity)
    if client is None or client.revoked_ms or not client.certificates:
        return
    until_ms = max(each.valid_until_ms for each in client.certificates)
    if now_ms - FORGOTTEN_MS < until_ms < now_ms + ENDS_SOON_MS:
        text = f"the certificate of {client.name} is expiring: renew it with `watchword client renew` where it is used"
        urgent = until_ms < now_ms + 3 * DAY_MS
        yield Problem(name="certificate_ends", urgent=urgent, until_ms=until_ms, subject=client.name, text=text)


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
