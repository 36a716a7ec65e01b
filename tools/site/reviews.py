"""Prints a dry run: who gains and who loses at each application, and the warnings."""

from itertools import groupby
from typing import TYPE_CHECKING, Any, Final

from tools.output import Output, indented

if TYPE_CHECKING:
    from watchword.v1.rules_pb2 import AccessChange, ReplaceRulesResponse, RuleWarning

# By the kind of change: what happens to users who gain, and to those who lose.
_EFFECTS: Final = {
    "access": ("gain access", "lose access"),
    "method": ("get a usable method", "be left without a usable method"),
    "exemption": ("no longer need a second factor", "now need a second factor"),
    "enroll": ("be able to enroll with a password alone", "no longer be able to enroll with a password alone"),
    "remember": ("be able to have a browser remembered", "no longer have a browser remembered"),
    "remember_longer": ("be able to have a browser remembered for longer", ""),
    "weaker_methods": ("be able to use weaker methods", ""),
}
_NO_CHANGE: Final = "No user gains or loses access, an exemption or a last method, or may use weaker methods."
_WARNING_FIELDS: Final = ("kind", "rule", "subject", "users", "from_ms", "text")
_CHANGE_FIELDS: Final = ("application", "kind", "gain", "users", "from_ms", "partial", "unconfirmed")


def show(checked: "ReplaceRulesResponse", output: Output) -> None:
    """Print the text for people. A node of an earlier release compares nothing, so its totals are shown instead."""
    if output.as_json:
        return
    is_compared = checked.HasField("review")
    if is_compared:
        output.answer({}, "", *(lines_of(checked) or [_NO_CHANGE]), "")
    for each in checked.warnings:
        if each.kind != "no_usable_method" or not is_compared:
            output.note(f"warning: {each.text}")


def gains(checked: "ReplaceRulesResponse") -> bool:
    """Whether anybody gains anything. That can't be ruled out if nothing was compared."""
    found = checked.review
    return not checked.HasField("review") or found.has_gains or any(each.gain for each in found.changes)


def risks(checked: "ReplaceRulesResponse") -> list[str]:
    """Why the change needs a confirmation. Each reason continues the words "this change"."""
    gain = "lets users in more easily" if checked.HasField("review") else "may let users in more easily"
    return [gain] * gains(checked) + ["removes applications"] * bool(checked.review.removed_applications)


def lines_of(checked: "ReplaceRulesResponse") -> list[str]:
    """Who gains and who loses, without the warnings. It is empty if nothing changes."""
    removed = ", ".join(checked.review.removed_applications)
    lines = [f"These applications will be removed: {removed}"] if removed else []
    for (key, name), changes in groupby(checked.review.changes, lambda each: (each.application, each.display_name)):
        lines.append(f"{name} ({key}):" if name != key else f"{key or 'Other applications'}:")
        lines += (line for each in changes for line in indented(_sentence(each)))
    return lines + [f"Further changes: {checked.review.omitted:,}"] * bool(checked.review.omitted)


def _sentence(change: "AccessChange") -> str:
    from cluster.services.rules.rule_file import last_day

    words = [
        "up to" * change.unconfirmed,
        "1 user will" if change.users == 1 else f"{change.users:,} users will",
        _EFFECTS.get(change.kind, (f"gain {change.kind}", f"lose {change.kind}"))[not change.gain],
        f"({', '.join(change.methods)})" if change.methods else "",
        "from some networks or at some times" * change.partial,
        f"after {last_day(change.from_ms)}" if change.from_ms else "",
    ]
    examples = ", ".join(change.examples) + ", …" * (change.users > len(change.examples))
    return " ".join(filter(None, words)) + (f": {examples}" if change.examples else "")


def changes_document(checked: "ReplaceRulesResponse") -> list[dict[str, Any]]:
    return [
        {name: getattr(each, name) for name in _CHANGE_FIELDS}
        | {"application": each.application or None, "from_ms": each.from_ms or None, "examples": list(each.examples)}
        | {"methods": list(each.methods)}
        for each in checked.review.changes
    ]


def warning_document(warning: "RuleWarning") -> dict[str, Any]:
    return {name: getattr(warning, name) or None for name in _WARNING_FIELDS}
