"""Names the front ends that are rejected, or would be, because their application is unknown. It is pure.

The names come from the counts of sign-ins. An accepted sign-in is counted under the name that the front end shows to
people, which need not be its `application_key`. So a prediction can name a front end that goes on working.
"""

from collections.abc import Collection, Generator, Iterator
from typing import Final

from cluster.services.rules.population import Sides
from cluster.services.rules.review import format_names
from cluster.services.site.file_facts import display_name_of, display_names_in
from cluster.services.site.stored_file import site_file
from cluster.state.apply import State
from cluster.state.core.names import fold_name
from cluster.state.core.results import ACCEPTANCES, Reason
from cluster.state.rules import unknown_applications
from cluster.state.sign_in import tallies
from watchword.problems import warning
from watchword.v1.problems_pb2 import SiteProblem
from watchword.v1.rules_pb2 import RuleWarning

REJECTED_HOURS: Final = 24  # how long a rejected front end stays a problem
_UNNAMED: Final = "(no name)"
REMEDY: Final = "let each send the name of a known application, or list its name in a rule (docs/rules.md)"


def warn_of_change(sides: Sides, now_ms: int) -> Generator[None, None, list[RuleWarning]]:
    """The warnings about the front ends that work today, and that the change would reject."""
    before, after = sides
    was_restricted = before.is_restricted(now_ms)
    if not after.is_restricted(now_ms) or (was_restricted and before.known_names <= after.known_names):
        return []
    recent = yield from _find_names(before.state, ACCEPTANCES, tallies.HOURS_KEPT, now_ms)
    # The removal of one of the site's applications has a confirmation of its own.
    shown = (fold_name(display_name_of(name, options)) for name, options in before.applications.items())
    names = recent - {*shown, *before.of_site, *after.known_names}
    if was_restricted:
        names &= before.known_names
    return list(_warnings(names))


def warn_of_restore(state: State, now_ms: int) -> Generator[None, None, list[RuleWarning]]:
    """The same for the restored data of a release that accepted unknown applications."""
    index = state.access_rules
    if not unknown_applications.is_site_restricted(state, index, now_ms):
        return []
    recent = yield from _find_names(state, ACCEPTANCES, tallies.HOURS_KEPT, now_ms)
    names = recent.difference(map(fold_name, display_names_in(site_file(state)).values()))
    return list(_warnings({name for name in names if not unknown_applications.is_known(state, index, name)}))


def _warnings(names: Collection[str]) -> Iterator[RuleWarning]:
    advice = "unless they send a known application_key"
    if "" in names:
        text = f"front ends that name no application have signed users in, and will be rejected {advice}"
        yield RuleWarning(kind="front_ends_rejected", variant="unnamed", text=text)
    if named := sorted(filter(None, names)):
        listed = format_names(named)
        text = f"front ends that have signed users in as {listed} will be rejected {advice}"
        yield RuleWarning(kind="front_ends_rejected", subject=named[0], detail=listed, text=text)


def find_problems(state: State, now_ms: int) -> Generator[None, None, list[SiteProblem]]:
    """The front ends that were rejected lately."""
    index = state.access_rules
    if not unknown_applications.is_site_restricted(state, index, now_ms):
        return []
    names = yield from _find_names(state, {Reason.UNKNOWN_APPLICATION}, REJECTED_HOURS, now_ms)
    unknown = sorted(name for name in names if not unknown_applications.is_known(state, index, name))
    if not unknown:
        return []
    listed = format_names([name or _UNNAMED for name in unknown])
    text = f"front ends that name an unknown application, {listed}, were rejected: {REMEDY}"
    return [warning("unknown_application", text)]


def _find_names(state: State, reasons: Collection[Reason], hours: int, now_ms: int) -> Generator[None, None, set[str]]:
    """The applications that have had a sign-in with one of these reasons in the last hours."""
    names = set[str]()
    for hour_ms in tallies.hours_kept(now_ms, hours):
        counts = tallies.list_for_hour(state, hour_ms)
        names.update(fold_name(count.application) for count in counts if count.reason in reasons)
        yield
    return names
