"""Keeps machines that are not trusted with the console away from its origin.

Browsers separate pages only by origin. Without `console_url`, a machine that serves any page of `[web]` can have a
staff member's passkey sign for the console.
"""

from collections.abc import Collection

from cluster.state.core.context import Reads
from cluster.state.core.results import Code, Refused
from cluster.state.core.store import SINGLE
from cluster.state.settings.records import SETTINGS
from cluster.state.site.declarations import has_pages_without_console
from cluster.state.site.records import CONSOLE_URL, MACHINES, NEEDS


def url_of(reads: Reads) -> str | None:
    """The console's own origin, if it has one."""
    return reads.read(CONSOLE_URL, SINGLE)


def is_shared(reads: Reads) -> bool:
    """Whether the site has a console under the host name of the other pages."""
    return reads.read_packed(NEEDS, b"console") is not None and url_of(reads) is None


def check(reads: Reads, services: Collection[str], before: Collection[str] = ()) -> None:
    """Check the new services of a machine. FAILED_PRECONDITION: `console_shares_name`."""
    settings = reads.read(SETTINGS, SINGLE)
    assert settings is not None, "every state has settings"
    is_new = has_pages_without_console(services) and not has_pages_without_console(before)
    if is_new and is_shared(reads) and not settings.pages_without_console:
        raise Refused(Code.FAILED_PRECONDITION, "console_shares_name")


def check_machines(reads: Reads) -> None:
    """Check all machines, for a revision that may have added the console or removed its URL."""
    for key in reads.keys(MACHINES):
        if machine := reads.read(MACHINES, key):
            check(reads, machine.services)
