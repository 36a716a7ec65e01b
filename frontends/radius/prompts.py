"""Translates between a dialog and RADIUS packets. The State attribute holds the progress between requests.

Calls, text messages and approval requests work in two modes, for two kinds of gateways:

- *Ask*: the user chooses a method at a prompt, and answers another prompt after confirming on the phone. Each packet is
  answered within two seconds, so the gateway never waits for a phone. Only one packet is accepted for each challenge.
- *Hold*: for gateways that can't show prompts. The packet is answered when the call or approval request has ended.
"""

import asyncio
import hmac
from contextlib import suppress
from hashlib import sha256
from typing import assert_never

from msgspec.structs import replace

from frontends.errors import CallEnded, NoDecision
from frontends.pins import CODE_DIGITS, without_separators
from frontends.radius.answers import Answer, Challenged, Rejected, accept, ask, groups_of
from frontends.radius.attempt import RadiusAttempt, derived_id
from frontends.radius.errors import StateTooLarge
from frontends.radius.large_state_sealer import LargeStateSealer
from frontends.radius.options import Prompts
from frontends.radius.packets import VALUE_BYTES_MAX, Type
from frontends.radius.state import Expired, Progress
from frontends.radius.typed import DUO_WORDS
from frontends.sign_in import password_changes, steps
from frontends.sign_in.cluster import Storage, await_until, claim
from frontends.sign_in.dialog import NOT_POSSIBLE, PhoneOffer, SignInDialog
from frontends.sign_in.finishing import ENDED
from frontends.sign_in.gateways import GatewayDialog
from frontends.sign_in.sign_in import StepOutcome
from frontends.sign_in.steps import Obstacle, Stage
from watchword import errors
from watchword.challenge import Challenge
from watchword.methods import APP
from watchword.password_change import PasswordChange
from watchword.verification import Verification

CHOICES_MAX = 5  # challenges, or new passwords, in one sign-in; some gateways give every prompt the same answer
WAIT_S = 1.3  # for the end of a call, before the next prompt
LOOK_S = 1.0  # for the list of the user's methods; without it, the prompt asks only for a code
LAST_LOOK_S = 1.5  # the client library's last call may end 0.8 s and a round trip after its timeout
OBSTACLES = {Obstacle.DENY: "denied_by_rule", Obstacle.LOCKED: "locked"}  # the logged reasons


