"""The records and tables of a break-in. The rules in `core.records` apply."""

from enum import StrEnum
from typing import Final

from cluster.state.core.records import Record
from cluster.state.core.store import KEPT, RESTORED, Table


class Kind(StrEnum):
    """What can be left to do, in the order of the work. The gRPC API and the command line have the same words."""

    KEK = "key-encryption-key"
    AUTHORITY = "authority"
    STAFF = "staff"
    SITE = "site"
    SIGNING_KEYS = "signing-keys"
    SECRETS = "secrets"
    EMAILS = "emails"
    PHONES = "phones"
    PASSKEYS = "passkeys"
    APPS = "apps"
    RECOVERY_CODES = "recovery-codes"
    HARDWARE = "hardware"
    PINS = "pins"
    STORE_APPS = "privacyidea"


REVIEWED_AS_A_WHOLE: Final = (Kind.STAFF, Kind.SITE)
REVIEWED_BY_USER: Final = (Kind.EMAILS, Kind.PHONES, Kind.PASSKEYS)
ADDRESSES: Final = ("mail", "phone", "backup_phone")  # the fields of a user that need a review


class BreakIn(Record, frozen=True):
    """The latest break-in. `began_ms` is 0 if that time is unknown."""

    recorded_ms: int
    began_ms: int = 0
    has_new_kek: bool = False
    keys_ms: int = 0  # when the certificate authority became new as well; until then, the intruder learns every secret
    confirmed: tuple[Kind, ...] = ()  # of REVIEWED_AS_A_WHOLE
    is_accepted: bool = False  # an operator has accepted whatever was left
    # `new_keys` sets these two, and they outlast the break-in.
    limits_recipients: bool = False  # nodes seal only for the recipients in the site file
    needs_kit: bool = False  # the site had a recovery kit, which became useless

    @property
    def stamp(self) -> int:
        """Sessions, links and each user's `Recovery` carry this number, and count only while it stays the same."""
        return self.keys_ms or self.recorded_ms


class Recovery(Record, frozen=True):
    """How far one user has come since the new keys. The table's key is the user id."""

    stamp: int
    trusted: tuple[str, ...] = ()  # email addresses, phone numbers, IDs of passkeys and the version of a PIN
    needs_link: bool = False  # the user lacks a method for some application, even if another method works
    retiring: tuple[str, ...] = ()  # the tokens and the PIN that are deleted once the setup link has been sent


BREAK_IN: Final = Table("break_in", BreakIn, later_fields=2)  # at most one record, under the key SINGLE
RECOVERIES: Final = Table("break_in_users", Recovery, of_user=RESTORED, revoked=KEPT)
EXPOSED_VALUES: Final = Table("break_in_values", bool)  # by the digests of the site's secrets from before the new keys
