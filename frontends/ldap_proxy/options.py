"""The options of the LDAP proxy, each with its range. docs/site-reference.md explains them."""

from collections.abc import Sequence
from typing import Annotated, Literal

from msgspec import Meta, Struct

from connectors.configuration import Secret
from frontends.errors import ConfigurationError
from frontends.options import Name
from frontends.password.domains import responsible
from frontends.password.options import LdapOptions

Accounts = Annotated[tuple[Annotated[str, Meta(min_length=1, max_length=1024)], ...], Meta(max_length=32)]


class ClientOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[[clients]] An application that binds to the proxy."""

    name: Name
    addresses: Annotated[tuple[str, ...], Meta(min_length=1, max_length=256)]
    port: Annotated[int, Meta(ge=0, le=65_535)] = 0
    application: Annotated[str, Meta(max_length=128)] = ""
    service_accounts: Accounts = ()
    checked_service_accounts: Accounts = ()
    domain: Annotated[str, Meta(pattern=r"^[^\s@\\/]*\Z", max_length=253)] = ""
    allow_plain: bool = False
    code_digits: Literal[0, 6, 8] = 6
    method_in_password: bool = False
    referrals: bool = False
    phones: bool = True
    timeout_s: Annotated[float, Meta(ge=5, le=120)] = 60.0
    remember_s: Annotated[int, Meta(ge=0, le=30)] = 0
    connections_max: Annotated[int, Meta(ge=1, le=2000)] = 200


class Options(Struct, frozen=True, forbid_unknown_fields=True):
    """The options at the top of the file."""

    listen: Annotated[tuple[str, ...], Meta(min_length=1, max_length=16)]
    profile: str
    state_key: Secret
    clients: Annotated[tuple[ClientOptions, ...], Meta(min_length=1, max_length=1000)]
    ldap: Annotated[tuple[LdapOptions, ...], Meta(min_length=1, max_length=32)]
    certificate_file: str = ""
    key: Annotated[str, Meta(pattern=r"^((file|credential):.+)?\Z")] = ""
    idle_s: Annotated[float, Meta(ge=1, le=86_400)] = 900.0
    log_level: Literal["debug", "info", "warning", "error"] = "info"


def directory_of(client: ClientOptions, tables: Sequence[LdapOptions]) -> int:
    """The index of the application's directory. Raises ConfigurationError."""
    place = f"applications.{client.name}"
    index = 0 if len(tables) == 1 and not client.domain else responsible(tables, f"user@{client.domain}")
    if index is None or (client.domain and not tables[index].domains):
        raise ConfigurationError(f"{place}.domain: this selects no directory; name one of a directory's `domains`")
    if not tables[index].bind_name:
        raise ConfigurationError(
            f"{place}: the LDAP proxy must look up users; give its directory bind_name and password, and no bind_as"
        )
    return index
