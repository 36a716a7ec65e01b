"""Sign-ins reach a real rsyslog over TLS, also those that happen while it is away."""

import json
import re
import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from tests.support.debian_packages import packages, program
from tests.support.end_to_end.fixtures import start  # noqa: F401 - a fixture
from tests.support.end_to_end.running import COMMAND, Cluster, Process, code, enrol, free_ports, wait_for

LINE = re.compile(r"<(\d+)>1 \S+Z siem-test watchword - (\w+) - ({.*})")


def make_certificate(directory: Path) -> None:
    made = ["-newkey", "rsa:2048", "-nodes", "-keyout", str(directory / "key.pem"), "-out", str(directory / "own.pem")]
    names = ["-subj", "/CN=localhost", "-addext", "subjectAltName=IP:127.0.0.1"]
    subprocess.run([program("openssl", "openssl"), "req", "-x509", *made, *names], check=True, capture_output=True)


@contextmanager
def rsyslog(directory: Path, port: int) -> Iterator[None]:
    """It writes each message as it comes."""
    configuration = directory / "rsyslog.conf"
    configuration.write_text(f"""
global(workDirectory="{directory}" defaultNetstreamDriver="ossl" defaultNetstreamDriverCAFile="{directory}/own.pem"
       defaultNetstreamDriverCertFile="{directory}/own.pem" defaultNetstreamDriverKeyFile="{directory}/key.pem")
module(load="imtcp" streamDriver.name="ossl" streamDriver.mode="1" streamDriver.authMode="anon")
input(type="imtcp" port="{port}" address="127.0.0.1")
template(name="raw" type="string" string="%rawmsg%\\n")
action(type="omfile" file="{directory}/messages" template="raw")
""")
    # A copy is outside of AppArmor's profile, which forbids reading the test's configuration.
    daemon = shutil.copy(program("rsyslogd", "rsyslog"), directory)
    packages("rsyslog-openssl")
    with (directory / "rsyslog.log").open("ab") as log:
        process = subprocess.Popen(
            [daemon, "-n", "-f", str(configuration), "-i", str(directory / "rsyslog.pid")], stdout=log, stderr=log
        )
    try:
        yield
    finally:
        process.terminate()
        process.wait(30)


def configured(directory: Path, port: int, cluster: Cluster) -> Path:
    make_certificate(directory)
    add = ["client", "add", "siem", "--role", "auditor", "--out", str(directory / "siem")]
    profile = str(cluster.directory / "client.toml")
    subprocess.run([*COMMAND, *add, "--profile", profile], check=True, capture_output=True, timeout=60)
    file = directory / "siem" / "syslog.toml"
    file.write_text(
        f'profile = "client.toml"\nserver = "127.0.0.1:{port}"\nca_file = "../own.pem"\nhost_name = "siem-test"\n'
    )
    return file


def messages(directory: Path) -> list[tuple[int, str, dict[str, object]]]:
    """Severity, kind and fields of each."""
    file = directory / "messages"
    found = LINE.findall(file.read_text()) if file.exists() else []
    return [(int(number) % 8, kind, json.loads(text)) for number, kind, text in found]


@pytest.mark.long
async def test_every_sign_in_reaches_a_real_rsyslog(tmp_path: Path, start: Callable[..., Cluster]) -> None:  # noqa: F811
    cluster = start("--nodes", "1")
    port = free_ports()
    configuration = configured(tmp_path, port, cluster)
    connector = Process("connector", "syslog", "--config", str(configuration))

    def watchword(*arguments: str) -> int:
        done = Process(*arguments, environment={"WATCHWORD_PROFILE": str(cluster.directory / "client.toml")})
        with closing(done):
            return done.wait()

    def sign_ins() -> list[object]:
        return [fields["decision"] for _, kind, fields in messages(tmp_path) if kind == "verify"]

    try:
        async with cluster.client() as client:
            with rsyslog(tmp_path, port):
                connector.says("syslog_connected")
                await enrol(client, "anna")
                assert watchword("user", "set", "anna", "--mail", "anna@example.org") == 0
                await client.verify("anna", code(0))
                await client.verify("anna", code(0), address="203.0.113.7")
                wait_for(lambda: sign_ins() == ["ACCEPT", "REJECT"], "both sign-ins")
                (severity, _, rejected) = messages(tmp_path)[-1]
                assert (severity, rejected["user"], rejected["reason"]) == (5, "anna", "REPLAYED")
                assert (rejected["address"], rejected["node"]) == ("203.0.113.7", "node-1")
                assert [fields["changed"] for _, kind, fields in messages(tmp_path) if "changed" in fields] == [
                    ["mail"]
                ]
                trail = cluster.node(1) / "events"
                assert watchword("events", "verify", str(trail), "--chain", str(rejected["chain"])) == 0
                assert not any(b"203.0.113.7" in file.read_bytes() for file in trail.iterdir())
                checkpoint = tmp_path / "siem" / "checkpoint.json"
                wait_for(lambda: json.loads(checkpoint.read_bytes())["index"] == rejected["index"], "the checkpoint")
            connector.says("unavailable")
            await client.verify("anna", code(1))
            with rsyslog(tmp_path, port):
                wait_for(lambda: sign_ins() == ["ACCEPT", "REJECT", "ACCEPT"], "the third sign-in")
        assert connector.end() == 0
        assert "anna" not in connector.output
    finally:
        connector.close()
