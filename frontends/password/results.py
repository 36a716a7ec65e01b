"""The results of a password check."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

PASSWORD_MAX = 1024  # characters, on web pages
OTHER_COMPUTER = "not_from_this_computer"  # a reason: the account's "Log On To" list lacks the domain controller


@dataclass(frozen=True, slots=True)
class RightPassword:
    """A correct password. `name` is the user's cluster name as the directory spells it, or empty if not looked up.

    `others` holds the user's other names in the directory, one of which the cluster may still use. `directory_id` is
    the entry's permanent ID, in the form that the directory connector stores. `is_own`: it may be an account in
    `bind_name`; see `own_accounts`. `password_ms` is as in `account_state.password_ms_of`.
    """

    name: str = ""
    others: tuple[str, ...] = field(default=(), compare=False)
    directory_id: str = field(default="", compare=False)
    is_own: bool = field(default=False, compare=False)
    password_ms: int = field(default=0, compare=False)


NO_ACCOUNT = RightPassword()


@dataclass(frozen=True, slots=True)
class RefusedPassword:
    """A rejected password. `because` is the reason for the log, such as `password_expired`.

    `is_barred`: the password is known to be correct, but the account is disabled or has expired.
    `account` is empty unless the directory has found the account.
    `is_changeable`: the password has expired, and the user may change it after a second factor.
    """

    because: str = "wrong_password"
    is_barred: bool = field(default=False, compare=False)
    account: RightPassword = field(default=NO_ACCOUNT, compare=False, repr=False)
    is_changeable: bool = field(default=False, compare=False)

    @property
    def is_wrong(self) -> bool:
        """Whether the directory has counted this as a failure."""
        return self.because == "wrong_password"

    @property
    def is_expired(self) -> bool:
        """Whether the password must be changed. Directories say so only if it is correct."""
        return self.because in {"password_expired", "password_must_be_changed"}


# Called before each bind with the account, which is empty if it was not looked up. A returned reason stops the bind.
BeforeBind = Callable[[RightPassword], Awaitable[str]]
