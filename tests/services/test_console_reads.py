"""What the console's pages read: people, the overview, sign-ins from the audit trail, and reports."""

import asyncio
import functools
from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any

import grpc
import pytest

from cluster.services.audit.event_source import EventRecord
from cluster.services.core.slices import run_in_slices
from cluster.services.staff import console_reads
from tests.services.self_service import refused
from tests.support.services.direct_node import DirectNode
from tests.support.services.running_server import RunningServer, field_of
from watchword.v1 import (
    administration_pb2,
    administration_pb2_grpc,
    authentication_pb2,
    authentication_pb2_grpc,
    cluster_pb2_grpc,
    console_pb2,
    console_pb2_grpc,
    leases_pb2,
    people_pb2,
    people_pb2_grpc,
)


class Console:
    def __init__(self, server: RunningServer, node: DirectNode) -> None:
        self.server, self.node, self.requests = server, node, 0
        self.people = people_pb2_grpc.PeopleStub(server.channel("operator"))
        self.frontend = authentication_pb2_grpc.AuthenticationStub(server.channel("frontend"))

    def ask(self, method: str, message: Any, name: str = "auditor") -> Any:
        return getattr(console_pb2_grpc.ConsoleStub(self.server.channel(name)), method)(message, timeout=20)

    async def put(self, user_id: str, **person: str) -> None:
        self.requests += 1
        change = people_pb2.PersonChange(user_id=user_id, person=people_pb2.Person(**person))
        put = people_pb2.PutPeopleRequest(request_id=f"put-{self.requests}", changes=[change])
        assert not (await self.people.PutPeople(put)).results[0].HasField("error")

    async def verify(self, user_id: str, passcode: str, application: str = "vpn") -> None:
        self.requests += 1
        client = authentication_pb2.ClientInfo(application=application)
        request = authentication_pb2.VerifyRequest(
            request_id=f"verify-{self.requests}", user_id=user_id, passcode=passcode, client=client
        )
        await self.frontend.Verify(request)

    def event(self, index: int, user_id: str = "", **others: Any) -> None:
        given = {"kind": "verify", "decision": "REJECT", "reason": "WRONG", "client": "client/vpn", **others}
        pseudonym = self.node.state.pseudonyms.pseudonym_of(user_id) if user_id else ""
        time = f"2026-12-01T08:00:{index:02}.000Z"
        self.node.events.append(EventRecord(index=index, time=time, pseudonym=pseudonym, number=1, of=1, **given))


@pytest.fixture
async def console(server: RunningServer, node: DirectNode) -> Console:
    made = Console(server, node)
    await made.put("anna", mail="anna@example.org", phone="+493023125001", group="sales")
    await made.put("ben", mail="ben@example.org")
    return made


async def test_users_are_found_with_what_a_list_shows(console: Console) -> None:
    found = await console.ask("FindPeople", console_pb2.FindPeopleRequest(text="030 2312"), "helpdesk")
    (anna,) = found.people
    assert (anna.user_id, anna.mail, anna.phone, anna.group) == ("anna", "anna@example.org", "+493023125001", "sales")
    assert list(anna.states) == [console_pb2.PERSON_STATE_NO_FACTOR, console_pb2.PERSON_STATE_NEVER_SIGNED_IN]
    assert (found.total, found.next_page_token) == (1, "")
    first = await console.ask("FindPeople", console_pb2.FindPeopleRequest(text="example", page_size=1))
    assert ([each.user_id for each in first.people], first.total) == (["anna"], 2)
    rest = console_pb2.FindPeopleRequest(text="example", page_size=1, page_token=first.next_page_token)
    second = await console.ask("FindPeople", rest)
    assert ([each.user_id for each in second.people], second.next_page_token) == (["ben"], "")


async def test_the_number_on_a_token_leads_to_its_owner(console: Console) -> None:
    token = administration_pb2.AddTokenRequest(
        user_id="ben", type=administration_pb2.TOKEN_TYPE_TOTP, secret=bytes(20), serial="GALT1002"
    )
    tokens = administration_pb2_grpc.AdministrationStub(console.server.channel("operator"))
    await tokens.PutTokens(administration_pb2.PutTokensRequest(request_id="tokens", tokens=[token]))
    for text, names in {" galt 1002": ["ben"], "galt": []}.items():
        found = await console.ask("FindPeople", console_pb2.FindPeopleRequest(text=text), "helpdesk")
        assert [each.user_id for each in found.people] == names


