"""Takes the steps of `frontends.sign_in_steps` during one bind, which can't ask the user anything.

A code comes with the password. Without one, the bind waits for a call or the app, neither of which can show a number.

With `remember_s`, binds with the same application, user and password field are one sign-in. They use the same request
ids and session, so the cluster checks one code or makes one call, and gives each of them its decision, at any server.
"""

import hmac
import secrets
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field, replace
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
from watchword.methods import APP, BYPASS, CALL, CODE, OATH_TOKEN, RECOVERY_CODE, TEXT

TYPED: Final = frozenset({CODE, RECOVERY_CODE, BYPASS})
BY_PHONE: Final = frozenset({APP, CALL})
OTHER_NAMES_MAX: Final = 64
POLL_S: Final = 1.0


@dataclass(frozen=True, slots=True)
class Attempt:
    """A bind with a correct password.

    `typed`: its whole password field. `method`: the one named there. `is_waiting`: the application still waits.
    """

    application: ClientOptions
    account: RightPassword = field(repr=False)
    typed: bytes = field(repr=False)
    passcode: str | None = field(repr=False)
    method: str
    is_waiting: Callable[[], bool]

    @property
    def origin(self) -> dict[str, Any]:
        """What each request to the cluster says. It has no address, since the application's is not the user's."""
        name, shown = self.application.name, self.application.application
        return {"application": shown or name, "access": AccessContext(name, password_checked=True)}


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
        self._waiting: Counter[str] = Counter()  # the binds at this server, by their challenge

    async def check(self, attempt: Attempt) -> Outcome:
        """Raises WatchwordError if the cluster gives no decision."""
        user, others = attempt.account.name, attempt.account.others[:OTHER_NAMES_MAX]
        by_phone = BY_PHONE | {TEXT} if attempt.application.method_in_password else BY_PHONE
        assess = steps.Assess(TYPED | by_phone if attempt.application.phones else TYPED)
        required = await self._cluster.assess(
            user, other_names=others, directory_id=attempt.account.directory_id, **attempt.origin
        )
        user, step = required.user_id or user, next_step(assess, required)
        attempt = replace(attempt, account=replace(attempt.account, name=user))
        if isinstance(step, steps.Tell):
            return Outcome(False, step.obstacle.name.lower())
        if not isinstance(step, steps.Choose):
            return Outcome(isinstance(step, steps.Accept), "rule")
        if await self._is_remembered(attempt):
            return Outcome(True, "remembered")
        sign_in = await self._sign_in_of(attempt)
        if attempt.passcode is None:
            if not required.disputed and await self._has_bypass(attempt, sign_in):
                outcome = Outcome(True, "bypass")
            else:
                outcome = await self._without_code(attempt, step.methods, sign_in)
        else:
            verify = steps.Verify(attempt.passcode, change_pin=False)
            request_id = self._derived(sign_in, "code").hex()
            verified = await self._cluster.verify(user, verify.passcode, request_id=request_id, **attempt.origin)
            step = next_step(verify, verified)
            outcome = Outcome(isinstance(step, steps.Accept), "code")
        if outcome.accepted:
            await self._remember(attempt)
        return outcome

    async def is_service_account(self, account: RightPassword) -> bool:
        """Whether the account is no user's. Raises WatchwordError if the cluster gives no decision."""
        return await self._cluster.is_service_account(account.name, account.others, account.directory_id)

    async def _has_bypass(self, attempt: Attempt, sign_in: str) -> bool:
        user, request_id = attempt.account.name, self._derived(sign_in, "bypass").hex()
        return (await self._cluster.exempt(user, bypass=True, request_id=request_id, **attempt.origin)).accepted

    async def _without_code(self, attempt: Attempt, methods: frozenset[str], sign_in: str) -> Outcome:
        user = attempt.account.name
        methods &= {attempt.method} if attempt.method else BY_PHONE
        if not methods:
            return Outcome(False, "method_not_possible" if attempt.method else "no_code")
        session = self._derived(sign_in, "session")[:SESSION_BYTES]
        usable = (await self._cluster.begin(user, bytes(SESSION_BYTES), method=OATH_TOKEN, **attempt.origin)).others
        # If none works now, the attempt is still made, so that the audit trail says why.
        for method in [each for each in usable if each in methods] or [max(methods)]:
            challenge = await self._cluster.begin(user, session, method=method, **attempt.origin)
            if challenge.is_open and method == TEXT:  # its code comes with the next bind
                return Outcome(False, "text_sent")
            if challenge.is_open or challenge.advice not in {"OTHER_METHOD", "ASK_PIN"}:
                return await self._wait(attempt, challenge)
        return Outcome(False, "phone_not_possible")

    async def _wait(self, attempt: Attempt, challenge: Challenge) -> Outcome:
        """Wait for the user. An abandoned challenge is canceled, or it would compete with the user's next one."""
        challenge_id = challenge.challenge_id
        self._waiting[challenge_id] += 1
        try:
            while challenge.is_open and attempt.is_waiting():
                with suppress(errors.NoAnswerInTime):  # a busy node misses a poll, but the phone still rings
                    challenge = await self._cluster.await_(challenge_id, timeout_s=POLL_S)
        finally:
            self._waiting -= Counter([challenge_id])
        if challenge.is_open:
            if challenge_id not in self._waiting:
                await self._cluster.cancel(challenge_id)
            return Outcome(False, "phone_too_late")
        step = next_step(steps.Poll(), challenge)
        return Outcome(isinstance(step, steps.Accept), "phone")

    async def _sign_in_of(self, attempt: Attempt) -> str:
        """Return the id of the sign-in that this bind starts, or that the same bind started within `remember_s`.

        Each period has one record, with the time of the first bind that asked for it. A bind also asks for the previous
        period's, and thereby closes it, so that two binds on either side of the boundary agree.
        """
        seconds, now_s = attempt.application.remember_s, self._now_s()
        for period in [int(now_s) // seconds + offset for offset in (-1, 0, 1)] if seconds else ():
            sign_in = self._derived(self._memory_id(attempt, period), "sign-in").hex()
            began_s = await self._first_time(sign_in, now_s, 2 * seconds)
            if began_s is not None and began_s < (period + 1) * seconds and abs(now_s - began_s) < seconds:
                return sign_in
        return secrets.token_hex()

    async def _first_time(self, record: str, now_s: float, seconds: int) -> float | None:
        """Store a time unless the record has one, and return the stored one. None: the cluster has no room for it."""
        try:
            await self._cluster.put_continuation(record, str(now_s).encode(), seconds=seconds, request_id=record)
        except (errors.InvalidArgument, errors.FailedPrecondition):  # the id was used with another time, or no room
            found = await self._cluster.find_continuation(record, record)
            return None if found is None else float(found)
        return now_s

    def _derived(self, source: str, purpose: str) -> bytes:
        return hmac.digest(self._key, f"watchword ldap {purpose} 1\0{source}".encode(), "sha256")

    # A remembered bind is a continuation with the time of the bind, since the cluster may keep it a minute longer.

    async def _is_remembered(self, attempt: Attempt) -> bool:
        for earlier in (0, 1) if attempt.application.remember_s else ():
            period = int(self._now_s()) // attempt.application.remember_s - earlier
            at = await self._cluster.find_continuation(attempt.account.name, self._memory_id(attempt, period))
            if at and abs(self._now_s() - float(at)) < attempt.application.remember_s:
                return True
        return False

    async def _remember(self, attempt: Attempt) -> None:
        if seconds := attempt.application.remember_s:
            with suppress(errors.WatchwordError):  # the user is accepted all the same
                request_id, at = self._memory_id(attempt, int(self._now_s()) // seconds), str(self._now_s()).encode()
                await self._cluster.put_continuation(attempt.account.name, at, seconds=seconds, request_id=request_id)

    def _memory_id(self, attempt: Attempt, period: int) -> str:
        """The id includes the period, because the cluster would take a later bind with the same id for a retry."""
        head = f"watchword ldap bind 1\0{period}\0{attempt.application.name}\0{attempt.account.name}\0"
        return hmac.digest(self._key, head.encode() + attempt.typed, "sha256").hex()
