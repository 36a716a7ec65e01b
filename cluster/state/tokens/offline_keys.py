"""Decides whether a PC may keep the public key of a passkey, with which it logs the user on without a network.

A PC gets its copy after an accepted logon with that passkey, together with a refill token, which it presents whenever
it uses the copy or the passkey. Nothing is stored: the token is a keyed digest of the user's permanent ID, the passkey
and the application. Only a lasting cause deletes the copy, since a user who is away can't get a new one.
"""

from hashlib import blake2b
from hmac import compare_digest
from typing import Final

import msgspec
from msgspec.structs import replace

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import Code, Reason, Result
from cluster.state.core.rule_index import RuleIndex, each_bit
from cluster.state.core.store import REQUEST_KEY, SINGLE, Transaction
from cluster.state.rules import enforcement
from cluster.state.rules.records import NO_MEMBER, Action, Rule
from cluster.state.sessions.records import Proof
from cluster.state.sign_in.records import ATTEMPTS
from cluster.state.tokens.commands import CheckOfflineKey, OfflineKey
from cluster.state.tokens.records import TOKENS, Token, TokenStatus, TokenType
from cluster.state.users import blocks, identities
from cluster.state.users.records import USERS

DIGEST_BYTES: Final = 16
_LOGON_MS: Final = 60_000  # the front end asks for the copy in the same request


def refill_token(reads: Reads, user_id: str, token_id: str, application: str) -> bytes:
    """Return the token that renews a PC's copy: a keyed digest, followed by the user's name.

    The name only finds the user's history when the passkey is gone.
    """
    secret = reads.read(REQUEST_KEY, SINGLE)
    assert secret is not None, "every state has one"
    bound = msgspec.msgpack.encode((identities.permanent_id(reads, user_id), token_id, application))
    return blake2b(bound, key=secret.key, person=b"offline key", digest_size=DIGEST_BYTES).digest() + user_id.encode()


@handles(CheckOfflineKey)
def check_offline_key(transaction: Transaction, command: CheckOfflineKey, context: Context) -> Result:
    """Decide whether a PC stores, keeps or deletes its copy.

    A caller without a proof gets no key and records nothing. It is still told to delete a copy that must go, because a
    restore with new keys ends all refill tokens, and its disabled users must lose their copies too.
    """
    token = transaction.read(TOKENS, command.token_id.encode())
    place = enforcement.place_of(command, context.access)
    user_id = token.user_id if token else command.refill[DIGEST_BYTES:].decode(errors="replace")
    rule = enforcement.verdict_for(transaction, command, user_id, context).rule
    if cause := _lasting_cause(transaction, command, token, rule, place.key, context):
        outcome = OfflineKey.DELETE
        kind = "offline_key_deleted"
    elif cause := _temporary_cause(token, rule):
        outcome = OfflineKey.KEEP
        kind = "offline_key_refused"
    else:
        outcome = OfflineKey.STORE
        kind = "offline_key_renewed" if command.refill else "offline_key_stored"
    if not _is_proven(transaction, command, user_id, place.key, context):
        return Result(Code.OK, value=command.ANSWER.encode(max(outcome, OfflineKey.KEEP)))
    event = context.change_event(kind, cause, user_id, command.token_id)
    event = replace(event, application=command.application, address=command.address)
    return Result(Code.OK, value=command.ANSWER.encode(outcome), events=(event,))


def _is_proven(reads: Reads, command: CheckOfflineKey, user_id: str, application: str, context: Context) -> bool:
    """Whether the caller has the right refill token, or has just had a logon with this passkey accepted."""
    if command.refill:
        expected = refill_token(reads, user_id, command.token_id, application)
        return compare_digest(expected[:DIGEST_BYTES], command.refill[:DIGEST_BYTES])
    logon = (Reason.ACCEPTED, command.token_id, context.client_short, command.application)
    recent = (each for each in reads.read(ATTEMPTS, user_id.encode()) or () if context.now_ms - each.at_ms < _LOGON_MS)
    return logon in ((each.reason, each.token_id, each.client, each.application) for each in recent)


def _lasting_cause(
    reads: Reads, command: CheckOfflineKey, token: Token | None, rule: Rule | None, application: str, context: Context
) -> str:
    """Return why the copy must be deleted, or an empty string."""
    if token is None or token.type is not TokenType.PASSKEY or token.status is not TokenStatus.ACTIVE:
        return "key removed"
    key = token.user_id.encode()
    user = reads.read(USERS, key)
    causes = {
        "option off": not command.is_offered,
        "user disabled": user is None or not user.enabled,
        "user blocked": blocks.is_blocked(reads, key, context.now_ms),
        "not permitted": rule is NO_MEMBER,
        "denied by a rule": _is_always_denied(reads, context.access_rules, application, token.user_id, context.now_ms),
    }
    return next((cause for cause, holds in causes.items() if holds), "")


def _temporary_cause(token: Token | None, rule: Rule | None) -> str:
    """Why an online logon with this passkey would be refused at the moment."""
    if refusal := enforcement.refusal(rule, Proof.PASSKEY):
        return "membership unknown" if refusal is Reason.NOT_PERMITTED else "refused by a rule"
    return "" if token is not None and enforcement.counts_for(rule, token) else "refused by a rule"


def _is_always_denied(reads: Reads, index: RuleIndex, application: str, user_id: str, now_ms: int) -> bool:
    """Whether the rules deny the user from every network and at every hour, whatever the unknown memberships are."""
    facts = enforcement.facts_of(reads, index, user_id, now_ms)
    ending = (
        index.rules_for_application(application)
        & index.rules_unexpired_at(now_ms)
        & ~index.reporting
        & ~index.continuing
    )
    for bit in each_bit(ending & facts.possible):
        (rule,) = index.rules_of(bit)
        if rule.action is not Action.DENY:
            return False
        if bit & facts.groups and not rule.networks and rule.schedule is None:
            return True
    return False
