"""Finds every way to sign in to each application without a second factor, and the users who have it now.

The functions that decide sign-ins are asked about each kind of user, from each range of IP addresses, and at each time
of the week. Two made-up names stand for a user who is added later, and for an account that is no user's.
"""

from collections.abc import Generator, Hashable, Iterator
from dataclasses import dataclass, field
from itertools import product
from typing import Final, NamedTuple

from cluster.services.rules import population, traits
from cluster.services.rules.applications import Options, application_of, predict
from cluster.services.rules.at_gateways import STRANGER, as_rule
from cluster.services.rules.comparing import UNKNOWN
from cluster.services.rules.exemption_causes import CAUSES, OPTIONS, SERVICE_ACCOUNTS, Case
from cluster.services.rules.population import Population, Sides
from cluster.services.site.file_facts import tables_in, texts_of
from cluster.state.apply import State
from cluster.state.core.rule_index import RuleIndex, UserFacts, Verdict, each_bit
from cluster.state.rules import enforcement
from cluster.state.rules.deciding import decide
from cluster.state.rules.records import CONSOLE, DELETED, NO_MEMBER, PORTAL, REMEMBER, UNENROLLED, CombinedRule, Rule
from cluster.state.rules.revisions import edges_of
from cluster.state.rules.worst_case import results_of
from cluster.state.sign_in.records import BYPASSES, Bypass
from cluster.state.users.records import USERS, User
from watchword.v1.console_pb2 import BypassUse

OTHER_APPLICATIONS: Final = "*"
_NEWCOMER: Final = "\0new"


class Way(NamedTuple):
    """A cause at one application. `rule` is the name of the rule that grants it, if one does."""

    cause: str
    rule: str = ""


@dataclass(slots=True)
class Reach:
    """Who has a way in. `names` are those under which events record its rule, which differ if a fact is unknown."""

    users: int = 0
    has_others: bool = False  # accounts that are no enabled user's
    is_unconfirmed: bool = False  # some of the users have an unknown membership that matters here
    until_ms: int = 0
    names: set[str] = field(default_factory=set)
    keys: population.Users = field(default_factory=list)  # of the users


class _Situation(NamedTuple):
    address: bytes
    in_exempt_network: bool
    hours: int


class _Decision(NamedTuple):
    """A deciding rule, with the names of the rules from which its results come."""

    rule: Rule | None
    last: str
    remember: str
    unenrolled: str
    in_exempt_network: bool


def examine_applications(
    sides: Sides, samples: traits.Samples, now_ms: int
) -> Generator[None, None, dict[str, dict[Way, Reach]]]:
    """Both sides are the policy in effect. The empty name stands for all applications that nothing names."""
    users = yield from population.sort_into_kinds(sides, samples)
    side = users.before
    radius = tables_in(users.before.policy.site_file).get("radius")
    forwards = isinstance(radius, dict) and "forward" in radius
    found: dict[str, dict[Way, Reach]] = {}
    for name in (*sorted({*side.of_site, *side.index.applications.named}), ""):
        if side.rejects(name, now_ms):
            found[name] = {}
            continue
        options = side.applications.get(name, {})
        ways = yield from _Examination(users, name, options, now_ms, forwards=forwards or not options).ways()
        found[name] = ways | dict(_service_accounts(options))
    return found


def bypass_use(sides: Sides, user_id: str, now_ms: int) -> Generator[None, None, BypassUse]:
    """Find out where a user's bypass works. The sides are those of a state from `simulate_bypass`."""
    found = yield from examine_applications(sides, iter([[(user_id.encode(), None)]]), now_ms)
    takes = {name or OTHER_APPLICATIONS: Way("bypass") in ways for name, ways in found.items() if name != CONSOLE}
    if sides.before.rejects("", now_ms):
        del takes[OTHER_APPLICATIONS]
    applications = takes.keys() - {PORTAL, OTHER_APPLICATIONS} or {OTHER_APPLICATIONS}
    return BypassUse(
        accepted_at=[name for name in takes if takes[name]],
        refused_at=[name for name in takes if not takes[name]],
        useless=not any(takes.get(name) for name in applications),
    )


