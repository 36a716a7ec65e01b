"""A user's password goes to one directory server only, whatever that server does with it."""

import asyncio
from contextlib import asynccontextmanager, closing
from functools import partial
from types import SimpleNamespace

import pytest
import sansldap

from connectors import ldap as ldap_client
from connectors import outgoing
from connectors.reporting import current_report
from frontends.errors import BindUnanswered, NoDecision
from frontends.password import connections, directory
from frontends.password.access import LdapAccess
from frontends.password.options import LdapOptions
from frontends.password.results import RefusedPassword, RightPassword
from tests.support.directory.scripted_ldap import answering, scripted_server
from tests.support.radius.openldap import PASSWORD, PEOPLE, SERVICE_PASSWORD, OpenLdap
from watchword.problems import of_cluster
from watchword.v1.cluster_pb2 import GetStatusResponse

EXPIRATION = (
    "attributetype ( 2.16.840.1.113719.1.301.4.37.1 NAME 'krbPasswordExpiration' SYNTAX 1.3.6.1.4.1.1466.115.121.1.24 )"
)


def directory_at(*servers):
    return directory.Directory(LdapOptions(servers, bind_as="uid={user}", allow_plain=True), LdapAccess())


def hanging_up(*_):
    raise ConnectionResetError


@pytest.mark.parametrize("fault", [hanging_up, answering(bind=51)], ids=["hangs up", "busy"])
async def test_only_the_next_password_goes_to_the_next_server(fault):
    async with scripted_server(fault) as failing, scripted_server(answering()) as healthy:
        checking = directory_at(failing, healthy)
        with pytest.raises(BindUnanswered):
            await checking.check("alice", PASSWORD)
        assert await checking.check("alice", PASSWORD) == RightPassword()


@asynccontextmanager
async def slow_server(may_answer):
    async def serve(reader, writer):
        with closing(writer):
            codec = sansldap.LDAPServer()
            (request,) = codec.receive(await reader.read(4096))
            await may_answer.wait()
            codec.bind_response(request.message_id)
            writer.write(codec.data_to_send())

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        yield f"ldap://127.0.0.1:{server.sockets[0].getsockname()[1]}"


async def test_a_late_answer_counts_while_other_users_go_to_the_next_server(monkeypatch):
    monkeypatch.setattr(directory, "BIND_S", 60)
    may_answer = asyncio.Event()
    async with slow_server(may_answer) as slow, scripted_server(answering(bind=49)) as other:
        checking = directory_at(slow, other)
        waiting = asyncio.create_task(checking.check("alice", PASSWORD))
        while not checking._servers.problems:  # noqa: ASYNC110 - there is no event for it
            await asyncio.sleep(0.1)
        assert await checking.check("bob", "guess") == RefusedPassword()
        may_answer.set()
        assert await waiting == RightPassword()


async def test_a_password_that_freeipa_has_marked_is_expired_although_it_binds(tmp_path):
    entries = "".join(
        f"\ndn: uid=u{year},dc=example\nobjectClass: inetOrgPerson\nobjectClass: extensibleObject\ncn: c\nsn: s\n"
        f"uid: u{year}\nuserPassword: {PASSWORD}\nkrbPasswordExpiration: {year}0101000000Z\n"
        for year in (2020, 2999)
    )
    with closing(OpenLdap(tmp_path, PEOPLE + entries, f"{EXPIRATION}\n")) as ldap:
        options = LdapOptions((ldap.tls,), bind_name="cn=service,dc=example", base="dc=example", timeout_s=30)
        checking = directory.Directory(options, LdapAccess(ldap.ca_file, SERVICE_PASSWORD))
        assert await checking.check("u2020", PASSWORD) == RefusedPassword("password_expired")
        assert await checking.check("u2020", "guess") == RefusedPassword("wrong_password")
        assert await checking.check("u2999", PASSWORD) == RightPassword("u2999")


