"""Ends a sign-in on a page: decides whether the application may get an acceptance, and records the outcome.

The second factor is checked against the cluster's own records. Only the front end knows what the directory has said.
Each check returns the cause of a refusal, as `sign_in.refusals` names it, or an empty string.
"""

from typing import Final

from msgspec.structs import replace

from cluster.state.browsers import rechecking, remembering
from cluster.state.browsers.commands import AccountCheck, FinishSignIn, FirstProof
from cluster.state.browsers.records import FINISHED, FINISHED_KEPT, SIGN_IN_ID_BYTES
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import ACCEPTANCES, REMEMBERED_BROWSER, Code, Event, Reason, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.core.vocabulary import handles
from cluster.state.rules import enforcement, requirements
from cluster.state.rules.deciding import Verdict
from cluster.state.rules.known_groups import Membership, Purpose, membership
from cluster.state.rules.records import Rule
from cluster.state.rules.requirements import Outcome, Requirement
from cluster.state.rules.sourced_groups import SourcedGroup
from cluster.state.sessions.records import Proof
from cluster.state.sign_in import refusals, tallies
from cluster.state.sign_in.records import ATTEMPTS
from cluster.state.tokens import account_links
from cluster.state.tokens.records import TOKENS, Token, TokenStatus, TokenType
from cluster.state.users import blocks, claims, identities, resolver, standing
from cluster.state.users.records import USERS, email_term

ENDED: Final = "no_longer_valid"
GROUPS_UNKNOWN: Final = "groups_unknown"
NOT_PERMITTED: Final = "not_permitted"
UNSUITABLE: Final = "request_not_met"
ASK_DIRECTORY: Final = "ask_directory"  # no outcome yet: the front end asks, and repeats the command
_TYPED_WITH_PIN: Final = frozenset({Proof.CODE, Proof.RECOVERY_CODE, Proof.BYPASS})
_BY_DIRECTORY: Final = {
    AccountCheck.NOT_ASKED: ASK_DIRECTORY,
    AccountCheck.PASSED: "",
    AccountCheck.DISABLED: "account_disabled",
    AccountCheck.NO_ANSWER: "no_directory",
}


@handles(FinishSignIn)
def finish_sign_in(transaction: Transaction, command: FinishSignIn, context: Context) -> Result:
    """A form that arrives again is decided again, but its acceptance is recorded only once."""
    if len(command.sign_in_id) != SIGN_IN_ID_BYTES:
        raise Refused(Code.INVALID_ARGUMENT, "sign_in_id")
    verdict, _, required = requirements.required_for(transaction, command, context)
    cause = (
        _check_second_factor(transaction, command, verdict.rule, required, context)
        or _check_first_factor(transaction, command, context)
        or _check_claims(transaction, command, context)
    )
    if not cause:
        return Result(Code.OK, Reason.ACCEPTED, events=_record(transaction, command, verdict, context))
    if cause == ASK_DIRECTORY:
        return Result(Code.OK, value=cause)
    events = refusals.record(transaction, command.user_id, cause, command.application, command.address, context)
    return Result(Code.OK, refusals.REASON_OF[cause], cause, events=events)


def _check_second_factor(
    reads: Reads, command: FinishSignIn, rule: Rule | None, required: Requirement, context: Context
) -> str:
    """A lockout doesn't undo a factor that was given, since anyone can cause one."""
    key = command.user_id.encode()
    if (user := reads.read(USERS, key)) is None or not is_same_user(reads, command):
        return ENDED
    if not user.enabled or blocks.is_blocked(reads, key, context.now_ms):
        return "blocked" if user.enabled else "disabled"
    if enforcement.refusal(rule) is Reason.NOT_PERMITTED:
        return NOT_PERMITTED
    if command.method is Proof.NONE:
        return "" if required.outcome is Outcome.ACCEPT else ENDED
    if command.remembered:
        return "" if remembering.has_browser(reads, command, context) else ENDED
    if enforcement.refusal(rule, command.method):
        return ENDED
    if command.passkey_id and not ((passkey := _passkey(reads, command)) and enforcement.counts_for(rule, passkey)):
        return ENDED
    return "" if rechecking.is_on_record(reads, command, rule, user.created_ms, context.now_ms) else ENDED


