"""What a directory says of a password."""

from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class RightPassword:
    """`name`: the person's in the cluster, as the directory spells it; empty if it was not looked up.

    `others`: the person's further names there. The cluster may still have one of these.
    """

    name: str = ""
    others: tuple[str, ...] = field(default=(), compare=False)


@dataclass(frozen=True, slots=True)
class RefusedPassword:
    """`because`: the reason for the log, such as `password_expired`."""

    because: str = "wrong_password"
