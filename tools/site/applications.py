"""`watchword application …`: the VPNs, gateways and other programs that ask for a second factor."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import asdict
from enum import StrEnum
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from cluster.state.site.declarations import KINDS, has_default_first_factor
from tools.completion import application_names
from tools.output import ExitCode, Output
from tools.prompt import ask_to_confirm, is_interactive
from tools.scopes import warn_of_groups
from tools.session import Session, command, group
from tools.site import reviews
from watchword.errors import AlreadyExists, FailedPrecondition, InvalidArgument, NotFound, Unavailable, WatchwordError

if TYPE_CHECKING:
    from watchword.internal_client import InternalClient
    from watchword.v1.site_pb2 import ListMachinesResponse

application = group("application", "VPNs, Entra ID and other programs that ask for a second factor.")

NameArgument = Annotated[
    str,
    typer.Argument(
        metavar="NAME", help="The application's name.", show_default=False, autocompletion=application_names
    ),
]
TRIES: Final = 8  # when other operators change the site at the same time
# Of each kind, the option that says which program it is.
PEERS: Final = {name: each.peers for name, each in KINDS.items()} | {"saml": "entity_ids"}
FIRST_FACTOR_HELP: Final = "With --oidc: who checks the password. Default: directory; required if the site has none."
SUBJECT_HELP: Final = "With --oidc: what identifies users. Default: permanent_id."
NAME_ID_HELP: Final = "With --saml: what identifies users. Default: name, unless the metadata asks for another."
SHARED_HELP: Final = "With --saml or --oidc: share one sign-in with other such applications. Not for VPNs."
CHECKED_HELP: Final = "With --program or --plugin: it checks the password first. Otherwise only codes work."
OWN_HELP: Final = "With --program and --password-checked: it enrolls users of its own, and signs in no others."
OUT_HELP: Final = "With --program: a new directory for the certificate. Default: ./NAME."
LABELS: Final = {
    "servers": "{} servers",
    "certificate_name": "Name in the certificate",
    "secret": "Secret",
    "issuer": "Issuer",
    "discovery": "Discovery URL",
    "client_id": "Client ID",
    "url": "Server URL",
    "metadata_url": "Metadata URL",
    "entity_id": "Entity ID",
    "sign_in_url": "Sign-in URL",
    "sign_out_url": "Sign-out URL",
    "certificate_url": "Certificate",
    "sha256": "SHA-256",
    "expires": "Expires",
    "user_attribute": "User attribute",
    "group_attribute": "Group attribute",
    "start_url": "Link for users",
    "next_certificate_url": "Next certificate",
    "next_sha256": "Next SHA-256",
}


class FirstFactor(StrEnum):
    DIRECTORY = "directory"
    APPLICATION = "application"


class Subject(StrEnum):
    PERMANENT_ID = "permanent_id"
    NAME = "name"


class NameId(StrEnum):
    NAME = "name"
    EMAIL = "email"
    PERMANENT_ID = "permanent_id"


def register(app: typer.Typer) -> None:
    app.add_typer(application)


def _multiple(metavar: str, help: str) -> Any:  # noqa: A002 - typer's word
    """Declare an option that may be given several times."""
    return typer.Option(metavar=metavar, help=help, show_default=False)


@command(application, "add")
async def add(
    session: Session,
    name: Annotated[str, typer.Argument(metavar="NAME", help="The application's name.", show_default=False)],
    radius: Annotated[list[str] | None, _multiple("ADDRESS", "A RADIUS client's IP address or network.")] = None,
    oidc: Annotated[list[str] | None, _multiple("REDIRECT_URI", "An OpenID Connect client's redirect URI.")] = None,
    plugin: Annotated[list[str] | None, _multiple("NETWORK", "The network of a program with a plug-in.")] = None,
    entra: Annotated[list[str] | None, _multiple("TENANT", "The tenant ID of Microsoft Entra ID.")] = None,
    ldap: Annotated[list[str] | None, _multiple("ADDRESS", "The IP address or network of an LDAP application.")] = None,
    saml: Annotated[
        list[str] | None, _multiple("METADATA", "A SAML metadata file; with --acs-url, an entity ID.")
    ] = None,
    program: Annotated[bool, typer.Option("--program", help="Your own program, which calls Watchword's API.")] = False,
    acs_url: Annotated[list[str] | None, _multiple("URL", "With --saml: a reply URL, instead of metadata.")] = None,
    permitted_group: Annotated[list[str] | None, _multiple("GROUP", "Only members of this group may sign in.")] = None,
    group: Annotated[list[str] | None, _multiple("GROUP", "A group that the application may see.")] = None,
    service_account: Annotated[
        list[str] | None, _multiple("NAME", "With --ldap: a name that binds without a second factor, such as a DN.")
    ] = None,
    first_factor: Annotated[FirstFactor | None, typer.Option(help=FIRST_FACTOR_HELP)] = None,
    passwordless: Annotated[bool, typer.Option("--passwordless", help="Also accept a passkey alone.")] = False,
    single_sign_on: Annotated[bool, typer.Option("--single-sign-on", help=SHARED_HELP)] = False,
    subject: Annotated[Subject | None, typer.Option(help=SUBJECT_HELP, show_default=False)] = None,
    public: Annotated[bool, typer.Option("--public", help="With --oidc: an app that has no secret.")] = False,
    name_id: Annotated[NameId | None, typer.Option(help=NAME_ID_HELP, show_default=False)] = None,
    password_checked: Annotated[bool, typer.Option("--password-checked", help=CHECKED_HELP)] = False,
    own_users: Annotated[bool, typer.Option("--own-users", help=OWN_HELP)] = False,
    api_key: Annotated[bool, typer.Option("--api-key", help="With --program: an API key, not a certificate.")] = False,
    out: Annotated[Path | None, typer.Option(help=OUT_HELP, metavar="DIR", show_default=False)] = None,
    yes: Annotated[bool, typer.Option("--yes", help="Don't ask if other front ends will be rejected.")] = False,
) -> ExitCode:
    """Add an application, and print what to enter on its side.

    Its secret is generated, and shown only now. Repeat an option for several addresses. A RADIUS client asks for the
    directory password if the site has a directory. `watchword site edit` changes this and all other options.

    With --json: {"name", "kind", "secret"}, and "servers" as HOST:PORT for RADIUS and LDAP, "certificate_name" for
    LDAP, "issuer", "discovery" and "client_id" for OpenID Connect, "url" for a plug-in, "discovery" and
    "client_id" for Entra ID, "metadata_url", "entity_id", "sign_in_url", "certificate" in PEM and more for SAML,
    with "warnings" if the metadata can't be followed, "credential" and for a certificate "profile" for a program

    For example: watchword application add vpn --radius 192.0.2.10 --permitted-group VPN
    """
    from tools.site import changes, programs
    from tools.site.saml_metadata import saml_options

    by_kind = {"radius": radius, "oidc": oidc, "plugin": plugin, "entra": entra, "ldap": ldap, "saml": saml}
    only_for: dict[str, tuple[str, object]] = {"--acs-url": ("saml", acs_url), "--name-id": ("saml", name_id)}
    only_for |= {"--service-account": ("ldap", service_account), "--public": ("oidc", public)}
    only_for |= {"--api-key": ("program", api_key), "--out": ("program", out), "--own-users": ("program", own_users)}
    only_for |= {"--single-sign-on": ("saml" if saml else "oidc", single_sign_on)}
    kind, peers = _kind_in(by_kind | {"program": [name] * program}, only_for)
    if api_key and out:
        return session.output.wrong_use("--out and --api-key cannot be combined", "choose one of them")
    further, notes = saml_options(peers, acs_url or [], name_id or "", has_groups=bool(group)) if saml else ({}, [])
    further |= _sign_in_options(first_factor, subject, passwordless=passwordless, single_sign_on=single_sign_on)
    lists = {"service_accounts": service_account, "groups": group, "permitted_groups": permitted_group}
    further |= programs.given_options(lists, password_checked=password_checked, own_users=own_users, api_key=api_key)
    secret = changes.new_value(name).decode() if KINDS[kind].secret and not public else None
    async with session.client() as client:
        await warn_of_groups(client, [*(group or ()), *(permitted_group or ())], session.output.note)
        further = _add_default_options(kind, further)

        def options_for(tables: dict[str, Any]) -> dict[str, Any]:
            return _with_first_factor(_new_options(name, kind, peers, tables) | further, tables)

        adding = partial(_add_application, client, name, options_for, secret, session.output, yes=yes)
        if program:
            return await programs.add(session, client, name, adding, out, api_key=api_key)
        return await _report_added(session, client, name, await adding(), secret, notes)


async def _add_application(
    client: InternalClient,
    name: str,
    options_for: Callable[[dict[str, Any]], dict[str, Any]],
    secret: str | None,
    output: Output,
    *,
    yes: bool,
) -> str:
    """Store the application and its secret, and return the new site file. `options_for` gets the present tables."""
    from frontends.site import reading, services, texts
    from tools.site import changes

    is_stored = False

    async def add_to(client: InternalClient, text: str, revision: int) -> str:
        nonlocal is_stored
        tables = reading.parse_site_file(text.encode())
        if name in tables.get("applications", {}):
            raise AlreadyExists(f"there is an application {name} already", advice="choose another name")
        options = {option: each for option, each in options_for(tables).items() if secret or option != "secret"}
        text = texts.with_application(text, name, options)
        await changes.check_secrets(client, services.validate_site_file(text.encode()), coming={name})
        await changes.check_new_options(client, text)
        if groups := options.get("permitted_groups"):
            await _review_permitted_groups(client, name, groups, output, yes=yes)
        if secret is not None and not is_stored:
            await _store_new(client, name, secret)
            is_stored = True
        await changes.activate(client, text, revision)
        return text

    try:
        return await _change_site_file(client, add_to)
    except FailedPrecondition, InvalidArgument:
        if is_stored:  # otherwise its name would be taken when the command is repeated
            with suppress(WatchwordError):
                await client.remove_secret(name)
        raise


async def _review_permitted_groups(
    client: InternalClient, name: str, groups: list[str], output: Output, *, yes: bool
) -> None:
    """A new application's permitted groups apply at once. Raises FailedPrecondition unless the operator agrees."""
    review = await client.review_permitted_groups({name: groups})
    for warning in review.warnings:
        if warning.kind == "waits":
            output.note(f"warning: members of {warning.detail} can sign in once the directory connector has read them")
        elif warning.kind == "front_ends_rejected":
            output.note(f"warning: {warning.text}")
    if yes or not reviews.rejects_front_ends(review):
        return
    if not (is_interactive() and ask_to_confirm("Add the application anyway?", yes)):
        advice = "list their names in a rule first, or add --yes"
        raise FailedPrecondition("nothing was changed, because other front ends would be rejected", advice=advice)