class Prompter:
    """Reads the user's answers, and renders outcomes. `held` counts the packets that wait for a phone."""

    def __init__(self, storage: Storage, states: LargeStateSealer, prompts: Prompts) -> None:
        self._storage = storage
        self._states = states
        self._prompts = prompts
        self.held = 0

    def parse_chosen_method(self, attempt: RadiusAttempt) -> steps.BeginByPhone | None:
        """Parse a method that the user typed, such as `phone`, and the PIN before it. None for any other input."""
        if attempt.client.options.phones == "none":
            return None
        words = attempt.typed.digits.strip(" .,;:!\"'").casefold()
        further = DUO_WORDS if attempt.client.options.method_in_password else {}
        for word, method in (*self._prompts.words.items(), *further.items()):
            if words.endswith(word):
                return steps.BeginByPhone(method, words.removesuffix(word).strip(" ,;"))
        return None

    async def go_on(self, attempt: RadiusAttempt, dialog: SignInDialog, progress: Progress) -> Answer:
        """Continue with the user's answer to a prompt."""
        stage = progress.stage
        passcode = attempt.typed.passcode
        chosen = self.parse_chosen_method(attempt)
        if stage is Stage.NEXT_CODE:
            passcode = _without_pin(without_separators(passcode), progress.new_pin)
        method = progress.method
        asked = steps.Ask(stage, None, progress.passcode, progress.new_pin, method)
        word = chosen.method if chosen is not None and not chosen.pin else ""
        step = steps.after_answer(asked, steps.UserAnswer(attempt.typed.digits, passcode, word, dialog.change_pin))
        challenge_id = "" if stage is Stage.PIN else progress.challenge.hex()
        if isinstance(step, steps.BeginByPhone) and stage is not Stage.PIN:
            if progress.choices >= CHOICES_MAX:
                await dialog.sign_in.cancel(challenge_id)
                return Rejected(dialog.sign_in.refuse("too_many_choices").because)
            progress = replace(progress, choices=progress.choices + 1)
        outcome = await dialog.go_on(step, challenge_id, WAIT_S)
        answer = await self.render(attempt, dialog, progress, outcome, again=isinstance(step, steps.Poll))
        if isinstance(step, steps.VerifyFactor) and isinstance(answer, Rejected):
            await dialog.sign_in.cancel(challenge_id)
        return answer

    async def change_password(self, attempt: RadiusAttempt, dialog: GatewayDialog, progress: Progress) -> Answer:
        """Continue with a new password, or with its confirmation."""
        expired = progress.expired
        typed = attempt.typed.text
        prompts = self._prompts
        assert expired is not None, "only such a sign-in reaches this stage"
        digest = sha256(typed.encode()).digest()
        again = replace(expired, new=b"", rounds=expired.rounds + 1)
        if not typed or typed.isdigit():  # a client that hides the prompt must not turn a code into the password
            return await self._ask_password(attempt, progress, again, prompts.change_refused)
        if not expired.new:
            return await self._ask_password(attempt, progress, replace(expired, new=digest), prompts.change_again)
        if not hmac.compare_digest(digest, expired.new):
            return await self._ask_password(attempt, progress, again, prompts.change_differs)
        entered = password_changes.NewPassword(expired.password, typed, attempt.id_for("change"))
        outcome = await password_changes.change(dialog.sign_in, dialog.directory, expired.proof, entered)
        if outcome is PasswordChange.ACCEPTED:
            return self._admit(attempt, dialog, progress, "password_changed")
        if outcome is PasswordChange.AGAINST_POLICY:
            return await self._ask_password(attempt, progress, again, prompts.change_refused)
        is_unchanged = outcome in {PasswordChange.NO_TRIES_LEFT, PasswordChange.REFUSED, PasswordChange.NOT_SENT}
        return _reject_with_message(
            f"password_change_{outcome.name.lower()}",
            prompts.change_failed if is_unchanged else prompts.change_unconfirmed,
        )

    def to_portal(self, because: str) -> Rejected:
        """Reject a user whose expired password can't be changed at this gateway."""
        return _reject_with_message(because, self._prompts.expired)

    async def render(
        self,
        attempt: RadiusAttempt,
        dialog: SignInDialog,
        progress: Progress,
        outcome: StepOutcome,
        *,
        again: bool = False,
    ) -> Answer:
        """The answer to the packet. `again`: the user has been prompted for this challenge before."""
        if isinstance(outcome.answer, Challenge) and dialog.phones is PhoneOffer.HOLD:
            outcome = _without_prompt(outcome)
        if outcome.answer is not None and outcome.answer.accepted and progress.stage is not Stage.NEXT_CODE:
            progress = replace(progress, group=groups_of(outcome.answer))
        match step := outcome.step:
            case steps.Accept():
                return await self._accept(attempt, dialog, progress, outcome)
            case steps.Reject():
                return Rejected(outcome.because) if outcome.answer is None else Rejected("decided", why=outcome.because)
            case steps.Tell():
                return _reject_with_message(
                    OBSTACLES.get(step.obstacle, "no_factor"), self._prompts.message_for_obstacle(step)
                )
            case steps.Ask():
                try:
                    return await self._ask(attempt, dialog, progress, step, again=again)
                except StateTooLarge:
                    if outcome.answer is None or not outcome.answer.accepted or progress.expired:
                        raise
                    return accept(attempt, progress, "decided")  # only the PIN change is skipped
            case _:
                assert_never(step)

    async def state(self, attempt: RadiusAttempt, progress: Progress) -> bytes:
        """Seal the progress into the value of the State attribute."""
        sealing = self._states.seal(progress, attempt.client.options.name, attempt.name, progress.user or attempt.user)
        return await await_until(attempt.deadline, sealing)

    async def hold(self, attempt: RadiusAttempt, dialog: SignInDialog, progress: Progress) -> Answer:
        """Wait for the end of the challenge. Raises NoDecision if it is still open at the packet's deadline."""
        self.held += 1
        try:
            left_s = attempt.deadline - asyncio.get_running_loop().time() - LAST_LOOK_S
            outcome = await dialog.sign_in.poll(progress.challenge.hex(), left_s)
        finally:
            self.held -= 1
        if outcome.challenge.is_open:
            raise NoDecision("the app still asks" if progress.method == APP else "the phone still rings")
        if not isinstance(outcome.step, steps.Accept):
            return Rejected("decided", why=outcome.because)
        return await self.render(attempt, dialog, progress, outcome)

    async def _accept(
        self, attempt: RadiusAttempt, dialog: SignInDialog, progress: Progress, outcome: StepOutcome
    ) -> Answer:
        """The cluster remembers the claim's request ID for as long as it reports a challenge's acceptance."""
        if (
            isinstance(outcome.answer, Challenge)
            and outcome.because == "decided"
            and dialog.phones is not PhoneOffer.HOLD
        ):
            mark = derived_id("claim", outcome.answer.challenge_id)
            claiming = claim(self._storage, dialog.sign_in.user, mark, attempt.request_id.encode(), seconds=1)
            if not await await_until(attempt.deadline, claiming):
                return Rejected("call_already_used")
        if (expired := progress.expired) is None:
            return self._admit(attempt, dialog, progress, outcome.because)
        method = outcome.answer.method if isinstance(outcome.answer, Verification | Challenge) else ""
        if (proof := await password_changes.proof_after(dialog.sign_in, expired.proof.directory_id, method)) is None:
            return Rejected(ENDED)
        return await self._ask_password(attempt, progress, replace(expired, proof=proof), self._prompts.change)

    async def _ask_password(self, attempt: RadiusAttempt, progress: Progress, expired: Expired, prompt: str) -> Answer:
        if expired.rounds >= CHOICES_MAX:
            return _reject_with_message("new_password_refused", self._prompts.change_failed)
        progress = replace(progress, stage=Stage.NEW_PASSWORD, challenge=b"", expired=expired)
        return ask(prompt, await self.state(attempt, progress), "new_password", is_secret=True)

    def _admit(self, attempt: RadiusAttempt, dialog: SignInDialog, progress: Progress, because: str) -> Answer:
        answer = accept(attempt, progress, because)
        if isinstance(answer, Rejected):
            dialog.sign_in.refuse(answer.because)
        return answer

    async def _ask(
        self, attempt: RadiusAttempt, dialog: SignInDialog, progress: Progress, step: steps.Ask, *, again: bool
    ) -> Challenged:
        progress = replace(progress, stage=step.stage, challenge=b"", passcode=step.passcode, new_pin=step.new_pin)
        if step.challenge is not None:
            prompt = self._prompts.prompt_for_challenge(step.challenge, again=again)
            if step.stage is Stage.RINGING:
                progress = replace(progress, challenge=bytes.fromhex(step.challenge.challenge_id), method=step.method)
        elif step.stage is Stage.PIN:
            prompt = self._prompts.pin.strip()
            progress = replace(progress, method=step.method)
        elif step.stage is Stage.CODE:
            methods = await _offers(dialog)
            offer = (
                self._prompts.prompt_for_choice if progress.without_codes and methods else self._prompts.prompt_for_code
            )
            prompt = f"{self._prompts.not_reached if step.problem else ''} {offer(methods)}".strip()
        else:
            prompt = self._prompts.prompt_for_pin_change(step)
        is_secret = step.stage is not Stage.NEXT_CODE  # every other answer may contain a PIN
        return ask(prompt, await self.state(attempt, progress), step.stage.name.lower(), is_secret=is_secret)


