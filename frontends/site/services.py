"""Gives each service its options, from the tables of the site file. It is pure."""

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from pathlib import PurePath
from typing import Any, Final

import msgspec
from msgspec import Struct

from cluster.state.core.records import Role
from cluster.state.site import certificate_names
from cluster.state.site.declarations import BY_COMMAND, CONNECTORS, LOOK, ROUTES, SERVICE_OF, has_default_first_factor
from cluster.state.site.permitted_option import OPTION as PERMITTED
from cluster.state.site.permitted_option import WrongOption
from cluster.state.site.records import CONTENT_BYTES_MAX, GENERATED, SERVICE_ROLES, SIGNING_KEYS, saml_key_of
from connectors.directory import options as directory
from connectors.ldap import GLOBAL_CATALOG_PORTS
from connectors.look import check_accent
from frontends.addresses import parse_network
from frontends.api.options import PRIVATE
from frontends.errors import ConfigurationError
from frontends.ldap_proxy import options as ldap
from frontends.radius.options import can_share_address
from frontends.site import offsite, schema
from frontends.site.browsers import CERTIFICATE_OPTIONS, Entrance, console_url, entrances_of, haproxy_options
from frontends.site.haproxy import HaproxyOptions, socket_of
from frontends.site.keepalived import parse_addresses
from frontends.site.machine_options import MachineOptions
from frontends.site.reading import Reference, SiteError, Tables, check_as, plain, tables_in, uses_in
from frontends.web_server.options import UNIX, WebOptions

PROFILE: Final = "client.toml"
PAGES: Final = tuple(sorted(ROUTES))  # they share the address of [web]
HAPROXY: Final = "haproxy"  # a program's name and command; it is no client of the cluster
NO_CLIENTS: Final = (HAPROXY, offsite.SERVICE)  # the commands that get no certificate
RADIUS_STATE: Final = f"{GENERATED}radius-state"
LDAP_STATE: Final = f"{GENERATED}ldap-state"
WEB_STATE: Final = f"{GENERATED}web-state"
APP_STATE: Final = f"{GENERATED}app-state"
SIGNING_STATE: Final = f"{GENERATED}signing-state"

# By the words of each program's command.
OPTIONS: Final[dict[str, type[Struct]]] = {
    HAPROXY: HaproxyOptions,
    **{command: schema.options_of(each) for command, each in BY_COMMAND.items()},
}


@dataclass(frozen=True, slots=True)
class Program:
    """One process of a machine. `command`: a key of OPTIONS. `options` have a Reference for each secret."""

    name: str
    command: str
    services: tuple[str, ...]
    options: Tables


def validate_site_file(data: bytes) -> Tables:
    """The tables of a site file that gives every service valid options. Raises SiteError.

    What needs the secrets' values or a machine is checked by each agent, before it stops a running program.
    """
    tables = tables_in(data)
    _check_applications(tables)
    _check_directories(tables, needs_ids=any(map(_asks_first_factor, tables["applications"].values())))
    _check_networks(tables)
    _check_node_names(tables)
    _check_look(tables)
    _check_console(tables)
    _check_offsite(tables.get("backups", {}))
    for program in programs_of(tables, SERVICE_ROLES, MachineOptions(), PurePath()):
        check_as(program.options, OPTIONS[program.command], program.name)
        if len(msgspec.json.encode(plain(program.options))) > CONTENT_BYTES_MAX - 4096:
            raise SiteError(f"{program.name}: its options are larger than 1 MiB", advice="shorten them")
        _check_sign_in_pages(program)
    _check_ldap_proxy(tables)
    return tables


def _check_sign_in_pages(program: Program) -> None:
    if program.command != "web":
        return
    options = msgspec.convert(plain(program.options), WebOptions)
    try:
        for protocol in (options.oidc, options.saml):
            if protocol is not None:
                protocol.check()
    except ConfigurationError as error:
        raise SiteError(error.problem[:300], advice=error.advice) from error


def _check_node_names(tables: Tables) -> None:
    try:
        certificate_names.names_in(tables)
    except WrongOption as wrong:
        raise SiteError(wrong.problem[:300], advice=wrong.advice) from None


