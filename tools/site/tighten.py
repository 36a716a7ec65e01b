"""`watchword tighten`: gives an upgraded cluster the safe settings of a new one.

Every setting that is declared with a `risk` appears here. `tighten_previews` finds whom its change affects.
"""

from collections.abc import Sequence
from textwrap import wrap
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from tools.output import ExitCode, Output
from tools.prompt import ask_to_confirm
from tools.session import Session, command
from watchword.errors import InvalidArgument

if TYPE_CHECKING:
    from watchword.client import Client

NAMES_SHOWN_MAX: Final = 20
WIDTH: Final = 80


def register(app: typer.Typer) -> None:
    command(app, "tighten")(tighten)


async def tighten(
    session: Session,
    names: Annotated[
        list[str] | None, typer.Argument(metavar="[SETTING]...", help="Only these settings.", show_default=False)
    ] = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only show the settings and whom they affect.")] = False,
    yes: Annotated[bool, typer.Option("--yes", help="Don't ask for confirmation.")] = False,
) -> ExitCode:
    """Finish an upgrade: replace unsafe settings.

    An upgraded cluster keeps its behavior, so that no user is locked out. This command lists each setting that has a
    safer value, shows whom the change affects, and asks before making it. `settings set` undoes a change.

    Exit codes: 1 if one of these settings stays unsafe, except with --dry-run.

    With --json: {"settings": [{"name", "risk", "value", "affects", "affected": [{"text", "names", "prevents"}],
    "changed"}], "waiting"}; "waiting" has the settings that need a higher cluster version

    For example: watchword tighten --dry-run
    """
    from cluster.state.settings.declarations import DECLARATIONS

    output = session.output
    risky = [name for name, each in DECLARATIONS.items() if each.risk]
    if unknown := [name for name in names or () if name not in risky]:
        advice = "`watchword tighten --dry-run` lists the unsafe settings"
        raise InvalidArgument(f"{unknown[0]} is not a setting with a safer value", advice=advice)
    wanted = {name: DECLARATIONS[name] for name in names or risky}
    async with session.client() as client:
        settings = await client.get_settings()
        version = (await client.get_status()).command_version
        waiting = [name for name, each in wanted.items() if each.since > version]
        unsafe = [
            name for name, each in wanted.items() if name not in waiting and getattr(settings, name) == each.default
        ]
        done = [await _offer(client, output, name, dry_run=dry_run, yes=yes) for name in unsafe]
    left = [each["name"] for each in done if not each["changed"]]
    lines = [f"Still unsafe: {', '.join(left)}."] if left else []
    if waiting:
        lines.append(f"Not available yet: {', '.join(waiting)}.")
        lines.append("Upgrade all nodes, turn off version_rise_held, and run this command again.")
    safe = "These settings are safe." if names else "All settings are safe."
    output.answer(
        {"settings": done, "waiting": waiting}, *(part for each in lines or [safe] for part in wrap(each, WIDTH))
    )
    return ExitCode.REJECTED if (left or waiting) and not dry_run else ExitCode.OK


async def _offer(client: "Client", output: Output, name: str, *, dry_run: bool, yes: bool) -> dict[str, Any]:
    """Show one change, and make it if it is confirmed."""
    from cluster.state.settings.declarations import DECLARATIONS, SWITCH
    from tools.cluster.settings import as_text, parse_changes
    from tools.site.tighten_previews import PREVIEWS

    def show(*lines: str) -> None:
        if not output.as_json:
            output.answer({}, *lines)

    declared = DECLARATIONS[name]
    value = bool(declared.initial) if declared.allowed == SWITCH else declared.initial
    affected = await PREVIEWS[name](client, output)
    show(name, *_wrap(f"Risk: {declared.risk}."), *_wrap(f"After the change: {declared.affects}"))
    for effect in affected:
        show(*_wrap(effect.text), *_wrap(_join_first_names(effect.names), "    "))
    if not affected:
        show("  Nothing is affected at present.")
    is_possible = not dry_run and not any(each.prevents for each in affected)
    if is_changed := is_possible and ask_to_confirm(f"Set {name} to {as_text(value)}?", yes):
        await client.set_settings(parse_changes([name, as_text(value)]))
        show(f"  {name} is now {as_text(value)}.")
    show("")
    document = {"name": name, "risk": declared.risk, "value": value, "affects": declared.affects}
    return document | {"affected": [each._asdict() for each in affected], "changed": is_changed}


def _wrap(text: str, indent: str = "  ") -> list[str]:
    return [indent + each for each in wrap(text, WIDTH - len(indent), break_on_hyphens=False, break_long_words=False)]


def _join_first_names(names: Sequence[str]) -> str:
    more = len(names) - NAMES_SHOWN_MAX
    return ", ".join(names[:NAMES_SHOWN_MAX]) + (f", and {more:,} more (--json lists all)" if more > 0 else "")
