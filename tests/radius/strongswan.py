"""Signs somebody in by strongSwan, with a gateway as in the manual and a client. Prints what the client says.

In network and mount namespaces of its own: `unshare --net --mount python -m tests.radius.strongswan DIR [METHOD]`.
"""

import asyncio
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from tests.support.end_to_end.running import Process, wait_for
from tests.support.radius.asking import SECRET
from tests.support.radius.in_process import FakeCluster, client, serving
from tests.support.services.certificates import Authority

CODE = "755224"
NAME = "127.0.0.1"
CHARON = "/usr/lib/ipsec/charon"
PLUGINS = (
    "random nonce openssl pem pkcs1 pkcs8 x509 pubkey constraints hmac kdf kernel-netlink socket-default vici"
    " eap-identity eap-radius eap-mschapv2 eap-gtc updown"
)
GATEWAY = f"""
connections {{ people {{
  local_addrs = {NAME}
  send_cert = always
  local {{ auth = pubkey
    certs = cert.pem
    id = {NAME} }}
  remote {{ auth = eap-radius
    eap_id = %any }}
}} }}
"""
PERSON = """
connections {{ vpn {{
  local_addrs = 127.0.0.2
  remote_addrs = {name}
  local {{ auth = {method}
    id = alice
    eap_id = alice }}
  remote {{ auth = pubkey
    id = {name} }}
}} }}
secrets {{ eap-a {{ id = alice
  secret = "{code}" }} }}
"""


class Charon:
    """One of strongSwan's daemons. Each has a /run of its own, where its process id is."""

    def __init__(self, directory: Path, settings: str, further: str, of_radius: str = "") -> None:
        (directory / "vici").unlink(missing_ok=True)
        self._socket = f"unix://{directory}/vici"
        self._environment = {"STRONGSWAN_CONF": str(directory / "strongswan.conf"), "SWANCTL_DIR": str(directory)}
        (directory / "strongswan.conf").write_text(
            f"charon {{ load = {PLUGINS}\n install_routes = no\n filelog {{ stderr {{ default = 1 }} }}\n"
            f" {further}\n plugins {{ vici {{ socket = {self._socket} }}\n"
            f"  eap-radius {{ {of_radius}\n servers {{ watchword {{ address = 127.0.0.1\n secret = {SECRET!r}\n"
            f"   auth_port = {directory.parent.joinpath('port').read_text()} }} }} }} }} }}\n".replace("'", '"')
        )
        (directory / "swanctl.conf").write_text(settings)
        command = f"mount -t tmpfs none /run && exec {CHARON}"
        program = ["unshare", "--mount", "sh", "-c"]
        self.process = Process(command, environment=self._environment, program=program)
        wait_for((directory / "vici").exists, f"charon: {self.process.output}")
        self.tell("--load-all")

    def tell(self, *command: str) -> str:
        told = [*self._environment_options(), "swanctl", *command, "--uri", self._socket]
        return subprocess.run(told, capture_output=True, text=True, timeout=30, check=False).stdout

    def _environment_options(self) -> list[str]:
        return ["env", *(f"{name}={value}" for name, value in self._environment.items())]


@contextmanager
def daemons(directory: Path, method: str, code: str, of_radius: str = "") -> Iterator[tuple[Charon, Charon]]:
    """The gateway and the client. `of_radius` are further settings of the gateway's plug-in eap-radius."""
    authority = Authority()
    leaf = authority.leaf(host=NAME)
    sides = {name: directory / name for name in ("gateway", "person")}
    for side in sides.values():
        (side / "x509ca").mkdir(parents=True, exist_ok=True)
        (side / "x509ca" / "ca.pem").write_bytes(authority.certificate_pem)
    for folder, data in {"x509": leaf.certificate_pem, "private": leaf.key_pem}.items():
        (sides["gateway"] / folder).mkdir(exist_ok=True)
        (sides["gateway"] / folder / "cert.pem").write_bytes(data)
    gateway = Charon(sides["gateway"], GATEWAY, "", of_radius)
    with closing(gateway.process):
        settings = PERSON.format(name=NAME, method=method, code=code)
        person = Charon(sides["person"], settings, "port = 0\n port_nat_t = 0")
        with closing(person.process):
            yield gateway, person


def connected(directory: Path, method: str) -> str:
    with daemons(directory, method, CODE) as (_, person):
        return person.tell("--initiate", "--ike", "vpn")


async def main(directory: Path, method: str) -> None:
    async with serving(directory, client(), FakeCluster(codes={CODE})) as running:
        (directory / "port").write_text(str(running.port))
        sys.stdout.write(await asyncio.to_thread(connected, directory, method))


if __name__ == "__main__":
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    asyncio.run(main(Path(sys.argv[1]), *(sys.argv[2:] or ["eap-mschapv2"])))