def _check_look(tables: Tables) -> None:
    try:
        check_accent(tables.get("organization", {}).get("accent_color", ""))
    except ConfigurationError as error:
        raise SiteError(f"organization.{error.problem}", advice=error.advice) from error


def _check_console(tables: Tables) -> None:
    for option in CERTIFICATE_OPTIONS:
        if option in tables.get("console", {}) and not console_url(tables):
            advice = "add console_url to the table [web], or remove this option"
            raise SiteError(f"console.{option}: the console has no host name of its own", advice=advice)


def _check_offsite(backups: Tables) -> None:
    for option, most in offsite.BACKUP_OPTIONS_MAX.items():
        if offsite.SERVICE in backups and backups.get(option, 0) > most:
            raise SiteError(f"backups.{option}: too long for off-site copies", advice=f"write at most {most}")


def _check_networks(tables: Tables) -> None:
    try:
        for table, option in (("web", "proxies"), ("console", "networks"), ("api", "networks")):
            for text in tables.get(table, {}).get(option) or ():
                parse_network(text, f"{table}.{option}")
        parse_addresses(tables.get("web", {}).get("floating_addresses", ()))
    except ConfigurationError as error:
        raise SiteError(error.problem[:300], advice=error.advice) from error


def _check_applications(tables: Tables) -> None:
    taken: dict[object, str] = {}
    at_network: dict[object, dict[str, Tables]] = {}
    for name, application in tables["applications"].items():
        place = f"applications.{name}"
        if name in {"portal", "console"}:
            raise SiteError(f"{place}: access rules use this name for Watchword's own {name}", advice="choose another")
        claims: dict[object, str] = (
            {"entra": "kind: there can be only one Entra ID"} if application["kind"] == "entra" else {}
        )
        if application["kind"] == "oidc":
            claims["id", application.get("id", name)] = "id: this client ID is taken"
        for option in ("addresses", "networks", "exempt_networks"):
            for text in application.get(option, ()):
                try:
                    network = parse_network(text, f"{place}.{option}")
                except ConfigurationError as error:
                    raise SiteError(error.problem[:300], advice=error.advice) from error
                if option == "addresses":
                    _claim_network(
                        name, application, str(network), at_network.setdefault((application["kind"], network), {})
                    )
        for claim, problem in claims.items():
            if taken.setdefault(claim, name) != name:
                raise SiteError(f"{place}.{problem}", advice=f"change it, or remove applications.{taken[claim]}")
        if application.get("password") == "ldap" and not _password_checks(tables):
            raise SiteError(f'{place}.password: "ldap" needs a directory', advice="add the table [directory]")
        if (
            application["kind"] == "plugin"
            and _asks_first_factor(application)
            and not has_synchronized_passwords(tables)
        ):
            advice = "add the table [directory] with [[directory.items]]"
            raise SiteError(f"{place}.first_factor: this needs a synchronized directory", advice=advice)
        if application["kind"] == "ldap" and not _password_checks(tables):
            raise SiteError(f"{place}: the LDAP proxy needs a directory", advice="add the table [directory]")
        if application.get("password") in {"radius", "relay"} and "upstream" not in tables.get("radius", {}):
            raise SiteError(f"{place}.password: this needs upstream servers", advice="add the table [radius.upstream]")


def _claim_network(name: str, options: Tables, network: str, holders: dict[str, Tables]) -> None:
    """Add an application to the `holders` of a network, if its port or its NAS-Identifiers tell it from the others."""
    for holder, other in holders.items():
        is_apart = can_share_address(options.get("nas_identifiers", ()), other.get("nas_identifiers", ()))
        if holder != name and not is_apart and options.get("port", 0) == other.get("port", 0):
            apart = "give one its own port" if options["kind"] == "ldap" else "give both their own nas_identifiers"
            advice = f"change it, or remove applications.{holder}, or {apart}"
            raise SiteError(f"applications.{name}.addresses: {network} is taken", field="addresses", advice=advice)
    holders[name] = options


