"""Merges the options of hand-written files into the site file. It is pure, and the inverse of `services.programs_of`.

Each program must get the options that it had. Where the site has one value for several files and they disagree, the
import is refused, unless the difference can't affect a sign-in: then the first value is kept, with a note.
"""

import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import count
from typing import Any, Final

import msgspec
from cryptography import x509
from msgspec import NODEFAULT, Struct, inspect

from cluster.state.site.declarations import CONNECTORS, LOOK
from cluster.state.site.records import SIGNING_KEYS, saml_key_of
from frontends.site import schema, services, texts
from frontends.site.reading import PREFIX, SiteError, Tables, choices_of, is_secret, parse_site_file

PRESENT: Final = "the present site"
ADVICE: Final = "make them agree, or leave this file out and keep running its program by hand"
# A file without one of these options doesn't object to another file's value.
OPTIONAL: Final = frozenset({"upstream", "accounting", "name", "contact"})
HARMLESS: Final = frozenset({"log_level", "posts_per_second", "password_timeout_s", "binds_max"})
# What the synchronization and the check of passwords share, if they are in one table.
CONNECTION: Final = ("servers", "base", "ca_file", "allow_plain")
ACCOUNT: Final = ("bind_name", "password")


@dataclass(frozen=True, slots=True)
class Content:
    """What a file or a folder holds, in place of its name."""

    data: bytes = field(repr=False)
    path: str = field(compare=False)


@dataclass(frozen=True, slots=True)
class Source:
    """A hand-written file. `command`: a key of `services.OPTIONS`. `options` come from `essential`."""

    name: str
    command: str
    options: Tables


@dataclass(frozen=True, slots=True)
class Imported:
    """The new site file. `secrets`: the values to set in turn, so that the last is the present one.

    `notes` say what was left out. `agent_lines`: the lines for `agent.toml`, by the file that they come from.
    """

    text: str
    secrets: dict[str, list[Content]]
    notes: list[str]
    agent_lines: dict[str, list[str]]


def essential(
    table: Tables, kind: type[Struct], read: Callable[[str, str, bool], object] | None = None, proxy: str = ""
) -> Tables:
    """The options that differ from their defaults, and each option `proxy`, by default with the value `proxy`.

    `read` replaces each name of a file. It gets the name, the option's place, and whether it is a secret.
    """

    def walk(value: Any, expected: inspect.Type, place: str) -> Any:
        for choice in choices_of(expected):
            if isinstance(choice, inspect.StructType) and isinstance(value, dict):
                fields = {one.name: one for one in choice.fields}
                given = {**value, "proxy": value.get("proxy", proxy)} if "proxy" in fields else value
                found = {key: walk(item, fields[key].type, f"{place}.{key}") for key, item in given.items()}
                return {
                    key: item for key, item in found.items() if key == "proxy" or not _is_default(item, fields[key])
                }
            if isinstance(choice, inspect.VarTupleType | inspect.ListType) and isinstance(value, list):
                return [walk(item, choice.item_type, place) for item in value]
            if isinstance(choice, inspect.StrType) and isinstance(value, str) and value and read is not None:
                is_file = place.rpartition(".")[2] in schema.FILES | schema.FOLDERS
                return read(value, place[1:], is_secret(choice)) if is_file or is_secret(choice) else value
        return value

    return dict(walk(table, inspect.type_info(kind), ""))


def _is_default(value: object, option: inspect.Field) -> bool:
    if option.default_factory is not NODEFAULT:
        return not value
    return value == (list(option.default) if isinstance(option.default, tuple) else option.default)


def convert_to_site_file(present: str, stored: Collection[str], sources: Sequence[Source]) -> Imported:
    """The site file `present` with these files. `stored`: the names of the cluster's secrets. Raises SiteError."""
    site = _Site(present, sources)
    # Tables that others depend on come first.
    order = ("connector directory", "radius", "web")
    for source in sorted(sources, key=lambda each: ((*order, each.command).index(each.command), "app" in each.options)):
        site.add(source)
    secrets = dict(site.keys)
    text = texts.with_tables(present, _replace_contents_with_names(site.tables, "", secrets, stored))
    try:
        services.validate_site_file(text.encode())
    except SiteError as error:
        files = ", ".join(each.name for each in sources)
        raise SiteError(f"with {files}, the site would be invalid: {error.message}", advice=error.advice) from error
    return Imported(text, secrets, list(dict.fromkeys(site.notes)), site.agent_lines)


