"""Translates between a dialog and the calls of plug-ins. The transaction ID holds the progress between them."""

import os
from collections.abc import Awaitable, Callable, Collection
from contextlib import suppress
from dataclasses import dataclass
from typing import assert_never

from msgspec.structs import replace
from starlette.responses import JSONResponse

from frontends.errors import NoDecision
from frontends.password.results import RightPassword
from frontends.pins import may_be_passcode, without_separators
from frontends.plugins.answers import (
    PasskeyOffer,
    make_acceptance,
    make_challenge,
    make_poll_answer,
    make_refill_answer,
    make_rejection,
    start_over,
)
from frontends.plugins.clients import PluginClient
from frontends.plugins.options import PluginsOptions
from frontends.plugins.transactions import REFUSED, VALID_S, Progress, Transactions
from frontends.sign_in import steps
from frontends.sign_in.admission import WAIT_S, Arrival, deadline_after
from frontends.sign_in.dialog import PhoneOffer, SignInDialog
from frontends.sign_in.logons import Logons, NoOfflineKey, OfflineLogonKey
from frontends.sign_in.sign_in import (
    ProtocolTurn,
    Proved,
    SignIn,
    SignInAddress,
    SignInApplication,
    StepOutcome,
    WaitingScreen,
)
from frontends.sign_in.steps import Stage
from frontends.web.site import WebSite
from watchword import errors
from watchword.challenge_calls import SESSION_BYTES
from watchword.methods import ALL, BY_PHONE, FALLBACKS, PASSKEY


@dataclass(frozen=True, slots=True, repr=False)
class PluginAttempt:
    """A plug-in's request. `user` is the name in the cluster, and `other_names` may be the same account's."""

    client: PluginClient
    address: SignInAddress
    typed: str
    transaction_id: str
    has_left: Callable[[], Awaitable[bool]]
    passkey: str
    sent_name: str  # without the realm
    triggers: bool  # the call is `triggerchallenge`, which always starts a sign-in
    user: str = ""
    other_names: tuple[str, ...] = ()

    @property
    def is_first(self) -> bool:
        return self.triggers or not self.transaction_id

    @property
    def passcode(self) -> str | None:
        is_static = self.is_first and self.client.static_digest is not None
        return self.typed if may_be_passcode(self.typed) and not (self.triggers or is_static) else None


def refusal(attempt: PluginAttempt, message: str) -> JSONResponse:
    """Reject a request. A first request without a code gets a transaction that can only fail instead.

    Most plug-ins ask for a code whatever the first answer is. Without a transaction, that code would start a new
    sign-in, for which SimpleSAMLphp's module lets the browser name another user.
    """
    if attempt.is_first and attempt.passcode is None and not attempt.client.options.first_factor:
        return make_challenge(message, REFUSED)
    return make_rejection(message)


