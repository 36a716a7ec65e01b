"""ChangeApplication over TLS, in the sessions of staff: which session counts, and who gets the secret."""

from hashlib import sha256

import msgspec
import pytest

from demo.telephones.passkey import Browser
from frontends.site import editable, services
from tests.services.self_service import ORIGIN, People, enrolled, node, people, refused
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import (
    authentication_pb2,
    authentication_pb2_grpc,
    console_pb2,
    console_pb2_grpc,
    settings_pb2,
    site_pb2,
    site_pb2_grpc,
)
from watchword.v1 import self_service_pb2 as portal

__all__ = ["node", "people"]  # the fixtures
FILE = b'[web]\naddress = "https://mfa.example.org"\n'
WIKI = site_pb2.EditableApplication(kind="oidc", peers=["https://wiki.example.org/back"])


class Desk:
    """Anna is an operator, with one session by a passkey and one by a code."""

    def __init__(self, people: People) -> None:
        self.ask, server = people.ask, people.server
        self.operator = site_pb2_grpc.SiteStub(server.channel("operator"))
        self.site = site_pb2_grpc.SiteStub(server.channel("console"))
        self.by_passkey = self.by_code = b""

    async def upload(self, data: bytes) -> list[bytes]:
        await self.ask(self.operator.PutPart, site_pb2.PutPartRequest, data=data)
        return [sha256(data).digest()]

    async def change(self, session: bytes, request_id: str = "add", replaces: int = 1, **fields):
        request = site_pb2.ChangeApplicationRequest(
            request_id=request_id, replaces=replaces, name="wiki", application=WIKI, **fields
        )
        metadata = (("watchword-session-bin", session),) if session else ()
        return await self.site.ChangeApplication(request, metadata=metadata, timeout=60)


@pytest.fixture
async def desk(people: People) -> Desk:
    desk, ask, browser = Desk(people), people.ask, Browser(ORIGIN)
    session, otp = await enrolled(people)
    added = await ask(
        people.portal.AddDevice, portal.AddDeviceRequest, session=session, type=portal.DEVICE_TYPE_PASSKEY
    )
    made = browser.create(added.passkey_options)
    await ask(people.portal.ConfirmDevice, portal.ConfirmDeviceRequest, session=session, passkey=made)
    console, roles = (console_pb2_grpc.ConsoleStub(people.server.channel(each)) for each in ("console", "operator"))
    await ask(roles.SetUserRole, console_pb2.SetUserRoleRequest, user_id="anna", role=administration.ROLE_OPERATOR)
    alone = settings_pb2.Settings(console_code_alone=True)
    await ask(people.administration.SetSettings, settings_pb2.SetSettingsRequest, settings=alone)
    people.pass_time(30)
    asking = authentication_pb2_grpc.AuthenticationStub(people.server.channel("console"))
    options = (await ask(asking.BeginPasskey, authentication_pb2.BeginPasskeyRequest)).options
    sign_in = console.SignIn, console_pb2.StaffSignInRequest
    desk.by_passkey = (await ask(*sign_in, passkey=browser.get(options))).session
    desk.by_code = (await ask(*sign_in, user_id="anna", passcode=people.code(otp))).session
    tables = services.validate_site_file(FILE)
    needs = msgspec.json.encode({**services.needs_of(tables), "applications": editable.index_of(FILE, tables)})
    parts = {"file": await desk.upload(FILE), "needs": await desk.upload(needs)}
    await ask(desk.operator.ActivateSite, site_pb2.ActivateSiteRequest, **parts)
    return desk


async def test_only_the_session_of_the_passkey_counts(desk: Desk) -> None:
    assert await refused(desk.change(b"")) == "NOT_ALLOWED"
    assert await refused(desk.change(desk.by_code)) == "PASSKEY_NEEDED"
    assert (await desk.change(desk.by_passkey)).revision == 2
    stored = await desk.ask(desk.operator.ListSecrets, site_pb2.ListSecretsRequest)
    assert {each.name for each in stored.secrets} >= {"wiki", "watchword.oidc-key"}


async def test_a_secret_is_shown_only_to_the_request_that_generated_it(desk: Desk) -> None:
    secret = (await desk.change(desk.by_passkey)).secret
    assert len(secret) == 32
    assert (await desk.change(desk.by_passkey)).secret == secret
    assert not (await desk.change(desk.by_passkey, "change", 2)).secret, "a change showed the secret"
    value = await desk.upload(b"set by a certificate")
    await desk.ask(desk.operator.SetSecret, site_pb2.SetSecretRequest, name="wiki", value=value, replaces=1)
    assert not (await desk.change(desk.by_passkey)).secret, "a repeated request showed a later secret"