async def _report_added(
    session: Session, client: InternalClient, name: str, text: str, secret: str | None, notes: list[str]
) -> ExitCode:
    from frontends.site import reading
    from tools.site import changes

    failure: WatchwordError | None = None
    try:
        found = await changes.wait_until_applied(client, session.output)
    except WatchwordError as error:  # the secret must be shown all the same
        failure = error
        found = None
    document = await _details(client, name, reading.parse_site_file(text.encode()), found, secret)
    if warnings := [each.removeprefix("warning: ") for each in notes if each.startswith("warning: ")]:
        document["warnings"] = warnings
    once = " The secret is not shown again." if secret else ""
    session.output.answer(document, f"Enter this in {name}.{once}", *_lines(document))
    for note in notes:
        session.output.note(note)
    if failure is not None:
        raise failure
    return ExitCode.OK


def _sign_in_options(
    first_factor: FirstFactor | None, subject: Subject | None, *, passwordless: bool, single_sign_on: bool
) -> dict[str, Any]:
    options = {"first_factor": "directory", "passwordless": True} if passwordless else {}
    options |= {"first_factor": "directory", "single_sign_on": True} if single_sign_on else {}
    options |= {"first_factor": first_factor.value} if first_factor else {}
    return options | ({"subject": subject.value} if subject else {})


