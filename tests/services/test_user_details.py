"""The People service: changes, mail with initial PINs, and connectors."""

import grpc
import pytest

from cluster.services import limits
from factors.otp import Algorithm, Otp, code_at, step_at
from tests.support.services.direct_node import DirectNode
from tests.support.services.running_server import RunningServer, reason_of
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import codes_pb2, leases_pb2, settings_pb2
from watchword.v1 import people_pb2 as people
from watchword.v1.administration_pb2_grpc import AdministrationStub
from watchword.v1.authentication_pb2_grpc import AuthenticationStub
from watchword.v1.cluster_pb2_grpc import ClusterStub
from watchword.v1.people_pb2_grpc import PeopleStub

PHONE = "+493012345678"
SECRET = b"12345678901234567890"


def change(user: str, *, welcome: bool = False, **values: object) -> people.PersonChange:
    return people.PersonChange(user_id=user, person=people.Person(**values), welcome=welcome)  # type: ignore[arg-type]


async def put(
    server: RunningServer, *changes: people.PersonChange, request_id: str = "put"
) -> list[people.PersonResult]:
    request = people.PutPeopleRequest(request_id=request_id, changes=changes)
    return list((await PeopleStub(server.channel("operator")).PutPeople(request)).results)


async def lease(server: RunningServer, name: str) -> people.HeldLease:
    request = leases_pb2.AcquireLeaseRequest(request_id=f"lease {name}".replace(" ", "-"), name=name, ttl_ms=60_000)
    held = await ClusterStub(server.channel("connector")).AcquireLease(request)
    return people.HeldLease(name=name, epoch=held.lease.epoch)


async def test_a_refused_change_does_not_affect_the_others(server: RunningServer) -> None:
    results = await put(
        server,
        change("Anna", phone=PHONE, mail="a@b", method=people.METHOD_PHONE_CALL),
        change("berta", phone="030 1"),
        change(""),
        change("carl"),
    )
    assert [result.error.code for result in results] == [0, 3, 3, 0]
    assert results[1].error.message.startswith("person.phone: must be a number with its country's code")
    listed = await AdministrationStub(server.channel("connector")).ListUsers(administration.ListUsersRequest())
    assert [(user.user_id, user.person.phone) for user in listed.users] == [("anna", PHONE), ("carl", "")]


async def test_check_users_finds_the_errors_and_changes_nothing(server: RunningServer) -> None:
    changes = [change("anna", phone=PHONE, mail="a@b", welcome=True, pin_mode=True), change("berta", phone="030 1")]
    operator = PeopleStub(server.channel("operator"))
    for _ in range(2):
        checked = list((await operator.CheckPeople(people.PutPeopleRequest(changes=changes))).results)
        assert [result.error.code for result in checked] == [0, 3]
        assert [result.exists for result in checked] == [False, False]
    listed = await AdministrationStub(server.channel("operator")).ListUsers(administration.ListUsersRequest())
    assert list(listed.users) == []
    made = await put(server, *changes)
    assert [each.error for each in checked] == [each.error for each in made], "the same errors as the change itself"


async def test_check_users_says_whether_anything_would_change(server: RunningServer) -> None:
    await put(server, change("anna", phone=PHONE), change("berta", enabled=False))
    changes = [change("anna", phone=PHONE), change("anna", mail="a@b"), change("berta", enabled=True), change("carl")]
    checked = await PeopleStub(server.channel("operator")).CheckPeople(people.PutPeopleRequest(changes=changes))
    assert [result.unchanged for result in checked.results] == [True, False, False, False]
    assert [list(result.changed_fields) for result in checked.results] == [[], ["mail"], ["enabled"], []]
    request = people.PutPeopleRequest(changes=changes, lease=await lease(server, "imports"))
    checked = await PeopleStub(server.channel("connector")).CheckPeople(request)
    assert not checked.results[2].changed_fields, "a connector does not enable a user whom an operator has disabled"


async def test_check_users_finds_users_of_another_connector(server: RunningServer) -> None:
    connector = PeopleStub(server.channel("connector"))
    kept = people.PutPeopleRequest(request_id="k", changes=[change("anna")], lease=await lease(server, "directory"))
    await connector.PutPeople(kept)
    check = people.PutPeopleRequest(changes=[change("anna"), change("berta")], lease=await lease(server, "imports"))
    anna, berta = (await connector.CheckPeople(check)).results
    assert "this connector does not manage the user" in anna.error.message
    assert not berta.HasField("error")


async def test_a_lost_lease_fails_the_whole_call(server: RunningServer) -> None:
    """Otherwise a connector would report every change as refused, and continue without its lease."""
    connector = PeopleStub(server.channel("connector"))
    old = await lease(server, "imports")
    await ClusterStub(server.channel("connector")).ReleaseLease(
        leases_pb2.ReleaseLeaseRequest(request_id="r", name="imports", epoch=old.epoch)
    )
    request = people.PutPeopleRequest(request_id="late", changes=[change("anna"), change("berta")], lease=old)
    for method in (connector.PutPeople, connector.CheckPeople):
        with pytest.raises(grpc.aio.AioRpcError) as refused:
            await method(request)
        assert (refused.value.code(), reason_of(refused.value)) == (
            grpc.StatusCode.FAILED_PRECONDITION,
            "LEASE_LOST",
        )


