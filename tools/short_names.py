"""Lets commands take `bob` for `bob@corp.example`.

A script must not change another user than the one it names. So a command that changes something takes a short name only
at a terminal, after a confirmation that --yes does not replace.
"""

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Final, Literal

from tools.output import Output
from tools.prompt import STANDARD_INPUT, ask_to_confirm, is_interactive
from tools.words import bare_name
from watchword.errors import NotFound, WatchwordError

if TYPE_CHECKING:
    from watchword.client import Client

ShortNames = Literal["accept", "confirm", "never"]
LOOKUP_S: Final = 3.0  # some commands work without a quorum, and should not wait long for one
NOT_LOOKED_UP: Final = "warning: short names could not be looked up, so this answer is only for the exact name"


def complete_names(
    names: Sequence[str], use: ShortNames, connect: Callable[..., Client], output: Output
) -> list[str] | None:
    """Replace each short name with its user's full name. None if the cluster can't tell. Raises NotFound."""
    short = [each for each in dict.fromkeys(names) if each not in ("", STANDARD_INPUT) and bare_name(each) == each]
    if not short or use == "never" or (use == "confirm" and not is_interactive()):
        return list(names)
    import asyncio

    async def look_up() -> list[Sequence[str]]:
        async with connect(timeout_s=LOOKUP_S) as client:
            return [await client.find_full_names(each) for each in short]

    try:
        found = asyncio.run(look_up())
    except WatchwordError:
        return None
    full = {name: _choose_user(name, users, use, output) for name, users in zip(short, found, strict=True) if users}
    return [full.get(each, each) for each in names]


def _choose_user(name: str, users: Sequence[str], use: ShortNames, output: Output) -> str:
    if len(users) > 1:
        raise NotFound(
            f"several users have the short name {name}",
            advice="find the full name with `watchword user list --search`",
            reason="NO_SUCH_USER",
        )
    if use == "accept":
        output.note(f"{name} is short for {users[0]}")
    elif not ask_to_confirm(f"Do you mean {users[0]}?", False):
        raise NotFound(
            f"there is no user {name}, and nothing was changed", advice="enter the full name", reason="NO_SUCH_USER"
        )
    return users[0]
