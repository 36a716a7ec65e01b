"""The tables of the site file. They are made from the programs' own option types, so each option is declared once.

Left out is what belongs to a machine (listen addresses, the profile), what is generated (keys), and what the site
states once for all programs (the organization, the directory).
"""

from collections.abc import Collection
from pkgutil import resolve_name
from typing import Annotated, Any, Final

import msgspec
from msgspec import NODEFAULT, Meta, Struct, field

from cluster.node.configuration.options import BackupOptions
from cluster.state.site import certificate_names, declarations
from cluster.state.site.declarations import CONNECTORS, LOOK, SERVICES, Service
from cluster.state.site.records import FLOATING_ADDRESSES_MAX, USERS_MAX_DEFAULT, USERS_MAX_MOST
from connectors.configuration import Secret
from connectors.directory import options as directory
from connectors.outgoing import Proxy, TimeoutS
from frontends.api.options import PRIVATE, ApiOptions
from frontends.app.options import AppOptions
from frontends.console.options import ConsoleOptions
from frontends.entra.options import EntraOptions
from frontends.ldap_proxy import options as ldap
from frontends.oidc.options import OidcClientOptions, OidcOptions
from frontends.options import Seconds
from frontends.password.options import LdapOptions
from frontends.plugins.options import PluginClientOptions, PluginsOptions
from frontends.portal.options import PortalOptions
from frontends.radius import options as radius
from frontends.saml.options import SamlClientOptions, SamlOptions
from frontends.site.offsite import OffsiteOptions
from frontends.web_server.options import Text, WebOptions

DIRECTORIES_MAX: Final = 16
LETS_ENCRYPT: Final = "https://acme-v02.api.letsencrypt.org/directory"
# Options that name a file or a folder in a hand-written configuration. The site file names a secret instead. Options
# whose type allows `file:` are recognized by that. tests/site/test_schema.py fails for an option that may be missing.
FILES: Final = frozenset(
    {"ca_file", "certificate_file", "certificate", "key", "keys_file", "people_file", "dictionaries", "logo"}
)
FOLDERS: Final = frozenset({"templates", "prompts", "translations"})
# A stored password is bound to these options of its table, and of the tables around it. DESTINATIONS name the servers
# that get it. ROUTES decide who else could read it: on the network, or because an HTTP request puts it into a message.
DESTINATIONS: Final = declarations.DESTINATIONS
ROUTES: Final = (
    *("port", "proxy", "outbound_proxy", "provider", "tenant", "token_url"),
    *("tls", "transport", "allow_plain", "unencrypted", "ca_file"),
    *("fields", "unicode_fields", "headers", "send_as"),
)
# Of a directory, the options that only the check of passwords has.
OF_PASSWORDS: Final = ("domains", "bind_as", "login_attributes", "name_attribute", "binds_max", "change_passwords")

Field = tuple[str, Any, Any]


