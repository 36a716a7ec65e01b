"""The guards of the LDAP proxy, with a real OpenLDAP and a node's real gRPC server."""

import asyncio
import ssl

import pytest

from connectors.ldap import Code, LdapError, Scope, connect_to_directory
from frontends.ldap_proxy import frames, requests
from frontends.ldap_proxy.connection import REQUEST_BYTES_MAX
from tests.ldap_proxy.fixtures import ALICE, OUTSIDE, REFUSED, ldapsearch, operator, person, proxy, start, telephone
from tests.support.end_to_end.running import WAIT_S, code, enrol
from tests.support.ldap_proxy import messages
from tests.support.ldap_proxy.proxy import SERVICE, running
from tests.support.radius.freeradius import PASSWORD
from tests.support.radius.openldap import PEOPLE, SERVICE_PASSWORD, OpenLdap
from tests.support.rules.organization import organization
from tests.support.services.fixtures import authority, node, server
from tests.support.voice.calling import until
from watchword.errors import NotAllowed
from watchword.v1.challenges_pb2 import OUTCOME_PRESSED
from watchword.v1.settings_pb2 import Settings

__all__ = ["authority", "node", "operator", "proxy", "server", "start"]


@pytest.fixture(scope="module")
def slapd(tmp_path_factory):
    people = PEOPLE + "\ndn: ou=guests,dc=example\nobjectClass: organizationalUnit\n"
    people += person("uid=thomas,ou=guests,dc=example", "thomas") + person(OUTSIDE, "outside")
    people += person("uid=mallory,dc=example", "mallory", "mail: boss@example\n")
    made = OpenLdap(tmp_path_factory.mktemp("slapd"), people)
    yield made
    made.close()


async def test_ldapsearch_needs_the_password_and_a_new_code(proxy):
    ldaps, plain = f"ldaps://127.0.0.1:{proxy.port}", f"ldap://127.0.0.1:{proxy.port}"
    result, output = await ldapsearch(proxy, ldaps, "-x", "-D", ALICE, "-w", f"{PASSWORD},{code(0)}")
    assert (result, output.count("dn: ")) == (0, PEOPLE.count("dn: ") + 4), output
    assert (await ldapsearch(proxy, plain, "-ZZ", "-x", "-D", "UID=Alice, dc=example", "-w", PASSWORD + code(1)))[
        0
    ] == 0
    assert await proxy.bind(ALICE, PASSWORD) == REFUSED, "the password alone was accepted"
    assert await proxy.bind(ALICE, f"{PASSWORD},{code(1)}") == REFUSED, "a used code was accepted"
    assert await proxy.bind(ALICE, f"wrong,{code(2)}") == REFUSED, "a wrong password was accepted"
    assert await proxy.bind("alice", f"{PASSWORD},{code(2)}") == 0, "a wrong password used up the code"
    assert PASSWORD not in proxy.log.getvalue()
    assert "alice" not in proxy.log.getvalue().lower()


async def test_a_refused_bind_leaves_the_connection_anonymous(proxy):
    application = await proxy.connect()
    for refused in (messages.bind(ALICE, PASSWORD), messages.bind(ALICE, f"{PASSWORD},000000"), messages.SASL):
        assert await application.bind(SERVICE, SERVICE_PASSWORD) == 0
        assert await application.identity() == SERVICE
        await application.write(refused + messages.extended(messages.WHO_AM_I))
        assert (await application.response())[0] in {REFUSED, Code.AUTH_METHOD_NOT_SUPPORTED}
        assert await application.identity(is_asked=True) == "", "a refused bind left the connection bound"
    await application.write(messages.bind(ALICE, f"{PASSWORD},{code(0)}") + messages.extended(messages.WHO_AM_I))
    assert (await application.response())[0] == 0
    assert await application.identity(is_asked=True) == ALICE


async def test_only_listed_service_accounts_need_no_factor(start):
    async with start(service_accounts=[]) as proxy:
        assert await proxy.bind(SERVICE, SERVICE_PASSWORD) == REFUSED
    async with start() as proxy:
        assert await proxy.bind("CN=Service, DC=example", SERVICE_PASSWORD) == 0
        assert await proxy.bind(SERVICE, "wrong") == REFUSED
        assert await proxy.bind(ALICE, SERVICE_PASSWORD) == REFUSED, "a user became the service account"


