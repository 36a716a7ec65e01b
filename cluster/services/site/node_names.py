"""Reads which names the site file gives to all nodes' certificates."""

from cluster.services.errors import invalid
from cluster.services.site.file_facts import tables_in
from cluster.services.site.stored_file import site_file
from cluster.state.core.context import Reads
from cluster.state.members.trials import trial_of
from cluster.state.site import certificate_names
from cluster.state.site.permitted_option import WrongOption


def file_with_names(state: Reads) -> bytes:
    """The site file whose names apply, or nothing.

    A trial has the live site's CA and a later incarnation. A client that took it for the live site would ignore the
    real nodes from then on, so it gets none of their names.
    """
    return site_file(state) if trial_of(state) is None else b""


def check(file: bytes) -> None:
    """Raises CallError if a new site file has a name that no certificate should have."""
    try:
        certificate_names.names_in(tables_in(file))
    except WrongOption:
        most = certificate_names.NAMES_MAX
        place = certificate_names.PLACE
        raise invalid("file", f"must list at most {most} DNS names and IP addresses of hosts in {place}") from None


def site_names_in(file: bytes) -> tuple[str, ...]:
    """Parses the file, which may take a while."""
    try:
        return certificate_names.names_in(tables_in(file))
    except WrongOption:
        return ()  # Stored by 0.5.0: such a file gave no names
