"""Reads a site file into checked tables.

It is pure: commands and agents both use it, through `services.validate_site_file`.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from difflib import get_close_matches
from functools import cache
from hashlib import sha256
from typing import Any, Final, Literal, NamedTuple

import msgspec
from msgspec import Struct, inspect

from cluster.state.site import permitted_option
from cluster.state.site.declarations import drop_unconfirmed
from cluster.state.site.records import APPLICATIONS_MAX, CONTENT_BYTES_MAX, GENERATED, SECRET_NAME
from frontends.site import schema
from watchword.errors import InvalidArgument
from watchword.stored_texts import stored_toml_of
from watchword.text_files import UnusableFile
from watchword.toml_files import MANAGED, check_bounds, option_problem, toml_of

MANUAL: Final = "docs/site-reference.md"
PREFIX: Final = "secret:"
USE_LENGTH_MAX: Final = 200  # of a value in a secret's use; its digest stands for a longer one
_NAMED: Final = {"applications": APPLICATIONS_MAX, "directories": schema.DIRECTORIES_MAX}
_APPLICATION: Final = re.compile(r"applications\.(.+)\.secret")

Tables = dict[str, Any]


class SiteError(InvalidArgument):
    """A site file is wrong. The message names the table and the option."""

    reason = "SITE_FILE"


@dataclass(frozen=True, slots=True)
class Reference:
    """An option's value that is stored as a secret. `uses`: what it is for, which the cluster remembers.

    `kind` says how the program names it: as `file:PATH`, as a list of those with the previous value, or by its path.
    """

    name: str
    kind: Literal["secret", "keys", "file", "folder"]
    uses: tuple[str, ...]

    @property
    def path(self) -> str:
        """Relative to the program's directory."""
        return f"secrets/{self.name}{MANAGED}"

    @property
    def previous_path(self) -> str:
        return f"previous/{self.name}{MANAGED}"


class _Route(NamedTuple):
    """The values of `schema.DESTINATIONS` and `schema.ROUTES` that apply to the secrets of a table."""

    servers: tuple[str, ...] = ()
    options: tuple[str, ...] = ()


def parse_site_file(data: bytes) -> Tables:
    """The TOML of a site file that is stored, or is ready to be stored, unchecked. Raises SiteError."""
    return _parse(data, stored_toml_of)


def parse_operator_file(data: bytes) -> Tables:
    """The TOML of a site file or rule file as an operator gives it, unchecked. Raises SiteError."""
    return _parse(data, toml_of)


def _parse(data: bytes, read: Callable[[bytes], Tables]) -> Tables:
    if len(data) > CONTENT_BYTES_MAX:
        raise SiteError("the site file is larger than 1 MiB", advice="store large values as secrets")
    try:
        tables = read(data)
        check_bounds(tables)
    except UnusableFile as error:
        raise SiteError(str(error), advice=error.advice) from error
    return tables


def tables_in(data: bytes) -> Tables:
    """The checked and confirmed tables, with a Reference for each secret and the proxy filled in. Raises SiteError."""
    found = parse_site_file(data)
    permitted_in(found)
    proxy = (
        _resolve_and_check(found["proxy"], schema.TABLES["proxy"], "proxy", "")["address"] if "proxy" in found else ""
    )
    tables: Tables = {name: {} for name in _NAMED}
    for name, table in found.items():
        if name in schema.TABLES:
            tables[name] = _resolve_and_check(table, schema.TABLES[name], name, proxy)
        elif name in _NAMED:
            tables[name] = {
                key: _entry(name, key, each, proxy) for key, each in _check_named_tables(name, table).items()
            }
        else:
            like = get_close_matches(name[:64], [*schema.TABLES, *_NAMED], 1)
            advice = f"did you mean [{like[0]}]?" if like else f"{MANUAL} lists the tables"
            raise SiteError(f"{name[:64]}: there is no such table", advice=advice)
    _check_owners(tables)
    _check_folders(tables)
    return drop_unconfirmed(tables)


