"""Lets the console add, change and remove applications.

A console sends a typed `Application`, never text. The cluster writes that application's table into the file, so agents
and commands see one site with one history. Where the editable tables are, and which roles and secrets their services
get, is in the `ApplicationIndex` that an operator's certificate stored with the file.

Agents refuse an invalid site as a whole, and a new machine has no earlier one to run. So the checks here are stricter
than those of the site file, and nothing that passes them makes a valid site invalid.
"""

from collections.abc import Mapping
from ipaddress import ip_network
from typing import Final

import msgspec
from msgspec.structs import replace

from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads, command_version_of
from cluster.state.core.names import fold_name
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.sourced_groups import SourcedGroup, is_spelling
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.rules import permitted
from cluster.state.site import contents, kept, kept_options, revisions, upgrades, writing
from cluster.state.site.commands import (
    AddSamlApplication,
    AddWithSessions,
    ChangeApplication,
    ChangeDetailedApplication,
    SwitchSingleSignOn,
)
from cluster.state.site.peers import has_plain_peers, is_plain_url, wrong_details
from cluster.state.site.records import (
    APPLICATION_GROUPS_BYTES_MAX,
    APPLICATION_INDEX,
    APPLICATIONS_MAX,
    CONTENT_BYTES_MAX,
    EDITABLE_KINDS,
    GENERATED,
    KINDS_WITH_FIXED_PEERS,
    KINDS_WITH_SECRET,
    KINDS_WITHOUT_REMOVAL,
    LOGO,
    METHOD_LINE,
    NEEDS,
    OWN_PAGES,
    SECRET_NAME,
    SECRETS,
    SECRETS_MAX,
    SERVICE_ROLES,
    WEB_KINDS,
    Application,
    ApplicationIndex,
    Details,
    Editable,
    Need,
    Secret,
    options_of,
    secret_of,
)
from cluster.state.users import resolver

FILE_BYTES_MAX: Final = CONTENT_BYTES_MAX // 4  # a program's options are longer than its tables, and have that limit
_values: Final = msgspec.msgpack.Decoder(dict[str, bytes])


def index_of(reads: Reads) -> ApplicationIndex:
    return reads.read(APPLICATION_INDEX, SINGLE) or ApplicationIndex()


@handles(AddSamlApplication)
def add_saml_application(transaction: Transaction, command: AddSamlApplication, context: Context) -> Result:
    """As `change_detailed_application`. An existing application keeps its NameID, by which it knows its users."""
    wanted = command.application
    kinds = WEB_KINDS if isinstance(command, AddWithSessions) else ("saml",)
    if wanted is None or wanted.kind not in kinds or not command.choices.are_valid(len(wanted.peers)):
        raise Refused(Code.INVALID_ARGUMENT, "saml")
    if not upgrades.takes_options_of_0_5(transaction):
        raise Refused(Code.FAILED_PRECONDITION, "machine_outdated")
    if command.name in index_of(transaction).editable:
        raise Refused(Code.FAILED_PRECONDITION, "application_conflict")
    return change_detailed_application(transaction, command, context)


@handles(AddWithSessions)
def add_with_sessions(transaction: Transaction, command: AddWithSessions, context: Context) -> Result:
    """Only for a new application."""
    wanted = command.application
    if wanted is None or wanted.kind not in WEB_KINDS or not wanted.checks_passwords:
        raise Refused(Code.INVALID_ARGUMENT, "single_sign_on")
    if command.slo_url and not (wanted.kind == "saml" and is_plain_url(command.slo_url)):
        raise Refused(Code.INVALID_ARGUMENT, "slo_url")
    if not upgrades.takes_options_of_0_6(transaction):
        raise Refused(Code.FAILED_PRECONDITION, "machine_outdated")
    return add_saml_application(transaction, command, context)


