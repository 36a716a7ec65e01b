"""The pages and sign-in services of real containers, with a certificate that the platform mounts and renews."""

import socket
import ssl
from pathlib import Path

import pytest

from tests.support.debian_packages import program
from tests.support.end_to_end.pods import Pods, pods_at
from tests.support.end_to_end.running import free_ports, wait_for
from tests.support.services.certificates import Authority, Leaf
from tests.support.tls_folder import mount

pytestmark = [pytest.mark.timeout(1200), pytest.mark.long]

HOST = "mfa.example.org"
SITE = """
[web]
address = "https://mfa.example.org"
certificate_file = "secret:web-certificate"
key = "secret:web-key"
[portal]
"""


def serves(address: tuple[str, int], leaf: Leaf, authority: Authority) -> bool:
    """Whether a page comes with this certificate. It is verified, as an Ingress does."""
    context = ssl.create_default_context(cadata=authority.certificate_pem.decode())
    try:
        with (
            socket.create_connection(address, timeout=10) as connection,
            context.wrap_socket(connection, server_hostname=HOST) as tls,
        ):
            tls.sendall(f"GET /health HTTP/1.1\r\nHost: {HOST}\r\n\r\n".encode())
            is_expected = tls.getpeercert(binary_form=True) == ssl.PEM_cert_to_DER_cert(leaf.certificate_pem.decode())
            return is_expected and tls.recv(12).endswith(b" 200")
    except OSError:
        return False


def versions(pods: Pods) -> list[int]:
    listed = pods.ask("secret", "list")["secrets"]
    return [secret["version"] for secret in listed if secret["name"] in {"web-certificate", "web-key"}]


def test_a_renewal_with_a_new_key_reaches_the_pages_of_all_containers(tmp_path: Path) -> None:
    program("haproxy", "haproxy")
    authority = Authority()
    first = authority.leaf(host=HOST)
    renewed = authority.leaf(host=HOST)
    port = free_ports()
    pages = [("127.0.0.1", port + 10), ("127.0.0.2", port + 10)]
    for number, (host, web_port) in enumerate(pages):
        options = tmp_path / f"volume-{number}/watchword/agent/agent.toml"
        options.parent.mkdir(parents=True)
        options.write_text(f'web_listen = ["{host}:{web_port}"]\n')
    with pods_at(tmp_path, f"127.0.0.1:{port}", f"127.0.0.2:{port}") as pods:
        pods.start()
        pods.processes[0].says("tls.crt is missing or empty")
        mount(pods.tls, first)
        pods.processes[0].says("web_certificate_stored")
        pods.ask("site", "apply", "/dev/stdin", "--yes", stdin=SITE)
        wait_for(lambda: all(serves(address, first, authority) for address in pages), "the pages")

        mount(pods.tls, Leaf(first.key_pem, renewed.certificate_pem))
        pods.processes[0].says("can't be used together")
        assert all(serves(address, first, authority) for address in pages)
        assert versions(pods) == [1, 1]

        mount(pods.tls, renewed)
        wait_for(lambda: all(serves(address, renewed, authority) for address in pages), "the new certificate")
        assert versions(pods) == [2, 2]
        assert not [process for process in pods.processes if "change_failed" in process.output]


def test_a_restore_to_an_earlier_time_gets_the_present_certificate(tmp_path: Path) -> None:
    authority = Authority()
    with pods_at(tmp_path, f"127.0.0.1:{free_ports()}") as pods:
        mount(pods.tls, authority.leaf(host=HOST))
        pods.start()
        pods.processes[0].says("web_certificate_stored")
        pods.ask("backup", "create", tmp_path / "earlier")
        mount(pods.tls, authority.leaf(host=HOST))
        wait_for(lambda: versions(pods) == [2, 2], "the renewal")
        pods.ask("leave", "--force", "--yes")
        pods.ask("restore", tmp_path / "earlier", "--only-this-source", "--undo-revocations-by", "all")
        wait_for(lambda: pods.processes[0].output.count("web_certificate_stored") == 3, "the pair to be stored again")
        assert versions(pods) == [2, 2]


def test_commands_say_that_gateways_need_the_published_address(tmp_path: Path) -> None:
    port = free_ports()
    options = tmp_path / "volume-0/watchword/agent/agent.toml"
    options.parent.mkdir(parents=True)
    options.write_text(f'radius_listen = ["127.0.0.1:{port + 10}"]\n')
    with pods_at(tmp_path, f"127.0.0.1:{port}") as pods:
        pods.start()
        for words in (("add", "vpn", "--radius", "192.0.2.10"), ("show", "vpn")):
            printed = pods.run("application", *words).stdout
            assert f"RADIUS servers: the address at which your platform publishes UDP port {port + 10}" in printed
            assert "127.0.0.1" not in printed
        pods.variables["WATCHWORD_PEERS"] = ""  # as on an administrator's own computer
        shown = pods.ask("application", "show", "vpn")
        assert shown["servers"] == [f"127.0.0.1:{port + 10}"]
        assert shown["published"] == {"protocol": "UDP", "port": port + 10, "service": "NAME-sign-in"}
        assert "These are the containers' own addresses" in pods.run("status").stdout
        assert pods.ask("user", "import", "/dev/stdin", stdin="user\nanna\n")["done"] == 1
