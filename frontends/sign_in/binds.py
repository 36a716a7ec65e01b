"""The sign-in of one LDAP bind, which can't ask the user anything.

A code comes with the password. Without one, the bind waits for a call or the app, neither of which can show a number.

With `remember_s`, binds with the same application, user and password field are one sign-in. They use the same request
ids and session, so the cluster checks one code or makes one call, and gives each of them its decision, at any server.
"""

import asyncio
import hmac
import secrets
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from msgspec.structs import replace as with_fields
from structlog.typing import FilteringBoundLogger

from frontends.errors import AmbiguousName
from frontends.password.access import LdapAccess
from frontends.password.directory import Directory
from frontends.password.domains import responsible
from frontends.password.options import BIND_ATTRIBUTES, LdapOptions
from frontends.password.own_accounts import OWN_ACCOUNT, OwnAccounts
from frontends.password.results import NO_ACCOUNT, RefusedPassword, RightPassword
from frontends.sign_in import steps
from frontends.sign_in.admission import FrontEndAdmission
from frontends.sign_in.dialog import NOT_POSSIBLE, PhoneOffer, SignInDialog
from frontends.sign_in.sign_in import (
    ProtocolTurn,
    Proved,
    Purpose,
    SharedSignIns,
    SignIn,
    SignInAddress,
    SignInApplication,
    StepOutcome,
)
from watchword import errors
from watchword.challenge_calls import SESSION_BYTES
from watchword.internal_client import InternalClient
from watchword.methods import TEXT

OTHER_NAMES_MAX: Final = 64
POLL_S: Final = 1.0
_PURPOSES: Final[dict[Purpose, str]] = {"verify": "code", "exempt": "bypass"}  # other calls get random request IDs


class UnknownUser(Exception):
    """The name in a bind leads to no user, or to several. The argument is the reason for the log."""


