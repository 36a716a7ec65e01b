"""Kamailio as a PBX on loopback: it wants a password, and passes calls on to telephones."""

import asyncio
import sys
from asyncio.subprocess import DEVNULL, PIPE, Process
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from tests.support.debian_packages import packages, program
from tests.support.end_to_end.running import free_ports
from tests.support.services.certificates import Authority

HOST: Final = "127.0.0.1"
USER, PASSWORD = "extension", "not-a-secret"
OWN_LOGIN_USER, LOGIN = "200", "k7Qx2LmP9a"  # an extension with an authentication ID of its own, as in 3CX
READY_S: Final = 20.0
MODULES: Final = ("tm", "tls", "sl", "rr", "pv", "siputils", "textops", "auth", "usrloc", "registrar")
# Like Asterisk, it knows an extension by the name in `From`.
ROUTES: Final = """
request_route {
  if ((has_totag() && loose_route()) || is_method("ACK|CANCEL")) { t_relay(); exit; }
  remove_hf("Route");
  if (!pv_auth_check("$fd", "PASSWORD", "0", "0")) { auth_challenge("$fd", "0"); exit; }
  if ($fU == "OWN_LOGIN" && $au != "AUTH_ID") { sl_send_reply("403", "Wrong authentication ID"); exit; }
  if ($fU != "USER" && $fU != "OWN_LOGIN") { sl_send_reply("403", "Unknown extension +493023125000"); exit; }
  if (is_method("REGISTER")) { save("location"); exit; }
  record_route();
  $du = "sip:HOST:TELEPHONE";
  if (search_body("RTP/SAVP")) { $du = "sip:HOST:ENCRYPTED"; }
  t_relay();
}
"""


@dataclass(frozen=True, slots=True)
class SipServer:
    port: int  # UDP and TCP
    tls_port: int

    def address(self, transport: str) -> str:
        return f"{HOST}:{self.tls_port if transport == 'tls' else self.port}"


@asynccontextmanager
async def sip_server(
    directory: Path, authority: Authority, telephone: int, certified_host: str = HOST
) -> AsyncIterator[SipServer]:
    """`telephone`: the UDP port for calls. Those with encrypted sound go to a telephone that takes no others."""
    kamailio = program("kamailio", "kamailio")
    packages("kamailio-tls-modules")
    port = free_ports()  # the kernel could give one of its own choice to a client before Kamailio listens
    tls_port, encrypted = port + 1, port + 2
    leaf = authority.leaf(host=certified_host)
    (directory / "key.pem").write_bytes(leaf.key_pem)
    (directory / "certificate.pem").write_bytes(leaf.certificate_pem)
    settings = (
        "children=1",
        "tcp_children=1",
        "enable_tls=yes",
        *(f"listen={kind}:{HOST}:{at}" for kind, at in (("udp", port), ("tcp", port), ("tls", tls_port))),
        *(f'loadmodule "{name}.so"' for name in MODULES),
        'modparam("registrar", "max_contacts", 1)',
        'modparam("tls", "tls_method", "TLSv1.2+")',
        f'modparam("tls", "private_key", "{directory}/key.pem")',
        f'modparam("tls", "certificate", "{directory}/certificate.pem")',
    )
    routes = ROUTES.replace("USER", USER).replace("PASSWORD", PASSWORD)
    routes = routes.replace("OWN_LOGIN", OWN_LOGIN_USER).replace("AUTH_ID", LOGIN)
    routes = routes.replace("HOST", HOST).replace("TELEPHONE", str(telephone)).replace("ENCRYPTED", str(encrypted))
    (directory / "kamailio.cfg").write_text("\n".join(settings) + routes)
    command = [kamailio, "-DD", "-f", directory / "kamailio.cfg", "-m", "16", "-M", "4", "-Y", directory]
    process = await asyncio.create_subprocess_exec(*command, stdout=DEVNULL, stderr=DEVNULL, cwd=directory)
    phone = await asyncio.create_subprocess_exec(
        *(sys.executable, "-P", "-m", "tests.connectors.voice.encrypted_telephone", str(encrypted)),
        stdin=PIPE,
        stdout=PIPE,
    )
    assert phone.stdin is not None
    assert phone.stdout is not None
    try:
        async with asyncio.timeout(READY_S):
            await _until_listening(process, tls_port)
            assert await phone.stdout.readline() == b"ready\n"
        yield SipServer(port, tls_port)
    finally:
        phone.stdin.close()
        process.terminate()
        await asyncio.wait_for(asyncio.gather(process.wait(), phone.wait()), READY_S)


async def _until_listening(process: Process, port: int) -> None:
    while True:
        assert process.returncode is None, "look at the configuration: kamailio -c -f kamailio.cfg"
        try:
            _, writer = await asyncio.open_connection(HOST, port)
        except OSError:
            await asyncio.sleep(0.05)
        else:
            writer.close()
            return
