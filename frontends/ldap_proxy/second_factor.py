"""Takes the steps of `frontends.sign_in_steps` during one bind, which can't ask the user anything.

A code comes with the password. Without one, the bind waits for a call or the app, neither of which can show a number.
"""

import hmac
import secrets
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Final

from frontends import sign_in_steps as steps
from frontends.ldap_proxy.options import ClientOptions
from frontends.password.results import RightPassword
from frontends.sign_in_steps import next_step
from watchword import errors
from watchword.access import AccessContext
from watchword.challenge import Challenge
from watchword.challenge_calls import SESSION_BYTES
from watchword.client import Client
from watchword.methods import APP, BYPASS, CALL, CODE, OATH_TOKEN, RECOVERY_CODE

TYPED: Final = frozenset({CODE, RECOVERY_CODE, BYPASS})
BY_PHONE: Final = frozenset({APP, CALL})
OTHER_NAMES_MAX: Final = 64
POLL_S: Final = 1.0


@dataclass(frozen=True, slots=True)
class Attempt:
    """A bind with a correct password. `typed`: its whole password field. `is_waiting`: the application still waits."""

    application: ClientOptions
    account: RightPassword = field(repr=False)
    typed: bytes = field(repr=False)
    passcode: str | None = field(repr=False)
    is_waiting: Callable[[], bool]

    @property
    def origin(self) -> dict[str, Any]:
        """What each request to the cluster says. It has no address, since the application's is not the user's."""
        name = self.application.name
        return {"application": name, "access": AccessContext(name, password_checked=True)}


@dataclass(frozen=True, slots=True)
class Outcome:
    """`because` is for the log."""

    accepted: bool
    because: str


class SecondFactor:
    """`key` is the same on all servers, and keys the hash by which a bind is remembered."""

    def __init__(self, cluster: Client, key: bytes, now_s: Callable[[], float]) -> None:
        self._cluster = cluster
        self._key = key
        self._now_s = now_s

    async def check(self, attempt: Attempt) -> Outcome:
        """Raises WatchwordError if the cluster gives no decision."""
        user, others = attempt.account.name, attempt.account.others[:OTHER_NAMES_MAX]
        assess = steps.Assess(TYPED | BY_PHONE if attempt.application.phones else TYPED)
        step = next_step(assess, await self._cluster.assess(user, other_names=others, **attempt.origin))
        if isinstance(step, steps.Tell):
            return Outcome(False, step.obstacle.name.lower())
        if not isinstance(step, steps.Choose):
            return Outcome(isinstance(step, steps.Accept), "rule")
        if await self._is_remembered(attempt):
            return Outcome(True, "remembered")
        if attempt.passcode is None:
            outcome = await self._without_code(attempt, step.methods)
        else:
            verify = steps.Verify(attempt.passcode, change_pin=False)
            step = next_step(verify, await self._cluster.verify(user, verify.passcode, **attempt.origin))
            outcome = Outcome(isinstance(step, steps.Accept), "code")
        if outcome.accepted:
            await self._remember(attempt)
        return outcome

    async def _without_code(self, attempt: Attempt, methods: frozenset[str]) -> Outcome:
        user = attempt.account.name
        if (await self._cluster.exempt(user, bypass=True, **attempt.origin)).accepted:
            return Outcome(True, "bypass")
        if not methods & BY_PHONE:
            return Outcome(False, "no_code")
        usable = (await self._cluster.begin(user, bytes(SESSION_BYTES), method=OATH_TOKEN, **attempt.origin)).others
        # If none works now, the attempt is still made, so that the audit trail says why.
        for method in [each for each in usable if each in methods & BY_PHONE] or [max(methods & BY_PHONE)]:
            session = secrets.token_bytes(SESSION_BYTES)  # one call confirms one bind
            challenge = await self._cluster.begin(user, session, method=method, **attempt.origin)
            if challenge.is_open or challenge.advice not in {"OTHER_METHOD", "ASK_PIN"}:
                return await self._wait(attempt, challenge)
        return Outcome(False, "phone_not_possible")

    async def _wait(self, attempt: Attempt, challenge: Challenge) -> Outcome:
        """Wait for the user. An abandoned challenge is canceled, or it would compete with the user's next one."""
        while isinstance(step := next_step(steps.Poll(), challenge), steps.Ask) and step.challenge is not None:
            if not attempt.is_waiting():
                await self._cluster.cancel(challenge.challenge_id)
                return Outcome(False, "phone_too_late")
            challenge = await self._cluster.await_(challenge.challenge_id, timeout_s=POLL_S)
        return Outcome(isinstance(step, steps.Accept), "phone")

    # A remembered bind is a continuation with the time of the bind, since the cluster may keep it a minute longer.

    async def _is_remembered(self, attempt: Attempt) -> bool:
        for earlier in (0, 1) if attempt.application.remember_s else ():
            at = await self._cluster.find_continuation(attempt.account.name, self._memory_id(attempt, earlier))
            if at and abs(self._now_s() - float(at)) < attempt.application.remember_s:
                return True
        return False

    async def _remember(self, attempt: Attempt) -> None:
        if seconds := attempt.application.remember_s:
            with suppress(errors.WatchwordError):  # the user is accepted all the same
                request_id, at = self._memory_id(attempt, 0), str(self._now_s()).encode()
                await self._cluster.put_continuation(attempt.account.name, at, seconds=seconds, request_id=request_id)

    def _memory_id(self, attempt: Attempt, earlier: int) -> str:
        """The id includes the period, because the cluster would take a later bind with the same id for a retry."""
        period = int(self._now_s()) // attempt.application.remember_s - earlier
        head = f"watchword ldap bind 1\0{period}\0{attempt.application.name}\0{attempt.account.name}\0"
        return hmac.digest(self._key, head.encode() + attempt.typed, "sha256").hex()