def _replace_contents_with_names(
    value: Any, place: str, secrets: dict[str, list[Content]], stored: Collection[str]
) -> Any:
    """The value with "secret:NAME" for each Content, which is added to `secrets`. No stored secret is replaced."""
    if isinstance(value, dict):
        return {
            key: _replace_contents_with_names(each, f"{place}.{key}", secrets, stored) for key, each in value.items()
        }
    if isinstance(value, list):
        return [_replace_contents_with_names(each, place, secrets, stored) for each in value]
    if not isinstance(value, Content):
        return value
    if place.endswith(".ca_file"):  # only this kind may be shared
        wanted = "ca"
        for name, values in secrets.items():
            if re.fullmatch(r"ca(-[0-9]+)?", name) and values == [value] and b"CERTIFICATE" in value.data:
                return PREFIX + name
    else:
        wanted = re.sub(r"^\.(applications|directories)\.(.+?)(\.secret)?$", r"\2", place).strip(".").replace(".", "-")
    name = _free(wanted, {*secrets, *stored})
    secrets[name] = [value]
    return PREFIX + name


def _free(wanted: str, taken: Collection[str]) -> str:
    names = (wanted[:64] if number == 1 else f"{wanted[:58]}-{number}" for number in count(1))
    return next(each for each in names if each not in taken)


def _take(table: Tables, options: Collection[str]) -> Tables:
    """Remove these options from the table, and return them."""
    return {option: table.pop(option) for option in options if option in table}


def _proxies(value: object) -> Iterator[Tables]:
    """The tables that have an option `proxy`."""
    if isinstance(value, dict) and isinstance(value.get("proxy"), str):
        yield value
    if isinstance(value, dict | list):
        for key, item in value.items() if isinstance(value, dict) else enumerate(value):
            if key not in {"fields", "unicode_fields", "headers", "domains", "domain_aliases", "groups"}:  # any keys
                yield from _proxies(item)


def _copy_tables(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _copy_tables(each) for key, each in value.items()}
    return [_copy_tables(each) for each in value] if isinstance(value, list) else value


def _agree(have: Any, new: Any) -> bool:
    """Whether two values are equal. A stored secret can't be read, so it agrees with any content."""
    if isinstance(have, dict) and isinstance(new, dict):
        return have.keys() == new.keys() and all(_agree(have[key], new[key]) for key in have)
    if isinstance(have, list) and isinstance(new, list):
        return len(have) == len(new) and all(map(_agree, have, new, strict=True))
    return have == new or (isinstance(have, str) and have.startswith(PREFIX) and isinstance(new, Content))


