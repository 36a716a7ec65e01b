"""The records and tables of the outbox. The rules in `core.records` apply."""

from enum import IntEnum
from typing import Final

from cluster.state.core.fates import Fate, Restore, Unlisted
from cluster.state.core.records import Record
from cluster.state.core.store import DISCARDED, ENDED, KEPT, RESTORED, Table

MAILS_MAX: Final = 200_000
MAILS_OF_A_USER_MAX: Final = 100
MAILS_TAKEN_MAX: Final = 50  # by one command
MAIL_ERROR_CHARACTERS_MAX: Final = 128
MAIL_WAIT_MS_MAX: Final = 7 * 24 * 3600 * 1000


class MailKind(IntEnum):
    """The purpose of an email. The numbers match the gRPC API."""

    NEW_USER = 1
    ENROLMENT = 2
    UPDATED_USER = 3
    INITIAL_PIN = 4
    CHOOSE_PIN = 5
    CONFIRMATION = 6
    LOCKED_OUT = 7


class Mail(Record, frozen=True):
    """An email in the outbox. The table's key has 16 bytes, and keys sort in the order of creation."""

    kind: MailKind
    user_id: str
    to: str
    language: str
    created_ms: int
    pin: str = ""  # an initial PIN or a confirmation code, in plain text until the email is sent
    changed: tuple[str, ...] = ()
    begun_ms: int = 0  # when the last attempt without a known result began
    # The current attempt: the epoch of the connector's lease, and the id of the request that took the email.
    begun_epoch: int = 0
    begun_by: str = ""
    next_ms: int = 0
    attempts: int = 0  # the number of failed attempts
    error: str = ""
    link: bytes = b""  # the secret of a link to the portal, until the email is sent
    device: tuple[str, ...] = ()  # since command version 7: what happened to a device, its kind, and its name


# Waiting emails, by id.
MAILS: Final = Table(
    "mails", Mail, later_fields=2, in_order=True, restore=Restore.KEPT, break_in=Fate.HELD, differences=Unlisted.EMAIL
)
# Permanently failed emails, by id.
MAILS_FAILED: Final = Table(
    "mails_failed",
    Mail,
    later_fields=2,
    in_order=True,
    restore=Restore.KEPT,
    break_in=Fate.HELD,
    differences=Unlisted.EMAIL,
)
# The ids of a user's emails in both tables, by user id.
USER_MAILS: Final = Table(
    "user_mails",
    tuple[bytes, ...],
    of_user=DISCARDED,
    revoked=ENDED,
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
    differences=Unlisted.EMAIL,
)
# Users who still await their welcome email.
UNWELCOMED: Final = Table(
    "unwelcomed",
    bool,
    of_user=RESTORED,
    revoked=KEPT,
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
    differences=Unlisted.EMAIL,
)
# Users who were sent a link to enroll.
INVITED: Final = Table(
    "invited",
    bool,
    of_user=RESTORED,
    revoked=KEPT,
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
    differences=Unlisted.EMAIL,
)
# The ids of waiting emails that go before the others, because a user is waiting for them.
AWAITED_MAILS: Final = Table(
    "awaited_mails", bool, in_order=True, restore=Restore.KEPT, break_in=Fate.HARMLESS, differences=Unlisted.EMAIL
)
# Likewise, those of security notices.
NOTICE_MAILS: Final = Table(
    "notice_mails", bool, in_order=True, restore=Restore.KEPT, break_in=Fate.HARMLESS, differences=Unlisted.EMAIL
)
# When the last notice of a lockout was written.
LOCKOUT_NOTICES: Final = Table(
    "lockout_notices",
    int,
    of_user=DISCARDED,
    revoked=KEPT,
    restore=Restore.EMPTIED_IF_CLOCK_IS_EARLIER,
    break_in=Fate.HARMLESS,
    differences=Unlisted.EMAIL,
)
# Likewise, for a lock without a password.
LONG_LOCK_NOTICES: Final = Table(
    "long_lock_notices",
    int,
    of_user=DISCARDED,
    revoked=KEPT,
    restore=Restore.EMPTIED_IF_CLOCK_IS_EARLIER,
    break_in=Fate.HARMLESS,
    differences=Unlisted.COUNTS,
)
