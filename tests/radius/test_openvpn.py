"""A VPN with Debian's own OpenVPN, its PAM plug-in and PAM's RADIUS client, as docs/gateways/openvpn.md sets it up."""

import asyncio
import base64
import re
import shutil
import socket
import textwrap
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.radius.namespaces import may_mount
from tests.radius.phones import CALL, PRESSED, RINGS, TEXT, TEXTED
from tests.support.debian_packages import packages, program
from tests.support.end_to_end.running import Process, wait_for
from tests.support.radius import manual
from tests.support.radius.asking import free_udp_ports
from tests.support.radius.freeradius import PASSWORD
from tests.support.radius.in_process import FakeCluster, client, serving, written
from tests.support.radius.openldap import OpenLdap
from tests.support.services.certificates import Authority

PAGE = manual.GATEWAYS / "openvpn.md"
SECRET = "one-word-of-enough-bytes"
CODE = "755224"
CONNECTED = "Initialization Sequence Completed"
HANDSHAKE = "Control Channel: TLS"
LOCAL = "proto udp\nverb 3\nifconfig-noexec\nroute-noexec\n"  # no address and no route of this machine changes


def block(name: str) -> str:
    """A block of the manual's page: its lines after `# name`."""
    found = re.search(rf"^ *```\n *# {re.escape(name)}.*?\n(.*?)^ *```$", PAGE.read_text(), re.MULTILINE | re.DOTALL)
    assert found is not None, name
    return textwrap.dedent(found[1])


@contextmanager
def vpn(directory: Path, radius_port: int) -> Iterator[tuple[Process, int]]:
    """OpenVPN's server with the settings of the manual. A private mount of /etc/pam.d keeps PAM's services apart."""
    openvpn = program("openvpn", "openvpn")
    packages("libpam-radius-auth")
    authority = Authority()
    leaf = authority.leaf()
    for name, data in {"ca": authority.certificate_pem, "cert": leaf.certificate_pem, "key": leaf.key_pem}.items():
        written(directory / name, data.decode())
    servers = written(directory / "pam-servers", f"127.0.0.1:{radius_port} {SECRET} 10\n")
    services = directory / "pam.d"
    services.mkdir()
    (services / "openvpn").write_text(block("/etc/pam.d/openvpn").replace("/etc/watchword-radius.conf", str(servers)))
    port = free_udp_ports()
    settings = directory / "server.conf"
    settings.write_text(
        f"mode server\ntls-server\ndev tun\ndh none\nlocal 127.0.0.1\nport {port}\nca ca\ncert cert\nkey key\n{LOCAL}"
        f"push 'ping 10'\n{block('server.conf')}"
    )
    command = f'mount --bind "{services}" /etc/pam.d && cd "{directory}" && exec "{openvpn}" --config "{settings}"'
    unshare = shutil.which("unshare")
    assert unshare is not None
    server = Process("--mount", "sh", "-c", command, program=[unshare])
    try:
        server.says(CONNECTED)
        yield server, port
    finally:
        server.end()  # its PAM process ends only if it is told to
        server.close()


def connected(directory: Path, port: int, password: str, code: str, *, renews: bool = False) -> bool:
    """Whether OpenVPN's client connects when a person types these into its two fields.

    If it `renews`: whether it is still connected after it has negotiated new keys twice.
    """
    questions = directory / "questions"
    questions.unlink(missing_ok=True)
    settings = directory / "client.conf"
    settings.write_text(
        f"client\ndev null\nremote 127.0.0.1 {port}\nnobind\nca {directory}/ca\n{LOCAL}connect-retry-max 1\n"
        f"management {questions} unix\nmanagement-query-passwords\n{block('client.ovpn')}"
        + ("reneg-sec 2\n" if renews else "")
    )
    person = Process("--config", str(settings), program=[program("openvpn", "openvpn")])
    try:
        person.says("MANAGEMENT: unix domain socket listening")
        with socket.socket(socket.AF_UNIX) as fields:
            fields.settimeout(20)
            fields.connect(str(questions))
            asked = b""
            while b">PASSWORD:Need" not in asked or not asked.endswith(b"\n"):
                asked += fields.recv(4096)
            assert b"SC:1,Code" in asked
            fields.sendall(f'username "Auth" alice\npassword "Auth" "{static(password, code)}"\n'.encode())
            wait_for(lambda: "AUTH_FAILED" in person.output or CONNECTED in person.output, "the VPN's answer")
            if renews:  # the fourth handshake begins only if the second and third were accepted
                wait_for(lambda: "AUTH_FAILED" in person.output or person.output.count(HANDSHAKE) > 3, "new keys")
        return CONNECTED in person.output and "AUTH_FAILED" not in person.output
    finally:
        person.close()


def static(password: str, code: str) -> str:
    """Both answers in one, as OpenVPN's graphical clients send them."""
    return ":".join(("SCRV1", *(base64.b64encode(each.encode()).decode() for each in (password, code))))


@pytest.mark.skipif(not may_mount(), reason="machine: only root may have services of PAM for itself")
@pytest.mark.skipif(not Path("/dev/net/tun").exists(), reason="machine: OpenVPN's server needs /dev/net/tun")
async def test_a_user_connects_with_password_and_code(tmp_path: Path) -> None:
    ldap_directory = tmp_path / "ldap"
    ldap_directory.mkdir()
    ldap = OpenLdap(ldap_directory)
    options = 'password = "ldap"', "change_pin = false", "require_message_authenticator = false"
    text = client(*options).replace("file:secret", "file:pam") + (
        f'[ldap]\nservers = ["{ldap.tls}"]\nca_file = "{ldap.ca_file}"\nbind_as = "uid={{user}},dc=example"\n'
    )
    written(tmp_path / "pam", SECRET)
    try:
        async with serving(
            tmp_path, text, FakeCluster(codes={CODE}, challenges={CALL: RINGS, TEXT: TEXTED}, ends=[RINGS, PRESSED])
        ) as running:
            answers = await asyncio.to_thread(try_all, tmp_path, running.port)
            assert [passcode for _, passcode, *_ in running.cluster.asked] == ["000000", CODE], "new keys need no code"
            assert [method for _, method, *_ in running.cluster.begun] == [CALL, TEXT]
    finally:
        ldap.close()
    assert answers == [False, False, True, True, False]


def try_all(directory: Path, radius_port: int) -> list[bool]:
    with vpn(directory, radius_port) as (_, port):
        typed = (("wrong", CODE), (PASSWORD, "000000"), (PASSWORD, CODE), (PASSWORD, "phone"), (PASSWORD, "text"))
        return [connected(directory, port, *each, renews=each == (PASSWORD, CODE)) for each in typed]