def _kind_in(by_kind: dict[str, list[str] | None], only_for: dict[str, tuple[str, object]]) -> tuple[str, list[str]]:
    """The one kind that was given, with its values. `only_for` has the kind and the value of further options."""
    given = {kind: each for kind in KINDS if (each := by_kind[kind])}
    if len(given) != 1 or len(given.get("entra", ())) > 1:
        advice = "give one of --radius, --ldap, --saml, --oidc, --plugin, --entra, --program"
        raise InvalidArgument("an application has one kind", advice=advice)
    for option, (kind, value) in only_for.items():
        if value and kind not in given:
            those = "programs" if kind == "program" else f"{kind.upper()} applications"
            raise InvalidArgument(f"{option} is for {those}", advice=f"add --{kind}, or remove it")
    return given.popitem()


def _add_default_options(kind: str, options: dict[str, Any]) -> dict[str, Any]:
    """The options with the defaults of new applications."""
    from cluster.state.site.kept_options import NEW_TOKEN_LIFETIME_S

    options = dict(options)
    if kind == "oidc":
        options.setdefault("subject", Subject.PERMANENT_ID.value)
        options["token_lifetime_s"] = NEW_TOKEN_LIFETIME_S
    return options


def _new_options(name: str, kind: str, peers: list[str], tables: dict[str, Any]) -> dict[str, Any]:
    if kind == "entra":
        return {"kind": kind, "tenant_id": peers[0], "client_id": name}
    if kind == "saml":
        return {"kind": kind, "first_factor": "directory"}
    if kind == "ldap":
        return {"kind": kind, "addresses": peers}
    if kind == "program":
        return {"kind": kind}
    options = {"kind": kind, PEERS[kind]: peers, "secret": f"secret:{name}"}
    directories = [tables["directory"]] if "directory" in tables else []
    directories += tables.get("directories", {}).values()
    has_passwords = any(each.get("check_passwords", True) for each in directories)
    return options | {"password": "ldap" if has_passwords else "passcode"} if kind == "radius" else options


