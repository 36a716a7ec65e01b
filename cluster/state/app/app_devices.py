"""Devices of the Watchword app. Each is a passkey, created with an activation code at the app's own URL.

The app's server is exposed to the internet. So everything that it can do requires an activation code, the passkey, or
the device's *visit secret*, with which the app polls, declines and registers for push messages. The secret is derived
from the request that opened the visit, so a retry gets the same one at any node. The state stores only its digest.
"""

from base64 import b32decode, b32encode
from hashlib import blake2b
from hmac import compare_digest
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from cluster.state.app.commands import Activate, ForgetPush, IssueActivation, IssueOwnActivation, OpenVisit, SetPush
from cluster.state.app.records import (
    ACTIVATION_MS,
    ACTIVATIONS,
    ACTIVATIONS_MAX,
    ACTIVATIONS_OF_A_USER_MAX,
    APP_DEVICES,
    PUSH_AUTH_BYTES,
    PUSH_P256DH_BYTES,
    VISIT_DIGEST_BYTES,
    Activation,
    AppDevice,
    is_listed,
)
from cluster.state.challenges.records import CHALLENGES, LEASE_OF
from cluster.state.clients.records import check_lease
from cluster.state.core import expiring, features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.records import Role
from cluster.state.core.results import ChangeEvent, Code, Event, Reason, Refused, Result
from cluster.state.core.store import REQUEST_KEY, SINGLE, Transaction
from cluster.state.sessions import own_rights
from cluster.state.sessions.records import HANDLE_BYTES, Proofs
from cluster.state.settings.records import SETTINGS, Settings
from cluster.state.sign_in.commands import PasskeyFacts
from cluster.state.tokens import device_trust, passkeys, provenance
from cluster.state.tokens.commands import TOKEN_ID_RANDOM_BYTES
from cluster.state.tokens.records import TOKENS, AddedBy, Token, TokenStatus
from cluster.state.users import blocks, protected_users
from cluster.state.users.own_access import access_of, write_access
from cluster.state.users.records import USERS, Method
from factors import recovery

VISIT_BYTES: Final = 32
CODE_CHARACTERS: Final = 12
_SECRET_BYTES: Final = VISIT_BYTES - TOKEN_ID_RANDOM_BYTES
_facts: Final = msgspec.msgpack.Decoder(PasskeyFacts)


# Activation codes


def code_of(reads: Reads, client: str, request_id: str, whose: str) -> str:
    """Derive the activation code that a request issues. No node stores it, and a retry gets the same one.

    An attacker can try codes as fast as the cluster answers, so there must be too many to guess: 12 characters out of
    32 give 2^60. With 1,000 codes always valid and 50,000 guesses a second, which is more than the cluster can answer,
    one guess would succeed in 700 years; with ACTIVATIONS_MAX valid codes, in 3.6 years.
    """
    return "".join(recovery.draw(_derive_bytes(reads, b"activation code", client, request_id, whose), 2))[
        :CODE_CHARACTERS
    ]


def digest_of(reads: Reads, code: str) -> bytes:
    """Return the digest under which the state stores an activation code. `code` is in canonical form."""
    key = reads.read(REQUEST_KEY, SINGLE)
    assert key is not None, "every state has one"
    return blake2b(code.encode(), key=key.key, person=b"activation", digest_size=expiring.DIGEST_BYTES).digest()


def find(reads: Reads, digest: bytes, now_ms: int) -> tuple[bytes, Activation] | None:
    """Return the key and the activation with this code digest, even if the code was already used.

    Keys begin with the expiry minute, as in all expiring tables, so each of the few possible minutes is tried.
    """
    first, last = (int.from_bytes(expiring.minute_after(at_ms), "big") for at_ms in (now_ms, now_ms + ACTIVATION_MS))
    for minute in range(first, last + 1):
        key = minute.to_bytes(expiring.MINUTE_BYTES, "big") + digest
        activation = reads.read(ACTIVATIONS, key)
        if activation is not None and now_ms < activation.until_ms:
            return key, activation
    return None


@handles(IssueActivation)
def issue_activation(transaction: Transaction, command: IssueActivation, context: Context) -> Result:
    """Issue an activation code for an enabled user. A helpdesk may not issue one for itself or for an operator."""
    if Role.OPERATOR not in context.roles and protected_users.is_own_or_operator(
        transaction, command.user_id, context.client
    ):
        raise Refused(Code.PERMISSION_DENIED, "user_id")
    user = transaction.read(USERS, command.user_id.encode())
    if user is None:
        raise Refused(Code.NOT_FOUND, "user_id")
    if not user.enabled:
        raise Refused(Code.FAILED_PRECONDITION, "user_state")
    return _issue_activation(transaction, command.user_id, device_trust.origin_of_device(context), context)


@handles(IssueOwnActivation)
def issue_own_activation(transaction: Transaction, command: IssueOwnActivation, context: Context) -> Result:
    session = own_rights.check(transaction, command.session, "devices", context)
    added_with = provenance.proofs_of_session(transaction, session)
    key = command.session if context.command_version >= features.ONE_NOTICE_PER_LINK else b""
    return _issue_activation(
        transaction, session.user_id, device_trust.origin_of_device(context, session), context, added_with, key
    )