class PluginRequests:
    """Answers the requests of sign-ins. All methods raise the errors of `watchword.errors`."""

    def __init__(self, site: WebSite, options: PluginsOptions) -> None:
        self._shared = site.sign_ins
        self._now_s = site.now_s
        self._transactions = Transactions(site.forms, site.cluster)
        self._logons = Logons(options.ldap, site.directory, site.sign_ins)
        self.prompts = options.prompts

    async def answer(self, attempt: PluginAttempt) -> JSONResponse:
        """Start a sign-in, or continue with what the user typed. After a poll, plug-ins send an empty text."""
        options = attempt.client.options
        dialog = self._dialog(attempt.client, attempt.user, attempt.address)
        method = "" if attempt.passcode else self.prompts.words.get(attempt.typed.strip().casefold(), "")
        if attempt.is_first:
            if not attempt.client.may_start_with(attempt.typed):
                self._shared.log.warning("no_static_password", name=options.name)
                return make_rejection(self.prompts.again)
            arrival = Arrival(options.name, attempt.user, deadline_after(WAIT_S), has_left=attempt.has_left)
            if options.first_factor:
                return await self._log_on(attempt, dialog, arrival)
            async with self._shared.admission.enter(arrival):
                outcome = await dialog.start(RightPassword(others=attempt.other_names), attempt.passcode, method)
            return await self._render(attempt, dialog, outcome, Progress(Stage.CODE))
        progress = self._transactions.open(attempt.transaction_id, options.name, attempt.user)
        if options.first_factor and not await self._resume(dialog, progress):
            return start_over(self.prompts.again if progress and not progress.logon else self.prompts.expired)
        if progress is None:
            return make_rejection(self.prompts.again if attempt.transaction_id == REFUSED else self.prompts.expired)
        return await self._go_on(attempt, dialog, progress, method)

    async def _log_on(self, attempt: PluginAttempt, dialog: SignInDialog, arrival: Arrival) -> JSONResponse:
        """Check the password, and begin the second factor.

        The credential provider asks for a code after every answer but an acceptance. Without a transaction, it would
        send that code like another password. So a refusal is a prompt too, whose transaction can only fail.
        """
        problem = self.prompts.incorrect
        try:
            async with self._shared.admission.enter(arrival):
                if (checked := await self._logons.check(dialog, attempt.typed)) is not None:
                    logon, account = checked
                    outcome = await dialog.start(account, None, "")
                    if not isinstance(outcome.step, steps.Tell):
                        progress = Progress(Stage.CODE, logon=logon, logon_s=int(self._now_s()))
                        return await self._render(attempt, dialog, outcome, progress)
                    problem = self.prompts.message_for_obstacle(outcome.step)
        except errors.InvalidArgument:
            pass  # the name is too long, or has control characters
        except NoDecision as error:
            self._shared.log.warning("no_directory", why=str(error))
            problem = self.prompts.unavailable
        except errors.WatchwordError as error:
            self._shared.log.warning("no_decision", why=error.reason)
            problem = self.prompts.unavailable
        failing = self._transactions.begin(attempt.client.options.name, attempt.user, Progress(Stage.CODE))
        return make_challenge(f"{problem} {self.prompts.start_over}", failing)

    async def _resume(self, dialog: SignInDialog, progress: Progress | None) -> bool:
        """Each prompt renews the transaction, but not the password's age."""
        if progress is None or progress.logon is None or self._now_s() >= progress.logon_s + VALID_S:
            return False
        return await self._logons.resume(dialog, progress.logon)

    async def _go_on(
        self, attempt: PluginAttempt, dialog: SignInDialog, progress: Progress, method: str
    ) -> JSONResponse:
        typed = attempt.typed
        stage = Stage.RINGING if progress.challenge_id else progress.stage
        if stage is Stage.PIN and not without_separators(typed).isdigit():  # a recovery code, a bypass or a method
            stage = Stage.CODE
        asked = steps.Ask(stage, None, progress.passcode, progress.new_pin, progress.method)
        step = steps.after_answer(asked, steps.UserAnswer(typed, typed, method, dialog.change_pin))
        if attempt.passkey:
            step = steps.VerifyFactor("", passkey=attempt.passkey)
        elif isinstance(step, steps.VerifyFactor) and not may_be_passcode(
            typed
        ):  # this must not count as a failed attempt
            return await self._reject(attempt, dialog, progress)
        outcome = await dialog.go_on(step, progress.challenge_id, 0)
        is_poll = isinstance(step, steps.Poll)
        if isinstance(outcome.step, steps.Reject):
            if is_poll and progress.logon:  # nothing that the user could type would help
                return start_over(self.prompts.again)
            return await self._reject(attempt, dialog, progress)
        if isinstance(outcome.step, steps.Accept):
            if attempt.passkey:
                await dialog.sign_in.cancel(progress.challenge_id)
            for used in [progress.challenge_id] * is_poll + [attempt.transaction_id]:
                if not await self._transactions.finish(used, attempt.user):
                    return make_rejection(self.prompts.expired)
        return await self._render(attempt, dialog, outcome, progress)

    async def _reject(self, attempt: PluginAttempt, dialog: SignInDialog, progress: Progress) -> JSONResponse:
        """The credential provider stops polling at a rejection, so it gets an open challenge again instead."""
        if progress.logon and progress.challenge_id:
            outcome = await dialog.sign_in.poll(progress.challenge_id, 0)
            if outcome.challenge.is_open:
                return await self._render(attempt, dialog, outcome, progress, self._rejection_message(attempt))
        return make_rejection(self._rejection_message(attempt))

    def _rejection_message(self, attempt: PluginAttempt) -> str:
        return self.prompts.passkey_rejected if attempt.passkey else self.prompts.rejected

    async def poll(self, client: PluginClient, transaction_id: str) -> JSONResponse:
        """Report whether the user has answered the phone or the app. Waits for about a second.

        Plug-ins abort the whole sign-in at `declined`, so an unanswered challenge stays `pending`: a code still works.
        """
        progress = self._transactions.open(transaction_id, client.options.name, None)
        if progress is None or not progress.challenge_id:
            return make_poll_answer("pending")
        match (await self._dialog(client, "", SignInAddress("", "")).sign_in.poll(progress.challenge_id, 0)).step:
            case steps.Accept():
                return make_poll_answer("accept")
            case steps.Ask(Stage.CODE | Stage.RINGING):
                return make_poll_answer("pending")
        return make_poll_answer("declined")

    async def refill(
        self, client: PluginClient, address: SignInAddress, token_id: str, refill_token: str
    ) -> JSONResponse:
        """Tell a PC to renew, keep or delete its copy of a passkey's public key."""
        with suppress(ValueError, errors.InvalidArgument):
            if proof := bytes.fromhex(refill_token):
                sign_in = self._dialog(client, "", address).sign_in
                offered = client.options.offline
                return make_refill_answer(await self._logons.offline_key(sign_in, token_id, proof, offered=offered))
        return make_refill_answer(NoOfflineKey(is_lasting=False))

    async def _offline_key(self, attempt: PluginAttempt, dialog: SignInDialog, token_id: str) -> OfflineLogonKey | None:
        """The user is accepted already, so a failure here only leaves the PC without a new copy."""
        if not (attempt.passkey and attempt.client.options.offline):
            return None
        try:
            found = await self._logons.offline_key(dialog.sign_in, token_id, offered=True)
        except errors.WatchwordError as error:
            self._shared.log.warning("no_decision", why=error.reason)
            return None
        return found if isinstance(found, OfflineLogonKey) else None

    def _dialog(self, client: PluginClient, user: str, address: SignInAddress) -> SignInDialog:
        options = client.options
        name = options.name
        proved = Proved.PASSWORD if options.password_checked else Proved.NOTHING
        methods = ALL if options.has_passkeys else ALL - {PASSKEY}
        application = SignInApplication(
            name, options.application or name, methods, WaitingScreen.PROMPT, needs_factor=False
        )
        turn = ProtocolTurn(session=os.urandom(SESSION_BYTES))
        return SignInDialog(
            SignIn(self._shared, user, application, address, proved, turn), PhoneOffer.START, options.change_pin
        )

    async def _render(
        self, attempt: PluginAttempt, dialog: SignInDialog, outcome: StepOutcome, before: Progress, problem: str = ""
    ) -> JSONResponse:
        match step := outcome.step:
            case steps.Accept():
                self._shared.admission.note_accepted(dialog.sign_in.user, attempt.user)
                offline = await self._offline_key(attempt, dialog, step.result.token_id)
                return make_acceptance("accepted", step.result.token_id, offline, attempt.sent_name)
            case steps.Reject():
                return refusal(attempt, self._rejection_message(attempt))
            case steps.Tell():
                return refusal(attempt, self.prompts.message_for_obstacle(step))
            case steps.Ask():
                progress = Progress(step.stage, step.passcode, step.new_pin, method=step.method)
                if step.challenge is not None:
                    progress = Progress(Stage.CODE, challenge_id=step.challenge.challenge_id)
                progress = replace(progress, logon=before.logon, logon_s=before.logon_s)
                passkey = await self._passkey_offer(dialog, step)
                transaction_id = self._transactions.begin(attempt.client.options.name, attempt.user, progress)
                prompt = f"{problem} {await self._prompt(dialog, step)}".strip()
                return make_challenge(prompt, transaction_id, rings=step.stage is Stage.RINGING, passkey=passkey)
            case _:
                assert_never(step)

    async def _passkey_offer(self, dialog: SignInDialog, step: steps.Ask) -> PasskeyOffer | None:
        if step.passcode or not (options := await self._logons.passkey_options(dialog.sign_in)):
            return None
        is_only_method = dialog.choice is not None and dialog.choice.methods - FALLBACKS == {PASSKEY}
        return PasskeyOffer(self.prompts.passkey, options, is_only_method or step.method == PASSKEY)

    async def _prompt(self, dialog: SignInDialog, step: steps.Ask) -> str:
        prompts = self.prompts
        challenge = step.challenge
        if challenge is not None and challenge.method in BY_PHONE:
            return prompts.prompt_for_challenge(challenge)
        if step.stage is not Stage.CODE:
            return prompts.pin if step.stage is Stage.PIN else prompts.prompt_for_pin_change(step)
        others: Collection[str] = ()
        if dialog.sign_in.proved is Proved.PASSWORD:
            with suppress(errors.WatchwordError):  # a code may still work
                others = BY_PHONE.intersection(await dialog.offers() if challenge is None else challenge.others)
        prompt = prompts.prompt_for_code(others)
        if dialog.choice and dialog.choice.is_without_codes and (others or PASSKEY in dialog.choice.methods):
            prompt = prompts.prompt_for_choice(others) if others else prompts.passkey
        return f"{prompts.not_reached} {prompt}" if step.problem else prompt
