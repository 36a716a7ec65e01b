"""Asks the operator which callers' offers to accept: the revocations of a history that is not the site's."""

from collections.abc import Iterator, Sequence

from cluster.node.restore.damage import count_rest
from cluster.node.restore.revocations.choice import Answer
from cluster.node.restore.revocations.model import Revocation
from cluster.node.restore.revocations.offers import Finding
from tools.output import Output
from tools.prompt import ask_to_confirm, is_interactive
from tools.restore.revocation_counts import count_by_caller, rows_of


def decide_on_offers(
    offers: Sequence[tuple[str, Finding]], answer: Answer, own_incarnation: str, output: Output, *, may_ask: bool
) -> tuple[list[Revocation], list[Revocation]]:
    """Return the accepted offers, and the revocations of the others. Each offer comes with its incarnation.

    The answer that no caller has erred accepts those of the recovered incarnation, whose nodes were the site's own.
    """
    findings = [finding for _, finding in offers]
    accepted = []
    if answer.keeps_all:
        accepted = [finding for incarnation, finding in offers if incarnation == own_incarnation]
    elif findings and may_ask and _can_ask(output):
        output.note("A copy of the site, or nodes that were cut off or reverted, have made further revocations.")
        accepted = ask_about_offers(findings, output)
    left = set(findings).difference(accepted)
    return [each.offer for each in accepted if each.offer], [each.revocation for each in findings if each in left]


def warn_of_offers(offered: Sequence[Revocation]) -> Iterator[str]:
    for number in sorted({revocation.incarnation for revocation in offered}):
        counts = count_by_caller(rows_of(each for each in offered if each.incarnation == number))
        listed = tuple(f"{caller}: {text}" for caller, text in counts.items())
        yield (
            f"incarnation {number} has made revocations while it was not the site ({listed[0]}{count_rest(listed)});"
            " they are not in force, so repeat those that are genuine"
        )


def ask_about_offers(findings: Sequence[Finding], output: Output) -> list[Finding]:
    """Ask once for each caller. Without a terminal, none is accepted."""
    if not _can_ask(output):
        return []
    accepted: list[Finding] = []
    for caller, counts in count_by_caller(rows_of(finding.revocation for finding in findings)).items():
        if ask_to_confirm(f"Repeat those by {caller} ({counts})? Nothing is deleted, only disabled.", yes=False):
            accepted += (finding for finding in findings if finding.revocation.caller == caller)
    return accepted


def _can_ask(output: Output) -> bool:
    return is_interactive() and not output.as_json
