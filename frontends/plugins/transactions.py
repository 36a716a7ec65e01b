"""Transactions are sign-ins that take several requests, such as a prompt followed by a code, or a PIN change.

The transaction id is the sealed progress itself, so any web server can continue. It is valid for one user of one
client, for five minutes or until the user is accepted. It never replaces a code. Without `first_factor`, it has at most
253 characters, because the FreeRADIUS plug-in puts it into an attribute.
"""

import hashlib
import os

from msgspec import Struct

from frontends.sign_in.cluster import Storage, claim
from frontends.sign_in.logons import Logon
from frontends.sign_in.steps import Stage
from frontends.web.forms import FormSealer
from watchword.names import normalised_name

VALID_S = 300
PURPOSE = "watchword plug-in transaction 1"
USER_BYTES = 8
REFUSED = "refused"  # a transaction ID with which every request fails


class Progress(Struct, frozen=True, array_like=True, omit_defaults=True):
    """The progress of a transaction. `passcode` is the accepted one, whose PIN must be changed."""

    stage: Stage
    passcode: str = ""
    new_pin: str = ""
    challenge_id: str = ""
    method: str = ""  # the one that waits for the PIN
    logon: Logon | None = None  # with `first_factor`, a transaction without this can only fail
    logon_s: int = 0  # when the password was given

    def __repr__(self) -> str:
        return f"Progress({self.stage.name})"  # without passcode and PIN


class _Sealed(Struct, frozen=True, array_like=True):
    user: bytes
    progress: Progress
    number: bytes


class Transactions:
    def __init__(self, forms: FormSealer, cluster: Storage) -> None:
        self._forms = forms
        self._cluster = cluster

    def begin(self, client: str, user: str, progress: Progress) -> str:
        """Return a new transaction id."""
        return self._forms.seal(f"{PURPOSE} {client}", _Sealed(_short(user), progress, os.urandom(4)), VALID_S)

    def open(self, transaction_id: str, client: str, user: str | None) -> Progress | None:
        """Return the progress; None if it has expired or is another client's or user's. `user=None` matches any."""
        sealed = self._forms.open(f"{PURPOSE} {client}", transaction_id, _Sealed)
        if sealed is None or (user is not None and sealed.user != _short(user)):
            return None
        return sealed.progress

    async def finish(self, used_id: str, user: str) -> bool:
        """Mark a transaction or a challenge as used. Returns False if it was used before, at any web program.

        A challenge needs its own mark, because Base64 allows several spellings of one transaction id.
        """
        mark = self._forms.request_id(PURPOSE, used_id)
        if await self._cluster.find_continuation(user, mark) is not None:
            return False
        return await claim(self._cluster, user, mark, os.urandom(16), seconds=VALID_S)


def _short(user: str) -> bytes:
    return hashlib.blake2b(normalised_name(user).encode(), digest_size=USER_BYTES).digest()