def _check_directories(tables: Tables, *, needs_ids: bool) -> None:
    """Which options a directory needs depends on whether it is synchronized, and whether it checks passwords.

    `needs_ids`: a sign-in page checks passwords, for which it looks up accounts' permanent IDs.
    """
    is_asked = any("ldap" in {each.get("password"), each["kind"]} for each in tables["applications"].values()) or any(
        tables[each].get("ask_password", True) for each in ("portal", "console") if each in tables
    )
    taken: dict[str, str] = {}
    for name, table in directories_in(tables).items():
        place = name.replace("directory-", "directories.", 1)
        checks = (is_asked or needs_ids) and table.get("check_passwords", True)
        needed: dict[str, str] = {}
        if checks and (not table.get("bind_as") or (needs_ids and table.get("items"))):
            needed |= dict.fromkeys(("bind_name", "password"), "to check passwords, add it or bind_as")
            if not (base_of(table) or is_global_catalog(table)):
                needed["base"] = 'to check passwords, add it, such as base = "DC=corp,DC=example"'
        if table.get("items"):
            needed |= dict.fromkeys(("kind", "bind_name", "password"), f"add it, since [[{place}.items]] needs it")
        if table.get("change_passwords") and table.get("kind") != "active-directory":
            raise SiteError(
                f'{place}.change_passwords: this needs kind = "active-directory"', advice="remove the option"
            )
        for option, advice in needed.items():
            if not table.get(option):
                raise SiteError(f"{place}.{option}: missing", advice=advice)
        for domain in (table.get("domains") or [""]) if checks else ():
            if (other := taken.setdefault(domain.casefold(), place)) != place:
                problem = f"{other} also has {domain}" if domain else f"missing here and in {other}"
                advice = "give each domain to one directory, or write check_passwords = false"
                raise SiteError(f"{place}.domains: {problem}", advice=advice)


def _check_ldap_proxy(tables: Tables) -> None:
    if "ldap" not in services_in(tables):
        return
    options = msgspec.convert(plain(_ldap(tables, MachineOptions()) | {"profile": PROFILE}), ldap.Options)
    for client in options.clients:
        if bool(options.certificate_file) != bool(options.key) or not (options.key or client.allow_plain):
            advice = "add the table [ldap] with certificate_file and key, or the table [web]"
            raise SiteError(
                f"applications.{client.name}: the LDAP proxy needs a certificate and its key", advice=advice
            )
        try:
            ldap.directory_of(client, options.ldap)
        except ConfigurationError as error:
            raise SiteError(error.problem, advice=error.advice) from error


def services_in(tables: Tables) -> list[str]:
    """The services that the site needs: those with a table, except that applications decide for their kinds."""
    needed = {SERVICE_OF.get(each["kind"]) for each in tables["applications"].values()}
    needed |= tables.keys() - {*SERVICE_OF.values(), "directory"}
    if any(each.get("items") for each in directories_in(tables).values()):
        needed.add("directory")
    needed |= tables.get("backups", {}).keys() & {offsite.SERVICE}
    return [each for each in SERVICE_ROLES if each in needed]


def needs_of(tables: Tables) -> dict[str, dict[str, list[str]]]:
    """What the cluster must know of a site: each service's roles, secrets and applications, and the secrets' uses."""
    roles = {}
    secrets = {}
    options = []
    for service in services_in(tables):
        own = all_options_of(service, tables)
        roles[service] = roles_of(service, tables)
        secrets[service] = sorted(uses_in(own))
        options += own
    applications = {service: sorted(dict(_applications(tables, kind))) for kind, service in SERVICE_OF.items()}
    return {"roles": roles, "secrets": secrets, "uses": uses_in(options), "application_keys": applications}


def all_options_of(service: str, tables: Tables) -> list[Tables]:
    """The options of everything that a machine may run for this service."""
    machine = MachineOptions(haproxy=True)  # such a machine needs all that another one does
    orders = [order_of(each) for each in entrances_of(tables, [service], machine) if each.source == "acme"]
    return [each.options for each in (*programs_of(tables, [service], machine, PurePath()), *orders)]


