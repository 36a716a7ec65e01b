"""Reads token secrets as an authenticator app does."""

import base64


def parse_base32(text: str) -> bytes:
    """Decode a secret from a provisioning URI or the portal, which have no padding and may have spaces."""
    compact = text.replace(" ", "")
    padding = "=" * (-len(compact) % 8)
    return base64.b32decode(compact + padding)
