"""The records and tables of members, keys and backups. The rules in `core.records` apply."""

from typing import Final

from cluster.state.core.fates import Fate, Kind, Restore, Unlisted
from cluster.state.core.records import Record
from cluster.state.core.store import Table

MEMBER_NAME_BYTES_MAX: Final = 128
MEMBER_ADDRESS_BYTES_MAX: Final = 262  # a host name of 255 bytes, and a port
MEMBERS_MAX: Final = 7
RELEASE_BYTES_MAX: Final = 64
KEK_ID_BYTES_MAX: Final = 64
KEKS_HELD_MAX: Final = 8
FORMER_MEMBERS_KEPT: Final = 256  # the latest ones
INVITATIONS_MAX: Final = 64  # including used and expired ones that are still kept
INVITATION_MS_MIN: Final = 60 * 1000
INVITATION_MS_MAX: Final = 7 * 24 * 3600 * 1000
INVITATION_KEPT_MS: Final = 24 * 3600 * 1000  # after expiry, so that a node that comes too late is told why
INVITATION_ID_BYTES: Final = 16
INVITATION_SECRET_BYTES: Final = 16
JOIN_CODE_MS: Final = 3600 * 1000
JOIN_CODES_MAX: Final = 64  # including used and expired ones that are still kept
JOIN_CODE_MACHINES_MAX: Final = 16
LOCATIONS_KEPT: Final = 128  # beyond this number, those of removed machines are deleted
MEMBER_ID_BYTES: Final = 16
BACKUP_RECIPIENTS_MAX: Final = 16
RECIPIENT_ID_BYTES_MAX: Final = 64
INDEX_BYTES: Final = 8
STATE_DIGEST_BYTES: Final = 32


class Member(Record, frozen=True):
    """A node of the cluster. The table's key is its member id."""

    name: str
    peer_address: str
    client_address: str
    voter: bool = True
    # the member is being removed; its record is deleted once a configuration without it is applied
    leaving: bool = False

    @property
    def settled(self) -> bool:
        """Whether no change of this member is in progress."""
        return self.voter and not self.leaving


class MemberReport(Record, frozen=True):
    """What a member last reported about itself. The table's key is its member id."""

    command_version: int  # the highest version of commands that it can apply
    release: str
    kek_ids: tuple[str, ...] = ()  # of the key-encryption keys that it has
    data_key_number: int = 0
    reported_ms: int = 0


class Location(Record, frozen=True):
    """Where a machine is. The table's key is the name of the machine, or of its node.

    `configured` is what the node last reported from its configuration. It reports only a change, so that it does not
    undo an operator's command.
    """

    name: str
    configured: str = ""


class FormerMember(Record, frozen=True):
    """A member that was removed. The table's key is its member id. Ids are random, so none is reused."""

    name: str
    removed_ms: int


class AnnouncedRestore(Record, frozen=True):
    """A restore whose notice the cluster sends: the incarnation that it began, and the former nodes' peer addresses."""

    counter: int
    incarnation_id: str
    at_ms: int
    peers: tuple[str, ...]


class Failover(Record, frozen=True):
    """The failover or real restore that began this incarnation. A drill or a rehearsal has none, and fences nobody."""

    at_ms: int
    last_ms: int  # the stamp of the last entry that the first node had
    from_incarnation: str  # the id of the incarnation that it had belonged to
    first: Member
    names: tuple[str, ...]  # of the replaced nodes
    peers: tuple[str, ...]  # their peer addresses
    # The nodes that an earlier restore separates from this failover still get only its notice. Since version 16.
    restore: AnnouncedRestore | None = None


class Reached(Record, frozen=True):
    """The last entry that a restore or a failover has read of a history on the site's line."""

    incarnation: str  # its name, such as 2-1f0c9a3e
    index: int
    term: int
    stamp_ms: int
    digest: bytes


