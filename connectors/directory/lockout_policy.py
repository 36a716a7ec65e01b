"""Reads the lockout policy of an Active Directory domain, which the allowance of password tries follows.

Sources: [MS-SAMR] 3.1.5.14.6 (account lockout), [MS-ADTS] 3.1.1.4.5.36 (msDS-ResultantPSO).
"""

from collections.abc import Iterable
from typing import Final

from cluster.state.first_factor.records import EXCEPTIONS_MAX, WINDOW_MS_MAX
from connectors.directory import active_directory
from connectors.directory.connection import Connection
from connectors.directory.reading import Reader, Selection
from connectors.directory.users import Entry
from connectors.errors import DirectoryRefused
from connectors.ldap import GLOBAL_CATALOG_PORTS, endpoint_of
from connectors.ldap_entries import LdapEntry
from watchword.v1.people_pb2 import LockoutPolicy

THRESHOLD = "lockoutThreshold"
WINDOW = "lockOutObservationWindow"
_THRESHOLD_MAX: Final = 65_535
_TICKS_PER_MS: Final = -10_000  # durations are negative, in units of 100 ns


async def read_policy(connection: Connection, reader: Reader, found: Selection) -> LockoutPolicy | None:
    """The policy for the users who were `found`; None if it is unknown, as in a global catalog of several domains."""
    if reader.options.directory.kind != "active-directory" or endpoint_of(connection.server)[2] in GLOBAL_CATALOG_PORTS:
        return None
    try:
        domain = await connection.read(await reader.top(), [THRESHOLD, WINDOW])
    except DirectoryRefused:
        return None
    lists = (*(entries for _, entries in found), *reader.possible.values())
    return None if domain is None else policy_of(domain, (each for entries in lists for each in entries))


def policy_of(domain: LdapEntry, users: Iterable[Entry]) -> LockoutPolicy | None:
    """An account that hides its state may also hide a fine-grained policy, so it is an exception too."""
    threshold, window = (active_directory.number_in(domain, name) for name in (THRESHOLD, WINDOW))
    if threshold is None or window is None:
        return None
    window_ms = window // _TICKS_PER_MS if threshold else 0
    exceptions = {each.id for each in users if each.enabled is None or each.first([active_directory.OWN_POLICY])}
    if not 0 <= threshold <= _THRESHOLD_MAX or not 0 <= window_ms <= WINDOW_MS_MAX or len(exceptions) > EXCEPTIONS_MAX:
        return None
    return LockoutPolicy(threshold=threshold, window_ms=window_ms, exceptions=sorted(exceptions))
