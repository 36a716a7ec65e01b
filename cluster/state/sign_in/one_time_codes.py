"""Recovery codes and bypasses: passcodes that work once. The state has only their fingerprints."""

from hashlib import blake2b
from hmac import compare_digest
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.state.core import results
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.records import Role
from cluster.state.core.results import RESULT_OK, Code, Refused, Result
from cluster.state.core.store import REQUEST_KEY, SINGLE, Transaction
from cluster.state.sign_in.commands import IssueBypass, IssueOpenBypass, IssueRecoveryCodes, RevokeBypass
from cluster.state.sign_in.records import (
    BYPASS_REASON_BYTES_MAX,
    BYPASS_SECONDS_MAX,
    BYPASS_SECONDS_MIN,
    BYPASSES,
    CLOSED_CODES,
    RECOVERY_CODES,
    Bypass,
    RecoveryCodes,
)
from cluster.state.tokens import provenance
from cluster.state.users.protected_users import is_own_or_operator
from cluster.state.users.records import USERS, existing_user
from factors import recovery

BYPASS_GENERATED_BYTES: Final = recovery.SALT_BYTES + recovery.FINGERPRINT_BYTES
RECOVERY_GENERATED_BYTES: Final = recovery.SALT_BYTES + recovery.RECOVERY_CODES * recovery.FINGERPRINT_BYTES
_PURPOSE: Final = b"watchword codes"  # separates this key from others derived from the same secret


class Match(NamedTuple):
    """The result of `find`. `token_id`: RECOVERY_CODE, BYPASS or empty. `possible`: the user has any such codes."""

    token_id: str
    possible: bool
    note: str = ""


def find(reads: Reads, key: bytes, code: str, now_ms: int) -> Match:
    """Look for a code, in its canonical form, among those of a user. Changes nothing."""
    bypass = reads.read(BYPASSES, key)
    if bypass is not None and now_ms >= bypass.expires_ms:
        bypass = None
    codes = reads.read(RECOVERY_CODES, key)
    possible = bypass is not None or codes is not None
    if bypass is not None and compare_digest(recovery.fingerprint(code, bypass.salt), bypass.fingerprint):
        return Match(results.BYPASS, possible, bypass.reason)
    if codes is not None and _find_places(codes, code):
        return Match(results.RECOVERY_CODE, possible)
    return Match("", possible)


def is_closed(transaction: Transaction, key: bytes, code: str) -> bool:
    """Whether a restore closed this code."""
    return any(_find_places(codes, code) for codes in transaction.read(CLOSED_CODES, key) or ())


def spend(transaction: Transaction, key: bytes, code: str, token_id: str) -> None:
    """Remove a code that `find` found. If it happens to be both a recovery code and the bypass, both are removed."""
    bypass = transaction.read(BYPASSES, key)
    codes = transaction.read(RECOVERY_CODES, key)
    if token_id == results.BYPASS:
        assert bypass is not None, "`find` found it"
        transaction.delete(BYPASSES, key)
    if codes is not None and (places := _find_places(codes, code)):
        unused = tuple(each for place, each in enumerate(codes.fingerprints) if place not in places)
        if unused:
            transaction.write(RECOVERY_CODES, key, replace(codes, fingerprints=unused))
        else:
            transaction.delete(RECOVERY_CODES, key)


def _find_places(codes: RecoveryCodes, code: str) -> list[int]:
    """The indexes at which the code is found. All fingerprints are compared, to take equal time."""
    wanted = recovery.fingerprint(code, codes.salt)
    return [place for place, each in enumerate(codes.fingerprints) if compare_digest(each, wanted)]


@handles(IssueRecoveryCodes)
def issue_recovery_codes(transaction: Transaction, command: IssueRecoveryCodes, context: Context) -> Result:
    key = command.user_id.encode()
    if transaction.read_packed(USERS, key) is None:
        raise Refused(Code.NOT_FOUND, "user_id")
    if len(context.generated) != RECOVERY_GENERATED_BYTES:
        raise Refused(Code.INVALID_ARGUMENT, "generated")
    salt, fingerprints = split_generated(context.generated)
    transaction.write(RECOVERY_CODES, key, RecoveryCodes(salt, fingerprints, context.now_ms))
    provenance.record_proofs(transaction, key, results.RECOVERY_CODE, ())
    return context.user_result("recovery_codes_issued", command.user_id)


@handles(IssueBypass, IssueOpenBypass)
def issue_bypass(transaction: Transaction, command: IssueBypass, context: Context) -> Result:
    """Issue a bypass for an enabled user. A helpdesk may not issue one for itself or for an operator.

    If PINs are required, a helpdesk also may not issue one that works without its code.
    """
    if not BYPASS_SECONDS_MIN <= command.seconds <= BYPASS_SECONDS_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "seconds")
    if not 0 < len(command.reason.encode()) <= BYPASS_REASON_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "reason")
    if len(context.generated) != BYPASS_GENERATED_BYTES:
        raise Refused(Code.INVALID_ARGUMENT, "generated")
    if Role.OPERATOR not in context.roles and is_own_or_operator(transaction, command.user_id, context.client):
        raise Refused(Code.PERMISSION_DENIED, "user_id")
    without_code = isinstance(command, IssueOpenBypass)
    if without_code and context.rules.pin_required and Role.OPERATOR not in context.roles:
        raise Refused(Code.PERMISSION_DENIED, "without_code")  # it replaces the PIN, too
    key = command.user_id.encode()
    user = transaction.read(USERS, key)
    if user is None:
        raise Refused(Code.NOT_FOUND, "user_id")
    if not user.enabled:
        raise Refused(Code.FAILED_PRECONDITION, "user_state")
    salt, (fingerprint,) = split_generated(context.generated)
    expires_ms = context.now_ms + 1000 * command.seconds
    bypass = Bypass(salt, fingerprint, expires_ms, command.reason, context.client_short, without_code)
    transaction.write(BYPASSES, key, bypass)
    return Result(Code.OK, events=(context.change_event("bypass_issued", command.reason, command.user_id),))


@handles(RevokeBypass)
def revoke_bypass(transaction: Transaction, command: RevokeBypass, context: Context) -> Result:
    key = command.user_id.encode()
    existing_user(transaction, command.user_id)
    if transaction.read_packed(BYPASSES, key) is None:
        return RESULT_OK
    transaction.delete(BYPASSES, key)
    return context.user_result("bypass_revoked", command.user_id)


def split_generated(generated: bytes) -> tuple[bytes, tuple[bytes, ...]]:
    """Split the `generated` part of a command into the salt and the fingerprints."""
    salt = generated[: recovery.SALT_BYTES]
    rest = generated[recovery.SALT_BYTES :]
    width = recovery.FINGERPRINT_BYTES
    return salt, tuple(rest[start : start + width] for start in range(0, len(rest), width))


def codes_of(state: Reads, client: str, request_id: str, user_id: str, salt: bytes, count: int) -> tuple[str, ...]:
    """The codes in plain text that were issued for a request, with this salt.

    They are derived from the request, not random. So if a client repeats the request at any node, it gets the same
    codes, although no node stores them. The state does not reveal them: it has the salt, but not the request id.
    """
    key = state.read(REQUEST_KEY, SINGLE)
    assert key is not None, "every state has one"
    derived = blake2b(_PURPOSE, key=key.key, digest_size=32).digest()
    parts = (salt, *(text.encode() for text in (client, request_id, user_id)))
    request = b"".join(len(part).to_bytes(4, "big") + part for part in parts)
    return recovery.draw(blake2b(request, key=derived, digest_size=32).digest(), count)
