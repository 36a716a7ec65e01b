"""Reads and checks the configuration of the drop folder's connector, with the secrets in other files."""

from dataclasses import dataclass
from pathlib import Path

import msgspec

from connectors.configuration import load_options, read_secret
from connectors.countries import country_code
from connectors.errors import ConfigurationError
from connectors.imports.options import Options
from connectors.imports.people.columns import ALL_COLUMNS
from connectors.imports.people.decisions import WITH_WORDS, Decisions, word_of
from connectors.imports.people.reading import Reading
from connectors.imports.tables.encodings import named_encoding
from connectors.imports.tables.table import Layout
from connectors.imports.tokens.columns import COLUMNS as TOKEN_COLUMNS
from connectors.imports.tokens.files import Opening
from connectors.imports.tokens.found import Given

MANUAL = "docs/import.md"


@dataclass(frozen=True, slots=True)
class Configuration:
    options: Options
    profile: Path
    folder: Path
    reading: Reading
    opening: Opening
    users: Path | None  # a file that assigns tokens to users; it may change at any time


def load_configuration(path: Path) -> Configuration:
    """Raises ConfigurationError."""
    options = load_options(path, Options, MANUAL)
    base = path.absolute().parent
    headers = options.columns
    try:
        _check(options)
        return Configuration(
            options,
            base / options.profile,
            base / options.folder,
            Reading(
                {name: header for name, header in headers.items() if name in ALL_COLUMNS},
                options.ignore_columns,
                country_code(options.country),
                options.welcome,
                Layout(options.separator, options.header_line, options.sheet),
                decisions=Decisions(
                    {
                        name: {word_of(word): meant for word, meant in words.items()}
                        for name, words in options.values.items()
                    }
                ),
            ),
            Opening(
                {name: header for name, header in headers.items() if name in TOKEN_COLUMNS},
                _key(options.key, base) if options.key else None,
                read_secret(options.password, base, "password") if options.password else "",
                options.ignore_columns,
                Layout(options.separator, options.header_line, options.sheet),
                Given(**{name: str(value) for name, value in msgspec.structs.asdict(options.tokens).items()}),
                ignore_remarks=options.ignore_remarks,
            ),
            base / options.users if options.users else None,
        )
    except ConfigurationError as error:
        error.message = f"{path}: {error.message}"
        raise


def _key(spec: str, base: Path) -> bytes:
    try:
        return bytes.fromhex(read_secret(spec, base, "key"))
    except ValueError:
        raise ConfigurationError(
            "key: the file has more than hexadecimal digits", advice="write only the key to it"
        ) from None


def _check(options: Options) -> None:
    if options.encoding and named_encoding(options.encoding) is None:
        raise ConfigurationError(
            f"encoding: there is no encoding {options.encoding}", advice='write "cp1252", for example'
        )
    if options.country and not country_code(options.country):
        raise ConfigurationError(f"country: there is no country {options.country}", advice='write "DE", for example')
    unknown = options.columns.keys() - {*ALL_COLUMNS, *TOKEN_COLUMNS}
    if unknown:
        raise ConfigurationError(
            f"columns.{min(unknown)}: there is no such column", advice=f"{MANUAL} lists all columns"
        )
    if unknown := options.values.keys() - {*WITH_WORDS}:
        raise ConfigurationError(
            f"values.{min(unknown)}: this column has no words", advice=f"write one of {', '.join(WITH_WORDS)}"
        )