class AcmeOptions(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The CA that issues the certificate for browsers. `ca_file` verifies its `directory`, not what it issues."""

    directory: Annotated[str, Meta(pattern=r"^https://[!-~]+\Z", max_length=255)] = LETS_ENCRYPT
    email: Annotated[str, Meta(pattern=r"^([A-Za-z0-9._+'-]+@[A-Za-z0-9.-]+)?\Z", max_length=254)] = ""
    ca_file: str = ""
    proxy: Proxy = ""
    timeout_s: TimeoutS = 20.0
    eab_key_id: Annotated[str, Meta(pattern=r"^[!-~]{0,255}\Z")] = ""
    eab_key: Secret | None = None

    def __post_init__(self) -> None:
        if bool(self.eab_key_id) != bool(self.eab_key):
            raise ValueError("eab_key_id and eab_key need each other")


class SiteOffsiteOptions(OffsiteOptions, frozen=True, kw_only=True):
    """Like `_CONFIRMED`, this option never reaches the program."""

    confirmed: bool = True


def _fields_of(
    options: type[Struct], *, only: Collection[str] = (), but: Collection[str] = (), optional: Collection[str] = ()
) -> list[Field]:
    """The fields of an option type. `optional`: required ones that the site can fill in, or may not need."""
    found: list[Field] = []
    for option in msgspec.structs.fields(options):
        if option.name in (*but, "profile") or (only and option.name not in only):
            continue
        if option.name in optional:
            found.append((option.name, option.type | None, None))
        elif option.default_factory is not NODEFAULT:
            found.append((option.name, option.type, field(default_factory=option.default_factory)))
        else:
            found.append((option.name, option.type, option.default))
    return found


def _table(name: str, *fields: Field) -> type[Struct]:
    return msgspec.defstruct(name, fields, frozen=True, forbid_unknown_fields=True, kw_only=True)


def options_of(service: Service) -> type[Struct]:
    """The type of the options of the service's program."""
    options: type[Struct] = resolve_name(f"{service.package}.{service.options}")
    return options


def _service_table(name: str) -> type[Struct]:
    own = [_CONFIRMED] if name in declarations.CONFIRMABLE else []
    return _table(name, *_fields_of(options_of(SERVICES[name]), but=SERVICES[name].supplied), *own)


_ADDRESS: Final[Field] = ("address", *_fields_of(WebOptions, only={"base"})[0][1:])
_CONSOLE_URL: Final[Field] = ("console_url", _ADDRESS[1] | None, None)
_TLS: Final[list[Field]] = [
    *_fields_of(WebOptions, only={"certificate_file", "key"}),
    ("acme", AcmeOptions | None, None),
]
_NETWORKS: Final[Field] = ("networks", Annotated[tuple[str, ...], Meta(min_length=1, max_length=256)], PRIVATE)
_CONFIRMED: Final[Field] = (declarations.CONFIRMED, bool, True)  # `reading.tables_in` acts on it, and removes it
_NODE_NAMES: Final = Annotated[tuple[str, ...], Meta(max_length=certificate_names.NAMES_MAX)]
_ASKS_PASSWORD: Final[Field] = ("ask_password", bool, True)
_PERMITTED: Final[Field] = ("permitted_groups", tuple[str, ...], ())  # the cluster checks them, so no program gets them

DIRECTORY: Final = _table(
    "directory",
    *_fields_of(directory.DirectoryOptions, optional={"kind", "bind_name", "password"}),
    *_fields_of(directory.Options, but={"directory"}, optional={"items"}),
    *_fields_of(LdapOptions, only=OF_PASSWORDS),
    ("password_timeout_s", Seconds, 3.0),
    ("check_passwords", bool, True),
)

TABLES: Final[dict[str, type[Struct]]] = {
    "organization": _table("organization", ("name", Text, ""), *_fields_of(WebOptions, only=LOOK)),
    "proxy": _table("proxy", ("address", Annotated[Proxy, Meta(min_length=1)], NODEFAULT)),
    certificate_names.TABLE: _table(certificate_names.TABLE, (certificate_names.OPTION, _NODE_NAMES, ())),
    "directory": DIRECTORY,
    "web": _table(
        "web",
        _ADDRESS,
        _CONSOLE_URL,
        ("floating_addresses", Annotated[tuple[str, ...], Meta(max_length=FLOATING_ADDRESSES_MAX)], ()),
        *_TLS,
        *_fields_of(
            WebOptions, only={"proxies", "posts_per_second", "pins", "session_lifetime_s", "log_level", "translations"}
        ),
    ),
    "portal": _table("portal", *_fields_of(PortalOptions, but={"ldap"}), _ASKS_PASSWORD, _PERMITTED),
    "console": _table(
        "console",
        *_fields_of(ConsoleOptions, but={"ldap", "networks", "own_host_name", "cookie_keys"}),
        _NETWORKS,
        _ASKS_PASSWORD,
        *_TLS,
    ),
    "api": _table("api", *_fields_of(ApiOptions, optional={"networks"})),
    "app": _table("app", _ADDRESS, *_TLS, *_fields_of(AppOptions)),
    "radius": _service_table("radius"),
    "ldap": _service_table("ldap"),
    "oidc": _table("oidc", *_fields_of(OidcOptions, but={"signing_keys", "clients", "ldap"})),
    "saml": _table("saml", *_fields_of(SamlOptions, but={"clients", "ldap"})),
    "plugins": _table("plugins", *_fields_of(PluginsOptions, but={"clients", "ldap"})),
    **{name: _service_table(name) for name in CONNECTORS if name != "directory"},
    "backups": _table("backups", *_fields_of(BackupOptions), ("offsite", SiteOffsiteOptions | None, None)),
}

# `[applications.NAME]`, by its option `kind`.
APPLICATIONS: Final[dict[str, type[Struct]]] = {
    "radius": _table("radius", *_fields_of(radius.ClientOptions, but={"name"}), _PERMITTED),
    "ldap": _table("ldap", *_fields_of(ldap.ClientOptions, but={"name"}), _PERMITTED),
    "oidc": _table(
        "oidc", *_fields_of(OidcClientOptions, optional={"id", "name"}, but={"application_key"}), _PERMITTED
    ),
    "saml": _table(
        "saml", *_fields_of(SamlClientOptions, optional={"name"}, but={"application_key", "signing_key"}), _PERMITTED
    ),
    "plugin": _table("plugin", *_fields_of(PluginClientOptions, but={"name"}), _PERMITTED),
    "entra": _table("entra", *_fields_of(EntraOptions, but={"signing_keys", "application_key"}), _PERMITTED),
    "program": _table(
        "program",
        ("password_checked", bool, False),
        ("own_users", bool, False),
        ("users_max", Annotated[int, Meta(ge=1, le=USERS_MAX_MOST)], USERS_MAX_DEFAULT),
        _PERMITTED,
    ),
}
