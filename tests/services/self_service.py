"""Calls the services as the portal does."""

from collections.abc import Callable, Iterator
from typing import Any

import grpc
import pytest
from grpc import aio

from factors.otp import Algorithm, Otp, code_at
from tests.support.base32 import parse_base32
from tests.support.services.direct_node import DirectNode, first_state
from tests.support.services.running_server import RunningServer, field_of, reason_of
from tests.support.state.fixtures import settings_with
from watchword.v1 import (
    administration_pb2_grpc,
    authentication_pb2,
    authentication_pb2_grpc,
    cluster_pb2_grpc,
    leases_pb2,
    people_pb2,
    people_pb2_grpc,
    self_service_pb2_grpc,
)
from watchword.v1 import self_service_pb2 as portal

ORIGIN = "https://portal.mfa.example.org"
SETTINGS = settings_with(passkey_domain="mfa.example.org", passkey_origins=f"{ORIGIN} https://entra.mfa.example.org")
CONFIRMED = portal.ConfirmDeviceResponse.OUTCOME_CONFIRMED


@pytest.fixture
def node() -> Iterator[DirectNode]:
    made = DirectNode(first_state(settings=SETTINGS))
    yield made
    made.hashes.close()


class People:
    """Short ways to call the services. Each call has a new request id, unless it names one."""

    def __init__(self, server: RunningServer, node: DirectNode) -> None:
        self.node, self.server = node, server
        self.portal = self_service_pb2_grpc.SelfServiceStub(server.channel("portal"))
        self.administration = administration_pb2_grpc.AdministrationStub(server.channel("operator"))
        self.helpdesk = administration_pb2_grpc.AdministrationStub(server.channel("helpdesk"))
        self.frontend = authentication_pb2_grpc.AuthenticationStub(server.channel("frontend"))
        self.people = people_pb2_grpc.PeopleStub(server.channel("operator"))
        self.mail = people_pb2_grpc.PeopleStub(server.channel("connector"))
        self.leases = cluster_pb2_grpc.ClusterStub(server.channel("connector"))
        self.epoch = 0
        self.requests = 0

    async def ask(self, call: Callable[..., Any], message: Any, **fields: Any) -> Any:
        self.requests += 1
        if "request_id" in message.DESCRIPTOR.fields_by_name:
            fields.setdefault("request_id", f"request-{self.requests}")
        return await call(message(**fields), timeout=20)

    async def add(self, user_id: str, **person: Any) -> None:
        change = people_pb2.PersonChange(user_id=user_id, person=people_pb2.Person(**person), welcome=True)
        answer = await self.ask(self.people.PutPeople, people_pb2.PutPeopleRequest, changes=[change])
        assert not answer.results[0].HasField("error")

    async def mails(self) -> list[people_pb2.Mail]:
        """Take the waiting mails, and report them as sent."""
        if not self.epoch:
            lease = await self.ask(
                self.leases.AcquireLease, leases_pb2.AcquireLeaseRequest, name="mail", ttl_ms=3_600_000
            )
            self.epoch = lease.lease.epoch
        held = people_pb2.HeldLease(name="mail", epoch=self.epoch)
        taken = (await self.ask(self.mail.TakeMail, people_pb2.TakeMailRequest, lease=held, most=50)).mails
        for mail in taken:
            sent = people_pb2.FinishMailRequest.OUTCOME_SENT
            await self.ask(
                self.mail.FinishMail, people_pb2.FinishMailRequest, lease=held, mail_id=mail.mail_id, outcome=sent
            )
        return list(taken)

    async def open(self, **fields: Any) -> portal.OpenSessionResponse:
        answer: portal.OpenSessionResponse = await self.ask(
            self.portal.OpenSession, portal.OpenSessionRequest, **fields
        )
        assert (answer.decision == authentication_pb2.DECISION_ACCEPT) == bool(answer.session)
        return answer

    async def press(self, secret: str, browser: bytes) -> bytes:
        """Press the button of a link. The session, or nothing."""
        return (await self.open(link=portal.Link(secret=secret, browser=browser))).session

    async def own(self, session: bytes) -> portal.Self:
        own: portal.Self = await self.ask(self.portal.GetSelf, portal.GetSelfRequest, session=session)
        return own

    async def add_app(self, session: bytes, name: str = "") -> Otp:
        app = await self.ask(
            self.portal.AddDevice, portal.AddDeviceRequest, session=session, type=portal.DEVICE_TYPE_APP
        )
        otp = Otp(parse_base32(app.secret), Algorithm.SHA1, 6)
        done = await self.ask(
            self.portal.ConfirmDevice,
            portal.ConfirmDeviceRequest,
            session=session,
            token_id=app.token_id,
            code=self.code(otp),
            name=name,
        )
        assert done.outcome == CONFIRMED
        return otp

    def code(self, otp: Otp) -> str:
        return code_at(otp, self.node.now_ms // 30_000)

    def pass_time(self, seconds: int) -> None:
        self.node.now_ms += seconds * 1000


@pytest.fixture
def people(server: RunningServer, node: DirectNode) -> People:
    return People(server, node)


async def refused(call: Any) -> str:
    """The reason of the error with which the call ends."""
    with pytest.raises(aio.AioRpcError) as raised:
        await call
    if raised.value.code() is grpc.StatusCode.INVALID_ARGUMENT:
        return field_of(raised.value)
    return reason_of(raised.value)


async def enrolled(people: People, user_id: str = "anna") -> tuple[bytes, Otp]:
    """A person who has enrolled an app by the mailed link, with the session."""
    await people.add(user_id, mail=f"{user_id}@example.org")
    mail = (await people.mails())[-1]
    session = await people.press(mail.link_secret, b"b" * 16)
    return session, await people.add_app(session)
