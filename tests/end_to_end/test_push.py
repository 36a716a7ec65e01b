"""A sign-in wakes a phone: three real nodes, the connector as a process, and a push service of the test's own."""

import os
from collections.abc import Callable
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from tests.support.app_phone import Phone
from tests.support.end_to_end.clients import ensure_client
from tests.support.end_to_end.running import Cluster, Process
from tests.support.push.push_service import CONTACT, push_service
from watchword.internal_client import InternalClient
from watchword.profile import load_profile
from watchword.v1 import settings_pb2
from watchword.v1.administration_pb2 import ROLE_CALLER, ROLE_RELAY

pytestmark = pytest.mark.timeout(180)
ORIGIN = "https://app.example.org"


async def test_a_sign_in_wakes_the_phone(start: Callable[..., Cluster], tmp_path: Path) -> None:
    cluster = start()
    (tmp_path / "app").mkdir()
    endpoints = cluster.profile.endpoints
    point = (
        ec.generate_private_key(ec.SECP256R1()).public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)
    )
    async with push_service(tmp_path) as (service, _tls), cluster.client() as client:
        place = urlsplit(service.origin).netloc
        settings = settings_pb2.Settings(passkey_domain="example.org", app_address=ORIGIN, push_services=place)
        await client.set_settings(settings)
        await client.add_user("anna")
        relay = load_profile(await ensure_client(client, endpoints, tmp_path / "app", "app", [ROLE_RELAY]))
        caller = await ensure_client(client, endpoints, tmp_path, "push", [ROLE_CALLER])
        file = tmp_path / "push.toml"
        file.write_text(f'profile = "{caller}"\ncontact = "{CONTACT}"\nca_file = "push-ca.pem"\n')
        connector = Process("connector", "push", "--config", str(file))
        try:
            await cluster.until(
                lambda found: bool(found) and all(any(lease.held for lease in each.leases) for each in found.values()),
                "the connector's lease",
            )
            phone = Phone(ORIGIN)
            async with InternalClient(relay) as app:
                await phone.activate(app, (await client.issue_activation("anna")).code)
                await app.set_push(phone.visit, f"{service.origin}/to/one", point, bytes(16))
                found = await app.get_questions(phone.visit)
                assert found.push
                assert found.push_key, "phones subscribe with the connector's key"
                service.answers = [410]
                await client.begin("anna", os.urandom(16), method="APP", shows_number=True)
                while (await app.get_questions(phone.visit)).push:
                    pass  # until the connector has reported that the address is gone
            assert len(service.messages) == 1
        finally:
            connector.close()
