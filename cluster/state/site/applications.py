"""Lets the console add, change and remove applications, and nothing else of the site file.

A console sends a typed `Application`, never text. The cluster writes that application's table into the file, so agents
and commands see one site with one history. Where the editable tables are, and which roles and secrets their services
get, is in the `ApplicationIndex` that an operator's certificate stored with the file.

Agents refuse an invalid site as a whole, and a new machine has no earlier one to run. So the checks here are stricter
than those of the site file, and nothing that passes them makes a valid site invalid.
"""

import re
from collections.abc import Mapping
from ipaddress import ip_network
from typing import Final

import msgspec
from msgspec.structs import replace

from cluster.state.core.context import Context, Reads, command_version_of
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.core.vocabulary import handles
from cluster.state.site import contents, kept, revisions, upgrades
from cluster.state.site.commands import ChangeApplication, ChangeWebApplication
from cluster.state.site.peers import are_plain_entity_ids, has_plain_peers
from cluster.state.site.records import (
    APPLICATION_INDEX,
    APPLICATIONS_MAX,
    CONTENT_BYTES_MAX,
    EDITABLE_KINDS,
    GENERATED,
    METHOD_LINE,
    NEEDS,
    REVISIONS,
    SECRET_NAME,
    SECRETS,
    SECRETS_MAX,
    SERVICE_ROLES,
    WEB_KINDS,
    Application,
    ApplicationIndex,
    Editable,
    Need,
    Secret,
    WebOptions,
    options_of,
    secret_of,
)

FILE_BYTES_MAX: Final = CONTENT_BYTES_MAX // 4  # a program's options are longer than its tables, and have that limit
_OWN_PAGES: Final = frozenset({"portal", "console", "helpdesk"})  # rules and events use these names
# Other characters are escaped, so that neither TOML nor the repair of pasted text can take them for anything else.
_ESCAPED: Final = re.compile(r"[^A-Za-z0-9:/._~%=+,;@*-]")
_FIRST_FACTOR: Final = re.compile(rb"""^[ \t]*["']?first_factor""", re.MULTILINE)
_values: Final = msgspec.msgpack.Decoder(dict[str, bytes])


def index_of(reads: Reads) -> ApplicationIndex:
    return reads.read(APPLICATION_INDEX, SINGLE) or ApplicationIndex()


@handles(ChangeWebApplication)
def change_web_application(transaction: Transaction, command: ChangeWebApplication, context: Context) -> Result:
    """As `change_application`. FAILED_PRECONDITION: also `machine_outdated`."""
    wanted = command.application
    if wanted is None or wanted.kind not in WEB_KINDS:
        raise Refused(Code.INVALID_ARGUMENT, "kind")
    if not upgrades.takes_new_options(transaction):
        raise Refused(Code.FAILED_PRECONDITION, "machine_outdated")
    if wanted.kind == "saml" and (command.new_secret or not wanted.checks_passwords):
        raise Refused(Code.FAILED_PRECONDITION, "application_fixed")
    if wanted.kind == "saml" and not are_plain_entity_ids(command.web.entity_ids):
        raise Refused(Code.INVALID_ARGUMENT, "entity_ids")
    return change_application(transaction, command, context)


@handles(ChangeApplication)
def change_application(transaction: Transaction, command: ChangeApplication, context: Context) -> Result:
    """Returns the new revision, and after a space the version of a new secret.

    FAILED_PRECONDITION: `site_changed`, `application_fixed`, `application_conflict`, and as `revisions.bind_secrets`.
    """
    present = transaction.read(REVISIONS, revisions.key_of(command.replaces))
    if present is None or command.replaces != revisions.head_of(transaction).revision:
        raise Refused(Code.FAILED_PRECONDITION, "site_changed")
    index, name = index_of(transaction), command.name
    before = index.editable.get(name)
    wanted = command.application or (before.application if before else None)
    if wanted is None or not _is_offered(wanted, before, index):
        raise Refused(Code.FAILED_PRECONDITION, "application_fixed")
    file, secret, version = contents.content_of(transaction, present.parts), secret_of(name, wanted.kind), 0
    former = file[before.start : before.end] if before else None
    web = command.web if isinstance(command, ChangeWebApplication) else None
    if web is None and _needs_web_options(command, wanted, former or b"", context):
        raise Refused(Code.FAILED_PRECONDITION, "application_fixed")
    if command.application is None or command.new_secret:
        kept.before_secret_changes(transaction, secret, context)
    if command.application is None:
        transaction.delete(SECRETS, secret.encode())
    else:
        if before is None:
            _check_name(transaction, name, secret, index, context)
        _check_peers(name, wanted, index)
        if before is None or command.new_secret:
            use = f"applications.{name}.secret" if secret == name else secret
            version = _generate(transaction, secret, (use,), context)
    table = _table(name, wanted, web) + _method_line(transaction, wanted, former) if command.application else b""
    file, index = _edited(file, index, name, command.application, table)
    if command.application is not None and len(file) > FILE_BYTES_MAX:
        raise Refused(Code.FAILED_PRECONDITION, "application_fixed")
    _write_need(transaction, wanted.kind, name, index, context)
    revision = revisions.add_revision(transaction, contents.store(transaction, file), index, context)
    contents.tidy(transaction, (), context)
    kind = "application_changed" if command.application else "application_removed"
    events = [context.change(kind, name), context.change("site_changed", str(revision))]
    events += [context.change("secret_set", secret)] if version else []
    return Result(Code.OK, value=command.ANSWER.encode((revision, version)), events=tuple(events))


