"""Every service and kind of application, declared once. A service's name is also that of its table in the site file.

The cluster's checks, the site file's schema, the agent's programs, `watchword site check`, the command line's help and
docs/site-reference.md follow from these. Code is given by name, so that this module imports nothing and each process
loads only what it runs.
"""

from collections.abc import Collection, Iterator, Mapping
from typing import Any, Final, NamedTuple


class Service(NamedTuple):
    """Everything that other packages need to know about one service."""

    roles: tuple[str, ...]  # the most that a certificate for it may do
    command: str = ""  # the words after `watchword` that start its program; empty if the node does the work
    package: str = ""  # its module `configuration` has `load_configuration`, with which an agent checks a change
    options: str = "options:Options"  # the type of its program's options, below the package
    probe: str = ""  # the function in `agent.probes` that lists its program's outside connections
    supplied: tuple[str, ...] = ()  # options that the machine or other tables supply, and its own table doesn't have
    path: str | None = None  # of its pages below the URL of `[web]`
    manual: str = ""  # its page in docs/, if that has another name than the service
    since: int = 7  # the command version that introduced it


class Kind(NamedTuple):
    """A kind of application. There are no defaults, so that a new kind has to answer each question."""

    service: str  # it runs when the site has such an application, unless it is OWN_PROGRAMS
    peers: str  # the option that lists the addresses or URLs with which the service deals, if there is one
    secret: bool  # the application shares a secret with the service
    page: bool  # users sign in on our page, and the peers receive a signed proof
    first_factor: bool  # it has this option
    removable: bool  # by a console, which must not destroy a signing key or make room for another tenant


OWN_PROGRAMS: Final = "programs"  # in the place of a service: these applications call the cluster themselves
KINDS: Final[Mapping[str, Kind]] = {
    "radius": Kind("radius", "addresses", secret=True, page=False, first_factor=False, removable=True),
    "oidc": Kind("oidc", "redirect_uris", secret=True, page=True, first_factor=True, removable=True),
    "saml": Kind("saml", "acs_urls", secret=False, page=True, first_factor=True, removable=False),
    "plugin": Kind("plugins", "networks", secret=True, page=False, first_factor=True, removable=True),
    "entra": Kind("entra", "tenant_id", secret=False, page=True, first_factor=False, removable=False),
    "ldap": Kind("ldap", "addresses", secret=False, page=False, first_factor=False, removable=True),
    "program": Kind(OWN_PROGRAMS, "", secret=False, page=False, first_factor=False, removable=False),
}


def _web(role: str, path: str | None, manual: str = "") -> Service:
    program = Service((role,), "web", "frontends.web_server", "options:WebOptions", "front_end")
    return program._replace(path=path, manual=manual)


_OF_GATEWAYS: Final = ("listen", "state_key", "clients", "ldap")
# The options of `[organization]`, besides its name, which the web programs and the email connector all get.
LOOK: Final = ("contact", "logo", "logo_has_name", "accent_color", "help_url")
ENTRA_NAME: Final = "Microsoft"  # the default of the option `application`, which for other kinds is the table's name
# The options that name outside servers, in the table of any service.
DESTINATIONS: Final = ("servers", "server", "host", "url")
# By the kind of application: the option that says where it takes disconnects.
DISCONNECTING: Final = {"radius": "disconnect_servers", "oidc": "backchannel_logout_uri"}
# The services that stay off while their table has `confirmed = false`, and where that table is in the site file.
CONFIRMED: Final = "confirmed"
CONFIRMABLE: Final = {"offsite": "backups.offsite", "syslog": "syslog"}

