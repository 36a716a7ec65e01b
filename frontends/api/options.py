"""The options of `[api]`. docs/site-reference.md explains them."""

from typing import Annotated

from msgspec import Meta, Struct

PRIVATE = ("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "127.0.0.0/8", "fc00::/7", "::1")


class ApiOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """The `[api]` table. `networks`: where scripts may call from."""

    networks: Annotated[tuple[str, ...], Meta(min_length=1, max_length=256)] = PRIVATE
