"""Encrypts the progress of a sign-in into the State attribute of a challenge (RFC 2865, section 5.24).

Any server can continue from it. A State is valid for one user at one client, and for a limited time. It never replaces
a code: a user who sends an old State again still needs a valid code. Only the State of a password change follows the
code, and the cluster allows one change for it.
"""

import time
from collections.abc import Callable
from dataclasses import dataclass, field

import msgspec

from frontends.radius.errors import StateTooLarge
from frontends.radius.packets import VALUE_BYTES_MAX
from frontends.sealing import seal, unseal
from frontends.sign_in.steps import Stage
from watchword.first_factor_calls import ChangeProof

PURPOSE = b"watchword radius state 1"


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
    - `without_codes`: an access rule allows no codes, so prompts don't ask for one.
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
        state = seal(self._state_key, PURPOSE, text, _bound_to(client, user))
        if len(state) > VALUE_BYTES_MAX:
            raise StateTooLarge(f"the State has {len(state)} bytes, more than the {VALUE_BYTES_MAX} of an attribute")
        return state

    def open(self, state: bytes, client: str, user: str) -> Progress | SplitProgress | None:
        """Return the progress, or None if the State has expired or is for another client, user or `state_key`."""
        text = unseal(self._state_key, PURPOSE, state, _bound_to(client, user))
        if text is None:
            return None
        try:
            opened = msgspec.msgpack.decode(text, type=_Sealed)
        except msgspec.DecodeError:  # from a release with another format
            return None
        return opened.progress if self._now_s() < opened.until_s else None


def _bound_to(client: str, user: str) -> bytes:
    return client.encode() + b"\0" + user.encode()
