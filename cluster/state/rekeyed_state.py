"""Takes from a restored state everything with which an intruder could get back in, as far as no one else depends on it.

The intruder had root on every machine, so they know every record, and may have changed any of them before the backup.
Keys that applications, gateways or users' devices depend on stay, and the operator must replace them.
Each table declares which of the two it is (`core.fates`).
"""

from collections.abc import Callable
from dataclasses import dataclass
from hashlib import sha256
from itertools import chain
from typing import Any

from msgspec.structs import replace

from cluster.state.api_keys.records import API_KEYS
from cluster.state.app.records import APP_DEVICES, AppDevice
from cluster.state.apply import State
from cluster.state.break_in import cleaning, site_secrets
from cluster.state.break_in.records import BREAK_IN, EXPOSED_VALUES, RECOVERIES, BreakIn, tables_of
from cluster.state.challenges.records import LEASE_OF
from cluster.state.clients.records import CONNECTORS, ISSUING_KEY, ROLES, IssuingKey
from cluster.state.codes_used_later import LaterTokenUse
from cluster.state.core.commands import VERSION
from cluster.state.core.fates import Fate
from cluster.state.core.parts import content_of
from cluster.state.core.records import RequestKey
from cluster.state.core.request_memory import CLIENTS, REQUESTS
from cluster.state.core.store import REQUEST_KEY, SINGLE, TABLES, Table, Transaction
from cluster.state.members.records import MEMBERS
from cluster.state.sign_in import working_factors
from cluster.state.sign_in.records import CLOSED_CODES
from cluster.state.site import contents, revisions, saml_keys
from cluster.state.site.records import GENERATED, PARTS, REVISIONS, SAML_KEY, SECRETS, SIGNING_KEYS, Parts
from cluster.state.tokens import deleted_tokens
from cluster.state.tokens.records import DELETED_TOKENS, TOKENS, Token
from cluster.state.users import deleted_users, identities
from cluster.state.users.fields import Method
from cluster.state.users.records import DELETED_USERS, PERMANENT_IDS, USERS


@dataclass(frozen=True, slots=True)
class NewKeys:
    """`value_of` generates a secret, by its name. `cleaned` returns a site file without its recipients of data."""

    issuing: IssuingKey
    request_key: bytes
    value_of: Callable[[str], bytes]
    cleaned: Callable[[bytes], bytes]


def list_signing_key_names(state: State) -> list[str]:
    """The names of the signing keys that applications trust. Unlike other generated secrets, they are not replaced."""
    used = revisions.services_using(state)
    return sorted(name for name in used if name in SIGNING_KEYS.values() or name.startswith(SAML_KEY))


def rekey(state: State, new: NewKeys, later: LaterTokenUse | None = None) -> State:
    """Return the state with new keys. `state` comes from `reincarnate`, and is unchanged."""
    draft = state.begin_draft()
    now_ms = state.position.stamp_ms
    (member_id,) = state.keys(MEMBERS)
    by = f"node/{member_id.decode()}"
    cleaning.empty_tables(draft, *tables_of(Fate.EMPTIED))
    draft.write(ISSUING_KEY, SINGLE, new.issuing)
    _revoke_clients_and_keys(state, draft, now_ms, by)
    _replace_secrets(state, draft, new, by)
    _clean_site(state, draft, new)
    _end_push_subscriptions(state, draft)
    _replace_request_key(state, draft, new.request_key)
    _record_break_in(state, draft, now_ms)
    if later is not None:
        _note_later_secrets(later, draft)
    # The remembered requests are dropped, since they are digests under the former request key.
    return state.copy_with_draft(draft, emptied=(REQUESTS, CLIENTS))


def _record_break_in(state: State, draft: Transaction, now_ms: int) -> None:
    """Record the break-in, and correct what root could have forged to hide something from its list of work.

    That is a date in the future, or a review.
    """
    draft.write(BREAK_IN, SINGLE, BreakIn(now_ms, has_new_kek=True, keys_ms=now_ms, needs_kit=True))
    site_secrets.note_exposed(state, draft)

    def with_plausible_date(token: Token) -> Token:
        return replace(token, created_ms=min(max(token.created_ms, 0), now_ms))

    for key in state.keys(TOKENS):
        token = state.read(TOKENS, key)
        if token and with_plausible_date(token) != token:
            draft.write(TOKENS, key, with_plausible_date(token))
    for key in state.keys(DELETED_USERS):
        if deleted := draft.read(DELETED_USERS, key):
            devices = tuple(
                replace(device, token=device.token and with_plausible_date(device.token)) for device in deleted.devices
            )
            records = tuple((table, packed) for table, packed in deleted.records if table != RECOVERIES.name)
            draft.write(DELETED_USERS, key, replace(deleted, devices=devices, records=records))
    for key in state.keys(SECRETS):
        if secret := draft.read(SECRETS, key):
            draft.write(SECRETS, key, replace(secret, set_ms=min(secret.set_ms, now_ms)))
    for key in state.keys(CLOSED_CODES):  # the restore has closed recovery codes, which may have been the only method
        if any(each.issued_ms for each in state.read(CLOSED_CODES, key) or ()):
            working_factors.mark_enrolled(draft, key)


