"""Relays the sign-ins of users without a factor to the previous RADIUS server, for `unenrolled = "forward"`.

The cluster decides before any password or code is checked, and again for each later packet of the exchange. So a user
who has enrolled is never forwarded, not even after a wrong code, and no one is forwarded while the cluster is down.

With `wait_for_user`, the previous server may call the user. Its silence is then answered with a rejection, which all
servers share. Without an answer, the gateway would repeat the request, and the phone would ring again.
"""

import asyncio
import hmac
from dataclasses import replace
from functools import partial

from frontends.errors import NoDecision
from frontends.radius.answers import Answer, Rejected, accept, groups_of, pass_on, state_refused
from frontends.radius.attempt import RadiusAttempt
from frontends.radius.configuration import RadiusClient
from frontends.radius.eap import BEFORE_IDENTITY, EapSignIn, with_failure
from frontends.radius.first_factor import Authenticated, Refused, UpstreamChallenge
from frontends.radius.large_state_sealer import LargeStateSealer
from frontends.radius.options import REQUEST_S_MAX, Options
from frontends.radius.packets import Request, Type, attribute_bytes, attributes_of
from frontends.radius.relay import Relay
from frontends.radius.shared_answers import SharedAnswers
from frontends.radius.sign_in import AccessRequests
from frontends.radius.state import Progress, StateSealer, Unusable
from frontends.sign_in.admission import FrontEndAdmission
from frontends.sign_in.cluster import Storage, await_until
from frontends.sign_in.gateways import UPSTREAM_S, ForwardedUser
from frontends.sign_in.sign_in import Purpose
from frontends.sign_in.steps import Stage

TIMER_S = 0.01  # an event loop may end a wait this much early
ANSWER_S = 1.0  # the end of a request's time, in which the answer must reach a gateway that has the same timeout


class Forwarding:
    """Answers the requests that a rule forwards, and passes all others to `handler`, which wraps `sign_in`."""

    def __init__(
        self,
        handler: EapSignIn,
        sign_in: AccessRequests,
        previous: Relay,
        cluster: Storage,
        key: bytes,
        options: Options,
    ) -> None:
        self._handler = handler
        self._sign_in = sign_in
        self._previous = previous
        self._unknown_names = options.forward is not None and options.forward.unknown_names
        self._waits = options.forward is not None and options.forward.wait_for_user
        self._held = 0
        # With a key of its own, the State of a forwarded exchange is worth nothing in another sign-in, and vice versa.
        own_key = hmac.digest(key, b"watchword radius forwarding 1", "sha256")
        self._states = LargeStateSealer(cluster, StateSealer(own_key, options.challenge_s), options.challenge_s)
        self._shared_answers = SharedAnswers(cluster, own_key, REQUEST_S_MAX if self._waits else 0)

    async def serves(self) -> bool:
        return await self._handler.serves()

    @property
    def held(self) -> int:
        return self._handler.held + self._held

    @property
    def admission(self) -> FrontEndAdmission:
        return self._handler.admission

    def has_begun(self, request: Request, client: RadiusClient) -> bool:
        return self._handler.has_begun(request, client) or self._states.is_valid(request, client)

    async def answer(self, request: Request, client: RadiusClient, request_id: str) -> Answer:
        """Answer a request as `AccessRequests.answer` does."""
        attempt = self._sign_in.attempt_of(request, client, request_id, b"")
        state = request.value(Type.STATE)
        progress = None
        if attempt.name and state not in {None, BEFORE_IDENTITY}:
            opened = await await_until(
                attempt.deadline, self._states.open(state or b"", client.options.name, attempt.name)
            )
            if opened is Unusable.UNRECOGNIZED:  # it may be the State of a sign-in that was not forwarded
                return await self._handler.answer(request, client, request_id)
            if isinstance(opened, Unusable):
                return with_failure(state_refused(opened), request)
            progress = opened
        if granted := await self._find_forwarded_user(attempt, attempt.name, "forward"):
            return await self._relay_once(attempt, granted, progress)
        if progress is not None:
            return Rejected("no_longer_forwarded")
        return await self._handler.answer(request, client, request_id)

    async def _find_forwarded_user(self, attempt: RadiusAttempt, name: str, purpose: Purpose) -> ForwardedUser | None:
        return await self._sign_in.dialog(attempt).find_forwarded_user(name, purpose, unknown_names=self._unknown_names)

    async def _relay_once(self, attempt: RadiusAttempt, granted: ForwardedUser, progress: Progress | None) -> Answer:
        """Relay the request, or wait for the answer of another server that has received it too."""
        relay = partial(self._relay, attempt, granted, progress)
        self._held += self._waits
        try:
            with self.admission.stepping_aside(UPSTREAM_S):
                return await self._shared_answers.answer(
                    attempt.id_for("relay"), relay, attempt.deadline, alone_after_s=None
                )
        finally:
            self._held -= self._waits

    async def _relay(self, attempt: RadiusAttempt, granted: ForwardedUser, progress: Progress | None) -> Answer:
        if why := await self._sign_in.dialog(attempt).refuse_own_account(attempt.name):
            return Rejected(why)
        request = attempt.request
        typed = replace(attempt.typed, raw=(request.password() or b"") if request.value(Type.USER_PASSWORD) else b"")
        challenge = UpstreamChallenge(progress.server, tuple(attributes_of(progress.attributes))) if progress else None
        until = attempt.deadline - min(ANSWER_S, attempt.client.options.timeout_s / 4) if self._waits else None
        exchange = partial(self._previous.check, attempt.user, typed, request, challenge, until)
        try:
            found = await self._sign_in.dialog(attempt).ask_upstream(exchange, is_forwarded=True)
        except NoDecision as why:
            if until is None or asyncio.get_running_loop().time() < until - TIMER_S:
                raise
            return Rejected("forwarded_without_answer", why=str(why))
        match found:
            case Refused() as refused:
                return Rejected("forwarded", refused.attributes)
            case UpstreamChallenge() as further:
                state = attribute_bytes(each for each in further.attributes if each[0] == Type.STATE)
                following = Progress(Stage.UPSTREAM, state, server=further.server)
                sealing = self._states.seal(following, attempt.client.options.name, attempt.name, attempt.user)
                return pass_on(further.attributes, await await_until(attempt.deadline, sealing))
            case Authenticated() as account:
                # The previous server may have taken the name for another user's, who has enrolled here.
                is_other = account.name and account.name.casefold() != attempt.name.casefold()
                checked = (
                    await self._find_forwarded_user(attempt, account.name, "forwarded as") if is_other else granted
                )
                if checked is None:
                    return Rejected("forwarded_as_other_user")
                attributes = attribute_bytes(account.attributes)
                groups = groups_of(checked.result)
                return accept(attempt, Progress(Stage.CODE, attributes, checked.user_id, groups), "forwarded")
