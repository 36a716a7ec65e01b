"""Reads and checks the alerts connector's configuration."""

from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import httpx

from connectors.alerts import own_node
from connectors.alerts.channels import Channel, Email, Endpoint, Webhook
from connectors.alerts.options import Options
from connectors.configuration import errors_in, load_options, read_secret
from connectors.errors import ConfigurationError
from connectors.mail.configuration import MANUAL, address_of, is_this_machine, server_of
from connectors.outgoing import http_access

URL_BYTES_MAX: Final = 2048


@dataclass(frozen=True, slots=True)
class Configuration:
    options: Options
    profile: Path
    channels: dict[str, Channel]  # by name: "email" or "webhook"
    heartbeat: Endpoint | None
    node_problems: Path | None = None


def load_configuration(path: Path) -> Configuration:
    """Read and validate the alerts connector's configuration file. Raises ConfigurationError."""
    options = load_options(path, Options, MANUAL)
    base = path.absolute().parent

    def endpoint(option: str, secret: str) -> Endpoint:
        return Endpoint(_url(option, read_secret(secret, base, option, URL_BYTES_MAX)), http_access(options, base))

    channels: dict[str, Channel] = {}
    with errors_in(path):
        if options.to and (mail := options.mail):
            recipients = tuple(address_of("to", each) for each in dict.fromkeys(options.to))
            channels["email"] = Email(server_of(mail.server, base), address_of("sender", mail.sender), recipients)
        if options.webhook:
            channels["webhook"] = Webhook(endpoint("webhook", options.webhook), options.webhook_body)
        heartbeat = endpoint("heartbeat", options.heartbeat) if options.heartbeat else None
    return Configuration(options, base / options.profile, channels, heartbeat, base / own_node.FILE)


def _url(option: str, text: str) -> httpx.URL:
    with suppress(httpx.InvalidURL, UnicodeError):
        url = httpx.URL(text)
        is_private = url.scheme == "https" or (url.scheme == "http" and is_this_machine(url.host))
        if is_private and url.host and 0 <= (url.port or 0) < 65536:
            return url
    raise ConfigurationError(f"{option}: its secret is not an https:// URL", advice="store the whole URL in the secret")
