"""A simple model of the site's revisions, secrets and machines, which follows the committed commands."""

from collections import Counter
from collections.abc import Iterable
from hashlib import sha256

import msgspec

from cluster.state.apply import State
from cluster.state.core.commands import Command
from cluster.state.core.parts import content_of
from cluster.state.core.results import Code, Decision, Reason, Result
from cluster.state.invariants import find_violations
from cluster.state.rules.commands import ReplaceRules
from cluster.state.rules.records import Action, Rule
from cluster.state.sessions.records import Proof
from cluster.state.site import records
from cluster.state.site.commands import ActivateSite, AddMachine, PutPart, RemoveMachine, ReportMachine, SetSecret
from tests.simulation.clients import Call
from tests.simulation.requests import PlainRequest
from tests.simulation.world import Violation

SITE = (ReplaceRules, PutPart, ActivateSite, SetSecret, AddMachine, RemoveMachine, ReportMachine)


class SiteModel:
    """Each part belongs to one upload, and no history is long enough for an upload to expire."""

    def __init__(self) -> None:
        self.counts: Counter[str] = Counter()
        self._parts: dict[bytes, bytes] = {}
        self._files: list[records.Parts] = []  # of all revisions
        self._values: dict[str, list[records.Parts]] = {}  # of all versions of each secret
        self._agents: dict[str, str] = {}  # the enrollment of each machine
        self._lists: list[records.Parts] = []  # of all revisions of the access rules
        self._deleted: set[tuple[int, str]] = set()  # users, each with the revision of the rules at that time
        self._enrolled: set[str] = set()
        self._reports: dict[str, records.MachineReport] = {}

    def is_agent(self, identity: str) -> bool:
        return any(identity.endswith(f"/machine/{name}/{enrolled}") for name, enrolled in self._agents.items())

    def user_deleted(self, user_id: str) -> None:
        """From now on, only the rules that deny apply to this name, until the list is replaced."""
        self._deleted.add((len(self._lists), user_id))

    def restored(self) -> None:
        self._reports.clear()

    def take(self, command: Command, client: str, result: Result) -> None:
        expected = True
        match command:
            case PutPart(data):
                self._parts[sha256(data).digest()] = data
            case ActivateSite(replaces, file, needs):
                expected = self._replace(self._files, replaces, file, needs, "revisions")
                if expected and result.code is Code.OK and result.token_id != str(len(self._files)):
                    raise Violation(f"revision {len(self._files)} got the number {result.token_id}")
            case SetSecret(name, value, replaces):
                expected = self._replace(self._values.setdefault(name, []), replaces, value, (), "secret values")
            case ReplaceRules(replaces, _, rules):
                expected = self._replace(self._lists, replaces, rules, (), "rule lists")
            case AddMachine(name):
                if result.token_id in self._enrolled:
                    raise Violation(f"an identity of {name} was issued twice")
                self._enrolled.add(result.token_id)
                self._agents[name] = result.token_id
                self._reports.pop(name, None)
            case RemoveMachine(name):
                expected = self._agents.pop(name, None) is not None
                self._reports.pop(name, None)
            case ReportMachine(report):
                self._reports[client.split("/")[-2]] = report
                self.counts["machine reports"] += 1
        if expected != (result.code is Code.OK):
            raise Violation(f"{type(command).__name__} was answered {result.code.name} {result.field}")

    def is_refused_by_rule(self, user_id: str, result: Result) -> bool:
        """Checks a sign-in against the rules of the latest committed list, by trying one rule after another."""
        rules = msgspec.msgpack.decode(self._content(self._lists[-1]), type=list[Rule]) if self._lists else []
        if (len(self._lists), user_id) in self._deleted:
            rules = [each for each in rules if each.action is Action.DENY]
        rule = next((each for each in rules if user_id in each.users and not each.report_only), Rule(""))
        is_denied, is_refused = rule.action is Action.DENY, result.reason in {Reason.RULE_DENIED, Reason.RULE_METHOD}
        method = {"recovery-code": Proof.RECOVERY_CODE, "bypass": Proof.BYPASS}.get(result.token_id, Proof.CODE)
        is_listed = not rule.methods or method in rule.methods
        if (
            (is_denied != (result.reason is Reason.RULE_DENIED) and result.reason is not Reason.UNKNOWN_USER)
            or (result.reason is Reason.RULE_METHOD and (is_listed and (result.token_id or not rule.methods)))
            or (result.decision is Decision.ACCEPT and not is_listed)
            or getattr(result.events[0], "rule", "") != rule.name
        ):
            raise Violation(f"{user_id} got {result.reason.name} against the rules of revision {len(self._lists)}")
        self.counts["sign-ins refused by rules"] += is_refused
        return is_refused

    def _replace(
        self, versions: list[records.Parts], replaces: int, parts: records.Parts, others: records.Parts, what: str
    ) -> bool:
        """Whether this is the next version, and complete. A restore can lose uploaded parts."""
        is_next = replaces == len(versions) and all(each in self._parts for each in parts + others)
        self.counts[what if is_next else f"{what} refused"] += 1
        if is_next:
            versions.append(parts)
        return is_next

    def check(self, state: State, calls: Iterable[Call]) -> None:
        """Compares the model with the acknowledged revisions, and with the state at the end of a history."""
        given = [
            (int(call.answer[2]), call.request.command.file)
            for call in calls
            if isinstance(call.request, PlainRequest) and isinstance(call.request.command, ActivateSite)
            if call.answer is not None and call.answer[0] == Code.OK
        ]
        files = dict(enumerate(self._files, 1))
        if len(dict(given)) < len(given) or any(files.get(number) != file for number, file in given):
            raise Violation("an acknowledged revision was lost, or its number was given twice")
        wanted = (
            {number: self._content(file) for number, file in list(files.items())[-records.REVISIONS_KEPT :]},
            {name: (len(values), self._content(values[-1])) for name, values in self._values.items() if values},
            self._agents,
            self._reports,
        )
        if state.access_rules.revision != len(self._lists):
            raise Violation("the state has other access rules than the committed commands made")
        damage = next((each for each in find_violations(state) if each.table.startswith(("site", "machine"))), None)
        if damage is not None or _site_of(state) != wanted:
            raise Violation(f"the state has another site than the committed commands made: {damage}")

    def _content(self, parts: records.Parts) -> bytes:
        return b"".join(self._parts[each] for each in parts)


def _site_of(state: State) -> tuple[object, ...]:
    revisions, secrets, machines, reports = (
        {key: state.read(table, key) for key in state.keys(table)}
        for table in (records.REVISIONS, records.SECRETS, records.MACHINES, records.MACHINE_REPORTS)
    )
    return (
        {int.from_bytes(key): content_of(state, each.parts) for key, each in revisions.items()},
        {key.decode(): (each.version, content_of(state, each.parts)) for key, each in secrets.items()},
        {key.decode(): str(each.enrolled_ms) for key, each in machines.items()},
        {key.decode(): each for key, each in reports.items()},
    )
