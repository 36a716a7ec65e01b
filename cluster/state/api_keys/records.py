"""The records and tables of API keys. The rules in `core.records` apply."""

import re
from typing import Final

from cluster.state.core.fates import Kind, Listed, Restore
from cluster.state.core.names import KEY
from cluster.state.core.records import Record, Role
from cluster.state.core.store import Table

KEY_NAME: Final = re.compile(r"[a-z0-9][a-z0-9._-]{0,63}")
KEY_ROLES: Final = frozenset({Role.OPERATOR, Role.HELPDESK, Role.AUDITOR, Role.FRONTEND, Role.PROGRAM})
KEYS_MAX: Final = 1_000  # names, including those of expired and revoked keys
DIGEST_BYTES: Final = 32
NETWORKS_MAX: Final = 32
NETWORK_CHARACTERS_MAX: Final = 43  # an IPv6 address with its prefix length
LIFETIME_MS_MIN: Final = 1_000
LIFETIME_MS_MAX: Final = 825 * 24 * 3600 * 1000


class ApiKey(Record, frozen=True):
    """The latest key with a name. The table's key is that name.

    `digest` is the SHA-256 of the key. A slow hash would add nothing, since the key has 256 random bits.
    """

    generation: int  # from 1; how often the name was added
    digest: bytes
    roles: tuple[Role, ...]  # sorted, each once
    networks: tuple[str, ...]  # empty: any network
    created_ms: int
    created_by: str  # an identity, stored as in Attempt
    expires_ms: int
    revoked_ms: int = 0
    revoked_by: str = ""
    scope: tuple[str, ...] = ()  # the groups to which a helpdesk is limited: see `staff.scopes`
    application: str = ""  # to which the role `program` is bound

    def is_valid(self, now_ms: int) -> bool:
        return not self.revoked_ms and now_ms < self.expires_ms


def path_of(name: str, key: ApiKey) -> str:
    """The key's identity without `watchword://CLUSTER/`."""
    return f"{KEY}{name}" if key.generation == 1 else f"{KEY}{name}/{key.generation}"


API_KEYS: Final = Table(
    "api_keys",
    ApiKey,
    later_fields=2,
    restore=Restore.KEPT,
    break_in=(Kind.STAFF,),
    differences=Listed("API key", ignored=("revoked_by",)),
)
