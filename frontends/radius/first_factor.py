"""The interface and results of a password check, by a directory or by upstream servers (`upstream.py`)."""

from dataclasses import dataclass, field
from typing import Protocol

from frontends.password.results import NO_ACCOUNT, RightPassword
from frontends.radius.packets import Attribute, Request, Type
from frontends.radius.typed import Typed, name_of
from frontends.sign_in.accounts import PasswordCheck


@dataclass(frozen=True, slots=True)
class Authenticated:
    """A user whose password is correct.

    `name` is the name as the directory or upstream server spells it, or empty if unknown. `attributes` are added to an
    Access-Accept. `others` are the user's other names in the directory, and `directory_id` is the permanent ID there.
    """

    name: str = ""
    attributes: tuple[Attribute, ...] = ()
    others: tuple[str, ...] = field(default=(), compare=False)
    directory_id: str = field(default="", compare=False)


@dataclass(frozen=True, slots=True)
class Refused:
    """A failed password check. `because` is the reason for the log, such as `password_expired`.

    `attributes` are added to an Access-Reject.
    """

    because: str = "wrong_password"
    attributes: tuple[Attribute, ...] = ()
    account: RightPassword = field(default=NO_ACCOUNT, compare=False, repr=False)


@dataclass(frozen=True, slots=True)
class UpstreamChallenge:
    """An upstream server's Access-Challenge, with its State and the other attributes."""

    server: str
    attributes: tuple[Attribute, ...]


class FirstFactor(Protocol):
    """A password check by a directory or by upstream servers."""

    async def check(
        self, user: str, password: Typed, request: Request, challenge: UpstreamChallenge | None = None
    ) -> Authenticated | UpstreamChallenge | Refused:
        """Check a password. Raises NoDecision if no server answers.

        With a `challenge`, `password` is the user's response to it. Only the challenge's State is sure to be present.
        """
        ...


class DirectoryCheck:
    """Adapts a directory to the protocols `FirstFactor` and `UserLookup`."""

    def __init__(self, directory: PasswordCheck) -> None:
        self._directory = directory
        self.look_up = directory.look_up

    async def check(
        self, user: str, password: Typed, request: Request, _challenge: UpstreamChallenge | None = None
    ) -> Authenticated | Refused:
        typed = name_of(request.value(Type.USER_NAME) or b"", password.encoding)
        found = await self._directory.check(user, password.text, typed)
        return (
            Authenticated(found.name, others=found.others, directory_id=found.directory_id)
            if isinstance(found, RightPassword)
            else Refused(found.because, account=found.account)
        )
