"""The commands for a lost phone, a shown link and approvals, and the limits of a portal, with a real node."""

import asyncio

import pytest

from tests.support.end_to_end.clients import profile_of
from tests.support.end_to_end.profiles import run
from tests.support.end_to_end.running import SECRET_BYTES, code, enrol
from watchword.internal_client import InternalClient
from watchword.v1 import people_pb2 as people
from watchword.v1 import self_service_pb2 as portal
from watchword.v1 import settings_pb2
from watchword.v1.administration_pb2 import TOKEN_TYPE_HOTP

pytestmark = pytest.mark.timeout(240)
PHONE, OTHER_PHONE = "+493023125001", "+493023125002"


async def test_a_lost_phone_and_a_link_that_is_shown(start):
    cluster = start("--nodes", "1")
    async with (
        cluster.client() as client,
        InternalClient(await asyncio.to_thread(profile_of, cluster, "web", "portal")) as web,
    ):
        await enrol(client, "anna")
        await client.put_people([people.PersonChange(user_id="anna", person=people.Person(phone=PHONE))])
        session = (await web.open_session("anna", passcode=code(0))).session
        lost = await run(cluster, "user", "lost", "anna", "--json")
        assert (len(lost["deleted_tokens"]), lost["barred_phones"]) == (1, [PHONE])
        with pytest.raises(Exception, match="session has ended"):
            await web.get_self(session)
        assert "barred until" in await run(cluster, "user", "show", "anna")
        await run(cluster, "user", "release", "anna")
        assert not (await client.get_user("anna")).user.barred_phones

        assert "--portal" in await run(cluster, "user", "enroll", "anna", "--show", expected=2)
        shown = await run(cluster, "user", "enrol", "anna", "--show", "--portal", "https://mfa.example.org/", "--json")
        secret = shown["url"].removeprefix("https://mfa.example.org/enrol?t=")
        assert (await web.open_session(link=portal.Link(secret=secret, browser=bytes(16)))).user_id == "anna"

        # A portal that asks for a call learns nothing about who exists, or with what they sign in.
        await enrol(client, "ben")
        for method in ("", "PHONE_CALL"):
            answers = [await web.begin(name, bytes(16), method=method, shows_number=True) for name in ("ben", "nobody")]
            assert answers[0] == answers[1]


async def test_staff_wait_for_an_operators_approval(start):
    cluster = start("--nodes", "1")
    helpdesk, directory, console = [
        await asyncio.to_thread(profile_of, cluster, role, role) for role in ("helpdesk", "connector", "console")
    ]
    async with (
        cluster.client() as client,
        InternalClient(helpdesk) as desk,
        InternalClient(directory) as ldap,
        InternalClient(console) as web,
    ):
        lease = people.HeldLease(name="directory", epoch=(await ldap.acquire_lease("directory", 600)).epoch)

        async def from_directory(phone):
            change = people.PersonChange(user_id="paul", source_id="1", person=people.Person(phone=phone))
            assert await ldap.put_people([change], lease=lease) == [None]

        await from_directory(PHONE)
        await client.set_settings(settings_pb2.Settings(console_code_alone=True))
        await client.add_token("", TOKEN_TYPE_HOTP, secret=SECRET_BYTES, serial="S1")
        await desk.assign_token("S1", "paul")
        assert "needs approval" in await run(cluster, "user", "role", "paul", "operator")
        assert (await web.sign_in_staff("paul", passcode=code(0))).not_approved

        await from_directory(OTHER_PHONE)
        assert "user approve" in await run(cluster, "status")
        listed = await run(cluster, "user", "approve")
        assert ("by the helpdesk" in listed, OTHER_PHONE in listed) == (True, True)
        await run(cluster, "user", "approve", "paul", expected=2)  # nobody can confirm
        assert (await client.get_user("paul")).user.person.phone == PHONE
        await run(cluster, "user", "approve", "paul", "--yes")
        assert (await client.get_user("paul")).user.person.phone == OTHER_PHONE
        assert (await web.sign_in_staff("paul", passcode=code(1))).session
        assert (await run(cluster, "user", "approve", "--json"))["users"] == []


async def test_status_names_unsafe_settings_and_a_new_cluster_has_none(start):
    cluster = start("--nodes", "1")
    assert (await run(cluster, "status", "--json"))["unsafe_settings"] == []
    await run(cluster, "settings", "set", "long_locks", "off", "failure_budget_hour", "0")
    for unsafe in (await run(cluster, "status", "--json"))["unsafe_settings"]:
        assert unsafe["text"] in await run(cluster, "status")
        async with cluster.client() as client:
            assert unsafe["name"] in [each.subject for each in (await client.get_overview()).problems]
        await run(cluster, *unsafe["text"].split("`")[1].split()[1:])
    assert "warning" not in await run(cluster, "status")
