"""The commands that this program knows. Importing the features registers their tables and handlers.

To add a command:

1. Write its class in the feature's `commands` module, with an unused `KIND` from 128 on, its `ACCESS`, and as
   `SINCE` the number that `core.commands.VERSION` has today. That version is open until the next release.
   `ACCESS` has its `Effect` on users, and `ANSWER` the type of the value that it returns (`core.answers`).
2. Write its handler in that feature, with the decorator `@handles(TheCommand)`.

During an upgrade some nodes know only an earlier version. Services refuse the new command until every node has reported
that it knows the command's version (`members.versions`), so no older node ever meets it. `tests/support/versions.py`
adds a command in this way, and tests run it in clusters of both versions.

What a release has written must keep its meaning, since nodes of two releases apply one log side by side:

- A released command never gets another field or another meaning. Add a new command instead.
- A record may get a field at its end, with a default. Raise `later_fields` of its table. Only commands of the new
  version may give the field another value.
- A new setting is declared in `settings.declarations`. Its default is what earlier releases did, since their logs
  replay with it. If another value is safer, declare it as `initial` for new clusters, and set it in `migrations`
  for all others. Add a setting only if some sites have a good reason for each of its values.
- A new field of a user is declared in `users.fields`.
- A new role has its version in `members.versions.ROLES_SINCE`.
- A new table is written by commands of the new version only.
- A rule may change from a command version on: name it in `core.features`. The version rises by a command that older
  nodes cannot apply, so no older node ever follows a log with the new rule.
"""

from importlib import import_module
from pkgutil import iter_modules
from typing import Final

from cluster.state.core import codec
from cluster.state.core.command_registry import COMMAND_HANDLERS, CommandRegistry
from cluster.state.core.commands import VERSION

FEATURES: Final = (
    "api_keys",
    "app",
    "break_in",
    "browsers",
    "challenges",
    "clients",
    "disconnects",
    "first_factor",
    "mail",
    "members",
    "rules",
    "sessions",
    "settings",
    "sign_in",
    "site",
    "staff",
    "tokens",
    "users",
)
_QUERIES: Final = frozenset({"reads", "problems"})  # these modules need the finished State, and have no handlers


def _build_registry() -> CommandRegistry:
    for feature in (import_module(f"cluster.state.{name}") for name in FEATURES):
        for module in iter_modules(feature.__path__):
            if module.name not in _QUERIES:
                import_module(f"{feature.__name__}.{module.name}")
    return CommandRegistry(VERSION, (COMMAND_HANDLERS[kind] for kind in sorted(COMMAND_HANDLERS)))


CURRENT: Final = _build_registry()
_COSTS: Final = {kind: row.command.COST for kind, row in CURRENT.rows.items()}


def command_cost(packed: bytes) -> int:
    """The `Command.COST` of a packed command."""
    return _COSTS.get(codec.kind_of(packed), 1)