def simulate_bypass(state: State, user_id: str, now_ms: int) -> State:
    """The state as it would be if the user had a bypass. Nothing is stored."""
    draft = state.begin_draft()
    draft.write(BYPASSES, user_id.encode(), Bypass(b"", b"", now_ms + 60_000, "", "", without_code=True))
    return state.with_transaction(draft)


def _service_accounts(options: Options) -> Iterator[tuple[Way, Reach]]:
    listing = (option for option, cause in OPTIONS["ldap"].items() if cause == SERVICE_ACCOUNTS)
    if names := {each.casefold() for option in listing for each in texts_of(options, option)}:
        yield Way(SERVICE_ACCOUNTS), Reach(len(names))


class _Examination:
    """Examines one application. `forwards`: it has a previous RADIUS server, or the site file doesn't tell."""

    def __init__(self, users: Population, name: str, options: Options, now_ms: int, *, forwards: bool) -> None:
        self._users = users
        self._name = name
        self._options = options
        self._now_ms = now_ms
        self._index = users.before.index
        self._limit = users.before.limit(name)
        draft = users.before.state.begin_draft()
        draft.write(USERS, _NEWCOMER.encode(), User(True, now_ms))
        self._state = users.before.state.with_transaction(draft)
        application = application_of(self._state, name, options)
        asks = application.asks._replace(can_forward=application.asks.can_forward and forwards, in_directory=True)
        self._application = application._replace(asks=asks)
        self._lenient = enforcement.is_lenient(self._state)
        self._own = (
            self._index.rules_for_application(name) & self._index.rules_unexpired_at(now_ms) & ~self._index.reporting
        )
        self._granting = sum(bool(rule.stated) << place for place, rule in enumerate(self._index.rules))
        self._decisions: dict[UserFacts, list[tuple[Hashable, _Decision]]] = {}
        self._causes: dict[tuple[Hashable, str], dict[str, int]] = {}

    def ways(self) -> Generator[None, None, dict[Way, Reach]]:
        situations = yield from self._situations()
        kinds = yield from self._users.kinds_at(self._name)
        subjects = [
            (self._users.typical[population.devices_of(kind)], self._users.before.facts(kind), keys)
            for kind, keys in kinds.items()
        ]
        anyone = self._anyone()
        found = dict[Way, Reach]()
        for user_id, facts, keys in (*subjects, (_NEWCOMER, anyone, []), (STRANGER, anyone, [])):
            own = set[Way]()
            count = population.count(keys)
            for supposed in self._memberships(facts):
                for key, decision in (yield from self._decide_situations(supposed, situations)):
                    for cause, until_ms in self._causes_of(key, decision, user_id).items():
                        reach = found.setdefault(way := _way_of(cause, decision), Reach())
                        reach.until_ms = max(reach.until_ms, until_ms)
                        reach.names.add(decision.rule.name if decision.rule else "")
                        if way not in own:
                            own.add(way)
                            reach.users += count
                            reach.keys += keys
                            reach.has_others |= user_id == STRANGER
                            reach.is_unconfirmed |= bool(count and facts.unknown_groups & (self._own | self._limit))
                yield
        return found

    def _anyone(self) -> UserFacts:
        """A name that no user has yet may be in any group, and may be one for which a rule is waiting."""
        index = self._index
        free = (
            e for e in index.users.named if not e.startswith(DELETED) and not self._state.read_packed(USERS, e.encode())
        )
        certain = index.users.free & index.groups.free
        return UserFacts(-1, certain | self._limit, index.rules_for_users(free) & ~certain)

    def _memberships(self, facts: UserFacts) -> Iterator[UserFacts]:
        """The values of unknown memberships that can admit the most.

        A further matching rule helps only by what it grants, or by ending the evaluation before a stricter one.
        """
        groups = facts.groups | (facts.unknown_groups & self._limit)
        unknown = facts.unknown_groups & self._own & ~self._index.denying
        choices = ([0, *each_bit(unknown & bits)] for bits in (self._granting, ~self._index.continuing))
        return (UserFacts(-1, groups | continuing | ending) for continuing, ending in product(*choices))

    def _situations(self) -> Generator[None, None, list[_Situation]]:
        """One of each set of situations that the application can't tell apart."""
        index = self._index
        exemptions = self._application.exemptions
        rules = list(index.rules_of(self._own))
        places: dict[Hashable, tuple[bytes, bool]] = {UNKNOWN: (UNKNOWN, False)}
        for address in filter(any, edges_of([*rules, as_rule(exemptions)])):
            seen = address if self._application.has_address else UNKNOWN
            is_exempt = exemptions.covers(address)
            places.setdefault((index.rules_for_address(seen) & self._own, is_exempt), (seen, is_exempt))
            yield
        hours = set[int]()
        schedules = {rule.schedule for rule in rules if rule.schedule}
        for at_ms in {self._now_ms, *(edge for each in schedules for edge in each.edges_after(self._now_ms))}:
            hours.add(index.rules_scheduled_at(at_ms) & self._own)
            yield
        return [_Situation(*place, each) for place, each in product(places.values(), hours)]

    def _decide_situations(
        self, facts: UserFacts, situations: list[_Situation]
    ) -> Generator[None, None, list[tuple[Hashable, _Decision]]]:
        """The different decisions for these facts, each with a key that stands for its effect."""
        if facts not in self._decisions:
            found: dict[Hashable, tuple[Hashable, _Decision]] = {}
            for situation in situations:
                verdict = self._verdict(facts, situation)
                if (verdict.applied, situation.in_exempt_network, not situation.address) not in found:
                    rule = verdict.rule
                    effect = rule and (results_of(rule), bool(rule.applications)), situation.in_exempt_network
                    decision = _decision_of(self._index, verdict, in_exempt_network=situation.in_exempt_network)
                    found[verdict.applied, situation.in_exempt_network, not situation.address] = effect, decision
                yield
            self._decisions[facts] = list(found.values())
        return self._decisions[facts]

    def _verdict(self, facts: UserFacts, situation: _Situation) -> Verdict:
        if self._limit & ~facts.groups:
            return Verdict(NO_MEMBER)
        address, _, hours = situation
        lenient = self._lenient and not address
        return decide(self._index, self._name, facts, address, self._now_ms, lenient=lenient, hours=hours)

    def _causes_of(self, effect: Hashable, decision: _Decision, user_id: str) -> dict[str, int]:
        """The causes that admit a user, each with its own end."""
        if (found := self._causes.get((effect, user_id))) is None:
            required = predict(self._state, self._application, decision.rule, user_id, self._now_ms)
            place = self._state, self._now_ms, self._application, self._options
            case = Case(*place, user_id, decision.rule is not None, decision.in_exempt_network, required)
            found = {name: each.until_ms(case) for name, each in CAUSES.items() if each.admits(case)}
            self._causes[effect, user_id] = found
        return found


def _decision_of(index: RuleIndex, verdict: Verdict, *, in_exempt_network: bool) -> _Decision:
    """Of rules that are combined for an unknown fact, only the last one is certain to match, and so can grant."""
    rule = verdict.rule
    last = index.rules[verdict.applied.bit_length() - 1].name if verdict.applied else ""
    sources = (rule.remember_from, rule.unenrolled_from) if isinstance(rule, CombinedRule) else (last, last)
    return _Decision(rule, last, *sources, in_exempt_network)


def _way_of(cause: str, decision: _Decision) -> Way:
    sources = {"": "", REMEMBER: decision.remember, UNENROLLED: decision.unenrolled}
    return Way(cause, sources.get(CAUSES[cause].result, decision.last))
