"""Decides on Access-Requests. A sign-in takes one request, or several with challenges between them.

This server keeps nothing between the requests. The State attribute holds the progress, or names the part that the
cluster stores, so any server can take the next request. A request asks the cluster for at most one decision, with a
request id made from the packet. If the packet is repeated, every server gets the same decision.

Every acceptance needs a decision of the cluster on this request. There are three exceptions, which an operator has to
configure (`on_unavailable`, `require_user_match`, `require_token`), and all need a correct password. The last two apply
only where no access rule matches.
"""

import asyncio
from collections.abc import Awaitable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import TypeVar

from msgspec.structs import replace as replace_fields
from structlog.typing import FilteringBoundLogger

from frontends.errors import AmbiguousDomain, AmbiguousName, NoDecision
from frontends.names import Domains, spellings
from frontends.password.results import RightPassword
from frontends.radius import ms_chap
from frontends.radius.answers import Answer, Challenged, Rejected, accept, groups_of, pass_on
from frontends.radius.attempt import Attempt
from frontends.radius.cluster import Cluster, Standing, await_until
from frontends.radius.configuration import RadiusClient
from frontends.radius.errors import Discarded
from frontends.radius.fail_open import fails_open, status_s
from frontends.radius.first_factor import Authenticated, FirstFactor, Refused, UpstreamChallenge, UserLookup
from frontends.radius.large_state import LargeStateSealer
from frontends.radius.options import ClientOptions, Options, PasswordCheck
from frontends.radius.packets import VALUE_BYTES_MAX, Request, Type, attribute_bytes, attributes_of
from frontends.radius.second_factor import RINGING, SecondFactor
from frontends.radius.shared_answers import SharedAnswers
from frontends.radius.state import Progress, StateSealer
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
from frontends.sign_in_steps import Accept, Assess, Choose, Obstacle, Stage, Tell, next_step
from watchword import errors
from watchword.access import Requirement
from watchword.methods import ALL, PASSKEY

# The logged reason for accepting a user with the password alone, by enrollment status.
EXEMPT = {Standing.UNKNOWN: "unknown_user", Standing.NEVER_HAD_A_TOKEN: "no_token_yet"}
OBSTACLES = {Obstacle.DENY: "denied_by_rule", Obstacle.LOCKED: "locked"}  # the logged reasons

T = TypeVar("T")


