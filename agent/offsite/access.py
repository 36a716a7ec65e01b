"""The off-site storage's account, files and errors, for both rclone and botocore. It is pure."""

import re
from dataclasses import dataclass
from hashlib import sha256
from http import HTTPStatus
from typing import Final

from msgspec import Struct

from connectors.outgoing import ServerFailed
from frontends.site.offsite import OffsiteOptions

TRANSFERS: Final = 8  # downloads at a time
DETAIL_CHARACTERS_MAX: Final = 400
REFUSED: Final = "the server does not permit this; check the account's permissions"
# Both have messages with times and request IDs. A problem that is reported to the cluster must stay the same.
_LASTING_CAUSES: Final = (
    ("knownhosts", "its host key is not in host_keys; list all of the server's host keys there"),
    ("private key", "the secret is not an SSH private key without a passphrase"),
    ("unable to authenticate|InvalidAccessKeyId|SignatureDoesNotMatch", "it refuses the account; check its secret"),
    ("RequestTimeTooSkewed", "its clock differs too much from this machine's"),
    ("AuthorizationHeaderMalformed|Redirect|BucketRegionError", "the bucket is in another region; check region"),
    ("AccessControlListNotSupported", 'the bucket refuses private files; set acl = "bucket-owner-full-control"'),
    ("AccessDenied|Forbidden|permission denied", REFUSED),
    ("NoSuchBucket|directory not found", "the bucket or folder does not exist"),
    ("x509|CERTIFICATE_VERIFY_FAILED", "its certificate is not trusted; check ca_file"),
    ("InvalidObjectState", "a copy is in an offline storage class; have the provider bring it back first"),
)
_CAUSES: Final = (
    *_LASTING_CAUSES,
    ("no such host", "its name can't be resolved"),
    ("connection refused", "connection refused"),
    ("timeout|deadline exceeded", "no answer within the timeout"),
)
# rclone's words for a connection that was never made, and for an HTTP status. Newer releases write "StatusCode".
_NOT_CONNECTED: Final = "no such host|dial tcp|proxyconnect|TLS handshake|couldn't connect SSH"
_STATUS: Final = re.compile(r"status ?code: ([0-9]{3})", re.IGNORECASE)


class StoreFailed(ServerFailed):
    """A request to the storage has failed. `detail` is the end of the original message.

    `is_lasting`: the server has refused, so that repeating the request is useless.
    `is_answered`: the server works, and has refused this request.
    `may_be_stored`: nothing shows that the server hasn't carried out the request.
    """

    def __init__(self, detail: str, *, is_lasting: bool = False) -> None:
        self.is_lasting = is_lasting or any(re.search(pattern, detail) for pattern, _ in _LASTING_CAUSES)
        status = int(found[1]) if (found := _STATUS.search(detail)) else 0
        self.is_answered = self.is_lasting or status // 100 == 4 or status == HTTPStatus.NOT_IMPLEMENTED
        is_unavailable = status == HTTPStatus.SERVICE_UNAVAILABLE or re.search(_NOT_CONNECTED, detail)
        self.may_be_stored = not self.is_answered and not is_unavailable
        causes = (cause for pattern, cause in _CAUSES if re.search(pattern, detail))
        super().__init__(next(causes, "rclone has failed; `watchword site check` shows its message"))
        self.detail = "".join(each if each.isprintable() else " " for each in detail[-DETAIL_CHARACTERS_MAX:]).strip()

    def explained(self) -> str:
        """The cause, or else the original message."""
        return self.detail if str(self).startswith("rclone") else str(self)


class Access(Struct, frozen=True):
    """Everything that is needed to reach the storage. `secret` and `ca` are the values that the options name."""

    options: OffsiteOptions
    secret: str
    ca: bytes = b""

    def __repr__(self) -> str:
        return f"Access({self.options.url})"


@dataclass(frozen=True, slots=True)
class Stored:
    """One version of a file. `stored_s` is when the server received it, by the server's clock."""

    name: str
    size: int
    stored_s: int
    version: str = ""  # empty for the current one

    @property
    def local_name(self) -> str:
        """The name of its download, which differs from those of the file's other versions."""
        return f"{self.name}.{sha256(self.version.encode()).hexdigest()[:32]}" if self.version else self.name
