"""What gateways and former Duo users send: addresses with ports, NAS-Identifiers, and words after the password."""

import json
from ipaddress import ip_address

import pytest

from frontends.errors import ConfigurationError
from frontends.radius.first_factor import Authenticated, Refused
from frontends.radius.upstream import Upstream
from tests.radius.dialog import rounds
from tests.radius.phones import APP, ASKS_IN_APP, CALL, CALLING, PRESSED, RINGS, TEXT, TEXTED, UPSTREAM
from tests.support.api.scripts import client_of
from tests.support.end_to_end.running import code, enrol
from tests.support.radius.asking import ACCEPT, CHALLENGE, REJECT, SECRET, Gateway, access_request, accounting_request
from tests.support.radius.in_process import FakeCluster, client, configured, serving, written
from tests.support.services.fixtures import authority, node, server

__all__ = ["authority", "node", "server"]

STATION, IDENTIFIER, ENDPOINT = 31, 32, 66
RULES = b'[[rules]]\nname = "abroad"\nnetworks = ["203.0.113.0/24", "2001:db8:bad::/48"]\naction = "deny"\n'
VENDOR = "VENDOR Acme 9\nBEGIN-VENDOR Acme\nATTRIBUTE Acme-Pair 1 string\nEND-VENDOR Acme\n"
WORDS = ('password = "radius"', "method_in_password = true")


async def answer_to(running, passcode, attributes, secret=SECRET):
    packet = access_request("alice", passcode, secret=secret)
    for kind, values in attributes.items():
        packet[kind] = values
    with Gateway() as gateway:
        return (await gateway.ask(packet, running.port)).code


def logged(running, event):
    return [each for each in map(json.loads, running.log.getvalue().splitlines()) if each["event"] == event]


async def test_rules_match_addresses_with_ports_and_prefixes(tmp_path, server):
    forms = [(each, "198.51.100.9", "203.0.113.9") for each in ("{}[4500]", "{}:1194", "ip:source-ip={}", "{}/32")]
    forms += [(each, "2001:db8::9", "2001:db8:bad::9") for each in ("{}[500]", "[{}]:443", "[{}]", "{}")]
    async with client_of(server, "operator") as operator, client_of(server, "frontend") as cluster:
        await enrol(operator, "alice")
        await operator.replace_rules(RULES, 0)
        async with serving(tmp_path, client("timeout_s = 30"), cluster) as running:
            for counter, (form, allowed, denied) in enumerate(forms):
                for address, expected in ((denied, REJECT), (allowed, ACCEPT)):
                    sent = form.format(address).encode()
                    assert await answer_to(running, code(counter), {STATION: [sent]}) == expected, sent


@pytest.mark.parametrize(
    ("name", "attributes", "address"),
    [
        ("Tunnel-Client-Endpoint", {ENDPOINT: [b"\x01192.0.2.7"]}, "192.0.2.7"),
        ("Tunnel-Client-Endpoint", {ENDPOINT: [b"192.0.2.7"]}, "192.0.2.7"),
        ("Tunnel-Client-Endpoint", {}, ""),
        ("Framed-IP-Address", {8: [ip_address("192.0.2.7").packed]}, "192.0.2.7"),
        ("Acme-Pair", {(9, 1): [b"device-name=10.0.0.1", b"ip:source-ip=192.0.2.7"]}, "192.0.2.7"),
        ("Acme-Pair", {(9, 1): [b"10.0.0.1", b"192.0.2.7"]}, "10.0.0.1 192.0.2.7"),
    ],
)
async def test_only_the_named_attribute_gives_the_address(tmp_path, name, attributes, address):
    written(tmp_path / "vendor", VENDOR)
    async with serving(tmp_path, 'dictionaries = ["vendor"]\n' + client(f'address_attribute = "{name}"')) as running:
        await answer_to(running, "123456", {STATION: [b"10.9.9.9"], **attributes})
    assert running.cluster.asked[0][-1] == address, "another address was used"


async def test_the_log_names_the_application_and_the_cause(tmp_path):
    async with serving(tmp_path, client()) as running:
        for _ in range(2):
            await answer_to(running, "123456", {STATION: [b"+493023125001"]})
    assert [each["client"] for each in logged(running, "address_unreadable")] == ["vpn"]
    assert {(each["client"], each["why"]) for each in logged(running, "answered")} == {("vpn", "passcode_refused")}
    assert "3023125001" not in running.log.getvalue()


