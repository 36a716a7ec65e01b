"""A real OpenLDAP with the benchmark's users, who all have the same password."""

import asyncio
import ssl
import subprocess
import time
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import asynccontextmanager, closing, suppress
from functools import partial
from pathlib import Path
from typing import Any

from bench.population import PASSWORD, entry_id, entry_values, user_id
from bench.ports import LOOPBACK
from tests.support.debian_packages import program
from tests.support.directory.servers import ldif
from tests.support.radius.openldap import PEOPLE, SERVICE_PASSWORD, OpenLdap

SERVICE = "cn=service,dc=example"
TUNING = f'rootdn "{SERVICE}"\nmaxsize {4 << 30}\ndbnosync\nindex objectClass,uid,mail,entryUUID,modifyTimestamp eq\n'
LONG_AGO = {"createTimestamp": "20200101000000Z", "modifyTimestamp": "20200101000000Z"}
# Whether a user is a member, by the user's number.
GROUPS: dict[str, Callable[[int], bool]] = {
    "vpn": lambda _: True,
    **{f"office-{each}": partial(lambda each, number: number % 10 == each, each) for each in range(10)},
}
CHANGE = "dn: uid={user},dc=example\nchangetype: modify\nreplace: cn\ncn: {name}\n\n"


class SlowRelay:
    """Stands before a directory at `url`. After the TLS handshake, each answer comes `delay_s` after its request."""

    def __init__(self, port: int) -> None:
        self.url = ""
        self.delay_s = 0.0
        self.connections: set[asyncio.Task[None]] = set()
        self._port = port

    def accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.connections.add(task := asyncio.create_task(self._serve(reader, writer)))
        task.add_done_callback(self.connections.discard)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        loop, due = asyncio.get_running_loop(), 0.0

        async def copy(source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
            nonlocal due
            with suppress(OSError), closing(sink):
                while data := await source.read(65_536):
                    if source is reader:
                        due = loop.time() + self.delay_s
                    else:
                        await asyncio.sleep(due - loop.time())
                    sink.write(data)

        answers, requests = await asyncio.open_connection(LOOPBACK, self._port)
        await asyncio.gather(copy(reader, requests), copy(answers, writer))


def _user_entry(number: int) -> str:
    own = {"employeeType": "bench", "entryUUID": entry_id(number), "userPassword": PASSWORD}
    own["pwdChangedTime"] = time.strftime("%Y%m%d%H%M%SZ", time.gmtime())  # single sign-on needs it
    return ldif(f"uid={user_id(number)},dc=example", "inetOrgPerson", **own, **entry_values(number), **LONG_AGO)


class Directory(OpenLdap):
    def __init__(self, folder: Path, users: int, *, has_groups: bool = False) -> None:
        folder.mkdir(mode=0o700, parents=True)
        entries = [*map(_user_entry, range(users))]
        for name, has in GROUPS.items() if has_groups else ():
            members = [f"uid={user_id(number)},dc=example" for number in range(users) if has(number)]
            entries.append(ldif(f"cn={name},dc=example", "groupOfNames", member=members, **LONG_AGO))
        super().__init__(folder, f"{PEOPLE}\n{''.join(entries)}", TUNING, log_level="none")
        self._modify = program("ldapmodify", "ldap-utils")
        self.connection: dict[str, Any] = {"servers": [self.tls], "base": "dc=example", "bind_name": SERVICE}
        # The site file's [directory], and the secrets that it names.
        self.table = self.connection | {
            "kind": "ldap",
            "ca_file": "secret:directory-ca",
            "password": "secret:directory",
            "items": [{"name": "Users", "filter": "(employeeType=bench)"}],
        }
        self.secrets = {"directory": SERVICE_PASSWORD.encode(), "directory-ca": self.ca_file.read_bytes()}

    @asynccontextmanager
    async def slow_relay(self) -> AsyncIterator[SlowRelay]:
        relay, tls = SlowRelay(int(self.plain.rpartition(":")[2])), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.ca_file.with_name("server.pem"), self.ca_file.with_name("server.key"))
        with closing(await asyncio.start_server(relay.accept, LOOPBACK, 0, ssl=tls)) as server:
            relay.url = f"ldaps://{LOOPBACK}:{server.sockets[0].getsockname()[1]}"
            try:
                yield relay
            finally:
                await asyncio.gather(*[each for each in relay.connections if each.cancel()], return_exceptions=True)

    def set_display_names(self, numbers: Iterable[int], name: str) -> None:
        changes = "".join(CHANGE.format(user=user_id(number), name=name) for number in numbers)
        command = [self._modify, "-x", "-H", self.plain, "-D", SERVICE, "-w", SERVICE_PASSWORD]
        subprocess.run(command, input=changes, text=True, stdout=subprocess.DEVNULL, check=True)
