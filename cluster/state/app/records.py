"""The records and tables of the app. The rules in `core.records` apply."""

import re
from enum import IntEnum
from typing import Final

from cluster.state.core.fates import Fate, Kind, Listed, Restore, Unlisted
from cluster.state.core.records import Record
from cluster.state.core.store import Table
from cluster.state.sessions.records import Proofs
from cluster.state.tokens.records import AddedBy

ACTIVATION_MS: Final = 10 * 60 * 1000
ACTIVATIONS_MAX: Final = 200_000
ACTIVATIONS_OF_A_USER_MAX: Final = 5  # one more replaces the oldest
VISIT_DIGEST_BYTES: Final = 16
SEEN_MS: Final = 3600 * 1000  # the precision of a device's last-seen time
NUMBER_CHARACTERS_MAX: Final = 8  # of the number that a user types
PUSH_ADDRESS_CHARACTERS_MAX: Final = 1_024
PUSH_P256DH_BYTES: Final = 65  # an uncompressed point of P-256
PUSH_AUTH_BYTES: Final = 16
_PUSH_ADDRESS: Final = re.compile(r"https://([a-z0-9.-]+(?::[0-9]{1,5})?)/[\x21-\x7e]*")


class AppDevice(Record, frozen=True):
    """The additional data of a token that belongs to an app. The table's key is its token id."""

    visit: bytes  # the digest of the secret that the app has on this device
    handle: bytes  # the passkey's WebAuthn user handle
    seen_ms: int  # see SEEN_MS
    push_address: str = ""
    push_p256dh: bytes = b""
    push_auth: bytes = b""
    signatures: int = 0  # the passkey's signature counter, as in PasskeyFacts


class Activation(Record, frozen=True):
    """An activation code, which registers one phone. The key is its expiry minute and `app_devices.digest_of`."""

    user_id: str
    until_ms: int
    device: str = ""  # the token id of the device that used the code
    added_by: AddedBy = AddedBy.UNKNOWN  # this and the next field are what the device will record
    added_with: Proofs = ()
    session: bytes = b""  # since command version 8: the key of the portal session that asked for the code


class Answer(IntEnum):
    """A user's answer in the app. The numbers match the gRPC API."""

    APPROVE = 1
    DECLINE = 2
    NOT_ME = 3


class Answered(IntEnum):
    """The outcome of an answer. The numbers match the gRPC API."""

    APPROVED = 1
    DECLINED = 2
    BLOCKED = 3
    WRONG_NUMBER = 4
    OVER = 5
    NOT_SIGNED = 6


def is_listed(address: str, services: str) -> bool:
    """Whether a push URL, which the phone supplies, is on one of these hosts or their subdomains."""
    found = _PUSH_ADDRESS.fullmatch(address)
    if found is None or len(address) > PUSH_ADDRESS_CHARACTERS_MAX:
        return False
    return any(found[1] == host or found[1].endswith(f".{host}") for host in services.split())


# By token id.
APP_DEVICES: Final = Table(
    "app_devices",
    AppDevice,
    restore=Restore.KEPT,
    break_in=Fate.REKEYED,
    differences=Listed(ignored=("visit", "seen_ms", "signatures", "push_address", "push_p256dh", "push_auth")),
)
# At most one, under SINGLE: see `store_app`.
STORE_APP_KEY: Final = Table("store_app_key", bytes, restore=Restore.KEPT, break_in=(Kind.STORE_APPS,))
# By expiry minute and `app_devices.digest_of`.
ACTIVATIONS: Final = Table(
    "activations",
    Activation,
    later_fields=3,
    in_order=True,
    restore=Restore.EMPTIED,
    break_in=Fate.SIGNED_OUT,
    differences=Unlisted.ENDED,
)
