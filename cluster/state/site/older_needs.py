"""The parts of `revisions.Wanted` that nodes of command version 7 decode more strictly: roles, and the index's length.

A check of the decoded value would not do. Older nodes also refuse a value that a repeated JSON key replaces.
"""

from typing import Literal

import msgspec

from cluster.state.core.records import Record

_Role = Literal[
    "operator", "frontend", "helpdesk", "auditor", "connector", "caller", "portal", "relay", "console", "exemptions",
    "mailer", "api", "agent",
]  # fmt: skip


class _Need(Record, frozen=True):
    roles: tuple[_Role, ...] = ()
    secrets: object = None
    applications: object = None


class _OlderApplicationIndex(Record, frozen=True):
    editable: object = None
    offers: dict[str, tuple[_Need, object, object]] | None = None
    uses: object = None
    names: object = None
    addresses: object = None


class _Wanted(msgspec.Struct, frozen=True):
    roles: dict[str, tuple[_Role, ...]]
    applications: _OlderApplicationIndex | None = None


def check(needs: bytes) -> None:
    """Raises msgspec.DecodeError if a node of command version 7 could not decode the roles or the index."""
    msgspec.json.decode(needs, type=_Wanted)
