"""Finds settings of the RADIUS server that are valid, but will probably reject sign-ins."""

from collections.abc import Iterator
from typing import Final

from frontends.names import Domains
from frontends.radius.configuration import Configuration

_TEXTS: Final = {
    "secret_has_spaces": "the secret of {client} has {found}; remove it, unless the gateway has the same",
    "secret_is_not_ascii": (
        "the secret of {client} has a character that is not printable ASCII; "
        "if the gateway gets no answer, retype it at both ends"
    ),
    "ambiguous_domains": (
        "{domains} map to the same domain, so names in them are rejected unless a directory identifies the user; "
        "if they are names of one domain, list them in domain_aliases"
    ),
}


class ConfigurationWarning:
    """A log event. `str` gives the text for a terminal."""

    def __init__(self, event: str, **fields: str) -> None:
        self.event = event
        self.fields = fields

    def __str__(self) -> str:
        return _TEXTS[self.event].format(**self.fields)


def warnings_about(configuration: Configuration) -> Iterator[ConfigurationWarning]:
    for gateway in configuration.clients:
        secret = gateway.secret
        name = gateway.options.name
        if secret != secret.strip():
            yield ConfigurationWarning("secret_has_spaces", client=name, found="a space at one end")
        if not (secret.isascii() and secret.decode().isprintable()):
            yield ConfigurationWarning("secret_is_not_ascii", client=name)
    if ambiguous := Domains(configuration.options.domains, configuration.options.domain_aliases).ambiguous:
        yield ConfigurationWarning("ambiguous_domains", domains=", ".join(sorted(ambiguous)))
