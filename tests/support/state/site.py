"""Short ways to change the site's file, secrets and machines in a state."""

import json
from collections.abc import Mapping, Sequence
from hashlib import sha256

from cluster.state.core.parts import content_of
from cluster.state.core.results import Code, Result
from cluster.state.site import revisions
from cluster.state.site.commands import ActivateSite, AddMachine, PutPart, SetSecret
from cluster.state.site.records import PART_BYTES_MAX, REVISIONS, SECRETS, SERVICE_ROLES, Parts
from tests.support.state.fixtures import CLUSTER_ID, Driver

PREFIX = f"watchword://{CLUSTER_ID}/"


def needs_of(use: str = "dc1", /, **secrets: Sequence[str]) -> bytes:
    """The needs of a site with these services, each with its secrets and all its roles."""
    uses = {name: [use] for names in secrets.values() for name in names}
    roles = {service: sorted(SERVICE_ROLES[service]) for service in secrets}
    return json.dumps({"roles": roles, "secrets": secrets, "uses": uses}).encode()


class Site(Driver):
    def upload(self, content: bytes) -> Parts:
        parts = [content[start : start + PART_BYTES_MAX] for start in range(0, len(content), PART_BYTES_MAX)]
        for part in parts:
            assert self.run(PutPart(part)).code is Code.OK
        return tuple(sha256(part).digest() for part in parts)

    def activate(self, file: bytes = b"# site", needs: bytes = needs_of(), replaces: int | None = None) -> Result:
        replaces = revisions.head_of(self.state).revision if replaces is None else replaces
        return self.run(ActivateSite(replaces, self.upload(file), self.upload(needs)))

    def set_secret(self, name: str, value: bytes, replaces: int | None = None) -> Result:
        if replaces is None:
            before = self.state.read(SECRETS, name.encode())
            replaces = before.version if before else 0
        return self.run(SetSecret(name, self.upload(value), replaces))

    def add_machine(self, name: str, *services: str) -> str:
        """Returns the identity of its agent."""
        result = self.run(AddMachine(name, services))
        assert result.code is Code.OK, result
        return f"{PREFIX}machine/{name}/{result.token_id}"

    def files(self) -> Mapping[int, bytes]:
        kept = {key: each for key in self.state.keys(REVISIONS) if (each := self.state.read(REVISIONS, key))}
        return {int.from_bytes(key): content_of(self.state, each.parts) for key, each in kept.items()}

    def stores(self, data: bytes) -> bool:
        return any(data in packed for _, _, packed in self.state.records())

    @property
    def changed_ms(self) -> int:
        return revisions.head_of(self.state).changed_ms


NODE = f"{PREFIX}node/{'0a' * 16}"


def new_site() -> Site:
    """A site with RADIUS, a portal and a directory, each with one secret."""
    site = Site()
    for name in ("vpn", "cookie", "bind"):
        assert site.set_secret(name, f"the value of {name}".encode()).code is Code.OK
    assert site.activate(needs=NEEDED).code is Code.OK
    return site


NEEDED = needs_of(radius=["vpn"], portal=["cookie"], directory=["bind"])
