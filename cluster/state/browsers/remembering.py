"""Remembers a browser after a second factor, and accepts its user later without one.

The method and the time come from the cluster's own record of the sign-in, not from the front end. Each use is decided
by the rules in effect then, through `requirement_of`, which grants no time to remember without a checked password, at
the portal or the console, or to a user who is disabled, blocked or locked.
"""

from hmac import compare_digest

from msgspec.structs import replace

from cluster.state.browsers.commands import FinishSignIn, RememberBrowser, UseBrowser
from cluster.state.browsers.forgetting import list_remembered
from cluster.state.browsers.records import (
    BROWSERS,
    BROWSERS_MAX,
    DIGEST_BYTES,
    METHODS,
    NAME_BYTES_MAX,
    REMEMBER_WITHIN_MS,
    Browser,
    Browsers,
)
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import REMEMBERED_BROWSER, RESULT_OK, Code, Reason, Refused, Result
from cluster.state.core.rule_index import Verdict
from cluster.state.core.store import Transaction
from cluster.state.rules import enforcement, requirements
from cluster.state.rules.requirements import Requirement
from cluster.state.sign_in import attempts, failure_budget
from cluster.state.sign_in.proofs import method_used
from cluster.state.sign_in.records import ATTEMPTS, Attempt
from cluster.state.tokens.records import TOKENS


@handles(RememberBrowser)
def remember_browser(transaction: Transaction, command: RememberBrowser, context: Context) -> Result:
    """Remember at most one browser for a sign-in. The result's `token_id` is its id, or empty after a refusal."""
    if len(command.digest) != DIGEST_BYTES or len(command.name.encode()) > NAME_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "name")
    verdict, application, required = requirements.reassess(transaction, command, context)
    browsers = list_remembered(transaction, command.user_id, context.now_ms)
    if (same := _find(browsers, command.digest, application)) is not None:
        return Result(Code.OK, value=same.id)  # the form was submitted twice
    signed_in = _sign_in(transaction, command, context)
    if signed_in is None:
        return RESULT_OK
    browser = Browser(
        command.digest,
        application,
        command.application,
        command.name,
        command.method,
        signed_in.token_id,
        signed_in.at_ms,
        signed_in.at_ms + required.remember_ms,
    )
    if not _is_allowed(transaction, browser, verdict, required, context.now_ms):
        return RESULT_OK
    transaction.write(
        BROWSERS, command.user_id.encode(), Browsers((*browsers, browser)[-BROWSERS_MAX:], signed_in.at_ms)
    )
    event = context.change_event("browser_remembered", f"{browser.id} {application}", command.user_id, browser.token_id)
    event = replace(event, application=command.application, address=command.address)
    return Result(Code.OK, value=browser.id, events=enforcement.events_of(event, verdict._replace(reported=())))


def _sign_in(reads: Reads, command: RememberBrowser, context: Context) -> Attempt | None:
    """The latest sign-in that the command may refer to."""
    key = command.user_id.encode()
    after_ms = max((reads.read(BROWSERS, key) or Browsers()).spent_ms, context.now_ms - REMEMBER_WITHIN_MS)
    fitting = (
        each
        for each in reversed(reads.read(ATTEMPTS, key) or ())
        if each.at_ms > after_ms
        and (each.client, each.application) == (context.client_short, command.application)
        and method_used(reads, each) is command.method
    )
    return next(fitting, None) if command.method in METHODS else None


@handles(UseBrowser)
def use_browser(transaction: Transaction, command: UseBrowser, context: Context) -> Result:
    """The reason is ACCEPTED, and `token_id` is the original method's number and time, or the result is empty.

    A cookie that doesn't count is no failure: the user is asked for the second factor as usual.
    """
    verdict, application, required = requirements.reassess(transaction, command, context)
    browser = _find(list_remembered(transaction, command.user_id, context.now_ms), command.digest, application)
    if browser is None or not _is_allowed(transaction, browser, verdict, required, context.now_ms):
        return RESULT_OK
    is_too_old = command.max_age_ms is not None and context.now_ms >= browser.signed_in_ms + command.max_age_ms
    if is_too_old or browser.proof not in command.methods:
        return RESULT_OK
    who = (context.client_short, command.application, command.address)
    attempt = Attempt(context.now_ms, Reason.ACCEPTED, REMEMBERED_BROWSER, *who, enforcement.note_of(verdict))
    attempts.remember(transaction, command.user_id.encode(), attempt)
    failure_budget.note_browser(transaction, command.user_id.encode(), context)
    event = context.change_event("exempted", browser.id, command.user_id, REMEMBERED_BROWSER)
    event = replace(event, reason=Reason.ACCEPTED, application=command.application, address=command.address)
    events = enforcement.events_of(event, verdict, browser.proof)
    return Result(Code.OK, Reason.ACCEPTED, command.ANSWER.encode((browser.proof, browser.signed_in_ms)), events=events)


def has_browser(reads: Reads, command: FinishSignIn, context: Context) -> bool:
    """Whether the user still has a browser that counts here, and that was remembered after the command's method."""
    verdict, application, required = requirements.reassess(reads, command, context)
    return any(
        (each.key, each.proof) == (application, command.method)
        and _is_allowed(reads, each, verdict, required, context.now_ms)
        for each in list_remembered(reads, command.user_id, context.now_ms)
    )


def _find(browsers: tuple[Browser, ...], digest: bytes, application: str) -> Browser | None:
    return next((each for each in browsers if compare_digest(each.digest, digest) and each.key == application), None)


def _is_allowed(reads: Reads, browser: Browser, verdict: Verdict, required: Requirement, now_ms: int) -> bool:
    """Whether the present rule remembers browsers for this long, and would accept the original method."""
    token = reads.read(TOKENS, browser.token_id.encode())
    return (
        now_ms < browser.signed_in_ms + required.remember_ms
        and browser.proof in required.methods
        and (token is None or enforcement.counts_for(verdict.rule, token))
    )
