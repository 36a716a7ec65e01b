"""Containers that have only IPv6 addresses, in a network namespace with a hosts file of its own.

The test runs this module as a program in that namespace, so that its clients are there too.
"""

import os
import socket
import ssl
import subprocess
import sys
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

import pytest

from tests.support.debian_packages import program
from tests.support.end_to_end.pods import Pods, pods_at
from tests.support.end_to_end.running import WAIT_S, wait_for
from tests.support.radius.asking import SECRET, access_request, proven
from tests.support.services.certificates import Authority
from tests.support.tls_folder import mount

POD = "fd00::1"
HOSTS = "127.0.0.1 localhost\nfd00::1 pod-1\nfd00::2 pod-2\n"
ISOLATED = """
"$1" link set lo up && "$1" address add fd00::1/128 dev lo && "$1" address add fd00::2/128 dev lo &&
mount --bind "$2" /etc/hosts && shift 2 && exec "$@"
"""
SITE = """
web = {address = "https://mfa.example.org", certificate_file = "secret:web-certificate", key = "secret:web-key"}
portal = {}
[directory]
kind = "ldap"
servers = ["ldaps://localhost:1"]
base = "dc=example"
bind_name = "cn=watchword"
password = "secret:directory"
items = [{name = "All"}]
[applications]
vpn = {kind = "radius", addresses = ["fd00::/64"], secret = "secret:vpn", password = "passcode"}
wiki = {kind = "ldap", addresses = ["fd00::/64"], port = 1636}
git = {kind = "ldap", addresses = ["fd00::/64"]}
"""


def is_ready(host: str, port: int) -> bool:
    with closing(HTTPConnection(host, port, timeout=WAIT_S)) as connection:
        connection.request("GET", "/readyz")
        return connection.getresponse().status == 200


def ask_radius(port: int) -> None:
    request = access_request("nobody", "123456")
    with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as gateway:
        gateway.settimeout(WAIT_S)
        gateway.connect((POD, port))
        gateway.send(request.RequestPacket())
        proven(request, gateway.recv(4096))


def connect(port: int, authority: Authority) -> ssl.SSLSocket:
    context = ssl.create_default_context(cadata=authority.certificate_pem.decode())
    return context.wrap_socket(socket.create_connection((POD, port), WAIT_S), server_hostname="mfa.example.org")


def check_services(pods: Pods) -> None:
    """The second container only votes, because both would listen on the same ports."""
    authority = Authority()
    mount(pods.tls, authority.leaf(host="mfa.example.org"))
    pods.variables["WATCHWORD_IPV6"] = "true"
    pods.start()
    wait_for(lambda: is_ready(POD, 7402) and is_ready("fd00::2", 7502), "both to be ready")
    pods.processes[0].says("web_certificate_stored")
    pods.ask("machine", "set", "pod-2", "--services", "backups")
    for name in ("vpn", "directory"):
        pods.ask("secret", "set", name, stdin=SECRET)
    pods.ask("site", "apply", "/dev/stdin", "--yes", stdin=SITE)
    ask_radius(1812)
    connect(636, authority).close()
    connect(1636, authority).close()
    socket.create_connection((POD, 389), WAIT_S).close()
    with connect(443, authority) as browser:
        browser.sendall(b"GET /health HTTP/1.1\r\nHost: mfa.example.org\r\n\r\n")
        assert browser.recv(12).endswith(b" 200")


@pytest.mark.long
@pytest.mark.timeout(1200)
def test_with_one_variable_all_services_answer_over_ipv6(tmp_path: Path) -> None:
    if os.geteuid() != 0:
        pytest.skip("machine: only root can create namespaces")
    program("haproxy", "haproxy")
    hosts = tmp_path / "hosts"
    hosts.write_text(HOSTS)
    isolated = ["unshare", "--net", "--mount", "sh", "-c", ISOLATED, "sh", program("ip", "iproute2"), str(hosts)]
    subprocess.run([*isolated, sys.executable, "-m", __name__, str(tmp_path)], check=True)


if __name__ == "__main__":
    with pods_at(Path(sys.argv[1]), "pod-1:7400", "pod-2:7500") as prepared:
        check_services(prepared)
