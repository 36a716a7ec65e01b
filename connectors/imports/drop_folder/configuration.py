"""Reads and checks the import folder's configuration. docs/import.md lists its options."""

from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Literal

import msgspec
from msgspec import Meta, Struct, field

from connectors.configuration import ConnectorOptions, LeaseName, Secret, load_options, read_secret
from connectors.countries import country_code
from connectors.errors import ConfigurationError
from connectors.imports.tables.table import Layout
from connectors.imports.tokens.mapping import COLUMNS as TOKEN_COLUMNS
from connectors.imports.tokens.model import NO_KEY, TokenDefaults, TokenMapping, key_of
from connectors.imports.users.decisions import WITH_WORDS, Decisions, word_of
from connectors.imports.users.mapping import COLUMNS as USER_COLUMNS
from connectors.imports.users.mapping import UserMapping
from watchword.text_files import named_encoding

MANUAL = "docs/import.md"


class TokenOptions(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The values for tokens whose file does not state them, like the options of `watchword token import`."""

    type: Literal["", "totp", "hotp"] = ""
    interval: Literal[""] | Annotated[int, Meta(ge=15, le=300)] = ""
    digits: Literal["", 6, 8] = ""
    algorithm: Literal["", "sha1", "sha256", "sha512"] = ""
    secrets: Literal["", "hex", "base32", "base64", "text"] = ""
    kind: Literal["", "hardware", "app"] = ""


class Options(ConnectorOptions, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The options at the top of the file. Most correspond to options of `user import` and `token import`."""

    folder: Annotated[str, Meta(min_length=1)]
    columns: dict[str, str] = field(default_factory=dict)
    values: dict[str, dict[str, str]] = field(default_factory=dict)
    ignore_columns: bool = False
    ignore_remarks: bool = False
    without_domain: str = ""
    encoding: str = ""
    separator: Annotated[str, Meta(pattern=r"^(comma|semicolon|tab|pipe|space|[^\"\r\n]?)\Z")] = ""
    header_line: Annotated[int, Meta(ge=0)] = 0
    sheet: str = ""
    country: str = ""
    welcome: bool = False
    partial: bool = False
    users: Annotated[str, Meta(min_length=1)] | None = None
    tokens: TokenOptions = TokenOptions()
    key: Secret | None = None
    password: Secret | None = None
    quiet_s: Annotated[float, Meta(ge=0, le=3600)] = 10.0
    lease: LeaseName = "imports"


@dataclass(frozen=True, slots=True)
class Configuration:
    options: Options
    profile: Path
    folder: Path
    user_mapping: UserMapping
    token_mapping: TokenMapping
    users: Path | None  # a file that assigns tokens to users; it may change at any time


def load_configuration(path: Path) -> Configuration:
    """Read and validate the drop folder's configuration file. Raises ConfigurationError."""
    options = load_options(path, Options, MANUAL)
    base = path.absolute().parent
    headers = options.columns
    try:
        _check(options)
        return Configuration(
            options,
            base / options.profile,
            base / options.folder,
            UserMapping(
                {name: header for name, header in headers.items() if name in USER_COLUMNS},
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
            TokenMapping(
                {name: header for name, header in headers.items() if name in TOKEN_COLUMNS},
                _key(options.key, base) if options.key else None,
                read_secret(options.password, base, "password") if options.password else "",
                options.ignore_columns,
                Layout(options.separator, options.header_line, options.sheet),
                TokenDefaults(**{name: str(value) for name, value in msgspec.structs.asdict(options.tokens).items()}),
                ignore_remarks=options.ignore_remarks,
            ),
            base / options.users if options.users else None,
        )
    except ConfigurationError as error:
        error.message = f"{path}: {error.message}"
        raise


def _key(spec: str, base: Path) -> bytes:
    key = key_of(read_secret(spec, base, "key"))
    if key is None:
        raise ConfigurationError(f"key: {NO_KEY}", advice="write only the key to it")
    return key


def _check(options: Options) -> None:
    if options.encoding and named_encoding(options.encoding) is None:
        raise ConfigurationError(
            f"encoding: there is no encoding {options.encoding}", advice='write "cp1252", for example'
        )
    if options.country and not country_code(options.country):
        raise ConfigurationError(f"country: there is no country {options.country}", advice='write "DE", for example')
    unknown = options.columns.keys() - {*USER_COLUMNS, *TOKEN_COLUMNS}
    if unknown:
        raise ConfigurationError(
            f"columns.{min(unknown)}: there is no such column", advice=f"{MANUAL} lists all columns"
        )
    if unknown := options.values.keys() - {*WITH_WORDS}:
        raise ConfigurationError(
            f"values.{min(unknown)}: the values of this column cannot be translated",
            advice=f"write one of {', '.join(WITH_WORDS)}",
        )
