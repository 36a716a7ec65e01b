"""The options of the table `[backups.offsite]`. docs/offsite.md explains them."""

from pathlib import PurePosixPath
from typing import Annotated, Final, Literal
from urllib.parse import urlsplit

from msgspec import Meta, Struct

from connectors.configuration import Secret
from connectors.outgoing import Proxy

SERVICE: Final = "offsite"
# These keep the recovery point within a minute, and the newest backup from expiring in the bucket.
BACKUP_OPTIONS_MAX: Final = {"archive_interval_s": 10, "schedule_s": 86_400}

_SERVER: Final = r"(\[[0-9A-Fa-f:]+\]|[A-Za-z0-9][A-Za-z0-9.-]*)(:[0-9]{1,5})?"
Url = Annotated[str, Meta(pattern=rf"^(https?|sftp)://{_SERVER}(/[A-Za-z0-9_][A-Za-z0-9._-]*)+/?\Z", max_length=255)]
Account = Annotated[str, Meta(pattern=r"^[!-~]{1,128}\Z")]
HostKey = Annotated[str, Meta(pattern=r"^(ssh|ecdsa)-[a-z0-9-]+ [A-Za-z0-9+/]+=*( [ -~]*)?\Z", max_length=2048)]


class OffsiteOptions(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """For S3, `account` and `secret` are an access key. For SFTP they are a user's name and private key."""

    url: Url
    account: Account
    secret: Secret
    region: Annotated[str, Meta(pattern=r"^[A-Za-z0-9_-]{0,64}\Z")] = ""
    acl: Literal["private", "bucket-owner-full-control"] = "private"
    host_keys: Annotated[tuple[HostKey, ...], Meta(max_length=8)] = ()
    ca_file: str = ""
    proxy: Proxy = ""
    allow_plain: bool = False
    interval_s: Annotated[int, Meta(ge=1, le=30)] = 15

    def __post_init__(self) -> None:
        if urlsplit(self.url).port == 0:  # it raises ValueError for a port that is too large
            raise ValueError("url has the port 0")
        if self.url.startswith("http:") and not self.allow_plain:
            raise ValueError("url must begin with https://, unless allow_plain = true")
        if self.is_sftp != bool(self.host_keys):
            raise ValueError("host_keys is required for an sftp:// url, and is not used with any other")

    @property
    def is_sftp(self) -> bool:
        return self.url.startswith("sftp:")

    @property
    def path(self) -> PurePosixPath:
        """For S3, the bucket and an optional folder in it."""
        return PurePosixPath(urlsplit(self.url).path)