async def test_only_simple_binds_with_name_password_and_tls_are_taken(proxy):
    application = await proxy.connect()
    for frame in (messages.SASL, messages.NTLM):
        assert await application.ask(frame) == Code.AUTH_METHOD_NOT_SUPPORTED, "SASL or NTLM was taken"
    for name, password in ((SERVICE, ""), (ALICE, ""), ("", PASSWORD)):
        assert await application.bind(name, password) == Code.UNWILLING_TO_PERFORM, "an empty field was passed on"
    assert await application.bind(ALICE, f",{code(0)}") == REFUSED, "an empty password was passed on"
    assert proxy.reasons() == ["empty_password"], "an empty password was passed on"
    assert await application.bind(SERVICE, f"{SERVICE_PASSWORD}\0x") == REFUSED
    assert await application.bind("", "") == 0
    plain = await proxy.connect(tls=False)
    assert await plain.bind(SERVICE, SERVICE_PASSWORD) == Code.CONFIDENTIALITY_REQUIRED, "a bind without TLS was taken"


async def test_nothing_sent_before_start_tls_counts_as_encrypted(proxy):
    application = await proxy.connect(tls=False)
    await application.write(messages.extended(requests.START_TLS) + messages.bind(SERVICE, SERVICE_PASSWORD))
    assert (await application.response())[0] == 0
    await application._writer.start_tls(ssl.create_default_context(cafile=proxy.ca_file), server_hostname="127.0.0.1")
    assert await application.identity() == ""
    assert proxy.reasons() == [], "a bind from before TLS was carried out"
    assert await application.ask(messages.extended(requests.START_TLS)) == Code.OPERATIONS_ERROR


async def test_no_other_request_checks_a_password_or_writes(proxy):
    application, unwilling = await proxy.connect(), Code.UNWILLING_TO_PERFORM
    for frame in (messages.modify(ALICE, "userPassword"), messages.extended(requests.PASSWORD_MODIFY, b"\x30\0")):
        await application.write(frame)
        assert b"bind before" in (await application.response())[1][1], "an anonymous change was passed on"
    assert await application.bind(SERVICE, SERVICE_PASSWORD) == 0
    assert await application.ask(messages.compare(ALICE, "cn", "alice")) == Code.COMPARE_TRUE
    for name in ("userPassword", "USERPASSWORD;binary", "2.5.4.35", "unicodePwd"):
        assert await application.ask(messages.compare(ALICE, name, PASSWORD)) == unwilling, "a password was compared"
    await application.write(messages.extended(messages.VERIFY_CREDENTIALS))
    assert b"Watchword" in (await application.response())[1][1], "an unknown operation was passed on"
    delete = messages.request(frames.Operation.DELETE, ALICE.encode())
    for frame in (delete, messages.modify(ALICE, "cn"), messages.modify(ALICE, "userPassword", "cn")):
        assert await application.ask(frame) == unwilling, "a write was passed on"
    # This directory lets nobody write, so its own refusal shows that the change has reached it.
    for frame in (
        messages.modify(ALICE, "userPassword"),
        messages.extended(requests.PASSWORD_MODIFY, b"\x30\3\x82\1x"),
    ):
        assert await application.ask(frame) == Code.INSUFFICIENT_ACCESS_RIGHTS


async def test_a_name_must_lead_to_exactly_one_user_of_this_directory(start, operator):
    for name in ("thomas", "outside", "mallory", "jm@example.test"):
        await enrol(operator, name)
    typed = f"{PASSWORD},{code(0)}"
    async with start() as proxy:
        assert await proxy.bind("uid=thomas,ou=guests,dc=example", typed) == REFUSED
        assert proxy.reasons() == ["ambiguous_name"], "a namesake was not noticed"
        assert await proxy.bind("boss@example", typed) == REFUSED, "an email address was taken for a name"
        for name in ("=", "uid=nobody,dc=example", "uid=alice,dc=other", "*"):
            assert await proxy.bind(name, typed) == REFUSED
    async with start(ldap={"base": "uid=alice,dc=example"}) as proxy:
        assert await proxy.bind(OUTSIDE, typed) == REFUSED, "an account outside of base was accepted"
    async with start(ldap={"domains": ["example"]}) as proxy:
        foreign = await proxy.bind("uid=jm@example.test,dc=example", typed)
        assert foreign == REFUSED, "a directory was trusted for another domain"


