"""Keeps the cookie of single sign-on from machines that aren't trusted with sign-ins to applications, as in a DMZ.

Every machine with a page under the host name of `[web]` receives that cookie, and could then sign in as its user.
"""

import asyncio
from collections.abc import Collection
from typing import Final

from cluster.services.errors import CallError, ErrorKind
from cluster.services.site.file_facts import applications_in
from cluster.services.site.stored_file import site_file
from cluster.state.apply import State
from cluster.state.members import join_codes
from cluster.state.site.declarations import KINDS, ROUTES
from cluster.state.site.records import MACHINES, WEB_KINDS

_TRUSTED: Final = frozenset({"console", *(KINDS[each].service for each in WEB_KINDS)})


def _is_exposed(services: Collection[str]) -> bool:
    return _TRUSTED.isdisjoint(services) and not ROUTES.keys().isdisjoint(services)


async def with_sessions(file: bytes) -> frozenset[str]:
    """The applications that have single sign-on."""
    applications = await asyncio.to_thread(applications_in, file)
    return frozenset(name for name, each in applications.items() if each.get("single_sign_on") is True)


def check_machines(state: State) -> None:
    """Call it before an application gets single sign-on. Raises CallError."""
    for key in state.keys(MACHINES):
        if (machine := state.read(MACHINES, key)) and _is_exposed(machine.services):
            raise CallError(ErrorKind.SESSIONS_EXPOSED, f"the machine {key.decode()}")
    for digest, code in join_codes.valid_codes(state, state.position.stamp_ms).items():
        if len(code.admitted) < code.machines and _is_exposed(code.services):
            raise CallError(ErrorKind.SESSIONS_EXPOSED, f"a machine with the join code {join_codes.id_of(digest)}")


async def check_services(state: State, services: Collection[str]) -> None:
    """Call it before a machine or a join code gets these services. Raises CallError."""
    if _is_exposed(services) and await with_sessions(site_file(state)):
        raise CallError(ErrorKind.SESSIONS_EXPOSED, "a machine with these services")
