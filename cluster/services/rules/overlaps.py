"""Finds where another rule keeps a new one from doing what it seems to do, and words the warnings. It is pure."""

from collections.abc import Iterator, Sequence
from functools import reduce
from operator import and_
from typing import Final, NamedTuple

from cluster.services.rules import review
from cluster.services.rules.applications import Application
from cluster.state.core.rule_index import RuleIndex, Verdict
from cluster.state.rules.records import OWN_APPLICATIONS, REMEMBER, UNENROLLED, Action, CombinedRule, Rule, Unenrolled
from watchword.plurals import counted
from watchword.v1.rules_pb2 import RuleWarning

# By the kind of warning and its variant. Each continues the words "the rule NAME".
_TEXTS: Final = {
    ("overruled", ""): "doesn't deny {users}{place}, because the rule {other} matches first; move it up",
    ("overruled", "unconfirmed"): (
        "may not deny all members of its groups{place}, because the rule {other} matches first; move it up"
    ),
    ("preempted", ""): (
        "is not reached for {users}{place} when the earlier rule {other} matches; to apply both, add `continue = true` "
        "to that one"
    ),
    ("preempted", "final"): "is not reached for {users}{place} when the earlier rule {other} matches",
    ("preempted", "unenrolled"): "doesn't set `unenrolled` for {users}{place}, because the earlier rule {other} does",
    ("preempted", "remember"): "doesn't set `remember` for {users}{place}, because the earlier rule {other} does",
    ("still_exempt", "allow"): (
        "leaves {users}{place} to the later rule {other}, which accepts the password alone until they enroll"
    ),
    ("still_exempt", "enroll"): "leaves {users}{place} to the later rule {other}, which lets them enroll at once",
    ("still_exempt", "forward"): "leaves {users}{place} to the later rule {other}, which forwards the unenrolled",
    ("still_exempt", "remember"): "leaves {users}{place} to the later rule {other}, which remembers their browsers",
}


class Overlap(NamedTuple):
    """The places of a new rule and of the other one. RuleWarning describes `kind` and `variant`."""

    new: int
    other: int
    kind: str
    variant: str = ""
    is_unconfirmed: bool = False


class Overlaps:
    """Examines verdicts of the list `after` at one application."""

    def __init__(self, before: RuleIndex, after: RuleIndex, application: Application | None) -> None:
        self._before = before
        self._after = after
        self._application = application

    def find(self, verdict: Verdict, watched: int) -> Iterator[Overlap]:
        """`watched` are the new rules whose groups hold for the user."""
        if not verdict.applied or not (matching := reduce(and_, verdict.holds, watched)):
            return
        last = verdict.applied.bit_length() - 1
        for place in _places(matching & ~verdict.applied):
            if self._after.rules[place].action is not Action.DENY:
                yield Overlap(
                    place, last, "preempted", "" if self._after.rules[last].action is Action.REQUIRE else "final"
                )
            elif verdict.rule and verdict.rule.action is not Action.DENY and not self._is_intended(place, last):
                yield Overlap(place, last, "overruled")
        if isinstance(combined := verdict.rule, CombinedRule) and combined.action is not Action.DENY:
            places = {self._after.rules[each].name: each for each in _places(verdict.applied)}
            for place in _places(matching & verdict.applied):
                yield from self._find_result_overlaps(place, combined, places)

    def _find_result_overlaps(self, place: int, combined: CombinedRule, places: dict[str, int]) -> Iterator[Overlap]:
        """The results that a contributing rule doesn't decide."""
        rule = self._after.rules[place]
        default = Rule("")
        for result, name, source, field in (
            (UNENROLLED, "unenrolled", combined.unenrolled_from, "unenrolled"),
            (REMEMBER, "remember", combined.remember_from, "remember_ms"),
        ):
            other = places.get(source, place)
            own = getattr(rule, field)
            is_stated = rule.states(result) if rule.continues else own != getattr(default, field)
            if other < place and is_stated and own != getattr(combined, field):
                yield Overlap(place, other, "preempted", name)
            elif other > place and rule.continues and (exemption := self._exemption(combined, name)):
                yield Overlap(place, other, "still_exempt", exemption)

    def _exemption(self, rule: Rule, result: str) -> str:
        """The word for a result of the rule, if that exempts users at this application."""
        if (application := self._application) is None or application.asks.application in OWN_APPLICATIONS:
            return ""
        asks = application.asks
        if result == "remember":
            covers = bool(rule.applications) or not asks.needs_factor
            return result if rule.remember_ms and application.remembers and covers else ""
        honored = {
            Unenrolled.ALLOW: not asks.needs_factor,
            Unenrolled.ENROLL: asks.can_enroll and not rule.is_passkeys_only,
            Unenrolled.FORWARD: asks.can_forward,
        }
        return rule.unenrolled.name.lower() if honored.get(rule.unenrolled) else ""

    def _is_intended(self, denial_place: int, earlier_place: int) -> bool:
        """Whether the two rules come together, and say "these users, and nobody else"."""
        denial = self._after.rules[denial_place]
        earlier = self._after.rules[earlier_place]
        is_for_the_rest = not (denial.groups or denial.users or denial.networks or denial.schedule)
        is_exception = bool(earlier.applications) or not denial.applications
        return is_for_the_rest and is_exception and all(each.name != earlier.name for each in self._before.rules)


def _places(bits: int) -> Iterator[int]:
    while bits:
        yield (bits & -bits).bit_length() - 1
        bits &= bits - 1


def warning_about(index: RuleIndex, overlap: Overlap, users: int, applications: Sequence[str]) -> RuleWarning:
    """It names the application if there is only one."""
    other = index.rules[overlap.other].name
    subject = "" if applications[1:] else applications[0]
    is_uncounted = overlap.kind == "overruled" and overlap.is_unconfirmed
    variant = "unconfirmed" if is_uncounted else overlap.variant
    text = _TEXTS[overlap.kind, variant].format(
        users=("up to " if overlap.is_unconfirmed else "") + counted(users, "user"),
        place=f' in "{subject}"' if subject else "",
        other=f'"{other}"',
    )
    found = review.rule_warning(index.rules[overlap.new], overlap.kind, text, subject, variant, other)
    found.users = 0 if is_uncounted else users
    found.unconfirmed = overlap.is_unconfirmed
    return found
