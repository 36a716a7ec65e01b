"""RadSec through a real radsecproxy with the manual's configuration. A second radsecproxy is the gateway."""

import asyncio
import re
import subprocess
from contextlib import ExitStack
from pathlib import Path

from tests.support.debian_packages import program
from tests.support.end_to_end.running import Process
from tests.support.radius import manual
from tests.support.radius.asking import (
    ACCEPT,
    SECRET,
    Gateway,
    access_request,
    accounting_request,
    free_udp_ports,
    proven,
)
from tests.support.radius.in_process import FakeCluster, client, serving

GATEWAY = """
ListenUDP 127.0.0.1:{udp}
{tls}
client test {{
    host 127.0.0.1
    type udp
    secret "{secret}"
}}
server radsec {{
    host 127.0.0.1
    port {port}
    type tls
    secret radsec
}}
realm * {{
    server radsec
    accountingServer radsec
}}
"""
CERTIFICATE = (
    "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=radsec"
    " -addext subjectAltName=IP:127.0.0.1 -keyout server.key -out server.pem"
)


def configurations(directory: Path, port: int, watchword: int) -> tuple[str, str]:
    """The server's and the gateway's configuration. Both use one self-signed certificate."""
    subprocess.run(
        [program("openssl", "openssl"), *CERTIFICATE.split()], cwd=directory, check=True, capture_output=True
    )
    (server,) = re.findall(r"(?s)```conf radsecproxy\n(.*?)```", (manual.GATEWAYS / "proxies.md").read_text())
    for printed, local in (
        ("port 1812", f"port {watchword}"),
        ("*:2083", f"127.0.0.1:{port}"),
        ("192.0.2.10", "127.0.0.1"),
        ("gateways-ca.pem", "server.pem"),
        ("/etc/radsecproxy", str(directory)),
        ("THE-CLIENTS-SECRET", f'"{SECRET}"'),
    ):
        server = server.replace(printed, local)
    (tls,) = re.findall(r"(?s)tls default \{.*?\}", server)
    return server, GATEWAY.format(udp=port + 1, tls=tls, secret=SECRET, port=port)


async def test_a_sign_in_and_its_accounting_through_radsecproxy(tmp_path: Path) -> None:
    radsecproxy, port = program("radsecproxy", "radsecproxy"), free_udp_ports()
    async with serving(tmp_path, client(), FakeCluster(codes={"755224"})) as running:
        with ExitStack() as stack:
            texts = configurations(tmp_path, port, running.port)
            for number, (text, ready) in enumerate(zip(texts, ("listening for tls", " up"), strict=True)):
                path = tmp_path / f"{number}.conf"
                path.write_text(text)
                process = Process("-f", "-d", "3", "-c", str(path), program=[radsecproxy])
                stack.callback(process.close)
                await asyncio.to_thread(process.says, ready)
            packet = access_request("alice", "755224")
            with Gateway() as gateway:
                assert proven(packet, await gateway.exchange(packet.RequestPacket(), port + 1)).code == ACCEPT
            with Gateway() as gateway:
                assert (await gateway.exchange(accounting_request().RequestPacket(), port + 1))[0] == 5
    assert '"event": "accounting"' in running.log.getvalue()
