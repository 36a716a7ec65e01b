"""Repeats the old side's changes in the new cluster. One by which somebody gains needs a yes of its own."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from cluster.node.restore.revocations.choice import UNREVIEWED_MAX
from frontends.site import services
from tools.output import Output
from tools.prompt import ask_to_confirm, is_interactive
from tools.restore.access import AccessRepetition
from tools.restore.revocations import Revocation
from tools.site import changes, reviews
from watchword.errors import NotFound, WatchwordError
from watchword.internal_client import InternalClient
from watchword.rule_calls import ProposedChange, ProposedSite
from watchword.v1.rules_pb2 import ReplaceRulesResponse


class RepeatOutcome(NamedTuple):
    """Which changes were repeated, and by which somebody gains. Both lists have a value for each change.

    `review` is that of the rules and the permitted groups.
    """

    done: list[bool]
    gains: list[bool]
    review: ReplaceRulesResponse


async def offer_to_repeat(
    client: InternalClient, revocations: Sequence[Revocation], output: Output, *, yes: bool, is_after_restore: bool
) -> RepeatOutcome:
    """Repeat the changes that the operator agrees to. Without `yes` or a terminal, nothing changes."""
    offers = list(revocations)
    review = ReplaceRulesResponse()
    for position, revocation in enumerate(offers):
        if isinstance(revocation.repeat, AccessRepetition):
            try:
                review = await reviews.review_change(client, _build_proposal(revocation.repeat))
            except WatchwordError as error:
                _warn_of_failure(revocation, error, output)
                offers[position] = replace(revocation, repeat=None)
                continue
            if not output.as_json:
                output.answer({}, "", "If the old side's rules and permitted groups are repeated:")
            reviews.show(review, output)
            offers[position] = replace(revocation, gains=reviews.gains(review))
    may_ask = is_interactive() and not output.as_json and not yes
    counts = Counter(each.kind for each in offers if each.repeat is not None and not each.gains)
    agreed = _agree_on_kinds(counts, output, yes=yes, may_ask=may_ask, is_after_restore=is_after_restore)
    done = []
    for revocation in offers:
        if revocation.repeat is None:
            is_wanted = False
        elif revocation.gains:
            is_wanted = may_ask and _ask_about_gain(revocation, output)
        else:
            is_wanted = revocation.kind in agreed
        done.append(is_wanted and await _try_to_repeat(client, revocation, review, output))
    return RepeatOutcome(done, [each.gains for each in offers], review)


def _agree_on_kinds(
    counts: Counter[str], output: Output, *, yes: bool, may_ask: bool, is_after_restore: bool
) -> set[str]:
    """The kinds of changes to repeat. Many changes after a restore may be the mistake that it has undone."""
    total = counts.total()
    if is_after_restore and total > UNREVIEWED_MAX:
        output.note(
            f"warning: the restore may have undone these {total} changes on purpose, so --yes repeats none of them."
            " Without --yes, a terminal is asked about each kind."
        )
        questions = {kind: f"Repeat {count} of the kind {kind}?" for kind, count in counts.items()}
        return {kind for kind, question in questions.items() if may_ask and ask_to_confirm(question, yes=False)}
    agrees = yes or (may_ask and total and ask_to_confirm(f"Repeat {total} of them in the new cluster?", yes=False))
    return set(counts) if agrees else set()


def _ask_about_gain(gain: Revocation, output: Output) -> bool:
    output.note(f"Somebody gains by this change: {gain.text}.")
    return ask_to_confirm("Repeat it anyway?", yes=False)


def _build_proposal(repetition: AccessRepetition) -> ProposedChange:
    site = None
    if repetition.site is not None:
        needs = changes.needs_for(repetition.site.decode(), services.validate_site_file(repetition.site))
        site = ProposedSite(repetition.site, needs, repetition.site_replaces)
    is_alone = site is None and not repetition.bindings.ByteSize()  # a cluster that is not upgraded yet takes that
    bindings = None if is_alone else repetition.bindings
    return ProposedChange(repetition.rules, site, bindings=bindings, replaces=repetition.rules_replaces)


async def _try_to_repeat(
    client: InternalClient, revocation: Revocation, review: ReplaceRulesResponse, output: Output
) -> bool:
    try:
        if isinstance(revocation.repeat, AccessRepetition):
            await client.repeat_access(_build_proposal(revocation.repeat))
            revision = revocation.repeat.site_replaces + 1
            await reviews.approve_disconnects(client, review, revision, output, is_confirmed=True)
            await changes.groups_read(client, output, with_rules=True)
        elif revocation.repeat is not None:
            await revocation.repeat(client)
    except NotFound:
        pass  # an earlier one has removed it
    except WatchwordError as error:
        _warn_of_failure(revocation, error, output)
        return False
    return True


def _warn_of_failure(revocation: Revocation, error: WatchwordError, output: Output) -> None:
    output.note(f"warning: {revocation.text}, and this could not be repeated: {error}")
