"""Decides whose first factor a password, a passkey or a PIN is. frontends/DESIGN.md lists the proof of each path."""

import msgspec
from msgspec.structs import replace

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import RESULT_OK, Code, Reason, Result
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.first_factor import allowance
from cluster.state.first_factor.commands import (
    IdentifyByPasskey,
    PasskeyWorth,
    ReleasePasswordTry,
    ReserveFamiliarTry,
    ReserveLogonTry,
    ReservePasswordTry,
)
from cluster.state.first_factor.records import Source
from cluster.state.rules import enforcement
from cluster.state.settings.records import SETTINGS, OathPin
from cluster.state.sign_in.commands import PasskeyFacts, VerifyPasskey
from cluster.state.tokens import account_links, passkeys
from cluster.state.tokens.records import TOKENS
from cluster.state.users import identities, resolver, standing


@handles(ReservePasswordTry, ReserveFamiliarTry, ReserveLogonTry)
def reserve_password_try(transaction: Transaction, command: ReservePasswordTry, context: Context) -> Result:
    """An account that is bound to no user gets no try, since its password would prove nothing."""
    user_id = resolver.resolve(transaction, command.user_id, command.directory_id).user_id
    is_bound = bool(command.directory_id) and resolver.bound_account(transaction, user_id) == command.directory_id
    if not is_bound or command.passkey_user not in ("", user_id):
        return Result(Code.OK, Reason.UNKNOWN_USER)
    source = allowance.source_of(transaction, user_id, command.user_address, context.now_ms)
    if isinstance(command, ReserveFamiliarTry):
        source = Source.FAMILIAR
    elif isinstance(command, ReserveLogonTry):
        source = Source.LOGON
    elif command.passkey_user:
        source = Source.PASSKEY
    holder = allowance.holder_of(transaction, user_id, command.directory_id)
    is_allowed = allowance.reserve(transaction, holder, source, context)
    return Result(Code.OK, Reason.ACCEPTED if is_allowed else Reason.LIMITED, command.ANSWER.encode(user_id))


@handles(ReleasePasswordTry)
def release_password_try(transaction: Transaction, command: ReleasePasswordTry, context: Context) -> Result:
    """It also succeeds if another sign-in has ended the try already."""
    holder = allowance.holder_of(transaction, command.user_id, resolver.bound_account(transaction, command.user_id))
    allowance.release(transaction, holder, command.reserved, context, accepted=command.accepted)
    return RESULT_OK


@handles(IdentifyByPasskey)
def identify_by_passkey(transaction: Transaction, command: IdentifyByPasskey, context: Context) -> Result:
    """A valid passkey earns a try even if the rules want another method."""
    asked = VerifyPasskey("", command.token_id, command.challenge, command.application, command.address)
    result = passkeys.verify_passkey(transaction, asked, context)
    token = transaction.read(TOKENS, command.token_id.encode())
    found = None
    if token is not None and result.reason is Reason.ACCEPTED:
        worth = (
            PasskeyWorth.BOTH_FACTORS
            if account_links.replaces_password(transaction, token)
            else PasskeyWorth.SECOND_FACTOR
        )
        found = worth, token.user_id
    elif token is not None and result.reason in enforcement.REFUSALS:
        facts = msgspec.msgpack.decode(context.generated, type=PasskeyFacts)
        reason = passkeys.decide_assertion(transaction, token, token.user_id, command.challenge, facts, context)
        if reason is Reason.ACCEPTED:
            found = PasskeyWorth.PASSWORD_TRY, token.user_id
    return replace(result, value=command.ANSWER.encode((context.now_ms, found) if found else None))


def stands(reads: Reads, user_id: str, permanent_id: str, directory_id: str, *, by_pin: bool) -> bool:
    """Whether the name still has the user and the account that gave the first factor, and passcodes have a PIN."""
    settings = reads.read(SETTINGS, SINGLE)
    assert settings is not None, "every state has settings"
    return (
        identities.permanent_id(reads, user_id).hex() == permanent_id
        and resolver.bound_account(reads, user_id) == directory_id
        and (not by_pin or settings.oath_pin == OathPin.REQUIRED)
        and not (by_pin and standing.needs_mark(reads, user_id))
    )
