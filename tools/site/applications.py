"""`watchword application …`: the VPNs, gateways and other programs that ask for a second factor."""

from collections.abc import Callable
from enum import StrEnum
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from cluster.state.site.declarations import KINDS
from tools.output import ExitCode, Output
from tools.scopes import warn_of_groups
from tools.session import Session, command, group
from tools.site.files import read_file
from watchword.errors import AlreadyExists, FailedPrecondition, InvalidArgument, NotFound, WatchwordError

if TYPE_CHECKING:
    from watchword.client import Client
    from watchword.v1.site_pb2 import ListMachinesResponse

application = group("application", "VPNs, Entra ID and other programs that ask for a second factor.")

NameArgument = Annotated[str, typer.Argument(metavar="NAME", help="The application's name.", show_default=False)]
TRIES: Final = 8  # when other operators change the site at the same time
# Of each kind, the option that says which program it is.
PEERS: Final = {name: each.peers for name, each in KINDS.items()} | {"saml": "entity_ids"}
SUBJECT_HELP: Final = "With --oidc: what identifies users. Default: permanent_id, but see the setting subject_by_name."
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


def register(app: typer.Typer) -> None:
    app.add_typer(application)


def _repeated(metavar: str, help: str) -> Any:  # noqa: A002 - typer's word
    return typer.Option(metavar=metavar, help=help, show_default=False)


@command(application, "add")
async def add(
    session: Session,
    name: NameArgument,
    radius: Annotated[list[str] | None, _repeated("ADDRESS", "A RADIUS client's IP address or network.")] = None,
    oidc: Annotated[list[str] | None, _repeated("REDIRECT_URI", "An OpenID Connect client's redirect URI.")] = None,
    plugin: Annotated[list[str] | None, _repeated("NETWORK", "The network of a program with a plug-in.")] = None,
    entra: Annotated[list[str] | None, _repeated("TENANT", "The tenant ID of Microsoft Entra ID.")] = None,
    ldap: Annotated[list[str] | None, _repeated("ADDRESS", "The IP address or network of an LDAP application.")] = None,
    saml: Annotated[
        list[str] | None, _repeated("METADATA", "A SAML metadata file; with --acs-url, an entity ID.")
    ] = None,
    acs_url: Annotated[list[str] | None, _repeated("URL", "With --saml: a reply URL, instead of metadata.")] = None,
    permitted_group: Annotated[list[str] | None, _repeated("GROUP", "Only members of this group may sign in.")] = None,
    group: Annotated[list[str] | None, _repeated("GROUP", "A group that the application may see.")] = None,
    service_account: Annotated[
        list[str] | None, _repeated("NAME", "With --ldap: a name that binds without a second factor, such as a DN.")
    ] = None,
    first_factor: Annotated[FirstFactor | None, typer.Option(help="With --oidc: who checks the password.")] = None,
    passwordless: Annotated[bool, typer.Option("--passwordless", help="Also accept a passkey alone.")] = False,
    subject: Annotated[Subject | None, typer.Option(help=SUBJECT_HELP, show_default=False)] = None,
) -> ExitCode:
    """Add an application, and print what to enter on its side.

    Its secret is generated, and shown only now. Repeat an option for several addresses. A RADIUS client asks for the
    directory password if the site has a directory. `watchword site edit` changes this and all other options.

    With --json: {"name", "kind", "secret"}, and "servers" as HOST:PORT for RADIUS and LDAP, "certificate_name" for
    LDAP, "issuer", "discovery" and "client_id" for OpenID Connect, "url" for a plug-in, "discovery" and
    "client_id" for Entra ID, "metadata_url", "entity_id", "sign_in_url", "certificate" in PEM and more for SAML

    For example: watchword application add vpn --radius 192.0.2.10 --permitted-group VPN
    """
    from frontends.site import reading, services, texts
    from tools.site import changes

    by_kind = {"radius": radius, "oidc": oidc, "plugin": plugin, "entra": entra, "ldap": ldap, "saml": saml}
    given = {kind: each for kind in KINDS if (each := by_kind[kind])}
    if len(given) != 1 or len(entra or ()) > 1:
        advice = "give one of --radius, --ldap, --saml, --oidc, --plugin, --entra"
        raise InvalidArgument("an application has one kind", advice=advice)
    if service_account and not ldap:
        raise InvalidArgument("--service-account is for LDAP applications", advice="add --ldap, or remove it")
    further = _sign_in_options(first_factor, subject, passwordless=passwordless)
    lists = {"service_accounts": service_account, "groups": group, "permitted_groups": permitted_group}
    further |= _saml_options(saml or [], acs_url or []) | {option: each for option, each in lists.items() if each}
    ((kind, peers),) = given.items()
    secret = changes.new_value(name).decode() if KINDS[kind].secret else None
    is_stored = secret is None

    async def add_to(client: "Client", text: str, revision: int) -> str:
        nonlocal is_stored
        tables = reading.parsed(text.encode())
        if name in tables.get("applications", {}):
            raise AlreadyExists(f"there is an application {name} already", advice="choose another name")
        text = texts.with_application(text, name, _new_options(name, kind, peers, tables) | further)
        await changes.check_secrets(client, services.validated(text.encode()), coming={name})
        await changes.check_new_options(client, text)
        await _warn_of_unread(client, name, permitted_group or [], session.output)
        if secret is not None and not is_stored:
            await _store_new(client, name, secret)
            is_stored = True
        await changes.activate(client, text, revision)
        return text

    async with session.client() as client:
        await warn_of_groups(client, [*(group or ()), *(permitted_group or ())], session.output.note)
        if oidc and not subject and ("first_factor" in further or not await _keeps_names(client)):
            further["subject"] = Subject.PERMANENT_ID.value
        return await _report_added(session, client, name, await _changed(client, add_to), secret)