@pytest.mark.parametrize(
    ("method", "message", "field"),
    [
        ("FindPeople", console_pb2.FindPeopleRequest(text="x" * 257), "text"),
        ("FindPeople", console_pb2.FindPeopleRequest(page_size=1_001), "page_size"),
        ("FindPeople", console_pb2.FindPeopleRequest(states=[99]), "states"),
        ("FindPeople", console_pb2.FindPeopleRequest(page_token="?"), "page_token"),
        ("ListSignIns", console_pb2.ListSignInsRequest(page_token="eA=="), "page_token"),
        ("ListSignIns", console_pb2.ListSignInsRequest(reason=99), "reason"),
        ("GetReport", console_pb2.GetReportRequest(), "kind"),
        ("GetReport", console_pb2.GetReportRequest(kind=1, since_ms=-1), "since_ms"),
    ],
)
async def test_wrong_fields_are_named(console: Console, method: str, message: Any, field: str) -> None:
    with pytest.raises(grpc.aio.AioRpcError) as raised:
        await console.ask(method, message)
    assert field_of(raised.value) == field


async def test_reports_are_not_for_the_helpdesk(console: Console) -> None:
    assert await refused(console.ask("GetReport", console_pb2.GetReportRequest(kind=1), "helpdesk")) == "NOT_ALLOWED"


async def test_the_overview_says_what_is_wrong_and_counts_sign_ins(console: Console) -> None:
    leases = cluster_pb2_grpc.ClusterStub(console.server.channel("caller"))
    await leases.AcquireLease(leases_pb2.AcquireLeaseRequest(request_id="lease", name="voice", ttl_ms=5_000))
    await console.verify("anna", "000000")
    await console.verify("nobody", "000000", "portal")
    console.node.now_ms += 60_000
    seen = await console.ask("GetOverview", console_pb2.GetOverviewRequest(), "helpdesk")
    away = seen.problems[0]
    assert (away.name, away.subject, away.urgent) == ("connector_away", "voice", True)
    (hour,) = seen.hours
    assert (hour.accepted, hour.rejected) == (0, 2)
    assert {each.reason: each.count for each in hour.reasons} == {
        authentication_pb2.REASON_NO_TOKEN: 1,
        authentication_pb2.REASON_UNKNOWN_USER: 1,
    }
    assert {each.application: each.rejected for each in hour.applications} == {"vpn": 1, "portal": 1}
    counts = {each.state: each.count for each in seen.states}
    assert (seen.people, counts[console_pb2.PERSON_STATE_NO_FACTOR]) == (2, 2)


async def test_sign_ins_are_listed_newest_first_and_go_on_with_new_ones(console: Console) -> None:
    console.event(3, "anna")
    console.event(4, "anna", decision="ACCEPT", reason="ACCEPTED", token_id="bypass")
    console.event(5, "anna", kind="challenge_ended", reason="CANCELLED")
    console.event(6, kind="settings_changed", decision="", reason="")
    console.event(7, "ghost", application="mail")
    listed = await console.ask("ListSignIns", console_pb2.ListSignInsRequest(), "helpdesk")
    assert [(each.index, each.user_id) for each in listed.sign_ins] == [(7, ""), (4, "anna"), (3, "anna")]
    assert listed.sign_ins[1].method == authentication_pb2.PROOF_BYPASS
    of_anna = await console.ask("ListSignIns", console_pb2.ListSignInsRequest(user_id="ANNA", page_size=1))
    assert [each.index for each in of_anna.sign_ins] == [4]
    older = console_pb2.ListSignInsRequest(user_id="anna", page_size=1, page_token=of_anna.next_page_token)
    assert [each.index for each in (await console.ask("ListSignIns", older)).sign_ins] == [3]

    following = console.ask("ListSignIns", console_pb2.ListSignInsRequest(after_index=listed.newest_index))
    console.event(8, "ben")
    assert [each.user_id for each in (await following).sign_ins] == ["ben"]


@pytest.mark.parametrize("name", ["anna.berg@example.org", "anna.berg", "anna@example.org"])
async def test_an_application_that_sends_another_form_of_the_name(console: Console, name: str) -> None:
    await console.put("anna", mail="Anna.Berg@example.org")
    administration = administration_pb2_grpc.AdministrationStub(console.server.channel("operator"))
    await administration.AddToken(administration_pb2.AddTokenRequest(request_id="token", user_id="anna", type=1))
    asked = console_pb2.ExplainPersonRequest(user_id="anna")
    (unseen,) = (await console.ask("ExplainPerson", asked)).hindrances
    assert (unseen.kind, unseen.detail) == (console_pb2.HINDRANCE_KIND_NOT_SEEN, "")
    console.event(3, name, reason="UNKNOWN_USER")
    console.event(4, "somebody.else", reason="UNKNOWN_USER")
    console.node.now_ms = console.node.events[0].at_ms + 60_000
    assert (await console.ask("ExplainPerson", asked)).hindrances[0].detail == name


async def test_two_accounts_with_one_mail_address(console: Console) -> None:
    asked = console_pb2.ExplainPersonRequest(user_id="anna")
    kinds = [each.kind for each in (await console.ask("ExplainPerson", asked)).hindrances]
    await console.put("a.berg", mail="Anna@example.org")
    *others, same = (await console.ask("ExplainPerson", asked)).hindrances
    assert (same.kind, same.detail) == (console_pb2.HINDRANCE_KIND_SAME_MAIL, "a.berg")
    assert [each.kind for each in others] == kinds