def roles_of(service: str, tables: Tables) -> list[str]:
    return sorted(map(str, SERVICE_ROLES[service] - (set() if _exempts(tables) else {Role.EXEMPTIONS})))


def _exempts(tables: Tables) -> bool:
    return any(
        each.get("exempt_networks") or False in (each.get("require_token"), each.get("require_user_match"))
        for each in tables["applications"].values()
    )


def programs_of(tables: Tables, allowed: Collection[str], machine: MachineOptions, kept: PurePath) -> list[Program]:
    """The programs of a machine that may run these services. `kept`: a directory for files that outlast a restart."""
    services = [each for each in services_in(tables) if each in allowed]
    programs = []
    if "radius" in services:
        programs.append(Program("radius", "radius", ("radius",), _radius(tables, machine)))
    if "ldap" in services:
        programs.append(Program("ldap", "ldap", ("ldap",), _ldap(tables, machine)))
    for name in filter(CONNECTORS.__contains__, services):
        if name == "directory":
            programs += _synchronizations(tables)
        else:
            options = _supplied_options(name, tables, machine, kept) | tables[name]
            programs.append(Program(name, CONNECTORS[name].command, (name,), options))
    if (name := offsite.SERVICE) in services:
        programs.append(Program(name, name, (name,), tables["backups"][name]))
    programs += _web_programs(tables, services, machine)
    return [
        each if each.command in NO_CLIENTS else replace(each, options=each.options | {"profile": PROFILE})
        for each in programs
    ]


def _supplied_options(connector: str, tables: Tables, machine: MachineOptions, kept: PurePath) -> Tables:
    """The options that a connector gets from the machine and from other tables. Its own table takes precedence."""
    match connector:
        case "mail":
            has_portal = {"portal", "web"} <= tables.keys()
            links = {"enrolment": {"url": f"{tables['web']['address'].rstrip('/')}/enrol"}} if has_portal else {}
            return links | _organization(tables)
        case "alerts":
            uses_mail = "mail" in tables and tables["alerts"].get("to")
            server = {"mail": _only(tables["mail"], ("sender", "server"))} if uses_mail else {}
            return {"organization": _organization(tables)["organisation"], **server}
        case "calls":
            return {"address": machine.calls_address}
        case "syslog":
            return {"checkpoint": str(kept / "syslog.json")}
    return {}


def _applications(tables: Tables, kind: str) -> Iterator[tuple[str, Tables]]:
    for name, application in tables["applications"].items():
        if application["kind"] == kind:
            yield name, _only(application, application.keys() - {"kind", PERMITTED})


def _keys(name: str) -> Reference:
    return Reference(name, "keys", (name,))


def _organization(tables: Tables) -> Tables:
    table = tables.get("organization", {})
    return {"organisation": table.get("name", ""), "contact": table.get("contact", "")} | _only(table, LOOK)


def _radius(tables: Tables, machine: MachineOptions) -> Tables:
    clients = [{"name": name, **each} for name, each in _applications(tables, "radius")]
    own = tables.get("radius", {})
    bind_names = {each.get("bind_name", "") for each in directories_in(tables).values()}
    passes_on = {"upstream", "forward"} & own.keys() and any(bind_names)  # other servers may ask the same directory
    return {
        **own,
        **({"bind_names": sorted(filter(None, bind_names))} if passes_on else {}),
        "listen": list(machine.with_ipv6(machine.radius_listen)),
        "state_key": Reference(RADIUS_STATE, "secret", (RADIUS_STATE,)),
        "clients": clients,
        **({"ldap": _password_checks(tables)} if any(each.get("password") == "ldap" for each in clients) else {}),
    }


def _ldap(tables: Tables, machine: MachineOptions) -> Tables:
    """Without a certificate of its own, the proxy gets the one of `[web]`."""
    own = tables.get("ldap", {})
    borrows = "web" in tables and not (own.get("certificate_file") or own.get("key"))
    return {
        **own,
        **(entrances_of(tables, ["portal"], MachineOptions())[0].tls_options() if borrows else {}),
        "listen": list(machine.with_ipv6(machine.ldap_listen)),
        "state_key": Reference(LDAP_STATE, "secret", (LDAP_STATE,)),
        "clients": [{"name": name, **each} for name, each in _applications(tables, "ldap")],
        "ldap": _password_checks(tables),
    }


