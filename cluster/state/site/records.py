"""The records and tables of the site. The rules in `core.records` apply.

The state treats the site file as bytes. What it must know to enforce access comes beside the file, as `Need`s,
as an `ApplicationIndex` and as `FileFacts`.
"""

import re
from collections.abc import Mapping
from hashlib import sha256
from typing import Final

from msgspec.structs import replace

from cluster.state.core.fates import Fate, Kind, Listed, Restore, Unlisted
from cluster.state.core.records import Record, Role
from cluster.state.core.store import Table
from cluster.state.site.declarations import KINDS, SERVICE_OF, SERVICES, services_at

PART_BYTES_MAX: Final = 48 * 1024  # a request holds 64 KiB
CONTENT_BYTES_MAX: Final = 1 << 20  # of the site file, or of a secret
PARTS_OF_CONTENT_MAX: Final = -(-CONTENT_BYTES_MAX // PART_BYTES_MAX)
STORED_BYTES_MAX: Final = 32 << 20  # of all parts
PARTS_MAX: Final = 10_000
UPLOAD_MS: Final = 10 * 60_000  # an uploaded part is kept this long if no command uses it
FRESH_MS: Final = 3_600_000
BACKUP_REQUEST_PAUSE_MS: Final = 300_000  # between two requests for a scheduled backup
REVISIONS_KEPT: Final = 20
SECRETS_MAX: Final = 2_000
APPLICATIONS_MAX: Final = 1_000
USERS_MAX_DEFAULT: Final = 100_000  # of a program with users of its own
USERS_MAX_MOST: Final = 1_000_000
PROGRAMS_MAX: Final = 200  # the command that activates a file lists them all
APPLICATION_GROUPS_BYTES_MAX: Final = 8_000  # a connector reports on these and on the rules' groups in one request
MACHINES_MAX: Final = 64
FLOATING_ADDRESSES_MAX: Final = 8
PROBLEM_BYTES_MAX: Final = 512
SECRET_NAME: Final = re.compile(r"[a-z0-9][a-z0-9._-]{0,63}")
GENERATED: Final = "watchword."  # begins the names of keys that no administrator needs to know
SIGNING_KEYS: Final = {"entra": f"{GENERATED}entra-key", "oidc": f"{GENERATED}oidc-key"}
SAML_KEY: Final = f"{GENERATED}saml-key."  # begins the name of a SAML application's key
LOGO: Final = "organization-logo"  # the secret with the logo that a console has uploaded
LOGO_USES: Final = ("organization.logo",)
OWN_PAGES: Final = frozenset({"portal", "console", "helpdesk"})  # rules and events use these names
TURN: Final = "watchword/site"  # the lease that a machine holds while it restarts services
MAINTENANCE: Final = "watchword/maintenance"  # the lease of the one machine that is drained
RENEWAL: Final = "watchword/acme"  # the lease that a machine holds while it orders certificates for browsers
# By the table with the host name: the secret that an agent may replace by a certificate, and that of the ACME account.
ISSUED: Final = {
    name: (f"{GENERATED}{name}-certificate", f"{GENERATED}{name}-acme") for name in ("web", "app", "console")
}
ISSUED_BYTES_MAX: Final = 32 * 1024
SINGLY: Final = "syslog"  # this service has no lease, so only the first of its machines runs it

# The services, and the most that a certificate for each may do.
SERVICE_ROLES: Final[Mapping[str, frozenset[Role]]] = {
    name: frozenset(map(Role, each.roles)) for name, each in SERVICES.items()
}

# The kinds of applications that the console may edit: the service of each, and the option that lists its peers.
EDITABLE_KINDS: Final = {name: (each.service, each.peers) for name, each in KINDS.items() if name in SERVICE_OF}
KINDS_WITH_SECRET: Final = tuple(name for name, each in KINDS.items() if each.secret)  # only these need no Details
KINDS_WITH_FIXED_PEERS: Final = tuple(name for name, each in KINDS.items() if each.page)
KINDS_WITHOUT_REMOVAL: Final = tuple(name for name, each in KINDS.items() if not each.removable)
WEB_KINDS: Final = tuple(name for name, each in KINDS.items() if each.first_factor and each.page)

Options = dict[str, str | bool | list[str]]  # a table that the cluster writes, in order
Parts = tuple[bytes, ...]  # the SHA-256 digests of a content's parts, in order


def saml_key_of(application: str) -> str:
    """The name of the secret with an application's signing key. Only shortened names have the full 64 characters."""
    name = SAML_KEY + application
    return name if len(name) < 64 else name[:32] + sha256(application.encode()).hexdigest()[:32]


class Head(Record, frozen=True):
    """`changed_ms` rises with everything that agents must follow: a revision, a secret in use, or a machine.

    `enrolled_ms` is the latest of any machine, also of a removed one, so that no identity is issued twice.
    """

    revision: int = 0
    changed_ms: int = 0
    enrolled_ms: int = 0
    check_ms: int = 0  # when an operator last asked the agents to try their connections


class Revision(Record, frozen=True):
    """One version of the site file. The table's key is its number, in 8 bytes."""

    parts: Parts
    at_ms: int
    by: str  # an identity, kept as in Attempt


class FileFacts(Record, frozen=True):
    """What the node has read from a new site file. `added` and `removed` are destinations, for the audit trail."""

    console_url: str = ""
    added: tuple[str, ...] = ()
    removed: tuple[str, ...] = ()
    groups: tuple[str, ...] = ()  # that applications list


class PluginOrigins(Record, frozen=True):
    """Where passkeys sign for a plug-in: its options `passkey_origins` and `passkey_computers`."""

    urls: tuple[str, ...] = ()
    computers: tuple[str, ...] = ()


class LaterFileFacts(FileFacts, frozen=True):
    """The facts of a file with these options, by application. Nodes before command version 9 can't decode them."""

    permitted: dict[str, tuple[str, ...]] = {}  # noqa: RUF012 - msgspec copies it
    origins: dict[str, PluginOrigins] = {}  # noqa: RUF012 - msgspec copies it


class Program(Record, frozen=True):
    """An application of the kind `program`. The table's key is its name."""

    password_checked: bool = False


class FactsWithPrograms(LaterFileFacts, frozen=True):
    """The facts of a file with programs. Nodes before command version 10 can't decode them."""

    programs: dict[str, Program] = {}  # noqa: RUF012 - msgspec copies it


class FactsWithOwners(FactsWithPrograms, frozen=True):
    """The facts of a file with programs that own users. Nodes before command version 15 can't decode them."""

    users_max: dict[str, int] = {}  # noqa: RUF012 - msgspec copies it


class Permission(Record, frozen=True):
    """An application's permitted groups: in the site file, and in effect. Without any in effect, everyone may enter."""

    written: tuple[str, ...] = ()
    active: tuple[str, ...] = ()


class Need(Record, frozen=True):
    """What a service of the present revision needs. The table's key is the service's name."""

    roles: tuple[Role, ...]
    secrets: tuple[str, ...]
    applications: tuple[str, ...] = ()  # the keys that it may name in sign-ins


class Secret(Record, frozen=True):
    """A password, key or file. The table's key is its name.

    `uses` say what the value is for, such as an option and the servers to which it is sent. A revision may use it for
    nothing else, unless the value was entered again for that revision: see `is_free`.
    """

    parts: Parts
    version: int
    set_ms: int
    set_by: str  # an identity, kept as in Attempt
    previous: Parts = ()  # only of generated keys, whose services accept both values
    uses: tuple[str, ...] = ()
    is_fresh: bool = True  # no revision has used it since it was set

    def is_free(self, now_ms: int) -> bool:
        """Whether a revision may use it for anything: it is new, or was set within the last hour and not used since."""
        return not self.uses or (self.is_fresh and now_ms < self.set_ms + FRESH_MS)


# A RADIUS application that the console adds gets this line, and one that it changes keeps it. It is no field of
# `Application`, because that is part of a released command.
METHOD_LINE: Final = b"method_in_password = true"


class Application(Record, frozen=True):
    """All that the console may write of an application. `peers`: see EDITABLE_KINDS."""

    kind: str
    peers: tuple[str, ...]
    checks_passwords: bool = False  # the site's directory does; only for RADIUS, or in WEB_KINDS with Details


class Details(Record, frozen=True):
    """What the console may also write of an application. With these, it writes `first_factor` for WEB_KINDS."""

    entity_ids: tuple[str, ...] = ()  # SAML only
    permanent_subject: bool = False  # OpenID Connect only
    display_name: str = ""
    groups: tuple[str, ...] = ()  # WEB_KINDS only
    application_id: str = ""  # Entra ID only
    service_accounts: tuple[str, ...] = ()  # LDAP only


def display_option(kind: str) -> str:
    """The option with the name that users and the audit trail see."""
    return "name" if kind in WEB_KINDS else "application"


def options_of(name: str, application: Application, details: Details | None = None) -> Options:
    """The table that the cluster writes for an application."""
    kind = application.kind
    given = details or Details()
    first_factor = "directory" if application.checks_passwords else "application"
    options: Options = {
        "kind": kind,
        display_option(kind): given.display_name,
        EDITABLE_KINDS[kind][1]: "".join(application.peers) if kind == "entra" else [*application.peers],
        "entity_ids": [*given.entity_ids],
        "secret": kind in KINDS_WITH_SECRET and f"secret:{name}",
        "password": kind not in WEB_KINDS and application.checks_passwords and "ldap",
        "first_factor": kind in WEB_KINDS and details is not None and first_factor,
        "subject": kind == "oidc" and given.permanent_subject and "permanent_id",
        "groups": [*given.groups],
        "client_id": kind == "entra" and name,
        "application_id": given.application_id,
        "checked_service_accounts": [*given.service_accounts],  # the proxy exempts no user who is listed here
    }
    options = {option: value for option, value in options.items() if value}
    return options | {"referrals": False} if kind == "ldap" else options  # a referral would bypass the proxy


def secret_of(name: str, kind: str) -> str:
    """The name of the secret that is generated and deleted with an editable application; empty if it has none."""
    return saml_key_of(name) if kind == "saml" else name if kind in KINDS_WITH_SECRET else ""


class Editable(Record, frozen=True):
    """An application without other options, and where it is in the site file.

    The numbers are byte offsets: of the comments above its table, of the table's header, and of the table's end.
    """

    application: Application
    comments: int
    start: int
    end: int


class Offer(Record, frozen=True):
    """What the service for a kind of application needs, apart from the secrets of editable applications."""

    need: Need
    is_needed: bool  # also without editable applications
    directory: tuple[str, ...] | None  # the further secrets with which it checks passwords; None if it can't


class Branding(Record, frozen=True):
    """What the console may write of `[organization]`, besides the logo. The fields are named like the options."""

    name: str = ""
    contact: str = ""
    accent_color: str = ""
    logo_has_name: bool = False


class Organization(Record, frozen=True):
    """Where `[organization]` is in the site file, as in `Editable`. Both numbers are 0 if the file doesn't have it."""

    start: int = 0
    end: int = 0
    logo: str = ""  # the name of its secret
    help_url: str = ""


class IndexExtension(Record, frozen=True):
    """The part of an ApplicationIndex that came with command version 8.

    `details` are those of editable applications. `groups` are what the certificate has listed, for any application.
    """

    details: dict[str, Details] = {}  # noqa: RUF012 - msgspec copies it
    groups: dict[str, tuple[str, ...]] = {}  # noqa: RUF012 - msgspec copies it
    ldap_addresses: tuple[str, ...] = ()  # of applications that are not editable
    removed: tuple[str, ...] = ()  # by a console, which can't give these names other return URLs
    organization: Organization | None = None  # None if the console can't write it


class ApplicationIndex(Record, frozen=True):
    """What the console may do with the applications of the present revision. It comes from an operator's certificate.

    `offers` are by kind, and `uses` describe their secrets. `names` and `addresses` belong to other applications.
    """

    editable: dict[str, Editable] = {}  # noqa: RUF012 - msgspec copies it
    offers: dict[str, Offer] = {}  # noqa: RUF012 - msgspec copies it
    uses: dict[str, tuple[str, ...]] = {}  # noqa: RUF012 - msgspec copies it
    names: tuple[str, ...] = ()
    addresses: tuple[str, ...] = ()  # of RADIUS clients
    extension: IndexExtension | None = None

    @property
    def extended(self) -> IndexExtension:
        """The extension. An index from before it has no applications with details, and offers no branding."""
        return self.extension or IndexExtension()


class Drill(Record, frozen=True):
    """The latest rehearsal of a restore. site.proto describes the fields."""

    at_ms: int
    failed_step: str
    recovery_ms: int


class OffsiteDrill(Drill, frozen=True):
    offsite_url: str


class Machine(Record, frozen=True):
    """A machine with an agent. The table's key is its name. `enrolled_ms` is part of its certificates' identity."""

    services: tuple[str, ...]  # that it may run
    enrolled_ms: int
    is_restored: bool = False  # it has not enrolled since the cluster was restored

    def with_new_services(self, before: int, after: int) -> Machine:
        """When the command version rises, a machine that may run all services may also run the new ones."""
        return replace(self, services=services_at(after)) if self.services == services_at(before) else self


class ProgramReport(Record, frozen=True):
    """One process of a machine. `addresses`: where it is reached, as HOST:PORT. `problem`: empty while it runs."""

    name: str
    services: tuple[str, ...]
    addresses: tuple[str, ...] = ()
    problem: str = ""


class ConnectionReport(Record, frozen=True):
    """The result of trying one outside connection. site.proto describes the fields."""

    program: str
    kind: str
    server: str
    state: str
    detail: str


class CertificateReport(Record, frozen=True):
    """A certificate that a machine shows to browsers. site.proto describes the fields."""

    host: str
    source: str
    temporary: bool
    expires_ms: int
    expires_soon: bool
    problem: str


class MachineReport(Record, frozen=True):
    """What an agent last reported. The table's key is the machine's name.

    `changed_ms` is the latest change that it has dealt with. If `problem` is set, it could not take that change.
    """

    changed_ms: int = 0
    revision: int = 0  # that it runs
    release: str = ""
    problem: str = ""
    programs: tuple[ProgramReport, ...] = ()
    checked_ms: int = 0
    connections: tuple[ConnectionReport, ...] = ()
    certificates: tuple[CertificateReport, ...] = ()


class Kit(Record, frozen=True):
    """What the cluster knows about its latest recovery kit. site.proto describes the fields; none is secret."""

    client: str
    kek_id: str
    recipient: str
    until_ms: int
    verified: bool
    offsite_url: str = ""


# At most one record, under the key SINGLE.
KIT: Final = Table("recovery_kit", Kit, restore=Restore.KEPT, break_in=Fate.CLEANED)
# At most one record, under the key SINGLE.
HEAD: Final = Table("site_head", Head, restore=Restore.KEPT, break_in=Fate.HARMLESS, differences=Unlisted.OF_SITE_FILE)
# By their SHA-256.
PARTS: Final = Table(
    "site_parts",
    bytes,
    restore=Restore.KEPT,
    break_in=(Kind.SIGNING_KEYS, Kind.SECRETS),
    differences=Unlisted.OF_SITE_FILE,
)
# Until when an unused part is kept, by its SHA-256.
UPLOADS: Final = Table(
    "site_uploads", int, restore=Restore.KEPT, break_in=Fate.CLEANED, differences=Unlisted.OF_SITE_FILE
)
REVISIONS: Final = Table(
    "site_revisions", Revision, restore=Restore.KEPT, break_in=(Kind.SITE,), differences=Unlisted.OF_SITE_FILE
)
NEEDS: Final = Table("site_needs", Need, unpacked=True, restore=Restore.KEPT, break_in=Fate.REKEYED)
PROGRAMS: Final = Table(
    "site_programs",
    Program,
    unpacked=True,
    restore=Restore.KEPT,
    break_in=Fate.WITH_SITE,
    differences=Unlisted.OF_SITE_FILE,
)
SECRETS: Final = Table(
    "site_secrets",
    Secret,
    restore=Restore.KEPT,
    break_in=(Kind.SIGNING_KEYS, Kind.SECRETS),
    differences=Listed("secret", ignored=("version", "set_ms", "set_by", "previous", "is_fresh")),
)
# See the module `kept`. After a break-in, they must not return.
KEPT_SECRETS: Final = Table(
    "site_kept_secrets", Secret, restore=Restore.KEPT, break_in=Fate.EMPTIED, differences=Unlisted.OF_SITE_FILE
)
# At most one record, under the key SINGLE.
CONSOLE_URL: Final = Table("console_url", str, restore=Restore.KEPT, break_in=Fate.WITH_SITE)
# At most one record, under the key SINGLE.
APPLICATION_GROUPS: Final = Table("application_groups", tuple[str, ...], restore=Restore.KEPT, break_in=Fate.HARMLESS)
# At most one record, under the key SINGLE.
PERMISSIONS: Final = Table(
    "permitted_groups",
    dict[str, Permission],
    restore=Restore.KEPT,
    break_in=Fate.WITH_SITE,
    differences=Unlisted.OF_SITE_FILE,
)
# By application, only for those that take passkeys.
PLUGIN_ORIGINS: Final = Table("plugin_origins", PluginOrigins, restore=Restore.KEPT, break_in=Fate.WITH_SITE)
# At most one, under SINGLE.
APPLICATION_INDEX: Final = Table(
    "application_index",
    ApplicationIndex,
    later_fields=1,
    restore=Restore.KEPT,
    break_in=Fate.CLEANED,
    differences=Unlisted.OF_SITE_FILE,
)
# At most one record, under the key SINGLE.
LAST_DRILL: Final = Table(
    "last_drill", Drill, restore=Restore.KEPT, break_in=Fate.HARMLESS, differences=Unlisted.REPORTED
)
# At most one record, under the key SINGLE.
LAST_OFFSITE_DRILL: Final = Table(
    "last_offsite_drill", OffsiteDrill, restore=Restore.KEPT, break_in=Fate.HARMLESS, differences=Unlisted.REPORTED
)
MACHINES: Final = Table(
    "machines",
    Machine,
    unpacked=True,
    restore=Restore.CONVERTED,
    break_in=Fate.EMPTIED,
    differences=Listed(ignored=("is_restored",)),
)
# By member ID, the name of the removed machine that it must not enroll again.
BARRED: Final = Table("barred_nodes", str, restore=Restore.KEPT, break_in=Fate.EMPTIED, differences=Unlisted.OF_NODES)
# After a restore, agents report again.
MACHINE_REPORTS: Final = Table(
    "machine_reports", MachineReport, restore=Restore.EMPTIED, break_in=Fate.ENDED, differences=Unlisted.REPORTED
)
