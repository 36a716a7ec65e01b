"""The options of `[entra]`. docs/site-reference.md explains them."""

from typing import Annotated, Literal

from msgspec import Meta, Struct

from connectors.configuration import Secret
from connectors.outgoing import Proxy, TimeoutS
from frontends.options import MethodNames
from watchword.methods import ALL_NAMES

Uuid = Annotated[str, Meta(pattern=r"^[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}\Z")]
Https = Annotated[str, Meta(pattern=r"^https://[^\s?#]+\Z", max_length=500)]


class StandInOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[entra.stand_in] A local program that simulates Microsoft, for development."""

    issuer: Https
    redirect_uri: Https
    keys_file: str


class EntraOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[entra] The second factor of Microsoft Entra ID."""

    tenant_id: Uuid
    client_id: Annotated[str, Meta(min_length=1, max_length=200)]
    signing_keys: Annotated[tuple[Secret, ...], Meta(min_length=1, max_length=4)]
    application_id: Uuid | None = None
    cloud: Literal["global", "us-government", "21vianet"] = "global"
    people_file: str = ""
    only_bound_people: bool = False
    application: Annotated[str, Meta(min_length=1, max_length=100)] = "Microsoft"
    application_key: Annotated[str, Meta(pattern=r"^[A-Za-z0-9._-]{0,64}\Z")] = ""
    methods: MethodNames = ALL_NAMES
    proxy: Proxy = ""
    ca_file: str = ""
    timeout_s: TimeoutS = 30.0
    stand_in: StandInOptions | None = None