@handles(SwitchSingleSignOn)
def switch_single_sign_on(transaction: Transaction, command: SwitchSingleSignOn, context: Context) -> Result:
    before = index_of(transaction).editable.get(command.name)
    if before is None or before.application.kind not in WEB_KINDS:
        raise Refused(Code.FAILED_PRECONDITION, "application_fixed")
    if not upgrades.takes_options_of_0_6(transaction):
        raise Refused(Code.FAILED_PRECONDITION, "machine_outdated")
    return change_detailed_application(transaction, command, context)


@handles(ChangeDetailedApplication)
def change_detailed_application(
    transaction: Transaction, command: ChangeDetailedApplication, context: Context
) -> Result:
    """As `change_application`. FAILED_PRECONDITION: also `machine_outdated`, `service_account_is_user`."""
    wanted = command.application
    details = command.details
    index = index_of(transaction)
    if wanted is None:
        raise Refused(Code.INVALID_ARGUMENT, "kind")
    if not upgrades.takes_options_of_0_4(transaction):
        raise Refused(Code.FAILED_PRECONDITION, "machine_outdated")
    if command.new_secret and wanted.kind not in KINDS_WITH_SECRET:
        raise Refused(Code.FAILED_PRECONDITION, "application_fixed")
    if wanted.kind == "saml" and not wanted.checks_passwords:
        raise Refused(Code.FAILED_PRECONDITION, "application_fixed")
    for field in wrong_details(wanted.kind, details):
        raise Refused(Code.INVALID_ARGUMENT, field)
    if not all(is_spelling(each, context.command_version) for each in details.groups):
        raise Refused(Code.INVALID_ARGUMENT, "groups")
    former = index.extended.details.get(command.name, Details())
    if details.display_name != former.display_name and fold_name(details.display_name) in _names(index, command.name):
        raise Refused(Code.FAILED_PRECONDITION, "application_conflict")
    # Only the directory knows whose name a DN is, so the proxy asks the cluster again at each bind.
    if any(resolver.may_be_user(transaction, fold_name(each)) for each in details.service_accounts):
        raise Refused(Code.FAILED_PRECONDITION, "service_account_is_user")
    return change_application(transaction, command, context)


@handles(ChangeApplication)
def change_application(transaction: Transaction, command: ChangeApplication, context: Context) -> Result:
    """Returns the new revision, and after a space the version of a new secret.

    FAILED_PRECONDITION: `site_changed`, `application_fixed`, `application_conflict`, and as `revisions.bind_secrets`.
    PERMISSION_DENIED: `certificate_needed`.
    """
    file = writing.present_file(transaction, command.replaces)
    index = index_of(transaction)
    name = command.name
    before = index.editable.get(name)
    wanted = command.application or (before.application if before else None)
    if wanted is None or not _is_offered(wanted, before, index):
        raise Refused(Code.FAILED_PRECONDITION, "application_fixed")
    secret = secret_of(name, wanted.kind)
    version = 0
    former = file[before.start : before.end] if before else None
    details = command.details if isinstance(command, ChangeDetailedApplication) else None
    if details is None and _needs_details(command, index):
        raise Refused(Code.FAILED_PRECONDITION, "application_fixed")
    if context.command_version >= features.DETAILED_APPLICATIONS:
        is_simple = details is None or options_of(name, wanted, details) == options_of(name, wanted)
        stored = None if is_simple and wanted.kind in KINDS_WITH_SECRET else details
        index = _with_details(transaction, _check_console(command, index, context), name, stored)
    if secret and (command.application is None or command.new_secret):
        kept.on_secret_change(transaction, secret, context)
    if command.application is not None:
        if before is None:
            _check_name(transaction, name, secret, index, context)
        _check_peers(name, wanted, index)
        if secret and (before is None or command.new_secret):
            use = f"applications.{name}.secret" if secret == name else secret
            version = _generate(transaction, secret, (use,), context)
    elif secret:
        transaction.delete(SECRETS, secret.encode())
    table = b""
    if command.application is not None:
        table = _table(name, wanted, details, context) + _method_line(transaction, wanted, former)
    if context.command_version >= features.KEPT_OPTIONS:
        table += _kept_lines(transaction, command, before, former)
    table += (
        writing.permitted_line(table, permitted.permission_of(transaction, name).written)
        if command.application
        else b""
    )
    file, index = _edit_file(file, index, name, command.application, table)
    if command.application is not None and len(file) > FILE_BYTES_MAX:
        raise Refused(Code.FAILED_PRECONDITION, "application_fixed")
    _write_need(transaction, wanted.kind, name, index, context)
    if command.application is None:
        permitted.store(transaction, permitted.written_groups(transaction) | {name: ()}, context)
    revision = revisions.add_revision(transaction, contents.store(transaction, file), index, context)
    contents.tidy(transaction, (), context)
    kind = "application_changed" if command.application else "application_removed"
    events = [context.change_event(kind, name), context.change_event("site_changed", str(revision))]
    events += [context.change_event("secret_set", secret)] if version else []
    return Result(Code.OK, value=command.ANSWER.encode((revision, version)), events=tuple(events))


