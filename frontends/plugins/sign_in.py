"""Translates between a dialog and the calls of plug-ins. The transaction ID holds the progress between them."""

import os
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import assert_never

from starlette.responses import Response

from frontends.password.results import RightPassword
from frontends.pins import may_be_passcode, without_separators
from frontends.plugins.answers import accepted, challenged, polled, rejected
from frontends.plugins.clients import PluginClient
from frontends.plugins.options import PluginPrompts
from frontends.plugins.transactions import Progress, Transactions
from frontends.sign_in import steps
from frontends.sign_in.admission import WAIT_S, Arrival, within
from frontends.sign_in.dialog import Dialog, Phones
from frontends.sign_in.sign_in import Address, Application, Outcome, Proved, Screen, SignIn, SignIns, Turn
from frontends.sign_in.steps import Stage
from watchword.challenge import Challenge
from watchword.challenge_calls import SESSION_BYTES
from watchword.methods import ALL, APP, PASSKEY, TEXT


@dataclass(frozen=True, slots=True, repr=False)
class Attempt:
    """A plug-in's request. `user` is the name in the cluster, and `other_names` may be the same account's."""

    client: PluginClient
    user: str
    typed: str
    address: Address
    transaction_id: str
    other_names: tuple[str, ...]
    has_left: Callable[[], Awaitable[bool]]


class PluginRequests:
    """Answers the requests of sign-ins. All methods raise the errors of `watchword.errors`."""

    def __init__(self, shared: SignIns, transactions: Transactions, prompts: PluginPrompts) -> None:
        self._shared = shared
        self._transactions = transactions
        self.prompts = prompts

    async def answer(self, attempt: Attempt, *, triggers: bool) -> Response:
        """Start a sign-in, or continue with what the user typed. After a poll, plug-ins send an empty text."""
        dialog, typed = self._dialog(attempt.client, attempt.user, attempt.address), attempt.typed
        passcode = typed if may_be_passcode(typed) and not triggers else None
        method = "" if passcode else self.prompts.words.get(typed.strip().casefold(), "")
        if triggers or not attempt.transaction_id:
            arrival = Arrival(attempt.client.options.name, attempt.user, within(WAIT_S), has_left=attempt.has_left)
            async with self._shared.admission.enter(arrival):
                outcome = await dialog.start(RightPassword(others=attempt.other_names), passcode, method)
            return self._render(attempt, outcome)
        progress = self._transactions.open(attempt.transaction_id, attempt.client.options.name, attempt.user)
        if progress is None:
            return rejected(self.prompts.expired)
        stage = Stage.RINGING if progress.challenge_id else progress.stage
        if stage is Stage.PIN and not without_separators(typed).isdigit():  # a recovery code, a bypass or a method
            stage = Stage.CODE
        asked = steps.Ask(stage, None, progress.passcode, progress.new_pin, progress.method)
        step = steps.after_answer(asked, steps.Entered(typed, typed, method, dialog.change_pin))
        if isinstance(step, steps.Verify) and passcode is None:  # other input must not count as a failed attempt
            return rejected(self.prompts.rejected)
        outcome, is_poll = await dialog.go_on(step, progress.challenge_id, 0), isinstance(step, steps.Poll)
        if is_poll and outcome.challenge.is_open:
            return rejected(self.prompts.rejected)
        if isinstance(outcome.step, steps.Accept):
            for used in [progress.challenge_id] * is_poll + [attempt.transaction_id]:
                if not await self._transactions.finish(used, attempt.user):
                    return rejected(self.prompts.expired)
        return self._render(attempt, outcome)

    async def poll(self, client: PluginClient, transaction_id: str) -> Response:
        """Report whether the user has answered the phone or the app. Waits for about two seconds.

        Plug-ins abort the whole sign-in at `declined`, so an unanswered challenge stays `pending`: a code still works.
        """
        progress = self._transactions.open(transaction_id, client.options.name, None)
        if progress is None or not progress.challenge_id:
            return polled("pending")
        match (await self._dialog(client, "", Address("", "")).sign_in.poll(progress.challenge_id, 0)).step:
            case steps.Accept():
                return polled("accept")
            case steps.Ask(Stage.CODE | Stage.RINGING):
                return polled("pending")
        return polled("declined")

    def _dialog(self, client: PluginClient, user: str, address: Address) -> Dialog:
        options = client.options
        name, proved = options.name, Proved.PASSWORD if options.password_checked else Proved.NOTHING
        application = Application(name, options.application or name, ALL - {PASSKEY}, Screen.PROMPT, needs_factor=False)
        turn = Turn(session=os.urandom(SESSION_BYTES))
        return Dialog(SignIn(self._shared, user, application, address, proved, turn), Phones.START, options.change_pin)

    def _render(self, attempt: Attempt, outcome: Outcome) -> Response:
        match step := outcome.step:
            case steps.Accept():
                self._shared.admission.note_accepted(attempt.user)
                return accepted("accepted", step.result.token_id)
            case steps.Reject():
                return rejected(self.prompts.rejected)
            case steps.Tell():
                return rejected(self.prompts.for_obstacle(step))
            case steps.Ask():
                progress = Progress(step.stage, step.passcode, step.new_pin, method=step.method)
                if step.challenge is not None:
                    progress = Progress(Stage.CODE, challenge_id=step.challenge.challenge_id)
                transaction_id = self._transactions.begin(attempt.client.options.name, attempt.user, progress)
                return challenged(self._prompt(step), transaction_id, rings=step.stage is Stage.RINGING)
            case _:
                assert_never(step)

    def _prompt(self, step: steps.Ask) -> str:
        prompts = self.prompts
        match step:
            case steps.Ask(challenge=Challenge(decision="PENDING", number=number)) if step.method == APP:
                return (prompts.asking_number if number else prompts.asking).replace("{number}", number)
            case steps.Ask(challenge=Challenge(decision="PENDING", number=number, where=where)):
                return f"{prompts.calling} {where}" + (f". {prompts.number} {number}" if number else "")
            case steps.Ask(challenge=Challenge(where=where)) if step.method == TEXT:
                return f"{prompts.texted} {where}:"
            case steps.Ask(Stage.CODE):
                return f"{prompts.not_reached} {prompts.code}" if step.problem else prompts.code
        return prompts.pin if step.stage is Stage.PIN else prompts.for_pin_change(step)
