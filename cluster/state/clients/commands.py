"""The commands of clients, leases and connectors, with the roles that may propose them."""

from cluster.state.clients.records import IssuedCertificate, Step
from cluster.state.core import answers
from cluster.state.core.commands import Command, Effect, Passkey, allow
from cluster.state.core.records import Role


class AddClient(Command, frozen=True):
    """Adds a client with its first certificate. `key_digest` is the SHA-256 of the certificate's public key.

    The certificate expires no later than `issuer_until_ms`, the expiry of the issuing certificate.
    """

    KIND = 60
    ACCESS = allow(Role.OPERATOR)
    name: str
    roles: tuple[Role, ...]
    key_digest: bytes
    lifetime_ms: int
    issuer_until_ms: int


class AddScopedClient(AddClient, frozen=True):
    """Adds a helpdesk's certificate that can change only the members of these groups."""

    KIND = 521
    SINCE = 8
    ACCESS = allow(Role.OPERATOR)
    scope: tuple[str, ...] = ()


class AddProgramClient(AddClient, frozen=True):
    """Adds a certificate that belongs to an application of the kind `program`."""

    KIND = 1162
    SINCE = 10
    ACCESS = allow(Role.OPERATOR)
    application: str


class RevokeClient(Command, frozen=True):
    KIND = 61
    ACCESS = allow(Role.OPERATOR)
    name: str


class RenewClient(Command, frozen=True):
    """Issues a new certificate to the calling client. The fields are those of AddClient."""

    KIND = 62
    ACCESS = allow(*Role, effect=Effect.NONE)
    key_digest: bytes
    lifetime_ms: int
    issuer_until_ms: int


class AcquireLease(Command, frozen=True):
    """Acquires a lease for `ttl_ms` of log time. The result has the epoch."""

    KIND = 80
    ACCESS = allow(Role.OPERATOR, Role.CONNECTOR, Role.CALLER, Role.MAILER, Role.ALERTS, Role.AGENT)
    ANSWER = answers.NUMBER  # the epoch
    name: str
    ttl_ms: int


class RenewLease(Command, frozen=True):
    """Extends a held lease to `ttl_ms` from now."""

    KIND = 81
    ACCESS = allow(Role.OPERATOR, Role.CONNECTOR, Role.CALLER, Role.MAILER, Role.ALERTS, Role.AGENT)
    ANSWER = answers.NUMBER  # the epoch
    name: str
    epoch: int
    ttl_ms: int


class ReleaseLease(Command, frozen=True):
    KIND = 82
    ACCESS = allow(Role.OPERATOR, Role.CONNECTOR, Role.CALLER, Role.MAILER, Role.ALERTS, Role.AGENT)
    ANSWER = answers.optional(answers.NUMBER)  # the epoch, if it was still held
    name: str
    epoch: int


class HoldNodeLease(Command, frozen=True):
    """A node acquires or extends a lease that is for nodes only (`node:…`), to `ttl_ms` from now."""

    KIND = 104
    ACCESS = allow(proposer="node/")
    ANSWER = answers.NUMBER  # the epoch
    name: str
    ttl_ms: int


class UnderLease(Command, frozen=True):
    """The base of connectors' commands. They change nothing unless the connector holds the lease with this epoch."""

    lease: str
    epoch: int


class PutConnector(UnderLease, frozen=True):
    KIND = 114
    ACCESS = allow(Role.CONNECTOR, Role.CALLER, Role.MAILER, Role.ALERTS)
    memory: bytes


class ApproveConnector(Command, frozen=True):
    KIND = 115
    ACCESS = allow(Role.OPERATOR, console=True, passkey=Passkey.NEVER, effect=Effect.NONE)
    name: str
    run: str


class RequestSync(Command, frozen=True):
    """Asks the directory connector with this lease to compare all users now."""

    KIND = 782
    SINCE = 8
    ACCESS = allow(Role.OPERATOR, console=True, passkey=Passkey.NEVER, effect=Effect.NONE)
    name: str


class StepAuthority(Command, frozen=True):
    """Begins a step of the replacement with the new `root`. Only the last step has the issuing certificate and key."""

    KIND = 440
    SINCE = 7
    ACCESS = allow(Role.OPERATOR)
    COST = 100
    step: Step
    root: bytes
    certificate: bytes = b""
    private_key: bytes = b""


class ReportHolder(Command, frozen=True):
    """The calling node, agent or client reports the step that it has reached, and may ask for new `certificates`."""

    KIND = 441
    SINCE = 7
    ACCESS = allow(*Role, proposer="node/", effect=Effect.NONE)
    root: bytes
    reached: Step
    certificates: tuple[bytes, ...]


class CertifyHolder(Command, frozen=True):
    """Stores a holder's new certificates. `first` describes the first one, for a client's record."""

    KIND = 442
    SINCE = 7
    ACCESS = allow(Role.OPERATOR)
    root: bytes
    holder: str
    chains: tuple[bytes, ...]
    first: IssuedCertificate
