"""Starts Debian's HAProxy in place of a program's process, or checks its configuration. It needs no privileges."""

import os
import socket
import subprocess
from pathlib import Path
from typing import Final

import msgspec

from agent.program_files import HAPROXY_PATH
from agent.trial.confinement import limits_in
from connectors.configuration import load_options, private_path
from frontends.addresses import parse_listen
from frontends.errors import ConfigurationError
from frontends.server_certificate import load_certificate
from frontends.site.haproxy import HaproxyOptions, Thumbprint, configuration_of, pem_name
from watchword.pem_files import pem_of

CONFIGURATION: Final = "haproxy.cfg"


def run(file: Path, *, only_check: bool) -> None:
    """Returns only after a check. Raises ConfigurationError."""
    options = load_options(file, HaproxyOptions, "docs/site.md")
    os.chdir(file.parent)
    os.umask(0o077)
    _write_files(options, file.parent)
    try:
        done = subprocess.run([HAPROXY_PATH, "-c", "-f", CONFIGURATION], capture_output=True, text=True, check=False)  # noqa: S603
    except OSError as error:
        raise ConfigurationError(f"{HAPROXY_PATH} can't be run ({error.strerror}); install haproxy") from error
    if done.returncode:
        alerts = [line.partition(" : ")[2] for line in done.stderr.splitlines() if line.startswith("[ALERT]")]
        raise ConfigurationError(f"HAProxy refuses its configuration; it says: {''.join(alerts[:1])}")
    if not only_check:
        _try_ports(options)
        os.execv(HAPROXY_PATH, [HAPROXY_PATH, "-Ws", "-f", CONFIGURATION])  # noqa: S606


def _write_files(options: HaproxyOptions, base: Path) -> None:
    thumbprints = {}
    for host in options.hosts:
        if host.certificate_file or host.key:
            load_certificate(host, base)
            parts = (base / host.certificate_file, private_path(host.key, base, "key"))
            chain, key = (pem_of(each.read_bytes()) for each in parts)
            (base / pem_name(host)).write_bytes(_blocks(chain, b"CERTIFICATE") + _blocks(key, b"PRIVATE KEY"))
        if host.thumbprint_file:
            thumbprints[host.host] = msgspec.convert((base / host.thumbprint_file).read_text(), Thumbprint)
    only_from = limits.networks if (limits := limits_in(base)) else None
    (base / CONFIGURATION).write_text(configuration_of(options, thumbprints, only_from))


def _blocks(pem: bytes, label: bytes) -> bytes:
    """The blocks of one kind. Each of the two files may have both kinds."""
    begin = b"-----BEGIN "
    return b"".join(begin + each for each in pem.split(begin)[1:] if each.partition(b"-----")[0].endswith(label))


def _try_ports(options: HaproxyOptions) -> None:
    """HAProxy would name a port that is in use only in its log."""
    for address in parse_listen(options.listen):
        family = socket.AF_INET6 if address.host.version == 6 else socket.AF_INET
        try:
            socket.create_server((str(address.host), address.port), family=family).close()
        except OSError as error:
            raise ConfigurationError(
                f"{address.host} port {address.port}: can't listen ({os.strerror(error.errno or 0)}); stop the program"
                " that uses this port, or name another address in agent.toml"
            ) from error
