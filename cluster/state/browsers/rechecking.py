"""Decides whether a sign-in that was accepted minutes ago may still be completed.

A browser can hold back a page, or send an accepted form again. So a web server asks here before it issues a token.
"""

from cluster.state.browsers import callers
from cluster.state.browsers.commands import RecheckSignIn
from cluster.state.browsers.records import RECHECK_WITHIN_MS, REVOKED
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import ACCEPTANCES, BYPASS, RECOVERY_CODE, Code, Reason, Result
from cluster.state.core.store import Transaction
from cluster.state.rules import devices, enforcement, requirements
from cluster.state.rules.records import Rule
from cluster.state.sessions.records import Proof
from cluster.state.sign_in.proofs import method_used, proof_of
from cluster.state.sign_in.records import ATTEMPTS, ATTEMPTS_KEPT, Attempt
from cluster.state.users import blocks
from cluster.state.users.records import USERS


@handles(RecheckSignIn)
def recheck_sign_in(transaction: Transaction, command: RecheckSignIn, context: Context) -> Result:
    """The reason is ACCEPTED or EXPIRED. A lockout doesn't count, since anyone can cause one."""
    verdict, _, _ = requirements.reassess(transaction, command, context)
    key = command.user_id.encode()
    user = transaction.read(USERS, key)
    stands = (
        user is not None
        and user.enabled
        and not blocks.is_blocked(transaction, key, context.now_ms)
        and not enforcement.refusal(verdict.rule, command.method)
        and is_on_record(transaction, command, verdict.rule, user.created_ms, context)
    )
    return Result(Code.OK, Reason.ACCEPTED if stands else Reason.EXPIRED)


def is_on_record(reads: Reads, command: RecheckSignIn, rule: Rule | None, created_ms: int, context: Context) -> bool:
    """Whether the caller's sign-in is among the user's recent attempts, and nothing was revoked after it."""
    key = command.user_id.encode()
    now_ms = context.now_ms
    earliest_ms = now_ms - RECHECK_WITHIN_MS
    # After a restore with an earlier clock, these times may lie in the future.
    revoked_ms = max(each if each <= now_ms else 0 for each in (created_ms, reads.read(REVOKED, key) or 0))
    if 0 < command.proved_ms < revoked_ms:
        return False
    recent = [each for each in reads.read(ATTEMPTS, key) or () if max(earliest_ms, revoked_ms) <= each.at_ms <= now_ms]
    for attempt in recent:
        # A change of the PIN is a sign-in and a revocation at once, whichever method came before it.
        is_meant = method_of(reads, attempt) is command.method or attempt.at_ms == revoked_ms
        counts = attempt.reason in ACCEPTANCES and devices.counts(reads, rule, key, attempt.token_id)
        if is_meant and counts and callers.is_own(attempt, command, context):
            return True
    # A stranger's attempts can push it off the list, which must not keep the user out.
    is_usable = command.method in requirements.usable_methods(reads, rule, key, now_ms)
    return len(recent) == ATTEMPTS_KEPT and revoked_ms < max(earliest_ms, command.proved_ms) and is_usable


def method_of(reads: Reads, attempt: Attempt) -> Proof:
    is_fallback = attempt.token_id in {RECOVERY_CODE, BYPASS}
    return proof_of(reads, attempt.token_id) if is_fallback else method_used(reads, attempt)
