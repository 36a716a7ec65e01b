"""The password check of all pages: the sign-in page, the portal and the console.

Each bind needs a try from the account's allowance, which the cluster keeps. This module decides which tries stay used:

| The password was | The try |
|---|---|
| not sent | is never reserved |
| accepted | is given back |
| refused as wrong | stays used |
| refused for another reason, such as a lockout or logon hours | is given back, since directories don't count it |
| answered as not checked, since no domain controller is available | is given back |
| sent, but not answered | stays used, since the directory may have counted it |

If the cluster doesn't answer in time, a try that should not stay used is given back in the background.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import Final, Protocol
from uuid import uuid4

from frontends.errors import AmbiguousName, BindNotChecked, NoDecision
from frontends.password.directories import Directories
from frontends.password.results import NO_ACCOUNT, OTHER_COMPUTER, PASSWORD_MAX, RefusedPassword, RightPassword
from frontends.sign_in.admission import FrontEndAdmission
from frontends.sign_in.sign_in import outage_of
from watchword import errors

REFUSED_AFTER_S = 2.0  # no password is refused sooner, so that timing doesn't reveal who exists
_SLOW_KEPT_S: Final = 15 * 60
_SLOW_S_MAX: Final = 20.0
GIVE_BACK_PAUSES_S = (1.0, 2.0, 4.0, 8.0, 16.0, 32.0)
_GIVING_BACK_MAX: Final = 1_024
_giving_back: Final[set[asyncio.Task[None]]] = set()  # the event loop keeps only weak references to tasks


class Allowance(Protocol):
    """The cluster's calls for one password. They differ by the role of the page's certificate."""

    async def reserve(self, account: RightPassword, request_id: str) -> str:
        """Reserve a try. Returns why there is none, or an empty string."""

    async def release(self, request_id: str, accepted: RightPassword | None) -> None:
        """Give the try back. `accepted` is the account if the directory has accepted its password."""

    async def without_account(self) -> None:
        """Ask the cluster something, so that unknown names fail like others while it is down."""

    def refuse(self, why: str, account: RightPassword) -> None:
        """Record a refusal for the account, or for the typed name if none was found."""


async def try_password(
    directories: Directories, allowance: Allowance, name: str, password: str, typed: str = "", *, logon: bool = False
) -> RightPassword | RefusedPassword:
    """Check a password within the allowance. Raises NoDecision, which includes BindUnanswered, and WatchwordError.

    `logon`: Windows checks the account's list of computers itself. A bind fails that list, after a correct password,
    because it counts as a logon at the domain controller.
    """
    request_id = uuid4().hex  # a form that arrives twice causes two binds, and so needs two tries
    obstacle: str | None = None
    tried = NO_ACCOUNT
    give_back = partial(allowance.release, request_id, None)

    async def reserve(account: RightPassword) -> str:
        nonlocal obstacle, tried
        tried = account
        with giving_back_if_unanswered(give_back):
            obstacle = await allowance.reserve(account, request_id)
        return obstacle

    if not 0 < len(password) <= PASSWORD_MAX:
        return RefusedPassword()
    try:
        found = await directories.check(name, password, typed, before_bind=reserve)
    except AmbiguousName:
        found = RefusedPassword("ambiguous_name")
    except NoDecision as error:
        allowance.refuse(outage_of(error), tried)
        if isinstance(error, BindNotChecked):
            with giving_back_if_unanswered(give_back):
                await give_back()
        raise
    if logon and isinstance(found, RefusedPassword) and found.because == OTHER_COMPUTER and found.account.directory_id:
        found = found.account
    if isinstance(found, RefusedPassword):
        allowance.refuse(found.because, found.account)
    if obstacle is None:
        await allowance.without_account()
    elif not obstacle and not (isinstance(found, RefusedPassword) and found.is_wrong):
        with giving_back_if_unanswered(give_back):
            await allowance.release(request_id, found if isinstance(found, RightPassword) else None)
    return found


@contextmanager
def giving_back_if_unanswered(give_back: Callable[[], Awaitable[None]]) -> Iterator[None]:
    """A reservation may have been applied although its answer is missing, and a release may not."""
    try:
        yield
    except errors.Unavailable:
        if len(_giving_back) < _GIVING_BACK_MAX:
            _giving_back.add(task := asyncio.create_task(_give_back(give_back)))
            task.add_done_callback(_giving_back.discard)
        raise


async def _give_back(give_back: Callable[[], Awaitable[None]]) -> None:
    with suppress(errors.WatchwordError):
        for pause_s in GIVE_BACK_PAUSES_S:
            await asyncio.sleep(pause_s)
            with suppress(errors.Unavailable):
                await give_back()
                return


class RefusalPace:
    """Makes each refusal as slow as the slowest recent one, since only names that exist have to wait for a bind."""

    def __init__(self) -> None:
        self._slowest_s = self._until_s = 0.0

    async def wait(self, began_s: float, admission: FrontEndAdmission) -> None:
        """`began_s` is the event loop's time at which the check began."""
        admission.step_aside()
        now_s = asyncio.get_running_loop().time()
        taken_s = min(now_s - began_s, _SLOW_S_MAX)
        if taken_s >= self._slowest_s or now_s >= self._until_s:
            self._slowest_s = taken_s
            self._until_s = now_s + _SLOW_KEPT_S
        await asyncio.sleep(max(REFUSED_AFTER_S, self._slowest_s) - taken_s)
