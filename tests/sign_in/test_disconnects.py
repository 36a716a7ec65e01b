"""The RADIUS server's Disconnect-Requests and the back-channel logouts of OpenID Connect, as applications get them."""

import asyncio
import hashlib
import hmac
import time
from contextlib import closing
from urllib.parse import parse_qs

import jwt
import pytest
from pyrad.packet import CoAPacket

from cluster.state.browsers.forgetting import sessions_of
from cluster.state.browsers.records import SPENT_SESSIONS_MAX
from cluster.state.disconnects import queue
from cluster.state.disconnects.records import DISCONNECTS, PLACES_MAX
from cluster.state.sign_in.records import ATTEMPTS
from frontends import disconnects
from frontends.oidc.back_channel import EVENT
from frontends.radius.packets import attributes_of
from tests.sign_in.employees import LEFT, SHARED, Employee, hired
from tests.support.oidc import flow
from tests.support.sign_in.attempts import Attempt
from tests.support.sign_in.browser import http_client
from tests.support.sign_in.company import company
from tests.support.sign_in.paths import PATHS, through_pages, with_password
from tests.support.sign_in.servers import APPLICATIONS, SECRET, secret_of
from tests.support.web.in_process import BASE, OTHER_SITE
from watchword.methods import CODE
from watchword.v1.administration_pb2 import TOKEN_TYPE_HOTP
from watchword.v1.disconnects_pb2 import DisconnectResult

WAIT_S = 30
ERROR_CAUSE = 101
OPEN = "a session stays open"


class Gateway(asyncio.DatagramProtocol):
    """It checks and answers Disconnect-Requests as RFC 5176 says. `cause` is None for an ACK, and 0 for a bare NAK."""

    def connection_made(self, transport):
        self.transport, self.names, self.cause, self.secret = transport, [], None, SECRET.encode()

    def datagram_received(self, data, addr):
        request, attributes = CoAPacket(packet=data, secret=SECRET.encode()), dict(attributes_of(data[20:]))
        unsigned = data[:4] + bytes(16) + data[20:].replace(attributes[80], bytes(16))
        assert (request.code, request.VerifyCoARequest()) == (40, True)
        assert attributes[80] == hmac.digest(request.secret, unsigned, "md5")
        assert abs(int.from_bytes(attributes[55], "big") - time.time()) < WAIT_S
        self.names.append(attributes[1].decode())
        body = bytes([ERROR_CAUSE, 6]) + self.cause.to_bytes(4, "big") if self.cause else b""
        head = bytes([41 if self.cause is None else 42, data[1], 0, 20 + len(body)])
        self.transport.sendto(head + hashlib.md5(head + data[4:20] + body + self.secret).digest() + body, addr)


class Receiver:
    """The logout endpoint of all applications. `forms` has each request's path and fields."""

    def __init__(self):
        self.forms, self.status = [], 200

    async def serve(self, reader, writer):
        with closing(writer):
            first, *lines = (await reader.readuntil(b"\r\n\r\n")).decode().lower().strip().split("\r\n")
            headers = dict(each.split(": ", 1) for each in lines)
            assert (first.split()[0], headers["content-type"]) == ("post", "application/x-www-form-urlencoded")
            body = await reader.readexactly(int(headers["content-length"]))
            self.forms.append((first.split()[1], parse_qs(body.decode())))
            writer.write(b"HTTP/1.1 %d X\r\nContent-Length: 0\r\nConnection: close\r\n\r\n" % self.status)
            await writer.drain()

    def sessions(self):
        claims = (jwt.decode(form["logout_token"][0], options={"verify_signature": False}) for _, form in self.forms)
        return sorted((each["aud"], each["sub"], each.get("sid", "")) for each in claims)


