"""Encodes and decodes page tokens. A token holds the last key of its page."""

from base64 import b64decode, urlsafe_b64encode

from cluster.services import limits
from cluster.services.errors import invalid


def encode_page_token(after: str) -> str:
    return urlsafe_b64encode(after.encode()).decode("ascii")


def decode_page_token(token: str, characters_max: int = limits.PAGE_TOKEN_CHARACTERS_MAX) -> str:
    """The key after which the page begins; empty for the first page. Raises CallError (INVALID_ARGUMENT)."""
    malformed = invalid("page_token", "must be the next_page_token of the previous response")
    if len(token) > characters_max:
        raise malformed
    try:
        return b64decode(token, altchars=b"-_", validate=True).decode()
    except ValueError:
        raise malformed from None
