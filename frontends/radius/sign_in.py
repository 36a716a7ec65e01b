"""Reads Access-Requests. A sign-in takes one request, or several with challenges between them.

This server keeps nothing between the requests. The State attribute holds the progress, or names the part that the
cluster stores, so any server can take the next request. A request asks the cluster for at most one decision, with a
request id made from the packet. If the packet is repeated, every server gets the same decision.
"""

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial

from frontends.errors import AmbiguousDomain, AmbiguousName, NoDecision
from frontends.password.results import NO_ACCOUNT, RefusedPassword, RightPassword
from frontends.radius import ms_chap
from frontends.radius.answers import Answer, Challenged, Rejected, accept, groups_of, pass_on, state_refused
from frontends.radius.attempt import RadiusAttempt
from frontends.radius.configuration import RadiusClient
from frontends.radius.errors import Discarded
from frontends.radius.first_factor import Authenticated, FirstFactor, Refused, UpstreamChallenge
from frontends.radius.large_state_sealer import LargeStateSealer
from frontends.radius.options import ClientOptions, Options, PasswordCheck
from frontends.radius.packets import Request, Type, attribute_bytes, attributes_of
from frontends.radius.prompts import Prompter
from frontends.radius.shared_answers import SharedAnswers
from frontends.radius.state import Expired, Progress, StateSealer, Unusable
from frontends.radius.typed import (
    Fields,
    Typed,
    is_sshd_dummy,
    name_of,
    split,
    split_method,
    static_challenge,
)
from frontends.radius.user_address import user_address, written_address
from frontends.sign_in.admission import FrontEndAdmission
from frontends.sign_in.cluster import await_until
from frontends.sign_in.dialog import PhoneOffer
from frontends.sign_in.gateways import CheckedBy, GatewayDialog, Gateways, status_s
from frontends.sign_in.steps import Stage
from watchword import errors
from watchword.first_factor_calls import ChangeProof


