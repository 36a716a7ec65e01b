"""Deletes all users of a program that owns them, so that its application can be removed."""

import asyncio
from contextlib import suppress
from typing import Final

from frontends.site.credentials import all_clients
from tools.progress import Progress
from watchword.client import Client
from watchword.errors import NotFound

AT_ONCE: Final = 50


async def delete_all(client: Client, application: str) -> None:
    """Revoke the program's certificates first, or it could add users meanwhile. An interrupted run can be repeated."""
    for certificate in await all_clients(client):
        if certificate.application == application and not certificate.revoked_ms:
            await client.revoke_client(certificate.name)
    deleted = 0
    with Progress("users") as progress:
        while users := (await client.list_users(application=application, page_size=AT_ONCE)).users:
            await asyncio.gather(*(_delete(client, user.user_id) for user in users))
            deleted += len(users)
            progress.count(deleted)


async def _delete(client: Client, user_id: str) -> None:
    with suppress(NotFound):  # another operator was first
        await client.delete_user(user_id, final=True)
