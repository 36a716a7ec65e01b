"""Remembers the codes with which a user has bound to the LDAP proxy, so that their repetition counts as no failure.

Some applications keep the password field, and bind with it again for days, once for each of the user's devices. A
remembered code is refused at that application even if it becomes valid again. Otherwise it would be a free guess.
"""

from hashlib import blake2b
from typing import Final

import msgspec

from cluster.state.core import features
from cluster.state.core.context import Context
from cluster.state.core.store import REQUEST_KEY, SINGLE, Transaction
from cluster.state.sign_in.records import BOUND_CODES

CODES_KEPT: Final = 32  # of a user: those that were sent most recently
_DIGEST_BYTES: Final = 8


def note_code(
    transaction: Transaction, user_key: bytes, application: str, code: str, context: Context, *, accepted: bool
) -> bool:
    """Remember an accepted code, or renew a remembered one. Returns whether it was remembered before."""
    if (
        context.command_version < features.BOUND_CODES
        or not code
        or application not in context.applications.get("ldap", ())
    ):
        return False
    key = transaction.read(REQUEST_KEY, SINGLE)
    assert key is not None, "every state has one"
    text = msgspec.msgpack.encode((application, code))
    digest = blake2b(text, key=key.key, person=b"bound code", digest_size=_DIGEST_BYTES).digest()
    known_digests = transaction.read(BOUND_CODES, user_key) or ()
    if accepted or digest in known_digests:
        others = (each for each in known_digests if each != digest)
        transaction.write(BOUND_CODES, user_key, (*others, digest)[-CODES_KEPT:])
    return digest in known_digests