def _issue_activation(
    transaction: Transaction,
    user_id: str,
    added_by: AddedBy,
    context: Context,
    added_with: Proofs = (),
    session: bytes = b"",
) -> Result:
    if len(context.generated) != expiring.DIGEST_BYTES:
        raise Refused(Code.INVALID_ARGUMENT, "generated")
    if not _settings(transaction).app_address:
        raise Refused(Code.FAILED_PRECONDITION, "no_app_address")
    if (found := find(transaction, context.generated, context.now_ms)) is not None:
        if found[1].device:
            raise Refused(Code.FAILED_PRECONDITION, "codes_replaced")
        return Result(Code.OK)  # the page was reloaded after the request id was forgotten
    if transaction.count(ACTIVATIONS) >= ACTIVATIONS_MAX:
        raise Refused(Code.FAILED_PRECONDITION, "activations_max")
    until_ms = context.now_ms + ACTIVATION_MS
    key = expiring.minute_after(until_ms) + context.generated
    transaction.write(
        ACTIVATIONS, key, Activation(user_id, until_ms, added_by=added_by, added_with=added_with, session=session)
    )
    own = access_of(transaction, user_id)
    kept = (*own.activations, key)
    for displaced_key in kept[:-ACTIVATIONS_OF_A_USER_MAX]:
        transaction.delete(ACTIVATIONS, displaced_key)
    write_access(transaction, user_id, replace(own, activations=kept[-ACTIVATIONS_OF_A_USER_MAX:]))
    return context.user_result("activation_issued", user_id)


def handle_of(code: bytes) -> bytes:
    """Return the WebAuthn user handle for the passkey of an activation. `code` is the digest of the activation code.

    Each device has its own handle: a phone keeps one passkey per handle, and would replace the one for the portal.
    """
    return blake2b(code, person=b"app device", digest_size=HANDLE_BYTES).digest()


def open_code(transaction: Transaction, digest: bytes, context: Context) -> tuple[bytes, Activation] | Result:
    """Return the key and the activation of a usable code, or a result that says why the code does not work."""
    found = find(transaction, digest, context.now_ms)
    if found is None:
        return Result(Code.OK, Reason.EXPIRED)
    _key, activation = found
    user = transaction.read(USERS, activation.user_id.encode())
    reason = Reason.NONE
    if activation.device:
        reason = Reason.REPLAYED
    elif user is None or not user.enabled:
        reason = Reason.DISABLED
    elif blocks.is_blocked(transaction, activation.user_id.encode(), context.now_ms):
        reason = Reason.BLOCKED
    if reason is not Reason.NONE:
        return Result(Code.OK, reason, events=(refusal_event(context, "activation", activation.user_id, "", reason),))
    return found


@handles(Activate)
def activate(transaction: Transaction, command: Activate, context: Context) -> Result:
    """Register a phone with its activation code.

    The reason is ACCEPTED, WRONG if the cluster's passkey domain has changed, or why the code does not work.
    """
    found = open_code(transaction, command.digest, context)
    if isinstance(found, Result):
        return found
    key, activation = found
    settings = _settings(transaction)
    if not settings.app_address or command.domain != settings.passkey_domain:
        return Result(Code.OK, Reason.WRONG)
    name = own_rights.device_name(command.name)
    made = passkeys.CreatedPasskey(
        command.credential, command.domain, command.synced, name, added_with=activation.added_with
    )
    token_id = passkeys.store_passkey(transaction, activation.user_id, made, activation.added_by, context)
    device = AppDevice(
        visit_digest(visit_of(transaction, context.client, context.request_id, token_id)),
        handle_of(command.digest),
        context.now_ms,
    )
    transaction.write(APP_DEVICES, token_id.encode(), device)
    transaction.write(ACTIVATIONS, key, replace(activation, device=token_id))
    return own_rights.finish_adding_device(
        transaction, activation.user_id, token_id, "token_added", context, activation.session
    )


# Visits


class Visit(NamedTuple):
    """The parts of a visit secret, in the form in which commands carry them."""

    token_id: str
    digest: bytes


def visit_of(reads: Reads, client: str, request_id: str, token_id: str) -> bytes:
    """Derive the visit secret for a request. It begins with the device's id, so no lookup table is needed."""
    return (
        b32decode(token_id.upper()) + _derive_bytes(reads, b"app visit", client, request_id, token_id)[:_SECRET_BYTES]
    )


def visit_digest(secret: bytes) -> bytes:
    return blake2b(secret, digest_size=VISIT_DIGEST_BYTES).digest()


def split_visit_secret(secret: bytes) -> Visit:
    """Split a visit secret of VISIT_BYTES into its token id and its digest."""
    token_id = b32encode(secret[:TOKEN_ID_RANDOM_BYTES]).decode("ascii").lower()
    return Visit(token_id, visit_digest(secret))


