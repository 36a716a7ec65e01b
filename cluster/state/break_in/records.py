"""The records and tables of a break-in. The rules in `core.records` apply."""

from typing import Any, Final

from cluster.state.core.context import Reads
from cluster.state.core.fates import Fate, Kind, Restore, Unlisted
from cluster.state.core.records import Record
from cluster.state.core.store import KEPT, RESTORED, SINGLE, TABLES, Table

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


# At most one record, under the key SINGLE.
BREAK_IN: Final = Table("break_in", BreakIn, later_fields=2, restore=Restore.KEPT, break_in=Fate.REKEYED)
RECOVERIES: Final = Table(
    "break_in_users",
    Recovery,
    of_user=RESTORED,
    revoked=KEPT,
    restore=Restore.KEPT,
    break_in=Fate.EMPTIED,
    differences=Unlisted.REVIEWS,
)
# By the digests of the site's secrets from before the new keys.
EXPOSED_VALUES: Final = Table(
    "break_in_values", bool, restore=Restore.KEPT, break_in=Fate.HARMLESS, differences=Unlisted.OF_BREAK_IN
)


def tables_of(fate: Fate | Kind) -> list[Table[Any]]:
    """The tables that have this fate after a break-in, or that leave this kind of work.

    They are sorted by name, because a digest of their records is part of a command.
    """
    tables = []
    for _, table in sorted(TABLES.items()):
        declared = table.break_in if isinstance(table.break_in, tuple) else (table.break_in,)
        if fate in declared:
            tables.append(table)
    return tables


def open_break_in(reads: Reads) -> BreakIn | None:
    found = reads.read(BREAK_IN, SINGLE)
    return None if found is None or found.is_accepted else found


def is_old(break_in: BreakIn, at_ms: int) -> bool:
    """Whether a secret of this time is from before the new keys."""
    return not break_in.keys_ms or at_ms <= break_in.keys_ms
