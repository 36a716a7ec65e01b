"""The automatic names of backups. Only files with such names are pruned."""

import re
from datetime import UTC, datetime
from typing import NamedTuple

from datastore.header import Identity

SUFFIX = ".backup"
_TIME = "%Y%m%dT%H%M%SZ"
_NAME = re.compile(r"watchword-([0-9a-f]{8})-([1-9][0-9]{0,9})-([0-9]{1,16})-([0-9]{8}T[0-9]{6}Z)\.backup")


class BackupName(NamedTuple):
    """The fields of a backup's name. They are not authenticated: the file's header and contents are."""

    cluster_prefix: str  # the first 8 characters of the cluster's id
    incarnation_counter: int
    index: int  # type: ignore[assignment]  # hides tuple.index
    created_ms: int


def backup_name(identity: Identity, index: int, created_ms: int) -> str:
    """The default name of a backup."""
    moment = datetime.fromtimestamp(created_ms // 1000, UTC).strftime(_TIME)
    return f"watchword-{identity.cluster_id[:8]}-{identity.incarnation_counter}-{index}-{moment}{SUFFIX}"


def parse_backup_name(name: str) -> BackupName | None:
    """Parse a default backup name. Returns None for any other name."""
    match = _NAME.fullmatch(name)
    if match is None:
        return None
    try:
        moment = datetime.strptime(match[4], _TIME).replace(tzinfo=UTC)
    except ValueError:
        return None
    return BackupName(match[1], int(match[2]), int(match[3]), int(moment.timestamp()) * 1000)


def find_embedded_backup_name(name: str) -> str | None:
    """Find an automatic backup name in a name that another program has extended, as in `NAME.locked`."""
    match = _NAME.search(name)
    return match[0] if match else None