def device_of(reads: Reads, token_id: str, visit: bytes) -> tuple[Token, AppDevice]:
    """Return the device with this visit secret. FAILED_PRECONDITION: `visit_over`, also if the device is disabled."""
    token = reads.read(TOKENS, token_id.encode())
    device = reads.read(APP_DEVICES, token_id.encode())
    if token is None or device is None or token.status is not TokenStatus.ACTIVE:
        raise Refused(Code.FAILED_PRECONDITION, "visit_over")
    if not compare_digest(device.visit, visit):
        raise Refused(Code.FAILED_PRECONDITION, "visit_over")
    return token, device


@handles(OpenVisit)
def open_visit(transaction: Transaction, command: OpenVisit, context: Context) -> Result:
    """Start a session of the Watchword app: check the device's passkey, and give the device a new visit secret.

    The result's reason is ACCEPTED, or says why the passkey is refused.
    """
    key = command.token_id.encode()
    token = transaction.read(TOKENS, key)
    device = transaction.read(APP_DEVICES, key)
    if token is None or device is None:
        return Result(Code.OK, Reason.NO_TOKEN)
    facts = facts_of(context)
    reason = passkeys.decide_assertion(transaction, token, token.user_id, command.challenge, facts, context)
    if reason is Reason.ACCEPTED and is_copied(device, facts):
        reason = Reason.REPLAYED
    if reason is not Reason.ACCEPTED:
        event = refusal_event(context, "visit", token.user_id, command.token_id, reason)
        return Result(Code.OK, reason, events=(event,))
    visit = visit_digest(visit_of(transaction, context.client, context.request_id, command.token_id))
    after = replace(device, visit=visit, seen_ms=context.now_ms, signatures=facts.signatures)
    transaction.write(APP_DEVICES, key, after)
    return Result(Code.OK, reason, command.token_id)


def is_copied(device: AppDevice, facts: PasskeyFacts) -> bool:
    """Whether the passkey appears to be cloned, because its signature counter has not increased.

    Synced passkeys do not count their signatures, and always report 0.
    """
    return 0 < device.signatures >= facts.signatures


def facts_of(context: Context) -> PasskeyFacts:
    try:
        return _facts.decode(context.generated)
    except msgspec.DecodeError, UnicodeDecodeError:
        raise Refused(Code.INVALID_ARGUMENT, "generated") from None


# Push messages


@handles(SetPush)
def set_push(transaction: Transaction, command: SetPush, context: Context) -> Result:
    _token, device = device_of(transaction, command.token_id, command.visit)
    if command.address:
        if not is_listed(command.address, _settings(transaction).push_services):
            raise Refused(Code.INVALID_ARGUMENT, "address")
        if (len(command.p256dh), len(command.auth)) != (PUSH_P256DH_BYTES, PUSH_AUTH_BYTES):
            raise Refused(Code.INVALID_ARGUMENT, "p256dh")
    elif command.p256dh or command.auth:
        raise Refused(Code.INVALID_ARGUMENT, "address")
    after = replace(
        device,
        seen_ms=context.now_ms,
        push_address=command.address,
        push_p256dh=command.p256dh,
        push_auth=command.auth,
    )
    transaction.write(APP_DEVICES, command.token_id.encode(), after)
    return Result(Code.OK)


@handles(ForgetPush)
def forget_push(transaction: Transaction, command: ForgetPush, context: Context) -> Result:
    """Remove push URLs that no longer exist, unless the device has registered another one in the meantime."""
    check_lease(transaction, command.lease, command.epoch, context)
    if command.lease != LEASE_OF[Method.APP]:
        raise Refused(Code.INVALID_ARGUMENT, "lease")
    challenge = transaction.read(CHALLENGES, command.challenge_id)
    user = None if challenge is None else transaction.read(USERS, challenge.user_id.encode())
    for token_id in user.token_ids if user is not None else ():
        device = transaction.read(APP_DEVICES, token_id.encode())
        if device is not None and device.push_address and device.push_address in command.addresses:
            silent = replace(device, push_address="", push_p256dh=b"", push_auth=b"")
            transaction.write(APP_DEVICES, token_id.encode(), silent)
    return Result(Code.OK)


def refusal_event(context: Context, what: str, user_id: str, token_id: str, reason: Reason) -> Event:
    """Return the event for a refused request of the app's server."""
    return ChangeEvent("app_refused", context.client, context.request_id, user_id, token_id, reason, subject=what)


def _settings(reads: Reads) -> Settings:
    settings = reads.read(SETTINGS, SINGLE)
    assert settings is not None, "every state has settings"
    return settings


def _derive_bytes(reads: Reads, purpose: bytes, *parts: str) -> bytes:
    """Derive 32 bytes from these parts with the cluster's secret key."""
    key = reads.read(REQUEST_KEY, SINGLE)
    assert key is not None, "every state has one"
    asked = b"".join(len(part.encode()).to_bytes(4, "big") + part.encode() for part in parts)
    return blake2b(asked, key=key.key, person=purpose, digest_size=32).digest()