def permitted_in(written: Tables) -> permitted_option.Groups:
    """The permitted groups of a parsed site file, by application. Raises SiteError."""
    try:
        return permitted_option.groups_in(written)
    except permitted_option.WrongOption as wrong:
        raise SiteError(wrong.problem[:300], advice=wrong.advice) from None


def _check_named_tables(name: str, table: object) -> Mapping[str, Any]:
    if not isinstance(table, dict) or not all(isinstance(each, dict) for each in table.values()):
        raise SiteError(f"{name}: each one needs a table with its name", advice=f"write [{name}.NAME]")
    if len(table) > _NAMED[name]:
        raise SiteError(f"{name}: there are {len(table):,}, and the limit is {_NAMED[name]:,}", advice="remove some")
    for key in table:
        if not SECRET_NAME.fullmatch(key):
            advice = "use 1 to 64 lowercase letters, digits or . _ -"
            raise SiteError(f"{name}.{key[:64]}: this name is not possible", advice=advice)
    return table


def _entry(group: str, name: str, table: Tables, proxy: str) -> Tables:
    place = f"{group}.{name}"
    if group == "directories":
        return _resolve_and_check(table, schema.DIRECTORY, place, proxy)
    kind = table.get("kind")
    if not isinstance(kind, str) or kind not in schema.APPLICATIONS:
        kinds = ", ".join(f'"{each}"' for each in schema.APPLICATIONS)
        raise SiteError(f"{place}.kind: missing or unknown", advice=f"write one of {kinds}")
    options = {key: value for key, value in table.items() if key != "kind"}
    return {"kind": kind, **_resolve_and_check(options, schema.APPLICATIONS[kind], place, proxy)}


def _resolve_and_check(table: object, kind: type[Struct], place: str, proxy: str) -> Tables:
    resolved: Tables = _resolve_references(table, _info(kind), place, _Route(), proxy)
    check_as(resolved, kind, place)
    return resolved


def check_as(table: Tables, kind: type[Struct], place: str) -> None:
    """Raises SiteError unless the table has the options of `kind`. `place`: its name in the site file."""
    try:
        msgspec.convert(plain(table), kind, strict=True)
    except msgspec.ValidationError as error:
        problem, advice = option_problem(str(error), (), MANUAL)
        raise SiteError(f"{place}{'.' if ' - at `' in str(error) else ': '}{problem[:300]}", advice=advice) from error


@cache
def _info(kind: type[Struct]) -> inspect.Type:
    return inspect.type_info(kind)


def _resolve_references(value: Any, kind: inspect.Type, place: str, route: _Route, proxy: str) -> Any:
    """The value with a Reference wherever a program would read a file. Wrong types stay, for `check_as`."""
    for choice in choices_of(kind):
        if isinstance(choice, inspect.StructType) and isinstance(value, dict):
            types = {field.name: field.type for field in choice.fields}
            given = {"proxy": proxy, **value} if proxy and "proxy" in types else value
            # An option that is on by default counts as written, so that turning it off changes the route.
            turned_on = {field.name: True for field in choice.fields if field.default is True}
            inner = _route_in(turned_on | {key: item for key, item in given.items() if key in types}, route)
            return {
                key: _resolve_references(item, types[key], f"{place}.{key}", inner, proxy) if key in types else item
                for key, item in given.items()
            }
        if isinstance(choice, inspect.VarTupleType | inspect.ListType) and isinstance(value, list):
            return [_resolve_references(item, choice.item_type, place, route, proxy) for item in value]
        if isinstance(choice, inspect.DictType) and isinstance(value, dict):
            return {
                key: _resolve_references(item, choice.value_type, f"{place}.*", route, proxy)
                for key, item in value.items()
            }
        if isinstance(choice, inspect.StrType) and isinstance(value, str) and value:
            if choice.pattern and value.endswith("\n"):  # a pattern's `$` accepts that
                raise SiteError(f"{place}: this text ends in a line break", advice="write it on one line")
            return _reference(value, choice, place, route)
    return value