def _is_offered(wanted: Application, before: Editable | None, index: ApplicationIndex) -> bool:
    offer = index.offers.get(wanted.kind)
    if offer is None or wanted.kind not in EDITABLE_KINDS or (before and before.application.kind != wanted.kind):
        return False
    if wanted.kind == "entra" and before is None and (offer.is_needed or _applications_of_kind(index, "entra")):
        return False  # a site has one at most
    return not wanted.checks_passwords or offer.directory is not None


def _applications_of_kind(index: ApplicationIndex, kind: str) -> dict[str, Application]:
    return {name: each.application for name, each in index.editable.items() if each.application.kind == kind}


def _needs_details(command: ChangeApplication, index: ApplicationIndex) -> bool:
    """Without them, as from a console of the previous release, a change could drop the check of the password."""
    if (wanted := command.application) is None:
        return False
    has_first_factor = wanted.kind in WEB_KINDS and wanted.checks_passwords
    return wanted.kind not in KINDS_WITH_SECRET or has_first_factor or command.name in index.extended.details


def _check_console(command: ChangeApplication, index: ApplicationIndex, context: Context) -> ApplicationIndex:
    """Keep a console from redirecting an application's sign-ins, also by removing it and adding it again.

    Returns the index, which remembers such a removal until a certificate writes a revision.
    """
    before = index.editable.get(command.name)
    wanted = command.application
    removed = index.extended.removed
    if before is None and command.name in {LOGO, *removed, *_names(index, command.name)}:
        raise Refused(Code.FAILED_PRECONDITION, "application_conflict")
    if before is None or before.application.kind not in KINDS_WITH_FIXED_PEERS or context.is_operator_certificate:
        return index
    if wanted is not None:
        if wanted.peers != before.application.peers:
            raise Refused(Code.PERMISSION_DENIED, "certificate_needed")
        return index
    if before.application.kind in KINDS_WITHOUT_REMOVAL or len(removed) >= APPLICATIONS_MAX:
        raise Refused(Code.PERMISSION_DENIED, "certificate_needed")
    return replace(index, extension=replace(index.extended, removed=(*removed, command.name)))


def _names(index: ApplicationIndex, own: str) -> set[str]:
    """The names under which other applications appear in rules, prompts and the audit trail."""
    shown = (fold_name(each.display_name) for name, each in index.extended.details.items() if name != own)
    return {*OWN_PAGES, *index.names, *index.editable} - {own} | {*filter(None, shown)}


def _with_details(
    transaction: Transaction, index: ApplicationIndex, name: str, details: Details | None
) -> ApplicationIndex:
    """Return the index with this application's details, and store the groups that all applications then list."""
    extension = index.extended
    every = {key: each for key, each in sorted((extension.details | {name: details}).items()) if each is not None}
    if every == extension.details:
        return index
    certified = extension.groups if details else {key: each for key, each in extension.groups.items() if key != name}
    listed = certified | {key: each.groups for key, each in every.items()}
    groups = tuple(sorted({str(SourcedGroup.parse(text)) for texts in listed.values() for text in texts}))
    if len("".join(groups).encode()) > APPLICATION_GROUPS_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "groups")
    revisions.write_groups(transaction, groups)
    return replace(index, extension=replace(extension, details=every, groups=certified))


