"""Ends a strongSwan tunnel with `user disable`, although the machine that first sends the disconnect is killed.

In network and mount namespaces of its own: `unshare --net --mount python -m tests.radius.ended_tunnel DIR`.
"""

import re
import signal
import socket
import subprocess
import sys
import time
from contextlib import closing
from pathlib import Path

import psutil

from tests.radius import strongswan
from tests.support.end_to_end.running import SECRET_BYTES, WAIT_S, code, wait_for
from tests.support.radius.asking import SECRET
from tests.support.site.machines import Site
from tests.support.web.browsing import run
from watchword.v1.administration_pb2 import TOKEN_TYPE_HOTP

MANUAL = Path(__file__).parents[2] / "docs/disconnects.md"
GATEWAY, RELAY = ("127.0.0.1", 3799), ("127.0.0.1", 3798)
SITE = """
[applications.vpn]
kind = "radius"
addresses = ["127.0.0.1"]
secret = "secret:vpn"
disconnect_servers = ["{}:{}"]
"""


async def add_alice(site):
    async with site.client() as client:
        await client.set_secret("vpn", SECRET.encode(), 0)
        await client.add_user("alice")
        await client.add_token("alice", TOKEN_TYPE_HOTP, secret=SECRET_BYTES)


def kill_the_sender(site, port):
    (machine,) = (
        each
        for each in site.machines
        if any(one.laddr.port == port for program in each.programs() for one in program.net_connections("udp"))
    )
    programs = machine.programs()
    machine.agent.process.send_signal(signal.SIGSTOP)  # it would start its programs again
    for each in (*programs, psutil.Process(machine.node.process.pid), psutil.Process(machine.agent.process.pid)):
        each.kill()


def pass_on(relay):
    request, sender = relay.recvfrom(4096)
    with closing(socket.socket(type=socket.SOCK_DGRAM)) as onward:
        onward.settimeout(WAIT_S)
        onward.sendto(request, GATEWAY)
        relay.sendto(onward.recv(4096), sender)


def main(directory):
    def is_connected():
        return "ESTABLISHED" in gateway.tell("--list-sas")

    def connect():
        said = person.tell("--initiate", "--ike", "vpn")
        assert "initiate completed successfully" in said, said

    def receipt_is(text):
        wait_for(lambda: f"vpn: {text}" in site.command("user", "show", "alice").stdout, text)

    settings = re.search(r"dae \{.*?\}", MANUAL.read_text(), re.DOTALL)[0].replace("SECRET", SECRET)
    with Site(directory, 3) as site, closing(socket.socket(type=socket.SOCK_DGRAM)) as relay:
        run(add_alice(site))
        assert site.apply(SITE.format(*GATEWAY)).returncode == 0
        (directory / "port").write_text(str(site.machines[0].port))
        with strongswan.daemons(directory, "eap-mschapv2", code(0), settings) as (gateway, person):
            connect()
            site.run("user", "disable", "alice")
            began_s = time.monotonic()
            wait_for(lambda: not is_connected(), "the end of the tunnel")
            sys.stdout.write(f"ended after {time.monotonic() - began_s:.1f} s\n")
            receipt_is("Disconnected")
            site.run("user", "disable", "alice")
            receipt_is("Nothing was open")
            site.run("user", "enable", "alice")

        relay.bind(RELAY)
        relay.settimeout(WAIT_S)
        assert site.apply(SITE.format(*RELAY)).returncode == 0
        with strongswan.daemons(directory, "eap-mschapv2", code(1), settings) as (gateway, person):
            connect()
            site.run("user", "disable", "alice")
            began_s, (_, (_, port)) = time.monotonic(), relay.recvfrom(4096)
            kill_the_sender(site, port)
            assert is_connected()
            pass_on(relay)
            wait_for(lambda: not is_connected(), "the end of the tunnel")
            sys.stdout.write(f"ended after {time.monotonic() - began_s:.1f} s, with a killed machine\n")


if __name__ == "__main__":
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    main(Path(sys.argv[1]))
