"""Repeats the old side's changes in the new cluster. One by which somebody gains needs a yes of its own."""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from cluster.node.restore.revocations.choice import UNREVIEWED_MAX
from cluster.state.members.records import Origin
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
    client: InternalClient,
    revocations: Sequence[Revocation],
    recoveries: Sequence[Origin],
    output: Output,
    *,
    yes: bool,
) -> RepeatOutcome:
    """Repeat the changes that the operator agrees to. Without `yes` or a terminal, nothing changes.

    `recoveries` are the restores and failovers since the two sides parted.
    """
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
    restrictions = [offer for offer in offers if offer.repeat is not None and not offer.gains]
    agreed = _agree_on_restrictions(restrictions, recoveries, output, yes=yes, may_ask=may_ask)
    agreed_texts = {restriction.text for restriction in agreed}
    done = []
    for revocation in offers:
        if revocation.repeat is None:
            is_wanted = False
        elif revocation.gains:
            is_wanted = may_ask and _ask_about_gain(revocation, output)
        else:
            is_wanted = revocation.text in agreed_texts
        done.append(is_wanted and await _try_to_repeat(client, revocation, review, output))
    return RepeatOutcome(done, [each.gains for each in offers], review)


def _agree_on_restrictions(
    restrictions: list[Revocation], recoveries: Sequence[Origin], output: Output, *, yes: bool, may_ask: bool
) -> list[Revocation]:
    """Choose which of the changes by which nobody gains are repeated."""
    if not restrictions:
        return []
    if doubt := _explain_doubt(len(restrictions), recoveries):
        if may_ask:
            output.note(f"warning: {doubt}. Repeat only those that were no mistake.")
            return _ask_separately(restrictions)
        output.note(
            f"warning: {doubt}, so --yes repeats none of them. To choose those that were no mistake, run"
            " `watchword rejoin --compare` at a terminal, without --yes."
        )
        return []
    question = f"Repeat {len(restrictions)} of them in the new cluster?"
    if yes or (may_ask and ask_to_confirm(question, yes=False)):
        return restrictions
    return []


def _explain_doubt(count: int, recoveries: Sequence[Origin]) -> str:
    """Say why so many changes may include the mistake that a recovery has undone, or return an empty string.

    The old side's state doesn't say who has made a change, so one undone caller puts all of them in doubt.
    """
    if any(recovery.has_undone_callers for recovery in recoveries):
        return "the recovery has undone a caller's revocations on purpose, and these changes may include them"
    if count > UNREVIEWED_MAX and any(not recovery.is_failover for recovery in recoveries):
        return f"the restore may have undone these {count} changes on purpose"
    return ""


def _ask_separately(restrictions: list[Revocation]) -> list[Revocation]:
    """Ask about each change, or about all of a kind together if there are many of it."""
    by_kind = defaultdict[str, list[Revocation]](list)
    for restriction in restrictions:
        by_kind[restriction.kind].append(restriction)
    agreed = []
    for kind, of_kind in by_kind.items():
        if len(of_kind) > UNREVIEWED_MAX:
            if ask_to_confirm(f"Repeat {len(of_kind)} of the kind {kind}?", yes=False):
                agreed += of_kind
            continue
        for restriction in of_kind:
            if ask_to_confirm(f"Repeat that {restriction.text}?", yes=False):
                agreed.append(restriction)
    return agreed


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
