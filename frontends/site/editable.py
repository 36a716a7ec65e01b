"""Tells the cluster which tables of a site file the console may edit, and which applications it may add. It is pure."""

import re
from collections.abc import Iterator
from typing import Final
from uuid import UUID

from msgspec.structs import replace

from cluster.state.core.records import Role
from cluster.state.site import kept_options
from cluster.state.site.peers import has_plain_peers, wrong_details
from cluster.state.site.permitted_option import OPTION as PERMITTED
from cluster.state.site.records import (
    EDITABLE_KINDS,
    KINDS_WITH_SECRET,
    LOGO,
    LOGO_USES,
    METHOD_LINE,
    WEB_KINDS,
    Application,
    ApplicationIndex,
    Details,
    Editable,
    IndexExtension,
    Need,
    Offer,
    Organization,
    display_option,
    options_of,
    saml_key_of,
)
from frontends.addresses import parse_network
from frontends.site import services
from frontends.site.reading import PREFIX, SiteError, Tables, parse_site_file, uses_in
from frontends.site.texts import dump_toml

_NEW: Final = "+"  # stands for an application that the console may add; no real one has this name
_KEPT: Final = "method_in_password"  # the cluster keeps this option if it is written as METHOD_LINE
_SAMPLE: Final = "sample-of-the-console"
_SAMPLE_PEERS: Final = dict.fromkeys(WEB_KINDS, "https://example.org") | {"entra": str(UUID(int=0))}
_ORGANIZATION: Final = re.compile(rb"[ \t]*\[[ \t]*(organization)[ \t]*\]")
_HEADER: Final = re.compile(rb"""[ \t]*\[[ \t]*applications[ \t]*\.[ \t]*["']?([a-z0-9._-]+)["']?[ \t]*\]""")


def details_of(options: Tables) -> Details | None:
    """The details of an application, or None if it is written without any."""
    details = Details(
        tuple(options.get("entity_ids", ())),
        options.get("subject") == "permanent_id",
        options.get(display_option(options["kind"]), ""),
        tuple(options.get("groups", ())),
        options.get("application_id", ""),
        tuple(options.get("checked_service_accounts", ())),
    )
    is_simple = options["kind"] in KINDS_WITH_SECRET and "first_factor" not in options
    return None if is_simple and details == Details() else details


def peers_of(options: Tables) -> tuple[str, ...]:
    """The values that say which program an application is."""
    found = options.get(EDITABLE_KINDS[options["kind"]][1], ()) if options["kind"] in EDITABLE_KINDS else ()
    return (found,) if isinstance(found, str) else tuple(found)


def application_of(name: str, options: Tables) -> Application | None:
    """The application, or None if it has an option that the console may not write."""
    kind = options.get("kind")
    if kind not in EDITABLE_KINDS:
        return None
    kept = (
        {PERMITTED, _KEPT}
        if kind == "radius"
        else {PERMITTED, *kept_options.NAMES}
        if kind in WEB_KINDS
        else {PERMITTED}
    )
    options = {option: value for option, value in options.items() if option not in kept}
    if kind == "radius" and options.get("password") == "passcode":  # the same as without the option
        del options["password"]
    if (details := details_of(options)) and wrong_details(kind, details):
        return None
    checks_passwords = options.get("password") == "ldap" or options.get("first_factor") == "directory"
    found = Application(kind, peers_of(options), checks_passwords)
    return found if options_of(name, found, details) == options and has_plain_peers(found) else None


def index_of(file: bytes, tables: Tables) -> ApplicationIndex:
    """The index of a site file, whose validated tables are `tables`."""
    written = parse_site_file(file)
    applications = written.get("applications", {})
    editable = {
        name: Editable(application, *places)
        for name, *places in _tables_in(file, _HEADER)
        if (application := application_of(name, applications.get(name, {}))) is not None
        and (_KEPT not in applications[name] or METHOD_LINE in file[places[1] : places[2]].splitlines())
        and _are_kept(applications[name], file[places[1] : places[2]])
    }
    if not _can_be_edited(file, written, editable):
        return ApplicationIndex()
    fixed = {name: each for name, each in tables["applications"].items() if name not in editable}
    offers = {}
    uses = dict[str, tuple[str, ...]]()
    for kind in EDITABLE_KINDS:
        if (found := _offer(kind, written, tables | {"applications": fixed})) is not None:
            offers[kind] = found[0]
            uses |= found[1]
    labels = {each[key] for each in fixed.values() for key in ("id", display_option(each["kind"])) if key in each}
    folded = (each.encode().lower().decode() for each in labels)  # only ASCII, as in the cluster
    names = {*fixed, *folded, *(uses_in(tables).keys() - editable.keys())}
    extension = IndexExtension(
        details={name: details for name in editable if (details := details_of(applications[name]))},
        groups={
            name: tuple(each["groups"])
            for name, each in applications.items()
            if each["kind"] in WEB_KINDS and "groups" in each
        },
        ldap_addresses=_addresses(fixed, "ldap"),
        organization=_organization(file, written, tables),
    )
    index = ApplicationIndex(editable, offers, uses, tuple(sorted(names)), _addresses(fixed, "radius"))
    return replace(index, extension=extension)


