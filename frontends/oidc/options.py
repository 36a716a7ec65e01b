"""The options of `[oidc]`. docs/site-reference.md explains them."""

from typing import Annotated, Literal

from msgspec import Meta, Struct, field

from connectors.configuration import Secret
from frontends.options import DomainAliases, Groups, MethodNames, Name, Text
from frontends.password.options import LdapTables
from watchword.methods import ALL_NAMES

Value = Annotated[str, Meta(pattern=r"^[!-~]{1,200}\Z")]


class OidcClientOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[[oidc.clients]] An application. `name` is shown to users.

    `password_checked` means that it verifies the password of each user that it names in a pushed request. Access rules
    know it as `application_key`, or else by its `id`.
    """

    id: Name
    name: Text
    redirect_uris: Annotated[tuple[Value, ...], Meta(min_length=1, max_length=32)]
    secret: Annotated[str, Meta(pattern=r"^((file|credential):.+)?\Z")] = ""
    password_checked: bool = False
    methods: MethodNames = ALL_NAMES
    subject: Literal["name", "permanent_id"] = "name"
    application_key: Annotated[str, Meta(pattern=r"^[A-Za-z0-9._-]{0,64}\Z")] = ""
    first_factor: Literal["directory", "application"] | None = None
    passwordless: bool = False
    groups: Groups = ()

    def __post_init__(self) -> None:
        if self.passwordless and self.first_factor != "directory":
            raise ValueError('passwordless needs first_factor = "directory"')
        if self.password_checked and self.first_factor == "directory":
            raise ValueError('password_checked needs first_factor = "application"')


class OidcOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[oidc] Applications that sign users in by OpenID Connect."""

    signing_keys: Annotated[tuple[Secret, ...], Meta(min_length=1, max_length=4)]
    clients: Annotated[tuple[OidcClientOptions, ...], Meta(min_length=1, max_length=1000)]
    acr_values: Annotated[tuple[Value, ...], Meta(min_length=1, max_length=16)] = ("possession",)
    acr_methods: Annotated[dict[Value, MethodNames], Meta(max_length=16)] = field(default_factory=dict)
    domains: Annotated[dict[str, Name], Meta(max_length=100)] = field(default_factory=dict)
    domain_aliases: DomainAliases = field(default_factory=dict)
    ldap: LdapTables = None
