"""Finds the user whom somebody means in a search of the audit trail."""

from collections.abc import Sequence
from typing import Final, NamedTuple
from unicodedata import normalize

from watchword.names import stored_name
from watchword.staff_calls import StaffCalls
from watchword.v1 import console_pb2 as console

EXAMINED_MAX: Final = 200


class Meant(NamedTuple):
    """`user_id` is empty unless the text names one present or deleted user. Then `candidates` may be meant instead.

    `is_ambiguous`: the text is the display name or the email address of all of them, and not only a part of it.
    """

    user_id: str = ""
    candidates: Sequence[console.FoundPerson] = ()
    is_ambiguous: bool = False


def _fold_text(text: str) -> str:
    return " ".join(normalize("NFC", text).casefold().split())


def is_called(text: str, user_id: str, display_name: str, mail: str) -> bool:
    """Whether the text is a user's whole display name or email address, or the user name without its domain."""
    return _fold_text(text) in map(_fold_text, (display_name, mail, user_id.partition("@")[0]))


async def user_meant(client: StaffCalls, text: str) -> Meant:
    """Resolve a user name, or else a whole display name or email address, or a user name without its domain.

    A part of a name never selects a user, since the answer would look like that for the user who was meant. Only the
    user name of a deleted user is kept. Raises InvalidArgument if the text is too long or has control characters.
    """
    known = await client.explain_person(text)
    if known.HasField("user") or any(each.kind == console.HINDRANCE_KIND_DELETED for each in known.hindrances):
        return Meant(stored_name(text))
    search = await client.find_people(console.FindPeopleRequest(text=text, page_size=EXAMINED_MAX))
    exact = [each for each in search.people if is_called(text, each.user_id, each.display_name, each.mail)]
    if len(exact) == 1 and not search.next_page_token:
        return Meant(exact[0].user_id, exact)
    return Meant("", exact or search.people, is_ambiguous=len(exact) > 1)
