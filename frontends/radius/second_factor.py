"""Takes the steps of `frontends.sign_in_steps` over RADIUS. The State attribute holds the progress between requests.

Calls, text messages and approval requests work in two modes, for two kinds of gateways:

- *Ask*: the user chooses a method at a prompt, and answers another prompt after confirming on the phone. Each packet is
  answered within two seconds, so the gateway never waits for a phone.
- *Hold*: for gateways that can't show prompts. The packet is answered when the call or approval request has ended.

The cluster joins challenges that have the same *session*. In ask mode, the session is derived from the State that the
packet answers, or from the packet itself, and only one packet is accepted for each challenge. In hold mode, it is
derived from the gateway, name, password and the user's IP address, so a gateway that fails over with a new packet waits
for the same call. Without an IP address, each packet is its own session, because the new packet could come from another
user. The cluster then ends the first call, and no phone rings for the second packet.
"""

import asyncio
import hmac
from contextlib import suppress
from functools import partial
from hashlib import blake2b, sha256

from msgspec.structs import replace
from structlog.typing import FilteringBoundLogger

from frontends import sign_in_steps as steps
from frontends.errors import NoDecision
from frontends.pins import CODE_DIGITS, may_be_passcode, without_separators
from frontends.radius import ms_chap
from frontends.radius.answers import Accepted, Answer, Challenged, Rejected, accept, ask, groups_of
from frontends.radius.attempt import Attempt, derived_id
from frontends.radius.cluster import Cluster, await_until
from frontends.radius.errors import CallEnded, StateTooLarge
from frontends.radius.fail_open import fails_open
from frontends.radius.large_state import LargeStateSealer
from frontends.radius.options import Prompts
from frontends.radius.packets import Type
from frontends.radius.real_addresses import is_real_address
from frontends.radius.state import Progress
from frontends.radius.typed import DUO_WORDS
from frontends.sign_in_steps import Stage, next_step
from watchword import errors
from watchword.challenge import Challenge
from watchword.challenge_calls import SESSION_BYTES
from watchword.methods import APP, CALL, OATH_TOKEN, TEXT

CHOICES_MAX = 5  # challenges in one sign-in; some gateways answer every prompt with the same word
WAIT_S = 1.3  # for the end of a call, before the next prompt
LOOK_S = 1.0  # for the list of the user's methods; without it, the prompt asks only for a code
LAST_LOOK_S = 1.0  # the client library may poll once more after its timeout
HELD_MAX = 2_000
RINGING = "ringing"  # `Challenged.because`
# The app needs number matching or a PIN, or its requests are paused for an hour. The cluster's events say which.
APP_REFUSED = Rejected("app_not_possible")