def _check_name(reads: Reads, name: str, secret: str, index: ApplicationIndex, context: Context) -> None:
    """A new application gets neither the place of another one, nor a secret that exists or that the file names."""
    if not SECRET_NAME.fullmatch(name) or name.startswith(GENERATED):
        raise Refused(Code.INVALID_ARGUMENT, "name")
    if sum(map(len, context.applications.values())) >= APPLICATIONS_MAX:
        raise Refused(Code.FAILED_PRECONDITION, "application_fixed")
    if name in index.names or name in OWN_PAGES:
        raise Refused(Code.FAILED_PRECONDITION, "application_conflict")
    if name in index.uses or reads.read_packed(SECRETS, secret.encode()) is not None:
        raise Refused(Code.FAILED_PRECONDITION, "application_conflict")


def _check_peers(name: str, wanted: Application, index: ApplicationIndex) -> None:
    """The most specific network decides which application a request is from, so a new one could take over another."""
    if not has_plain_peers(wanted):
        raise Refused(Code.INVALID_ARGUMENT, "peers")
    if wanted.kind not in {"radius", "ldap"}:
        return
    gateways = {key: each.peers for key, each in _applications_of_kind(index, wanted.kind).items()}
    networks = {*map(ip_network, wanted.peers)} - {*map(ip_network, gateways.pop(name, ()))}
    if any(ip_network(each) in networks for peers in gateways.values() for each in peers):
        raise Refused(Code.FAILED_PRECONDITION, "application_conflict")
    for other in map(ip_network, index.addresses if wanted.kind == "radius" else index.extended.ldap_addresses):
        if any(each.overlaps(other) and each.prefixlen >= other.prefixlen for each in networks):
            raise Refused(Code.FAILED_PRECONDITION, "application_conflict")


def _generate(transaction: Transaction, name: str, uses: tuple[str, ...], context: Context) -> int:
    """Store the value that the service has generated for a secret, and return its version."""
    try:
        value = _values.decode(context.generated).get(name)
    except msgspec.DecodeError, UnicodeDecodeError:
        value = None
    if not value:
        raise Refused(Code.STALE, "secret")
    return store_secret(transaction, name, value, uses, context)


def store_secret(transaction: Transaction, name: str, value: bytes, uses: tuple[str, ...], context: Context) -> int:
    """Store a secret for these uses, and return its version."""
    before = transaction.read(SECRETS, name.encode())
    version = before.version + 1 if before else 1
    parts = contents.store(transaction, value)
    secret = Secret(parts, version, context.now_ms, context.client_short, uses=uses, is_fresh=False)
    transaction.write(SECRETS, name.encode(), secret)
    if transaction.count(SECRETS) > SECRETS_MAX:
        raise Refused(Code.FAILED_PRECONDITION, "secrets_max")
    return version


def _table(name: str, application: Application, details: Details | None, context: Context) -> bytes:
    header = f'applications."{name}"' if "." in name else f"applications.{name}"
    checked = (EDITABLE_KINDS[application.kind][1], "secret")
    options = options_of(name, application, details)
    # The commands of release 0.11.0 don't let the console edit a table that states this default.
    if application.kind == "radius" and context.command_version >= features.SITE_OPTIONS_AFTER_0_11:
        options.setdefault("password", "passcode")
    return writing.table_of(header, options, checked)


def _method_line(reads: Reads, application: Application, former: bytes | None) -> bytes:
    """`former` is the application's table before the change, or None for a new one."""
    if application.kind != "radius" or command_version_of(reads) < features.NEW_SITE_OPTIONS:
        return b""
    has_line = upgrades.takes_options_of_0_4(reads) if former is None else METHOD_LINE in former.splitlines()
    return METHOD_LINE + b"\n" if has_line else b""