@pytest.fixture
async def firm(tmp_path, monkeypatch):
    """`gateway` is where users connect, and `spare` is another one that the applications list."""
    monkeypatch.setattr(disconnects, "POLL_S", 0.02)
    loop, receiver = asyncio.get_running_loop(), Receiver()
    opened = [await loop.create_datagram_endpoint(Gateway, local_addr=(f"127.0.0.{each}", 0)) for each in (1, 2)]
    servers = ["{}:{}".format(*transport.get_extra_info("sockname")) for transport, _ in opened]
    listener = await asyncio.start_server(receiver.serve, "127.0.0.1", 0)
    url = f"http://127.0.0.1:{listener.sockets[0].getsockname()[1]}"
    radius = {name: own | {"disconnect_servers": servers} for name, own in APPLICATIONS["radius"].items()}
    oidc = {name: SHARED | {"backchannel_logout_uri": f"{url}/{name}"} for name in ("wiki", "chat")}
    oidc["wiki"] |= {"post_logout_redirect_uris": [LEFT]}
    oidc["payroll"] = oidc["chat"] | {"single_sign_on": False, "subject": "permanent_id"}
    monkeypatch.setitem(APPLICATIONS, "radius", radius)
    monkeypatch.setitem(APPLICATIONS, "oidc", APPLICATIONS["oidc"] | oidc)
    with closing(listener), closing(opened[0][0]), closing(opened[1][0]):
        async with company(tmp_path) as made:
            made.gateway, made.spare, made.receiver = opened[0][1], opened[1][1], receiver
            yield made


async def until(condition, what):
    deadline = time.monotonic() + WAIT_S
    while not await condition():
        assert time.monotonic() < deadline, what
        await asyncio.sleep(0.01)


async def all_answered(firm):
    async def is_idle():
        state = firm.org.node.state
        return all(
            (each := state.read(DISCONNECTS, key)).attempts and not each.taken_by for key in state.keys(DISCONNECTS)
        )

    await until(is_idle, "the answers")
    return {each.subject for each in firm.org.node.recorded if each.kind in {"user_disconnected", "disconnect_failed"}}


async def connected(firm, path="radius-ask"):
    """The user types another name than the cluster's."""
    person = await firm.hire(CODE)
    name = person.user if path == "radius-passcode" else f"CORP\\{person.user.upper()}"
    assert await PATHS[path](path, Attempt(firm, person, CODE, name))
    return person.user, name


@pytest.mark.parametrize("path", APPLICATIONS["radius"])
async def test_only_the_gateway_of_the_sign_in_gets_the_name_that_it_has_sent(firm, path):
    user, name = await connected(firm, path)
    await firm.org.operator.disable_user(user)
    assert await all_answered(firm) == {"ended"}, OPEN
    assert (firm.gateway.names, firm.spare.names) == ([name], [])


@pytest.mark.parametrize(("cause", "result"), [(0, "nothing_open"), (503, "nothing_open"), (402, "refused")])
async def test_a_nak_is_a_failure_only_if_it_has_another_cause(firm, cause, result):
    firm.gateway.cause = cause
    await firm.org.operator.disable_user((await connected(firm))[0])
    assert await all_answered(firm) == {result}


async def test_an_answer_without_the_secret_counts_as_none(firm, monkeypatch):
    monkeypatch.setattr("frontends.radius.disconnects.ANSWER_S", 0.1)
    user, _ = await connected(firm)
    firm.gateway.secret = b"another"
    await firm.org.operator.disable_user(user)
    assert await all_answered(firm) == set(), OPEN
    monkeypatch.setattr("frontends.radius.disconnects.ANSWER_S", WAIT_S)
    firm.gateway.secret = SECRET.encode()
    firm.org.node.now_ms += queue.RETRY_MS

    async def has_ended():
        return await all_answered(firm) == {"ended"}

    await until(has_ended, OPEN)


async def test_the_back_channel_logout_plan_of_openid(firm):
    """Its tests oidcc-backchannel-logout-discovery-endpoint-verification and oidcc-backchannel-rp-initiated-logout."""
    metadata = (await http_client(firm).get("/oidc/.well-known/openid-configuration")).json()
    assert metadata["backchannel_logout_supported"] is metadata["backchannel_logout_session_supported"] is True
    assert "end_session_endpoint" in metadata
    assert all(url.startswith("https://") for name, url in metadata.items() if name.endswith("_endpoint"))

    anna = await hired(firm)
    claims = await anna.signs_in()
    asked = {"id_token_hint": anna.tokens["wiki"], "post_logout_redirect_uri": LEFT, "state": "s" * 128}
    await anna.tab.open("/oidc/logout", headers=OTHER_SITE, params=asked)
    assert str(anna.tab.url) == f"{LEFT}?state={asked['state']}"
    await all_answered(firm)
    ((path, form),) = firm.receiver.forms
    (token,) = form.pop("logout_token")
    key = jwt.PyJWKSet.from_dict((await http_client(firm).get("/oidc/keys")).json())[
        jwt.get_unverified_header(token)["kid"]
    ]
    required = {"require": ["iat", "exp", "jti", "events"]}
    logout = jwt.decode(token, key, ["RS256"], required, audience="wiki", issuer=f"{BASE}/oidc")
    assert (path, form, jwt.get_unverified_header(token)["typ"]) == ("/wiki", {}, "logout+jwt")
    assert (logout["sub"], logout["sid"], logout["events"]) == (claims["sub"], claims["sid"], {EVENT: {}})
    assert "nonce" not in logout
    assert await anna.opens("wiki", prompt="none") is None
    assert anna.tab.url.params["error"] == "login_required"


