"""Revisions of the site file, and the secrets that they use.

Both are replaced only by a command that names the version which it replaces. So of two operators who edit at the same
time, the second is told.
"""

from collections.abc import Mapping
from typing import Final

import msgspec
from msgspec.structs import replace

from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.parts import content_of
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Event, Refused, Result
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.rules import permitted
from cluster.state.site import console_origin, contents, kept, older_needs, programs
from cluster.state.site.commands import (
    ActivateSite,
    RecordKit,
    RemoveSecret,
    RequestCheck,
    RequestCheckByStaff,
    SetSecret,
)
from cluster.state.site.declarations import services_at
from cluster.state.site.directories import retire_others
from cluster.state.site.records import (
    APPLICATION_GROUPS,
    APPLICATION_INDEX,
    CONSOLE_URL,
    GENERATED,
    HEAD,
    KIT,
    NEEDS,
    PLUGIN_ORIGINS,
    REVISIONS,
    REVISIONS_KEPT,
    SAML_KEY,
    SECRET_NAME,
    SECRETS,
    SECRETS_MAX,
    SERVICE_ROLES,
    ApplicationIndex,
    FactsWithOwners,
    FactsWithPrograms,
    FileFacts,
    Head,
    LaterFileFacts,
    Need,
    Parts,
    Revision,
    Secret,
)


