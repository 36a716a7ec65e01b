"""The options of `[saml]`. docs/site-reference.md explains them."""

from typing import Annotated, Literal

from msgspec import Meta, Struct, field
from msgspec.structs import astuple

from connectors.configuration import Secret
from frontends.addresses import may_be_redirect
from frontends.options import DomainAliases, Groups, MethodNames, Name, Text
from frontends.password.options import LdapTables
from watchword.methods import ALL_NAMES

Uri = Annotated[str, Meta(pattern=r"^[!-~]{1,512}\Z")]
Uris = Annotated[tuple[Uri, ...], Meta(min_length=1, max_length=32)]
Word = Annotated[str, Meta(pattern=r"^[!-~]{0,200}\Z")]


class AttributeNames(Struct, frozen=True, forbid_unknown_fields=True):
    """The name under which each attribute is sent. An empty name leaves it out."""

    username: Word = "username"
    name: Word = "name"
    email: Word = "email"
    groups: Word = "groups"
    amr: Word = "amr"

    def __post_init__(self) -> None:
        names = [each for each in astuple(self) if each]
        if len(set(names)) < len(names):
            raise ValueError("each attribute needs a name of its own")


class SamlClientOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[[saml.clients]] A service provider. `name` is shown to users. URLs and access rules have `application_key`."""

    application_key: Name
    name: Text
    signing_key: Secret
    entity_ids: Uris
    acs_urls: Uris
    first_factor: Literal["directory"]
    passwordless: bool = False
    methods: MethodNames = ALL_NAMES
    groups: Groups = ()
    name_id: Literal["name", "email", "permanent_id"] = "name"
    attributes: AttributeNames = AttributeNames()
    relay_state: Word = ""

    def __post_init__(self) -> None:
        if not all(map(may_be_redirect, self.acs_urls)):
            raise ValueError(f"the acs_urls of {self.application_key} must be https://HOST/PATH")


class SamlOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[saml] Applications whose users sign in by SAML 2.0."""

    clients: Annotated[tuple[SamlClientOptions, ...], Meta(min_length=1, max_length=1000)]
    ldap: LdapTables = None
    domains: Annotated[dict[str, Name], Meta(max_length=100)] = field(default_factory=dict)
    domain_aliases: DomainAliases = field(default_factory=dict)