@dataclass(frozen=True, slots=True)
class BindDirectory:
    """The directory of one application. `owns`: whether it is trusted for a user's name."""

    _directory: Directory
    owns: Callable[[str], bool]

    @classmethod
    def all_of(
        cls, tables: Sequence[LdapOptions], accesses: Sequence[LdapAccess], log: FilteringBoundLogger
    ) -> list[BindDirectory]:
        def owns(index: int, name: str) -> bool:
            return responsible(tables, name) == index

        own = OwnAccounts(each.bind_name for each in tables)
        return [
            cls(Directory(with_fields(table, login_attributes=BIND_ATTRIBUTES), access, log, own), partial(owns, index))
            for index, (table, access) in enumerate(zip(tables, accesses, strict=True))
        ]

    async def connect(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        return await self._directory.connect()

    async def find_account(self, name: str) -> tuple[str, RightPassword] | None:
        return await self._directory.find_account(name)

    async def account_of(self, name: str) -> tuple[str, RightPassword]:
        """The DN and the account for the name in a bind. Raises UnknownUser and NoDecision."""
        try:
            found = await self.find_account(name)
        except AmbiguousName:
            raise UnknownUser("ambiguous_name") from None
        if found is None or not self.owns(found[1].name):
            raise UnknownUser("not_in_directory" if found is None else "name_outside_domains")
        return found


@dataclass(frozen=True, slots=True, repr=False)
class BindAttempt:
    """A user's bind.

    - `typed`: its whole password field. `passcode` and `method` are parts of it.
    - `send_password`: relays the bind for a DN, and returns why the directory has refused it, or an empty string.
    - `is_waiting`: the application still waits.
    - `account`: set once its password is accepted.
    """

    application: SignInApplication
    remember_s: int
    name: str
    typed: bytes
    passcode: str | None
    method: str
    send_password: Callable[[str], Awaitable[str]]
    is_waiting: Callable[[], bool]
    account: RightPassword = NO_ACCOUNT


class Binds:
    """`key` is the same on all servers, and keys the hash by which a bind is remembered."""

    def __init__(
        self,
        cluster: InternalClient,
        key: bytes,
        now_s: Callable[[], float],
        log: FilteringBoundLogger,
        admission: FrontEndAdmission,
    ) -> None:
        self._cluster = cluster
        self._shared = SharedSignIns(cluster, log, admission)
        self.admission = admission
        self._key = key
        self._now_s = now_s
        self._waiting: Counter[str] = Counter()  # the binds at this server, by their challenge

    async def sign_in(self, directory: BindDirectory, attempt: BindAttempt) -> StepOutcome | RefusedPassword:
        """Check the password of the entry whose second factor follows, so the two can't belong to different users.

        Raises UnknownUser, NoDecision, and WatchwordError if the cluster gives no decision.
        """
        sign_in = self._make_sign_in(attempt.application, attempt.name, Proved.NOTHING)
        try:
            entry, account = await sign_in.from_directory(directory.account_of(attempt.name))
        except UnknownUser as unknown:
            sign_in.refuse(str(unknown))
            raise
        if account.is_own and not await self._cluster.is_user_active(account.name):
            raise UnknownUser(sign_in.refuse(OWN_ACCOUNT).because)
        if why := await sign_in.from_directory(attempt.send_password(entry), account):
            sign_in.refuse(why, account)
            return RefusedPassword(why)
        self.admission.note_user(account.name)
        try:
            return await self._check(replace(attempt, account=account))
        except errors.InvalidArgument:
            return sign_in.refuse("unusable_name_or_code", account)

    def _make_sign_in(self, application: SignInApplication, user: str, proved: Proved) -> SignIn:
        """A bind has no address, since the application's is not the user's."""
        return SignIn(self._shared, user, application, SignInAddress("", ""), proved, ProtocolTurn())

    async def _check(self, attempt: BindAttempt) -> StepOutcome:
        account = replace(attempt.account, others=attempt.account.others[:OTHER_NAMES_MAX])
        dialog = SignInDialog(
            self._make_sign_in(attempt.application, account.name, Proved.PASSWORD), PhoneOffer.HOLD, change_pin=False
        )
        if decided := dialog.apply(required := await dialog.sign_in.assess(account)):
            return decided._replace(because="rule") if required.accepted else decided
        attempt = replace(attempt, account=replace(account, name=dialog.sign_in.user))
        is_short_code = attempt.passcode is not None and not any(map(str.isalpha, attempt.passcode))
        if required.locked_until_ms and is_short_code:
            attempt = replace(attempt, remember_s=0)  # a wrong code would not count, so a remembered one must fail
        if await self._is_remembered(attempt):
            return StepOutcome(steps.Accept(required), "remembered")
        dialog.sign_in = replace(dialog.sign_in, turn=self._turn(await self._sign_in_of(attempt)))
        outcome = await dialog.second_factor(attempt.passcode, attempt.method)
        if attempt.passcode is not None:
            outcome = outcome._replace(because="code")
        elif outcome.answer is not None and outcome.because != "bypass":
            outcome = await self._wait(attempt, dialog.sign_in, outcome)
        if isinstance(outcome.step, steps.Accept):
            await self._remember(attempt)
        return outcome

    async def service_account(self, directory: BindDirectory, name: str) -> str:
        """The DN of the account with this name. It is empty unless that is known to be no user's."""
        with suppress(AmbiguousName, errors.InvalidArgument):
            if found := await directory.find_account(name):
                entry, account = found
                if await self._cluster.is_service_account(account.name, account.others, account.directory_id):
                    return entry
        return ""

    def _turn(self, sign_in: str) -> ProtocolTurn:
        ids = {purpose: self._derive_key(sign_in, word).hex() for purpose, word in _PURPOSES.items()}
        return ProtocolTurn(ids.get, self._derive_key(sign_in, "session")[:SESSION_BYTES])

    async def _wait(self, attempt: BindAttempt, sign_in: SignIn, outcome: StepOutcome) -> StepOutcome:
        """Wait for the user. An abandoned challenge is canceled, or it would compete with the user's next one."""
        begun = outcome.challenge
        challenge_id = outcome.challenge.challenge_id
        if begun.is_open and begun.method == TEXT:
            return outcome._replace(because="text_sent")
        if not begun.is_open and begun.advice in NOT_POSSIBLE:
            return outcome
        self._waiting[challenge_id] += 1
        try:
            while outcome.challenge.is_open and attempt.is_waiting():
                with suppress(errors.NoAnswerInTime):  # a busy node misses a poll, but the phone still rings
                    outcome = await sign_in.poll(challenge_id, POLL_S)
        finally:
            self._waiting -= Counter([challenge_id])
        if not outcome.challenge.is_open:
            return outcome._replace(because="phone")
        if challenge_id not in self._waiting:
            await sign_in.cancel(challenge_id)
        return sign_in.refuse("phone_too_late")

    async def _sign_in_of(self, attempt: BindAttempt) -> str:
        """Return the id of the sign-in that this bind starts, or that the same bind started within `remember_s`.

        Each period has one record, with the time of the first bind that asked for it. A bind also asks for the previous
        period's, and thereby closes it, so that two binds on either side of the boundary agree.
        """
        seconds = attempt.remember_s
        now_s = self._now_s()
        for period in [int(now_s) // seconds + offset for offset in (-1, 0, 1)] if seconds else ():
            sign_in = self._derive_key(self._memory_id(attempt, period), "sign-in").hex()
            began_s = await self._first_time(sign_in, now_s, 2 * seconds)
            if began_s is not None and began_s < (period + 1) * seconds and abs(now_s - began_s) < seconds:
                return sign_in
        return secrets.token_hex()

    async def _first_time(self, record: str, now_s: float, seconds: int) -> float | None:
        """Store a time unless the record has one, and return the stored one. None: the cluster has no room for it."""
        try:
            await self._cluster.put_continuation(record, str(now_s).encode(), seconds=seconds, request_id=record)
        except errors.InvalidArgument, errors.FailedPrecondition:  # the id was used with another time, or no room
            found = await self._cluster.find_continuation(record, record)
            return None if found is None else float(found)
        return now_s

    def _derive_key(self, source: str, purpose: str) -> bytes:
        return hmac.digest(self._key, f"watchword ldap {purpose} 1\0{source}".encode(), "sha256")

    # A remembered bind is a continuation with the time of the bind, since the cluster may keep it a minute longer.

    async def _is_remembered(self, attempt: BindAttempt) -> bool:
        for earlier in (0, 1) if attempt.remember_s else ():
            period = int(self._now_s()) // attempt.remember_s - earlier
            at = await self._cluster.find_continuation(attempt.account.name, self._memory_id(attempt, period))
            if at and abs(self._now_s() - float(at)) < attempt.remember_s:
                return True
        return False

    async def _remember(self, attempt: BindAttempt) -> None:
        if seconds := attempt.remember_s:
            with suppress(errors.WatchwordError):  # the user is accepted all the same
                request_id = self._memory_id(attempt, int(self._now_s()) // seconds)
                at = str(self._now_s()).encode()
                await self._cluster.put_continuation(attempt.account.name, at, seconds=seconds, request_id=request_id)

    def _memory_id(self, attempt: BindAttempt, period: int) -> str:
        """The id includes the period, because the cluster would take a later bind with the same id for a retry."""
        head = f"watchword ldap bind 1\0{period}\0{attempt.application.key}\0{attempt.account.name}\0"
        return hmac.digest(self._key, head.encode() + attempt.typed, "sha256").hex()
