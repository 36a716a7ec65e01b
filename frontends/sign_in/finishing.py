"""Completes a browser sign-in. The cluster checks it again, because a form can be submitted after a revocation."""

from hashlib import blake2b
from typing import Final, NamedTuple

import msgspec

from frontends.errors import AmbiguousName, NoDecision
from frontends.password.account_state import AccountStatus
from frontends.password.directories import Directories
from frontends.sign_in import web_sessions
from frontends.sign_in.browser import BrowserSignIn, WebSignIns
from frontends.sign_in.questions import FirstFactorKind, SignInQuestion, SignInResult
from frontends.sign_in.sign_in import SignInAddress
from watchword.v1 import browsers_pb2 as browsers
from watchword.v1.authentication_pb2 import Proof

# Causes of refusals, as the cluster names them.
ENDED: Final = "no_longer_valid"
GROUPS_UNKNOWN: Final = "groups_unknown"
NO_EMAIL: Final = "no_email_address"
UNSUITABLE: Final = "request_not_met"
OUTSIDE_HOURS: Final = "outside_logon_hours"
_ASK_DIRECTORY: Final = "ask_directory"
_SIGN_IN_ID_BYTES: Final = 8


class ApplicationTerms(NamedTuple):
    """What an application demands now. The question has its options from the beginning of the sign-in.

    `unsuitable`: the protocol has found that the sign-in doesn't meet the request, so it ends with a refusal.
    `session_lifetime_s`: the age up to which a session counts here; 0 without single sign-on.
    """

    methods: frozenset[str]
    passwordless: bool = False
    claims: browsers.WantedClaims | None = None
    unsuitable: bool = False
    session_lifetime_s: int = 0


async def finish(
    shared: WebSignIns,
    address: SignInAddress,
    answered: SignInResult,
    terms: ApplicationTerms,
    directories: Directories,
    now_s: float,
    single_sign_on: browsers.SingleSignOn | None = None,
) -> browsers.FinishSignInResponse:
    """Have the cluster decide and record a sign-in. No acceptance may be issued without this. Raises WatchwordError.

    A local user must get in while the directory is down, so a name is looked up only if the cluster asks for that.
    """
    methods = terms.methods.intersection(answered.question.methods) or terms.methods
    sign_in = shared.make_sign_in(msgspec.structs.replace(answered.question, methods=tuple(sorted(methods))), address)
    request = _request(answered, terms, single_sign_on)
    first = answered.question.first
    lacks_time = first is not None and first.password_ms is None and bool(request.single_sign_on.new_secret)
    if first is not None and first.directory_id and (_skips_password(answered) or first.session or lacks_time):
        account = await _account_of(sign_in, first.directory_id, directories, now_s)
        if first.session and account and not await web_sessions.survives(sign_in, first.session, account):
            return browsers.FinishSignInResponse(cause=ENDED)
        if account and account.is_enabled and account.is_outside_hours:
            return browsers.FinishSignInResponse(cause=sign_in.refuse(OUTSIDE_HOURS).because)
        request.account_check = _check_of(account)
        if lacks_time and account and not account.must_change:
            request.single_sign_on.password_ms = account.password_ms
        elif lacks_time:
            request.single_sign_on.new_secret = b""
    found = await shared.cluster.finish_sign_in(sign_in.described, request)
    if found.cause != _ASK_DIRECTORY:
        return found
    request.account_check = _check_of(await _account_of(sign_in, request.directory_id, directories, now_s))
    return await shared.cluster.finish_sign_in(sign_in.described, request)


def _request(
    answered: SignInResult, terms: ApplicationTerms, single_sign_on: browsers.SingleSignOn | None
) -> browsers.FinishSignInRequest:
    question = answered.question
    first = answered.question.first
    once = (question.key, question.context, first and first.nonce, answered.at_s, answered.method, answered.visit)
    request = browsers.FinishSignInRequest(
        method=Proof.Value(f"PROOF_{answered.method or 'UNSPECIFIED'}"),
        proved_ms=answered.proved_ms,
        sign_in_id=blake2b(msgspec.msgpack.encode(once), digest_size=_SIGN_IN_ID_BYTES).digest(),
        remembered=bool(answered.remembered_s) and not answered.by_session,
        permanent_id=question.permanent_id,
        passwordless=terms.passwordless,
        claims=terms.claims,
        unsuitable=terms.unsuitable,
        single_sign_on=single_sign_on,
    )
    if first is not None:
        request.first = browsers.FirstProof.Value(f"FIRST_PROOF_{first.proof.name}")
        request.directory_id = first.directory_id
        request.passkey_id = first.passkey_id
        if single_sign_on is not None:
            request.single_sign_on.password_ms = first.password_ms or 0
    return request


def _skips_password(answered: SignInResult) -> bool:
    """Whether a synchronized user has given only a passkey."""
    first = answered.question.first
    return first is not None and first.proof is FirstFactorKind.PASSKEY and bool(first.directory_id)


async def _account_of(
    sign_in: BrowserSignIn, directory_id: str, directories: Directories, now_s: float
) -> AccountStatus | None:
    """Read the account with this ID, or without an ID, the one with the user's name. None if there is no answer."""
    try:
        account = directory_id or (await directories.look_up(sign_in.user)).directory_id
        return await directories.state_of(sign_in.user, account, now_s) if account else AccountStatus(is_enabled=True)
    except (AmbiguousName, NoDecision) as error:
        sign_in.shared.log.warning("no_directory", why=str(error))
        return None


def _check_of(account: AccountStatus | None) -> browsers.AccountCheck.ValueType:
    if account is None:
        return browsers.ACCOUNT_CHECK_NO_ANSWER
    return browsers.ACCOUNT_CHECK_PASSED if account.is_enabled else browsers.ACCOUNT_CHECK_DISABLED


async def first_factor_stands(shared: WebSignIns, question: SignInQuestion) -> bool:
    """Whether a first factor that Watchword has checked is still that of the user with this name."""
    return question.first is None or await shared.cluster.recheck_first_factor(
        question.user,
        question.permanent_id,
        question.first.directory_id,
        by_pin=question.first.proof is FirstFactorKind.PIN,
    )


async def recheck(sign_in: BrowserSignIn, method: str, proved_ms: int) -> int | None:
    """The cluster's time if the second factor still stands, or else None."""
    return await sign_in.shared.cluster.recheck_sign_in(sign_in.described, method, proved_ms)


async def bind(shared: WebSignIns, address: SignInAddress, answered: SignInResult, account: str) -> bool:
    """Bind an Entra ID account before its first sign-in is finished. A revoked sign-in binds none."""
    stands = (
        await recheck(shared.make_sign_in(answered.question, address), answered.method, answered.proved_ms) is not None
    )
    return stands and await shared.bind_account(account, answered.question.user)