async def report(console: Console, kind: console_pb2.ReportKind.ValueType) -> list[dict[str, str]]:
    answer = await console.ask("GetReport", console_pb2.GetReportRequest(kind=kind))
    return [dict(zip(answer.columns, row.cells, strict=True)) for row in answer.rows]


async def test_who_has_which_factors_and_who_has_none(console: Console) -> None:
    administration = administration_pb2_grpc.AdministrationStub(console.server.channel("operator"))
    token = administration_pb2.AddTokenRequest(request_id="token", user_id="anna", type=1, serial="0042")
    await administration.AddToken(token)
    anna, ben = await report(console, console_pb2.REPORT_KIND_FACTORS)
    assert (anna["user"], anna["devices"], anna["phones"], anna["pin"]) == ("anna", "hardware 0042", "…5001", "no")
    assert ben["devices"] == ""
    request = console_pb2.GetReportRequest(kind=console_pb2.REPORT_KIND_FACTORS, page_size=1)
    first = await console.ask("GetReport", request)
    request.page_token = first.next_page_token
    assert [each.rows[0].cells[0] for each in (first, await console.ask("GetReport", request))] == ["anna", "ben"]
    (without,) = await report(console, console_pb2.REPORT_KIND_WITHOUT_FACTOR)
    assert (without["user"], without["mail"]) == ("ben", "ben@example.org")


async def test_staff_are_users_and_certificates(console: Console) -> None:
    role = console_pb2.SetUserRoleRequest(request_id="role", user_id="anna", role=administration_pb2.ROLE_HELPDESK)
    await console.ask("SetUserRole", role, "operator")
    rows = await report(console, console_pb2.REPORT_KIND_STAFF)
    assert (rows[0]["who"], rows[0]["kind"], rows[0]["roles"], rows[0]["by"]) == (
        "anna",
        "person",
        "helpdesk",
        "client/operator",
    )
    assert {row["kind"] for row in rows[1:]} == {"certificate"}


async def test_reports_from_the_trail_name_present_and_former_users(console: Console) -> None:
    anna = console.node.state.pseudonyms.pseudonym_of("anna")
    gone = console.node.state.pseudonyms.pseudonym_of("gone")
    await console.put("gone")
    console.event(3, "ben", kind="bypass_issued", decision="", reason="", subject="INC-7", client=f"person/{anna}")
    console.event(4, "gone", kind="user_deleted", decision="", reason="", client="client/operator")
    (bypass,) = await report(console, console_pb2.REPORT_KIND_BYPASSES)
    assert (bypass["user"], bypass["by"], bypass["reason"]) == ("ben", "person/anna", "INC-7")
    administration = administration_pb2_grpc.AdministrationStub(console.server.channel("operator"))
    await administration.DeleteUser(administration_pb2.DeleteUserRequest(request_id="delete", user_id="gone"))
    (leaver,) = await report(console, console_pb2.REPORT_KIND_LEAVERS)
    assert (leaver["user"], leaver["change"]) == ("gone", "deleted")
    (deleted,) = (await console.ask("ExplainPerson", console_pb2.ExplainPersonRequest(user_id="gone"))).hindrances
    assert deleted.kind == console_pb2.HINDRANCE_KIND_DELETED
    forget = console_pb2.ForgetUserRequest(request_id="forget", user_id="gone")
    assert await refused(console.ask("ForgetUser", forget, "auditor")) == "NOT_ALLOWED"
    await console.ask("ForgetUser", forget, "operator")
    (leaver,) = await report(console, console_pb2.REPORT_KIND_LEAVERS)
    assert leaver["user"] == f"~{gone}"
    forget.request_id = "again"
    assert await refused(console.ask("ForgetUser", forget, "operator")) == "NO_FORMER_USER"


async def test_reading_all_users_goes_on_if_the_caller_gives_up(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise a client with less time than the first reading takes would never get an answer."""
    steps: list[int] = []

    class Slow:
        def refresh(self, _state: object) -> Iterator[None]:
            for number in range(20):
                steps.append(number)
                yield

    monkeypatch.setattr(console_reads, "run_in_slices", functools.partial(run_in_slices, slice_s=0))
    reads = console_reads.ConsoleReads(SimpleNamespace(state=None), None, None, lambda: 0)  # type: ignore[arg-type]
    reads._index = Slow()  # type: ignore[assignment]
    caller = asyncio.ensure_future(reads._refresh())
    await asyncio.sleep(0)
    await asyncio.sleep(0)
    caller.cancel()
    await asyncio.wait({caller})
    assert len(steps) < 20
    await reads._begin_reading()
    assert steps == list(range(20))
