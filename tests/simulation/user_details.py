"""Users with their tokens, PINs and codes, as they know them. Lost answers can make their knowledge wrong."""

from dataclasses import dataclass
from random import Random

from factors.otp import Otp, code_at, step_at
from tests.simulation.clocks import true_ms
from tests.simulation.world import ShownCode, World

PERIOD_S = 15
USED_KEPT = 20


@dataclass(slots=True)
class Authenticator:
    """A user's token. `position`: the next counter that an HOTP token shows."""

    token_id: str
    otp: Otp
    hotp: bool
    skew_steps: int
    position: int = 0

    def show(self, world: World, ahead: int = 0) -> str:
        """The present code, or the one `ahead` positions later."""
        if self.hotp:
            position = self.position + ahead
            self.position = position + 1
        else:
            position = step_at(true_ms(world), PERIOD_S) + self.skew_steps + ahead
        code = code_at(self.otp, position)
        world.shown[code] = ShownCode(self.otp.secret.hex(), position, self.hotp)
        return code


class Person:
    """A user. `used`: the passcodes typed before. `pins`: each may be the right PIN, since answers get lost."""

    def __init__(self, user_id: str) -> None:
        self.user_id = user_id
        self.authenticators: list[Authenticator] = []
        self.used: list[str] = []
        self.pins: list[str] = []
        self.codes: list[str] = []  # the recovery codes and bypasses that were shown

    def pin(self, random: Random) -> str:
        return random.choice(self.pins) if self.pins else "0000"

    def typed(self, passcode: str) -> str:
        self.used = [*self.used[-USED_KEPT:], passcode]
        return passcode

    def forget(self) -> None:
        """The user was deleted, or is about to be."""
        self.authenticators, self.pins, self.codes = [], [], []


def new_pin(random: Random) -> str:
    return f"{random.randrange(10_000):04d}"  # so few that a PIN is sometimes used again
