"""The options of the syslog connector, each with its range. docs/siem.md explains them."""

from typing import Annotated, Literal

from msgspec import Meta

from connectors.configuration import ConnectorOptions

PORT = 6514  # of syslog over TLS: RFC 5425, section 4.1
Framing = Literal["octet-counting", "newline"]


class Options(ConnectorOptions, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The options of the syslog connector.

    `server` is HOST or HOST:PORT. `certificate` and `key` are the files of the TLS client certificate.
    """

    server: Annotated[str, Meta(pattern=r"^(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9._-]{1,253})(:[0-9]{1,5})?$")]
    ca_file: str = ""
    certificate: str = ""
    key: str = ""
    framing: Framing = "octet-counting"
    names: bool = True
    host_name: Annotated[str, Meta(pattern=r"^[!-~]{0,255}$")] = ""
    checkpoint: Annotated[str, Meta(min_length=1)] = "checkpoint.json"
    timeout_s: Annotated[float, Meta(ge=1, le=60)] = 10.0
