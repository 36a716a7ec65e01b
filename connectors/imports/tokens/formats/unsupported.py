"""Recognizes files of tokens that cannot be imported, in order to tell the operator what to do instead."""

import re
from typing import Final

from connectors.imports.errors import FileRefused
from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.model import TokenFile, TokenMapping
from connectors.messages import worded

# A pattern for the first lines, what such a file is, and what to do.
_KINDS: Final = (
    ("(?i)# ===== safeword|dn: scc", worded("a file of SafeWord records"), worded("ask the vendor for PSKC or CSV")),
    (
        "(?i)scc[a-z]+ ?=",
        worded("a .dat file of SafeNet's eToken PASS"),
        worded("ask the vendor for PSKC, or for its XML file"),
    ),
    ("(?i)-----begin pgp", worded("encrypted with PGP"), worded("decrypt it first with `gpg --decrypt`")),
    (
        r"[\[{]\s*(?:$|[\[{\"])",
        "JSON",
        worded("convert it to otpauth:// URIs, or to CSV with serial, secret and interval"),
    ),
)


def _kind(file: SourceFile) -> tuple[str, str] | None:
    start = "".join(file.first_lines()).lstrip("\ufeff \t\r\n")
    return next(((what, advice) for pattern, what, advice in _KINDS if re.match(pattern, start)), None)


def recognizes(file: SourceFile) -> bool:
    return _kind(file) is not None


def read(file: SourceFile, _mapping: TokenMapping, /) -> TokenFile:
    what, advice = _kind(file) or ("unknown", "")
    raise FileRefused(worded("%(name)s is %(what)s", name=file.name, what=what), advice=advice)