def _web_programs(tables: Tables, services: Collection[str], machine: MachineOptions) -> Iterator[Program]:
    """Behind HAProxy each service has a process, with only its own role and keys. Otherwise one serves all pages."""
    entrances = entrances_of(tables, services, machine)
    for entrance in entrances:
        if not machine.haproxy:
            own = {"listen": [*entrance.listen], **entrance.tls_options()}
            pages = tuple(sorted(entrance.services))
            yield Program(entrance.table, "web", pages, _web(tables, pages, machine) | own)
            continue
        for service in entrance.services:
            yield Program(
                service, "web", (service,), _web(tables, (service,), machine) | {"listen": [UNIX + socket_of(service)]}
            )
    if entrances and machine.haproxy:
        served = tuple(each for entrance in entrances for each in entrance.services)
        proxies = _only(tables.get("web", {}), ["proxies"])
        yield Program(HAPROXY, HAPROXY, served, haproxy_options(entrances, machine) | proxies)


def order_of(entrance: Entrance) -> Program:
    """The job that orders the entrance's certificate by ACME."""
    return Program(entrance.table, "acme", (), entrance.acme_options())


def state_of(pages: Collection[str]) -> str:
    """The secret that seals the forms of a program with these services.

    It is that of the most powerful one, since a program that has the key could forge the steps of a sign-in there.
    """
    by_power = ("saml", "entra", "oidc", "console", *sorted({*pages} - {"portal"}), "portal")
    first = next(each for each in by_power if each in pages)
    return {"entra": SIGNING_STATE, "portal": WEB_STATE}.get(first, f"{GENERATED}{first}-state")


def _web(tables: Tables, pages: Collection[str], machine: MachineOptions) -> Tables:
    """The options of a web program, except where it listens and its certificate."""
    shared = tables.get("web", {})
    options = _only(shared, shared.keys() - {"address", "console_url", "floating_addresses", *CERTIFICATE_OPTIONS})
    options |= _organization(tables) | {"state_keys": _keys(state_of(pages))}
    if "app" in pages:
        options.pop("pins", None)
        return options | {"base": tables["app"]["address"], "app": {"store_app": tables["app"].get("store_app", False)}}
    options["base"] = shared["address"]
    if "portal" in tables and "portal" not in pages:
        options["portal_elsewhere"] = True
    for name in {"portal", "console"} & set(pages):
        own = _only(tables[name], tables[name].keys() - CERTIFICATE_OPTIONS - {PERMITTED})
        checks = _password_checks(tables) if own.pop("ask_password", True) else []
        options[name] = own | ({"ldap": checks} if checks else {})
    if "api" in pages:
        options["api"] = _only(tables.get("console", {}), ["networks"]) | tables["api"]
    if "console" in pages:
        options["console"].setdefault("networks", [*PRIVATE])
        if (own_state := state_of(["console"])) != state_of(pages):
            options["console"]["cookie_keys"] = _keys(own_state)
        if url := console_url(tables):
            options["base"] = url
            options["console"]["own_host_name"] = True
    if "plugins" in pages:
        clients = [{"name": name, **each} for name, each in _applications(tables, "plugin")]
        options["plugins"] = {**tables.get("plugins", {}), "clients": clients}
        if any(map(_asks_first_factor, clients)):
            options["plugins"]["ldap"] = account_checks(tables)
    if "oidc" in pages:
        clients = [
            {"id": name, "name": name, **each, "application_key": name} for name, each in _applications(tables, "oidc")
        ]
        options["oidc"] = {**tables.get("oidc", {}), "clients": clients, "signing_keys": _keys(SIGNING_KEYS["oidc"])}
        asks_password = any(map(_asks_first_factor, clients)) or checks_passwords_by_default(tables)
        if asks_password and (ldap := account_checks(tables)):
            options["oidc"]["ldap"] = ldap
    if "saml" in pages:
        options["saml"] = _saml(tables)
    if "entra" in pages:
        name, own = next(_applications(tables, "entra"))
        options["entra"] = {**own, "application_key": name, "signing_keys": _keys(SIGNING_KEYS["entra"])}
    if machine.mailbox is not None:
        options["mailbox"] = msgspec.to_builtins(machine.mailbox)
    return dict(sorted(options.items()))


