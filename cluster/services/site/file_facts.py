"""Reads the console's URL, the applications' groups and the destinations of data from a site file. It is pure.

A destination is a backup recipient, the backup folder, or an outside server, which may receive passwords. The node
reads them itself, so the audit trail does not depend on what a client says about its file.
"""

import re
from collections.abc import Iterator, Mapping
from functools import lru_cache
from typing import Any, Final, NamedTuple

from cluster.services.site.new_options import new_options
from cluster.state.core.names import GROUP
from cluster.state.core.sourced_groups import SourcedGroup
from cluster.state.rules.records import OWN_APPLICATIONS, PORTAL
from cluster.state.site.declarations import (
    CONFIRMABLE,
    CONFIRMED,
    DESTINATIONS,
    DISCONNECTING,
    ENTRA_NAME,
    ROUTES,
    SERVICE_OF,
    confirmable_tables,
)
from cluster.state.site.records import (
    FLOATING_ADDRESSES_MAX,
    SECRET_NAME,
    FileFacts,
    PluginOrigins,
    Program,
    display_option,
)
from watchword.stored_texts import stored_toml_of

LENGTH_MAX: Final = 400  # of a destination's text
_OPTIONS: Final = frozenset(
    {*DESTINATIONS, *DISCONNECTING.values(), "provider", "token_url", "recipients", "directory"}
)
_WEB_ADDRESS: Final = re.compile(r"https?://[A-Za-z0-9.-]{1,253}(?::[0-9]{1,5})?")
_IPV4: Final = re.compile(r"[0-9.]{7,15}")
_PRIVATE: Final = re.compile(r"(?<=//)[^/?#]*@|\?.*")  # the parts of a URL that may hold a password


def facts_of(before: bytes, after: bytes) -> FileFacts:
    """The facts of the file `after`, which replaces the file `before`."""
    tables = tables_in(after)
    old = set(destinations_in(tables_in(before)))
    new = set(destinations_in(tables))
    url = web.get("console_url", "") if isinstance(web := tables.get("web"), dict) else ""
    added, removed = (
        tuple(_format_destination(*each) for each in sorted(changed)) for changed in (new - old, old - new)
    )
    return FileFacts(str(url).removesuffix(":443"), added, removed, tuple(sorted(set(_groups(tables)))))


def adds_new_options(before: bytes, after: bytes) -> bool:
    """Whether `after` adds something that the previous release doesn't know."""
    return not set(new_options(tables_in(after))) <= set(new_options(tables_in(before)))


def find_unconfirmed(file: bytes) -> dict[str, str]:
    """The destinations that are not confirmed, by their table."""
    found = {}
    for _, service, table in confirmable_tables(tables_in(file)):
        if table.get(CONFIRMED) is False:
            found[CONFIRMABLE[service]] = " ".join(
                _format_destination(*each).partition("=")[2] for each in destinations_in(table)
            )[:LENGTH_MAX]
    return found


def portal_url_in(file: bytes) -> str:
    """The portal's URL, or an empty string if the file has no portal."""
    tables = tables_in(file)
    return str(web.get("address", "")) if "portal" in tables and isinstance(web := tables.get("web"), dict) else ""


class WebFacts(NamedTuple):
    """How browsers reach the pages, and whether an application's sign-ins depend on them."""

    floating_addresses: tuple[str, ...] = ()
    has_proxies: bool = False
    has_applications: bool = False
    address: str = ""


def web_facts_in(file: bytes) -> WebFacts:
    tables = tables_in(file)
    web = found if isinstance(found := tables.get("web"), dict) else {}
    listed = found[:FLOATING_ADDRESSES_MAX] if isinstance(found := web.get("floating_addresses"), list) else ()
    return WebFacts(
        tuple(each for each in listed if isinstance(each, str) and _IPV4.fullmatch(each)),
        bool(web.get("proxies")),
        any(SERVICE_OF.get(str(each.get("kind"))) in ROUTES for each in _applications(tables).values()),
        address if _WEB_ADDRESS.fullmatch(address := str(web.get("address"))) else "",
    )


