"""What applications and users do at the proxy: simultaneous binds, Duo's words, password changes and referrals."""

import asyncio
import json
from dataclasses import replace

import pytest

from connectors.ldap import Code
from frontends.ldap_proxy import frames, requests, responses
from frontends.ldap_proxy.frames import element
from frontends.ldap_proxy.password_changes import BoundPassword, rewrite_for_directory
from frontends.sign_in.binds import Binds
from tests.ldap_proxy.fixtures import (
    ALICE,
    OWN_PASSWORDS,
    REFUSED,
    ldapsearch,
    operator,
    person,
    proxy,
    start,
    telephone,
)
from tests.support.end_to_end.running import WAIT_S, code, enrol, free_ports
from tests.support.ldap_proxy import messages
from tests.support.radius.freeradius import PASSWORD
from tests.support.radius.openldap import PEOPLE, OpenLdap
from tests.support.services.fixtures import authority, node, server
from tests.support.voice.calling import until
from watchword.errors import NoAnswerInTime
from watchword.v1.challenges_pb2 import OUTCOME_PRESSED

__all__ = ["authority", "node", "operator", "proxy", "server", "start"]

REFERRAL = "\ndn: ou=far,dc=example\nobjectClass: referral\nobjectClass: extensibleObject\nref: ldap://far.invalid/\n"


@pytest.fixture(scope="module")
def slapd(tmp_path_factory):
    made = OpenLdap(
        tmp_path_factory.mktemp("slapd"), PEOPLE + REFERRAL + person("uid=bob,dc=example", "bob"), OWN_PASSWORDS
    )
    yield made
    made.close()


def with_control(frame, oid, *, critical=False):
    control = element(0x30, element(0x04, oid) + (element(0x01, b"\xff") if critical else b""))
    return replace(frames.message_of(frame), controls=control).encode()


async def test_simultaneous_binds_share_a_code_only_with_remember_s(start):
    async with start(remember_s=30) as one, start(remember_s=30) as other, start() as strict:
        for proxies, counter, accepted in (([one, other] * 3, 0, 6), ([strict] * 3, 1, 1)):
            results = await asyncio.gather(*(each.bind(ALICE, f"{PASSWORD},{code(counter)}") for each in proxies))
            assert results.count(0) == accepted


async def test_simultaneous_binds_share_a_call_only_within_remember_s(start, server, operator, node, monkeypatch):
    waiting, wait = [], Binds._wait
    monkeypatch.setattr(Binds, "_wait", lambda *given: waiting.append(given[-1].challenge.challenge_id) or wait(*given))
    node.now_ms += 1_500 + -node.now_ms % 2_000  # the second bind comes in the next period
    async with start(remember_s=2) as one, start(remember_s=2) as other, telephone(server, operator) as calls:
        impatient = await one.connect()
        await impatient.write(messages.bind(ALICE, PASSWORD))
        report = await asyncio.wait_for(calls.get(), WAIT_S)
        node.now_ms += 1_000
        binds = asyncio.gather(one.bind(ALICE, PASSWORD), other.bind(ALICE, PASSWORD))
        await until(lambda: len(waiting) == 3 or binds.done())
        assert waiting == waiting[:1] * 3, "the binds did not share the call"
        impatient.close()
        await until(lambda: "phone_too_late" in one.reasons())
        await report(OUTCOME_PRESSED, "", "")
        assert await binds == [0, 0]
        node.now_ms += 2_000
        later = asyncio.create_task(one.bind(ALICE, PASSWORD))
        await (await asyncio.wait_for(calls.get(), WAIT_S))(OUTCOME_PRESSED, "", "")
        assert await later == 0


async def test_a_bind_outlasts_a_poll_that_the_node_answers_too_late(proxy, server, operator, monkeypatch):
    async def too_late(*_, **__):
        monkeypatch.undo()
        raise NoAnswerInTime("no response arrived in time")

    monkeypatch.setattr(type(operator), "await_", too_late)
    async with telephone(server, operator) as calls:
        binding = asyncio.create_task(proxy.bind(ALICE, PASSWORD))
        await until(lambda: type(operator).await_ is not too_late)
        await (await asyncio.wait_for(calls.get(), WAIT_S))(OUTCOME_PRESSED, "", "")
        assert await binding == 0


async def test_a_word_chooses_among_the_methods_of_the_rule(start, server, operator):
    async with start(method_in_password=True) as proxy, telephone(server, operator) as calls:
        binding = asyncio.create_task(proxy.bind(ALICE, f"{PASSWORD},phone"))
        await (await asyncio.wait_for(calls.get(), WAIT_S))(OUTCOME_PRESSED, "", "")
        assert await binding == 0
        assert await proxy.bind(ALICE, f"{PASSWORD},push") == REFUSED
        await operator.replace_rules(b'[[rules]]\nname = "a"\nmethods = ["code"]\n', 0)
        for typed in (f"{PASSWORD},phone", f"{PASSWORD},sms", f"{PASSWORD},phone,", ",phone"):
            assert await proxy.bind(ALICE, typed) == REFUSED
        assert proxy.reasons() == ["phone", *["method_not_possible"] * 3, "directory_refused", "empty_password"]
        assert calls.empty()