async def test_a_password_is_tried_once_and_the_directorys_answer_is_passed_on(proxy, slapd):
    def binds():
        return slapd._process.output.count('BIND dn="uid=room#2,dc=example" method')

    assert await proxy.bind("uid=room#2,dc=example", "wrong123456") == REFUSED
    async with connect_to_directory(
        f"ldaps://127.0.0.1:{proxy.port}", ca_file=proxy.ca_file, allow_plain=False, timeout_s=60
    ) as ldap:
        with pytest.raises(LdapError) as refused:
            await ldap.bind("uid=expired,dc=example", f"{PASSWORD},123456")
        assert refused.value.policy == 0, "the password policy's control says that the password has expired"
        assert len(await ldap.search(ALICE, Scope.BASE, "(objectClass=*)", ["cn"])) == 1
    await until(lambda: 'BIND dn="uid=expired' in slapd._process.output)
    assert binds() == 1


async def test_bad_frames_and_other_addresses_end_only_their_connection(start):
    async with start(connections_max=3) as proxy:
        good = await proxy.connect()
        too_large = b"\x30\x84" + REQUEST_BYTES_MAX.to_bytes(4, "big")
        for data in (too_large, b"GET / HTTP/1.1\r\n", b"\x30\x80\2\1\1", b"\x30\5\2\1\1\x61\0", b"\x30\5\2\1\1\x60\7"):
            bad = await proxy.connect()
            await bad.write(data)
            closed = asyncio.create_task(bad.is_closed())
            await asyncio.wait([closed], timeout=20)
            assert closed.done(), "the proxy waits for a frame beyond its limit"
            assert closed.result()
        assert await (await proxy.connect(tls=False, source="127.0.0.9")).is_closed(), "an unknown address was served"
        further = [await proxy.connect(tls=False) for _ in range(3)]
        assert await further[-1].is_closed(), "there is no limit on connections"
        assert await good.identity() == ""


async def test_an_idle_connection_is_closed(start):
    async with start(top={"idle_s": 1}) as proxy:
        ending = asyncio.create_task((await proxy.connect(tls=False)).read())
        await asyncio.wait([ending], timeout=20)
        assert ending.done(), "an idle connection stayed open"
        assert isinstance(ending.exception(), ConnectionError)


async def test_access_rules_apply_by_the_applications_name(proxy, operator):
    rules = '[[rules]]\nname = "a"\napplications = ["wiki"]\nusers = ["alice"]\naction = "{}"\n'
    await operator.replace_rules(rules.format("skip").encode(), 0)
    assert await proxy.bind(ALICE, PASSWORD) == 0
    assert await proxy.bind(ALICE, "wrong") == REFUSED, "a rule replaced the password"
    await operator.replace_rules(rules.format("deny").encode(), 1)
    assert await proxy.bind(ALICE, f"{PASSWORD},{code(0)}") == REFUSED, "a denied user was accepted"


async def test_without_the_cluster_only_service_accounts_bind(proxy, node):
    def fail():
        raise RuntimeError

    node.before = fail
    application = await proxy.connect()
    assert await application.bind(ALICE, f"{PASSWORD},{code(0)}") == Code.UNAVAILABLE
    assert await application.identity() == ""
    assert await application.bind(SERVICE, SERVICE_PASSWORD) == 0


async def test_an_outage_of_the_directory_is_in_the_users_history(start, operator, monkeypatch):
    async def notes(count):
        async with asyncio.timeout(WAIT_S):
            while len(attempts := (await operator.get_user("alice")).attempts) < count:  # noqa: ASYNC110
                await asyncio.sleep(0.02)
        return [each.note for each in attempts]

    async with start(ldap={"servers": ["ldaps://127.0.0.1:1"]}) as proxy:
        assert await proxy.bind("alice", PASSWORD + code(0)) == Code.UNAVAILABLE
        assert await notes(1) == ["no_directory"]
    async with start() as proxy:
        monkeypatch.setattr("frontends.ldap_proxy.connection.BIND_S", 0)
        assert await proxy.bind(ALICE, PASSWORD + code(0)) == Code.UNAVAILABLE
        assert await notes(2) == ["bind_not_answered", "no_directory"]


