"""Debian's ACME test server on loopback. Its own name server resolves every name to 127.0.0.1."""

import json
import os
import ssl
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import httpx

from tests.support.debian_packages import program
from tests.support.directory.servers import certified
from tests.support.end_to_end.running import wait_for
from tests.support.radius.asking import free_udp_ports


@dataclass(frozen=True)
class Pebble:
    """`ca_file` verifies the directory, and `root` what it issues."""

    directory: str
    ca_file: Path
    root: str
    log: Path

    def issued(self) -> int:
        return self.log.read_text().count("Issued certificate serial")


@contextmanager
def pebble(folder: Path, http_port: int, valid_s: int = 90 * 86_400, **more: object) -> Iterator[Pebble]:
    """It validates challenges at `http_port`, and refuses a fifth of all nonces. `more` are further options."""
    ca_file, port = certified(folder, "127.0.0.1"), free_udp_ports()
    dns, acme, management, unused = (f"127.0.0.1:{port + each}" for each in range(4))
    options = {"listenAddress": acme, "managementListenAddress": management, "httpPort": http_port, "tlsPort": port + 4}
    options |= {"certificate": "cert.pem", "privateKey": "key.pem", "certificateValidityPeriod": valid_s}
    (folder / "pebble.json").write_text(json.dumps({"pebble": options | more}))
    off = [word for each in ("-http01", "-https01", "-tlsalpn01", "-defaultIPv6") for word in (each, "")]
    commands = (
        [program("pebble-challtestsrv", "pebble"), "-dns01", dns, "-management", unused, *off],
        [program("pebble", "pebble"), "-strict", "-config", "pebble.json", "-dnsserver", dns],
    )
    environment = {"PATH": os.environ["PATH"], "PEBBLE_VA_NOSLEEP": "1", "PEBBLE_WFE_NONCEREJECT": "20"}
    with ExitStack() as stack:
        log = stack.enter_context((folder / "log").open("w"))
        for command in commands:
            process = stack.enter_context(
                subprocess.Popen(command, cwd=folder, env=environment, stdout=log, stderr=log)
            )
            stack.callback(process.kill)
        roots, trusted = [], ssl.create_default_context(cafile=ca_file)

        def has_root() -> bool:
            with suppress(httpx.TransportError):
                roots.append(httpx.get(f"https://{management}/roots/0", verify=trusted, trust_env=False).text)
            return bool(roots)

        wait_for(has_root, "pebble to start")
        yield Pebble(f"https://{acme}/dir", ca_file, roots[0], folder / "log")