async def test_the_code_of_a_text_message_comes_with_the_next_bind(start, server, operator):
    async with start(method_in_password=True) as proxy, telephone(server, operator, texts=True) as jobs:
        assert await proxy.bind(ALICE, f"{PASSWORD},sms") == REFUSED
        assert proxy.reasons() == ["text_sent"]
        job = await asyncio.wait_for(jobs.get(), WAIT_S)
        assert await proxy.bind(ALICE, f"{PASSWORD},{job.text_code}") == 0


async def test_a_password_change_accepts_the_text_of_the_bind(proxy, operator):
    def change(old):
        value = element(0x30, element(0x81, old.encode()) + element(0x82, b"a new password"))
        return application.ask(messages.extended(requests.PASSWORD_MODIFY, value))

    await enrol(operator, "bob")
    application, typed = await proxy.connect(), f"{PASSWORD},{code(0)}"
    assert await application.bind("bob", typed) == 0
    assert await change(f"{PASSWORD},{code(1)}") != 0, "any old password was replaced"
    assert await change(typed) == 0
    assert await proxy.bind("bob", f"a new password,{code(1)}") == 0


@pytest.mark.parametrize(
    ("name", "form", "encoding"), [("userPassword", "{}", "utf-8"), ("unicodePwd", '"{}"', "utf-16-le")]
)
def test_only_the_deleted_password_loses_its_code(name, form, encoding):
    def modify(old, new):
        values = (element(0x31, element(0x04, form.format(each).encode(encoding))) for each in (old, new))
        parts = zip((b"\1", b"\0"), values, strict=True)
        changes = (element(0x0A, kind) + element(0x30, messages.text(name) + each) for kind, each in parts)
        body = messages.text(ALICE) + element(0x30, b"".join(element(0x30, each) for each in changes))
        return frames.message_of(messages.request(0x66, body))

    bound = BoundPassword("süß,123456".encode(), "süß".encode())
    assert rewrite_for_directory(modify("süß,123456", "süß,123456"), bound) == modify("süß", "süß,123456")


@pytest.mark.parametrize("options", [{"referrals": True}, {"referrals": False}, {}], ids=["on", "off", "unset"])
async def test_referrals_are_left_out_unless_they_are_turned_on(start, options):
    referrals = options.get("referrals", False)
    async with start(**options) as proxy:
        result, output = await ldapsearch(proxy, f"ldaps://127.0.0.1:{proxy.port}", "-x")
        assert (result, "far.invalid" in output, ALICE in output) == (0, referrals, True), "wrong referrals"
        result = await (await proxy.connect()).ask(messages.compare("cn=x,ou=far,dc=example", "cn", "x"))
        assert result == (Code.REFERRAL if referrals else Code.NO_SUCH_OBJECT)


def test_the_root_entry_lists_no_sasl_mechanisms():
    def entry(name, *attributes):
        listed = (element(0x30, messages.text(each) + element(0x31, messages.text("x"))) for each in attributes)
        return messages.request(0x64, messages.text(name) + element(0x30, b"".join(listed)))

    others, user = ["namingContexts"] * 100, entry(ALICE, "supportedSASLMechanisms")
    found = responses.filter_frames(user + entry("", "supportedSASLMechanisms", *others), referrals=True)
    assert found == user + entry("", *others)


async def test_a_critical_control_and_a_malformed_request_get_the_responses_of_the_standard(proxy):
    plain = await proxy.connect(tls=False)
    frame = with_control(messages.extended(requests.START_TLS), b"1.2.3", critical=True)
    assert await plain.ask(frame) == Code.UNAVAILABLE_CRITICAL_EXTENSION, "a critical control was ignored"
    for application in (plain, await proxy.connect()):
        await application.write(messages.request(0x60, b""))
        notice = frames.message_of(await application.read())
        assert (notice.identifier, notice.tag, notice.body[:3]) == (b"\0", 0x78, b"\x0a\1\2")
        assert notice.body.endswith(b"1.3.6.1.4.1.1466.20036")


async def test_unknown_and_known_users_are_refused_alike(proxy):
    application, seen = await proxy.connect(), set()
    for name in (ALICE, "alice", "uid=nobody,dc=example", "nobody"):
        await application.write(with_control(messages.bind(name, "wrong,123456"), responses.PASSWORD_POLICY))
        seen.add(await application.read())
    assert len(seen) == 1, "names can be told apart"
    await application.ask(with_control(messages.bind("expired", PASSWORD), responses.PASSWORD_POLICY))
    lines = map(json.loads, proxy.log.getvalue().splitlines())
    causes = {(each["client"], each.get("why") or each["because"]) for each in lines}
    assert causes == {("wiki", each) for each in ("wrong_password", "not_in_directory", "password_expired")}


async def test_the_port_selects_the_application(start, operator):
    port = free_ports()
    clients = [
        {"name": "wiki", "addresses": ["127.0.0.0/24"]},
        {"name": "git", "addresses": ["127.0.0.1"], "port": port},
    ]
    await operator.replace_rules(b'[[rules]]\nname = "a"\napplications = ["git"]\naction = "skip"\n', 0)
    async with start(top={"clients": clients}) as proxy:
        assert await proxy.bind(ALICE, PASSWORD) == REFUSED, "the rule of another port applied"
        assert await (await proxy.connect(port=port)).bind(ALICE, PASSWORD) == 0
        assert await (await proxy.connect(tls=False, source="127.0.0.9", port=port)).is_closed()