def is_same_user(reads: Reads, command: FinishSignIn) -> bool:
    """Whether the name still has the user who began the sign-in. A first factor and claims both need the ID."""
    is_compared = command.permanent_id or command.first or command.claims is not None
    return not is_compared or identities.permanent_id(reads, command.user_id).hex() == command.permanent_id


def _check_first_factor(reads: Reads, command: FinishSignIn, context: Context) -> str:
    if command.first is FirstProof.NONE:
        return ""
    account = resolver.bound_account(reads, command.user_id)
    if command.first is FirstProof.PASSWORD:
        return "" if account and account == command.directory_id else ENDED
    if standing.needs_mark(reads, command.user_id):
        return "user_unmatched"
    if command.first is FirstProof.PIN:
        if account or not context.rules.pin_required or command.method not in _TYPED_WITH_PIN:
            return "pin_not_sufficient"
    elif account != command.directory_id or (account and not command.passwordless):
        return ENDED
    elif (passkey := _passkey(reads, command)) is None or not account_links.is_enough(reads, passkey):
        return "passkey_not_sufficient"
    return "" if resolver.is_local(reads, command.user_id.encode()) else _BY_DIRECTORY[command.account_check]


def _check_claims(reads: Reads, command: FinishSignIn, context: Context) -> str:
    """Check the requested claims. An unknown membership is refused, because omitting it would mean "not a member"."""
    if command.unsuitable:
        return UNSUITABLE
    if (wanted := command.claims) is None:
        return ""
    if not claims.may_be_read(reads, command.user_id, context.client_short, context.now_ms):
        return ENDED
    groups = map(SourcedGroup.of, wanted.groups)
    if Membership.POSSIBLY in (membership(reads, e, command.user_id, context.now_ms, Purpose.CLAIM) for e in groups):
        return GROUPS_UNKNOWN
    email = claims.email_of(reads, command.user_id)
    if wanted.needs_email and not email:
        return "no_email_address"
    return UNSUITABLE if wanted.email and email_term(wanted.email) != email_term(email) else ""


def _passkey(reads: Reads, command: FinishSignIn) -> Token | None:
    """The passkey of this sign-in, if the user has it, and has used it."""
    token = reads.read(TOKENS, command.passkey_id.encode())
    if token is None or command.method is not Proof.PASSKEY or command.remembered or not token.last_used_ms:
        return None
    return (
        token
        if (token.user_id, token.type, token.status) == (command.user_id, TokenType.PASSKEY, TokenStatus.ACTIVE)
        else None
    )


def _record(transaction: Transaction, command: FinishSignIn, verdict: Verdict, context: Context) -> tuple[Event, ...]:
    key = command.user_id.encode()
    finished = transaction.read(FINISHED, key) or ()
    if command.sign_in_id in finished:
        return ()
    transaction.write(FINISHED, key, (*finished, command.sign_in_id)[-FINISHED_KEPT:])
    refusals.note_sign_in(transaction, key, context.now_ms)
    first = command.first.name.lower() if command.first else ""
    event = context.change(tallies.FINISHED, first, command.user_id, _token_id(transaction, command))
    event = replace(event, reason=Reason.ACCEPTED, application=command.application, address=command.address)
    events = enforcement.events_of(event, verdict._replace(reported=()))
    if command.first is FirstProof.PASSWORD and _passkey(transaction, command) is not None:
        events += account_links.link(transaction, command.passkey_id, command.directory_id, context)
    return events


def _token_id(reads: Reads, command: FinishSignIn) -> str:
    """What was accepted as the second factor. It is empty after an exemption, or if the attempt is no longer listed."""
    if command.remembered or command.method is Proof.NONE:
        return REMEMBERED_BROWSER if command.remembered else ""
    fitting = (
        each.token_id
        for each in reversed(reads.read(ATTEMPTS, command.user_id.encode()) or ())
        if each.reason in ACCEPTANCES
        and each.application == command.application
        and rechecking.method_of(reads, each) is command.method
    )
    return command.passkey_id or next(fitting, "")
