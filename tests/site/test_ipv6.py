"""The agent's option `ipv6`, which a container sets for WATCHWORD_IPV6."""

from pathlib import PurePath

from agent.machine.container import layout_in
from agent.plans import plans_of
from agent.trial.launching import _loopback
from frontends.site.machine_options import MachineOptions
from tests.support.site.documents import delivery
from tests.support.site.web import ACME


def listened(machine):
    return {address for plan in plans_of(delivery(ACME), machine, PurePath()) for address in plan.listen}


def test_each_port_is_also_opened_for_ipv6_but_only_on_request():
    usual = listened(MachineOptions(haproxy=True))
    assert usual == {f"0.0.0.0:{port}" for port in (80, 389, 443, 636, 1812, 1813, 8443)}
    added = listened(MachineOptions(haproxy=True, ipv6=True)) - usual
    assert added == {address.replace("0.0.0.0", "[::]") for address in usual}
    assert not layout_in({"WATCHWORD_PEERS": "a", "WATCHWORD_HOST": "a"}).ipv6


def test_chosen_addresses_stay_as_they_are():
    chosen = ("192.0.2.1:1812", "0.0.0.0:1813", "[fd00::1]:1813")
    assert MachineOptions(ipv6=True).with_ipv6(chosen) == chosen


def test_a_rehearsal_in_a_container_stays_on_loopback():
    assert [*map(_loopback, ("0.0.0.0:443", "[::]:443"))] == ["127.0.0.1:443", "[::1]:443"]
