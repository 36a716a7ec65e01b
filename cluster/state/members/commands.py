"""The commands of members, keys and backups, with the roles that may propose them."""

from cluster.state.core import answers, features
from cluster.state.core.commands import Command, Effect, Passkey, allow
from cluster.state.core.records import Record, Role
from cluster.state.members.records import BackupFolder
from cluster.state.site.records import FactsWithOwners


class AddMember(Command, frozen=True):
    """Adds a node to the cluster. The leader sends it the data, then lets it vote. `member_id` has 32 hex digits."""

    KIND = 70
    ACCESS = allow(Role.OPERATOR)
    member_id: str
    name: str
    peer_address: str
    client_address: str


class RemoveMember(Command, frozen=True):
    KIND = 71
    ACCESS = allow(Role.OPERATOR)
    member_id: str


class Invite(Command, frozen=True):
    """Invites a node to join within `lifetime_ms`. `generated`: the invitation's id, then the digest of its secret."""

    KIND = 72
    ACCESS = allow(Role.OPERATOR)
    ANSWER = answers.TEXT  # the invitation's id
    lifetime_ms: int


class Join(Command, frozen=True):
    """A new node uses the invitation that its certificate names, and becomes a member. `generated`: the member's id.

    If the node asks again with the same key, the result has the same member id.
    """

    KIND = 73
    ACCESS = allow(proposer="join/")
    ANSWER = answers.TEXT  # the member id
    secret_digest: bytes
    key_digest: bytes  # SHA-256 of the public key for the member's certificate
    name: str
    peer_address: str
    client_address: str


class SettleMember(Command, frozen=True):
    """Completes a removal: either the member is `gone` from the configuration, or the removal was abandoned."""

    KIND = 74
    ACCESS = allow(proposer="node/")
    member_id: str
    gone: bool


class TransferLeadership(Command, frozen=True):
    """Asks for another leader; without `to_member`, any other voter. `generated`: the id of the present leader."""

    KIND = 75
    ACCESS = allow(Role.OPERATOR)
    to_member: str


class SetLocation(Command, frozen=True):
    """Sets a machine's location, or removes it if empty. A node, or a machine without one, may set its own."""

    KIND = 420
    SINCE = 7
    ACCESS = allow(Role.OPERATOR, Role.AGENT, proposer="node/")
    name: str
    location: str


class ReportMember(Command, frozen=True):
    """A node reports what it can apply and which keys it has. The fields are those of MemberReport."""

    KIND = 95
    ACCESS = allow(proposer="node/")
    command_version: int
    release: str
    kek_ids: tuple[str, ...] = ()
    data_key_number: int = 0


class RaiseVersion(Command, frozen=True):
    """Raises the cluster's command version.

    The command itself has the new version, so that a node that does not know this version stops here.
    """

    KIND = 96
    ACCESS = allow(proposer="node/")
    command_version: int


class RaiseWithNewKeys(RaiseVersion, frozen=True):
    """Also replaces the nodes' data keys, which earlier releases gave to the recipients of every archive file."""

    KIND = 1422
    SINCE = 12
    ACCESS = allow(proposer="node/")


class RaiseWithMigration(RaiseVersion, frozen=True):
    """Also changes the records that earlier releases have stored: see `migrations.upgrade_records`.

    The state doesn't parse the site file, so the leader says whether the site `has_directories_apart`.
    """

    KIND = 1891
    SINCE = 15
    ACCESS = allow(proposer="node/")
    has_directories_apart: bool = False


class RaiseWithLostFacts(RaiseWithMigration, frozen=True):
    """Also stores the facts that a node has dropped from this revision of the site file: see `site.lost_facts`."""

    KIND = 1892
    SINCE = features.READABLE_SITE_FILES
    ACCESS = allow(proposer="node/")
    revision: int = 0
    facts: FactsWithOwners = FactsWithOwners()


class RotateKeys(Command, frozen=True):
    """Asks every node to create a new data key. With `kek_id`, the cluster also switches to that key-encryption key.

    `generated` is the id of the current key-encryption key.
    """

    KIND = 90
    ACCESS = allow(Role.OPERATOR)
    kek_id: str = ""


class FinishKeyExchange(Command, frozen=True):
    """Ends the exchange of a key-encryption key: since rotation `number`, no member needs the old one."""

    KIND = 91
    ACCESS = allow(proposer="node/")
    number: int


class RecordBackup(Command, frozen=True):
    """Records that an operator or a node made a backup. `generated` is a BackupMade."""

    KIND = 100
    ACCESS = allow(Role.OPERATOR, proposer="node/")
    recipients: tuple[str, ...] = ()  # the ids of the recovery keys that can decrypt it, besides the cluster's key


class AnnounceBackup(Command, frozen=True):
    """Records in the audit trail that a backup is being sent. It succeeds RecordBackup, together with ConfirmBackup."""

    KIND = 1260
    SINCE = 11
    ACCESS = allow(Role.OPERATOR)
    recipients: tuple[str, ...]


