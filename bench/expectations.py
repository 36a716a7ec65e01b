"""The figures that the project expects, compared with the measured ones."""

from dataclasses import dataclass
from typing import Any

from watchword.failover import FailoverPolicy

FOLLOWER_KILLED_MS_MAX = 250.0
PIN_RATIO_MIN = 0.7
KNOWN_PIN_RATIO_MIN = 10.0
RULES_RATIO_MAX = 1.1
BACKGROUND_P99_MS_MAX = 250.0
TOLD_MS_MAX = 500.0
LDAP_ADDED_MS_MAX = 2.0
PAGE_MS_MAX = 150.0
CONSOLE_PAGE_MS_MAX = 200.0
OVERLOAD_P99_MS_MAX = FailoverPolicy().attempt_s_max * 1e3  # later the client library asks another node
OVERLOAD_MEMORY_RATIO_MAX = 1.1
FULL_SPEED = 0.9  # of the rate before; consecutive closed loops differ by so much
RECOVERED_P99_RATIO_MAX = 2.0
ENDURANCE_MEMORY_RATIO_MAX = 1.02
ENDURANCE_OPEN_FILES_MAX = 2


@dataclass(frozen=True, slots=True)
class Expectation:
    what: str
    measured: float
    expected: float
    at_least: bool = False

    @property
    def holds(self) -> bool:
        return self.measured >= self.expected if self.at_least else self.measured <= self.expected

    def as_figures(self) -> dict[str, Any]:
        sign = ">=" if self.at_least else "<="
        return {
            "what": self.what,
            "measured": round(self.measured, 3),
            "expected": f"{sign} {self.expected:.3g}",
            "holds": self.holds,
        }


def expectations(results: dict[str, Any]) -> list[Expectation]:
    """The expectations whose figures were measured."""
    found: list[Expectation] = []
    if minute := results.get("headline"):
        found.append(Expectation("headline: failed calls", minute["failed"], 0))
    if rules := results.get("rules"):
        found.append(Expectation("200 access rules: processor time, of that without", rules["ratio"], RULES_RATIO_MAX))
    if pins := results.get("pin"):
        found += [
            Expectation(
                "PIN and code, first time: rate, of the hash's", pins["first_ratio"], PIN_RATIO_MIN, at_least=True
            ),
            Expectation("PIN and code, later: rate, of the hash's", pins["ratio"], KNOWN_PIN_RATIO_MIN, at_least=True),
        ]
    if follower := results.get("follower_killed"):
        found += [
            Expectation("follower killed: failed calls", follower["failed"], 0),
            Expectation("follower killed: extra delay at worst, ms", follower["worst_ms"], FOLLOWER_KILLED_MS_MAX),
        ]
    if calls := results.get("phones"):
        found += [
            Expectation("calls: wrong results", calls["wrong"], 0),
            Expectation("calls: from # to the answer, p95, ms", calls["told_p95_ms"], TOLD_MS_MAX),
        ]
    if ldap := results.get("ldap"):
        found.append(Expectation("the LDAP proxy adds to a search's median, ms", ldap["added_ms"], LDAP_ADDED_MS_MAX))
    if pages := results.get("pages"):
        found += [
            Expectation("100,000 people: the portal's pages, p95, ms", pages["portal_p95_ms"], PAGE_MS_MAX),
            Expectation(
                "100,000 people: pages for Microsoft Entra ID with Verify, p95, ms",
                pages["entra_p95_ms"],
                PAGE_MS_MAX,
            ),
            Expectation("100,000 people: the console's pages, p95, ms", pages["console_p95_ms"], CONSOLE_PAGE_MS_MAX),
        ]
    if added := results.get("people"):
        found.append(Expectation("users are synchronized: p99, ms", added["p99_during_ms"], BACKGROUND_P99_MS_MAX))
    for what in ("tokens", "users"):
        if imported := results.get(what):
            found.append(Expectation(f"{what} are imported: p99, ms", imported["p99_during_ms"], BACKGROUND_P99_MS_MAX))
    if overload := results.get("overload"):
        found += _of_overload(overload)
    if endurance := results.get("endurance"):
        found += _of_endurance(endurance)
    return found


def _of_endurance(endurance: dict[str, Any]) -> list[Expectation]:
    memory, ratio = "endurance: a process's memory, last quarter's of the third's", endurance["memory_ratio"]
    return [
        Expectation("endurance: refused or unanswered sign-ins", endurance["all"]["failed"], 0),
        Expectation("endurance: other problems", len(endurance["problems"]), 0),
        Expectation("endurance: scrubs", endurance["scrubs"], 1, at_least=True),
        *([] if ratio is None else [Expectation(memory, ratio, ENDURANCE_MEMORY_RATIO_MAX)]),
        Expectation(
            "endurance: a process's open files, more in the last quarter than in the third",
            endurance["more_open_files"],
            ENDURANCE_OPEN_FILES_MAX,
        ),
    ]


def _of_overload(overload: dict[str, Any]) -> list[Expectation]:
    flood, after, memory = overload["flood"], overload["after"], overload["resident_mib"]
    return [
        Expectation("overload: calls neither accepted nor refused", flood["neither"], 0),
        Expectation("overload: p99 of the accepted, ms", flood["p99_ms"], OVERLOAD_P99_MS_MAX),
        Expectation(
            "overload: a node's memory, second half's most of the first's",
            memory["second_half_most"] / memory["first_half_most"],
            OVERLOAD_MEMORY_RATIO_MAX,
        ),
        Expectation(
            "5 s after overload: the most accepted a second, of before",
            overload["full_ratio"],
            FULL_SPEED,
            at_least=True,
        ),
        Expectation("5 s after overload: accepted, of all", after["accepted_part"], 1.0, at_least=True),
        Expectation("5 s after overload: p99, of normal", overload["after_p99_ratio"], RECOVERED_P99_RATIO_MAX),
    ]
