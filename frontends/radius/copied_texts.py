"""Warns of secrets and options that are valid, but seem to have changed when they were copied or saved."""

import re
from collections.abc import Iterator
from typing import Any, Final

from msgspec import to_builtins
from structlog.typing import FilteringBoundLogger

from frontends.radius.configuration import Configuration

_LABEL: Final = re.compile(rb" = |: |^\w*(?:secret|key|password|psk)[=:]", re.IGNORECASE)
_BRACKETS: Final = (b"<>", b"[]", b"()")
_TYPOGRAPHIC: Final = re.compile("[–—‘’“”„…]|&amp;")
_LOST_LETTER: Final = re.compile(r"\ufffd|^(?!.*://).*(?:\?\w|\?\?)")


def warn_of_copied_texts(configuration: Configuration, log: FilteringBoundLogger) -> None:
    for gateway in configuration.clients:
        secret, options = gateway.secret, gateway.options
        if secret != secret.strip(b" \t\"'`") or secret[:1] + secret[-1:] in _BRACKETS or _LABEL.search(secret):
            log.warning("secret_has_spaces", client=options.name)
        if not (secret.isascii() and secret.decode().isprintable()):
            log.warning("secret_is_not_ascii", client=options.name)
        for attributes in (options.attributes, *options.groups.values()):
            for name, values in attributes.items():
                if name != "Reply-Message" and _TYPOGRAPHIC.search(str(values)):
                    log.warning("attribute_is_typographic", client=options.name, attribute=name)
    for option, value in to_builtins(configuration.options).items():
        if any(map(_LOST_LETTER.search, _texts_in(value))):
            log.warning("option_has_lost_letter", option=option)


def _texts_in(value: Any) -> Iterator[str]:
    """Also the names of groups and domains."""
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list | tuple):
        for each in value.items() if isinstance(value, dict) else value:
            yield from _texts_in(each)