class SignIn:
    """Decides on the requests of all clients. `lookup` is a directory that knows each user's name in the cluster."""

    def __init__(
        self,
        cluster: Cluster,
        state_key: bytes,
        options: Options,
        first_factors: Mapping[str, FirstFactor],
        lookup: UserLookup | None = None,
        log: FilteringBoundLogger | None = None,
    ) -> None:
        self._cluster = cluster
        self._states = LargeStateSealer(cluster, StateSealer(state_key, options.challenge_s), options.challenge_s)
        self._second_factor = SecondFactor(cluster, self._states, options.prompts, state_key, log)
        self._shared_answers = SharedAnswers(cluster, state_key)
        self.domains = Domains(options.domains, options.domain_aliases)
        self._first_factors = first_factors
        self._lookup = lookup
        self._prompts = options.prompts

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

    async def _answer(self, attempt: Attempt, state: bytes | None, hidden: ms_chap.Response | None) -> Answer:
        try:
            if hidden is not None:
                return await self._second_factor.verify_hidden(await self._named(attempt), hidden)
            if state is None:
                return await self._held(attempt, await self._begin(attempt))
            progress = await self._await(attempt, self._states.open(state, attempt.client.options.name, attempt.name))
            if progress is None:
                return Rejected("state_refused")
            attempt = replace(attempt, user=progress.user or attempt.user)
            return await self._held(attempt, await self._go_on(attempt, progress))
        except (AmbiguousDomain, AmbiguousName) as error:
            return Rejected("ambiguous_domain" if isinstance(error, AmbiguousDomain) else "not_in_directory")
        except errors.InvalidArgument as error:
            written = written_address(attempt.request, attempt.client.address_attribute)
            if error.field == "request_id" and attempt.address != written:  # a server of release 0.3.0 was first
                return await self._answer(replace(attempt, address=written), state, hidden)
            return Rejected("not_to_be_asked")  # a name or passcode is empty, too long, or has control characters

    def attempt_of(self, request: Request, client: RadiusClient, request_id: str, typed: bytes) -> Attempt:
        options = client.options
        name = name_of(request.value(Type.USER_NAME) or b"", options.encoding)
        address = user_address(request, client.address_attribute)
        # The cluster answers a retransmission only if it has the same address, also from a server of another release.
        matches_calls = options.phones == "hold" or options.remember_call_s
        return Attempt(
            request=request,
            client=client,
            name=name,
            user=self.domains.full_name(name),
            typed=Typed(typed, options.encoding),
            application=options.application or options.name,
            address=address if matches_calls else written_address(request, client.address_attribute),
            user_address=address,
            request_id=request_id,
            deadline=asyncio.get_running_loop().time() + options.timeout_s - status_s(options),
        )

    def spellings_of(self, *names: str) -> list[str]:
        """All names that the cluster may have for the account with these names."""
        return sorted({spelling for each in names if each for spelling in spellings(each, self.domains.table)})

    @property
    def held(self) -> int:
        """The number of packets that wait for a phone."""
        return self._second_factor.held

    async def _held(self, attempt: Attempt, answer: Answer) -> Answer:
        """In hold mode, wait for the end of the challenge instead of prompting the user to confirm it."""
        if attempt.client.options.phones != "hold" or not isinstance(answer, Challenged) or answer.because != RINGING:
            return answer
        opened = self._states.open(answer.state, attempt.client.options.name, attempt.name)
        progress = await self._await(attempt, opened)
        assert progress is not None, "a server with the same key has just sealed it"
        return await self._second_factor.hold(attempt, progress)

    async def serves(self) -> bool:
        """Whether the cluster can decide on sign-ins now."""
        return await self._cluster.serves()

    async def _begin(self, attempt: Attempt) -> Answer:
        options, typed = attempt.client.options, attempt.typed
        if options.password == "passcode":  # noqa: S105  # the option's value
            if (fields := static_challenge(typed.raw)) is not None:  # the first answer is the PIN
                attempt = replace(attempt, typed=replace(typed, raw=fields.password + (fields.code or b"")))
            attempt = await self._named(attempt)
            return await self._second_factor.begin(attempt, self._first_progress(attempt))
        fields = _fields_of(typed.raw, options)
        code = None if fields.code is None else replace(typed, raw=fields.code)
        attempt = replace(attempt, typed=replace(typed, raw=fields.password), code=code, method=fields.method)
        if options.password == "ignored":  # noqa: S105  # the option's value
            account, name = await self._identified(attempt, Authenticated())
            return await self._ask_for_code(replace(attempt, user=name or attempt.user), account)
        return await self._check_once(attempt)

    async def _named(self, attempt: Attempt) -> Attempt:
        """Return the attempt with the user's name in the cluster, if a directory knows it."""
        found = await self.looked_up(attempt, attempt.name)
        user = found.name or attempt.user
        if found.directory_id:
            origin = attempt.origin("resolve", password_checked=False)
            call = self._cluster.assess(user, other_names=(), directory_id=found.directory_id, **origin)
            user = (await self._await(attempt, call)).user_id or user
        return replace(attempt, user=user)

    async def looked_up(self, attempt: Attempt, name: str) -> RightPassword:
        """The directory's account for a user whose password Watchword has not checked there; empty if it has none.

        Raises AmbiguousDomain if the name has an ambiguous domain, unless the directory knows it with that domain.
        """

        async def find(user: str) -> RightPassword:
            return await self._await(attempt, self._lookup.look_up(user, name)) if self._lookup else RightPassword()

        if self.domains.is_ambiguous(name) and not (await find(name)).name:
            raise AmbiguousDomain
        return await find(self.domains.full_name(name))

    async def _identified(self, attempt: Attempt, account: Authenticated) -> tuple[Authenticated, str]:
        """Return the account with the directory's details, and its name; that is empty if only the typed one is known.

        If users are looked up, the directory's name is used unchanged, because the directory connector imports the same
        name. Any other name is treated like a typed one.
        """
        name = self.domains.full_name(account.name) if account.name else ""
        if attempt.client.options.password == "ldap":  # noqa: S105  # the option's value
            return account, name if self._lookup is None else account.name
        found = await self.looked_up(attempt, account.name or attempt.name)
        others = (*account.others, *found.others)
        return replace(account, others=others, directory_id=found.directory_id), found.name or name

    def _first_progress(self, attempt: Attempt, attributes: bytes = b"") -> Progress:
        """The progress before the second factor. It stores the name in the cluster only if the typed name differs."""
        is_typed = attempt.user == self.domains.full_name(attempt.name)
        return Progress(Stage.CODE, attributes, user="" if is_typed else attempt.user)

    async def _check_once(self, attempt: Attempt, challenge: UpstreamChallenge | None = None) -> Answer:
        """Check the password, unless another server has already done so for the same packet."""
        options = attempt.client.options
        # With on_unavailable = "accept", time must be left for the password check if the cluster does not answer.
        alone_after_s = options.timeout_s / 4 if options.on_unavailable == "accept" else None
        check = partial(self._check, attempt, challenge)
        return await self._shared_answers.answer(
            attempt.request_id, check, attempt.deadline, alone_after_s=alone_after_s
        )

    async def _check(self, attempt: Attempt, challenge: UpstreamChallenge | None) -> Answer:
        first_factor = self._first_factors[attempt.client.options.password]
        check = first_factor.check(attempt.user, attempt.typed, attempt.request, challenge)
        match await self._await(attempt, check):
            case Refused() as refused:
                return Rejected(refused.because, refused.attributes)
            case Authenticated() as account:
                return await self._ask_for_code(attempt, *await self._identified(attempt, account))
            case UpstreamChallenge() as further:
                return await self._pass_on(attempt, further)

    async def _pass_on(self, attempt: Attempt, challenge: UpstreamChallenge) -> Answer:
        """Relay an upstream server's challenge to the user. Its State is stored in this server's State."""
        upstream_state = attribute_bytes(each for each in challenge.attributes if each[0] == Type.STATE)
        progress = Progress(Stage.UPSTREAM, upstream_state, server=challenge.server)
        return pass_on(challenge.attributes, await self._second_factor.state(attempt, progress))

    async def _ask_for_code(self, attempt: Attempt, account: Authenticated, name: str = "") -> Answer:
        """Ask for the second factor after a correct password, unless its code was in the same field.

        `name`: see `_identified`.
        """
        options = attempt.client.options
        # If the password check took nearly all the time, a timeout now does not mean that the cluster is unavailable.
        has_time = attempt.deadline - asyncio.get_running_loop().time() >= options.timeout_s / 4
        attempt = replace(attempt, user=name or attempt.user)
        progress = self._first_progress(attempt, attribute_bytes(account.attributes))
        accepted = accept(attempt, progress, "")
        if isinstance(accepted, Rejected):
            return accepted  # reject now, before the user wastes a code
        because = await self._exemption(attempt, account, name)
        required = await self._required(attempt, account, exempt=bool(because))
        if required is not None and required.user_id:  # the user's rename is not synchronized yet
            attempt = replace(attempt, user=required.user_id)
            progress = self._first_progress(attempt, progress.attributes)
            because = because and await self._exemption(attempt, account, required.user_id)
        if because and required is not None and not required.rule and not required.ambiguous:
            return replace(accepted, because=because)
        match next_step(Assess(ALL - {PASSKEY}), required or Requirement()):
            case Accept(result):
                return accept(
                    attempt, replace_fields(progress, group=groups_of(result)), result.token_id.replace("-", "_")
                )
            case Tell() as told:
                message = self._prompts.for_obstacle(told).encode()[:VALUE_BYTES_MAX]
                return Rejected(OBSTACLES.get(told.obstacle, "no_factor"), ((int(Type.REPLY_MESSAGE), message),))
            case Choose() as chosen:
                progress = replace_fields(progress, without_codes=chosen.is_without_codes)
        if attempt.code is not None:
            typed = replace(attempt, typed=attempt.code)
            return await self._second_factor.verify(typed, progress, has_time=has_time)
        # Exemptions are looked up by user name. Without an assessment, the name may belong to another account.
        may_exempt = not (account.directory_id if required is None else required.disputed)
        try:
            return await self._second_factor.ask(
                replace(attempt, others=required.others if required else None), progress, may_exempt=may_exempt
            )
        except NoDecision as why:
            if not (has_time and await fails_open(self._cluster, options, why)):
                raise
            return replace(accepted, because="unavailable")

    async def _required(self, attempt: Attempt, account: Authenticated, *, exempt: bool) -> Requirement | None:
        """Ask what the access rules require after a correct password. `exempt`: this client's options exempt the user.

        It returns None if the cluster does not answer in time. A second factor may still work, and the cluster enforces
        the rules then, too.
        """
        call = self._cluster.assess(
            attempt.user,
            other_names=self.spellings_of(account.name, attempt.name, *account.others),
            directory_id=account.directory_id,
            without_passkeys=True,
            only_by_rule=exempt or attempt.is_in_exempt_network,
            **attempt.origin("assess 2", password_checked=True),
        )
        try:
            return await await_until((asyncio.get_running_loop().time() + attempt.deadline) / 2, call)
        except NoDecision:
            if exempt and attempt.client.options.on_unavailable != "accept":
                raise
            return None

    async def _go_on(self, attempt: Attempt, progress: Progress) -> Answer:
        if progress.stage is not Stage.UPSTREAM:
            return await self._second_factor.go_on(attempt, progress)
        if attempt.client.options.password not in {"radius", "relay"}:
            return Rejected("state_refused")  # the configuration has changed since the challenge
        return await self._check_once(
            attempt, UpstreamChallenge(progress.server, tuple(attributes_of(progress.attributes)))
        )

    async def _exemption(self, attempt: Attempt, account: Authenticated, name: str) -> str:
        """Return the reason why the user needs no code, or an empty string if one is needed.

        `name` comes from the directory or upstream server, and may be empty. The typed name never grants an exemption:
        directories accept many spellings of a name (case, accents), and the cluster knows only one, so another spelling
        would avoid the second factor. For the same reason, a code is needed if any other name of this sign-in belongs
        to a user who needs one.
        """
        options = attempt.client.options
        if not name or (options.require_user_match and options.require_token):
            return ""
        needed = {Standing.UNKNOWN: options.require_user_match, Standing.NEVER_HAD_A_TOKEN: options.require_token}
        names = set(self.spellings_of(name, account.name, attempt.name, *account.others))
        try:
            standing = await self._await(attempt, self._cluster.standing(name))
            if needed.get(standing, True):
                return ""
            for other in sorted(names - {name}):
                found = await self._await(attempt, self._cluster.standing(other))
                if found is not Standing.UNKNOWN and needed.get(found, True):
                    return ""
        except NoDecision:
            if options.on_unavailable != "accept":
                raise
            return ""  # the next call to the cluster fails too, and `on_unavailable` applies there
        return EXEMPT[standing]

    async def _await(self, attempt: Attempt, answer: Awaitable[T]) -> T:
        return await await_until(attempt.deadline, answer)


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