class _Site:
    """The tables while files are merged into them, with a Content for each new secret."""

    def __init__(self, present: str, sources: Sequence[Source]) -> None:
        checked = services.validate_site_file(present.encode())
        self.tables = parse_site_file(present.encode())
        self.keys: dict[str, list[Content]] = {}
        self.notes: list[str] = []
        self.agent_lines: dict[str, list[str]] = {}
        self._file = ""  # that is being merged
        self._running = services.services_in(checked)
        self._used = services.needs_of(checked)["uses"].keys()
        self._origins: dict[str, str] = {}  # the file that each table or key comes from
        self._applications: dict[tuple[str, str], str] = {}  # their names in the site, by kind and former name
        proxies = [table["proxy"] for each in sources for table in _proxies(each.options) if table["proxy"]]
        # A new [proxy] must not redirect the services that the site has already.
        if proxies and "proxy" not in self.tables and not {"mail", "texts", "push", "entra"} & {*self._running}:
            self.tables["proxy"] = {"address": max(proxies, key=proxies.count)}
        self._proxy = self.tables.get("proxy", {}).get("address", "")

    def add(self, source: Source) -> None:
        self._file = source.name
        options = _copy_tables(source.options)
        del options["profile"]
        self._inherit_proxy(options)
        match source.command:
            case "radius":
                self._radius(options)
            case "web":
                self._web(options)
            case "connector directory":
                self._synchronization(options)
            case _:
                name = next(name for name, each in CONNECTORS.items() if each.command == source.command)
                self._connector(name, options)

    def _inherit_proxy(self, options: Tables) -> Tables:
        for table in [*_proxies(options)]:
            if table["proxy"] == self._proxy:
                del table["proxy"]
        return options

    def _conflict(self, option: str, place: str) -> SiteError:
        other = self._origins.get(place, PRESENT)
        return SiteError(f"{self._file}: {option} differs from {other}, and the site has one {place}", advice=ADVICE)

    def _compare(self, have: Tables, new: Tables, place: str, written: Callable[[str], str]) -> None:
        """Raises SiteError for an option that differs. `written` gives an option's name in the file."""
        for option in {**have, **new}:
            if not _agree(have.get(option), new.get(option)):
                if option not in HARMLESS:
                    raise self._conflict(written(option), place)
                self.notes.append(f"{self._file}: {written(option)} is left out, since {place} has another value")
            elif have.get(option) != new.get(option):
                self.notes.append(f"{self._file}: {written(option)} keeps the secret that {place} names already")

    def _put(
        self, name: str, new: Tables, prefix: str = "", renamed: Mapping[str, str] = {}, only: Collection[str] = ()
    ) -> None:
        """Merge options into a table. `prefix` and `renamed` give their names in the file. `only`: compare these."""
        place = f"[{name}]"
        is_new = name not in self.tables
        table = self.tables.setdefault(name, {})
        have = {} if is_new else self._inherit_proxy(essential(table, schema.TABLES[name], proxy=self._proxy))
        # A file means the default where it is silent. So does the present site, for the names that its users type.
        fixed = ("domains", "domain_aliases") if name in self._running else ()
        added = {
            option: value
            for option, value in new.items()
            if option not in have and (option in OPTIONAL or (place not in self._origins and option not in fixed))
        }
        table |= added
        compared = (each for each in have if (each in new or each not in OPTIONAL) and (not only or each in only))
        have = {option: have[option] for option in compared} | added
        self._compare(have, new, place, lambda option: prefix + renamed.get(option, option))
        self._origins.setdefault(place, self._file if is_new else PRESENT)

    def _note_agent_option(self, option: str, value: object) -> None:
        self.agent_lines.setdefault(self._file, []).append(f"{option} = {msgspec.json.encode(value).decode()}")

    def _organization(self, options: Tables) -> None:
        table = {"name": options.pop("organisation", ""), **{each: options.pop(each, "") for each in LOOK}}
        if given := {option: value for option, value in table.items() if value}:
            self._put("organization", given, renamed={"name": "organisation"})

    def _application(self, kind: str, former: str, options: Tables) -> None:
        applications = self.tables.setdefault("applications", {})
        table = {"kind": kind, **options}
        if kind in {"radius", "plugin"} and (former != former.lower() or former in applications):
            table.setdefault("application", former)  # the name in the audit trail
        if name := self._applications.get((kind, former)):  # from the file of another server
            have, new = ({"application": former, **each} for each in (applications[name], table))
            self._compare(have, new, f"[applications.{name}]", lambda option: f"{option} of {former}")
            return
        name = former.lower()
        if applications.get(name, {}).get("kind") == kind and f"[applications.{name}]" not in self._origins:
            advice = f"rename it in the file, or run: watchword application remove {name}"
            raise SiteError(f"{self._file}: the site has an application {name} already", advice=advice)
        name = _free(name, applications)
        if kind in {"radius", "plugin"} and name != former:
            table.setdefault("application", former)
        applications[name] = table
        self._applications[kind, former] = name
        self._origins[f"[applications.{name}]"] = self._file

    def _state_keys(self, name: str, keys: list[Content]) -> None:
        """The first key seals, so it becomes the present value."""
        if name in self._used or self.keys.setdefault(name, keys[::-1]) != keys[::-1]:
            self.notes.append(f"{self._file}: the site has another state key, so sign-ins in progress must start again")

    def _signing_keys(self, service: str, keys: list[Content]) -> None:
        name = SIGNING_KEYS[service]
        option = f"{service}.signing_keys"
        try:
            keys = sorted({*keys}, key=lambda each: x509.load_pem_x509_certificate(each.data).not_valid_before_utc)
        except ValueError:
            raise SiteError(f"{self._file}: {option}: a file has no certificate", advice="name the right one") from None
        if len(keys) > 2:
            raise SiteError(f"{self._file}: {option}: the site keeps two keys", advice="remove the oldest ones")
        if name in self._used:
            advice = "remove the site's applications of this kind first, or keep running this program by hand"
            raise SiteError(f"{self._file}: {option}: the site signs with another key already", advice=advice)
        if self.keys.setdefault(name, keys) != keys:
            raise self._conflict(option, name)
        self._origins.setdefault(name, self._file)

    def _radius(self, options: Tables) -> None:
        self._note_agent_option("radius_listen", options.pop("listen"))
        self._state_keys(services.RADIUS_STATE, [options.pop("state_key")])
        self._password_checks(options.pop("ldap", []), "ldap")
        if options.pop("bind_names", None):
            self.notes.append(f"{self._file}: bind_names is left out, since the site takes them from its directories")
        for client in options.pop("clients"):
            client.setdefault("password", "passcode")  # the file's default, which a new table must state
            self._application("radius", client.pop("name"), client)
        self._put("radius", options)

    def _web(self, options: Tables) -> None:
        self._organization(options)
        listen = options.pop("listen")
        keys = options.pop("state_keys")
        if options.pop("mailbox", None):
            self.notes.append(f"{self._file}: [mailbox] is left out, since it is only for development")
        pages = _take(options, services.PAGES)
        app = options.pop("app", None)
        options = {"address": options.pop("base"), **options}
        if pages:
            self._note_agent_option("web_listen", listen)
            self._state_keys(services.state_of(pages), keys)
            self._put("web", options, renamed={"address": "base"})
            for name, table in pages.items():
                self._page(name, table)
        if app is not None:
            self._note_agent_option("app_listen", listen)
            self._state_keys(services.APP_STATE, keys)
            self._put("app", _take(options, ("address", "certificate_file", "key")) | app, renamed={"address": "base"})
            if "certificate_file" not in self.tables["app"]:  # otherwise it would get those of [web]
                self.tables["app"] |= {"certificate_file": "", "key": ""}
            options.pop("pins", None)
            if "web" in self.tables:
                self._put("web", options, only=("proxies", "translations", *HARMLESS))
            elif "proxies" in options:
                advice = "import it together with the file of your web pages, or add [web] to the site first"
                raise SiteError(f"{self._file}: proxies belongs to [web], which the site lacks", advice=advice)
            else:
                self.notes += [f"{self._file}: {each} is left out, since the site has no [web]" for each in options]

    def _page(self, name: str, table: Tables) -> None:
        if name in SIGNING_KEYS:
            self._signing_keys(name, table.pop("signing_keys"))
        if name == "entra":
            if "people_file" in table:
                self.notes.append(f"{self._file}: entra.people_file is copied; store later changes with `secret set`")
            self._application("entra", "entra", table)
            return
        if name == "console" and "networks" not in table:
            self.notes.append(f"{self._file}: the site's console answers only private networks: see console.networks")
        if name in {"portal", "console"}:
            self._password_checks(checks := table.pop("ldap", []), f"{name}.ldap")
            table |= {} if checks else {"ask_password": False}
        if name == "saml":
            self._saml(table)
        for client in table.pop("clients", ()):
            self._application(*(("oidc", client["id"]) if name == "oidc" else ("plugin", client.pop("name"))), client)
        self._put(name, table, f"{name}.", {"ask_password": "ldap"})

    def _saml(self, table: Tables) -> None:
        """An application keeps its name and its key, since gateways know both."""
        self._password_checks(table.pop("ldap", []), "saml.ldap")
        for client in table.pop("clients"):
            name = client.pop("application_key")
            key = client.pop("signing_key")
            self._application("saml", name, client)
            if self._applications["saml", name] != name or self.keys.setdefault(saml_key_of(name), [key]) != [key]:
                advice = "give it another application_key in lowercase, and enter its new URLs at the gateway"
                raise SiteError(f"{self._file}: the SAML application {name} can't keep its name", advice=advice)

    def _connector(self, name: str, options: Tables) -> None:
        if name == "mail":
            self._organization(options)
        if name == "calls" and "address" in options:
            self._note_agent_option("calls_address", options.pop("address"))
        if name == "syslog":
            checkpoint = options.pop("checkpoint", "checkpoint.json")
            self.notes.append(
                f"{self._file}: after stopping the connector, copy {checkpoint} to syslog.json in the agent's"
                " directory; otherwise events are sent again"
            )
            if options.pop("host_name", ""):
                self.notes.append(f"{self._file}: host_name is left out; messages will have the machine's name")
        self._put(name, options)
        if name == "mail" and "portal" in self.tables and self._origins["[mail]"] != PRESENT:
            self.tables["mail"].setdefault("enrolment", {})  # otherwise emails would gain a link to the portal

    def _directories(self) -> dict[str, Tables]:
        further = {f"[directories.{name}]": each for name, each in self.tables.get("directories", {}).items()}
        return ({"[directory]": self.tables["directory"]} if "directory" in self.tables else {}) | further

    def _synchronization(self, options: Tables) -> None:
        new = {**options.pop("directory"), **options, "lease": options.get("lease", "directory")}
        for place, table in self._directories().items():
            lease = table.get("lease", place.strip("[]").replace("directories.", "directory-"))
            if table.get("items") and lease == new["lease"]:
                have = essential(table, schema.DIRECTORY) | {"lease": lease}
                _take(have, (*schema.OF_PASSWORDS, "password_timeout_s", "check_passwords"))
                self._compare(have, new, place, lambda option: f"{option} (with the lease {new['lease']})")
                return
        self._directory(new, new["lease"])

    def _password_checks(self, given: Tables | list[Tables], option: str) -> None:
        """All front ends check passwords in the same directories, so the first file decides."""
        checks = [given] if isinstance(given, dict) else given
        for check in checks:
            if "timeout_s" in check:
                check["password_timeout_s"] = check.pop("timeout_s")
        present = {place: each for place, each in self._directories().items() if each.get("check_passwords", True)}
        if not present:
            for check in checks:
                self._directory(check, check.get("domains", ["passwords"])[0])
        elif checks:
            by_domains = {frozenset(each.get("domains", ())): each for each in checks}
            if by_domains.keys() != {frozenset(each.get("domains", ())) for each in present.values()}:
                raise self._conflict(f"{option}.domains", next(iter(present)))
            for place, table in present.items():
                shared = (*CONNECTION, *(() if table.get("bind_as") else ACCOUNT), *schema.OF_PASSWORDS)
                have = _take(essential(table, schema.DIRECTORY), (*shared, "password_timeout_s"))
                if not table.get("bind_as") and (base := services.base_of(table)):
                    have["base"] = base
                new = by_domains[frozenset(table.get("domains", ()))]
                self._compare(have, new, place, lambda name: f"{option}.{name.removeprefix('password_')}")

    def _directory(self, new: Tables, name: str) -> None:
        """Add a synchronization or a check of passwords, in the table of the other one if they connect alike."""
        is_check = "items" not in new
        for place, table in self._directories().items():
            is_taken = table.get("check_passwords", True) if is_check else table.get("items")
            if is_taken or not {*table["servers"]} & {*new["servers"]}:
                continue
            have = essential(table, schema.DIRECTORY)
            check, sync = (new, have) if is_check else (have, new)
            shared = (*CONNECTION, *(() if "bind_as" in check else ACCOUNT))
            differing = [each for each in shared if not _agree(have.get(each), new.get(each))]
            is_default_base = "base" not in sync and check.get("base", "").lower() == services.base_of(sync).lower()
            if not differing or (differing == ["base"] and is_default_base):
                table |= {option: value for option, value in new.items() if option not in shared or option not in have}
                if is_check:
                    del table["check_passwords"]
                if "user_name" in sync.get("attributes", {}) and "bind_as" not in check:
                    table.setdefault("name_attribute", "")  # otherwise the check would use the synchronized name
                return
            self.notes.append(
                f"{self._file}: the directory gets a table of its own, since {differing[0]} differs from {place}"
            )
        table = new if is_check else new | {"check_passwords": False}
        if "directory" not in self.tables:
            self.tables["directory"] = table
            place = "[directory]"
        else:
            further = self.tables.setdefault("directories", {})
            name = _free(re.sub(r"[^a-z0-9]+", "-", name.lower()).strip("-")[:50] or "other", further)
            further[name] = table
            place = f"[directories.{name}]"
        self._origins[place] = self._file
