"""Rules name an application by its ID, and sign-ins are recorded under its display name. Pages show the latter."""

import re
import unicodedata

from frontends.console.pages import Staff
from watchword import errors


async def names_of(staff: Staff) -> dict[str, str]:
    """The display name of each application of the site, by its ID. With older nodes, pages show the IDs."""
    try:
        return await staff.client.list_applications()
    except errors.FailedPrecondition as error:
        if error.reason != "CLUSTER_VERSION":
            raise
        return {}


def id_for(display_name: str) -> str:
    """Propose an ID, such as `buro-vpn` for "Büro VPN". It is empty if the name has no Latin letter or digit."""
    letters = (
        each for each in unicodedata.normalize("NFKD", display_name.casefold()) if not unicodedata.combining(each)
    )
    return "-".join(re.findall("[a-z0-9._]+", "".join(letters))).lstrip("._-")[:64]
