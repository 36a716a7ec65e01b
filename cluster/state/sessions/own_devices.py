"""Lets users add, rename and remove their own authenticator apps and passkeys, and get recovery codes."""

from msgspec.structs import replace

from cluster.state.core import expiring, features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import RECOVERY_CODE, Code, Reason, Refused, Result
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.rules import enforcement
from cluster.state.sessions import own_rights
from cluster.state.sessions.commands import (
    AddOwnApp,
    AddPasskey,
    ConfirmOwnApp,
    IssueOwnRecoveryCodes,
    RemoveDevice,
    RenameDevice,
)
from cluster.state.sessions.records import Proof, Session
from cluster.state.settings.records import SETTINGS
from cluster.state.sign_in import working_factors
from cluster.state.sign_in.commands import IssueRecoveryCodes
from cluster.state.sign_in.one_time_codes import issue_recovery_codes
from cluster.state.tokens import account_links, code_search, device_trust, lifecycle, provenance
from cluster.state.tokens.commands import AddToken
from cluster.state.tokens.passkeys import CreatedPasskey, handle_of, spend_challenge, store_passkey
from cluster.state.tokens.records import TOKENS, Token, TokenStatus, TokenType
from cluster.state.users.own_access import access_of, write_access
from cluster.state.users.records import USERS
from factors.otp import Verdict
from factors.passcode import PasscodeTooLong, normalise


@handles(AddOwnApp)
def add_own_app(transaction: Transaction, command: AddOwnApp, context: Context) -> Result:
    """Add an authenticator app that waits for its first code. The result has its id.

    A session gets the same app until it is confirmed. An unconfirmed app from another session is deleted.
    """
    session = own_rights.check(transaction, command.session, "devices", context)
    own = access_of(transaction, session.user_id)
    pending = transaction.read(TOKENS, own.pending.encode())
    if pending is not None and pending.status is TokenStatus.PENDING and pending.user_id == session.user_id:
        if own.pending_in == command.session:
            return Result(Code.OK, value=own.pending)
        lifecycle.remove_token(transaction, own.pending, pending)
    token_id, token = lifecycle.new_token(transaction, AddToken(session.user_id, TokenType.TOTP, pending=True), context)
    token = replace(token, added_with=provenance.proofs_of_session(transaction, session))
    lifecycle.give_to_user(
        transaction, session.user_id, token_id, token, context, device_trust.origin_of_device(context, session)
    )
    own = replace(own, pending=token_id, pending_in=command.session)
    write_access(transaction, session.user_id, own)
    return context.user_result("token_added", session.user_id, token_id)


@handles(ConfirmOwnApp)
def confirm_own_app(transaction: Transaction, command: ConfirmOwnApp, context: Context) -> Result:
    """Confirm an authenticator app with its first code.

    The reason is ACCEPTED, WRONG or REPLAYED. A form that is submitted twice is accepted twice.
    """
    session = own_rights.check(transaction, command.session, "devices", context)
    name = own_rights.device_name(command.name)
    token = _require_own_token(transaction, session.user_id, command.token_id)
    own = access_of(transaction, session.user_id)
    if (own.pending, own.pending_in) != (command.token_id, command.session):
        raise Refused(Code.NOT_FOUND, "token_id")
    if token.status is TokenStatus.ACTIVE:
        return Result(Code.OK, Reason.ACCEPTED, command.token_id)
    try:
        outcome = code_search.search(token, normalise(command.code), context.now_ms, context.rules)
    except PasscodeTooLong:
        return Result(Code.OK, Reason.WRONG)
    if outcome.verdict is not Verdict.ACCEPTED:
        return Result(Code.OK, Reason.REPLAYED if outcome.verdict is Verdict.REPLAYED else Reason.WRONG)
    used = code_search.use_code(token, outcome.position, context.now_ms)
    confirmed = replace(
        used, status=TokenStatus.ACTIVE, name=name, added_by=device_trust.origin_of_device(context, session)
    )
    transaction.write(TOKENS, command.token_id.encode(), confirmed)
    return own_rights.finish_adding_device(
        transaction, session.user_id, command.token_id, "token_confirmed", context, command.session
    )


@handles(RenameDevice)
def rename_device(transaction: Transaction, command: RenameDevice, context: Context) -> Result:
    session = own_rights.check(transaction, command.session, "devices", context)
    token = _require_own_token(transaction, session.user_id, command.token_id)
    named = replace(token, name=own_rights.device_name(command.name))
    transaction.write(TOKENS, command.token_id.encode(), named)
    return context.user_result("token_renamed", session.user_id, command.token_id)


