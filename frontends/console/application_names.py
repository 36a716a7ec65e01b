"""Rules name an application by its ID, and sign-ins are recorded under its display name. Pages show the latter."""

import re
import unicodedata
from collections import Counter
from collections.abc import Iterable, Mapping

from frontends.console.pages import Staff


async def names_of(staff: Staff) -> dict[str, str]:
    """The display name of each application of the site, by its ID."""
    return await staff.client.list_applications()


async def labels_of(staff: Staff, listed: Iterable[str] = ()) -> dict[str, str]:
    """The text that stands for each ID in rules and their forms: the display name, if it can mean nothing else.

    `listed` are the applications that a rule names. Outside of the site, a program may have any name.
    """
    names = {"portal": "portal", "console": "console"} | await names_of(staff)
    every = {each.lower(): each for each in listed} | names
    uses = Counter(text for key, name in every.items() for text in {key.casefold(), name.strip().casefold()})
    return {key: name if uses[name.casefold()] == 1 and name.isprintable() else key for key, name in names.items()}


def id_of(text: str, labels: Mapping[str, str]) -> str:
    """The ID for which a label stands. Any other text stays as it is."""
    return next((key for key, label in labels.items() if label.casefold() == text.casefold()), text)


def id_for(display_name: str) -> str:
    """Propose an ID, such as `buro-vpn` for "Büro VPN". It is empty if the name has no Latin letter or digit."""
    letters = (
        each for each in unicodedata.normalize("NFKD", display_name.casefold()) if not unicodedata.combining(each)
    )
    return "-".join(re.findall("[a-z0-9._]+", "".join(letters))).lstrip("._-")[:64]
