"""Debian's ocserv as the gateway, and openconnect as its client. They only authenticate, and open no tunnel."""

import asyncio
import os
import subprocess
from contextlib import closing

import pytest

from tests.support.debian_packages import program
from tests.support.end_to_end.running import WAIT_S, Process
from tests.support.radius.asking import free_udp_ports
from tests.support.radius.in_process import FakeCluster, client, serving, written
from tests.support.services.certificates import Authority

SECRET = "one-word-of-enough-bytes"
SIGN_INS = 40  # ocserv returns a State only up to its first zero byte, and one random State in five has one

pytestmark = [pytest.mark.long, pytest.mark.skipif(os.geteuid() != 0, reason="machine: ocserv needs root")]


def ocserv(folder, port, radius_port):
    authority = Authority()
    leaf = authority.leaf()
    for name, data in {"ca": authority.certificate_pem, "cert": leaf.certificate_pem, "key": leaf.key_pem}.items():
        written(folder / name, data.decode())
    servers = written(folder / "servers", f"127.0.0.1 {SECRET}\n")
    radcli = written(
        folder / "radcli.conf",
        f"authserver 127.0.0.1:{radius_port}\nservers {servers}\ndictionary /etc/radcli/dictionary\n"
        "radius_timeout 10\nradius_retries 2\nbindaddr *\n",
    )
    settings = written(
        folder / "ocserv.conf",
        f'auth = "radius[config={radcli}]"\nlisten-host = 127.0.0.1\ntcp-port = {port}\nsocket-file = socket\n'
        f"server-cert = {folder}/cert\nserver-key = {folder}/key\nrun-as-user = root\nrun-as-group = root\n"
        "device = unused\nipv4-network = 192.0.2.0/24\nisolate-workers = false\nmax-ban-score = 0\n",
    )
    # The socket's path is relative, since that of a test's folder can be too long for one.
    return Process(
        "-C", str(folder), program("ocserv", "ocserv"), "-f", "-d", "1", "-c", str(settings), program=["env"]
    )


def connects(folder, port, code):
    command = [program("openconnect", "openconnect"), "--authenticate", "--no-proxy", "--cafile", folder / "ca"]
    command += ["--user", "alice", "--passwd-on-stdin", f"https://127.0.0.1:{port}"]
    done = subprocess.run(
        command, input=f"password\n{code}\n".encode(), capture_output=True, timeout=WAIT_S, check=False
    )
    return done.returncode == 0


async def test_every_correct_sign_in_succeeds(tmp_path):
    codes, port = [f"{number:06}" for number in range(SIGN_INS)], free_udp_ports()
    written(tmp_path / "ocserv", SECRET)
    options = client('password = "ignored"', "require_message_authenticator = false")
    async with serving(tmp_path, options.replace("file:secret", "file:ocserv"), FakeCluster({*codes})) as running:
        with closing(ocserv(tmp_path, port, running.port)) as gateway:
            try:
                await asyncio.to_thread(gateway.says, "sec-mod initialized")
                succeeded = [await asyncio.to_thread(connects, tmp_path, port, code) for code in codes]
                assert sum(succeeded) == SIGN_INS, gateway.output
                assert not await asyncio.to_thread(connects, tmp_path, port, codes[0]), "a code works once"
            finally:
                gateway.end()  # its helper process ends only if it is told to
