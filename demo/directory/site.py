"""Connects the site to the demo's directory.

A cluster that had the demo's users before it got the directory uses it only to check passwords, since synchronization
would replace their phones, methods and groups. The demo itself binds those users to their accounts.
"""

import asyncio
from contextlib import suppress
from typing import Final

from cluster.state.core.names import Address
from connectors.directory.run_state import unpack_memory
from connectors.lease import run_under_lease
from demo.directory.entries import (
    ACCOUNTS,
    BASE,
    EVERYONE,
    LEASE,
    NEW_EMPLOYEE,
    NEW_HIRES,
    SERVICE_ACCOUNT,
)
from demo.program import POLL_S
from demo.users import PHONE_USERS, mail_of
from frontends.site import reading
from watchword.errors import FailedPrecondition, NotFound
from watchword.internal_client import InternalClient
from watchword.v1.people_pb2 import PRESENCE_EXISTING, PRESENCE_NEW, HeldLease, Person, PersonChange

SECRET: Final = "development-directory"  # noqa: S105 - the name of the service account's password
OWN_LEASE: Final = "watchword/demo"  # with this prefix, `status` expects no running connector
SYNCHRONIZATION_S: Final = 30.0


def table_for(server: Address, *, synchronized: bool) -> reading.Tables:
    """The site's table `[directory]`."""
    # The portal offers a phone only to users who are allowed calls or text messages, as this group is.
    new = {"name": NEW_HIRES, "groups": [NEW_HIRES], "group": PHONE_USERS, "method": "call"}
    everyone = {"name": EVERYONE, "groups": [EVERYONE], "group": PHONE_USERS}
    return {
        "kind": "ldap",
        "servers": [f"ldap://{server}"],
        "allow_plain": True,
        "base": BASE,
        "bind_name": SERVICE_ACCOUNT,
        "password": f"secret:{SECRET}",
        **({"items": [new, everyone]} if synchronized else {}),
    }


async def stored_table(client: InternalClient) -> reading.Tables:
    """The site's present table `[directory]`. It is empty if there is none, or if it names another directory."""
    table: reading.Tables = reading.parse_site_file((await client.get_site()).file).get("directory", {})
    return table if table.get("bind_name") == SERVICE_ACCOUNT else {}


async def has_synchronized(client: InternalClient) -> bool:
    """Whether the directory connector's first run is over, or the site has no such connector."""
    if not (table := await stored_table(client)).get("items"):
        return True
    connector = await client.get_connector(table.get("lease", LEASE))
    memory = unpack_memory(connector.memory if connector else b"")
    return bool(memory.ended_ms or memory.error)


async def bind_unsynchronized(client: InternalClient) -> None:
    """Bind the demo's users to their accounts if no connector does. A password counts only for a bound user."""

    async def bind(lease: HeldLease) -> None:
        changes = [PersonChange(user_id=each.name, presence=PRESENCE_EXISTING, source_id=each.id) for each in ACCOUNTS]
        await client.put_people(changes, lease=lease)

    if (table := await stored_table(client)) and not table.get("items"):
        await run_under_lease(client, OWN_LEASE, bind)


async def add_new_employee(client: InternalClient) -> None:
    """Make sure that the cluster has the tour's user, who may have been deleted. Raises WatchwordError."""
    new = NEW_EMPLOYEE
    if not (await stored_table(client)).get("items"):
        person = Person(display_name=new.display_name, mail=mail_of(new.name), group=PHONE_USERS)
        await client.put_people([PersonChange(user_id=new.name, presence=PRESENCE_NEW, person=person)])
        await bind_unsynchronized(client)
    elif not await _has_user(client, new.name):
        await client.request_sync(LEASE)
        try:
            async with asyncio.timeout(SYNCHRONIZATION_S):
                while not await _has_user(client, new.name):  # noqa: ASYNC110 - another process adds the user
                    await asyncio.sleep(POLL_S)
        except TimeoutError:
            advice = "see `watchword directory status`"
            raise FailedPrecondition(f"the directory connector has not added {new.name}", advice=advice) from None


async def _has_user(client: InternalClient, name: str) -> bool:
    with suppress(NotFound):
        await client.get_user(name)
        return True
    return False
