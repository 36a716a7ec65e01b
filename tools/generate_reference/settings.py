"""docs/settings.md: every setting with its default, its range, and its meaning."""

from typing import Final

from cluster.state.genesis import FIRST_SETTINGS
from cluster.state.settings.declarations import OFFERED, SETTINGS_RANGES, SETTINGS_TEXTS, Group, Needs, word_for
from tools.times import duration

INTRODUCTION: Final = """# Settings

Settings are common to all nodes. An operator changes them, and no restart is needed:

```
watchword settings show
watchword settings set lockout_failures 10 lockout_duration_ms 15m
watchword settings set issuer="Example Ltd"
```

Several settings are changed together, or not at all if one value is out of its range. The audit trail records each
change. The options of a single node, such as its addresses and files, are in its [configuration](configuration.md).

A setting whose name ends in `_ms` is a duration: `15m`, `1h`, or a number of milliseconds. Rules for PINs apply to new
PINs; only `pin_max_age_ms` applies to existing ones.

The column *console* says what an operator needs to change a setting there: any session, or
[a recent passkey](console.md#changes-that-need-a-passkey). The command line can change all settings.

This page is generated from `cluster/state/settings/declarations.py`.

| setting | default | range | console | meaning |
|---|---|---|---|---|
"""
_IN_CONSOLE: Final = {Needs.SESSION: "any session", Needs.PASSKEY: "passkey", Needs.CERTIFICATE: "read-only"}


def settings_reference() -> str:
    return INTRODUCTION + "".join(
        f"| `{name}` | {' | '.join(_default_and_range(name))} | {_IN_CONSOLE[each.needs]} | {each.meaning} |\n"
        for group in Group
        for name, each in OFFERED.items()
        if each.group is group
    )


def _default_and_range(name: str) -> tuple[str, str]:
    default = getattr(FIRST_SETTINGS, name)
    if name in SETTINGS_TEXTS:
        form = SETTINGS_TEXTS[name]
        return default or "none", f"{form.what}: up to {form.bytes_max:,} bytes"
    least, most = SETTINGS_RANGES[name]
    if name == "oath_pin":
        return "off", "off, required"
    if name == "call_expects":
        return word_for(name, default), "hash, digit, number"
    if (least, most) == (0, 1):
        return "on" if default else "off", "on, off"
    if name.endswith("_ms"):
        return f"{default:,} ({duration(default)})", f"{duration(least)} to {duration(most)}"
    return f"{default:,}", f"{least:,} to {most:,}"