def _route_in(table: Tables, around: _Route) -> _Route:
    found = [table[each] for each in schema.DESTINATIONS if isinstance(table.get(each), str | list)]
    servers = tuple(_short(each) for one in found for each in (one if isinstance(one, list) else [one]))
    # Without a server beside it, a port is one of this machine.
    names = [each for each in schema.ROUTES if table.get(each) and (servers or each != "port")]
    return _Route(servers or around.servers, (*around.options, *(f"{each} = {_short(table[each])}" for each in names)))


def _short(value: object) -> str:
    """The value as a text of limited length. Different values give different texts."""
    text = value if isinstance(value, str) else msgspec.json.encode(value, order="sorted").decode()
    if len(text) <= USE_LENGTH_MAX and text.isprintable() and not {*" ,"} & {*text} and not isinstance(value, dict):
        return text
    return f"(digest {sha256(text.encode()).hexdigest()[:32]})"


def choices_of(kind: inspect.Type) -> Iterator[inspect.Type]:
    """The types that an option may have."""
    if isinstance(kind, inspect.UnionType):
        for member in kind.types:
            yield from choices_of(member)
    elif isinstance(kind, inspect.Metadata):
        yield from choices_of(kind.type)
    else:
        yield kind


def is_secret(text: inspect.StrType) -> bool:
    """Whether a hand-written file gives this option as `file:` or `credential:`."""
    return "credential" in (text.pattern or "")


def _reference(value: str, text: inspect.StrType, place: str, route: _Route) -> Reference | str:
    option = place.rpartition(".")[2]
    secret = is_secret(text)
    if not (secret or option in schema.FILES or option in schema.FOLDERS):
        return value
    name = value.removeprefix(PREFIX)
    if name == value or not SECRET_NAME.fullmatch(name) or name.startswith(GENERATED):
        how = "" if secret else " --file PATH"
        advice = f'store it with `watchword secret set NAME{how}`, and write "secret:NAME"'
        raise SiteError(f"{place}: this must name a secret of the cluster", advice=advice)
    if option == "ca_file":  # it is public, and many tables may share it
        return Reference(name, "file", (option,))
    options = f" with {', '.join(route.options)}" if route.options else ""
    uses = tuple(f"{place} at {each}{options}" for each in route.servers if secret) or (place,)
    return Reference(name, "secret" if secret else "folder" if option in schema.FOLDERS else "file", uses)


def _check_owners(tables: Tables) -> None:
    """An application's secret is used nowhere else. Otherwise it could learn the directory's password."""
    for name, uses in uses_in(tables).items():
        owners = [found[1] for use in uses if (found := _APPLICATION.fullmatch(use))]
        if owners and len(uses) > 1:
            raise SiteError(
                f"applications.{owners[-1]}.secret: the secret {name} is also used elsewhere",
                advice="give each application a secret of its own",
            )


def _check_folders(tables: Tables) -> None:
    references = list(references_in(tables))
    files = {each.name for each in references if each.kind != "folder"}
    for reference in references:
        if reference.kind == "folder" and reference.name in files:
            advice = "store the folder as a secret of its own"
            raise SiteError(f"{reference.uses[0]}: the secret {reference.name} is also used as a file", advice=advice)


def references_in(value: object) -> Iterator[Reference]:
    if isinstance(value, Reference):
        yield value
    elif isinstance(value, dict | list):
        for child in value.values() if isinstance(value, dict) else value:
            yield from references_in(child)


def uses_in(value: object) -> dict[str, list[str]]:
    """What each secret is used for, by its name."""
    found: dict[str, set[str]] = {}
    for reference in references_in(value):
        found.setdefault(reference.name, set()).update(reference.uses)
    return {name: sorted(uses) for name, uses in found.items()}


def plain(value: Any, with_previous: frozenset[str] = frozenset()) -> Any:
    """The value as a program reads it. `with_previous`: the keys that have a previous value."""
    if isinstance(value, Reference):
        if value.kind == "keys":
            paths = (value.path, value.previous_path) if value.name in with_previous else (value.path,)
            return [f"file:{each}" for each in paths]
        return f"file:{value.path}" if value.kind == "secret" else value.path
    if isinstance(value, dict):
        return {key: plain(each, with_previous) for key, each in value.items()}
    return [plain(each, with_previous) for each in value] if isinstance(value, list) else value
