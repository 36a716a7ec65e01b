"""The results of a password check."""

from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class RightPassword:
    """A correct password. `name` is the user's cluster name as the directory spells it, or empty if not looked up.

    `others` holds the user's other names in the directory, one of which the cluster may still use. `directory_id` is
    the entry's permanent ID, in the form that the directory connector stores.
    """

    name: str = ""
    others: tuple[str, ...] = field(default=(), compare=False)
    directory_id: str = field(default="", compare=False)


@dataclass(frozen=True, slots=True)
class RefusedPassword:
    """A rejected password. `because` is the reason for the log, such as `password_expired`."""

    because: str = "wrong_password"
