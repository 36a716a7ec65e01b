"""A node remembers a limited number of clients that refuse it, for ten minutes."""

import pytest

from cluster.services.clients.refusing_clients import CLIENTS_MAX, RefusingClients
from cluster.state.core.names import CertificateIdentity
from watchword.incarnation import Incarnation

OWN, LATER = Incarnation(2, "a" * 32), f"3-{'b' * 32}"
SHOP = CertificateIdentity("c", "client", "shop/2")


@pytest.mark.parametrize(
    ("named", "counters"),
    [
        *((f"{counter}-{'b' * 32}", [counter]) for counter in (2, 3, 9_999_999_999)),
        *((text, []) for text in (str(OWN), f"1-{'b' * 32}", "", "3", f"{LATER}\n", "9" * 5000)),
    ],
)
def test_only_a_client_that_refuses_this_node_counts(named, counters):
    clients = RefusingClients(OWN, lambda: 0.0)
    clients.note(SHOP, named)
    assert [each.incarnation for each in clients.current()] == counters


def test_a_report_ends_ten_minutes_after_the_last_call():
    now = 0
    clients = RefusingClients(OWN, lambda: now)
    clients.note(SHOP, LATER)
    clients.note(CertificateIdentity("c", "machine", "vpn-1/7/radius"), LATER)
    now = 599
    clients.note(SHOP, LATER)
    clients.note(SHOP, str(OWN))  # another replica of the program
    assert [each.client for each in clients.current()] == ["machine/vpn-1", "shop"]
    now = 600
    assert [each.client for each in clients.current()] == ["shop"]
    now = 1199
    assert clients.current() == []


def test_the_oldest_report_makes_room():
    clients = RefusingClients(OWN, lambda: 0.0)
    names = [f"shop-{number:03}" for number in range(2 * CLIENTS_MAX)]
    for name in names:
        clients.note(SHOP._replace(name=name), LATER)
    assert [each.client for each in clients.current()] == names[CLIENTS_MAX:]