# Of the services with a `path`, the first one that a machine runs also gets the requests for all other paths.
SERVICES: Final[Mapping[str, Service]] = {
    "radius": Service(
        ("frontend", "exemptions"),
        "radius",
        "frontends.radius",
        probe="front_end",
        supplied=(*_OF_GATEWAYS, "bind_names"),
    ),
    "ldap": Service(("frontend",), "ldap", "frontends.ldap_proxy", probe="front_end", supplied=_OF_GATEWAYS),
    "portal": _web("portal", ""),
    "console": _web("console", "/console"),
    "api": _web("api", "/api"),
    "entra": _web("frontend", "/entra"),
    "oidc": _web("frontend", "/oidc"),
    "saml": _web("frontend", "/saml")._replace(since=8),
    "plugins": _web("frontend", "/v", "plugins/README.md"),
    "app": _web("relay", None),
    "directory": Service(("connector",), "connector directory", "connectors.directory", probe="directory"),
    "mail": Service(("mailer",), "connector mail", "connectors.mail", probe="mail", supplied=("organisation", *LOOK)),
    "texts": Service(("caller",), "connector texts", "connectors.sms", probe="texts", manual="phones.md"),
    "calls": Service(
        ("caller",), "connector voice", "connectors.voice", probe="calls", supplied=("address",), manual="phones.md"
    ),
    "push": Service(("caller",), "connector push", "connectors.push", probe="push", manual="app.md"),
    "syslog": Service(
        ("auditor",),
        "connector syslog",
        "connectors.syslog",
        probe="syslog",
        supplied=("checkpoint", "host_name"),
        manual="siem.md",
    ),
    "alerts": Service(
        ("alerts", "auditor"),
        "connector alerts",
        "connectors.alerts",
        probe="alerts",
        supplied=("mail", "organization"),
        manual="monitoring.md",
        since=8,
    ),
    "backups": Service(()),
    "offsite": Service((), "offsite", "frontends.site", "offsite:OffsiteOptions", "offsite"),
}

# The services that a trial runs. Any other one, including one that is added later, is left out.
IN_TRIAL: Final = frozenset({"radius", "ldap", "portal", "console", "api", "entra", "oidc", "saml", "plugins", "app"})
BY_COMMAND: Final = {each.command: each for each in SERVICES.values() if each.command}
CONNECTORS: Final = {name: each for name, each in SERVICES.items() if each.command.startswith("connector ")}
WITH_LOOK: Final = tuple(name for name, each in SERVICES.items() if each.command == "web" or "logo" in each.supplied)
ROUTES: Final = {name: each.path for name, each in SERVICES.items() if each.path is not None}
SERVICE_OF: Final = {kind: name for name in SERVICES for kind, each in KINDS.items() if each.service == name}
WITH_SIGN_IN_PAGE: Final = frozenset(each.service for each in KINDS.values() if each.page)


def services_at(command_version: int) -> tuple[str, ...]:
    """The names of the services that a cluster of this command version has, in alphabetical order."""
    return tuple(sorted(name for name, each in SERVICES.items() if each.since <= command_version))


def confirmable_tables(tables: dict[str, Any]) -> Iterator[tuple[dict[str, Any], str, dict[str, Any]]]:
    """Yield each table of CONFIRMABLE in a site file, which may be invalid: its parent, its service, and itself."""
    for service, path in CONFIRMABLE.items():
        above = path.rpartition(".")[0]
        parent = tables.get(above) if above else tables
        if isinstance(parent, dict) and isinstance(table := parent.get(service), dict):
            yield parent, service, table


def drop_unconfirmed(tables: dict[str, Any]) -> dict[str, Any]:
    """Remove the unconfirmed tables, and the option from the others, since no program knows it. Returns `tables`."""
    for parent, service, table in confirmable_tables(tables):
        if table.pop(CONFIRMED, True) is False:
            del parent[service]
    return tables


def has_pages_without_console(services: Collection[str]) -> bool:
    """Whether a machine with these services serves the host name of `[web]`, but is not trusted with the console."""
    return "console" not in services and not ROUTES.keys().isdisjoint(services)


def has_default_first_factor(application: Mapping[str, Any]) -> bool:
    """Whether an OpenID Connect application doesn't say who checks the password, so that Watchword does."""
    is_stated = application.get("first_factor") or application.get("password_checked")
    return application.get("kind") == "oidc" and not is_stated


def first_factor_of(application: Mapping[str, Any]) -> str | None:
    """An application's option `first_factor`, or its default."""
    return "directory" if has_default_first_factor(application) else application.get("first_factor")