async def test_a_refused_service_account_is_critical_and_is_tried_ever_more_rarely(monkeypatch):
    def script(codec, request):
        asked.append(minute)
        answering(bind=49 if minute < 100 else 0)(codec, request)

    def reported():
        status = GetStatusResponse(
            quorum=True, failed_servers=[each for each in current_report() if each.server in urls]
        )
        return [(each.outage, each.text.count("`watchword secret set ad.reader`")) for each in of_cluster({"": status})]

    asked, minute = [], 0
    monkeypatch.setattr(connections, "monotonic", lambda: minute * 60)
    monkeypatch.setattr(connections, "FIRST_BIND_S", 60)
    monkeypatch.setattr(connections, "REUSED_S", 0)
    async with scripted_server(script) as first, scripted_server(script) as second:
        urls = first, second
        account = {"bind_name": "cn=service", "password": "file:secrets/ad.reader.managed"}
        options = LdapOptions(urls, base="dc=example", allow_plain=True, timeout_s=30, **account)
        checking = directory.Directory(options, LdapAccess(password=SERVICE_PASSWORD))
        while minute < 124:
            found = await asyncio.gather(*(checking.check("alice", PASSWORD) for _ in range(3)), return_exceptions=True)
            assert {type(each) for each in found} == {NoDecision}, "too many binds"
            minute += 1
        assert asked == [0, 1, 3, 7, 15, 31, 62, 93], "too many binds"
        assert reported() == [(True, 1)]
        for _ in range(2):
            assert await checking.check("alice", PASSWORD) == RefusedPassword("not_in_directory")
        assert reported() == []


@pytest.mark.parametrize(
    ("slow_request", "bind", "account", "is_left"),
    [
        (sansldap.SearchRequest, 0, {"bind_name": "cn=service", "base": "dc=example"}, True),
        (sansldap.BindRequest, 0, {"bind_as": "uid={user}"}, True),
        (sansldap.BindRequest, 49, {"bind_as": "uid={user}"}, False),
    ],
    ids=["searches", "binds", "wrong passwords"],
)
async def test_a_slow_server_is_left_for_a_healthy_one(monkeypatch, slow_request, bind, account, is_left):
    def slow(codec, request):
        nonlocal now_s
        now_s += 20 * isinstance(request, slow_request)
        answering(bind=bind)(codec, request)

    def healthy(codec, request):
        asked.append(request)
        answering()(codec, request)

    now_s, asked = 0, []
    monkeypatch.setattr(ldap_client, "monotonic", lambda: now_s)
    monkeypatch.setattr(directory, "time", SimpleNamespace(monotonic=lambda: now_s))
    monkeypatch.setattr(directory, "Failover", partial(directory.Failover, monotonic=lambda: now_s))
    monkeypatch.setattr(connections, "REUSED_S", 0)
    async with scripted_server(slow) as first, scripted_server(healthy) as second:
        options = LdapOptions((first, second), allow_plain=True, timeout_s=30, **account)
        checking = directory.Directory(options, LdapAccess(password=SERVICE_PASSWORD))
        for _ in range(3):
            assert not asked
            await checking.check("alice", PASSWORD)
    reported = [each.problem for each in current_report() if each.server == first]
    assert (bool(asked), reported) == (is_left, ["it answers slowly"] * is_left)


@pytest.mark.parametrize("stays_down", [True, False], ids=["an outage", "one failure"])
async def test_an_outage_is_told_from_one_failure_without_further_sign_ins(monkeypatch, stays_down):
    def script(codec, request):
        asked.append(type(request))
        (hanging_up if is_down else answering())(codec, request)

    def flags():
        return [each.outage for each in current_report() if each.server == url]

    asked, is_down = [], True
    monkeypatch.setattr(directory, "PROBE_S", 0.01)
    monkeypatch.setattr(outgoing, "DOWN_S", 0.05)
    async with scripted_server(script) as url, asyncio.timeout(30):
        checking = directory_at(url)
        with pytest.raises(BindUnanswered):
            await checking.check("alice", PASSWORD)
        assert flags() == [False]
        while stays_down and flags() != [True]:  # noqa: ASYNC110 - the report has no event
            await asyncio.sleep(0.01)
        is_down = False
        await checking._probing
        assert flags() == ([] if stays_down else [False])
    assert asked.count(sansldap.BindRequest) == 1, "a probe could lock an account"
