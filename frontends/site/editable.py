"""Tells the cluster which applications of a site file the console may edit, and which kinds it may add. It is pure."""

import re
from collections.abc import Iterator
from typing import Final

from cluster.state.core.records import Role
from cluster.state.site.declarations import SERVICE_OF
from cluster.state.site.peers import are_plain_entity_ids, has_plain_peers
from cluster.state.site.records import (
    EDITABLE_KINDS,
    METHOD_LINE,
    WEB_KINDS,
    Application,
    ApplicationIndex,
    Editable,
    Need,
    Offer,
    WebOptions,
    options_of,
    saml_key_of,
)
from frontends.addresses import parse_network
from frontends.site import services
from frontends.site.reading import SiteError, Tables, parsed, uses_in
from frontends.site.texts import dumped

_NEW: Final = "+"  # stands for an application that the console may add; no real one has this name
_KEPT: Final = "method_in_password"  # the cluster keeps this option if it is written as METHOD_LINE
_SAMPLE: Final = "sample-of-the-console"
_HEADER: Final = re.compile(rb"""[ \t]*\[[ \t]*applications[ \t]*\.[ \t]*["']?([a-z0-9._-]+)["']?[ \t]*\]""")


def web_options_of(options: Tables) -> WebOptions | None:
    if "first_factor" not in options:
        return None
    return WebOptions(tuple(options.get("entity_ids", ())), options.get("subject") == "permanent_id")


def application_of(name: str, options: Tables) -> Application | None:
    """The application, or None if it has an option that the console may not write."""
    kind = options.get("kind")
    if kind not in EDITABLE_KINDS:
        return None
    options = {option: value for option, value in options.items() if option != _KEPT}
    if kind == "saml" and not are_plain_entity_ids(tuple(options.get("entity_ids", ()))):
        return None
    checks_passwords = options.get("password") == "ldap" or options.get("first_factor") == "directory"
    found = Application(kind, tuple(options.get(EDITABLE_KINDS[kind][1], ())), checks_passwords)
    return found if options_of(name, found, web_options_of(options)) == options and has_plain_peers(found) else None


def index_of(file: bytes, tables: Tables, *, first_factors: bool = True) -> ApplicationIndex:
    """The index of a site file, whose validated tables are `tables`. `first_factors`: all nodes can write them."""
    written = parsed(file)
    applications = written.get("applications", {})
    editable = {
        name: Editable(application, *places)
        for name, *places in _tables_in(file)
        if (application := application_of(name, applications.get(name, {}))) is not None
        and (_KEPT not in applications[name] or METHOD_LINE in file[places[1] : places[2]].splitlines())
    }
    if not _can_be_edited(file, written, editable):
        return ApplicationIndex()
    fixed = {name: each for name, each in tables["applications"].items() if name not in editable}
    offers, uses = {}, dict[str, tuple[str, ...]]()
    for kind in EDITABLE_KINDS:
        if (found := _offer(kind, written, tables | {"applications": fixed}, first_factors=first_factors)) is not None:
            offers[kind] = found[0]
            uses |= found[1]
    labels = {each[option].lower() for each in fixed.values() for option in ("id", "application") if option in each}
    gateways = (each for each in fixed.values() if each["kind"] == "radius")
    addresses = {str(parse_network(text)) for each in gateways for text in each["addresses"]}
    names = {*fixed, *labels, *(uses_in(tables).keys() - editable.keys())}
    return ApplicationIndex(editable, offers, uses, tuple(sorted(names)), tuple(sorted(addresses)))


def _tables_in(file: bytes) -> Iterator[tuple[str, int, int, int]]:
    """Yield what looks like the table of an application: its name, and its places as in `Editable`."""
    name, comments, start, end, place = "", 0, 0, 0, 0
    for line in (*file.splitlines(keepends=True), b"["):
        if line.lstrip().startswith(b"["):
            if name:
                yield name, comments, start, end
            header = _HEADER.match(line)
            name, comments, start = header[1].decode() if header else "", end, place
        place += len(line)
        if line.strip() and not line.lstrip().startswith(b"#"):
            end = place


def _can_be_edited(file: bytes, written: Tables, editable: dict[str, Editable]) -> bool:
    """Whether cutting these tables out removes exactly their applications, and whether a table can be appended.

    It is not so in unusual files, such as those with inline tables, or with a header inside a text.
    """
    ends = [0, *(each.end for each in editable.values())]
    starts = [*(each.comments for each in editable.values()), len(file)]
    rest = b"".join(file[end:start] for end, start in zip(ends, starts, strict=True))
    others = {name: each for name, each in written.get("applications", {}).items() if name not in editable}
    try:
        return parsed(rest + f'\n[applications."{_NEW}"]\n'.encode()) == written | {"applications": others | {_NEW: {}}}
    except SiteError:
        return False


def _offer(
    kind: str, written: Tables, tables: Tables, *, first_factors: bool
) -> tuple[Offer, dict[str, tuple[str, ...]]] | None:
    """What the kind's service needs for one more application, and the uses of those secrets. None: it can't run."""
    service = EDITABLE_KINDS[kind][0]

    def uses_with(**options: str) -> dict[str, list[str]]:
        site = tables | {"applications": tables["applications"] | {_NEW: {"kind": kind, **options}}}
        uses = uses_in(services.all_options_of(service, site))
        return {name: each for name, each in uses.items() if name != saml_key_of(_NEW)}

    may_check = first_factors if kind in WEB_KINDS else kind == "radius"
    has_directory = may_check and _takes(written, kind, checks_passwords=True)
    if not (has_directory or _takes(written, kind)):
        return None
    shared = uses_with()
    checking = {"first_factor": "directory"} if kind in WEB_KINDS else {"password": "ldap"}
    directory = uses_with(**checking) if has_directory else None
    need = Need(tuple(map(Role, services.roles_of(service, tables))), tuple(sorted(shared)))
    is_needed = any(SERVICE_OF[each["kind"]] == service for each in tables["applications"].values())
    offer = Offer(need, is_needed, None if directory is None else tuple(sorted(directory)))
    return offer, {name: tuple(each) for name, each in (directory or shared).items()}


def _takes(written: Tables, kind: str, *, checks_passwords: bool = False) -> bool:
    """Whether the other tables are valid with such an application. It may need a web address, or a directory's base."""
    sample = Application(kind, ("https://example.org" if kind in WEB_KINDS else "192.0.2.1",), checks_passwords)
    options = options_of(_SAMPLE, sample, WebOptions(sample.peers) if kind in WEB_KINDS else None)
    try:
        services.validated(dumped(written | {"applications": {_SAMPLE: options}}).encode())
    except SiteError:
        return False
    return True