class Wanted(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """What a site file needs: the roles, secrets and applications of each service, and the uses of each secret."""

    roles: dict[str, tuple[Role, ...]]
    secrets: dict[str, tuple[str, ...]]
    uses: dict[str, tuple[str, ...]]
    applications: ApplicationIndex = ApplicationIndex()
    application_keys: dict[str, tuple[str, ...]] = {}  # by service
    directories: tuple[str, ...] | msgspec.UnsetType = msgspec.UNSET  # the leases of their connectors


_wanted: Final = msgspec.json.Decoder(Wanted)


def head_of(reads: Reads) -> Head:
    return reads.read(HEAD, SINGLE) or Head()


def key_of(revision: int) -> bytes:
    return revision.to_bytes(8, "big")


def note_change(transaction: Transaction, context: Context, revision: int = 0) -> None:
    """Make the agents look again. The value is a time, so that it doesn't repeat after a restore."""
    head = head_of(transaction)
    if revision or head.revision:
        changed_ms = max(context.now_ms, head.changed_ms + 1)
        transaction.write(HEAD, SINGLE, replace(head, revision=revision or head.revision, changed_ms=changed_ms))


@handles(RequestCheck, RequestCheckByStaff)
def request_check(transaction: Transaction, _: RequestCheck, context: Context) -> Result:
    head = head_of(transaction)
    check_ms = max(context.now_ms, head.check_ms + 1)
    transaction.write(HEAD, SINGLE, replace(head, check_ms=check_ms))
    return context.change_result("site_check_requested", str(head.revision), RequestCheck.ANSWER.encode(check_ms))


@handles(RecordKit)
def record_kit(transaction: Transaction, command: RecordKit, context: Context) -> Result:
    transaction.write(KIT, SINGLE, command.kit)
    return context.change_result("kit_verified" if command.kit.verified else "kit_created", command.kit.client)


@handles(ActivateSite)
def activate_site(transaction: Transaction, command: ActivateSite, context: Context) -> Result:
    """Returns the new revision.

    FAILED_PRECONDITION: `site_changed`, `secret_missing`, `secret_has_other_use`, `console_shares_name`.
    """
    revision = head_of(transaction).revision + 1
    if command.replaces != revision - 1:
        raise Refused(Code.FAILED_PRECONDITION, "site_changed")
    content_of(transaction, command.file)
    wanted = _decode_needs(content_of(transaction, command.needs), context)
    was_shared = console_origin.is_shared(transaction)
    _write_needs(transaction, wanted, context)
    facts = _facts_in(context)
    events = _take_facts(transaction, facts, context) if facts else []
    if not was_shared:
        console_origin.check_machines(transaction)
    if wanted.directories is not msgspec.UNSET:
        retire_others(transaction, wanted.directories, context)
    if isinstance(facts, FactsWithPrograms):
        users_max = facts.users_max if isinstance(facts, FactsWithOwners) else {}
        events += programs.store(transaction, facts.programs, users_max, context)
    if isinstance(facts, LaterFileFacts):
        events += permitted.store(transaction, facts.permitted, context)
        _write_origins(transaction, facts)
    bind_secrets(transaction, wanted.uses, context)
    add_revision(transaction, command.file, wanted.applications, context)
    contents.tidy(transaction, command.file + command.needs, context)
    result = context.change_result("site_changed", str(revision), command.ANSWER.encode(revision))
    return replace(result, events=(*result.events, *events))


def _decode_needs(needs: bytes, context: Context) -> Wanted:
    """While the cluster may have older nodes, this also refuses what they can't decode."""
    try:
        wanted = _wanted.decode(needs)
        if context.command_version < features.GUARDED_SITE:
            older_needs.check(needs)
    except msgspec.DecodeError, UnicodeDecodeError:
        raise Refused(Code.INVALID_ARGUMENT, "needs") from None
    return wanted


def _facts_in(context: Context) -> FileFacts | None:
    if context.command_version < features.GUARDED_SITE or not context.generated:
        return None
    kind = LaterFileFacts if context.command_version >= features.PERMITTED_GROUPS else FileFacts
    kind = FactsWithPrograms if context.command_version >= features.PROGRAMS else kind
    kind = FactsWithOwners if context.command_version >= features.OWNED_USERS else kind
    try:
        return msgspec.msgpack.decode(context.generated, type=kind)
    except msgspec.DecodeError, UnicodeDecodeError:
        raise Refused(Code.INVALID_ARGUMENT, "generated") from None


def permitted_groups_in(context: Context) -> Mapping[str, tuple[str, ...]]:
    """The permitted groups of the file that this command activates."""
    facts = _facts_in(context)
    return facts.permitted if isinstance(facts, LaterFileFacts) else {}


def _take_facts(transaction: Transaction, facts: FileFacts, context: Context) -> list[Event]:
    """Store the console's URL and the applications' groups, and return an event for each changed destination."""
    if facts.console_url:
        transaction.write(CONSOLE_URL, SINGLE, facts.console_url)
    else:
        transaction.delete(CONSOLE_URL, SINGLE)
    write_groups(transaction, facts.groups)
    removed = [context.change_event("destination_removed", each) for each in facts.removed]
    return removed + [context.change_event("destination_added", each) for each in facts.added]


def _write_origins(transaction: Transaction, facts: LaterFileFacts) -> None:
    for key in transaction.keys(PLUGIN_ORIGINS):
        transaction.delete(PLUGIN_ORIGINS, key)
    for name, origins in facts.origins.items():
        transaction.write(PLUGIN_ORIGINS, name.encode(), origins)


def write_groups(transaction: Transaction, groups: tuple[str, ...]) -> None:
    """Store the groups that applications list, so that the directory connectors read their members."""
    if groups:
        transaction.write(APPLICATION_GROUPS, SINGLE, groups)
    else:
        transaction.delete(APPLICATION_GROUPS, SINGLE)


def add_revision(transaction: Transaction, file: Parts, index: ApplicationIndex, context: Context) -> int:
    """Store the next revision, and return its number."""
    revision = head_of(transaction).revision + 1
    staying = kept.on_new_revision(transaction, context)
    transaction.write(REVISIONS, key_of(revision), Revision(file, context.now_ms, context.client_short))
    transaction.write(APPLICATION_INDEX, SINGLE, index)
    for key in transaction.keys(REVISIONS)[:-REVISIONS_KEPT]:
        if key != staying:
            transaction.delete(REVISIONS, key)
    note_change(transaction, context, revision)
    return revision


def _write_needs(transaction: Transaction, wanted: Wanted, context: Context) -> None:
    if not wanted.secrets.keys() <= wanted.roles.keys() <= set(services_at(context.command_version)):
        raise Refused(Code.INVALID_ARGUMENT, "needs")
    for service, most in SERVICE_ROLES.items():
        if service not in wanted.roles:
            transaction.delete(NEEDS, service.encode())
            continue
        roles = set(wanted.roles[service])
        secrets = set(wanted.secrets.get(service, ()))
        if not roles <= most or not secrets <= wanted.uses.keys():
            raise Refused(Code.INVALID_ARGUMENT, "needs")
        applications = tuple(sorted(wanted.application_keys.get(service, ())))
        transaction.write(NEEDS, service.encode(), Need(tuple(sorted(roles)), tuple(sorted(secrets)), applications))


def bind_secrets(transaction: Transaction, uses: Mapping[str, tuple[str, ...]], context: Context) -> None:
    """Record what each secret is for, so that no later revision can send a stored password to another server."""
    for name in sorted(uses):
        secret = transaction.read(SECRETS, name.encode())
        if secret is None:
            raise Refused(Code.FAILED_PRECONDITION, "secret_missing")
        if secret.is_free(context.now_ms):
            bound = replace(secret, uses=tuple(sorted(set(uses[name]))), is_fresh=False)
            transaction.write(SECRETS, name.encode(), bound)
        elif not set(uses[name]) <= set(secret.uses):
            raise Refused(Code.FAILED_PRECONDITION, "secret_has_other_use")


def services_using(reads: Reads) -> dict[str, list[str]]:
    """For each secret of the present revision, the services that may read it."""
    found: dict[str, list[str]] = {}
    for key in reads.keys(NEEDS):
        need = reads.read(NEEDS, key)
        for name in need.secrets if need else ():
            found.setdefault(name, []).append(key.decode())
    return found


def _guards_password(reads: Reads, name: str, context: Context) -> bool:
    """Whether the secret is the `ca_file` in a use of a password that was not just entered again.

    With a CA of their own, an operator could pose as that server. Unused passwords count too, since they may return.
    """
    secrets = (reads.read(SECRETS, key) for key in reads.keys(SECRETS))
    bound = (use for each in secrets if each and not each.is_free(context.now_ms) for use in each.uses)
    return any(f" ca_file = secret:{name}," in f"{use}," for use in bound)


@handles(SetSecret)
def set_secret(transaction: Transaction, command: SetSecret, context: Context) -> Result:
    """The same value again restarts nothing.

    FAILED_PRECONDITION: `secret_changed`, `secret_guards_password`, `saml_key_in_use`, `secrets_max`.
    """
    if not SECRET_NAME.fullmatch(command.name):
        raise Refused(Code.INVALID_ARGUMENT, "name")
    if not content_of(transaction, command.value):
        raise Refused(Code.INVALID_ARGUMENT, "parts")
    key = command.name.encode()
    before = transaction.read(SECRETS, key) or Secret((), 0, 0, "")
    if command.replaces != before.version:
        raise Refused(Code.FAILED_PRECONDITION, "secret_changed")
    is_other = command.value != before.parts
    if is_other and _guards_password(transaction, command.name, context):
        raise Refused(Code.FAILED_PRECONDITION, "secret_guards_password")
    if is_other and command.name.startswith(SAML_KEY) and "saml" in services_using(transaction).get(command.name, ()):
        raise Refused(Code.FAILED_PRECONDITION, "saml_key_in_use")
    # A key and its previous value are delivered in one message, so a large one is not kept.
    former = before.parts if command.name.startswith(GENERATED) and len(before.parts) == 1 else ()
    previous = former if is_other else before.previous
    after = Secret(command.value, before.version + 1, context.now_ms, context.client_short, previous, before.uses)
    kept.on_secret_change(transaction, command.name, context)
    transaction.write(SECRETS, key, after)
    if transaction.count(SECRETS) > SECRETS_MAX:
        raise Refused(Code.FAILED_PRECONDITION, "secrets_max")
    if is_other and command.name in services_using(transaction):
        note_change(transaction, context)
    contents.tidy(transaction, command.value, context)
    return context.change_result("secret_set", command.name)


@handles(RemoveSecret)
def remove_secret(transaction: Transaction, command: RemoveSecret, context: Context) -> Result:
    """Remove a secret. Refuses with FAILED_PRECONDITION `secret_in_use` if a service uses it."""
    if transaction.read_packed(SECRETS, command.name.encode()) is None:
        raise Refused(Code.NOT_FOUND, "site_secret")
    if command.name in services_using(transaction):
        raise Refused(Code.FAILED_PRECONDITION, "secret_in_use")
    kept.on_secret_change(transaction, command.name, context)
    transaction.delete(SECRETS, command.name.encode())
    contents.tidy(transaction, (), context)
    return context.change_result("secret_removed", command.name)
