"""The options of the push connector, each with its range. docs/site-reference.md explains them."""

from typing import Annotated

from msgspec import Meta

from connectors.configuration import ConnectorOptions
from connectors.outgoing import Proxy


class Options(ConnectorOptions, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The options of the push connector.

    `contact` tells push services how to reach the operator. Apple refuses messages without it.
    """

    contact: Annotated[str, Meta(pattern=r"^(mailto:[^\s@:]+@[^\s@:]+|https://[^\s]+)$", max_length=256)]
    proxy: Proxy = ""
    ca_file: str = ""
    timeout_s: Annotated[float, Meta(ge=1, le=60)] = 10.0
    at_once: Annotated[int, Meta(ge=1, le=1_000)] = 100