class AccessRequests:
    """Answers the requests of all clients. `upstreams` are keyed by the value of the option `password`."""

    def __init__(
        self, shared: Gateways, state_key: bytes, options: Options, upstreams: Mapping[str, FirstFactor]
    ) -> None:
        self._cluster = cluster = shared.cluster
        self._states = LargeStateSealer(cluster, StateSealer(state_key, options.challenge_s), options.challenge_s)
        self._prompter = Prompter(cluster, self._states, options.prompts)
        self._shared_answers = SharedAnswers(cluster, state_key)
        self._upstreams = upstreams
        self._shared = shared
        self._state_key = state_key

    async def answer(self, request: Request, client: RadiusClient, request_id: str) -> Answer:
        """The answer to a request, within the client's timeout.

        Raises:
            NoDecision: the cluster, directory or upstream server does not answer.
            StateTooLarge: the upstream server's attributes can't be stored until the response to a challenge.
            watchword.errors.WatchwordError: the cluster refuses the call, or a node has failed.
        """
        options = client.options
        name = name_of(request.value(Type.USER_NAME) or b"", options.encoding)
        state = request.value(Type.STATE)
        typed = _password_field(request, options.password, begins=state is None)
        hidden = ms_chap.response_of(request) if typed is None and options.password == "passcode" else None  # noqa: S105
        if not name or (typed is None and hidden is None):
            return Rejected("no_user_name_or_pap_password")
        if typed is not None and is_sshd_dummy(typed):
            return Rejected("sshd_refused_account")
        return await self._answer(self.attempt_of(request, client, request_id, typed or b""), state, hidden)

    async def _answer(self, attempt: RadiusAttempt, state: bytes | None, hidden: ms_chap.Response | None) -> Answer:
        try:
            if hidden is not None:
                return await self._verify_hidden(attempt, hidden)
            if state is None:
                return await self._hold_if_ringing(attempt, await self._begin(attempt))
            progress = await await_until(
                attempt.deadline, self._states.open(state, attempt.client.options.name, attempt.name)
            )
            if isinstance(progress, Unusable):
                return state_refused(progress)
            attempt = replace(attempt, user=progress.user or attempt.user, expired=progress.expired)
            return await self._hold_if_ringing(attempt, await self._go_on(attempt, progress))
        except (AmbiguousDomain, AmbiguousName) as error:
            why = "ambiguous_domain" if isinstance(error, AmbiguousDomain) else error.because
            return Rejected(self.dialog(attempt).sign_in.refuse(why).because)
        except errors.InvalidArgument:
            return Rejected("not_to_be_asked")  # a name or passcode is empty, too long, or has control characters

    def attempt_of(self, request: Request, client: RadiusClient, request_id: str, typed: bytes) -> RadiusAttempt:
        options = client.options
        name = name_of(request.value(Type.USER_NAME) or b"", options.encoding)
        address = user_address(request, client.address_attribute)
        # The cluster answers a retransmission only if it has the same address, also from a server of another release.
        matches_calls = options.phones == "hold" or options.remember_call_s
        reserved_s = status_s(options.timeout_s, fails_open=options.on_unavailable == "accept")
        return RadiusAttempt(
            request=request,
            client=client,
            name=name,
            user=self._shared.domains.full_name(name),
            typed=Typed(typed, options.encoding),
            application=options.application or options.name,
            address=address if matches_calls else written_address(request, client.address_attribute),
            user_address=address,
            request_id=request_id,
            deadline=(request.arrived or asyncio.get_running_loop().time()) + options.timeout_s - reserved_s,
        )

    def dialog(self, attempt: RadiusAttempt) -> GatewayDialog:
        options = attempt.client.options
        sign_in = attempt.sign_in(self._shared, self._state_key)
        dialog = self._shared.dialog(
            sign_in, attempt.gateway, PhoneOffer(options.phones), change_pin=options.change_pin
        )
        return dialog.after_expired_password() if attempt.expired else dialog

    def has_begun(self, request: Request, client: RadiusClient) -> bool:
        """Whether the request answers one of our challenges. This makes no call to the cluster."""
        return self._states.is_valid(request, client)

    @property
    def admission(self) -> FrontEndAdmission:
        return self._shared.admission

    @property
    def held(self) -> int:
        """The number of packets that wait for a phone."""
        return self._prompter.held

    async def serves(self) -> bool:
        """Whether the cluster can decide on sign-ins now."""
        return await self._cluster.serves()

    async def _begin(self, attempt: RadiusAttempt) -> Answer:
        options = attempt.client.options
        typed = attempt.typed
        if options.password == "passcode":  # noqa: S105  # the option's value
            if (fields := static_challenge(typed.raw)) is not None:  # the first answer is the PIN
                attempt = replace(attempt, typed=replace(typed, raw=fields.password + (fields.code or b"")))
            await (dialog := self.dialog(attempt)).resolve(attempt.name)
            outcome = await dialog.without_password(attempt.typed.passcode, self._prompter.parse_chosen_method(attempt))
            return await self._prompter.render(attempt, dialog, self._first_progress(attempt, dialog), outcome)
        fields = _fields_of(typed.raw, options)
        code = None if fields.code is None else replace(typed, raw=fields.code)
        attempt = replace(attempt, typed=replace(typed, raw=fields.password), code=code, method=fields.method)
        if options.password == "ignored":  # noqa: S105  # the option's value
            return await self._continue_after_password(attempt, NO_ACCOUNT, CheckedBy.GATEWAY)
        if options.password != "ldap":  # noqa: S105  # the option's value
            return await self._check_once(attempt)
        # Unlike an upstream server, a directory can be asked twice. That costs less than sharing each answer.
        found = await self.dialog(attempt).ask_directory(attempt.name, attempt.typed.text)
        if isinstance(found, RefusedPassword):
            return (
                await self._continue_after_expired_password(attempt, found)
                if found.is_changeable
                else Rejected(found.because)
            )
        return await self._continue_after_password(attempt, found, CheckedBy.DIRECTORY)

    async def _continue_after_expired_password(self, attempt: RadiusAttempt, refusal: RefusedPassword) -> Answer:
        options = attempt.client.options
        if options.phones == "hold" or not options.change_pin:  # the gateway can't show prompts
            return self._prompter.to_portal(refusal.because)
        expired = Expired(attempt.typed.text, ChangeProof(refusal.account.directory_id))
        return await self._continue_after_password(
            replace(attempt, expired=expired), refusal.account, CheckedBy.DIRECTORY
        )

    async def _verify_hidden(self, attempt: RadiusAttempt, response: ms_chap.Response) -> Answer:
        await (dialog := self.dialog(attempt)).resolve(attempt.name)
        verified = await dialog.verify_ms_chap(response.challenge, response.nt_response)
        if verified is None:
            return Rejected("pin_needs_pap", ms_chap.rejection(response))
        if not verified.verification.accepted:
            return Rejected("decided", ms_chap.rejection(response), "passcode_refused")
        progress = Progress(Stage.CODE, group=groups_of(verified.verification), user=dialog.sign_in.user)
        return accept(attempt, progress, "decided", ms_chap.acceptance(response, verified))

    def _first_progress(self, attempt: RadiusAttempt, dialog: GatewayDialog, attributes: bytes = b"") -> Progress:
        """The progress before the second factor. It stores the name in the cluster only if the typed name differs."""
        user = dialog.sign_in.user
        without_codes = dialog.choice is not None and dialog.choice.is_without_codes
        is_typed = user == self._shared.domains.full_name(attempt.name)
        return Progress(
            Stage.CODE, attributes, user="" if is_typed else user, without_codes=without_codes, expired=attempt.expired
        )

    async def _check_once(self, attempt: RadiusAttempt, challenge: UpstreamChallenge | None = None) -> Answer:
        """Ask the upstream servers, unless another server has already done so for the same packet."""
        options = attempt.client.options
        # With on_unavailable = "accept", time must be left for the password check if the cluster does not answer.
        alone_after_s = options.timeout_s / 4 if options.on_unavailable == "accept" else None
        check = partial(self._check, attempt, challenge)
        return await self._shared_answers.answer(
            attempt.request_id, check, attempt.deadline, alone_after_s=alone_after_s
        )

    async def _check(self, attempt: RadiusAttempt, challenge: UpstreamChallenge | None) -> Answer:
        dialog = self.dialog(attempt)
        by = attempt.client.options.password
        if why := await dialog.refuse_own_account(attempt.name):
            return Rejected(why)
        exchange = partial(self._upstreams[by].check, attempt.user, attempt.typed, attempt.request, challenge)
        match await dialog.ask_upstream(exchange):
            case Refused() as refused:
                return Rejected(refused.because, refused.attributes)
            case Authenticated(name, attributes):
                named = RightPassword(name)
                added = attribute_bytes(attributes)
                return await self._continue_after_password(attempt, named, CheckedBy.UPSTREAM, added)
            case UpstreamChallenge() as further:  # its State is stored in this server's State
                upstream_state = attribute_bytes(each for each in further.attributes if each[0] == Type.STATE)
                progress = Progress(Stage.UPSTREAM, upstream_state, server=further.server)
                return pass_on(further.attributes, await self._prompter.state(attempt, progress))

    async def _continue_after_password(
        self, attempt: RadiusAttempt, checked: RightPassword, by: CheckedBy, attributes: bytes = b""
    ) -> Answer:
        dialog = self.dialog(attempt)
        trial = accept(attempt, Progress(Stage.CODE, attributes), "")
        decided = await dialog.after_password(
            attempt.name, checked, by, trial.because if isinstance(trial, Rejected) else ""
        )
        render = partial(self._prompter.render, attempt, dialog, self._first_progress(attempt, dialog, attributes))
        if decided:
            return await render(decided)
        if attempt.code is not None:
            return await render(await dialog.second_factor(attempt.code.passcode, ""))
        try:
            return await render(await dialog.second_factor(None, attempt.method))
        except NoDecision as why:
            return await render(await dialog.without_decision(why))

    async def _go_on(self, attempt: RadiusAttempt, progress: Progress) -> Answer:
        if progress.stage is Stage.NEW_PASSWORD:
            return await self._prompter.change_password(attempt, self.dialog(attempt), progress)
        if progress.stage is not Stage.UPSTREAM:
            return await self._prompter.go_on(attempt, self.dialog(attempt), progress)
        if attempt.client.options.password not in {"radius", "relay"}:
            return state_refused(Unusable.OPTIONS_CHANGED)
        return await self._check_once(
            attempt, UpstreamChallenge(progress.server, tuple(attributes_of(progress.attributes)))
        )

    async def _hold_if_ringing(self, attempt: RadiusAttempt, answer: Answer) -> Answer:
        """In hold mode, wait instead of prompting. Servers share only the prompt, and each one waits."""
        if attempt.client.options.phones != "hold" or not isinstance(answer, Challenged) or answer.because != "ringing":
            return answer
        opened = self._states.open(answer.state, attempt.client.options.name, attempt.name)
        progress = await await_until(attempt.deadline, opened)
        assert isinstance(progress, Progress), "a server with the same key has just sealed it"
        dialog = self.dialog(replace(attempt, user=progress.user or attempt.user))
        return await self._prompter.hold(attempt, dialog, progress)


def _fields_of(raw: bytes, options: ClientOptions) -> Fields:
    """Split a password field. A method counts only at the very end of what the user typed as the password."""
    answers = static_challenge(raw)
    fields = answers or split(raw, options.code_in_password, options.code_digits)
    is_at_end = answers is not None or raw.endswith(fields.password)
    is_relayed = options.password == "relay"  # noqa: S105  # the upstream server gets the field unchanged
    if options.method_in_password and is_at_end and not is_relayed and (chosen := split_method(fields.password)):
        return replace(chosen, code=fields.code)
    return fields


def _password_field(request: Request, check: PasswordCheck, *, begins: bool) -> bytes | None:
    """Return the contents of the password field, or None if the request has none.

    If the gateway has checked the password itself, any value is acceptable in a request that `begins` a sign-in. In the
    response to a prompt, some gateways omit the attribute if nothing was typed.
    """
    if check == "relay" or not begins:
        return request.password() if request.value(Type.USER_PASSWORD) else b""
    if check != "ignored":
        return request.password()
    with suppress(Discarded):
        return request.password() or b""
    return b""