def _with_first_factor(options: dict[str, Any], tables: dict[str, Any]) -> dict[str, Any]:
    """Write the default of OpenID Connect out, since a machine that is not yet upgraded would ask for no password."""
    from frontends.site.services import has_synchronized_passwords

    if not has_default_first_factor(options):
        return options
    if not has_synchronized_passwords(tables):
        raise InvalidArgument(
            "no directory is synchronized, so --oidc needs --first-factor",
            field="first-factor",
            advice="add --first-factor application if the application checks passwords itself,"
            " or --first-factor directory for local users with a passkey or a PIN",
        )
    return options | {"first_factor": FirstFactor.DIRECTORY.value}


async def _store_new(client: InternalClient, name: str, secret: str) -> None:
    try:
        await client.set_secret(name, secret.encode(), 0)
    except FailedPrecondition as error:
        if error.reason != "SECRET_CHANGED":
            raise
        advice = f"choose another name, or if the secret is unused, run: watchword secret remove {name}"
        raise AlreadyExists(f"there is a secret {name} already", advice=advice) from error


async def _change_site_file(client: InternalClient, change: Callable[[InternalClient, str, int], Any]) -> str:
    """Call `change` with the present text and revision, and again if another operator was first."""
    for left in reversed(range(TRIES)):
        present = await client.get_site()
        try:
            return str(await change(client, present.file.decode(errors="replace"), present.revision))
        except FailedPrecondition as error:
            if error.reason not in {"SITE_CHANGED", "PART_MISSING"} or not left:
                raise
    raise AssertionError("the last try raises")


def _options_of(name: str, tables: dict[str, Any]) -> dict[str, Any]:
    if name not in tables.get("applications", {}):
        advice = "see `watchword application list`"
        raise NotFound(f"there is no application {name}", reason="NO_SUCH_APPLICATION", advice=advice)
    return dict(tables["applications"][name])


async def _details(
    client: InternalClient,
    name: str,
    tables: dict[str, Any],
    found: ListMachinesResponse | None,
    secret: str | None,
) -> dict[str, Any]:
    """What the other side needs to know."""
    from frontends.site.connection_details import connection_details
    from frontends.site.published_ports import find_published_port

    certificates = await client.get_saml_certificates(name) if _options_of(name, tables)["kind"] == "saml" else ()
    details = connection_details(name, tables, found, secret, certificates)
    if servers := details.get("servers"):
        with suppress(Unavailable):  # a new secret must be shown all the same
            if published := find_published_port(details["kind"], servers, await client.get_status()):
                details["published"] = asdict(published)
    return details


def _lines(document: dict[str, Any]) -> list[str]:
    if published := document.get("published"):
        place = f"the address at which your platform publishes {published['protocol']} port {published['port']}"
        document = document | {"servers": place}
    values = {
        label.format(document["kind"].upper()): document[key] for key, label in LABELS.items() if document.get(key)
    }
    width = 17 if document["kind"] == "saml" else 15
    lines = []
    for label, given in values.items():
        value = ", ".join(given) if isinstance(given, list) else given
        is_fingerprint = label.endswith(LABELS["sha256"])  # it would not fit beside its label
        lines += [f"  {label}:", f"    {value}"] if is_fingerprint else [f"  {label + ':':{width}} {value}"]
    if published:
        service = published["service"]
        lines.append(f"Watchword can't know that address. On Kubernetes, it is that of the Service {service}.")
    elif document.get("servers") == []:
        lines.append(
            "The servers' addresses aren't known, because no machine has reported this service yet. To see them later,"
            f" run: watchword application show {document['name']}"
        )
    return lines


