"""The options of the drop folder's connector, each with its range. docs/import.md explains them."""

from typing import Annotated, Literal

from msgspec import Meta, Struct, field

from connectors.configuration import ConnectorOptions, LeaseName, Secret


class TokenOptions(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """What lists of tokens don't say: as the options of `watchword token import`. Empty: the usual."""

    type: Literal["", "totp", "hotp"] = ""
    interval: Literal[""] | Annotated[int, Meta(ge=15, le=300)] = ""
    digits: Literal["", 6, 8] = ""
    algorithm: Literal["", "sha1", "sha256", "sha512"] = ""
    secrets: Literal["", "hex", "base32", "base64", "text"] = ""


class Options(ConnectorOptions, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The options at the top of the file.

    `columns`: Watchword's column names, and the headers of the files. `values`: for some columns of people, the
    files' words with Watchword's. `users`: a file that assigns tokens to users.
    `key` (in hexadecimal digits) and `password`: for encrypted token files.
    """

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
