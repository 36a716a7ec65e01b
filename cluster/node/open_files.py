"""The limit of this process's open files, and the number of connections that it allows.

A connection is an open file, and any program that reaches the port can open one, even without a certificate. With all
files taken, the node could not open the next data file or journal segment, and a node that cannot write stops.
"""

import resource
from typing import Final

from cluster.services import limits

OPEN_FILES_MAX: Final = 65_536
# For the journal, data files, the audit trail, the other nodes and the metrics port, which are all bounded.
RESERVED: Final = 384
CONNECTIONS_MIN: Final = 64
# After a change of its certificate a node has two servers for a while (`ClientPort`).
SERVERS: Final = 2


def raise_limit() -> int:
    """Raise this process's limit to at most OPEN_FILES_MAX, as far as the system allows; returns the new limit."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = OPEN_FILES_MAX if hard == resource.RLIM_INFINITY else min(hard, OPEN_FILES_MAX)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
        return wanted
    return OPEN_FILES_MAX if soft == resource.RLIM_INFINITY else soft


def connections_max(open_files: int) -> int:
    """The number of client connections that one server may have, so that the node always has files left."""
    return max(CONNECTIONS_MIN, min(limits.CONNECTIONS_MAX, (open_files - RESERVED) // SERVERS))