@command(application, "list", has_table=True)
async def list_(session: Session) -> ExitCode:
    """List the applications.

    With --json: {"applications": [{"name", "kind", …}]}, with the options of each
    """
    from frontends.site import reading

    async with session.client() as client:
        found = reading.parse_site_file((await client.get_site()).file).get("applications", {})
    if session.output.as_json:
        session.output.answer({"applications": [{**each, "name": name} for name, each in found.items()]})
    else:
        peers = {name: each.get(PEERS[each["kind"]], "") for name, each in found.items()}
        rows = [(n, found[n]["kind"], each if isinstance(each, str) else " ".join(each)) for n, each in peers.items()]
        session.output.table(("APPLICATION", "KIND", "FROM"), rows, empty="There are no applications yet.")
    return ExitCode.OK


@command(application, "show")
async def show(session: Session, name: NameArgument) -> ExitCode:
    """Show an application's options, and what to enter there.

    With --json: as `application add`, with "secret" null, and "options"; for a program, "credentials": [{"kind",
    "name", "until_ms"}], which are the valid ones. In containers, "servers" has their own addresses, and both commands
    add "published": {"protocol", "port", "service"}, the port that gateways reach through the platform
    """
    import tomli_w

    from frontends.site import reading
    from tools.site import programs

    async with session.client() as client:
        tables = reading.parse_site_file((await client.get_site()).file)
        document = await _details(client, name, tables, await client.list_machines(), None)
        lines = [f"Enter this in {name}:", *_lines(document)]
        if document["kind"] == "program":
            document["credentials"], lines = await programs.shown_credentials(client, name)
    options = _options_of(name, tables)
    table = tomli_w.dumps({"applications": {name: options}}).splitlines()
    session.output.answer(document | {"options": options}, *(f"  {line}" for line in table), "", *lines)
    return ExitCode.OK


@command(application, "prepare-key")
async def prepare_key(session: Session, name: NameArgument) -> ExitCode:
    """Generate the next signing key of a SAML application.

    The metadata then lists both certificates, and the present key still signs. A key that is already prepared is kept.

    With --json: as `application add`, with "next_certificate" in PEM
    """
    document = await _change_key(session, name, activate=False)
    lines = _lines({key: each for key, each in document.items() if key.startswith(("kind", "next_"))})
    then = f"Then run: watchword application activate-key {name}"
    session.output.answer(document, f"Add this certificate in {name}, or import the metadata again.", *lines, then)
    return ExitCode.OK


@command(application, "activate-key")
async def activate_key(session: Session, name: NameArgument) -> ExitCode:
    """Sign with the prepared key, and delete the former one.

    Sign-ins fail unless the application has the new certificate.

    With --json: as `application add`
    """
    document = await _change_key(session, name, activate=True)
    session.output.answer(document, f"The new key signs now. Remove the former certificate in {name}.")
    return ExitCode.OK


async def _change_key(session: Session, name: str, *, activate: bool) -> dict[str, Any]:
    from frontends.site import reading
    from tools.site import changes

    async with session.client() as client:
        await client.change_saml_key(name, activate=activate)
        found = await changes.wait_until_applied(client, session.output)
        return await _details(client, name, reading.parse_site_file((await client.get_site()).file), found, None)


@command(application, "remove")
async def remove(
    session: Session,
    name: NameArgument,
    delete_users: Annotated[bool, typer.Option("--delete-users", help="First delete a program's own users.")] = False,
    yes: Annotated[bool, typer.Option("--yes", help="With --delete-users: don't ask for a confirmation.")] = False,
) -> ExitCode:
    """Remove an application, and delete its secret. Its users can no longer sign in.

    A program's certificates and API keys are revoked permanently. A program that has users of its own needs
    --delete-users, which only a restore of the cluster can undo.

    With --json: {"name"}
    """
    from cluster.state.site.records import saml_key_of
    from frontends.site import reading, texts
    from tools.site import changes, owned_users

    async def remove_from(client: InternalClient, text: str, revision: int) -> str:
        options = _options_of(name, reading.parse_site_file(text.encode()))
        await changes.activate(client, texts.without_application(text, name), revision)
        if options["kind"] == "saml":
            return saml_key_of(name)
        return str(options.get("secret", "")).removeprefix(reading.PREFIX)

    async with session.client() as client:
        if delete_users and _options_of(name, reading.parse_site_file((await client.get_site()).file)).get("own_users"):
            if not ask_to_confirm(f"Delete all users of {name} for good?", yes):
                raise FailedPrecondition("nothing was changed", advice="confirm it, or add --yes")
            await owned_users.delete_all(client, name)
        if secret := await _change_site_file(client, remove_from):
            await client.remove_secret(secret)
        await changes.wait_until_applied(client, session.output)
    session.output.answer({"name": name}, f"The application {name} is removed.")
    return ExitCode.OK