async def test_the_nas_identifier_selects_the_application(tmp_path):
    other = written(tmp_path / "other", "another secret of enough bytes").read_text()
    text = client('nas_identifiers = ["tunnel"]') + client().replace("vpn", "all").replace("0.0.1", "0.0.0/8")
    text += client('nas_identifiers = ["gui"]').replace("vpn", "admin").replace("file:secret", "file:other")
    async with serving(tmp_path, text, FakeCluster(codes={"111111", "222222"})) as running:
        for sent in ([], [b"unlisted"], [b"tunnel", b"gui"]):
            for secret in (SECRET, other):
                assert await answer_to(running, "111111", {IDENTIFIER: sent}, secret) == REJECT, "no identifier needed"
        with Gateway() as gateway:
            with_other_secret = access_request("alice", "111111")
            with_other_secret[IDENTIFIER] = [b"gui"]
            await gateway.send(with_other_secret.RequestPacket(), running.port)
            assert (await gateway.exchange(accounting_request(other).RequestPacket(), running.port))[0] == 5
        assert await answer_to(running, "111111", {IDENTIFIER: [b"tunnel"]}) == ACCEPT
        assert await answer_to(running, "222222", {IDENTIFIER: [b"gui"]}, other) == ACCEPT
    assert [each[2] for each in running.cluster.asked] == ["vpn", "admin"]
    assert {(each["client"], each["why"]) for each in logged(running, "discarded")} == {
        ("vpn admin", "no NAS-Identifier"),
        ("vpn admin", "unlisted NAS-Identifier"),
        ("admin", "wrong Message-Authenticator"),
    }


@pytest.mark.parametrize("second", ["", 'nas_identifiers = ["b", "a"]'])
def test_applications_at_one_address_need_different_identifiers(tmp_path, second):
    with pytest.raises(ConfigurationError, match="used twice"):
        configured(tmp_path, client('nas_identifiers = ["a"]') + client(second).replace("vpn", "admin"))


@pytest.fixture
def checked(monkeypatch):
    """The passwords that are checked. Only `secret` is right."""
    passwords = []

    async def check(_self, _user, password, *_):
        passwords.append(password.text)
        return Authenticated() if password.text == "secret" else Refused()

    monkeypatch.setattr(Upstream, "check", check)
    return passwords


@pytest.mark.parametrize(
    ("place", "typed", "password", "method"),
    [
        ("none", "secret,push", "secret", APP),
        ("end", "secret,Phone2", "secret", CALL),
        ("start", "secret, sms", "secret", TEXT),
        ("none", "wrong,phone", "wrong", None),
        ("end", "winter123456,push", "winter123456", None),
        ("none", "secret,push,", "secret,push", None),
        ("end", "secret,push,", "secret,push", None),
        ("start", "123456,secret,push,", "secret,push", None),
        ("none", "secret,push,,", "secret,push,", None),
        ("end", "secret,push,123456", "secret,push", None),
        ("none", "secret,", "secret,", None),
    ],
)
async def test_a_word_after_the_password_chooses_the_method(tmp_path, checked, place, typed, password, method):
    cluster = FakeCluster(challenges={CALL: RINGS, TEXT: TEXTED, APP: ASKS_IN_APP})
    async with serving(tmp_path, UPSTREAM + client(*WORDS, f'code_in_password = "{place}"'), cluster) as running:
        assert await answer_to(running, typed, {}) == (CHALLENGE if method else REJECT)
    assert (checked, [each[1] for each in cluster.begun]) == ([password], [method] if method else [])


async def test_without_the_option_a_word_is_part_of_the_password(tmp_path, checked):
    async with serving(tmp_path, UPSTREAM + client(WORDS[0])) as running:
        await answer_to(running, "secret,push", {})
    assert checked == ["secret,push"]


async def test_a_word_starts_only_a_method_that_is_offered(tmp_path, checked):
    cluster = FakeCluster(challenges={CALL: RINGS, TEXT: TEXTED}, ends=[PRESSED] * 2)
    async with serving(tmp_path, UPSTREAM + client(*WORDS, 'phones = "none"'), cluster) as running:
        assert await answer_to(running, "secret,phone", {}) == CHALLENGE
    async with serving(tmp_path, UPSTREAM + client(*WORDS, 'phones = "hold"'), cluster) as running:
        assert await answer_to(running, "secret,sms", {}) == REJECT
        assert not cluster.begun, "a method was started that is not offered"
        assert await answer_to(running, "secret,phone", {}) == ACCEPT
    async with serving(tmp_path, UPSTREAM + client(*WORDS), cluster) as running:
        assert await rounds(running.port, "alice", "secret,phone", "") == [(CHALLENGE, CALLING), (ACCEPT, "")]
        prompts = [text for _, text in await rounds(running.port, "alice", "secret,push", "sms")]
        assert prompts == ["That did not work. Code, or type phone or text:", "We sent a code to …4711. Code:"]