def _reject_with_message(because: str, message: str) -> Rejected:
    return Rejected(because, ((int(Type.REPLY_MESSAGE), message.encode()[:VALUE_BYTES_MAX]),))


def _without_prompt(outcome: StepOutcome) -> StepOutcome:
    """In hold mode, a challenge that doesn't ring ends the sign-in."""
    challenge = outcome.challenge
    if challenge.accepted or challenge.decision == "PENDING":
        return outcome
    if challenge.advice == "BEGIN_AGAIN":
        raise CallEnded("another sign-in of this user has just called the phone")
    if challenge.method == APP and challenge.advice in NOT_POSSIBLE:
        return StepOutcome(steps.Reject(), "app_not_possible")  # the cluster's events say why
    return StepOutcome(steps.Reject(), "text_sent" if challenge.is_open else outcome.because, challenge)


async def _offers(dialog: SignInDialog) -> tuple[str, ...]:
    if dialog.phones is PhoneOffer.ASK:
        with suppress(NoDecision, errors.WatchwordError):  # an older or slow node; a code may still work
            return await await_until(asyncio.get_running_loop().time() + LOOK_S, dialog.offers())
    return ()


def _without_pin(code: str, pin: str) -> str:
    """Remove the new PIN from the start of a code. Users are used to typing their PIN before each code."""
    has_pin = len(code) > max(CODE_DIGITS) and hmac.compare_digest(code[: len(pin)].encode(), pin.encode())
    return code[len(pin) :] if has_pin else code