async def _warn_of_unread(client: "Client", name: str, groups: list[str], output: Output) -> None:
    """A new application's permitted groups apply at once."""
    for each in (await client.review_permitted_groups({name: groups})).warnings if groups else ():
        if each.kind == "waits":
            output.note(f"warning: members of {each.detail} can sign in once the directory connector has read them")


async def _report_added(session: Session, client: "Client", name: str, text: str, secret: str | None) -> ExitCode:
    from frontends.site import reading
    from tools.site import changes

    failure: WatchwordError | None = None
    try:
        found = await changes.taken(client, session.output)
    except WatchwordError as error:  # the secret must be shown all the same
        failure, found = error, None
    document = await _details(client, name, reading.parsed(text.encode()), found, secret)
    once = " The secret is not shown again." if secret else ""
    session.output.answer(document, f"Enter this in {name}.{once}", *_lines(document))
    changes.warn_without_password(text, session.output, name)
    if failure is not None:
        raise failure
    return ExitCode.OK


def _sign_in_options(
    first_factor: FirstFactor | None, subject: Subject | None, *, passwordless: bool
) -> dict[str, Any]:
    options = {"first_factor": "directory", "passwordless": True} if passwordless else {}
    options |= {"first_factor": first_factor.value} if first_factor else {}
    return options | ({"subject": subject.value} if subject else {})


async def _keeps_names(client: "Client") -> bool:
    """Whether `sub` stays the name, as scripts for release 0.3.0 expect. Its nodes don't have the setting."""
    settings = await client.get_settings()
    return settings.subject_by_name or not settings.HasField("subject_by_name")


def _saml_options(given: list[str], acs_urls: list[str]) -> dict[str, Any]:
    """`given` has metadata files, or with `acs_urls`, entity IDs."""
    from frontends.saml.reading import Unreadable, provider_in

    if acs_urls and not given:
        raise InvalidArgument("--acs-url is for SAML applications", advice="add --saml ENTITY_ID, or remove it")
    entity_ids, urls = (given, acs_urls) if acs_urls else ([], [])
    advice = "name the file with the service provider's metadata, or give --saml ENTITY_ID --acs-url URL"
    for file in () if acs_urls else given:
        if "://" in file:
            raise InvalidArgument("Watchword does not download metadata", advice=advice)
        try:
            provider = provider_in(read_file(Path(file)))
        except Unreadable as error:
            raise InvalidArgument(f"{file} can't be used as SAML metadata: {error}", advice=advice) from None
        entity_ids.append(provider.entity_id)
        urls += provider.acs_urls
    return {"entity_ids": [*dict.fromkeys(entity_ids)], "acs_urls": [*dict.fromkeys(urls)]} if given else {}


