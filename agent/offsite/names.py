"""The names of the files in the off-site storage. It is pure.

    watchword-CLUSTER-INCARNATION-ID-FIRST-LAST-TIME-RANDOM.backup    a backup; FIRST and LAST are its log index
    watchword-CLUSTER-INCARNATION-ID-FIRST-LAST-TIME-RANDOM.tar       archive files with the entries FIRST to LAST

No name is used twice, so machines need no coordination, and an account needs no right to overwrite. Anyone who can
write there can choose a name: only a file's contents are authenticated.
"""

import re
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

from datastore.header import Identity

_TIME: Final = "%Y%m%dT%H%M%SZ"
_NAME: Final = re.compile(
    r"watchword-([0-9a-f]{8})-([1-9][0-9]{0,9})-([0-9a-f]{8})-([0-9]{1,16})-([0-9]{1,16})-([0-9]{8}T[0-9]{6}Z)"
    r"-[0-9a-f]{16}\.(backup|tar)"
)


@dataclass(frozen=True, slots=True)
class Described:
    """What a name says. `cluster` and `prefix` are the beginnings of the cluster's and the incarnation's IDs."""

    cluster: str
    counter: int
    prefix: str
    first: int
    last: int
    created_s: int
    is_backup: bool

    @property
    def incarnation(self) -> str:
        return f"{self.counter}-{self.prefix}"

    def name(self, unique: bytes) -> str:
        """`unique` has 8 random bytes."""
        time = datetime.fromtimestamp(self.created_s, UTC)
        suffix = "backup" if self.is_backup else "tar"
        place = f"{self.cluster}-{self.incarnation}-{self.first}-{self.last}"
        return f"watchword-{place}-{time:{_TIME}}-{unique.hex()}.{suffix}"


def describe_backup(identity: Identity, index: int, created_ms: int) -> Described:
    cluster = identity.cluster_id[:8]
    prefix = identity.incarnation_id[:8]
    return Described(cluster, identity.incarnation_counter, prefix, index, index, created_ms // 1000, is_backup=True)


def parse_stored_name(name: str) -> Described | None:
    """Returns None for any other name."""
    if (found := _NAME.fullmatch(name)) is None:
        return None
    try:
        created_s = int(datetime.fromisoformat(found[6]).timestamp())
    except ValueError:
        return None
    return Described(found[1], int(found[2]), found[3], int(found[4]), int(found[5]), created_s, found[7] == "backup")
