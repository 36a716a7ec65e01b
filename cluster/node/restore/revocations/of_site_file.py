"""Finds and repeats what the later site file lacks: applications, backup recipients and destinations.

A destination is an outside server that receives data or passwords. If one was removed or replaced, the restored file
gets the later table of that service with its secrets, since the other options and the password go with the server.
"""

from collections.abc import Callable, Collection, Iterator
from functools import lru_cache, partial
from typing import Any, Final, NamedTuple

import msgspec
from msgspec.structs import replace

from cluster.node.restore.revocations import of_credentials
from cluster.node.restore.revocations.model import Kind, Revocation, Target
from cluster.services.site.file_facts import destinations_in, tables_in, texts_of
from cluster.services.site.stored_file import read_facts, site_file
from cluster.state.apply import State
from cluster.state.core.context import Context, Reads
from cluster.state.core.parts import content_of
from cluster.state.core.results import Code, Refused
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.site import contents, revisions
from cluster.state.site.commands import ActivateSite
from cluster.state.site.declarations import DISCONNECTING
from cluster.state.site.records import KIT, SECRETS, Secret, secret_of

Path = tuple[str, ...]
# Returns a site file with another value at a path, or without it for None, and what that file needs. Only the tools
# know the schema. It raises Refused if the result is invalid.
SiteEditor = Callable[[bytes, Path, Any], tuple[bytes, bytes]]

_SECRET: Final = "secret:"  # noqa: S105 - it begins a reference to one
_RECIPIENTS: Final = ("backups", "recipients")


class _LaterSecret(NamedTuple):
    name: str
    record: Secret
    value: bytes
    previous: bytes


@lru_cache(maxsize=4)
def _parse(file: bytes) -> dict[str, Any]:
    """Callers must not change the result."""
    return tables_in(file)


def _value_at(tables: Any, path: Path) -> Any:
    for name in path:
        tables = tables.get(name) if isinstance(tables, dict) else None
    return tables


def _tables_at(tables: dict[str, Any], *path: str) -> dict[str, dict[str, Any]]:
    parent = _value_at(tables, path)
    return {name: each for name, each in parent.items() if isinstance(each, dict)} if isinstance(parent, dict) else {}


def _list_secrets(value: object) -> Iterator[str]:
    """The names of the secrets to which a part of a file refers."""
    if isinstance(value, str) and value.startswith(_SECRET):
        yield value.removeprefix(_SECRET)
    elif isinstance(value, dict | list):
        for inner in value.values() if isinstance(value, dict) else value:
            yield from _list_secrets(inner)


# Finding


def compare_site_file(restored: State, later: Reads, edit: SiteEditor) -> Iterator[Revocation]:
    own = _parse(site_file(restored))
    other = _parse(site_file(later))
    later_applications = _tables_at(other, "applications")
    for name, table in _tables_at(own, "applications").items():
        if table.get("kind") != later_applications.get(name, {}).get("kind"):
            yield Revocation(Target(Kind.APPLICATION_REMOVED, name), partial(_remove_application, edit, name))
    for recipient in texts_of(_tables_at(own).get("backups", {}), "recipients"):
        if recipient not in texts_of(_tables_at(other).get("backups", {}), "recipients"):
            yield Revocation(Target(Kind.RECIPIENT_REMOVED, recipient), partial(_remove_recipient, edit, recipient))
    for path, value in _list_changed_destinations(own, other):
        secrets = tuple(_read_secrets(later, value))
        yield Revocation(
            Target(Kind.DESTINATION_REMOVED, ".".join(path)),
            partial(_replace_destination, edit, path, value, secrets),
            version=(msgspec.json.encode(value, order="sorted"), tuple(each.record.parts for each in secrets)),
            needs_review=value is not None,
        )


