"""The join token: one printable string with everything that a new node needs to join a cluster.

    wwjoin1-<base64url without padding: a checksum of 4 bytes, then compressed JSON>

It contains a certificate that allows nothing but joining. The cluster accepts each token once.
"""

import base64
import json
import zlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from hashlib import sha256
from typing import Any

from watchword.credentials import Credentials
from watchword.errors import InvalidArgument
from watchword.profile import ENDPOINTS_MAX, checked_endpoint

PREFIX = "wwjoin1-"
TOKEN_CHARACTERS_MAX = 16 * 1024
_JSON_BYTES_MAX = 64 * 1024
_CHECKSUM_BYTES = 4


@dataclass(frozen=True, slots=True)
class JoinToken:
    """The contents of a token.

    `ca`, `certificate` (with its chain) and `key` are in PEM. `kek_id` identifies the cluster's key-encryption key.
    """

    cluster_id: str
    endpoints: tuple[str, ...]
    ca: bytes
    certificate: bytes
    key: bytes = field(repr=False)
    secret: bytes = field(repr=False)
    kek_id: str
    expires_ms: int

    @property
    def credentials(self) -> Credentials:
        return Credentials(self.ca, self.certificate, self.key)


def encode(token: JoinToken) -> str:
    document = {
        "cluster": token.cluster_id,
        "endpoints": list(token.endpoints),
        "ca": token.ca.decode(),
        "certificate": token.certificate.decode(),
        "key": token.key.decode(),
        "secret": token.secret.hex(),
        "kek": token.kek_id,
        "expires": token.expires_ms,
    }
    packed = zlib.compress(json.dumps(document, separators=(",", ":")).encode(), 9)
    return PREFIX + _encode_base64(_checksum(packed) + packed)


def decode(text: str) -> JoinToken:
    """Read a token; white space is ignored.

    Raises:
        InvalidArgument: the text is no token, or is damaged. The message does not repeat the text.
    """
    text = "".join(text.split())
    if not text.startswith(PREFIX) or len(text) > TOKEN_CHARACTERS_MAX:
        raise _make_token_error(f"is not a join token, which begins with {PREFIX}")
    body = text[len(PREFIX) :]
    try:
        data = base64.b64decode(body + "=" * (-len(body) % 4), altchars=b"-_", validate=True)
    except ValueError:  # not base64, or not ASCII
        raise _make_token_error("is damaged") from None
    # The last character has unused bits, so several texts decode to the same bytes. Only one of them is valid.
    if _encode_base64(data) != body:
        raise _make_token_error("is damaged")
    packed = data[_CHECKSUM_BYTES:]
    if _checksum(packed) != data[:_CHECKSUM_BYTES]:
        raise _make_token_error("is damaged or incomplete")
    return _parse_document(_unpack_document(packed))


def _unpack_document(packed: bytes) -> Mapping[str, Any]:
    try:
        inflater = zlib.decompressobj()
        document = json.loads(inflater.decompress(packed, _JSON_BYTES_MAX))
    except zlib.error, ValueError, RecursionError:
        raise _make_token_error("is damaged") from None
    return document if isinstance(document, dict) else {}


def _parse_document(document: Mapping[str, Any]) -> JoinToken:
    match document:
        case {
            "cluster": str(cluster_id),
            "endpoints": [*endpoints],
            "ca": str(ca),
            "certificate": str(certificate),
            "key": str(key),
            "secret": str(secret),
            "kek": str(kek_id),
            "expires": int(expires_ms),
        } if 1 <= len(endpoints) <= ENDPOINTS_MAX:
            try:
                return JoinToken(
                    cluster_id,
                    tuple(checked_endpoint(endpoint) for endpoint in endpoints),
                    ca.encode(),
                    certificate.encode(),
                    key.encode(),
                    bytes.fromhex(secret),
                    kek_id,
                    expires_ms,
                )
            except ValueError:
                raise _make_token_error("is damaged") from None
        case _:
            raise _make_token_error("is from an incompatible version")


def _encode_base64(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def _checksum(packed: bytes) -> bytes:
    return sha256(packed).digest()[:_CHECKSUM_BYTES]


def _make_token_error(what: str) -> InvalidArgument:
    return InvalidArgument(
        f"the token {what}", field="token", advice="copy the whole line that `watchword node invite` printed"
    )