def _is_offered(wanted: Application, before: Editable | None, index: ApplicationIndex) -> bool:
    offer = index.offers.get(wanted.kind)
    if offer is None or wanted.kind not in EDITABLE_KINDS or (before and before.application.kind != wanted.kind):
        return False
    return not wanted.checks_passwords or offer.directory is not None


def _needs_web_options(command: ChangeApplication, wanted: Application, former: bytes, context: Context) -> bool:
    """Without them, as from a console of the previous release, a change would drop the check of the password."""
    if context.command_version < upgrades.SINCE:
        return wanted.kind == "saml"
    if command.application is None or wanted.kind not in WEB_KINDS:
        return False
    return wanted.kind == "saml" or wanted.checks_passwords or _FIRST_FACTOR.search(former) is not None


def _check_name(reads: Reads, name: str, secret: str, index: ApplicationIndex, context: Context) -> None:
    """A new application gets neither the place of another one, nor a secret that exists or that the file names."""
    if not SECRET_NAME.fullmatch(name) or name.startswith(GENERATED):
        raise Refused(Code.INVALID_ARGUMENT, "name")
    if sum(map(len, context.applications.values())) >= APPLICATIONS_MAX:
        raise Refused(Code.FAILED_PRECONDITION, "application_fixed")
    if name in index.names or name in _OWN_PAGES:
        raise Refused(Code.FAILED_PRECONDITION, "application_conflict")
    if name in index.uses or reads.packed(SECRETS, secret.encode()) is not None:
        raise Refused(Code.FAILED_PRECONDITION, "application_conflict")


def _check_peers(name: str, wanted: Application, index: ApplicationIndex) -> None:
    """The most specific network decides which RADIUS client a packet is from, so a new one could take over another."""
    if not has_plain_peers(wanted):
        raise Refused(Code.INVALID_ARGUMENT, "peers")
    if wanted.kind != "radius":
        return
    gateways = {
        key: each.application.peers for key, each in index.editable.items() if each.application.kind == "radius"
    }
    networks = {*map(ip_network, wanted.peers)} - {*map(ip_network, gateways.pop(name, ()))}
    if any(ip_network(each) in networks for peers in gateways.values() for each in peers):
        raise Refused(Code.FAILED_PRECONDITION, "application_conflict")
    for other in map(ip_network, index.addresses):
        if any(each.overlaps(other) and each.prefixlen >= other.prefixlen for each in networks):
            raise Refused(Code.FAILED_PRECONDITION, "application_conflict")


def _generate(transaction: Transaction, name: str, uses: tuple[str, ...], context: Context) -> int:
    """Store the value that the service has generated for a secret, and return its version."""
    try:
        value = _values.decode(context.generated).get(name)
    except (msgspec.DecodeError, UnicodeDecodeError):
        value = None
    if not value:
        raise Refused(Code.STALE, "secret")
    before = transaction.read(SECRETS, name.encode())
    version, parts = before.version + 1 if before else 1, contents.store(transaction, value)
    secret = Secret(parts, version, context.now_ms, context.client_short, uses=uses, is_fresh=False)
    transaction.write(SECRETS, name.encode(), secret)
    if transaction.count(SECRETS) > SECRETS_MAX:
        raise Refused(Code.FAILED_PRECONDITION, "secrets_max")
    return version


def _table(name: str, application: Application, web: WebOptions | None) -> bytes:
    lines = [f'[applications."{name}"]' if "." in name else f"[applications.{name}]"]
    lines += [f"{option} = {_toml(value)}" for option, value in options_of(name, application, web).items()]
    return "".join(f"{line}\n" for line in lines).encode()


def _toml(value: str | list[str]) -> str:
    if isinstance(value, list):
        return f"[{', '.join(map(_toml, value))}]"
    escaped = _ESCAPED.sub(lambda found: f"\\u{ord(found[0]):04x}", value)
    return f'"{escaped}"'


def _method_line(reads: Reads, application: Application, former: bytes | None) -> bytes:
    """`former` is the application's table before the change, or None for a new one."""
    if application.kind != "radius" or command_version_of(reads) < upgrades.SINCE:
        return b""
    has_line = upgrades.takes_new_options(reads) if former is None else METHOD_LINE in former.splitlines()
    return METHOD_LINE + b"\n" if has_line else b""


def _edited(
    file: bytes, index: ApplicationIndex, name: str, application: Application | None, table: bytes
) -> tuple[bytes, ApplicationIndex]:
    """Return the file with this application's table replaced, added or removed, and the index that describes it."""
    editable = dict(index.editable)
    before = editable.pop(name, None)
    if before is None:
        file += b"\n" if file.endswith(b"\n") else b"\n\n"
        comments, start, end = len(file) - 1, len(file), len(file)
    else:
        comments, start, end = before.comments, before.start if table else before.comments, before.end
    shift = len(table) - (end - start)
    for other, each in editable.items():
        if each.start >= end:
            editable[other] = Editable(each.application, each.comments + shift, each.start + shift, each.end + shift)
    if application is not None:
        editable[name] = Editable(application, comments, start, start + len(table))
    return file[:start] + table + file[end:], replace(index, editable=dict(sorted(editable.items())))


def _write_need(transaction: Transaction, kind: str, changed: str, index: ApplicationIndex, context: Context) -> None:
    """Give the kind's service the secrets of its applications, and what the operator's offer has for them."""
    offer, service = index.offers[kind], EDITABLE_KINDS[kind][0]
    own = {name: each.application for name, each in index.editable.items() if each.application.kind == kind}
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
    secrets = shared | {secret_of(name, kind) for name in own}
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