async def test_a_repeated_call_changes_nothing_more(server: RunningServer) -> None:
    first = await put(server, change("anna"), change("anna", phone="x"))
    assert await put(server, change("anna"), change("anna", phone="x")) == first
    (reused, _) = await put(server, change("berta"), change("anna", phone="x"))
    assert "was already used for a different request" in reused.error.message


async def test_too_many_changes_are_refused(server: RunningServer) -> None:
    with pytest.raises(grpc.aio.AioRpcError) as refused:
        await put(server, *[change(f"u{number}") for number in range(limits.USERS_MAX + 1)])
    assert refused.value.code() is grpc.StatusCode.INVALID_ARGUMENT
    with pytest.raises(grpc.aio.AioRpcError) as refused:
        await put(server, change("anna"), request_id="r" * 57)
    assert refused.value.code() is grpc.StatusCode.INVALID_ARGUMENT


async def test_an_acceptance_has_the_users_group(server: RunningServer, node: DirectNode) -> None:
    await put(server, change("anna", group="sales"))
    operator = AdministrationStub(server.channel("operator"))
    token = administration.AddTokenRequest(
        request_id="t", user_id="anna", type=administration.TOKEN_TYPE_TOTP, secret=SECRET
    )
    await operator.AddToken(token)
    code = code_at(Otp(SECRET, Algorithm.SHA1, 6), step_at(node.now_ms, 30))
    frontend = AuthenticationStub(server.channel("frontend"))
    wrong = authentication.VerifyRequest(request_id="w", user_id="ANNA", passcode="000000")
    right = authentication.VerifyRequest(request_id="r", user_id="ANNA", passcode=code)
    assert (await frontend.Verify(wrong)).group == ""
    assert (await frontend.Verify(right)).group == "sales"
    stream = frontend.VerifyStream()
    await stream.write(authentication.VerifyBatch(requests=[wrong, right]))
    await stream.done_writing()
    results = {result.request_id: result.response.group async for answer in stream for result in answer.results}
    assert results == {"w": "", "r": "sales"}


async def test_only_the_mail_connector_sees_an_initial_pin(server: RunningServer) -> None:
    await put(
        server,
        change("anna", welcome=True, phone=PHONE, mail="a@b", method=people.METHOD_PHONE_CALL, pin_mode=True),
    )
    auditor, connector = PeopleStub(server.channel("auditor")), PeopleStub(server.channel("connector"))
    (listed,) = (await auditor.ListMail(people.ListMailRequest())).mails
    assert (listed.to, listed.pin) == ("a@b", "")
    held = await lease(server, "mail")
    take = people.TakeMailRequest(request_id="take", lease=held, most=10)
    (taken,) = (await connector.TakeMail(take)).mails
    assert len(taken.pin) == 6
    assert taken.codes_alone, "oath_pin is off"
    assert taken.pin.isdigit()
    assert (await connector.TakeMail(take)).mails[0] == taken, "a retry"
    with pytest.raises(grpc.aio.AioRpcError) as refused:
        await PeopleStub(server.channel("operator")).TakeMail(take)
    assert refused.value.code() is grpc.StatusCode.PERMISSION_DENIED
    finish = people.FinishMailRequest(
        request_id="sent", lease=held, mail_id=taken.mail_id, outcome=people.FinishMailRequest.OUTCOME_SENT
    )
    await connector.FinishMail(finish)
    assert (await auditor.ListMail(people.ListMailRequest())).waiting == 0
    with pytest.raises(grpc.aio.AioRpcError) as missing:
        await connector.FinishMail(people.FinishMailRequest(request_id="x", lease=held, mail_id="00", outcome=1))  # type: ignore[arg-type]
    assert missing.value.code() is grpc.StatusCode.INVALID_ARGUMENT


@pytest.mark.parametrize("since", ["token", "phone"])
async def test_a_user_gets_an_initial_pin_with_the_first_token_or_phone(server: RunningServer, since: str) -> None:
    operator = AdministrationStub(server.channel("operator"))
    required = settings_pb2.Settings(oath_pin=settings_pb2.OATH_PIN_REQUIRED)
    await operator.SetSettings(settings_pb2.SetSettingsRequest(request_id="s", settings=required))
    anna = change("anna", welcome=True, mail="a@b", method=people.METHOD_OATH_TOKEN)
    await put(server, anna, request_id="before")
    if since == "token":
        token = administration.AddTokenRequest(request_id="t", user_id="anna", type=administration.TOKEN_TYPE_TOTP)
        await operator.AddToken(token)
    else:
        anna.person.phone = PHONE
    (result,) = await put(server, anna, request_id="after")
    assert not result.HasField("error")
    take = people.TakeMailRequest(request_id="take", lease=await lease(server, "mail"), most=10)
    taken = (await PeopleStub(server.channel("connector")).TakeMail(take)).mails
    assert not any(mail.codes_alone for mail in taken)
    # Without a connector for calls, a phone is nothing to sign in with. A token is, so no link is sent any more.
    link = [(people.MAIL_KIND_ENROLMENT, False)] if since == "phone" else []
    assert sorted((mail.kind, bool(mail.pin)) for mail in taken) == [*link, (people.MAIL_KIND_INITIAL_PIN, True)]


