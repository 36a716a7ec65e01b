"""What a table declares about its records: their fate in a restore, after a break-in, and in a list of differences.

development/tables.md shows these declarations for all tables. It is generated, and uses the texts of the members.
"""

from enum import Enum, StrEnum
from typing import Final, NamedTuple


class Restore(Enum):
    """What a restore or a failover does with a table. `restored_state` follows this.

    A record that may have been used up or revoked after the backup must not be KEPT.
    """

    KEPT = "The records return as they were in the backup"
    EXTENDED = "The records return, and the restore may add some"
    CONVERTED = "A function in `restored_state.py` converts each record"
    CLOSED = "A function in `restored_state.py` invalidates the records, and reports them"
    EMPTIED = "The records are dropped"
    EMPTIED_IF_CLOCK_IS_EARLIER = (
        "The records are dropped if the clock was set back, since they would silence a warning or refuse a password"
        " until it has caught up"
    )


class Kind(StrEnum):
    """What can be left to do after a break-in, in the order of the work.

    The gRPC API and the command line have the same words.
    """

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


class Fate(Enum):
    """What becomes of a table after a break-in, if it leaves no work of its own to the operator.

    If a table holds a key, a secret or a destination, either `rekeyed_state` must deal with it, or it declares the
    `Kind`s of work under which the operator does.
    """

    REKEYED = "`rekey` replaces the keys in the records, or revokes them"
    CLEANED = "`clean_site` empties the table, also in a running cluster"
    EMPTIED = "`rekey` empties the table"
    ENDED = "Every restore empties the table"
    SIGNED_OUT = "Every restore empties the table, and so do new keys in a running cluster"
    HELD = "The emails wait for the review of the address"
    WITH_SITE = "The records grant access without a key, and are reviewed with the site's users, groups and rules"
    HARMLESS = "The records have no key, and grant nothing"


class Listed(NamedTuple):
    """How `rejoin` and `restore` list a record that differs between two histories of a cluster."""

    label: str = ""  # the words before the record's subject; by default, the table's name
    ignored: tuple[str, ...] = ()  # fields: counters, timestamps, authors, and lists of records that are listed too


LISTED: Final = Listed()


class Unlisted(Enum):
    """Why `rejoin` and `restore` don't list the differences in a table."""

    COUNTS = "The records count or record sign-ins"
    ENDED = "A restore ends all records"
    REVIEWS = "Without the records, a break-in only leaves more to review"
    OF_BREAK_IN = "The records follow from that of a break-in"
    EMAIL = "The records track email"
    OF_NODES = "Each incarnation has its own nodes"
    REPORTED = "Programs report the records again"
    DERIVED = "The records follow from users, devices and rules"
    OF_SITE_FILE = "`tools/restore/revocations.py` compares the site file itself, and who may enter"
