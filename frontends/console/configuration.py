"""Shows parts of the site file to read. The file has only the names of secrets, never their values."""

from typing import Any, NamedTuple

from frontends.console.applications import site_of
from frontends.console.pages import Staff
from frontends.site import texts
from frontends.site.services import directories_in


class Configured(NamedTuple):
    """One table of the site file: its options as they are written, and as text."""

    options: dict[str, Any]
    text: str


async def read_mail_configuration(staff: Staff) -> Configured | None:
    """None if there is no such table, or if the staff member may not read the site file."""
    options = (await site_of(staff))[1].get("mail") if staff.reads_all else None
    return Configured(options, texts.dump_toml({"mail": options})) if options else None


async def read_directory_configuration(staff: Staff, lease: str) -> Configured | None:
    """As `read_mail_configuration`, for the directory whose connector has this lease."""
    tables = (await site_of(staff))[1] if staff.reads_all else {}
    for program, options in directories_in(tables).items():
        if options.get("lease", program) == lease:
            name = program.partition("-")[2]
            return Configured(
                options, texts.dump_toml({"directories": {name: options}} if name else {program: options})
            )
    return None
