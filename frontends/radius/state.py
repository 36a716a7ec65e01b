"""Encrypts the progress of a sign-in into the State attribute of a challenge (RFC 2865, section 5.24).

Any server can continue from it. A State is valid for one user at one client, and for a limited time. It never replaces
a code: a user who sends an old State again still needs a valid code. Only the State of a password change follows the
code, and the cluster allows one change for it.
"""

import time
from collections.abc import Callable
from dataclasses import dataclass, field
from enum import StrEnum, auto

import msgspec

from frontends.radius.errors import StateTooLarge
from frontends.radius.packets import VALUE_BYTES_MAX
from frontends.sealing import seal, unseal
from frontends.sign_in.steps import Stage
from watchword.first_factor_calls import ChangeProof

PURPOSE = b"watchword radius state 1"


class Unusable(StrEnum):
    """Why a sign-in can't continue from a State. The log has these values."""

    TOO_LATE = auto()
    # Changed on its way, or of another user, client or `state_key`. The encryption can't tell these apart.
    UNRECOGNIZED = auto()
    OTHER_RELEASE = auto()
    NOT_IN_CLUSTER = auto()  # the cluster no longer has its large part
    OPTIONS_CHANGED = auto()


class Expired(msgspec.Struct, frozen=True, array_like=True):
    """A password that must be changed. `new` is a digest of the one to confirm, and `rounds` counts those entered."""

    password: str
    proof: ChangeProof
    new: bytes = b""
    rounds: int = 0

    def __repr__(self) -> str:
        return "Expired()"


class Progress(msgspec.Struct, frozen=True, array_like=True):
    """The progress of a sign-in.

    - `attributes`: an upstream server's, encoded as in a packet. They are for the Access-Accept or, at stage UPSTREAM,
      hold the State of that server's challenge.
    - `user`: the name in the cluster, if it differs from the typed name.
    - `server`: the upstream server that sent the challenge.
    - `challenge`: the id of the open challenge in the cluster.
    - `method`: the method of the challenge, at the stages RINGING and PIN.
    - `choices`: how many challenges the user has requested.
    - `without_codes`: the user has no code that is allowed here, so prompts don't ask for one.
    - `expired`: the second factor leads to a password change, and not to an acceptance.
    """

    stage: Stage
    attributes: bytes = b""
    user: str = ""
    group: str = ""
    passcode: str = ""
    new_pin: str = ""
    server: str = ""
    challenge: bytes = b""
    method: str = ""
    choices: int = 0
    without_codes: bool = False
    expired: Expired | None = None

    def __repr__(self) -> str:
        return f"Progress({self.stage.name})"  # without passcode and PIN


@dataclass(frozen=True, slots=True)
class SplitProgress:
    """Progress whose large part is stored in the cluster, by its id there and the key that decrypts it.

    It is encoded as a map, not as an array: a server that does not know this class then refuses the State. Otherwise it
    could accept the user without the attributes in that part.
    """

    progress: Progress
    id: bytes
    key: bytes = field(repr=False)


class _Sealed(msgspec.Struct, frozen=True, array_like=True):
    until_s: int
    progress: Progress | SplitProgress


class StateSealer:
    """Seals and opens States. `now_s` is the wall clock, which must be roughly the same on all servers."""

    def __init__(self, state_key: bytes, valid_s: int, now_s: Callable[[], float] = time.time) -> None:
        self._state_key = state_key
        self._valid_s = valid_s
        self._now_s = now_s

    def seal(self, progress: Progress | SplitProgress, client: str, user: str) -> bytes:
        """Return the State. Raises StateTooLarge if it does not fit into one attribute."""
        text = msgspec.msgpack.encode(_Sealed(int(self._now_s()) + self._valid_s, progress))
        return sealed_state(self._state_key, PURPOSE, text, _state_binding(client, user))

    def open(self, state: bytes, client: str, user: str) -> Progress | SplitProgress | Unusable:
        text = unseal(self._state_key, PURPOSE, state, _state_binding(client, user))
        if text is None:
            return Unusable.UNRECOGNIZED
        try:
            opened = msgspec.msgpack.decode(text, type=_Sealed)
        except msgspec.DecodeError:
            return Unusable.OTHER_RELEASE
        return opened.progress if self._now_s() < opened.until_s else Unusable.TOO_LATE


def sealed_state(state_key: bytes, purpose: bytes, text: bytes, bound_to: bytes) -> bytes:
    """Seal a text as a State without a zero byte, at which gateways such as ocserv cut it. Raises StateTooLarge.

    Each try has a new salt. The longest State needs three tries on average.
    """
    while True:
        state = seal(state_key, purpose, text, bound_to)
        if len(state) > VALUE_BYTES_MAX:
            raise StateTooLarge(f"the State has {len(state)} bytes, more than the {VALUE_BYTES_MAX} of an attribute")
        if 0 not in state:
            return state


def _state_binding(client: str, user: str) -> bytes:
    return client.encode() + b"\0" + user.encode()
