"""Prints a dry run: who gains and who loses at each application, and the warnings."""

import asyncio
import os
from itertools import groupby
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from tools.output import Output, indent_sentence
from watchword.errors import InvalidArgument

if TYPE_CHECKING:
    from watchword.client import Client
    from watchword.rule_calls import ProposedChange
    from watchword.v1.rules_pb2 import AccessChange, ReplaceRulesResponse, RuleWarning

AffectedOption = Annotated[
    Path | None, typer.Option(metavar="FILE", help="Write all affected users to a new CSV file.", show_default=False)
]
READING_S: Final = 60.0  # how long a review waits for a directory group that is being read

# By the kind of change: what happens to users who gain, and to those who lose.
_EFFECTS: Final = {
    "access": ("gain access", "lose access"),
    "method": ("be able to sign in with a method that was not accepted before", "be left without a usable method"),
    "exemption": ("no longer need a second factor", "now need a second factor"),
    "enroll": ("be able to enroll with a password alone", "no longer be able to enroll with a password alone"),
    "remember": ("be able to have a browser remembered", "no longer have a browser remembered"),
    "remember_longer": ("be able to have a browser remembered for longer", ""),
    "weaker_methods": ("be able to use weaker methods", ""),
    "connection": ("", "be disconnected, if still connected"),
}
_NO_CHANGE: Final = "No user gains or loses access, an exemption or a last method, or may use weaker methods."
_WARNING_FIELDS: Final = ("kind", "rule", "subject", "users", "from_ms", "text")
_CHANGE_FIELDS: Final = ("application", "kind", "gain", "users", "from_ms", "partial", "unconfirmed", "while_waiting")


async def review_change(client: Client, change: ProposedChange, affected: Path | None = None) -> ReplaceRulesResponse:
    """The dry run of a change, after its new directory groups have been read. `affected`: see AffectedOption."""
    found = await client.review_change(change, reading_s=READING_S)
    if affected is not None:
        await _write_lists(client, change, affected)
    return found


async def _write_lists(client: Client, change: ProposedChange, path: Path) -> None:
    from watchword.affected_users import csv_of

    try:
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
        try:
            with os.fdopen(descriptor, "wb") as file:
                async for part in csv_of(client.list_affected(change)):
                    await asyncio.to_thread(file.write, part)
        except BaseException:
            await asyncio.to_thread(path.unlink)  # a partial file would look complete
            raise
    except OSError as error:
        advice = "name a new file with --affected"
        raise InvalidArgument(f"{path} can't be written ({error.strerror})", field="affected", advice=advice) from error


def show(checked: ReplaceRulesResponse, output: Output) -> None:
    """Print the text for people."""
    if output.as_json:
        return
    output.answer({}, "", *(lines_of(checked) or [_NO_CHANGE]), "")
    for warning in checked.warnings:
        if warning.kind != "no_usable_method":
            output.note(f"warning: {warning.text}")


def gains(checked: ReplaceRulesResponse) -> bool:
    """Whether anybody gains anything. That can't be ruled out if nothing was compared."""
    from watchword.rule_calls import has_gains

    return has_gains(checked)


def risks(checked: ReplaceRulesResponse) -> list[str]:
    """Why the change needs a confirmation. Each reason continues the words "this change"."""
    gain = "lets users in more easily" if checked.HasField("review") else "may let users in more easily"
    losses = ["removes applications"] * bool(checked.review.removed_applications)
    if rejects_front_ends(checked):
        losses.append("rejects front ends")
    return [gain] * gains(checked) + losses + ["disconnects users"] * disconnects(checked)


def rejects_front_ends(checked: ReplaceRulesResponse) -> bool:
    return any(each.kind == "front_ends_rejected" for each in checked.warnings)


def disconnects(checked: ReplaceRulesResponse) -> bool:
    return any(each.kind == "connection" for each in checked.review.changes)


async def approve_disconnects(
    client: Client, checked: ReplaceRulesResponse | None, revision: int, output: Output, *, is_confirmed: bool
) -> None:
    """Call this when the reviewed change has become `revision`. Its confirmation approves the disconnects."""
    if checked is None or not disconnects(checked) or not (limit := (await client.get_settings()).disconnects_max):
        return
    if is_confirmed:
        await client.approve_revision(revision)
    elif any(each.kind == "connection" and each.users > limit for each in checked.review.changes):
        output.note("warning: without --yes, so many disconnects wait for an approval: see `watchword status`")


def lines_of(checked: ReplaceRulesResponse) -> list[str]:
    """Who gains and who loses, without the warnings. It is empty if nothing changes."""
    removed = ", ".join(checked.review.removed_applications)
    lines = [f"These applications will be removed: {removed}"] if removed else []
    for (key, name), changes in groupby(checked.review.changes, lambda each: (each.application, each.display_name)):
        lines.append(f"{name} ({key}):" if name != key else f"{key or 'Other applications'}:")
        lines += (line for each in changes for line in indent_sentence(_sentence(each)))
    return lines + [f"Further changes: {checked.review.omitted:,}"] * bool(checked.review.omitted)


def _sentence(change: AccessChange) -> str:
    from cluster.services.rules.rule_file import last_day

    when = [
        f"after {last_day(change.from_ms)}" if change.from_ms else "",
        "until the whole change is in effect" * change.while_waiting,
    ]
    if change.option:
        return " ".join(filter(None, [f"the option {change.option} will let more sign-ins through", *when]))
    words = [
        "up to" * change.unconfirmed,
        "1 user will" if change.users == 1 else f"{change.users:,} users will",
        _EFFECTS.get(change.kind, (f"gain {change.kind}", f"lose {change.kind}"))[not change.gain],
        f"({', '.join(change.methods)})" if change.methods else "",
        "from some networks or at some times" * change.partial,
        *when,
    ]
    examples = ", ".join(change.examples) + ", …" * (change.users > len(change.examples))
    return " ".join(filter(None, words)) + (f": {examples}" if change.examples else "")


def changes_document(checked: ReplaceRulesResponse) -> list[dict[str, Any]]:
    return [
        {name: getattr(each, name) for name in _CHANGE_FIELDS}
        | {"application": each.application or None, "from_ms": each.from_ms or None, "examples": list(each.examples)}
        | {"methods": list(each.methods), "option": each.option or None}
        for each in checked.review.changes
    ]


def warning_document(warning: RuleWarning) -> dict[str, Any]:
    return {name: getattr(warning, name) or None for name in _WARNING_FIELDS}
