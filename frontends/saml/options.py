"""The options of `[saml]`. docs/site-reference.md explains them."""

from typing import Annotated, Literal

from msgspec import Meta, Struct, field
from msgspec.structs import asdict, astuple

from connectors.configuration import Secret
from frontends.errors import ConfigurationError
from frontends.names import Domains
from frontends.options import DomainAliases, Groups, MethodNames, Name, Text
from frontends.password.options import LdapTables
from frontends.web_applications import SessionSeconds, Uri, Uris, check_groups, check_return_urls
from watchword.methods import ALL_NAMES

Index = Annotated[int, Meta(ge=0, le=65_535)]
Word = Annotated[str, Meta(pattern=r"^[!-~]{0,200}\Z")]


class AttributeNames(Struct, frozen=True, forbid_unknown_fields=True):
    """The name under which each attribute is sent. An empty name leaves it out."""

    username: Word = "username"
    name: Word = "name"
    email: Word = "email"
    groups: Word = "groups"
    amr: Word = "amr"
    given_name: Word | None = None
    family_name: Word | None = None

    def __post_init__(self) -> None:
        names = [each for each in astuple(self) if each]
        if len(set(names)) < len(names):
            raise ValueError("each attribute needs a name of its own")

    def names_to_send(self) -> dict[str, str]:
        """The names by option. Unless they are set, the parts of a name go with the full one, and displace nothing."""
        names = asdict(self)
        for option, name in names.items():
            if name is None and self.name and option not in names.values():
                names[option] = option
        return {option: name for option, name in names.items() if name}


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
    acs_indexes: Annotated[tuple[Index, ...], Meta(max_length=32)] | None = None
    idp_entity_id: Uri | None = None
    single_sign_on: bool = False
    session_lifetime_s: SessionSeconds | None = None
    slo_url: Uri | None = None

    def reply_url(self, issuer: str, index: int | None) -> str | None:
        """The reply URL for a request that names none. None if the request may mean any of several."""
        if len({*self.acs_urls}) == 1:
            return self.acs_urls[0]
        if index is None:
            return self.acs_urls[0] if issuer == self.entity_ids[0] else None
        found = {url for each, url in zip(self.acs_indexes or (), self.acs_urls, strict=False) if each == index}
        return found.pop() if len(found) == 1 else None


class SamlOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[saml] Applications whose users sign in by SAML 2.0."""

    clients: Annotated[tuple[SamlClientOptions, ...], Meta(min_length=1, max_length=1000)]
    ldap: LdapTables = None
    domains: Annotated[dict[str, Name], Meta(max_length=100)] = field(default_factory=dict)
    domain_aliases: DomainAliases = field(default_factory=dict)

    def check(self) -> None:
        """Check all that needs no secret, also before a site file is stored. Raises ConfigurationError."""
        Domains(self.domains, self.domain_aliases)
        for client in self.clients:
            where = f"applications.{client.application_key}"
            check_return_urls(client.acs_urls, f"{where}.acs_urls", is_posted=True)
            check_return_urls([client.slo_url] if client.slo_url else [], f"{where}.slo_url", is_posted=True)
            check_groups(client.groups, where)
            if client.acs_indexes and len(client.acs_indexes) != len(client.acs_urls):
                raise ConfigurationError(
                    f"{where}.acs_indexes: this doesn't fit acs_urls; list one index for each URL, or write []"
                )
