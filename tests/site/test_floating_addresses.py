"""Which machines hold a floating address, and what `status` says about it. `make test-site` runs keepalived itself."""

import os
import subprocess
import sys
from ipaddress import IPv4Address, IPv4Network

import msgspec
import pytest

from agent.floating import plan_of, share_of
from agent.machine.network import Route
from cluster.services.problems import floating
from cluster.services.problems.floating import GRACE_MS, Holders
from frontends.site.keepalived import KeepalivedOptions, router_id
from frontends.site.machine_options import MachineOptions
from tests.site.console_origins import SHARED
from tests.support.debian_packages import program
from tests.support.rules.fixtures import org
from tests.support.site.documents import WHOLE, changed, delivery, options_of, refusal
from tests.support.site.web import BEHIND, behind_haproxy
from watchword.errors import InvalidArgument
from watchword.machines import SILENT_MS
from watchword.problems import id_of, needs_attention
from watchword.v1.site_pb2 import ListMachinesResponse

__all__ = ["org"]  # the fixture

HERE, FAR = "192.0.2.10", "198.51.100.10"
SITE = changed({"web.floating_addresses": [HERE, FAR]})
ROUTES = [
    Route("eth0", IPv4Network("0.0.0.0/0"), IPv4Address("192.0.2.254")),
    Route("eth0", IPv4Network("198.51.100.0/24"), IPv4Address("192.0.2.254")),
    Route("eth1", IPv4Network("192.0.0.0/16"), IPv4Address(0)),
    Route("eth0", IPv4Network("192.0.2.0/24"), IPv4Address(0)),
]
WIKI = '[applications.wiki]\nkind = "saml"\n'
# Runs in a network namespace of its own, with a neighbor in another one.
NEIGHBORHOOD = """
unshare --net sleep 60 & other=$!
trap "kill $other" EXIT
until [ "$(readlink /proc/$other/ns/net)" != "$(readlink /proc/$$/ns/net)" ]; do :; done
ip link add here type veth peer name there netns $other
nsenter -t $other -n sh -c 'ip address add 192.0.2.2/24 dev there; ip link set there up'
ip address add 192.0.2.1/24 dev here; ip link set here up; ip link set lo up; ip route add default via 192.0.2.254
until ip link show here | grep -q 'state UP'; do :; done
"$@"
"""
ASKING = """
import ipaddress, sys
from agent.machine.network import why_taken
for each in sys.argv[1:]:
    print(why_taken(ipaddress.IPv4Address(each)))
"""


def test_a_machine_takes_part_for_the_addresses_in_its_subnets():
    plan = plan_of(share_of(delivery(SITE), BEHIND), ROUTES)
    assert options_of(plan) == {"places": [{"address": HERE, "interface": "eth0"}]}
    assert plan_of(share_of(delivery(SITE), BEHIND), ROUTES[:2]) is None


def test_a_machine_that_could_not_answer_every_request_takes_no_part():
    assert share_of(delivery(SITE, ["portal", "radius"]), BEHIND).addresses == ()
    share = share_of(delivery(SITE), MachineOptions(haproxy=True, web_listen=("192.0.2.1:443",)))
    assert ("web_listen" in share.obstacle, plan_of(share, ROUTES)) == (True, None)


def test_a_new_floating_address_restarts_no_service():
    assert behind_haproxy(delivery(SITE)) == behind_haproxy(delivery(WHOLE))


@pytest.mark.parametrize("text", ["192.0.2.10/24", "2001:db8::1", "127.0.0.1", "224.0.0.1", "0.0.0.0", f"{HERE}\n}}"])
def test_a_wrong_address_is_refused(text):
    assert refusal(changed({"web.floating_addresses": [text]})).startswith("web.floating_addresses")


def test_no_name_of_an_interface_can_add_a_line():
    with pytest.raises(msgspec.ValidationError):
        msgspec.convert({"places": [{"address": HERE, "interface": "a\nnotify x"}]}, KeepalivedOptions)


def test_the_addresses_of_a_subnet_have_different_router_ids():
    ids = {router_id(str(each)) for each in IPv4Network("10.3.7.0/24").hosts()}
    assert (len(ids), ids <= {*range(1, 256)}) == (254, True)


def test_an_address_that_is_in_use_is_not_taken():
    if os.geteuid() != 0:
        pytest.skip("machine: only root can make network namespaces")
    program("ip", "iproute2")
    said = {
        HERE: "",
        "192.0.2.1": "192.0.2.1 is an address of this machine",
        "192.0.2.2": "another host has the address 192.0.2.2",
        "192.0.2.254": "192.0.2.254 is the address of a router",
        "192.0.2.255": "192.0.2.255 is not a host's address in 192.0.2.0/24",
        FAR: f"{FAR} is in none of this machine's subnets",
    }
    command = ["unshare", "--net", "sh", "-ec", NEIGHBORHOOD, "sh", sys.executable, "-c", ASKING, *said]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert done.stdout.splitlines() == [*said.values()], done.stderr


def held_by(**silent_ms):
    machines = [{"name": name, "silent_ms": ms, "floating_addresses": [HERE]} for name, ms in silent_ms.items()]
    return ListMachinesResponse(machines=machines)


def test_a_takeover_is_no_problem():
    holders = Holders()
    for now_ms in range(0, 3 * GRACE_MS, 1000):
        assert holders.problems([HERE], held_by(old=now_ms, new=0), now_ms) == []


@pytest.mark.parametrize(
    ("found", "name"),
    [(held_by(), "unheld"), (held_by(one=SILENT_MS), "unheld"), (held_by(one=0, two=0), "shared")],
)
def test_no_holder_or_several_are_a_problem_while_that_lasts(found, name):
    holders = Holders()
    steps = [(found, 0), (found, GRACE_MS), (held_by(one=0), GRACE_MS + 1), (found, GRACE_MS + 2)]
    seen = [[*map(id_of, holders.problems([HERE], *each))] for each in steps]
    assert seen == [[], [f"floating_address_{name}:{HERE}"], [], []]


async def test_the_agents_reports_reach_the_list_of_problems(org, monkeypatch):
    async def listed():
        return {each.name for each in await org.operator.list_problems() if "floating" in each.name}

    monkeypatch.setattr(floating, "GRACE_MS", 0)
    await org.manage(f'{SHARED}floating_addresses = ["{HERE}"]\n', portal=[])
    one, two = [org.client(await org.machine(name, "portal")) for name in ("one", "two")]
    assert await listed() == {"floating_address_unheld"}
    await one.follow_site(None, [HERE])
    assert await listed() == set()
    await two.follow_site(None, [HERE])
    assert await listed() == {"floating_address_shared"}
    with pytest.raises(InvalidArgument):
        await two.follow_site(None, [HERE] * 9)


@pytest.mark.parametrize(
    ("site", "machines", "is_noticed"),
    [
        (SHARED + WIKI, 2, True),
        (SHARED + WIKI, 1, False),
        (SHARED + WIKI.replace('"saml"', '"radius"\npassword = "ignored"'), 2, False),
        (f'{SHARED}proxies = ["192.0.2.20"]\n{WIKI}', 2, False),
        (f'{SHARED}floating_addresses = ["{HERE}"]\n{WIKI}', 2, False),
    ],
)
async def test_web_applications_without_a_failover_get_a_notice(org, site, machines, is_noticed):
    await org.manage(site, portal=[])
    for number in range(machines):
        await org.machine(f"vpn-{number}", "portal")
    found = [each for each in await org.operator.list_problems() if each.name == "no_web_failover"]
    assert [*map(needs_attention, found)] == [False] * is_noticed