def mark_secrets(later: State) -> set[tuple[str, bytes]]:
    """The tables and keys of the records that mark a later state's secrets as exposed."""
    draft = later.begin_draft()
    site_secrets.note_exposed(later, draft)
    marks = set(draft.writes)
    digest_tables: tuple[Table[Any], ...] = (DELETED_TOKENS, EXPOSED_VALUES)
    for table in digest_tables:
        marks.update((table.name, key) for key in later.keys(table))
    return marks


def _note_later_secrets(later: LaterTokenUse, draft: Transaction) -> None:
    """Mark the secrets from after the recovery point as exposed, in case the operator stores them again."""
    for table, key in sorted(later.exposed):
        draft.write(TABLES[table], key, True)
    unproven_tokens = later.unproven.tokens if later.unproven else {}
    for key, used in chain(later.tokens.items(), unproven_tokens.items()):
        if used.token.type.has_codes and draft.read_packed(TOKENS, key) is None:
            draft.write(DELETED_TOKENS, deleted_tokens.list_keys(used.token.otp, VERSION)[0], True)


def _revoke_clients_and_keys(state: State, draft: Transaction, now_ms: int, by: str) -> None:
    """Revoke all clients and API keys, so that their names can be added again. The new CA ends certificates anyway."""
    tables: tuple[Table[Any], ...] = (ROLES, API_KEYS)
    for table in tables:
        for key in state.keys(table):
            record = state.read(table, key)
            if record and not record.revoked_ms:
                draft.write(table, key, replace(record, revoked_ms=now_ms, revoked_by=by))


def _replace_secrets(state: State, draft: Transaction, new: NewKeys, by: str) -> None:
    """Replace the generated secrets that no application trusts.

    A signing key that nothing uses is replaced too, since a later application would take it over.
    """
    trusted = list_signing_key_names(state)
    for key in state.keys(SECRETS):
        name = key.decode()
        secret = state.read(SECRETS, key)
        assert secret is not None, "every key has a record"
        if name.startswith(GENERATED) and name not in trusted:
            after = replace(
                secret, parts=_store_parts(draft, new.value_of(name)), previous=(), version=secret.version + 1
            )
            draft.write(SECRETS, key, replace(after, set_ms=state.position.stamp_ms, set_by=by))
        elif name.startswith(SAML_KEY):  # `application prepare-key` would offer a prepared key as the new one
            signing, *_ = saml_keys.files_in(content_of(state, secret.parts))
            draft.write(SECRETS, key, replace(secret, parts=_store_parts(draft, signing)))


def _clean_site(state: State, draft: Transaction, new: NewKeys) -> None:
    """Remove the recipients of data from every revision of the site file."""
    files = {}
    for key in state.keys(REVISIONS):
        if revision := state.read(REVISIONS, key):
            content = content_of(state, revision.parts)
            files[key] = _store_parts(draft, new.cleaned(content))
    cleaning.clean_site(draft, files)


def _store_parts(draft: Transaction, content: bytes) -> Parts:
    """As `contents.store`, but a table that the intruder has filled can't prevent the restore."""
    parts = contents.split(content)
    for part in parts:
        draft.write(PARTS, sha256(part).digest(), part)
    return tuple(sha256(part).digest() for part in parts)


def _end_push_subscriptions(state: State, draft: Transaction) -> None:
    """Delete the key for push services, and all subscriptions.

    The connector then generates another key, and each app subscribes again when it is opened.
    """
    draft.delete(CONNECTORS, LEASE_OF[Method.APP].encode())
    for key in state.keys(APP_DEVICES):
        if device := state.read(APP_DEVICES, key):
            draft.write(APP_DEVICES, key, _without_subscription(device))


def _without_subscription(device: AppDevice) -> AppDevice:
    return replace(device, push_address="", push_p256dh=b"", push_auth=b"")


def _replace_request_key(state: State, draft: Transaction, request_key: bytes) -> None:
    """Replace the request key. Permanent IDs are derived from it, and applications know them, so store them first."""
    for key in state.keys(USERS):
        draft.write(PERMANENT_IDS, key, identities.permanent_id(state, key.decode()))
    for key in state.keys(DELETED_USERS):
        if deleted := state.read(DELETED_USERS, key):
            kept = {PERMANENT_IDS.name: PERMANENT_IDS.encode(key[deleted_users.TIME_BYTES :])}
            devices = tuple(replace(each, app=each.app and _without_subscription(each.app)) for each in deleted.devices)
            records = tuple(sorted((dict(deleted.records) | kept).items()))
            draft.write(DELETED_USERS, key, replace(deleted, records=records, devices=devices))
    draft.write(REQUEST_KEY, SINGLE, RequestKey(request_key))
