"""Takes the steps of `frontends.sign_in_steps` for plug-ins. Every acceptance needs a decision of the cluster."""

import os
from contextlib import suppress
from dataclasses import dataclass, replace

from starlette.responses import Response

from frontends import sign_in_steps as steps
from frontends.pins import may_be_passcode, without_separators
from frontends.plugins.answers import accepted, challenged, polled, rejected
from frontends.plugins.clients import PluginClient
from frontends.plugins.options import PluginPrompts
from frontends.plugins.transactions import Progress, Transactions
from frontends.sign_in_steps import Stage, next_step
from frontends.web.site import Cluster
from watchword import errors
from watchword.access import AccessContext
from watchword.challenge_calls import SESSION_BYTES
from watchword.methods import ALL, APP, CODE, PASSKEY, TEXT


@dataclass(frozen=True, slots=True)
class Attempt:
    """A plug-in's request. `user` is the name in the cluster, `typed` the field `pass`, `address` the user's IP.

    `user_address` is the address that access rules may trust, or empty. `other_names` may be the same account's.
    """

    client: PluginClient
    user: str
    typed: str
    address: str
    transaction_id: str = ""
    user_address: str = ""
    other_names: tuple[str, ...] = ()
    may_have_codes: bool = True  # false if the cluster has just said that the user has no token that works here

    @property
    def application(self) -> str:
        return self.client.options.application or self.client.options.name

    @property
    def access(self) -> AccessContext:
        return AccessContext(self.client.options.name, self.user_address, self.client.options.password_checked)

    def __repr__(self) -> str:
        return f"Attempt({self.client.options.name})"


