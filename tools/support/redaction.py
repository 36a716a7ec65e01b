"""Removes secrets from the texts of a support bundle. It is pure.

Watchword writes no secret to its logs or the site file. But administrators put them into comments, URLs and HTTP
headers, and other programs write to the same journal.
"""

import json
import re
from collections.abc import Iterable
from typing import Any, Final

import tomli_w

from cluster.node.logs import WITHHELD

SECRET_CHARACTERS_MIN: Final = 6  # removing a shorter text from ordinary words would reveal it
# The options whose contents go to an HTTP server as they are written, and so may include an API key.
FREE_FORM: Final = frozenset({"fields", "unicode_fields", "headers", "user", "webhook_body"})
_USER_INFO: Final = re.compile(r"(?<=://)[^\s\"/]*@")
_PATH: Final = re.compile(r"(https?://[^\s\"/?#]+[/?#])(?:[^\s\"\\]|\\.)+", re.IGNORECASE)
_PRIVATE_KEY: Final = re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*-----|\Z)", re.DOTALL)


def site_text(tables: dict[str, Any]) -> str:
    """Write a site file without its comments, and without the values of free-form options."""
    return tomli_w.dumps(_without_free_form(tables, is_free=False))


def _without_free_form(value: Any, *, is_free: bool) -> Any:
    if isinstance(value, dict):
        return {key: _without_free_form(each, is_free=is_free or key in FREE_FORM) for key, each in value.items()}
    if isinstance(value, list):
        return [_without_free_form(each, is_free=is_free) for each in value]
    return WITHHELD if is_free else value


def redact(text: str, secrets: Iterable[bytes]) -> str:
    """Remove private keys, each line of the known secrets, and everything but the server from URLs."""
    text = _PRIVATE_KEY.sub(WITHHELD, text)
    lines = {line.strip() for each in secrets for line in each.decode(errors="replace").splitlines()}
    for line in sorted((each for each in lines if len(each) >= SECRET_CHARACTERS_MIN), key=len, reverse=True):
        text = text.replace(line, WITHHELD).replace(json.dumps(line)[1:-1], WITHHELD)
    return _PATH.sub(rf"\1{WITHHELD}", _USER_INFO.sub("", text))