def _new_options(name: str, kind: str, peers: list[str], tables: dict[str, Any]) -> dict[str, Any]:
    if kind == "entra":
        return {"kind": kind, "tenant_id": peers[0], "client_id": name}
    if kind == "saml":
        return {"kind": kind, "first_factor": "directory"}
    if kind == "ldap":
        return {"kind": kind, "addresses": peers}
    options = {"kind": kind, PEERS[kind]: peers, "secret": f"secret:{name}"}
    directories = [tables["directory"]] if "directory" in tables else []
    directories += tables.get("directories", {}).values()
    has_passwords = any(each.get("check_passwords", True) for each in directories)
    return options | ({"password": "ldap"} if kind == "radius" and has_passwords else {})


async def _store_new(client: "Client", name: str, secret: str) -> None:
    try:
        await client.set_secret(name, secret.encode(), 0)
    except FailedPrecondition as error:
        if error.reason != "SECRET_CHANGED":
            raise
        advice = f"choose another name, or if the secret is unused, run: watchword secret remove {name}"
        raise AlreadyExists(f"there is a secret {name} already", advice=advice) from error


async def _changed(client: "Client", change: "Callable[[Client, str, int], Any]") -> str:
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
    client: "Client", name: str, tables: dict[str, Any], found: "ListMachinesResponse | None", secret: str | None
) -> dict[str, Any]:
    """What the other side needs to know."""
    from frontends.site.running import connection_details

    certificates = await client.get_saml_certificates(name) if _options_of(name, tables)["kind"] == "saml" else ()
    return connection_details(name, tables, found, secret, certificates)


def _lines(document: dict[str, Any]) -> list[str]:
    values = {
        label.format(document["kind"].upper()): document[key] for key, label in LABELS.items() if document.get(key)
    }
    width = 17 if document["kind"] == "saml" else 15
    lines = []
    for label, each in values.items():
        value = ", ".join(each) if isinstance(each, list) else each
        is_fingerprint = label.endswith(LABELS["sha256"])  # it would not fit beside its label
        lines += [f"  {label}:", f"    {value}"] if is_fingerprint else [f"  {label + ':':{width}} {value}"]
    return lines


@command(application, "list", has_table=True)
async def list_(session: Session) -> ExitCode:
    """List the applications.

    With --json: {"applications": [{"name", "kind", …}]}, with the options of each
    """
    from frontends.site import reading

    async with session.client() as client:
        found = reading.parsed((await client.get_site()).file).get("applications", {})
    if session.output.as_json:
        session.output.answer({"applications": [{**each, "name": name} for name, each in found.items()]})
    else:
        peers = {name: each[PEERS[each["kind"]]] for name, each in found.items()}
        rows = [(n, found[n]["kind"], each if isinstance(each, str) else " ".join(each)) for n, each in peers.items()]
        session.output.table(("APPLICATION", "KIND", "FROM"), rows, empty="There are no applications yet.")
    return ExitCode.OK


@command(application, "show")
async def show(session: Session, name: NameArgument) -> ExitCode:
    """Show an application's options, and what to enter there.

    With --json: as `application add`, with "secret" null, and "options"
    """
    import tomli_w

    from frontends.site import reading

    async with session.client() as client:
        tables = reading.parsed((await client.get_site()).file)
        document = await _details(client, name, tables, await client.list_machines(), None)
    options = _options_of(name, tables)
    table = tomli_w.dumps({"applications": {name: options}}).splitlines()
    lines = (*(f"  {line}" for line in table), "", f"Enter this in {name}:", *_lines(document))
    session.output.answer(document | {"options": options}, *lines)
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
        found = await changes.taken(client, session.output)
        return await _details(client, name, reading.parsed((await client.get_site()).file), found, None)


@command(application, "remove")
async def remove(session: Session, name: NameArgument) -> ExitCode:
    """Remove an application, and delete its secret. Its users can no longer sign in.

    With --json: {"name"}
    """
    from cluster.state.site.records import saml_key_of
    from frontends.site import reading, texts
    from tools.site import changes

    async def remove_from(client: "Client", text: str, revision: int) -> str:
        options = _options_of(name, reading.parsed(text.encode()))
        await changes.activate(client, texts.without_application(text, name), revision)
        if options["kind"] == "saml":
            return saml_key_of(name)
        return str(options.get("secret", "")).removeprefix(reading.PREFIX)

    async with session.client() as client:
        if secret := await _changed(client, remove_from):
            await client.remove_secret(secret)
        await changes.taken(client, session.output)
    session.output.answer({"name": name}, f"The application {name} is removed.")
    return ExitCode.OK
