"""Reads SafeNet's XML files, which have the root element <Tokens> and hexadecimal seeds."""

from collections.abc import Iterator
from typing import Final
from xml.etree import ElementTree as ET

from connectors.imports.errors import Problem
from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.formats import xml_text
from connectors.imports.tokens.mentions import find_mentioned_settings
from connectors.imports.tokens.model import (
    ALGORITHMS,
    TYPES,
    UNKNOWN,
    FoundToken,
    TokenDefaults,
    TokenFile,
    TokenMapping,
)
from connectors.messages import worded
from watchword.v1.administration_pb2 import TOKEN_TYPE_HOTP

SHA256_BYTES: Final = 32


def recognizes(file: SourceFile) -> bool:
    return xml_text.root_of(file) == "Tokens"


def read(file: SourceFile, mapping: TokenMapping) -> TokenFile:
    data, _ = xml_text.check_xml(file.text(xml_text.FILE_BYTES_MAX))
    return TokenFile("XML", [*_tokens(ET.fromstring(data), mapping.defaults)])  # noqa: S314 - it has no document type


def _tokens(root: ET.Element, defaults: TokenDefaults) -> Iterator[FoundToken | Problem]:
    """The tokens are HOTP, unless the format's ProductName or the operator says otherwise."""
    for number, token in enumerate(root, 1):
        found = [(element.tag.rpartition("}")[2], (element.text or "").strip()) for element in token.iter()]
        seeds = [text for name, text in found if name == "Seed"]
        try:
            (secret,) = map(bytes.fromhex, seeds)
            counter = int(dict(found).get("MovingFactor") or 0)
        except ValueError:
            yield Problem(number, worded("the token must have exactly one hexadecimal seed, and a numeric counter"))
            continue
        algorithm = ALGORITHMS[defaults.algorithm.lower() or ("sha256" if len(secret) == SHA256_BYTES else "sha1")]
        kind = TYPES[find_mentioned_settings(dict(found).get("ProductName", "")).get("type") or defaults.type or "hotp"]
        period, counter = (0, counter) if kind == TOKEN_TYPE_HOTP else (UNKNOWN, 0)
        digits = int(defaults.digits or 6)
        yield FoundToken(
            number, secret, "", token.get("serial", ""), kind, algorithm, digits, period, counter, hardware=True
        )
