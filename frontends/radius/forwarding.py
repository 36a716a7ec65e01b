"""Relays the sign-ins of users without a factor to the previous RADIUS server, for `unenrolled = "forward"`.

The cluster decides before any password or code is checked, and again for each later packet of the exchange. So a user
who has enrolled is never forwarded, not even after a wrong code, and no one is forwarded while the cluster is down.
"""

import asyncio
import hmac
from dataclasses import replace
from functools import partial

from frontends.errors import AmbiguousDomain, AmbiguousName, NoDecision
from frontends.password.results import RightPassword
from frontends.radius.answers import Answer, Rejected, accept, groups_of, pass_on
from frontends.radius.attempt import Attempt
from frontends.radius.cluster import Cluster, await_until
from frontends.radius.configuration import RadiusClient
from frontends.radius.eap import BEFORE_IDENTITY, EapSignIn
from frontends.radius.first_factor import Authenticated, FirstFactor, Refused, UpstreamChallenge
from frontends.radius.large_state import LargeStateSealer
from frontends.radius.options import Options
from frontends.radius.packets import Request, Type, attribute_bytes, attributes_of
from frontends.radius.shared_answers import SharedAnswers
from frontends.radius.sign_in import SignIn
from frontends.radius.state import Progress, StateSealer
from frontends.sign_in_steps import Stage
from watchword import errors
from watchword.access import Requirement


class Forwarding:
    """Answers the requests that a rule forwards, and passes all others to `handler`, which wraps `sign_in`."""

    def __init__(
        self, handler: EapSignIn, sign_in: SignIn, previous: FirstFactor, cluster: Cluster, key: bytes, options: Options
    ) -> None:
        self._handler = handler
        self._sign_in = sign_in
        self._previous = previous
        self._cluster = cluster
        self._unknown_names = options.forward is not None and options.forward.unknown_names
        # With a key of its own, the State of a forwarded exchange is worth nothing in another sign-in, and vice versa.
        own_key = hmac.digest(key, b"watchword radius forwarding 1", "sha256")
        self._states = LargeStateSealer(cluster, StateSealer(own_key, options.challenge_s), options.challenge_s)
        self._shared_answers = SharedAnswers(cluster, own_key)

    async def serves(self) -> bool:
        return await self._handler.serves()

    @property
    def held(self) -> int:
        return self._handler.held

    async def answer(self, request: Request, client: RadiusClient, request_id: str) -> Answer:
        """Answer a request as `SignIn.answer` does."""
        attempt = self._sign_in.attempt_of(request, client, request_id, b"")
        state, progress = request.value(Type.STATE), None
        if attempt.name and state not in {None, BEFORE_IDENTITY}:
            progress = await await_until(
                attempt.deadline, self._states.open(state or b"", client.options.name, attempt.name)
            )
            if progress is None:
                return await self._handler.answer(request, client, request_id)
        required = await self._required(attempt, attempt.name, "forward 2")
        if required.kind == "FORWARD":
            relay = partial(self._relay, attempt, required, progress)
            return await self._shared_answers.answer(
                attempt.id_for("relay"), relay, attempt.deadline, alone_after_s=None
            )
        if progress is not None:
            return Rejected("no_longer_forwarded")
        return await self._handler.answer(request, client, request_id)

    async def _required(self, attempt: Attempt, name: str, purpose: str) -> Requirement:
        """Resolve a name, and ask the cluster whether it is forwarded. An ambiguous or malformed name is not."""
        fails_open = attempt.client.options.on_unavailable == "accept"
        if fails_open:  # time must be left for the password check
            until = asyncio.get_running_loop().time() + attempt.client.options.timeout_s / 4
            attempt = replace(attempt, deadline=min(attempt.deadline, until))
        try:
            found = await self._sign_in.looked_up(attempt, name) if name else RightPassword()
            call = self._cluster.assess(
                found.name or self._sign_in.domains.full_name(name),
                other_names=self._sign_in.spellings_of(name, found.name, *found.others),
                directory_id=found.directory_id,
                can_forward=True,
                in_directory=bool(found.name),
                forward_unknown=self._unknown_names,
                **attempt.origin(purpose, password_checked=False),
            )
            return await await_until(attempt.deadline, call)
        except (AmbiguousDomain, AmbiguousName, errors.InvalidArgument):
            return Requirement()
        except NoDecision:
            if not fails_open:
                raise
            return Requirement()

    async def _relay(self, attempt: Attempt, required: Requirement, progress: Progress | None) -> Answer:
        request = attempt.request
        typed = replace(attempt.typed, raw=(request.password() or b"") if request.value(Type.USER_PASSWORD) else b"")
        challenge = UpstreamChallenge(progress.server, tuple(attributes_of(progress.attributes))) if progress else None
        match await await_until(attempt.deadline, self._previous.check(attempt.user, typed, request, challenge)):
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
                if is_other and (await self._required(attempt, account.name, "forwarded as 2")).kind != "FORWARD":
                    return Rejected("forwarded_as_other_user")
                accepted = Progress(Stage.CODE, attribute_bytes(account.attributes), group=groups_of(required))
                return accept(attempt, accepted, "forwarded")