def _list_changed_destinations(own: dict[str, Any], other: dict[str, Any]) -> Iterator[tuple[Path, Any]]:
    """Yield the path and the later value of each table that lacks a destination. The backup folder is none."""
    paths: list[Path] = [(name,) for name in _tables_at(own) if name not in {"applications", "directories", "backups"}]
    paths += [("directories", name) for name in _tables_at(own, "directories")]
    paths.append(("backups", "offsite"))
    later_applications = _tables_at(other, "applications")
    for name, table in _tables_at(own, "applications").items():
        kind = table.get("kind")
        if kind in DISCONNECTING and kind == later_applications.get(name, {}).get("kind"):
            paths.append(("applications", name, DISCONNECTING[kind]))
    for path in paths:
        value = _value_at(other, path)
        if not set(destinations_in(_value_at(own, path), path)) <= set(destinations_in(value, path)):
            yield path, value


def _read_secrets(later: Reads, value: object) -> Iterator[_LaterSecret]:
    for name in sorted(set(_list_secrets(value))):
        if secret := later.read(SECRETS, name.encode()):
            yield _LaterSecret(name, secret, content_of(later, secret.parts), content_of(later, secret.previous))


def find_moved_secrets(restored: State, later: Reads) -> dict[bytes, bytes]:
    """The later name of each secret whose applications all name one other secret, by its restored name."""
    later_applications = _tables_at(_parse(site_file(later)), "applications")
    successors: dict[str, set[str]] = {}
    for name, table in _tables_at(_parse(site_file(restored)), "applications").items():
        for secret in _list_secrets(table.get("secret")):
            later_names = _list_secrets(later_applications.get(name, {}).get("secret"))
            successors.setdefault(secret, set()).update(later_names)
    single = {name: min(later_names) for name, later_names in successors.items() if len(later_names) == 1}
    return {name.encode(): later_name.encode() for name, later_name in single.items() if later_name != name}


def list_carried_secrets(restored: State, later: Reads) -> Collection[str]:
    """The secrets that come along with a later destination."""
    changed = _list_changed_destinations(_parse(site_file(restored)), _parse(site_file(later)))
    return {name for _, value in changed for name in _list_secrets(value)}


# Repeating


def _remove_application(edit: SiteEditor, name: str, transaction: Transaction, context: Context) -> None:
    """Its own secret goes with it, so that its name can be used again."""
    path = ("applications", name)
    table = _value_at(_parse(site_file(transaction)), path)
    if table is None:
        return
    _activate(edit, path, None, transaction, context)
    secret = secret_of(name, table.get("kind", ""))
    if secret and secret not in revisions.services_using(transaction):
        transaction.delete(SECRETS, secret.encode())
        contents.tidy(transaction, (), context)


def _remove_recipient(edit: SiteEditor, recipient: str, transaction: Transaction, context: Context) -> None:
    recipients = _value_at(_parse(site_file(transaction)), _RECIPIENTS) or ()
    if recipient in recipients:
        _activate(edit, _RECIPIENTS, [each for each in recipients if each != recipient] or None, transaction, context)
    kit = transaction.read(KIT, SINGLE)
    if kit is not None and kit.recipient == recipient:
        transaction.delete(KIT, SINGLE)  # `setup backups` would add its recipient again


def _replace_destination(
    edit: SiteEditor,
    path: Path,
    value: Any,
    secrets: tuple[_LaterSecret, ...],
    transaction: Transaction,
    context: Context,
) -> None:
    tables = _parse(site_file(transaction))
    if _value_at(tables, path[:-1]) is None:
        return  # its application was removed
    for name, record, content, previous in secrets:
        key = name.encode()
        of_credentials.write_secret(key, record, content, previous, transaction, context)
        written = transaction.read(SECRETS, key)
        assert written is not None, "it has just been written"
        transaction.write(SECRETS, key, replace(written, uses=tuple(sorted({*written.uses, *record.uses}))))
    _activate(edit, path, value, transaction, context)


def _activate(edit: SiteEditor, path: Path, value: Any, transaction: Transaction, context: Context) -> None:
    file, needs = edit(site_file(transaction), path, value)
    facts = read_facts(file)
    if facts is None:
        raise Refused(Code.INVALID_ARGUMENT, "file")
    parts = (contents.store(transaction, file), contents.store(transaction, needs))
    command = ActivateSite(revisions.head_of(transaction).revision, *parts)
    revisions.activate_site(transaction, command, replace(context, generated=msgspec.msgpack.encode(facts)))
