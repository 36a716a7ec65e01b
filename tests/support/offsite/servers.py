"""Real servers for off-site copies: OpenSSH as docs/offsite.md sets it up, and moto for S3."""

import os
import re
import socket
import subprocess
import sys
import tempfile
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import httpx
import pytest
from cryptography.hazmat.primitives import serialization as keys
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from agent.offsite.access import Access
from frontends.site.offsite import OffsiteOptions
from tests.support.debian_packages import program
from tests.support.end_to_end.running import free_ports, wait_for

MANUAL = (Path(__file__).parents[3] / "docs/offsite.md").read_text()
USER = "daemon"  # an existing account without privileges; root could overwrite any file


def new_key():
    """An SSH key: its private and its public text."""
    key = Ed25519PrivateKey.generate()
    private = key.private_bytes(keys.Encoding.PEM, keys.PrivateFormat.OpenSSH, keys.NoEncryption())
    return private.decode(), key.public_key().public_bytes(keys.Encoding.OpenSSH, keys.PublicFormat.OpenSSH).decode()


@contextmanager
def listening(command, port, environment, ip="127.0.0.1"):
    def accepts():
        assert process.poll() is None, f"{command[0]} has ended"
        with suppress(OSError), socket.create_connection((ip, port), 1):
            return True
        return False

    with subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            wait_for(accepts, f"{command[0]} to listen")
            yield
        finally:
            process.kill()


@dataclass(frozen=True)
class Sftp:
    """Its keys: `writer` and `reader` have the manual's restrictions; `deleter` has fewer, `owner` none."""

    port: int
    top: Path
    host_key: str
    private: dict

    def new_folder(self):
        folder = Path(tempfile.mkdtemp(dir=self.top))
        folder.chmod(0o777)
        return folder

    def access(self, folder, who, **changes):
        options = {"url": f"sftp://127.0.0.1:{self.port}{folder}", "account": USER, "host_keys": (self.host_key,)}
        return Access(OffsiteOptions(secret="file:x", **options | changes), self.private[who].strip())


@contextmanager
def sftp_server():
    sshd = program("sshd", "openssh-server")
    program("rclone", "rclone")
    if os.geteuid() != 0:
        pytest.skip("machine: only root can run an SSH server for another user")
    Path("/run/sshd").mkdir(mode=0o755, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="watchword-sftp-") as name:
        top, port, made = (
            Path(name),
            free_ports(),
            {who: new_key() for who in ("writer", "reader", "deleter", "owner", "host")},
        )
        top.chmod(0o755)
        writing, reading = re.findall(r"ForceCommand (.+)", MANUAL)
        commands = {"writer": writing, "reader": reading, "deleter": f"{writing},remove", "owner": "internal-sftp"}
        (top / "allowed").write_text("".join(f'command="{it}" {made[who][1]}\n' for who, it in commands.items()))
        (top / "allowed").chmod(0o644)
        (top / "host").write_text(made["host"][0])
        (top / "host").chmod(0o600)
        (top / "config").write_text(
            f"ListenAddress 127.0.0.1:{port}\nHostKey {top}/host\nAuthorizedKeysFile {top}/allowed\nPidFile none\n"
            "StrictModes no\nPasswordAuthentication no\nKbdInteractiveAuthentication no\nDisableForwarding yes\n"
            f"AllowUsers {USER}\nSubsystem sftp internal-sftp\n"
        )
        with listening([sshd, "-D", "-e", "-f", top / "config"], port, {}):
            yield Sftp(port, top, made["host"][1], {who: each[0] for who, each in made.items()})


@dataclass(frozen=True)
class S3:
    """moto accepts any access key, and permits everything."""

    url: str

    def request(self, method, path, **more):
        signed = {"Authorization": "AWS4-HMAC-SHA256 Credential=test/20260101/us-east-1/s3/aws4_request"}
        headers = signed | more.pop("headers", {})
        answer = httpx.request(method, f"{self.url}/{path}", headers=headers, trust_env=False, timeout=30, **more)
        return answer.raise_for_status()

    def new_bucket(self, *, locked=True):
        name = f"bucket-{os.urandom(4).hex()}"
        self.request("PUT", name, headers={"x-amz-bucket-object-lock-enabled": "true"} if locked else {})
        return name

    def names(self, bucket):
        return re.findall(r"<Key>(.+?)</Key>", self.request("GET", bucket).text)

    def access(self, path):
        options = OffsiteOptions(url=f"{self.url}/{path}", account="id", secret="file:x", allow_plain=True)
        return Access(options, "the-secret-access-key")


@contextmanager
def s3_server(ip="127.0.0.1", inside=()):
    """`inside`: the prefix of a command that runs it in the network namespace that has this address."""
    program("rclone", "rclone")
    port, environment = free_ports(), {"AWS_EC2_METADATA_DISABLED": "true", "MOTO_SERVICE": "s3"}
    with listening([*inside, sys.executable, "-m", "moto.server", "-H", ip, "-p", str(port)], port, environment, ip):
        yield S3(f"http://{ip}:{port}")
