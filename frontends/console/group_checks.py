"""Keeps a form from storing a group that exists nowhere, or a name that several groups have."""

from collections.abc import Iterable
from typing import Final

from frontends.console.pages import Staff
from frontends.web.languages import said, translated
from watchword import errors
from watchword.v1.groups_pb2 import GROUP_STATE_AMBIGUOUS, GROUP_STATE_GONE

MISSING: Final = said(
    "There is no group “%(group)s”. Choose one from the list. A new directory group appears after the next"
    " synchronization."
)
GONE: Final = said("The group “%(group)s” was deleted from the directory. Choose another one.")
AMBIGUOUS: Final = said("Several groups are named “%(group)s”. Choose one of these: %(spellings)s")


async def unusable(staff: Staff, groups: Iterable[str], *, in_rules: bool = False) -> str:
    """What is wrong with the first group that can't be used, in the user's language. Empty if all can."""
    try:
        found = await staff.client.check_groups(listed, in_rules=in_rules) if (listed := list(groups)) else []
    except errors.InvalidArgument:
        return ""  # the change is refused too, with the reason
    if not found:
        return ""
    text = {GROUP_STATE_AMBIGUOUS: AMBIGUOUS, GROUP_STATE_GONE: GONE}.get(found[0].state, MISSING)
    return translated(text) % {"group": found[0].group, "spellings": "; ".join(found[0].spellings)}