def plugin_origins_in(file: bytes) -> dict[str, PluginOrigins]:
    """The origins of each plug-in that takes passkeys."""
    found = {
        name: PluginOrigins(texts_of(each, "passkey_origins"), texts_of(each, "passkey_computers"))
        for name, each in applications_in(file).items()
        if each.get("kind") == "plugin" and SECRET_NAME.fullmatch(name)
    }
    return {name: each for name, each in found.items() if each != PluginOrigins()}


def programs_in(file: bytes) -> dict[str, Program]:
    return {
        name: Program(each.get("password_checked") is True)
        for name, each in applications_in(file).items()
        if each.get("kind") == "program" and SECRET_NAME.fullmatch(name) and name not in OWN_APPLICATIONS
    }


def has_directories_apart(file: bytes) -> bool:
    """Whether one directory supplies users without checking their passwords, and another one checks passwords."""
    tables = tables_in(file)
    further = tables.get("directories")
    listed = [tables.get("directory"), *(further.values() if isinstance(further, dict) else ())]
    directories = [table for table in listed if isinstance(table, dict)]
    not_checking = [table for table in directories if table.get("check_passwords") is False]
    return len(not_checking) < len(directories) and any(table.get("items") for table in not_checking)


def texts_of(options: Mapping[str, Any], option: str) -> tuple[str, ...]:
    found = options.get(option)
    return tuple(each for each in found if isinstance(each, str)) if isinstance(found, list) else ()


def applications_in(file: bytes) -> dict[str, dict[str, Any]]:
    return _applications(tables_in(file))


def applications_with_portal(file: bytes) -> dict[str, dict[str, Any]]:
    """The applications' tables, and the one option of the portal that decides which methods it takes."""
    portal = (tables := tables_in(file)).get(PORTAL)
    own = {PORTAL: {"phones": portal.get("phones", False)}} if isinstance(portal, dict) else {}
    return _applications(tables) | own


@lru_cache(maxsize=1)
def display_names_in(file: bytes) -> dict[str, str]:
    """The name under which each application's sign-ins are recorded. Callers must not change the result."""
    return {name: display_name_of(name, each) for name, each in applications_in(file).items()}


def display_name_of(name: str, options: Mapping[str, Any]) -> str:
    kind = options.get("kind", "")
    return str(options.get(display_option(kind)) or (ENTRA_NAME if kind == "entra" else name))


def _applications(tables: dict[str, Any]) -> dict[str, dict[str, Any]]:
    found = tables.get("applications")
    return {name: each for name, each in found.items() if isinstance(each, dict)} if isinstance(found, dict) else {}


def _groups(tables: dict[str, Any]) -> Iterator[str]:
    for options in _applications(tables).values():
        groups = options.get("groups")
        for text in groups if isinstance(groups, list) else ():
            if isinstance(text, str) and GROUP.fullmatch(text):
                yield str(SourcedGroup.parse(text))


def tables_in(file: bytes) -> dict[str, Any]:
    """Raises UnusableFile, as all functions here do. `stored_file.site_file` gives a file that can be read."""
    return stored_toml_of(file)


def destinations_in(value: object, path: tuple[str, ...] = ()) -> Iterator[tuple[str, str]]:
    """Yield the option and the value of each destination. One that is not confirmed receives nothing."""
    if isinstance(value, dict):
        is_off = ".".join(path) in CONFIRMABLE.values() and value.get(CONFIRMED) is False
        for key, inner in () if is_off else value.items():
            yield from destinations_in(inner, (*path, key))
    elif isinstance(value, list):
        for item in value:
            yield from destinations_in(item, path)
    elif isinstance(value, str) and value and path[-1] in _OPTIONS:
        yield ".".join(path), value


def _format_destination(option: str, value: str) -> str:
    text = f"{option}={_PRIVATE.sub('', value) if value.startswith('http') else value}"
    return "".join(each if each.isprintable() else "?" for each in text[:LENGTH_MAX])