class SignIn:
    """Handles sign-ins through plug-ins. All methods raise the errors of `watchword.errors`."""

    def __init__(self, cluster: Cluster, transactions: Transactions, prompts: PluginPrompts) -> None:
        self._cluster = cluster
        self._transactions = transactions
        self.prompts = prompts

    async def answer(self, attempt: Attempt, *, triggers: bool) -> Response:
        """Answer a request. If it starts a sign-in after a checked password, the access rules may decide it at once."""
        if attempt.client.options.password_checked and (triggers or not attempt.transaction_id):
            with suppress(errors.Unavailable):  # the cluster enforces the rules in the next request, too
                required = await self._cluster.assess(
                    attempt.user,
                    access=attempt.access,
                    application=attempt.application,
                    address=attempt.address,
                    other_names=attempt.other_names,
                    without_passkeys=True,
                )
                match next_step(steps.Assess(ALL - {PASSKEY}), required):
                    case steps.Accept(result):
                        return accepted("accepted", result.token_id)
                    case steps.Tell() as told:
                        return rejected(self.prompts.for_obstacle(told))
                    case steps.Choose(methods):
                        attempt = replace(attempt, may_have_codes=CODE in methods)
        return await (self.begin if triggers else self.check)(attempt)

    async def begin(self, attempt: Attempt) -> Response:
        """Start a challenge if the plug-in has checked the password. Otherwise ask for a code.

        The user may name a method, such as `app`. The default is the preferred method, which may be a code.
        """
        return await self._begin(attempt, steps.Begin(self._typed_method(attempt)))

    async def _begin(self, attempt: Attempt, step: steps.Begin) -> Response:
        if not attempt.client.options.password_checked:
            return self._ask(attempt, Progress(Stage.CODE), self.prompts.code)
        try:
            challenge = await self._cluster.begin(
                attempt.user,
                os.urandom(SESSION_BYTES),
                method=step.method,
                pin=step.pin,
                shows_number=True,
                application=attempt.application,
                address=attempt.address,
                access=attempt.access,
            )
        except errors.WatchwordError:  # for example from an older node; a code may still work
            return self._ask(attempt, Progress(Stage.CODE), self.prompts.code)
        match next_step(step, challenge):
            case steps.Accept():
                return accepted("accepted", challenge.token_id)
            # A PIN can't be told from a code, so a user who has codes is asked for it only after choosing the method.
            case steps.Ask(Stage.PIN, method=method) if step.method or not attempt.may_have_codes:
                return self._ask(attempt, Progress(Stage.PIN, method=method), self.prompts.pin)
            case steps.Reject() if step.pin:
                return rejected(self.prompts.rejected)
        prompt, rings = self.prompts.code, challenge.decision == "PENDING"
        if rings and challenge.method == APP:
            prompt = self.prompts.asking_number if challenge.number else self.prompts.asking
            prompt = prompt.replace("{number}", challenge.number)
        elif rings:
            prompt = f"{self.prompts.calling} {challenge.where}"
            prompt += f". {self.prompts.number} {challenge.number}" if challenge.number else ""
        elif challenge.method == TEXT and challenge.is_open:
            prompt, rings = f"{self.prompts.texted} {challenge.where}:", challenge.reply
        return self._ask(attempt, Progress(Stage.CODE, challenge_id=challenge.challenge_id), prompt, rings=rings)

    async def poll(self, client: PluginClient, transaction_id: str) -> Response:
        """Report whether the user has answered the phone or the app. Waits for about two seconds.

        Plug-ins abort the whole sign-in at `declined`, so an unanswered challenge stays `pending`: a code still works.
        """
        progress = self._transactions.open(transaction_id, client.options.name, None)
        if progress is None or not progress.challenge_id:
            return polled("pending")
        match await self._poll(progress):
            case steps.Accept():
                return polled("accept")
            case steps.Ask(Stage.CODE | Stage.RINGING):
                return polled("pending")
        return polled("declined")

    async def check(self, attempt: Attempt) -> Response:
        """Continue with what the user typed. After a poll, plug-ins send an empty text."""
        options, typed, is_passcode = attempt.client.options, attempt.typed, may_be_passcode(attempt.typed)
        progress: Progress | None = Progress(Stage.CODE)
        if attempt.transaction_id:
            progress = self._transactions.open(attempt.transaction_id, options.name, attempt.user)
        elif not is_passcode:
            return await self.begin(attempt)
        if progress is None:
            return rejected(self.prompts.expired)
        stage = Stage.RINGING if progress.challenge_id else progress.stage
        if stage is Stage.PIN and not without_separators(typed).isdigit():  # a recovery code, a bypass or a method
            stage = Stage.CODE
        asked = steps.Ask(stage, None, progress.passcode, progress.new_pin, progress.method)
        entered = steps.Entered(typed, typed, "" if is_passcode else self._typed_method(attempt), options.change_pin)
        return await self._take(attempt, progress, next_step(asked, entered))

    async def _take(self, attempt: Attempt, progress: Progress, step: steps.Step) -> Response:  # noqa: PLR0911
        """Take a step and those that follow it, until there is a response for the plug-in."""
        user, application, address = attempt.user, attempt.application, attempt.address
        match step:
            case steps.Verify(passcode) if may_be_passcode(passcode):  # other input must not count as a failed attempt
                alone = not attempt.client.options.password_checked
                verification = await self._cluster.verify(
                    user,
                    passcode,
                    application=application,
                    address=address,
                    access=attempt.access,
                    without_password=alone,
                )
                return await self._take(attempt, progress, next_step(step, verification))
            case steps.Begin():
                if progress.challenge_id:  # an open challenge would make the next one look like a competing sign-in
                    await self._cluster.cancel(progress.challenge_id)
                return await self._begin(attempt, step)
            case steps.Poll():
                step = await self._poll(progress)
                if isinstance(step, steps.Accept) and not await self._transactions.finish(progress.challenge_id, user):
                    return rejected(self.prompts.expired)
                return await self._take(attempt, progress, step)
            case steps.ChangePin():
                call = self._cluster.change_pin(
                    user,
                    step.old_pin,
                    step.code,
                    step.new_pin,
                    application=application,
                    address=address,
                    access=attempt.access,
                )
                return await self._take(attempt, progress, next_step(step, await steps.pin_change_result(call)))
            case steps.Ask(problem=steps.Problem.UNANSWERED):
                return self._ask(attempt, Progress(Stage.CODE), f"{self.prompts.not_reached} {self.prompts.code}")
            case steps.Ask(Stage.NEW_PIN | Stage.NEW_PIN_AGAIN | Stage.NEXT_CODE):
                following = Progress(step.stage, step.passcode, step.new_pin)
                return self._ask(attempt, following, self.prompts.for_pin_change(step))
            case steps.Accept(result):
                if attempt.transaction_id and not await self._transactions.finish(attempt.transaction_id, user):
                    return rejected(self.prompts.expired)
                return accepted("accepted", result.token_id)
        return rejected(self.prompts.rejected)

    async def _poll(self, progress: Progress) -> steps.Step:
        return next_step(steps.Poll(), await self._cluster.await_(progress.challenge_id, timeout_s=0))

    def _typed_method(self, attempt: Attempt) -> str:
        return self.prompts.words.get(attempt.typed.strip().casefold(), "")

    def _ask(self, attempt: Attempt, progress: Progress, prompt: str, *, rings: bool = False) -> Response:
        transaction_id = self._transactions.begin(attempt.client.options.name, attempt.user, progress)
        return challenged(prompt, transaction_id, rings=rings)