@handles(RemoveDevice)
def remove_device(transaction: Transaction, command: RemoveDevice, context: Context) -> Result:
    """Delete one of the user's devices, or unassign it if it may be hardware. The last factor cannot be removed."""
    session = own_rights.check(transaction, command.session, "devices", context)
    token = _require_own_token(transaction, session.user_id, command.token_id)
    if token.status is TokenStatus.ACTIVE:
        own_rights.keep_a_factor(transaction, session.user_id, context, but=command.token_id)
    device = ("removed", *own_rights.describe_device(transaction, command.token_id))
    if token.is_hardware is not False:
        lifecycle.take_from_user(transaction, command.token_id, token)
        lifecycle.put_into_stock(transaction, command.token_id, token, context)
        kind = "token_unassigned"
    else:
        lifecycle.revoke_token(transaction, command.token_id, token, context)
        kind = "token_deleted"
    told = own_rights.tell(transaction, session.user_id, "device", context, device)
    done = context.user_result(kind, session.user_id, command.token_id)
    return replace(done, events=(*done.events, *told))


@handles(IssueOwnRecoveryCodes)
def issue_own_recovery_codes(transaction: Transaction, command: IssueOwnRecoveryCodes, context: Context) -> Result:
    """Issue recovery codes. They are a fallback, so the user must have a working factor."""
    session = own_rights.check(transaction, command.session, "recovery_codes", context)
    if not working_factors.has_any(transaction, session.user_id.encode(), context.now_ms):
        raise Refused(Code.FAILED_PRECONDITION, "no_factor")
    issued = issue_recovery_codes(transaction, IssueRecoveryCodes(session.user_id), context)
    provenance.record_proofs(
        transaction, session.user_id.encode(), RECOVERY_CODE, provenance.proofs_of_session(transaction, session)
    )
    if own_rights.is_announced(transaction, command.session):
        return issued
    return replace(
        issued, events=(*issued.events, *own_rights.tell(transaction, session.user_id, "recovery_codes", context))
    )


def _require_own_token(transaction: Transaction, user_id: str, token_id: str) -> Token:
    token = transaction.read(TOKENS, token_id.encode())
    if token is None or token.user_id != user_id:
        raise Refused(Code.NOT_FOUND, "token_id")
    return token


@handles(AddPasskey)
def add_passkey(transaction: Transaction, command: AddPasskey, context: Context) -> Result:
    """Add a passkey that has just signed its challenge. It is active immediately.

    The reason is WRONG if the challenge has expired or was already answered, or the passkey domain has changed.
    """
    session = own_rights.check(transaction, command.session, "devices", context)
    passkey = CreatedPasskey(command.credential, command.domain, command.synced, own_rights.device_name(command.name))
    if len(command.challenge) != expiring.KEY_BYTES:
        raise Refused(Code.INVALID_ARGUMENT, "passkey")
    settings = transaction.read(SETTINGS, SINGLE)
    assert settings is not None, "every state has settings"
    is_over = expiring.is_expired(command.challenge, context.now_ms)
    is_valid = not is_over and command.domain == settings.passkey_domain
    if not is_valid or not spend_challenge(transaction, command.challenge, context):
        return Result(Code.OK, Reason.WRONG)
    added_by = device_trust.origin_of_device(context, session)
    is_vouched = device_trust.vouches_for_passkeys(session)
    rules = enforcement.rules_for(transaction, context.access_rules, session.user_id, context.now_ms)
    passkey = passkey._replace(
        unvouched=not is_vouched and any(rule.is_passkeys_only for rule in rules),
        added_with=provenance.proofs_of_session(transaction, session),
        phishable=context.command_version >= features.PHISHABLE_PASSKEYS and _is_phishable(transaction, session),
    )
    token_id = store_passkey(transaction, session.user_id, passkey, added_by, context)
    user = transaction.read(USERS, session.user_id.encode())
    assert user is not None, "the passkey was given to this user"
    handle = handle_of(transaction, session.user_id, user)
    transaction.write(USERS, session.user_id.encode(), replace(user, handle=handle))
    result = own_rights.finish_adding_device(
        transaction, session.user_id, token_id, "token_added", context, command.session
    )
    link_events = account_links.link(transaction, token_id, session.account, context)
    return replace(result, events=(*result.events, *link_events))


def _is_phishable(reads: Reads, session: Session) -> bool:
    """Whether the session rests on anything but a link from staff, or a passkey that is not phishable itself."""
    if (passkey := reads.read(TOKENS, session.passkey.encode())) is not None:
        return passkey.phishable and not passkey.approved
    return session.proof is not Proof.LINK or session.self_enrolled
