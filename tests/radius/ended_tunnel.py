"""Ends a strongSwan tunnel with `user disable`, although the machine that first sends the disconnect is killed.

The first tunnel is that of a forwarded user, whom FreeRADIUS checks, and who types another name than the cluster's.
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
from tests.radius.nps import PASSWORD, Nps
from tests.support.directory import openldap
from tests.support.directory.servers import ldif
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
FORWARDING = """
[radius.forward]
servers = ["127.0.0.1:{port}"]
secret = "secret:previous"

[directory]
kind = "ldap"
servers = ["{url}"]
ca_file = "secret:ca"
bind_name = "{reader}"
password = "secret:reader"
base = "{base}"
attributes.user_name = ["mail"]
items = [{{ name = "all", base = "{base}" }}]

[[rules]]
name = "Previous server"
unenrolled = "forward"
"""
FORWARDED = "a.berg@example.org"


def end_a_forwarded_tunnel(site, directory, settings):
    async def store(secrets):
        async with site.client() as client:
            for name, value in secrets.items():
                await client.set_secret(name, value.encode(), 0)

    for each in ("nps", "slapd"):
        (directory / each).mkdir()
    entry = ldif(f"uid=alice,{openldap.BASE}", "inetOrgPerson", uid="alice", cn="alice", sn="Berg", mail=FORWARDED)
    with closing(Nps(directory / "nps")) as nps, closing(openldap.Slapd(directory / "slapd", entry)) as slapd:
        run(
            store(
                {"vpn": SECRET, "previous": SECRET, "ca": slapd.ca_file.read_text(), "reader": openldap.READER_PASSWORD}
            )
        )
        more = FORWARDING.format(port=nps.port, url=slapd.url, reader=openldap.READER, base=openldap.BASE)
        applied = site.apply(SITE.format(*GATEWAY) + 'password = "ldap"' + more)
        assert applied.returncode == 0, applied.stderr
        wait_for(lambda: site.command("user", "show", FORWARDED).returncode == 0, "the synchronization")
        with strongswan.daemons(directory, "eap-mschapv2", PASSWORD, settings) as (gateway, person):
            said = person.tell("--initiate", "--ike", "vpn")
            assert "ESTABLISHED" in gateway.tell("--list-sas"), said
            site.run("user", "disable", FORWARDED)
            wait_for(lambda: "ESTABLISHED" not in gateway.tell("--list-sas"), "the end of the forwarded tunnel")
            wait_for(lambda: "vpn: Disconnected" in site.command("user", "show", FORWARDED).stdout, "its receipt")


async def add_alice(site):
    async with site.client() as client:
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
        (directory / "port").write_text(str(site.machines[0].port))
        end_a_forwarded_tunnel(site, directory, settings)
        run(add_alice(site))
        assert site.apply(SITE.format(*GATEWAY)).returncode == 0
        with strongswan.daemons(directory, "eap-mschapv2", code(0), settings) as (gateway, person):
            connect()
            site.run("user", "disable", "alice")
            began_s = time.monotonic()
            wait_for(lambda: not is_connected(), "the end of the tunnel")
            sys.stdout.write(f"ended after {time.monotonic() - began_s:.1f} s\n")
            receipt_is("Disconnected")
            site.run("user", "disable", "alice")
            receipt_is("Not found by the gateway")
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
