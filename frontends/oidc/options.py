"""The options of `[oidc]`. docs/site-reference.md explains them."""

from typing import Annotated, Literal

from msgspec import Meta, Struct, field

from connectors.configuration import Secret
from connectors.outgoing import Proxy
from frontends.disconnects import ANSWER_S
from frontends.errors import ConfigurationError
from frontends.names import Domains
from frontends.options import DomainAliases, Groups, MethodNames, Name, Text
from frontends.password.options import LdapTables
from frontends.web_applications import SessionSeconds, Uri, Uris, check_groups, check_return_urls, is_return_url
from watchword.methods import ALL_NAMES, FALLBACKS, methods_of

Value = Annotated[str, Meta(pattern=r"^[!-~]{1,200}\Z")]
# OpenID Connect EAP ACR Values 1.0 defines these two, and OpenID PAPE the URI that ends with the third.
RESISTANT = "phr"
IN_HARDWARE = "phrh"
RESISTANT_POLICY = "phishing-resistant"


def is_phishing_resistant(acr: str) -> bool:
    return acr.lower() in {RESISTANT, IN_HARDWARE} or acr.lower().endswith(RESISTANT_POLICY)


class OidcClientOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[[oidc.clients]] An application. `name` is shown to users.

    `password_checked` means that it verifies the password of each user that it names in a pushed request. Access rules
    know it as `application_key`, or else by its `id`.
    """

    id: Name
    name: Text
    redirect_uris: Uris
    secret: Annotated[str, Meta(pattern=r"^((file|credential):.+)?\Z")] = ""
    password_checked: bool = False
    methods: MethodNames = ALL_NAMES
    subject: Literal["name", "permanent_id"] = "name"
    application_key: Annotated[str, Meta(pattern=r"^[A-Za-z0-9._-]{0,64}\Z")] = ""
    first_factor: Literal["directory", "application"] | None = None
    passwordless: bool = False
    groups: Groups = ()
    token_lifetime_s: Annotated[int, Meta(ge=60, le=86_400)] = 300
    single_sign_on: bool = False
    session_lifetime_s: SessionSeconds | None = None
    post_logout_redirect_uris: Annotated[tuple[Uri, ...], Meta(max_length=32)] = ()
    backchannel_logout_uri: Annotated[str, Meta(pattern=r"^[!-~]{0,512}\Z")] = ""

    @property
    def key(self) -> str:
        return self.application_key or self.id

    @property
    def has_default_first_factor(self) -> bool:
        """Whether the application doesn't say who checks the password, so that Watchword does."""
        return self.first_factor is None and not self.password_checked

    def __post_init__(self) -> None:
        if self.passwordless and self.first_factor != "directory":
            raise ValueError('passwordless needs first_factor = "directory"')
        if self.single_sign_on and self.first_factor != "directory":
            raise ValueError('single_sign_on needs first_factor = "directory"')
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
    ca_file: str = ""
    proxy: Proxy = ""

    @property
    def timeout_s(self) -> float:
        return ANSWER_S

    def check(self) -> None:
        """Check all that needs no secret, also before a site file is stored. Raises ConfigurationError."""
        Domains(self.domains, self.domain_aliases)
        for client in self.clients:
            where = f"applications.{client.application_key}" if client.application_key else f"oidc.clients: {client.id}"
            check_return_urls(client.redirect_uris, f"{where}.redirect_uris", is_posted=False)
            check_return_urls(client.post_logout_redirect_uris, f"{where}.post_logout_redirect_uris", is_posted=False)
            if (uri := client.backchannel_logout_uri) and not is_return_url(uri, is_posted=True):
                raise ConfigurationError(
                    f"{where}.backchannel_logout_uri: logouts can't be sent to {uri[:150]}",
                    advice="write https://HOST/PATH (http: only for loopback)",
                )
            check_groups(client.groups, where)
        for acr, names in self.acr_methods.items():
            if acr not in self.acr_values:
                raise ConfigurationError(f"oidc.acr_methods: {acr} is not in acr_values; add it there")
            if is_phishing_resistant(acr) and methods_of(names) & FALLBACKS:
                raise ConfigurationError(
                    f"oidc.acr_methods: a bypass or a recovery code can't earn the phishing-resistant value {acr};"
                    " remove them from its list"
                )