class ConfirmBackup(Command, frozen=True):
    """Records that a manual backup is stored. The fields are those of BackupMade."""

    KIND = 1261
    SINCE = 11
    ACCESS = allow(Role.OPERATOR)
    index: int
    digest: bytes


class RequestBackup(Command, frozen=True):
    """Makes the scheduled backup due. `generated` is the log index that the backup must reach, in eight bytes.

    It names no folder and no key, so the console may propose it.
    """

    KIND = 1380
    SINCE = 11
    ACCESS = allow(Role.OPERATOR, console=True, passkey=Passkey.NEVER, effect=Effect.NONE)


class ReportBackupFolder(Command, frozen=True):
    """A node reports what its backup folder can restore. `has_new_loss` sets the time of the folder's loss."""

    KIND = 1262
    SINCE = 11
    ACCESS = allow(proposer="node/")
    folder: BackupFolder
    has_new_loss: bool


class RecordTokenExport(Command, frozen=True):
    """Records an export of all tokens with their secrets, before it is sent. `recipients` are the ids of its keys."""

    KIND = 101
    ACCESS = allow(Role.OPERATOR)
    recipients: tuple[str, ...]


class BackupMade(Record, frozen=True):
    """The `generated` part of RecordBackup. It is not in the command, because a retry creates a different backup."""

    index: int
    digest: bytes  # of the state


class AcceptClock(Command, frozen=True):
    """Records, as an event only, that an operator confirmed that a member's clock is correct."""

    KIND = 97
    ACCESS = allow(Role.OPERATOR)
    member_id: str


class CreateJoinCode(Command, frozen=True):
    """Makes a join code valid for an hour. `secret_digest` is the SHA-256 of its secret."""

    KIND = 320
    SINCE = 7
    ACCESS = allow(Role.OPERATOR)
    ANSWER = answers.NUMBER  # when the code expires
    secret_digest: bytes
    machines: int
    with_node: bool
    services: tuple[str, ...] = ()


class RevokeJoinCode(Command, frozen=True):
    """Makes a join code expire now, together with the invitations that it has given to nodes."""

    KIND = 540
    SINCE = 8
    ACCESS = allow(Role.OPERATOR)
    code_id: str


class RedeemJoinCode(Command, frozen=True):
    """A node admits the machine that has presented a join code. `host` is only for the audit trail.

    `generated`: the id of an invitation, then the digest of its secret. Both are the same if the machine asks again.
    """

    KIND = 321
    SINCE = 7
    ACCESS = allow(proposer="node/")
    ANSWER = answers.TEXT  # the last part of the new identity: an invitation's id, or `enrolled_ms`
    secret_digest: bytes
    name: str
    host: str


class AddNodeOperator(Command, frozen=True):
    """Issues a certificate to the operator `root@NAME` of the calling node. The fields are those of AddClient."""

    KIND = 322
    SINCE = 7
    ACCESS = allow(proposer="node/")
    key_digest: bytes
    lifetime_ms: int
    issuer_until_ms: int


class BeginComparison(Command, frozen=True):
    """Asks every node for a hash of its records after this log entry."""

    KIND = 910
    SINCE = 9
    ACCESS = allow(proposer="node/")


class ReportRecords(Command, frozen=True):
    """A node reports the hash of its records for the comparison that began at `begun_ms`."""

    KIND = 911
    SINCE = 9
    ACCESS = allow(proposer="node/")
    begun_ms: int
    records_hash: bytes


class RecordForeignEntry(Command, frozen=True):
    """A node has found an entry in its backup folder that the log does not have. The fields are ForeignEntry's."""

    KIND = 912
    SINCE = 10
    ACCESS = allow(proposer="node/")
    index: int
    term: int
    stamp_ms: int
    digest: bytes
    parted_ms: int


class RecordForeignHistory(RecordForeignEntry, frozen=True):
    """Also says when the history with that entry ends."""

    KIND = 1950
    SINCE = 15
    ACCESS = RecordForeignEntry.ACCESS
    ended_ms: int


class ConfirmRevert(Command, frozen=True):
    """A node reports that it was not serving when the foreign history ended."""

    KIND = 1951
    SINCE = 15
    ACCESS = allow(proposer="node/")


class RecordOtherUse(Command, frozen=True):
    """A node has found another incarnation's first use in its backup folder. The fields are OtherUse's."""

    KIND = 1975
    SINCE = features.OTHER_USES
    ACCESS = allow(proposer="node/")
    incarnation: str
    began_ms: int
    used_ms: int


class ConfirmPause(Command, frozen=True):
    """A node reports that it was not serving at that first use. `is_late`: that pause was long over at the finding."""

    KIND = 1976
    SINCE = features.OTHER_USES
    ACCESS = allow(proposer="node/")
    incarnation: str
    is_late: bool


class WithdrawPause(Command, frozen=True):
    """A node withdraws that report, because an operator has lifted the fence of that incarnation."""

    KIND = 1977
    SINCE = features.OTHER_USES
    ACCESS = allow(proposer="node/")
    incarnation: str
