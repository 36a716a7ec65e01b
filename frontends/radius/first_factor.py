"""The interface and the answers of other RADIUS servers. `upstream.py` and `relay.py` implement it."""

from dataclasses import dataclass, field
from typing import Protocol

from frontends.password.results import RefusedPassword
from frontends.radius.packets import Attribute, Request
from frontends.radius.typed import Typed


@dataclass(frozen=True, slots=True)
class Authenticated:
    """An upstream server's Access-Accept, whose `attributes` are added to ours.

    `name` is the name as that server spells it, or empty if unknown.
    """

    name: str = ""
    attributes: tuple[Attribute, ...] = ()


@dataclass(frozen=True, slots=True)
class Refused(RefusedPassword):
    """An upstream server's Access-Reject, whose `attributes` are added to ours."""

    attributes: tuple[Attribute, ...] = field(default=(), kw_only=True)


@dataclass(frozen=True, slots=True)
class UpstreamChallenge:
    """An upstream server's Access-Challenge, with its State and the other attributes."""

    server: str
    attributes: tuple[Attribute, ...]


class FirstFactor(Protocol):
    """Translates a password check into an exchange with upstream servers."""

    async def check(
        self, user: str, password: Typed, request: Request, challenge: UpstreamChallenge | None = None
    ) -> Authenticated | UpstreamChallenge | Refused:
        """Check a password. Raises NoDecision if no server answers.

        With a `challenge`, `password` is the user's response to it. Only the challenge's State is sure to be present.
        """
        ...
