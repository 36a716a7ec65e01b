"""The records and tables of clients, leases and connectors. The rules in `core.records` apply."""

from enum import IntEnum
from typing import Final

from msgspec.structs import replace

from cluster.state.core.context import Context, Reads
from cluster.state.core.fates import Fate, Kind, Listed, Restore, Unlisted
from cluster.state.core.records import Record, Role
from cluster.state.core.results import Code, Refused
from cluster.state.core.store import Table, Transaction

KEY_DIGEST_BYTES: Final = 32  # SHA-256 of a public key (SubjectPublicKeyInfo)
SERIAL_BYTES: Final = 16
CERTIFICATES_KEPT: Final = 8  # the latest ones of a client
CLIENTS_MAX: Final = 10_000  # including revoked ones
CLIENT_GENERATIONS_MAX: Final = 1_000  # how often one name can be added again after it was revoked
CLIENT_LIFETIME_MS_MIN: Final = 3600 * 1000
CLIENT_LIFETIME_MS_MAX: Final = 825 * 24 * 3600 * 1000
LEASES_MAX: Final = 256  # a lease's record is kept after it expires
LEASE_TTL_MS_MIN: Final = 5_000
LEASE_TTL_MS_MAX: Final = 3600 * 1000
CONNECTOR_MEMORY_BYTES_MAX: Final = 32 * 1024
RUN_CHARACTERS_MAX: Final = 64
CERTIFICATE_BYTES_MAX: Final = 16 * 1024  # a node's may have many host names
HOLDER_CERTIFICATES_MAX: Final = 32  # of an agent and its programs
REPLACED_ROOTS_KEPT: Final = 16  # the latest ones


class IssuedCertificate(Record, frozen=True):
    """A certificate that the cluster has signed."""

    serial: bytes  # SERIAL_BYTES, big-endian
    issued_ms: int
    valid_until_ms: int


class Roles(Record, frozen=True):
    """A client: the roles of one certificate identity, and its certificates. The table's key is the identity's URI.

    `roles` are sorted by name, each once. They stay when the client is revoked, but allow nothing any more.
    """

    roles: tuple[Role, ...]
    created_ms: int = 0
    created_by: str = ""  # an identity, stored as in Attempt; empty for the cluster's initial clients
    revoked_ms: int = 0
    revoked_by: str = ""
    certificates: tuple[IssuedCertificate, ...] = ()  # the latest, oldest first; empty for initial clients
    scope: tuple[str, ...] = ()  # the groups to which a helpdesk is limited: see `staff.scopes`
    application: str = ""  # to which the role `program` is bound

    @property
    def belongs_to_node(self) -> bool:
        """Whether this is the operator `root@NAME` of a node, which is revoked when that node leaves the cluster."""
        return self.created_by.startswith("node/")

    def is_current(self, now_ms: int) -> bool:
        """Whether the client may have a valid certificate."""
        ended = bool(self.certificates) and max(each.valid_until_ms for each in self.certificates) <= now_ms
        return not self.revoked_ms and not ended


class Lease(Record, frozen=True):
    """The right to do a task that only one client may do at a time. The table's key is the lease's name.

    `holder` is an identity, stored as in Attempt. The record is kept after the lease ends, so that no epoch is issued
    twice.
    """

    holder: str
    epoch: int  # from 1
    until_ms: int
    acquired_ms: int

    def is_held(self, now_ms: int) -> bool:
        return now_ms < self.until_ms


class IssuingKey(Record, frozen=True):
    """The key and certificates with which the cluster signs other certificates, in PEM."""

    private_key: bytes
    certificate: bytes
    root_certificate: bytes


class Step(IntEnum):
    """How far the replacement of the authority has come, in the cluster or at a holder. See `AuthorityStep`."""

    NONE = 0
    TRUST = 1
    SWITCH = 2
    RETIRE = 3
    DONE = 4


class Replacement(Record, frozen=True):
    """The latest replacement of the certificate authority (see `authority`). Certificates are in PEM."""

    root: bytes
    replaced: tuple[bytes, ...]  # earlier and abandoned roots, the latest first
    step: Step
    step_ms: int  # when that step began

    @property
    def is_under_way(self) -> bool:
        return Step.NONE < self.step < Step.DONE


class Holder(Record, frozen=True):
    """A node's, agent's or client's part in that replacement. The table's key is its identity, stored as in Attempt."""

    step: Step = Step.NONE
    certificates: tuple[bytes, ...] = ()  # the old ones that it wants replaced, in DER
    chains: tuple[bytes, ...] = ()  # the new ones, in PEM
    has_no_recipients: bool = False  # of a node: see `break_in.new_keys`


class Connector(Record, frozen=True):
    """What a connector stores between its runs. The table's key is the name of its lease."""

    memory: bytes = b""
    updated_ms: int = 0
    approved: str = ""  # the run that an operator has approved
    approved_by: str = ""  # an identity, stored as in Attempt
    requested_ms: int = 0  # when an operator last asked for a run


# By the name of the connector's lease.
CONNECTORS: Final = Table(
    "connectors", Connector, later_fields=1, restore=Restore.KEPT, break_in=Fate.REKEYED, differences=Unlisted.REPORTED
)
# The clients, by identity.
ROLES: Final = Table(
    "roles",
    Roles,
    unpacked=True,
    later_fields=2,
    restore=Restore.CONVERTED,
    break_in=(Kind.AUTHORITY,),
    differences=Listed("certificate", ignored=("revoked_by", "certificates")),
)
# By the lease's name.
LEASES: Final = Table("leases", Lease, restore=Restore.CONVERTED, break_in=Fate.HARMLESS, differences=Unlisted.REPORTED)
# At most one, under SINGLE. After a break-in, nodes must not trust the root of an unfinished replacement.
REPLACEMENT: Final = Table("authority_replacement", Replacement, restore=Restore.CONVERTED, break_in=Fate.EMPTIED)
HOLDERS: Final = Table(
    "authority_holders",
    Holder,
    later_fields=1,
    restore=Restore.KEPT,
    break_in=Fate.EMPTIED,
    differences=Unlisted.REPORTED,
)
ISSUING_KEY: Final = Table("issuing_key", IssuingKey, single=True, restore=Restore.KEPT, break_in=(Kind.AUTHORITY,))


def check_lease(reads: Reads, name: str, epoch: int, context: Context) -> None:
    """Check that the client holds this epoch of a lease now. Every command under a lease calls this.

    Raises:
        Refused: FAILED_PRECONDITION, `lease_lost`.
    """
    lease = reads.read(LEASES, name.encode())
    if (
        lease is None
        or lease.epoch != epoch
        or lease.holder != context.client_short
        or not lease.is_held(context.now_ms)
    ):
        raise Refused(Code.FAILED_PRECONDITION, "lease_lost")


def ask_for_run(transaction: Transaction, name: str, context: Context) -> bool:
    """Ask for a full comparison, and return whether there is such a connector.

    The connector stores the time that it has dealt with, so no clocks are compared.
    """
    key = name.encode()
    if (before := transaction.read(CONNECTORS, key)) is not None:
        transaction.write(CONNECTORS, key, replace(before, requested_ms=max(context.now_ms, before.requested_ms + 1)))
    return before is not None