class SecondFactor:
    """Prompts the user and sends requests to the cluster. Sessions are derived with `key`."""

    def __init__(
        self, cluster: Cluster, states: LargeStateSealer, prompts: Prompts, key: bytes, log: FilteringBoundLogger | None
    ) -> None:
        self._cluster = cluster
        self._states = states
        self._prompts = prompts
        self._key = key
        self._log = log
        self.held = 0

    async def ask(self, attempt: Attempt, progress: Progress, *, may_exempt: bool) -> Answer:
        """Start after a correct password. In hold mode, the caller continues with `hold`."""
        if may_exempt and (exempted := await self._exempted(attempt, progress)) is not None:
            return exempted
        if attempt.method:
            return await self._begin_chosen(attempt, progress)
        if attempt.client.options.phones != "hold":
            return await self._ask_for_code(attempt, progress)
        possible = [each for each in await self._possible(attempt, attempt.deadline) if each != TEXT]
        answer = await self._take(attempt, progress, steps.Begin(possible[0] if possible else CALL))
        if answer == APP_REFUSED and CALL in possible:
            return await self._take(attempt, progress, steps.Begin(CALL))
        return answer

    async def _begin_chosen(self, attempt: Attempt, progress: Progress) -> Answer:
        """Start the method that the user has added to the password, and never another one.

        In hold mode, the code of a text message comes with the password of the next sign-in.
        """
        options = attempt.client.options
        holds, takes_code = options.phones == "hold", options.code_in_password != "none"  # noqa: S105
        is_offered = options.phones == "ask" or (holds and (attempt.method != TEXT or takes_code))
        if is_offered and (holds or attempt.method in await self._possible(attempt, attempt.deadline)):
            return await self._take(attempt, progress, steps.Begin(attempt.method))
        if holds:
            return Rejected("method_not_possible")
        return await self._ask_for_code(attempt, progress, self._prompts.not_reached)

    async def begin(self, attempt: Attempt, progress: Progress) -> Answer:
        """Start with a password field that holds a passcode, a PIN alone, or a PIN and a method such as `phone`.

        The cluster checks the PIN before it starts a challenge.
        """
        if attempt.client.options.phones != "none":
            typed = attempt.typed.passcode
            step = self._chosen(attempt) or steps.Begin("", "" if may_be_passcode(typed) else typed)
            step = replace(step, pin=without_separators(step.pin))
            challenge = None
            if step.pin.isdigit():
                with suppress(errors.FailedPrecondition, errors.Unexpected):  # an older node
                    challenge = await self._begin(attempt, step, self._session(attempt), attempt.deadline)
            if challenge is not None and (step.method or challenge.method != OATH_TOKEN):
                return await self._after_challenge(attempt, progress, step, challenge)
        return await self.verify(attempt, progress)

    async def go_on(self, attempt: Attempt, progress: Progress) -> Answer:
        """Continue with the user's answer to a prompt."""
        stage, passcode, chosen = progress.stage, attempt.typed.passcode, self._chosen(attempt)
        if stage is Stage.NEXT_CODE:
            passcode = _without_pin(without_separators(passcode), progress.new_pin)
        method = progress.method or (TEXT if stage is Stage.PIN else CALL)  # States of older releases have none
        asked = steps.Ask(stage, None, progress.passcode, progress.new_pin, method)
        word = chosen.method if chosen is not None and not chosen.pin else ""
        step = next_step(asked, steps.Entered(attempt.typed.digits, passcode, word, attempt.client.options.change_pin))
        if isinstance(step, steps.Begin) and stage is not Stage.PIN:
            await self._cancel(attempt, progress)
            if progress.choices >= CHOICES_MAX:
                return Rejected("too_many_choices")
            progress = replace(progress, choices=progress.choices + 1)
        answer = await self._take(attempt, progress, step)
        if isinstance(step, steps.Verify) and isinstance(answer, Rejected):
            await self._cancel(attempt, progress)
        return answer

    async def _take(
        self, attempt: Attempt, progress: Progress, step: steps.Step, because: str = "decided", why: str = ""
    ) -> Answer:
        """Take a step and those that follow it, until there is an answer to the packet. `why`: see `Rejected`."""
        match step:
            case steps.Verify():
                return await self.verify(attempt, progress)
            case steps.Begin():
                state = attempt.request.value(Type.STATE)
                session = (
                    self._session(attempt) if state is None else blake2b(state, digest_size=SESSION_BYTES).digest()
                )
                challenge = await self._begin(attempt, step, session, attempt.deadline)
                return await self._after_challenge(attempt, progress, step, challenge)
            case steps.Poll():
                challenge = await self._poll(attempt, progress, WAIT_S)
                return await self._after_challenge(attempt, progress, step, challenge)
            case steps.ChangePin():
                return await self._change_pin(attempt, progress, step)
            case steps.Ask(problem=steps.Problem.UNANSWERED):
                return await self._ask_for_code(attempt, progress, self._prompts.not_reached)
            case steps.Ask(Stage.PIN):
                asked = replace(progress, stage=Stage.PIN, method=step.method)
                return await self._prompt(attempt, asked, self._prompts.pin.strip())
            case steps.Ask():
                asked = replace(progress, stage=step.stage, passcode=step.passcode, new_pin=step.new_pin)
                return await self._prompt(attempt, asked, self._prompts.for_pin_change(step))
        return accept(attempt, progress, because) if isinstance(step, steps.Accept) else Rejected("decided", why=why)

    async def verify(self, attempt: Attempt, progress: Progress, *, has_time: bool = True) -> Answer:
        """Have the cluster verify the passcode.

        Without `has_time`, the password check was slow, so a timeout does not mean that the cluster is unavailable.
        """
        step = steps.Verify(attempt.typed.passcode, attempt.client.options.change_pin)
        call = self._cluster.verify(attempt.user, step.passcode, **attempt.factor_origin())
        try:
            verification = await await_until(attempt.deadline, call)
        except NoDecision as why:
            if not (has_time and await fails_open(self._cluster, attempt.client.options, why)):
                raise
            return accept(attempt, progress, "unavailable")
        progress = replace(progress, group=groups_of(verification))
        try:
            return await self._take(attempt, progress, next_step(step, verification), why="passcode_refused")
        except StateTooLarge:  # the passcode was accepted, so only the PIN change is skipped
            return await self._take(attempt, progress, next_step(steps.Verify(step.passcode, False), verification))

    async def verify_hidden(self, attempt: Attempt, response: ms_chap.Response) -> Answer:
        """Have the cluster verify a code that arrives as an MS-CHAPv2 response."""
        call = self._cluster.verify_ms_chap(
            attempt.user, response.challenge, response.nt_response, **attempt.factor_origin()
        )
        try:
            verified = await await_until(attempt.deadline, call)
        except errors.FailedPrecondition as error:
            if error.reason != "PIN_REQUIRED":
                raise
            return Rejected("pin_needs_pap", ms_chap.rejection(response))
        if not verified.verification.accepted:
            return Rejected("decided", ms_chap.rejection(response), "passcode_refused")
        progress = Progress(Stage.CODE, group=groups_of(verified.verification))
        return accept(attempt, progress, "decided", ms_chap.acceptance(response, verified))

    async def hold(self, attempt: Attempt, progress: Progress) -> Accepted | Rejected:
        """Wait for the end of the challenge. Raises NoDecision if it is still open at the packet's deadline."""
        if self.held >= HELD_MAX:
            raise NoDecision("too many packets wait for phones")
        self.held += 1
        try:
            left_s = attempt.deadline - asyncio.get_running_loop().time() - LAST_LOOK_S
            challenge = await self._poll(attempt, progress, left_s)
        finally:
            self.held -= 1
        if challenge.is_open:
            raise NoDecision("the app still asks" if progress.method == APP else "the phone still rings")
        if not challenge.accepted:
            return Rejected("decided", why="phone_not_confirmed")
        return accept(attempt, replace(progress, group=groups_of(challenge)), "decided")

    async def state(self, attempt: Attempt, progress: Progress) -> bytes:
        """Seal the progress into the value of the State attribute."""
        sealing = self._states.seal(progress, attempt.client.options.name, attempt.name, progress.user or attempt.user)
        return await await_until(attempt.deadline, sealing)

    async def _exempted(self, attempt: Attempt, progress: Progress) -> Answer | None:
        """Accept the user if the cluster confirms that no second factor is needed now. Otherwise return None."""
        options, in_network = attempt.client.options, attempt.is_in_exempt_network
        holds = options.phones == "hold"  # the user can't enter a code, but a bypass may not need one
        remembered_s = options.remember_call_s if is_real_address(attempt.address) else 0
        if not (in_network or remembered_s or holds):
            return None
        origin = attempt.factor_origin("exempt")
        exempt = partial(self._cluster.exempt, attempt.user, remembered_s=remembered_s, bypass=holds, **origin)
        try:
            found = await await_until(attempt.deadline, exempt(network=in_network))
        except errors.NotAllowed as error:
            if not in_network:
                raise
            if self._log is not None:
                self._log.warning("exemption_refused", client=options.name, advice=error.advice)
            found = await await_until(attempt.deadline, exempt(network=False))
        if not found.accepted:
            return None
        return accept(attempt, replace(progress, group=groups_of(found)), found.token_id.replace("-", "_"))

    def _chosen(self, attempt: Attempt) -> steps.Begin | None:
        """Parse a method that the user typed, such as `phone`, and the PIN before it. None for any other input."""
        if attempt.client.options.phones == "none":
            return None
        words = attempt.typed.digits.strip(" .,;:!\"'").casefold()
        further = DUO_WORDS if attempt.client.options.method_in_password else {}
        for word, method in (*self._prompts.words.items(), *further.items()):
            if words.endswith(word):
                return steps.Begin(method, words.removesuffix(word).strip(" ,;"))
        return None

    async def _ask_for_code(self, attempt: Attempt, progress: Progress, before: str = "") -> Challenged:
        """Prompt for a code, and offer the other methods that the user has now."""
        methods: tuple[str, ...] = ()
        if attempt.client.options.phones == "ask":
            until = min(attempt.deadline, asyncio.get_running_loop().time() + LOOK_S)
            with suppress(NoDecision, errors.WatchwordError):  # an older or slow node; a code may still work
                methods = await self._possible(attempt, until)
        offer = self._prompts.for_choice if progress.without_codes and methods else self._prompts.for_code
        prompt = f"{before} {offer(methods)}".strip()
        return await self._prompt(attempt, replace(progress, stage=Stage.CODE, challenge=b""), prompt)

    async def _possible(self, attempt: Attempt, until: float) -> tuple[str, ...]:
        """List the user's methods other than codes, the preferred one first. This starts and writes nothing."""
        if attempt.others is not None:
            return attempt.others
        return (await self._begin(attempt, steps.Begin(OATH_TOKEN), bytes(SESSION_BYTES), until)).others

    async def _begin(self, attempt: Attempt, step: steps.Begin, session: bytes, until: float) -> Challenge:
        # The same packet may start a call after the app was refused, so the two need different request ids.
        origin = attempt.factor_origin(APP if step.method == APP else "")
        asks = attempt.client.options.phones == "ask"
        call = self._cluster.begin(attempt.user, session, method=step.method, shows_number=asks, pin=step.pin, **origin)
        return await await_until(until, call)

    async def _poll(self, attempt: Attempt, progress: Progress, seconds: float) -> Challenge:
        return await await_until(attempt.deadline, self._cluster.await_(progress.challenge.hex(), timeout_s=seconds))

    async def _cancel(self, attempt: Attempt, progress: Progress) -> None:
        """Cancel the open challenge, so that the user's next one is not mistaken for a competing sign-in."""
        if progress.challenge:
            await await_until(attempt.deadline, self._cluster.cancel(progress.challenge.hex()))

    async def _after_challenge(
        self, attempt: Attempt, progress: Progress, taken: steps.Begin | steps.Poll, challenge: Challenge
    ) -> Answer:
        holds, step = attempt.client.options.phones == "hold", next_step(taken, challenge)
        why = "phone_not_possible" if isinstance(taken, steps.Begin) else "phone_not_confirmed"
        if isinstance(step, steps.Accept):
            if not holds and not await self._claim(attempt, challenge):
                return Rejected("call_already_used")
            progress = replace(progress, group=groups_of(challenge))
        elif holds and challenge.decision != "PENDING":
            if challenge.advice == "BEGIN_AGAIN":
                raise CallEnded("another sign-in of this user has just called the phone")
            is_refused = challenge.method == APP and challenge.advice in {"OTHER_METHOD", "ASK_PIN"}
            return APP_REFUSED if is_refused else Rejected("decided", why="text_sent" if challenge.is_open else why)
        elif isinstance(step, steps.Ask) and step.challenge is not None:
            progress = replace(progress, stage=step.stage, challenge=b"")
            if step.stage is Stage.RINGING:
                progress = replace(progress, challenge=bytes.fromhex(challenge.challenge_id), method=step.method)
            return await self._prompt(
                attempt, progress, self._prompts.for_challenge(challenge, again=taken == steps.Poll())
            )
        return await self._take(attempt, progress, step, why=why)

    async def _claim(self, attempt: Attempt, challenge: Challenge) -> bool:
        """Reserve an accepted challenge for this packet. Returns False if another packet has it, at any server.

        The cluster refuses a request id that is repeated with other contents. It remembers the id for as long as it
        reports the acceptance.
        """
        claim = self._cluster.put_continuation(
            attempt.user, attempt.request_id.encode(), seconds=1, request_id=derived_id("claim", challenge.challenge_id)
        )
        try:
            await await_until(attempt.deadline, claim)
        except errors.InvalidArgument as error:
            if error.field != "request_id":
                raise
            return False
        return True

    async def _change_pin(self, attempt: Attempt, progress: Progress, step: steps.ChangePin) -> Answer:
        call = self._cluster.change_pin(attempt.user, step.old_pin, step.code, step.new_pin, **attempt.factor_origin())
        try:
            result = await await_until(attempt.deadline, steps.pin_change_result(call))
        except errors.FailedPrecondition:
            return Rejected("pins_not_in_use")
        return await self._take(attempt, progress, next_step(step, result), "pin_changed", "pin_change_refused")

    def _session(self, attempt: Attempt) -> bytes:
        """Derive the session of a packet that does not answer a prompt."""
        whose = (attempt.address if _joins_by_address(attempt) else attempt.request_id).encode()
        parts = (attempt.client.options.name.encode(), attempt.name.encode(), attempt.typed.raw, whose)
        text = b"watchword radius session 1" + b"".join(len(part).to_bytes(4, "big") + part for part in parts)
        return hmac.digest(self._key, text, sha256)[:SESSION_BYTES]

    async def _prompt(self, attempt: Attempt, progress: Progress, prompt: str) -> Challenged:
        is_secret = progress.stage is not Stage.NEXT_CODE  # every other answer may contain a PIN
        return ask(prompt, await self.state(attempt, progress), progress.stage.name.lower(), is_secret=is_secret)


def _joins_by_address(attempt: Attempt) -> bool:
    """Whether a new packet with the same name, password and IP address belongs to the same sign-in."""
    return attempt.client.options.phones == "hold" and is_real_address(attempt.address)


def _without_pin(code: str, pin: str) -> str:
    """Remove the new PIN from the start of a code. Users are used to typing their PIN before each code."""
    has_pin = len(code) > max(CODE_DIGITS) and hmac.compare_digest(code[: len(pin)].encode(), pin.encode())
    return code[len(pin) :] if has_pin else code