async def test_a_sign_out_reaches_the_applications_of_that_browser_only(firm):
    anna = await hired(firm)
    at_home = Employee(firm, anna.person, CODE)
    here = [await anna.signs_in(), await anna.opens("chat")]
    await anna.signs_in("payroll")
    there = [await at_home.signs_in(), await at_home.opens("chat")]
    await anna.tab.open("/oidc/logout", headers=OTHER_SITE, params={"id_token_hint": anna.tokens["chat"]})
    assert await all_answered(firm) == set()
    assert firm.receiver.sessions() == sorted((e["aud"], e["sub"], e["sid"]) for e in here), OPEN
    firm.receiver.forms.clear()
    await firm.org.operator.forget_browser(anna.person.user, anna.sessions[0].id)
    await all_answered(firm)
    assert firm.receiver.sessions() == sorted((e["aud"], e["sub"], e["sid"]) for e in there), OPEN


async def test_sessions_that_were_signed_out_do_not_displace_an_open_one(firm):
    anna = await hired(firm)
    at_desk = await anna.signs_in()
    for _ in range(PLACES_MAX):
        await (visit := Employee(firm, anna.person, CODE)).signs_in()
        await visit.tab.open("/oidc/logout", headers=OTHER_SITE, params={"id_token_hint": visit.tokens["wiki"]})
    await all_answered(firm)
    firm.receiver.forms.clear()
    await anna.tab.open("/oidc/logout", headers=OTHER_SITE, params={"id_token_hint": anna.tokens["wiki"]})
    await all_answered(firm)
    assert firm.receiver.sessions() == [("wiki", at_desk["sub"], at_desk["sid"])], OPEN


async def test_a_changed_password_logs_nobody_out_and_disabling_then_names_every_session(firm):
    anna = await hired(firm)
    wiki, payroll = await anna.signs_in(), await anna.signs_in("payroll")
    anna.person.account.password_changed = "20310101000000Z"
    firm.directory.publish()
    assert (await anna.is_admitted(), anna.sessions, firm.org.node.state.count(DISCONNECTS)) == (False, (), 0)
    await firm.org.operator.disable_user(anna.person.user)
    assert await all_answered(firm) == {"ended"}, OPEN
    named = [(each["aud"], each["sub"], index) for each in (payroll, wiki) for index in ("", each["sid"])]
    assert firm.receiver.sessions() == named, OPEN


@pytest.mark.parametrize(("status", "result"), [(204, "ENDED"), (400, "REFUSED"), (302, "REFUSED"), (503, "RETRYING")])
async def test_what_an_applications_status_means(firm, status, result):
    anna, firm.receiver.status = await hired(firm), status
    await anna.signs_in()
    await firm.org.operator.disable_user(anna.person.user)
    await all_answered(firm)
    receipt = (await firm.org.operator.explain_person(anna.person.user)).disconnects[0]
    assert (*receipt.applications, DisconnectResult.Name(receipt.result)) == ("wiki", f"DISCONNECT_RESULT_{result}")


async def test_a_code_from_before_a_revocation_opens_nothing_that_no_logout_would_end(firm):
    anna = await hired(firm)
    await anna.opens("wiki")
    await with_password(anna.tab, attempt := anna.attempt())
    await through_pages(anna.tab, attempt)
    firm.org.node.now_ms += 1
    await firm.org.operator.report_lost(anna.person.user)
    grant = {"grant_type": "authorization_code", "code_verifier": flow.VERIFIER, "redirect_uri": flow.BACK}
    client = {"client_id": "wiki", "client_secret": secret_of("wiki"), "code": anna.tab.url.params["code"]}
    answer = await http_client(firm).post("/oidc/token", data=grant | client)
    assert answer.json().get("error") == "invalid_grant", OPEN


