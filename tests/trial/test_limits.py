"""What a trial's agent starts, and what its front ends do at the servers that they may reach."""

import threading
from pathlib import PurePath
from unittest import mock

import msgspec
import pytest

from agent import floating, renewal
from agent.plans import fallback, plans_of
from agent.trial.confinement import LIMITS_FILE, Limits
from agent.trial.launching import Guarded
from connectors import trial
from connectors.ldap import Session
from connectors.outgoing import ServerFailed
from frontends.ldap_proxy import frames, requests
from frontends.radius.configuration import UpstreamServers
from frontends.radius.first_factor import Refused, UpstreamChallenge
from frontends.radius.options import UpstreamOptions
from frontends.radius.packets import read
from frontends.radius.relay import Relay
from frontends.radius.typed import Typed
from frontends.site import haproxy
from frontends.site.machine_options import MachineOptions
from frontends.web.pages import templates
from tests.support.ldap_proxy import messages
from tests.support.radius.asking import SECRET, access_request
from tests.support.site.documents import changed, delivery, loaded, options_of
from tools.restore.rehearsal import parse_allowed_networks
from watchword.errors import InvalidArgument

MACHINE = MachineOptions(haproxy=True)
SITE = changed(
    {
        "directory.change_passwords": True,
        "radius.forward": {"servers": ["192.0.2.1:1812"], "secret": "secret:upstream", "wait_for_user": True},
        "applications.vpn.timeout_s": 60,  # only valid with that table
        "web": {"address": "https://mfa.example.org", "floating_addresses": ["192.0.2.50"], "acme": {}},
    }
)
DIRECTORIES = (("dc1.corp.example", 636), ("dc2.corp.example", 636), ("ldap.emea.example", 389))


@pytest.fixture(scope="module")
def delivered():
    """It has all services, as if the cluster had not left any out."""
    whole = delivery(SITE)
    whole.trial.networks.append("192.0.2.7/32")
    return whole


@pytest.fixture(scope="module")
def launched(delivered):
    """The plans that reach the launcher, by name."""
    guarded, found = Guarded(mock.Mock(launch_of=lambda plan: plan)), {}
    guarded.note(delivered)
    guarded.note(type(delivered)())  # as when the site file is gone
    others = [each.order for each in renewal.list_served_certificates(delivered, MACHINE) if each.order]
    others.append(floating.Plan("keepalived", "keepalived", (), (), {}))
    for plan in (*plans_of(delivered, MACHINE, PurePath()), *others):
        try:
            found[plan.name] = guarded.launch_of(plan)
        except PermissionError:
            assert plan.command not in {"web", "radius", "ldap", "haproxy"}
    return found


@pytest.fixture
def in_trial(monkeypatch):
    monkeypatch.setattr(trial, "_MARK", threading.Event())
    trial.mark_as_trial()


def test_only_front_ends_start_and_each_with_its_limits(launched):
    limits = {name: msgspec.json.decode(each.files[LIMITS_FILE], type=Limits) for name, each in launched.items()}

    pages = {"portal", "console", "api", "entra", "oidc", "saml", "plugins", "app"}
    assert limits.keys() == {"radius", "ldap", "haproxy", *pages}
    networks = ("127.0.0.0/8", "::1/128", "192.0.2.7/32")
    assert limits["radius"] == Limits(networks, DIRECTORIES, (("192.0.2.1", 1812),))
    assert limits["ldap"] == limits["portal"] == limits["saml"] == Limits(networks, DIRECTORIES)
    assert limits["entra"] == limits["haproxy"] == Limits(networks)


def test_nobody_is_forwarded_and_no_password_is_changed(launched, tmp_path):
    radius = loaded(launched["radius"], tmp_path).options

    assert (radius.forward, radius.accounting, radius.upstream.servers) == (None, None, ("192.0.2.1:1812",))
    assert [name for name, each in launched.items() if '"change_passwords":true' in str(each.files)] == []


