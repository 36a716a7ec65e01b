"""Finds all options that a list seems to need, so that a person is not told one after the other."""

from dataclasses import replace

from connectors.imports.errors import ColumnsNeeded, FileRefused
from connectors.imports.people.reading import Reading, headings_of, people_in
from connectors.imports.tables.code_pages import country_in
from connectors.imports.tables.source import SourceFile
from connectors.imports.tables.table import read_table


def proposed(file: SourceFile, reading: Reading, error: ColumnsNeeded) -> Reading:
    """The reading with the columns that `error` proposes, and with those that would be asked for then."""
    while error.columns.keys() - reading.columns.keys():
        country = reading.country or country_in(error.text.encode())
        reading = replace(reading, columns={**reading.columns, **error.columns}, country=country)
        try:
            next(people_in(read_table(file, headings_of(reading), reading.layout), reading), None)
        except ColumnsNeeded as further:
            error = further
        except FileRefused:
            break
    return reading
