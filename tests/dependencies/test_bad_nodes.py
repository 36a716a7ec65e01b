"""Text messages, calls, syslog and `events tail` go on while one node is alive but not current.

Connectors choose their nodes at random, so each node is the bad one in turn.
"""

import json
import subprocess
import sys
import time
from itertools import count

import pytest

from tests.dependencies.lab import DESK, SERVERS, WAIT_S, WATCHWORD
from tests.dependencies.recipients import SIP_PORT, SYSLOG_PORT, TEXTS_PORT
from tests.dependencies.servers import DOMAIN
from tests.support.end_to_end.running import wait_for
from tests.support.faults.network import run

pytestmark = [pytest.mark.long, pytest.mark.timed, pytest.mark.timeout(1500)]

ARRIVAL_S = 15
PEER_PORT = "7401"
RECIPIENTS = (sys.executable, "-m", "tests.dependencies.recipients")
_serial_numbers = count()


def hang_disk(_lab, machine):
    machine.set_faults(hangs=1)


def block_peer_port(lab, machine, chain):
    run(
        *lab.network.inside(machine.number),
        "iptables",
        "-w",
        "-A",
        chain,
        "-p",
        "tcp",
        "--dport",
        PEER_PORT,
        "-j",
        "DROP",
    )


def mute(lab, machine):
    """The node hears its peers, but they don't hear it."""
    block_peer_port(lab, machine, "OUTPUT")


def cut_off(lab, machine):
    """Clients still reach the node."""
    block_peer_port(lab, machine, "OUTPUT")
    block_peer_port(lab, machine, "INPUT")


def arrivals(lab, kind):
    """When each message of a kind has arrived, and its content. The last line may be incomplete."""
    lines = (lab.folder / "arrivals").read_text().split("\n")[:-1]
    return [(at_s, content) for found, at_s, content in map(json.loads, lines) if found == kind]


def add_users(lab, *methods):
    """Add a user for each method in one import. Returns their phone numbers by their names."""
    serial_numbers = [next(_serial_numbers) for _ in methods]
    phones = {f"new{each}": f"+4917139200{each:02}" for each in serial_numbers}
    rows = [f"{user},{phone},{method}\n" for (user, phone), method in zip(phones.items(), methods, strict=True)]
    (lab.folder / "users.csv").write_text("user,phone,method\n" + "".join(rows))
    lab.must("user", "import", lab.folder / "users.csv", "--yes")
    return phones


def begin_sign_ins(lab, phones):
    """Have the first user texted, and the second one called. Returns when that began, and the two decisions."""
    command = lab.at(DESK, *RECIPIENTS, lab.folder, "begin", *phones)
    done = subprocess.run(command, capture_output=True, text=True, timeout=WAIT_S, check=False)
    assert done.returncode == 0, done.stderr
    began_s, *decisions = json.loads(done.stdout)
    return began_s, decisions


def times_of(lab, kind, phone):
    return [at_s for at_s, number in arrivals(lab, kind) if number == phone]


def wait_for_event_of(lab, user):
    """Return when the SIEM got the first event with this user's name."""

    def times():
        return [at_s for at_s, event in arrivals(lab, "event") if event.get("user") == user]

    wait_for(times, f"an event of {user}", WAIT_S)
    return times()[0]


@pytest.fixture(scope="module")
def _connectors(built):
    address = built.network.address(SERVERS["dc1"])
    (built.folder / "arrivals").touch()
    built.start(SERVERS["dc1"], *RECIPIENTS, built.folder, "serve", address)
    with (built.folder / "tail").open("w") as output:
        built.start(DESK, *WATCHWORD, "events", "tail", "--follow", stdout=output)
    built.must("phones", "allow", "DE", "--home")
    provider = {
        "url": f"https://dc1.{DOMAIN}:{TEXTS_PORT}/",
        "ca_file": "secret:ca",
        "send_as": "query",
        "fields": {"to": "{to}", "text": "{text}"},
    }
    built.apply(
        texts={"sender": "Example", "http": provider},
        calls={"trunk": [{"server": f"{address}:{SIP_PORT}"}]},
        syslog={"server": f"dc1.{DOMAIN}:{SYSLOG_PORT}", "ca_file": "secret:ca", "framing": "newline"},
    )
    wait_for(lambda: arrivals(built, "event"), "the first event", WAIT_S)
    phones = add_users(built, "text", "call")
    wait_for(lambda: begin_sign_ins(built, phones)[1] == ["CHALLENGE", "ACCEPT"], "the connectors", WAIT_S)
    built.until_healed()


@pytest.mark.usefixtures("_connectors")
@pytest.mark.parametrize("number", [1, 2, 3])
@pytest.mark.parametrize("fault", [hang_disk, cut_off, mute])
def test_messages_calls_and_events_arrive(lab, fault, number):
    phones = add_users(lab, "text", "call")
    fault(lab, lab.machines[number - 1])

    began_s, decisions = begin_sign_ins(lab, phones)
    assert decisions == ["CHALLENGE", "ACCEPT"]
    newcomers = add_users(lab, "text", "text", "text")
    added_s = time.monotonic()
    for user in newcomers:
        assert wait_for_event_of(lab, user) < added_s + ARRIVAL_S
        wait_for(lambda u=user: f" user_added {u} " in (lab.folder / "tail").read_text(), "`events tail`", ARRIVAL_S)
    for kind, phone in zip(("text", "call"), phones.values(), strict=True):
        times = times_of(lab, kind, phone)
        assert len(times) == 1, f"not exactly one {kind}"
        assert times[0] < began_s + ARRIVAL_S

    received = [event for _, event in arrivals(lab, "event")]
    assert [
        event for event in received if event["kind"] == "gap" or ("pseudonym" in event and "user" not in event)
    ] == []
    places = {(event["index"], event["number"]) for event in received}
    lab.network.heal()
    lab.machines[number - 1].set_faults()
    lab.until_healed()
    trail = lab.must("events", "search", "--since", "1d", "--limit", "10000")["events"]
    recorded = {(event["index"], event["number"]) for event in trail}
    assert {place for place in recorded if min(places) <= place <= max(places)} == places
