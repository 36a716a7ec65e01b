"""Adds and revokes API keys, and limits what they may do.

A call with a key is logged under the identity `watchword://CLUSTER/key/NAME`, or `key/NAME/2` after the name was added
again. This identity has the key's roles until the key expires or is revoked.

A key is a password in a script, so it never counts as an operator's certificate. It may propose only the commands
that declare `key=True`, and it changes nothing about staff.
"""

from msgspec.structs import replace

from cluster.state.api_keys import records
from cluster.state.api_keys.commands import AddApiKey, AddProgramApiKey, AddScopedApiKey, RevokeApiKey
from cluster.state.api_keys.records import API_KEYS, ApiKey, path_of
from cluster.state.core.command_registry import handles
from cluster.state.core.commands import NOT_ADMINISTRATIVE, Command
from cluster.state.core.context import Context, Reads
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.owned import owners
from cluster.state.site import programs
from cluster.state.staff import protection, scopes
from cluster.state.users import protected_users


def roles_of(reads: Reads, path: str, now_ms: int) -> frozenset[Role]:
    """The roles of a key's identity, given without `watchword://CLUSTER/`."""
    name = path.split("/")[1]
    key = reads.read(API_KEYS, name.encode())
    if key is None or path != path_of(name, key) or not key.is_valid(now_ms):
        return frozenset()
    return frozenset(key.roles)


def check_staff(reads: Reads, command: Command) -> None:
    """Refuse a key's command that would change a staff account (PERMISSION_DENIED: `staff_by_key`)."""
    if command.effect in NOT_ADMINISTRATIVE:
        return
    if any(protected_users.is_protected(reads, user_id) for user_id in protection.list_affected_users(reads, command)):
        raise Refused(Code.PERMISSION_DENIED, "staff_by_key")


def out_of_range(name: str, key: ApiKey) -> str:
    """The name of a field that has an invalid value, or an empty string."""
    is_valid = {
        "name": records.KEY_NAME.fullmatch(name),
        "digest": len(key.digest) == records.DIGEST_BYTES,
        "roles": key.roles and set(key.roles) <= records.KEY_ROLES,
        "networks": len(key.networks) <= records.NETWORKS_MAX
        and all(0 < len(each) <= records.NETWORK_CHARACTERS_MAX for each in key.networks),
    }
    return next((field for field, valid in is_valid.items() if not valid), "")


@handles(AddApiKey, AddScopedApiKey, AddProgramApiKey)
def add_api_key(transaction: Transaction, command: AddApiKey, context: Context) -> Result:
    """ALREADY_EXISTS: `api_key`, a valid key has this name. FAILED_PRECONDITION: `api_keys_max`, `no_program`."""
    if not records.LIFETIME_MS_MIN <= command.lifetime_ms <= records.LIFETIME_MS_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "lifetime_ms")
    before = transaction.read(API_KEYS, command.name.encode())
    key = ApiKey(
        generation=before.generation + 1 if before else 1,
        digest=command.digest,
        roles=tuple(sorted(set(command.roles))),
        networks=command.networks,
        created_ms=context.now_ms,
        created_by=context.client_short,
        expires_ms=context.now_ms + command.lifetime_ms,
        application=command.application if isinstance(command, AddProgramApiKey) else "",
    )
    programs.check_credential(transaction, key.roles, key.application)
    if owners.is_owner(transaction, key.application):
        raise Refused(Code.FAILED_PRECONDITION, "owner_needs_certificate")
    if isinstance(command, AddScopedApiKey):
        key = replace(key, scope=scopes.check_new_scope(transaction, command.scope, command.roles, context.now_ms))
    if wrong := out_of_range(command.name, key):
        raise Refused(Code.INVALID_ARGUMENT, wrong)
    if before is not None and before.is_valid(context.now_ms):
        raise Refused(Code.ALREADY_EXISTS, "api_key")
    transaction.write(API_KEYS, command.name.encode(), key)
    if transaction.count(API_KEYS) > records.KEYS_MAX:
        raise Refused(Code.FAILED_PRECONDITION, "api_keys_max")
    subject = programs.with_application(" ".join((path_of(command.name, key), *key.roles)), key.application)
    return context.change_result("api_key_added", scopes.with_scope(subject, key.scope))


@handles(RevokeApiKey)
def revoke_api_key(transaction: Transaction, command: RevokeApiKey, context: Context) -> Result:
    """Revoke a key, immediately and permanently. It also succeeds if the key was already revoked."""
    key = transaction.read(API_KEYS, command.name.encode())
    if key is None:
        raise Refused(Code.NOT_FOUND, "api_key")
    if not key.revoked_ms:
        revoked = replace(key, revoked_ms=context.now_ms, revoked_by=context.client_short)
        transaction.write(API_KEYS, command.name.encode(), revoked)
    return context.change_result("api_key_revoked", path_of(command.name, key))
