"""Removes the recipients of data from a site file that an intruder may have changed. It is pure."""

from contextlib import suppress

from cluster.state.site.declarations import CONFIRMED, confirmable_tables
from frontends.site import reading, texts


def clean_site_file(file: bytes) -> bytes:
    """A site file without backup recipients, whose off-site storage and syslog server are unconfirmed."""
    try:
        before = reading.parse_site_file(file)
        tables = reading.parse_site_file(file)
    except reading.SiteError:
        return file  # no machine runs it, and `site revert` refuses it
    if isinstance(backups := tables.get("backups"), dict):
        backups.pop("recipients", None)
    for _, _, table in confirmable_tables(tables):
        table[CONFIRMED] = False
    if tables == before:
        return file
    with suppress(reading.SiteError, UnicodeDecodeError):  # only the text of a valid file keeps its comments
        reading.tables_in(file)
        return texts.with_tables(file.decode(), tables).encode()
    return texts.dump_toml(tables).encode()