class Origin(Record, frozen=True):
    """The restore or failover that began an incarnation. The table's key is that incarnation's counter, in 8 bytes."""

    at_ms: int
    is_failover: bool
    index: int  # this and `last_ms` belong to the last entry that it has taken over
    last_ms: int
    from_counter: int
    from_incarnation: str
    is_announced: bool = False  # the audit trail has its event
    nodes: int = 0  # how many the replaced cluster had; 0 once the site has had as many again
    awaited: tuple[str, ...] = ()  # the names of those that have not joined since
    joined_ms: int = 0  # when the last of them joined, or the site was complete
    migrated: tuple[str, ...] = ()  # the changes of `migrations.upgrade_records`, until they are announced
    has_undone_callers: bool = False  # stored by 0.11.0, in place of `undone_callers`
    # Since version 16, what it has taken for the site's line, and the operator's answers:
    reached: tuple[Reached, ...] = ()
    others: tuple[str, ...] = ()  # the names of the incarnations that were not the site's
    undone_callers: tuple[str, ...] = ()


class Trial(Record, frozen=True):
    """Marks a cluster as a rehearsal. Its services answer only on loopback and to `networks`."""

    began_ms: int
    networks: tuple[str, ...]


class Invitation(Record, frozen=True):
    """Lets one new node join, once. The table's key is the invitation's id."""

    secret_digest: bytes  # SHA-256 of a random secret
    expires_ms: int
    invited_by: str  # an identity, stored as in Attempt
    member_id: str = ""  # of the node that joined with it
    key_digest: bytes = b""  # of that node's public key
    name: str = ""  # set if the invitation came from a join code: the only name that the node may take
    services: tuple[str, ...] = ()  # of that join code


class Admitted(Record, frozen=True):
    """A machine that has used a join code. `enrolled_ms` is that of its record if it has no node."""

    name: str
    enrolled_ms: int = 0


class JoinCode(Record, frozen=True):
    """Lets a number of machines join. The table's key is the SHA-256 of the code's secret."""

    expires_ms: int
    machines: int
    with_node: bool
    services: tuple[str, ...]  # empty: all, or after a restore those of the machine's name
    admitted: tuple[Admitted, ...] = ()


class Transfer(Record, frozen=True):
    """The latest request to transfer leadership. Without `to_member`, any other voter may take over."""

    from_member: str
    to_member: str
    asked_ms: int


class KeyRotation(Record, frozen=True):
    """The latest rotation of the keys with which nodes encrypt their files (see `key_rotation`)."""

    number: int  # for each number every node makes a new data key
    kek_id: str = ""  # the key-encryption key in force
    previous_kek_id: str = ""  # the key being replaced, while files are wrapped under both
    retired_kek_id: str = ""  # the key replaced last; not needed after all members have reported `number`
    asked_by: str = ""  # an identity, stored as in Attempt
    asked_ms: int = 0


class BackupRequest(Record, frozen=True):
    """An operator's latest request for a scheduled backup. Any backup of the entry `index` or later fulfills it."""

    at_ms: int
    index: int


class LastBackup(Record, frozen=True):
    """The latest backup. `made_by` is an identity, stored as in Attempt."""

    made_ms: int
    made_by: str
    index: int
    digest: bytes  # the running digest of the state


class Span(Record, frozen=True):
    """The entries of one incarnation that a backup folder can restore without a gap.

    Every time from `from_ms` to `until_ms` can be restored; that may be none. `backup_ms` is its newest backup's time.
    """

    incarnation: int
    first_index: int
    last_index: int
    from_ms: int
    until_ms: int
    backup_ms: int


class BackupFolder(Record, frozen=True):
    """What a member has found in its backup folder, and what has vanished from it (see `backup_folders`)."""

    path: str
    is_shared: bool
    keep: tuple[int, int, int, int]  # the retention: hourly, daily, weekly and monthly
    spans: tuple[Span, ...]
    lost: tuple[Span, ...]
    lost_ms: int  # when the latest loss was found, or 0
    authority_ms: int  # when the certificate authority was last replaced, or 0
    seen_ms: int  # the log's time when the member made this report


