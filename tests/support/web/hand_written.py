"""Hand-written configurations for web programs that a test runs beside those of `watchword up --web`."""

import asyncio
import json
import secrets
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from pathlib import Path

from cryptography.hazmat.primitives.serialization import load_pem_private_key
from joserfc.jwk import RSAKey

from frontends.web.signing import new_key_file
from tests.support.end_to_end.clients import ensure_client
from tests.support.end_to_end.running import Cluster
from watchword.v1.administration_pb2 import ROLE_CONSOLE, ROLE_FRONTEND, ROLE_PORTAL, ROLE_RELAY, Role


def _private(path: Path, contents: bytes) -> None:
    path.touch(mode=0o600)
    path.write_bytes(contents)


def _top(cluster: Cluster, name: str, base: str, roles: Sequence[Role.ValueType]) -> str:
    """Write a profile and a state key into the cluster's folder `name`, and return the options above all tables."""

    async def add_client() -> None:
        async with cluster.client() as client:
            await ensure_client(client, cluster.profile.endpoints, cluster.directory / name, name, roles)

    with ThreadPoolExecutor(1) as thread:  # Playwright may have an event loop in this one
        thread.submit(asyncio.run, add_client()).result()
    _private(cluster.directory / name / "state.key", secrets.token_hex(32).encode())
    return f"""listen = []
base = "{base}"
profile = "client/client.toml"
state_keys = ["file:state.key"]
certificate_file = "../web/web.pem"
key = "file:../web/web.key"
"""


def app_configuration(cluster: Cluster) -> str:
    """The text of a file in DIR/app, in which the test replaces `listen` and `base`."""
    return _top(cluster, "app", "", [ROLE_RELAY]) + "[app]\nstore_app = true\n"


def web_configuration(cluster: Cluster) -> str:
    """The text of a file in DIR/web with all pages, in which the test replaces `listen`."""
    web = cluster.directory / "web"
    addresses = json.loads((web / "addresses.json").read_text())
    stand_in = load_pem_private_key(Path(addresses["entra_private_key_file"]).read_bytes(), None).public_key()
    public = RSAKey.import_key(stand_in, {"kid": addresses["entra_key_id"], "use": "sig"})  # type: ignore[arg-type]
    _private(web / "stand-in.json", json.dumps({"keys": [public.as_dict()]}).encode())
    _private(web / "entra.pem", new_key_file("Watchword test", datetime.now(UTC)))
    _private(web / "plugin-secret", addresses["plugin"].rpartition("/")[2].encode())
    base = addresses["base"].replace("127.0.0.1", "localhost")
    return f"""{_top(cluster, "web", base, [ROLE_FRONTEND, ROLE_PORTAL, ROLE_CONSOLE])}
[entra]
tenant_id = "{addresses["entra_tenant_id"]}"
client_id = "{addresses["entra_client_id"]}"
signing_keys = ["file:entra.pem"]
[entra.stand_in]
issuer = "{addresses["entra_issuer"]}"
redirect_uri = "{addresses["entra_redirect_uri"]}"
keys_file = "stand-in.json"

[[plugins.clients]]
name = "dev"
secret = "file:plugin-secret"
networks = ["127.0.0.1", "::1"]

[portal]

[console]

[mailbox]
directory = "../mail/box"
apps = "apps.json"
"""
