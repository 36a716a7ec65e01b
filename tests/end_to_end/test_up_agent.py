"""`watchword up` runs the services of the site file with an agent."""

import asyncio
import json
import shutil
import signal
import ssl
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import httpx
import pytest
from cryptography.hazmat.primitives.serialization import load_pem_private_key
from joserfc.jwk import RSAKey

from datastore.files import RealFiles
from demo.files import open_or_make
from frontends.web.signing import new_key_file
from tests.end_to_end.restoring import run
from tests.support.end_to_end.running import Cluster, code, enrol, free_ports
from tests.support.radius.asking import ACCEPT, REJECT, Gateway, access_request, proven

Start = Callable[..., Cluster]
pytestmark = pytest.mark.timeout(400)
NO_JUMP = ("--counter-jump", "0")


def add_vpn(cluster: Cluster) -> Callable[[str], int]:
    """Add a RADIUS application and a user. Returns a function that signs in there, and returns the reply's code."""
    vpn = run(cluster, "application", "add", "vpn", "--radius", "127.0.0.1")
    assert vpn["servers"] == [f"127.0.0.1:{cluster.port + 18}"]

    async def add_alice() -> None:
        async with cluster.client() as client:
            await enrol(client, "alice")

    async def sign_in(passcode: str) -> int:
        packet = access_request("alice", passcode, secret=vpn["secret"])
        with Gateway() as gateway:
            return int(proven(packet, await gateway.exchange(packet.RequestPacket(), cluster.port + 18)).code)

    asyncio.run(add_alice())
    return lambda passcode: asyncio.run(sign_in(passcode))


def restore_into_empty_directory(cluster: Cluster, backup: Path) -> None:
    """Stop the cluster, and keep only the backup and the key."""
    assert cluster.stop() == 0
    key = shutil.copy(cluster.directory / "kek.key", backup.parent)
    shutil.rmtree(cluster.directory)
    cluster.directory.mkdir(mode=0o700)
    run(cluster, "restore", backup, "--dir", cluster.node(1), "--kek", key, "--operator", "developer", *NO_JUMP)


def test_a_radius_application_works_at_once_and_after_a_restart(start: Start) -> None:
    cluster = start("--nodes", "1")
    sign_in = add_vpn(cluster)
    assert (sign_in(code(0)), sign_in(code(0))) == (ACCEPT, REJECT)
    assert cluster.stop(signal.SIGINT) == 0
    start()
    assert sign_in(code(1)) == ACCEPT


@pytest.mark.long
def test_the_agent_enrolls_again_after_a_restore(start: Start, tmp_path: Path) -> None:
    cluster, backup = start("--nodes", "1"), tmp_path / "backup"
    sign_in = add_vpn(cluster)
    run(cluster, "backup", "create", backup)
    assert cluster.stop() == 0
    shutil.rmtree(cluster.directory / "agent")
    assert start().stop() == 0  # the backup doesn't know the certificate that the agent gets here
    shutil.rmtree(cluster.node(1))
    run(cluster, "restore", backup, "--dir", cluster.node(1), *NO_JUMP)
    restored = start()
    assert sign_in(code(0)) == ACCEPT

    restore_into_empty_directory(restored, backup)
    start()
    assert sign_in(code(0)) == ACCEPT


@pytest.mark.long
def test_web_takes_over_earlier_secrets_and_keeps_them_and_all_edits(start: Start, tmp_path: Path) -> None:
    web, backup = open_or_make(RealFiles(), tmp_path / "cluster", 1, free_ports()).path / "web", tmp_path / "backup"
    web.mkdir()
    key = new_key_file("Release 0.2.0", datetime.now(UTC))
    (web / "entra.pem").write_bytes(key)
    (web / "plugin-secret").write_text(64 * "a")

    def check_secrets() -> None:
        addresses = json.loads((web / "addresses.json").read_text())
        assert addresses["plugin"].endswith(64 * "a")
        assert (
            fetched(fetched(addresses["entra_discovery"])["jwks_uri"])["keys"][0]["n"]
            == (
                RSAKey.import_key(load_pem_private_key(key, None).public_key()).as_dict()["n"]  # type: ignore[arg-type]
            )
        )

    def fetched(url: str) -> Any:
        tls = ssl.create_default_context(cafile=web.parent / "ca.pem")
        return httpx.get(url, verify=tls, trust_env=False, timeout=30).json()

    async def site() -> bytes:
        async with cluster.client() as client:
            return (await client.get_site()).file

    cluster = start("--web")
    check_secrets()
    wiki = run(
        cluster,
        "application",
        "add",
        "wiki",
        "--oidc",
        "https://wiki.example.org/back",
        "--first-factor",
        "application",
    )
    assert fetched(wiki["discovery"])["issuer"] == wiki["issuer"]
    edited = asyncio.run(site()).replace(b"mailto:watchword@", b"mailto:operator@")
    (tmp_path / "site.toml").write_bytes(edited)
    run(cluster, "site", "apply", tmp_path / "site.toml")
    run(cluster, "backup", "create", backup)
    restore_into_empty_directory(cluster, backup)
    cluster = start("--web")
    check_secrets()
    assert asyncio.run(site()) == edited
