"""Links passkeys to directory accounts. A passkey replaces only the password with which it was once used.

The link is the account's permanent ID. So it survives renames, and means nothing to the next account with that name.
"""

from msgspec.structs import replace

from cluster.state.app.records import APP_DEVICES
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import Code, Event, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.sessions.records import Session
from cluster.state.tokens import device_trust
from cluster.state.tokens.commands import LinkPasskey
from cluster.state.tokens.records import TOKENS, Token, TokenType
from cluster.state.users import standing
from cluster.state.users.records import ADOPTED, existing_user
from cluster.state.users.resolver import bound_account


def link(transaction: Transaction, token_id: str, account: str, context: Context) -> tuple[Event, ...]:
    """Record that a passkey was used with an account's password, if that is the account of the passkey's user."""
    token = transaction.read(TOKENS, token_id.encode())
    if token is None or account in ("", token.account) or account != bound_account(transaction, token.user_id):
        return ()
    transaction.write(TOKENS, token_id.encode(), replace(token, account=account))
    return (context.event("passkey_linked", token.user_id, token_id),)


def follow_move(transaction: Transaction, user_id: str, former: str, account: str) -> None:
    """Keep the links of a user whose account has a new ID, of which an operator has said that it is the same user."""
    for token_id in existing_user(transaction, user_id).token_ids:
        if (token := transaction.read(TOKENS, token_id.encode())) is not None and token.account == former:
            transaction.write(TOKENS, token_id.encode(), replace(token, account=account))


def lacks_link(reads: Reads, passkey: Token) -> bool:
    """Whether a synchronized user's passkey needs a link that it doesn't have."""
    if bound_account(reads, passkey.user_id) in ("", passkey.account):
        return False
    return standing.is_strict(reads) or reads.read_packed(ADOPTED, passkey.user_id.encode()) is not None


def replaces_password(reads: Reads, passkey: Token) -> bool:
    """Whether a passkey may stand for both factors at an application."""
    is_earned = not lacks_link(reads, passkey) and not standing.needs_mark(reads, passkey.user_id)
    return device_trust.is_trusted(passkey) and is_earned


def needs_password(reads: Reads, session: Session) -> bool:
    """Whether a portal that checks passwords must ask for one, even if the session has two proofs."""
    if (passkey := reads.read(TOKENS, session.passkey.encode())) is not None:
        return lacks_link(reads, passkey)
    return bool(bound_account(reads, session.user_id)) and standing.is_strict(reads)


@handles(LinkPasskey)
def link_passkey(transaction: Transaction, command: LinkPasskey, context: Context) -> Result:
    """Link a passkey on an operator's word. NOT_FOUND: `token_id`. FAILED_PRECONDITION: `not_linkable`."""
    key = command.token_id.encode()
    if (token := transaction.read(TOKENS, key)) is None:
        raise Refused(Code.NOT_FOUND, "token_id")
    account = bound_account(transaction, token.user_id)
    if not account or token.type is not TokenType.PASSKEY or transaction.read_packed(APP_DEVICES, key) is not None:
        raise Refused(Code.FAILED_PRECONDITION, "not_linkable")
    return Result(Code.OK, events=link(transaction, command.token_id, account, context))
