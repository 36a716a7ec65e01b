"""The order of a sign-in after the password, for front ends without a browser: RADIUS, the LDAP proxy and plug-ins."""

import asyncio
from contextlib import suppress
from dataclasses import dataclass
from enum import StrEnum
from typing import Final, assert_never

from frontends.errors import NoDecision
from frontends.password.results import RightPassword
from frontends.sign_in.sign_in import Proved, SignIn, StepOutcome, exemption_outcome
from frontends.sign_in.steps import (
    Accept,
    Ask,
    BeginByPhone,
    Choose,
    Obstacle,
    Poll,
    Reject,
    RepeatReason,
    SendNewPin,
    Stage,
    Tell,
    VerifyFactor,
)
from watchword import errors
from watchword.access import Requirement
from watchword.challenge import Challenge
from watchword.methods import BY_PHONE, CODE, TEXT

EXPLAIN_S: Final = 1.0  # how long a rejection waits for its reason
ASK_FOR_CODE: Final = StepOutcome(Ask(Stage.CODE))
NOT_POSSIBLE: Final = frozenset(
    {"OTHER_METHOD", "ASK_PIN"}
)  # the advice for a method that can't start without a prompt


class PhoneOffer(StrEnum):
    """How a front end offers calls, text messages and approval requests."""

    NONE = "none"
    ASK = "ask"  # the user chooses one at the prompt for a code
    START = "start"  # the user's preferred method starts at once, and a code works too
    HOLD = "hold"  # the user can't be asked anything, so the answer waits for the phone


@dataclass(slots=True, repr=False)
class SignInDialog:
    """One turn of a sign-in. `change_pin`: the front end can ask for a new PIN.

    `choice` is what the access rules leave the user, once this turn has asked the cluster.
    """

    sign_in: SignIn
    phones: PhoneOffer
    change_pin: bool
    choice: Choose | None = None

    async def start(self, account: RightPassword, passcode: str | None, method: str) -> StepOutcome:
        """Begin after the password, if any. The user may have given a passcode already, or named a method."""
        if self.sign_in.proved is Proved.PASSWORD:
            with suppress(errors.Unavailable):  # the cluster enforces the rules with the second factor, too
                if decided := self.apply(await self.sign_in.assess(account)):
                    return decided
        return await self.second_factor(passcode, method)

    def apply(self, required: Requirement) -> StepOutcome | None:
        """Return the outcome if the access rules decide the sign-in without a second factor."""
        self.sign_in = self.sign_in.with_user(required.user_id)  # a rename may not be synchronized yet
        match step := self.sign_in.decide(required):
            case Accept():
                return exemption_outcome(step)
            case Tell():
                return StepOutcome(step, step.obstacle.name.lower())
            case Choose():
                self.choice = step
                return None

    async def second_factor(self, passcode: str | None, method: str) -> StepOutcome:
        """Verify the passcode, or start the named method and never another one, or else ask."""
        if passcode is not None:
            return await self._explain_lockout(await self._verify(VerifyFactor(passcode, self.change_pin)))
        if self.choice and not self.choice.requirement.disputed and (accepted := await self._exempt()):
            return accepted
        if self.phones is PhoneOffer.HOLD:
            return await self._explain_lockout(await self._ring(method))
        if self.phones is PhoneOffer.START or (
            self.phones is PhoneOffer.ASK and method and method in await self.offers()
        ):
            return await self._explain_lockout(await self._begin(BeginByPhone(method)))
        return StepOutcome(Ask(Stage.CODE, RepeatReason.UNANSWERED)) if method else ASK_FOR_CODE

    async def go_on(
        self, step: VerifyFactor | BeginByPhone | Poll | SendNewPin | Ask | Reject, challenge_id: str, wait_s: float
    ) -> StepOutcome:
        """Take the step that follows the user's answer to a prompt. `challenge_id` is that of the open challenge."""
        match step:
            case VerifyFactor():
                return await self._explain_lockout(await self._verify(step))
            case BeginByPhone():
                await self.sign_in.cancel(challenge_id)
                return await self._explain_lockout(await self._begin(step))
            case Poll():
                return await self.sign_in.poll(challenge_id, wait_s)
            case SendNewPin():
                try:
                    return await self.sign_in.submit_step(step)
                except errors.FailedPrecondition:
                    return self.sign_in.refuse("pins_not_in_use")
            case Ask() | Reject():
                return StepOutcome(step, "decided")
            case _:
                assert_never(step)

    async def offers(self) -> tuple[str, ...]:
        """The user's methods other than codes that work now, the preferred one first."""
        listed = self.choice.requirement.others if self.choice else None
        return await self.sign_in.phone_methods() if listed is None else listed

    async def _explain_lockout(self, outcome: StepOutcome) -> StepOutcome:
        """Tell a rejected user who has proved the password of a lock. Until then, a recovery code may still work."""
        if not isinstance(outcome.step, Reject) or self.sign_in.proved is not Proved.PASSWORD:
            return outcome
        required = self.choice.requirement if self.choice else None
        if required is None:
            with suppress(errors.WatchwordError, NoDecision, TimeoutError):  # the rejection stands
                async with asyncio.timeout(EXPLAIN_S):
                    required = await self.sign_in.without_exemptions().assess(RightPassword(), after_failure=True)
        if required is not None and required.locked_until_ms:
            return StepOutcome(Tell(Obstacle.LOCKED, required.locked_until_ms), "locked")
        return outcome

    async def _verify(self, step: VerifyFactor) -> StepOutcome:
        return await self.sign_in.submit_step(step)

    async def _exempt(self) -> StepOutcome | None:
        """A user who can't enter a code may have a bypass that needs none."""
        if self.phones is not PhoneOffer.HOLD:
            return None
        return await self.sign_in.exempt(network=False, remembered_s=0, bypass=True)

    async def _begin(self, step: BeginByPhone) -> StepOutcome:
        if self.phones is not PhoneOffer.START:
            return await self.sign_in.submit_step(step)
        if self.sign_in.proved is Proved.PASSWORD:
            with suppress(errors.WatchwordError):  # a code may still work
                outcome = await self.sign_in.submit_step(step)
                match outcome.step:
                    case Accept() | Ask(challenge=Challenge()):
                        return outcome
                    # A PIN can't be told from a code, so users with codes are asked for it only after a choice.
                    case Ask(Stage.PIN) if step.method or (self.choice and CODE not in self.choice.methods):
                        return outcome
                    case Reject() if step.pin:
                        return outcome
        return ASK_FOR_CODE

    async def _ring(self, named: str) -> StepOutcome:
        """Start the first method that works without a prompt. A text message's code comes with the next sign-in."""
        methods = self._startable() & ({named} if named else BY_PHONE - {TEXT})
        if not methods:
            return self.sign_in.refuse("method_not_possible" if named else "no_code")
        usable = [] if named else [each for each in await self.offers() if each in methods]
        for method in usable or [max(methods)]:  # if none works, the attempt shows the helpdesk why
            outcome = await self.sign_in.submit_step(BeginByPhone(method))
            if outcome.challenge.is_open or outcome.challenge.advice not in NOT_POSSIBLE:
                break
        return outcome

    def _startable(self) -> frozenset[str]:
        return self.choice.methods if self.choice else self.sign_in.application.methods
