"""The review and `rules explain` predict who really gets in, in each mode of RADIUS and LDAP."""

import asyncio
from base64 import b64encode
from itertools import product

import pytest
import tomli_w
from pyrad.packet import AuthPacket

from cluster.services.rules.rule_file import METHODS
from tests.support.long import long_except
from tests.support.sign_in import paths, servers
from tests.support.sign_in.attempts import Attempt
from tests.support.sign_in.company import NO_PIN, PINS, company
from watchword.methods import APP, BY_PHONE, BYPASS, CALL, CODE, PASSKEY, RECOVERY_CODE, TEXT
from watchword.v1.settings_pb2 import Settings

CODES, WORDS = {"code_in_password": "end"}, {"method_in_password": True}
MODES = {
    **{
        f"radius {password} {phones}": {"password": password, "phones": phones}
        for password, phones in product(("passcode", "ldap", "radius", "ignored"), ("none", "ask", "hold"))
    },
    "radius relay hold": {"password": "relay", "phones": "hold"},
    "radius hold codes": {"password": "ldap", "phones": "hold"} | CODES,
    "radius hold words": {"password": "ldap", "phones": "hold"} | WORDS,
    "radius hold codes words": {"password": "ldap", "phones": "hold"} | CODES | WORDS,
    "ldap": {},
    "ldap words": WORDS,
    "ldap without phones": WORDS | {"phones": False},
}
RULE_WORDS = {proof.name: word for word, proof in METHODS.items()}
DIFFERS = "the prediction differs from the sign-in"


class Upstream(asyncio.DatagramProtocol):
    """Accepts every password that has nothing appended."""

    def connection_made(self, transport):
        self.transport = transport

    def datagram_received(self, data, sender):
        request = AuthPacket(packet=data, secret=servers.SECRET.encode())
        reply = request.CreateReply()
        reply.code = 2 if request.PwDecrypt(request[2][0]) in self.passwords else 3
        reply.add_message_authenticator()
        self.transport.sendto(reply.ReplyPacket(), sender)


@pytest.fixture
async def upstream(monkeypatch):
    transport, made = await asyncio.get_running_loop().create_datagram_endpoint(Upstream, ("127.0.0.1", 0))
    table = {"servers": [f"127.0.0.1:{transport.get_extra_info('sockname')[1]}"], "secret": "file:secret"}
    made.passwords, usual = set(), servers._options

    def options(service, *others, **more):
        return usual(service, *others, **more) | (
            {"upstream": table | {"timeout_s": 20}} if service == "radius" else {}
        )

    monkeypatch.setattr(servers, "_options", options)
    yield made
    transport.close()


async def gets_in(kind, options, attempt):
    """The user tries all that the manual suggests for the method."""
    send = paths.gateway_of("tested", attempt) if kind == "radius" else paths.binding_of(attempt)
    method, has_password = attempt.method, options.get("password") != "passcode"
    if kind == "radius" and options["phones"] != "hold":
        return bool(await (paths.radius_ask if has_password else paths.radius_passcode)("tested", attempt))
    start = f"{attempt.password()}," if has_password else ""
    if method in BY_PHONE:
        firsts = [attempt.password(), start + paths.DUO_WORDS[method]]
        for typed in firsts if has_password else [attempt.pin() + paths.WORDS[method]]:
            if await (send(typed) if method == TEXT else attempt.while_held(send(typed))) is True:
                return True
        if method != TEXT or not attempt.is_reached:
            return False
    return await send(start + attempt.passcode()) is True


@pytest.mark.parametrize(("mode", "pins"), long_except(product(MODES, PINS), *product(MODES, [NO_PIN])))
async def test_the_review_predicts_real_sign_ins(tmp_path, monkeypatch, upstream, mode, pins):
    kind, options = mode.split()[0], MODES[mode]
    monkeypatch.setitem(servers.APPLICATIONS, kind, {"tested": options})
    async with company(tmp_path, pins) as site:
        org = site.org
        await org.manage(tomli_w.dumps({"applications": {"tested": {"kind": kind} | options}}), **{kind: ["tested"]})

        def only(method):
            return tomli_w.dumps(
                {"rules": [{"name": "One", "applications": ["tested"], "methods": [RULE_WORDS[method]]}]}
            )

        for method, app_number in (*product((CODE, CALL, TEXT, RECOVERY_CODE, BYPASS, APP), [True]), (APP, False)):
            await org.operator.set_settings(Settings(app_number=app_number))
            person = await site.hire(method)
            upstream.passwords.add(person.account.password)
            await org.apply(only(method))
            explained = (await org.operator.explain_rules(person.user, "tested")).requirement.methods
            changes = (await org.apply(only(PASSKEY), dry_run=True)).review.changes
            losing = [name for each in changes if each.kind == "method" and not each.gain for name in each.examples]
            is_in = await gets_in(kind, options, Attempt(site, person, method, person.user))
            assert (person.user in losing, bool(explained)) == (is_in, is_in), f"{DIFFERS}: {method}"
            await org.operator.disable_user(person.user)


@pytest.mark.parametrize("mode", ["radius ldap ask", "radius ldap hold", "radius hold codes"])
async def test_the_review_counts_codes_in_a_static_challenge_or_says_that_it_cannot(tmp_path, monkeypatch, mode):
    monkeypatch.setitem(servers.APPLICATIONS, "radius", {"tested": MODES[mode]})
    async with company(tmp_path) as site:
        table = tomli_w.dumps({"applications": {"tested": {"kind": "radius", "password": "passcode"} | MODES[mode]}})
        await site.org.manage(table, radius=["tested"])
        person = await site.hire(CODE)
        attempt = Attempt(site, person, CODE, person.user)
        answers = (b64encode(each.encode()).decode() for each in (attempt.password(), attempt.passcode()))
        assert await paths.gateway_of("tested", attempt)(":".join(["SCRV1", *answers])) is True
        rule = '[[rules]]\nname = "Calls"\napplications = ["tested"]\nmethods = ["call"]'
        changes = (await site.org.apply(rule, dry_run=True)).review.changes
        is_counted = any(each.kind == "method" and person.user in each.examples for each in changes)
        assert is_counted != bool(await site.org.warnings(rule, "codes_unknown"))


async def test_the_portal_takes_phones_only_with_its_option(tmp_path):
    async with company(tmp_path) as site:
        person = await site.hire(CALL)
        for option, is_taken in (("", False), ("phones = true", True)):
            await site.org.manage(f"[portal]\n{option}", portal=[])
            assert bool((await site.org.operator.explain_rules(person.user, "portal")).requirement.methods) == is_taken