def _saml(tables: Tables) -> Tables:
    clients = []
    checks = account_checks(tables)
    for name, application in _applications(tables, "saml"):
        key = Reference(saml_key_of(name), "secret", (saml_key_of(name),))
        clients.append({"name": name, **application, "application_key": name, "signing_key": key})
    return {**tables.get("saml", {}), "clients": clients, **({"ldap": checks} if checks else {})}


def directories_in(tables: Tables) -> dict[str, Tables]:
    """By the name of each directory's program, which is also the default name of its lease."""
    further = {f"directory-{name}": each for name, each in tables.get("directories", {}).items()}
    return ({"directory": tables["directory"]} if "directory" in tables else {}) | further


def _only(table: Tables, options: Collection[str]) -> Tables:
    return {option: value for option, value in table.items() if option in options}


def is_global_catalog(table: Tables) -> bool:
    return all(each.endswith(tuple(f":{port}" for port in GLOBAL_CATALOG_PORTS)) for each in table["servers"])


def base_of(table: Tables) -> str:
    """Where users are searched. In Active Directory, the default is the domain of the account and of all servers."""
    if table.get("base") or table.get("kind") != "active-directory" or is_global_catalog(table):
        return str(table.get("base", ""))
    domain = table.get("bind_name", "").partition("@")[2].lower()
    if not domain or any(each.lower().partition(".")[2].partition(":")[0] != domain for each in table["servers"]):
        return ""
    return ",".join(f"DC={part}" for part in domain.split("."))


def _password_checks(tables: Tables) -> list[Tables]:
    """The tables `[[ldap]]` of front ends. With `bind_as`, they don't need the account that reads the directory."""
    checks = []
    for table in directories_in(tables).values():
        if not table.get("check_passwords", True):
            continue
        account = () if table.get("bind_as") else ("bind_name", "password")
        check = _only(table, ("servers", "base", "ca_file", "allow_plain", *account, *schema.OF_PASSWORDS))
        if account and (base := base_of(table)):
            check["base"] = base
        if account and (names := table.get("attributes", {}).get("user_name")):
            check.setdefault("name_attribute", names)  # a sign-in must find the name that was synchronized
        checks.append(check | {"timeout_s": table.get("password_timeout_s", 3.0)})
    return checks


def account_checks(tables: Tables) -> list[Tables]:
    """The tables `[[ldap]]` of the sign-in pages. They need accounts' permanent IDs, so `bind_as` is not enough."""
    searching = {
        name: _only(each, each.keys() - {"bind_as"}) if each.get("items") else each
        for name, each in directories_in(tables).items()
    }
    return _password_checks({"directories": searching})


def has_synchronized_passwords(tables: Tables) -> bool:
    return any(each.get("items") and each.get("check_passwords", True) for each in directories_in(tables).values())


def _asks_first_factor(application: Tables) -> bool:
    return application.get("first_factor") == "directory"


def checks_passwords_by_default(tables: Tables) -> bool:
    """Whether an OpenID Connect application leaves the password to the directories by default, and they can check it.

    If they can't, the file is still valid, and only that application's sign-ins are refused.
    """
    if not any(map(has_default_first_factor, tables["applications"].values())):
        return False
    try:
        _check_directories(tables, needs_ids=True)
    except SiteError:
        return False
    return has_synchronized_passwords(tables)


def _synchronizations(tables: Tables) -> Iterator[Program]:
    for name, table in directories_in(tables).items():
        if table.get("items"):
            options: dict[str, Any] = {"lease": name[:64], **_only(table, directory.Options.__struct_fields__)}
            options["directory"] = _only(table, directory.DirectoryOptions.__struct_fields__)
            yield Program(name, CONNECTORS["directory"].command, ("directory",), options)
