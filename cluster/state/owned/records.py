"""The records and tables of programs that own their users. The rules in `core.records` apply."""

from typing import Final

from cluster.state.core.fates import Fate, Restore, Unlisted
from cluster.state.core.records import Record
from cluster.state.core.store import DISCARDED, ERASED, Table

RECEIPT_MS: Final = 15 * 60 * 1000
CONFIRMATION_MS: Final = 15 * 60 * 1000  # how long a new authenticator app waits for its first code


class Owner(Record, frozen=True):
    """A program with users of its own. The table's key is the application's name."""

    users_max: int


class Receipt(Record, frozen=True):
    """An owned user's latest proof of the second factor. The table's key is the user ID."""

    request_id: str
    at_ms: int


OWNERS: Final = Table("owners", Owner, restore=Restore.KEPT, break_in=Fate.WITH_SITE, differences=Unlisted.OF_SITE_FILE)
RECEIPTS: Final = Table(
    "receipts",
    Receipt,
    of_user=DISCARDED,
    revoked=ERASED,
    restore=Restore.EMPTIED,
    break_in=Fate.SIGNED_OUT,
    differences=Unlisted.ENDED,
)
