"""Generates the values of the site's secrets, for commands and for applications that the console adds."""

from collections.abc import Callable
from datetime import UTC, datetime

from cluster.state.site.records import GENERATED, SAML_KEY, SIGNING_KEYS
from watchword.signing_keys import new_key_file


def generated_value(name: str, random_bytes: Callable[[int], bytes], now_ms: int) -> bytes:
    """A signing key with its certificate, or else random hexadecimal digits, which every gateway accepts."""
    now = datetime.fromtimestamp(now_ms / 1000, UTC)
    if name in SIGNING_KEYS.values():
        return new_key_file("Watchword", now)
    if name.startswith(SAML_KEY):  # gateways list certificates by this name
        return new_key_file(f"Watchword {now:%Y-%m-%d} {name.removeprefix(SAML_KEY)}", now)
    return random_bytes(32 if name.startswith(GENERATED) else 16).hex().encode()