def named(*tokens):
    return sorted((each["aud"], each["sub"], each["sid"]) for each in tokens)


async def signs_out(employee, application):
    hint = {"id_token_hint": employee.tokens[application]}
    await employee.tab.open("/oidc/logout", headers=OTHER_SITE, params=hint)
    await all_answered(employee.firm)


async def change_password(anna):
    anna.person.account.set_password("another password")
    anna.firm.directory.publish()


async def delete_a_device(anna):
    operator = anna.firm.org.operator
    await operator.delete_token((await operator.add_token(anna.person.user, TOKEN_TYPE_HOTP)).token_id)
    anna.firm.org.node.now_ms += 1


async def expire(anna):
    anna.firm.org.node.now_ms = anna.sessions[0].until_ms


async def rename(anna):
    await anna.firm.rename(anna.person, "renamed")


@pytest.mark.parametrize("end", [change_password, delete_a_device, expire, rename])
async def test_a_sign_out_reaches_the_applications_of_a_session_that_no_longer_signs_in(firm, end):
    anna = await hired(firm)
    opened = [await anna.signs_in(), await anna.opens("chat")]
    await end(anna)
    assert not await anna.is_admitted()
    await anna.tab.open("/oidc/logout", headers=OTHER_SITE)
    assert firm.org.node.state.count(DISCONNECTS) == 0, "it has not asked"
    await signs_out(anna, "wiki")
    assert firm.receiver.sessions() == named(*opened), OPEN


async def test_spent_sessions_follow_the_browser_and_are_bounded(firm):
    anna = await hired(firm)
    opened = []
    for _ in range(SPENT_SESSIONS_MAX + 2):
        await delete_a_device(anna)
        opened.append(await anna.signs_in("chat"))
    assert (len(sessions_of(firm.org.node.state, anna.person.user).spent), len(anna.sessions)) == (
        SPENT_SESSIONS_MAX,
        1,
    )
    await signs_out(anna, "chat")
    assert firm.receiver.sessions() == named(*opened[1:]), OPEN


async def test_without_a_session_a_user_has_one_sid_until_a_disconnect(firm):
    anna, ben, operator = await hired(firm), await hired(firm), firm.org.operator
    first, wiki = await anna.signs_in("payroll"), await anna.signs_in()
    assert (await anna.signs_in("payroll"))["sid"] == first["sid"] != (await ben.signs_in("payroll"))["sid"]
    await signs_out(anna, "payroll")
    assert anna.sessions, "it has not asked"
    await anna.tab.press("//button[@value='sign-out']")
    await all_answered(firm)
    assert firm.receiver.sessions() == named(wiki)
    await operator.disable_user(anna.person.user)
    await all_answered(firm)
    assert named(first)[0] in firm.receiver.sessions(), OPEN
    await operator.enable_user(anna.person.user)
    assert (await anna.signs_in("payroll"))["sid"] != first["sid"]


async def test_reporting_a_sign_in_sends_all_logouts_and_no_disconnect_request(firm):
    anna = await hired(firm)
    opened = [await anna.signs_in(), await anna.opens("chat"), await anna.signs_in("payroll")]
    assert await PATHS["radius-ask"]("radius-ask", anna.attempt())
    org, user = firm.org, anna.person.user
    at_ms = org.node.state.read(ATTEMPTS, user.encode())[0].at_ms
    portal = org.role("portal")
    await portal.report_sign_in((await portal.open_session(user, passcode=anna.attempt().passcode())).session, at_ms)
    await all_answered(firm)
    assert (firm.receiver.sessions(), firm.gateway.names) == (named(*opened), []), OPEN
    assert (await anna.signs_in("payroll"))["sid"] != opened[-1]["sid"]


async def test_a_session_whose_sign_out_has_failed_is_still_disconnected(firm):
    anna, firm.receiver.status = await hired(firm), 400
    wiki = await anna.signs_in()
    await signs_out(anna, "wiki")
    firm.receiver.forms.clear()
    await firm.org.operator.disable_user(anna.person.user)
    await all_answered(firm)
    assert named(wiki)[0] in firm.receiver.sessions(), OPEN
