"""The records of the replicated state. They are stored as msgpack arrays.

A record gets new fields only at its end and with a default, so that older data files stay readable. Times are integer
milliseconds UTC of the log; 0 means never. There are no floats: msgspec refuses them in the place of an integer.
"""

from enum import StrEnum
from typing import Final

from msgspec import Struct

SCHEMA_VERSION: Final = 1  # of all tables together; the header of a data file names it
COMMAND_VERSION_FIRST: Final = 5  # of the first release
COMMAND_VERSION_MAX: Final = 127  # the highest that fits into an envelope
REQUEST_ID_CHARACTERS_MAX: Final = 64
REQUEST_IDS_KEPT_MS_MIN: Final = 60_000
REQUEST_KEY_BYTES: Final = 32
# Whether a service has found a typed PIN to be right. None, from command version 13 on: the text was no possible guess.
type PinFinding = bool | None


class Record(Struct, frozen=True, array_like=True, forbid_unknown_fields=True, gc=False):
    """The base of all records and commands. Its repr omits the contents, which may be secrets and names."""

    def __repr__(self) -> str:
        return f"<{type(self).__name__}>"


class Role(StrEnum):
    OPERATOR = "operator"
    FRONTEND = "frontend"
    HELPDESK = "helpdesk"
    AUDITOR = "auditor"
    CONNECTOR = "connector"
    CALLER = "caller"
    PORTAL = "portal"
    RELAY = "relay"
    CONSOLE = "console"
    EXEMPTIONS = "exemptions"
    MAILER = "mailer"
    API = "api"  # forwards calls that carry an API key
    AGENT = "agent"  # only the certificates of machines have it
    ALERTS = "alerts"  # holds the lease of the alerts connector; only that service of a site has it
    PROGRAM = "program"  # signs users in to the one application that its credential names: see `site.programs`
    OWNER = "owner"  # as PROGRAM, for an application with users of its own, whom it also enrolls: see `owned`
    SESSIONS = "sessions"  # pages that are configured by hand have single sign-on: see `browsers.callers`


class ClusterIdentity(Record, frozen=True):
    cluster_id: str  # 32 hex digits
    incarnation_counter: int  # from 1
    incarnation_id: str  # 32 hex digits
    created_ms: int
    command_version: int = COMMAND_VERSION_FIRST  # the highest version of commands that may be proposed


class RequestKey(Record, frozen=True):
    """The key of the digests by which requests are remembered. REQUEST_KEY_BYTES random bytes."""

    key: bytes


class AccessContext(Record, frozen=True):
    """What a front end says about a sign-in, for the access rules. ClientInfo in the gRPC API describes the fields."""

    key: str = ""  # of the application
    user_address: str = ""
    password: bool = False  # whether the front end says that a password was checked


class PageAccess(AccessContext, frozen=True):
    """The context of a sign-in that ends with FinishSignIn. `methods` are the Proofs that the application accepts.

    It is never stored, since records have the fields of AccessContext.
    """

    methods: tuple[int, ...] = ()


def without_page(access: AccessContext) -> AccessContext:
    return AccessContext(access.key, access.user_address, access.password)


NO_ACCESS: Final = AccessContext()