def _are_kept(options: Tables, table: bytes) -> bool:
    """Whether the lines that the cluster would copy from this table mean exactly the options that it must keep."""
    try:
        copied = parse_site_file(kept_options.lines_in(table))
    except SiteError:
        return False
    return copied == {name: options[name] for name in kept_options.NAMES if name in options}


def _addresses(applications: Tables, kind: str) -> tuple[str, ...]:
    texts = (text for each in applications.values() if each["kind"] == kind for text in each["addresses"])
    return tuple(sorted({str(parse_network(text)) for text in texts}))


def _organization(file: bytes, written: Tables, tables: Tables) -> Organization | None:
    """None if the table can't be replaced on its own, or if the secret of a logo is also used for something else."""
    *_, start, end = next(_tables_in(file, _ORGANIZATION), ("", 0, 0, 0))
    table = written.get("organization", {})
    uses = uses_in(tables)
    logo = table.get("logo", "").removeprefix(PREFIX)
    if any(tuple(uses.get(each, LOGO_USES)) != LOGO_USES for each in (logo, LOGO)):
        return None
    try:
        is_apart = parse_site_file(file[:start] + file[end:] + b"\n[organization]\n") == written | {"organization": {}}
    except SiteError:
        return None
    return Organization(start, end, logo, table.get("help_url", "")) if is_apart else None


def _tables_in(file: bytes, headers: re.Pattern[bytes]) -> Iterator[tuple[str, int, int, int]]:
    """Yield what looks like a table with such a header: its name, and its places as in `Editable`."""
    name = ""
    comments = 0
    start = 0
    end = 0
    place = 0
    for line in (*file.splitlines(keepends=True), b"["):
        if line.lstrip().startswith(b"["):
            if name:
                yield name, comments, start, end
            header = headers.match(line)
            name = header[1].decode() if header else ""
            comments = end
            start = place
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
        return parse_site_file(rest + f'\n[applications."{_NEW}"]\n'.encode()) == written | {
            "applications": others | {_NEW: {}}
        }
    except SiteError:
        return False


def _offer(kind: str, written: Tables, tables: Tables) -> tuple[Offer, dict[str, tuple[str, ...]]] | None:
    """What the kind's service needs for one more application, and the uses of those secrets. None: it can't run."""
    service = EDITABLE_KINDS[kind][0]

    def uses_with(**options: str) -> dict[str, list[str]]:
        site = tables | {"applications": tables["applications"] | {_NEW: {"kind": kind, **options}}}
        uses = uses_in(services.all_options_of(service, site))
        return {name: each for name, each in uses.items() if name != saml_key_of(_NEW)}

    may_check = kind in WEB_KINDS or kind == "radius"
    has_directory = may_check and _takes(written, kind, checks_passwords=True)
    if not (has_directory or _takes(written, kind)):
        return None
    checking = {"first_factor": "directory"} if kind in WEB_KINDS else {"password": "ldap"}
    shared = uses_with(first_factor="application") if kind == "oidc" else uses_with()
    with_editable = tables | {"applications": written.get("applications", {})}
    if kind == "oidc" and services.checks_passwords_by_default(with_editable):
        shared = uses_with(**checking)  # the cluster can't tell that such an application needs the directory
    directory = uses_with(**checking) if has_directory else None
    need = Need(tuple(map(Role, services.roles_of(service, tables))), tuple(sorted(shared)))
    is_needed = any(each["kind"] == kind for each in tables["applications"].values())
    offer = Offer(need, is_needed, None if directory is None else tuple(sorted(directory)))
    return offer, {name: tuple(each) for name, each in (directory or shared).items()}


def _takes(written: Tables, kind: str, *, checks_passwords: bool = False) -> bool:
    """Whether the other tables are valid with such an application. It may need a web address, or a directory's base."""
    sample = Application(kind, (_SAMPLE_PEERS.get(kind, "192.0.2.1"),), checks_passwords)
    options = options_of(_SAMPLE, sample, Details(sample.peers if kind == "saml" else ()))
    try:
        services.validate_site_file(dump_toml(written | {"applications": {_SAMPLE: options}}).encode())
    except SiteError:
        return False
    return True