def test_a_live_sites_plans_are_not_changed():
    guarded = Guarded(mock.Mock(launch_of=lambda plan: plan))
    guarded.note(live := delivery(SITE))

    assert all(guarded.launch_of(each) is each for each in plans_of(live, MACHINE, PurePath()))
    assert floating.share_of(live, MACHINE).addresses
    assert not fallback(live, live).HasField("trial")


def test_a_trial_holds_no_floating_address_even_after_a_failed_change(delivered):
    for each in (delivered, fallback(delivered, delivered)):
        assert floating.share_of(each, MACHINE) == floating.Share()


def test_haproxy_refuses_others_first_and_has_only_local_servers(launched):
    options = msgspec.convert(options_of(launched["haproxy"]) | {"proxies": ["192.0.2.9"]}, haproxy.HaproxyOptions)
    sections = haproxy.configuration_of(options, {}, ("127.0.0.0/8", "192.0.2.7/32")).split("\nfrontend ")[1:]

    rule = "    tcp-request connection reject unless { src 127.0.0.0/8 192.0.2.7/32 }"
    assert [each.splitlines()[1] for each in sections] == [rule] * 3
    servers = [line.split()[2] for line in sections[-1].splitlines() if line.startswith("    server")]
    assert {each.partition("@")[0] for each in servers} == {"unix"}


@pytest.mark.usefixtures("in_trial")
async def test_no_change_is_sent_to_a_directory():
    writer = mock.Mock()
    with pytest.raises(ServerFailed, match="rehearsal"):
        await Session(mock.Mock(), writer, 1).swap_value("cn=anna", "unicodePwd", b"old", b"new")
    assert writer.mock_calls == []


@pytest.mark.parametrize(
    ("data", "is_passed_on"),
    [
        (messages.modify("cn=anna", "unicodePwd"), False),
        (messages.extended(requests.PASSWORD_MODIFY, b""), False),
        (messages.extended(messages.WHO_AM_I), True),
        (messages.compare("cn=anna", "mail", "anna@example.org"), True),
    ],
)
def test_the_ldap_proxy_passes_on_no_password_change(data, is_passed_on):
    request = frames.message_of(data)
    decided = requests.decide(request, is_private=True, is_bound=True)

    assert decided is requests.Action.PASS_ON
    assert (requests.restrict_for_rehearsal(request, decided) is decided) == is_passed_on


@pytest.mark.usefixtures("in_trial")
@pytest.mark.parametrize(
    ("attributes", "challenge"),
    [
        ({26: [(311).to_bytes(4, "big") + bytes([27, 4, 0, 0])]}, None),  # MS-CHAP2-CPW
        ({79: [bytes([2, 1, 0, 6, 25, 0])]}, None),  # PEAP
        ({}, UpstreamChallenge("127.0.0.1:1", ())),
    ],
)
async def test_an_upstream_server_gets_nothing_that_could_change_a_password(attributes, challenge):
    packet = access_request("anna", "password")
    packet.update(attributes)
    relay = Relay(UpstreamOptions(("127.0.0.1:1",), "file:secret"), UpstreamServers((), SECRET.encode()))

    request = read(packet.RequestPacket(), SECRET.encode())
    assert await relay.check("anna", Typed(b"password"), request, challenge) == Refused("not_in_trial")


def test_every_page_is_made_from_the_template_with_the_notice():
    environment = templates()
    sources = {name: environment.loader.get_source(environment, name)[0] for name in environment.list_templates("html")}

    assert [name for name, text in sources.items() if "<body" in text] == ["web/pages/base.html"]
    notice = sources["web/pages/base.html"].partition("{% if is_trial() %}")
    assert notice[0].count("{% block") == notice[0].count("{% endblock"), "no page can replace it"
    assert notice[2].startswith('\n<aside class="trial">')


def test_the_addresses_are_normalized_and_limited():
    assert parse_allowed_networks(["192.0.2.7", "192.0.2.7/32", "2001:DB8::/64"]) == ("192.0.2.7/32", "2001:db8::/64")
    for wrong in (["laptop"], ["192.0.2.7/24"], ["0.0.0.0/0"], ["::/0"], [f"192.0.2.{each}" for each in range(17)]):
        with pytest.raises(InvalidArgument):
            parse_allowed_networks(wrong)