async def test_a_bind_is_remembered_briefly_for_its_application_and_password_field(start, node):
    typed = f"{PASSWORD},{code(0)}"
    async with start(remember_s=30) as one, start(remember_s=30) as other, start(remember_s=30, name="git") as git:
        assert await one.bind(ALICE, typed) == 0
        assert await other.bind(ALICE, typed) == 0
        assert await other.bind(ALICE, PASSWORD) == REFUSED, "another password field was remembered"
        assert await git.bind(ALICE, typed) == REFUSED, "a bind was remembered for another application"
        for _ in range(2):
            assert await one.bind(ALICE, f"{PASSWORD},000000") == REFUSED, "a refused bind was remembered"
        node.now_ms += 30_000
        assert await one.bind(ALICE, typed) == REFUSED, "a bind was remembered for too long"


async def test_a_remembered_code_cannot_be_guessed_during_a_long_lock(start, operator):
    await operator.set_settings(Settings(long_locks=True, lockout_failures=100))
    async with start(remember_s=30) as proxy:
        for _ in range(2):
            assert await proxy.bind(ALICE, f"{PASSWORD},{code(0)}") == 0
        for number in range(15):
            assert await proxy.bind(ALICE, f"{PASSWORD},{number:06}") == REFUSED
        assert await proxy.bind(ALICE, f"{PASSWORD},{code(0)}") == REFUSED, "a free guess"


async def test_a_call_follows_the_right_password_and_ends_with_its_bind(proxy, server, operator):
    async with telephone(server, operator) as calls:
        assert await proxy.bind(ALICE, "wrong") == REFUSED
        assert calls.empty()
        impatient = await proxy.connect()
        await impatient.write(messages.bind(ALICE, PASSWORD))
        await asyncio.wait_for(calls.get(), WAIT_S)
        impatient.close()
        ending = asyncio.create_task(until(lambda: "phone_too_late" in proxy.reasons()))
        await asyncio.wait([ending], timeout=20)
        assert "phone_too_late" in proxy.reasons(), "the call outlasted its bind"
        binding = asyncio.create_task(proxy.bind(ALICE, PASSWORD))
        report = await asyncio.wait_for(calls.get(), WAIT_S)
        assert not binding.done()
        await report(OUTCOME_PRESSED, "", "")
        assert await binding == 0


@pytest.mark.parametrize(
    ("typed", "digits", "password", "passcode"),
    [
        (b"a,b,1234123456", 6, b"a,b", b"1234123456"),
        (b"summer123456,", 6, b"summer123456", None),
        (b"summer12345678", 8, b"summer", b"12345678"),
        (b"summer123456", 0, b"summer123456", None),
        (b"summer,123456", 0, b"summer", b"123456"),
    ],
)
def test_a_code_is_split_from_the_password(typed, digits, password, passcode):
    fields = requests.fields_of(typed, digits)
    assert (fields.password, fields.code) == (password, passcode)


async def test_a_checked_service_account_is_exempt_only_while_it_is_no_user(slapd, tmp_path_factory):
    listed = {"service_accounts": [], "checked_service_accounts": [ALICE, "alice", SERVICE]}
    async with organization(tmp_path_factory.mktemp("cluster")) as org:
        await org.operator.activate_site(b"#", b'{"roles": {"ldap": ["frontend"]}, "secrets": {}, "uses": {}}', 0)
        with pytest.raises(NotAllowed, match="LDAP proxy"):
            await org.frontend.is_service_account("alice", (), "")
        cluster = await org.service("ldap")
        async with running(tmp_path_factory.mktemp("proxy"), slapd, cluster, lambda: 0, **listed) as proxy:
            assert [await proxy.bind(ALICE, each) for each in (PASSWORD, "wrong")] == [0, REFUSED]
            assert await proxy.bind(SERVICE, SERVICE_PASSWORD) == REFUSED, "an account without a user name was exempt"
            await org.add("alice")
            assert {await proxy.bind(each, PASSWORD) for each in (ALICE, "alice")} == {REFUSED}, "a user was exempt"
            assert await proxy.bind(ALICE, f"{PASSWORD},{org.code('alice')}") == 0
            await org.operator.delete_user("alice")
            assert await proxy.bind(ALICE, PASSWORD) == REFUSED, "a user was exempt"