async def test_a_user_gets_an_initial_pin_with_the_first_mail_address(server: RunningServer) -> None:
    """The change that adds the address need not ask for the mail."""
    await put(server, change("anna", welcome=True, phone=PHONE, method=people.METHOD_PHONE_CALL, pin_mode=True))
    (result,) = await put(server, change("anna", mail="a@b"), request_id="address")
    assert not result.HasField("error")
    take = people.TakeMailRequest(request_id="take", lease=await lease(server, "mail"), most=10)
    (mail,) = (await PeopleStub(server.channel("connector")).TakeMail(take)).mails
    assert (mail.kind, len(mail.pin)) == (people.MAIL_KIND_NEW_USER, 6)


@pytest.mark.parametrize("other", ["name", "override"])
async def test_an_initial_pin_depends_on_the_user_after_the_change(server: RunningServer, other: str) -> None:
    """A directory sends only the changed fields. The user's other fields, and those that an operator set, count, too.

    Without the PIN, the cluster would refuse this change at every run of the connector.
    """
    held = await lease(server, "directory")
    connector = PeopleStub(server.channel("connector"))
    method = people.METHOD_PHONE_CALL if other == "name" else people.METHOD_OATH_TOKEN
    anna = change("anna", welcome=True, mail="a@b", method=method, pin_mode=other == "name")
    anna.source_id = "id-anna"
    await connector.PutPeople(people.PutPeopleRequest(request_id="added", lease=held, changes=[anna]))
    if other == "override":
        await put(server, change("anna", method=people.METHOD_PHONE_CALL))
    name = "berta" if other == "name" else "anna"
    since = change(name, welcome=True, phone=PHONE)
    if other == "override":
        since.person.method, since.person.pin_mode = people.METHOD_OATH_TOKEN, True
    since.source_id, since.former_user_id = "id-anna", "anna" if other == "name" else ""
    asked = people.PutPeopleRequest(request_id="changed", lease=held, changes=[since, change("carl", mail="c@b")])
    results = (await connector.PutPeople(asked)).results
    assert [result.HasField("error") for result in results] == [False, False]
    take = people.TakeMailRequest(request_id="take", lease=await lease(server, "mail"), most=10)
    taken = (await connector.TakeMail(take)).mails
    assert [(mail.user_id, len(mail.pin)) for mail in taken if mail.kind == people.MAIL_KIND_INITIAL_PIN] == [(name, 6)]


async def test_a_connector_stores_its_state_and_an_operator_approves_a_run(server: RunningServer) -> None:
    connector, operator = PeopleStub(server.channel("connector")), PeopleStub(server.channel("operator"))
    wanted = people.GetConnectorRequest(name="directory")
    assert not (await operator.GetConnector(wanted)).HasField("connector")
    approve = people.ApproveConnectorRequest(request_id="a", name="directory", run="run-1")
    with pytest.raises(grpc.aio.AioRpcError) as missing:
        await operator.ApproveConnector(approve)
    assert reason_of(missing.value) == "NO_SUCH_CONNECTOR"
    held = await lease(server, "directory")
    await connector.PutConnector(people.PutConnectorRequest(request_id="p", lease=held, memory=b"cookie"))
    approve.request_id = "b"
    await operator.ApproveConnector(approve)
    found = (await connector.GetConnector(wanted)).connector
    assert (found.memory, found.approved, found.approved_by) == (b"cookie", "run-1", "client/operator")


async def test_a_connector_for_phones_sees_no_users(server: RunningServer) -> None:
    """Neither in waiting mail, nor in what the directory connector stored, which may have names."""
    held = await lease(server, "directory")
    await PeopleStub(server.channel("connector")).PutConnector(
        people.PutConnectorRequest(request_id="p", lease=held, memory=b"anna")
    )
    caller = PeopleStub(server.channel("caller"))
    assert not (await caller.GetConnector(people.GetConnectorRequest(name="directory"))).connector.memory
    with pytest.raises(grpc.aio.AioRpcError) as refused:
        await caller.ListMail(people.ListMailRequest())
    assert reason_of(refused.value) == "NOT_ALLOWED"


async def test_an_operator_cannot_set_a_part_of_the_phone_number_as_pin(server: RunningServer) -> None:
    """ChangePin gives this error only after a right PIN and code: it must not reveal the number's digits."""
    await put(server, change("anna", phone=f"{PHONE}x4711"))
    operator = AdministrationStub(server.channel("operator"))
    for place, pin in enumerate(("4930", "0301", "4711")):
        with pytest.raises(grpc.aio.AioRpcError) as refused:
            await operator.SetPin(codes_pb2.SetPinRequest(request_id=f"s{place}", user_id="anna", pin=pin))
        assert "phone number" in str(refused.value.details())
    await operator.SetPin(codes_pb2.SetPinRequest(request_id="s", user_id="anna", pin="2749"))
