"""The form in which a connector stores the names of all groups of its directory, for pickers and checks.

The names are spread over LIST_PARTS parts by a checksum. So a new group changes one small part, and one part answers
whether a name exists. A part has a line for each group. If several groups have one name, each line also has a tab and
the distinguished name.

Connectors and nodes compare the memberships of accounts in the same parts.
"""

import json
from collections.abc import Iterable
from hashlib import sha256
from typing import Final
from zlib import crc32

LIST_PARTS: Final = 256
LIST_PART_BYTES_MAX: Final = 24 * 1024  # so a directory takes 6 MiB at most, which is about 150,000 names
LISTS_MAX: Final = 64  # directories


def part_of(normalized_name: str) -> int:
    return crc32(normalized_name.encode()) % LIST_PARTS


def key_of(lease: str, part: int) -> bytes:
    return f"{lease} {part}".encode()


def digest_of(part: str) -> bytes:
    return sha256(part.encode()).digest()[:12]


def digest_of_accounts(accounts: Iterable[tuple[str, Iterable[str]]]) -> bytes:
    """The digest of some accounts, each with its groups, in any order."""
    return digest_of(json.dumps(sorted((name, sorted(groups)) for name, groups in accounts)))
