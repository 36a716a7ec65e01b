"""Cleans up display names from directories, files and forms."""

from cluster.state.users.fields import DISPLAY_NAME_BYTES_MAX
from watchword.names import is_visible


def display_name(text: str, bytes_max: int = DISPLAY_NAME_BYTES_MAX) -> str:
    """Return the name on one line, without invisible characters, and shortened to the cluster's limit.

    A display name decides nothing, so an unusual one must not keep a user from being added.
    """
    visible = "".join(each for each in text if each.isspace() or is_visible(each))
    return " ".join(visible.split()).encode()[:bytes_max].decode(errors="ignore").rstrip()