class Compared(Record, frozen=True):
    """What is known of a member's records (see `comparisons`)."""

    records_hash: bytes = b""  # its answer to the latest comparison, if it has given one
    differs_ms: int = 0  # since when the hashes differ, and no majority has this member's
    is_outvoted: bool = False  # whether a majority had another hash
    missed_ms: int = 0  # for how long it has left comparisons unanswered


# By member id.
MEMBERS: Final = Table(
    "members", Member, restore=Restore.CONVERTED, break_in=Fate.HARMLESS, differences=Unlisted.OF_NODES
)
# By member id.
MEMBER_REPORTS: Final = Table(
    "member_reports", MemberReport, restore=Restore.EMPTIED, break_in=Fate.ENDED, differences=Unlisted.OF_NODES
)
LOCATIONS: Final = Table(
    "locations", Location, restore=Restore.KEPT, break_in=Fate.HARMLESS, differences=Unlisted.OF_NODES
)
# By member id.
FORMER_MEMBERS: Final = Table(
    "former_members", FormerMember, restore=Restore.CONVERTED, break_in=Fate.HARMLESS, differences=Unlisted.OF_NODES
)
# By id.
INVITATIONS: Final = Table(
    "invitations", Invitation, later_fields=2, restore=Restore.CLOSED, break_in=Fate.ENDED, differences=Unlisted.ENDED
)
# A restore drops them, since they may have been used.
JOIN_CODES: Final = Table(
    "join_codes", JoinCode, restore=Restore.EMPTIED, break_in=Fate.ENDED, differences=Unlisted.ENDED
)
ORIGINS: Final = Table(
    "origins", Origin, later_fields=5, restore=Restore.EXTENDED, break_in=Fate.HARMLESS, differences=Unlisted.OF_NODES
)
# At most one, under SINGLE. A drill or a trial restore must not fence the cluster that it was made from.
FAILOVER: Final = Table(
    "failover", Failover, later_fields=1, restore=Restore.EMPTIED, break_in=Fate.ENDED, differences=Unlisted.OF_NODES
)
# At most one, under SINGLE.
TRIAL: Final = Table("trial", Trial, restore=Restore.EXTENDED, break_in=Fate.HARMLESS)
# At most one, under SINGLE.
LAST_BACKUP: Final = Table(
    "last_backup", LastBackup, restore=Restore.KEPT, break_in=Fate.HARMLESS, differences=Unlisted.REPORTED
)
# At most one, under SINGLE.
BACKUP_REQUEST: Final = Table(
    "backup_request", BackupRequest, restore=Restore.EMPTIED, break_in=Fate.ENDED, differences=Unlisted.REPORTED
)
# By member id.
BACKUP_FOLDERS: Final = Table(
    "backup_folders", BackupFolder, restore=Restore.CONVERTED, break_in=Fate.HARMLESS, differences=Unlisted.REPORTED
)
# At most one, under SINGLE.
TRANSFERS: Final = Table(
    "transfers", Transfer, restore=Restore.EMPTIED, break_in=Fate.ENDED, differences=Unlisted.OF_NODES
)
# At most one, under SINGLE. A restored cluster's only member starts with a new data key, under the key that the restore
# was given.
KEY_ROTATIONS: Final = Table("key_rotations", KeyRotation, restore=Restore.EMPTIED, break_in=(Kind.KEK,))
# When the latest one began, under SINGLE.
COMPARISON: Final = Table(
    "comparison", int, restore=Restore.EMPTIED, break_in=Fate.ENDED, differences=Unlisted.OF_NODES
)
# By member id.
COMPARED: Final = Table(
    "compared", Compared, restore=Restore.EMPTIED, break_in=Fate.ENDED, differences=Unlisted.OF_NODES
)
