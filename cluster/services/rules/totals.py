"""The dry run's totals for one list, which don't compare it with another. Programs read them."""

from collections.abc import Generator

from cluster.services.rules import population
from cluster.services.rules.applications import application_of, predict
from cluster.services.rules.comparing import UNKNOWN
from cluster.services.rules.population import Population, Users
from cluster.state.apply import State
from cluster.state.core.rule_index import UserFacts
from cluster.state.rules import requirements
from cluster.state.rules.deciding import decide
from cluster.state.rules.worst_case import results_of


def count_without_method(
    state: State, users: Population, application: str, kinds: dict[int, Users], now_ms: int, *, lenient: bool
) -> Generator[None, None, dict[int, int]]:
    """Count the users who need a second factor and have none that is allowed: now, and after each `until`."""
    index = users.after.index
    place = application_of(state, application, users.after.applications.get(application, {}))
    own = index.rules_for_application(application)
    hours = index.rules_scheduled_at(now_ms)
    ends = {rule.until_ms for rule in index.rules_of(own) if rule.until_ms > now_ms}
    found = dict.fromkeys((now_ms, *sorted(ends)) if own else (), 0)
    lacks: dict[tuple[object, int], bool] = {}
    for at_ms in found:
        for kind, keys in kinds.items():
            user = _certain(users, kind)
            devices = population.devices_of(kind)
            if users.after.limit(application) & ~user.groups:
                continue
            rule = decide(index, application, user, UNKNOWN, at_ms, lenient=lenient, hours=hours).rule
            if (case := (results_of(rule), devices)) not in lacks:
                outcome = predict(state, place, rule, users.typical[devices], now_ms).outcome
                lacks[case] = outcome in requirements.WITHOUT_METHOD
            found[at_ms] += population.count(keys) if lacks[case] else 0
            yield
    return found


def _certain(users: Population, kind: int) -> UserFacts:
    return users.after.facts(kind)._replace(unknown_groups=0)
