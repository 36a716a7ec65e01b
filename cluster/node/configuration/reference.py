"""docs/configuration.md, made from the definitions in `cluster.node.configuration.options`."""

import re
import typing
from typing import Any

import msgspec

from cluster.node.configuration.options import NodeConfiguration
from cluster.node.configuration.watch import FOLLOWED

INTRODUCTION = """# Node configuration: watchword.toml

Each node has one TOML file, which `watchword serve --config FILE` reads. `watchword config check FILE` checks it.
A node does not start with an unknown, missing or wrong option; the error names the option and what to change.
Members, roles and [settings](settings.md) such as the lockout are cluster-wide and are not in this file.

A running node notices a changed file. It applies changes of FOLLOWED at once. Other changes
apply after a restart; until then `watchword status` lists them. A file with an error changes nothing.

The smallest file:

```toml
name = "node-1"
client_address = "192.0.2.1:7400"
peer_address = "192.0.2.1:7401"
kek = "file:/etc/watchword/kek.key"
```

[Troubleshooting](troubleshooting.md#a-node-does-not-start-or-has-stopped) explains the exit codes of `watchword serve`.

This page is generated from `cluster/node/configuration/options.py`.
"""


def reference() -> str:
    """The page, as Markdown."""
    introduction = INTRODUCTION.replace("FOLLOWED", ", ".join(f"`{name}`" for name in sorted(FOLLOWED)))
    parts = [introduction, _section("Top of the file", NodeConfiguration)]
    parts += [
        _section(f"[{field.name}]", field.type)
        for field in msgspec.structs.fields(NodeConfiguration)
        if _is_table(field.type)
    ]
    return re.sub(r"docs/([a-z-]+\.md)", r"[\1](\1)", "\n".join(parts))


def _is_table(option: Any) -> bool:
    return isinstance(option, type) and issubclass(option, msgspec.Struct)


def _section(title: str, struct: type[msgspec.Struct]) -> str:
    about = (struct.__doc__ or "").strip().split("] ", 1)[-1]
    hints = typing.get_type_hints(struct, include_extras=True)
    rows = [_row(field, hints[field.name]) for field in msgspec.structs.fields(struct) if not _is_table(field.type)]
    return "\n".join(
        [f"## {title}", "", about, "", "| option | type | default | meaning |", "|---|---|---|---|", *rows, ""]
    )


def _row(field: msgspec.structs.FieldInfo, hint: Any) -> str:
    bare, meta = typing.get_args(hint)
    if typing.get_origin(bare) is typing.Literal:
        kind = " or ".join(f'`"{choice}"`' for choice in typing.get_args(bare))
    elif bare is int:
        kind = f"integer, {meta.ge:,} to {meta.le:,}"
    elif typing.get_origin(bare) is tuple:
        kind = "list of strings"
    else:
        kind = "string"
    default = "required" if field.required else f"`{msgspec.json.encode(field.default).decode()}`"
    return f"| `{field.name}` | {kind} | {default} | {meta.description} |"
