"""One mailed link, pressed in thirty browsers at once, by way of three nodes."""

import asyncio
from collections.abc import Callable

import pytest

from tests.support.end_to_end.clients import profile_of
from tests.support.end_to_end.running import Cluster
from watchword.internal_client import InternalClient
from watchword.v1 import people_pb2 as people
from watchword.v1 import self_service_pb2 as portal

pytestmark = pytest.mark.timeout(240)

PRESSES = 30


async def test_one_of_thirty_presses_is_in(start: Callable[..., Cluster]) -> None:
    cluster = start("--nodes", "3")
    async with (
        cluster.client() as operator,
        InternalClient(await asyncio.to_thread(profile_of, cluster, "mailer", "mailer")) as mailer,
    ):
        person = people.Person(mail="anna@example.org")
        await operator.put_people([people.PersonChange(user_id="anna", person=person, welcome=True)])
        lease = await mailer.acquire_lease("mail", 60)
        (mail,) = (await mailer.take_mail(people.HeldLease(name="mail", epoch=lease.epoch), 1)).mails
    own = await asyncio.to_thread(profile_of, cluster, "portal", "portal")
    portals = [InternalClient(own.at(endpoint)) for endpoint in own.endpoints]
    try:

        async def press(number: int) -> bytes:
            link = portal.Link(secret=mail.link_secret, browser=number.to_bytes(16, "big"))
            return (await portals[number % 3].open_session(link=link)).session

        sessions = [session for session in await asyncio.gather(*map(press, range(PRESSES))) if session]
        assert len(sessions) == 1
        assert {(await each.get_self(sessions[0])).user_id for each in portals} == {"anna"}
    finally:
        for each in portals:
            await each.close()
