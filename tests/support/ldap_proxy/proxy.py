"""The LDAP proxy in the test's process, between a real OpenLDAP and a node's real gRPC server."""

import asyncio
import io
import json
import ssl
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import tomli_w

from cluster.node.logs import make_logger
from frontends.ldap_proxy import frames
from frontends.ldap_proxy.configuration import load_configuration
from frontends.ldap_proxy.running import serve_in_background
from frontends.ldap_proxy.streams import Stream
from tests.support.directory.servers import certified
from tests.support.end_to_end.running import WAIT_S, free_ports
from tests.support.ldap_proxy import messages
from tests.support.radius.openldap import SERVICE_PASSWORD

SERVICE = "cn=service,dc=example"


def write_configuration(directory, slapd, port, *, top=(), ldap=(), **client) -> tuple[Path, Path]:
    """Returns the file, and the CA certificate for applications."""
    ca_file = certified(directory, "127.0.0.1")
    for name, text in (("state", "a secret of at least sixteen bytes"), ("password", SERVICE_PASSWORD)):
        (directory / name).touch(0o600)
        (directory / name).write_text(text)
    account = {"bind_name": SERVICE, "password": "file:password", "base": "dc=example", "timeout_s": 30}
    options = {
        "listen": [f"127.0.0.1:{port}"],
        "profile": "client.toml",
        "state_key": "file:state",
        "certificate_file": "cert.pem",
        "key": "file:key.pem",
        "ldap": [{"servers": [slapd.tls], "ca_file": str(slapd.ca_file), **account, **dict(ldap)}],
        "clients": [{"name": "wiki", "addresses": ["127.0.0.1"], "service_accounts": [SERVICE], **client}],
        **dict(top),
    }
    (directory / "ldap.toml").write_text(tomli_w.dumps(options))
    return directory / "ldap.toml", ca_file


class Application(Stream):
    """A connection to the proxy."""

    async def response(self):
        """The result code of the next response, and its further elements. Raises ConnectionError."""
        async with asyncio.timeout(WAIT_S):
            (_, code), *rest = frames.elements(frames.message_of(await self.read()).body)
        return code[0], [contents for _, contents in rest]

    async def ask(self, frame):
        await self.write(frame)
        return (await self.response())[0]

    async def bind(self, name, password):
        return await self.ask(messages.bind(name, password))

    async def identity(self, *, is_asked=False):
        """The DN that the directory has for this connection."""
        if not is_asked:
            await self.write(messages.extended(messages.WHO_AM_I))
        code, rest = await self.response()
        assert code == 0
        return rest[-1].decode().removeprefix("dn:")

    async def is_closed(self):
        with suppress(ConnectionError):
            if await self.ask(messages.extended(messages.WHO_AM_I)):  # a notice of disconnection
                await self.response()
            return False
        return True


@dataclass
class Proxy:
    port: int
    ca_file: Path
    log: io.StringIO
    opened: list

    async def connect(self, *, tls=True, source="127.0.0.1", port=None):
        context = ssl.create_default_context(cafile=self.ca_file) if tls else None
        streams = await asyncio.open_connection("127.0.0.1", port or self.port, ssl=context, local_addr=(source, 0))
        self.opened.append(Application(*streams, 1 << 20))
        return self.opened[-1]

    async def bind(self, name, password):
        return await (await self.connect()).bind(name, password)

    def reasons(self):
        return [each["because"] for each in map(json.loads, self.log.getvalue().splitlines()) if "because" in each]


@asynccontextmanager
async def running(directory, slapd, cluster, now_s, **options):
    port = free_ports()
    file, ca_file = write_configuration(directory, slapd, port, **options)
    proxy = Proxy(port, ca_file, io.StringIO(), [])
    async with serve_in_background(load_configuration(file), cluster, make_logger(proxy.log, "info"), now_s):
        try:
            yield proxy
        finally:
            for each in proxy.opened:
                each.close()
    assert "ldap_connection_failed" not in proxy.log.getvalue()