def _kept_lines(reads: Reads, command: ChangeApplication, before: Editable | None, former: bytes | None) -> bytes:
    if (wanted := command.application) is None or wanted.kind not in WEB_KINDS:
        return b""
    if before is not None:
        lines = kept_options.lines_in(former or b"")
        if isinstance(command, SwitchSingleSignOn):
            lines = (
                lines.replace(kept_options.SINGLE_SIGN_ON, b"") + kept_options.SINGLE_SIGN_ON * command.single_sign_on
            )
        if b"acs_indexes" in lines and wanted.peers != before.application.peers:  # they would no longer fit
            raise Refused(Code.FAILED_PRECONDITION, "application_fixed")
        if kept_options.SINGLE_SIGN_ON in lines and not wanted.checks_passwords:
            raise Refused(Code.FAILED_PRECONDITION, "application_fixed")
        return lines
    shared = b""
    if isinstance(command, AddWithSessions):  # a plain URL needs no escapes
        shared = kept_options.SINGLE_SIGN_ON * command.single_sign_on
        shared += f'slo_url = "{command.slo_url}"\n'.encode() if command.slo_url else b""
    if isinstance(command, AddSamlApplication) and wanted.kind == "saml":
        return command.choices.lines() + shared
    has_lifetime = wanted.kind == "oidc" and upgrades.takes_options_of_0_5(reads)
    return (b"token_lifetime_s = %d\n" % kept_options.NEW_TOKEN_LIFETIME_S if has_lifetime else b"") + shared


def _edit_file(
    file: bytes, index: ApplicationIndex, name: str, application: Application | None, table: bytes
) -> tuple[bytes, ApplicationIndex]:
    """Return the file with this application's table replaced, added or removed, and the index that describes it."""
    before = index.editable.get(name)
    if before is None:
        file = writing.with_blank_line(file)
        comments = len(file) - 1
        start = len(file)
        end = len(file)
    else:
        comments = before.comments
        start = before.start if table else before.comments
        end = before.end
    file, index = writing.splice_file(file, index, start, end, table)
    editable = {other: each for other, each in index.editable.items() if other != name}
    if application is not None:
        editable[name] = Editable(application, comments, start, start + len(table))
    return file, replace(index, editable=dict(sorted(editable.items())))


def _write_need(transaction: Transaction, kind: str, changed: str, index: ApplicationIndex, context: Context) -> None:
    """Give the kind's service the secrets of its applications, and what the operator's offer has for them."""
    offer = index.offers[kind]
    service = EDITABLE_KINDS[kind][0]
    own = _applications_of_kind(index, kind)
    if not own and not offer.is_needed:
        transaction.delete(NEEDS, service.encode())
        return
    shared = {*offer.need.secrets}
    if any(each.checks_passwords for each in own.values()):
        shared.update(offer.directory or ())
    _provide(transaction, {name: index.uses.get(name, ()) for name in sorted(shared)}, context)
    roles = tuple(sorted(SERVICE_ROLES[service].intersection(offer.need.roles)))
    before = transaction.read(NEEDS, service.encode())
    keys = set(before.applications if before else ()) - {changed} | own.keys()
    secrets = shared | {secret_of(name, kind) for name in own} - {""}
    transaction.write(NEEDS, service.encode(), Need(roles, tuple(sorted(secrets)), tuple(sorted(keys))))


def _provide(transaction: Transaction, uses: Mapping[str, tuple[str, ...]], context: Context) -> None:
    """Generate the missing keys, and check the uses of the other secrets without narrowing those of any in use."""
    in_use = revisions.services_using(transaction)
    for name, wanted in uses.items():
        secret = transaction.read(SECRETS, name.encode())
        if secret is None and name.startswith(GENERATED):
            _generate(transaction, name, wanted, context)
        elif secret is None or name not in in_use:
            revisions.bind_secrets(transaction, {name: wanted}, context)
        elif not set(wanted) <= set(secret.uses):
            raise Refused(Code.FAILED_PRECONDITION, "secret_has_other_use")
