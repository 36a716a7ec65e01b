"""What programs, gateways and operators get in with, and how each is tried."""

import select
import socket
from contextlib import ExitStack, closing, suppress
from pathlib import Path

from tests.admission.factors import CounterToken
from tests.admission.history import Credential, History
from tests.admission.profiles import SERVICES
from tests.admission.site import Caller
from tests.admission.users import INTRANET
from tests.support.end_to_end.running import wait_for
from tests.support.radius.asking import ACCEPT, access_request
from watchword.errors import NotAllowed, NotFound, Unavailable
from watchword.v1 import administration_pb2

GET_USER = administration_pb2.DESCRIPTOR.services_by_name["Administration"].methods_by_name["GetUser"]
CONTROL_ADDRESS = "127.0.0.2"  # of a gateway that no draw changes


def is_let_in(call, *arguments) -> bool:
    try:
        call(*arguments)
    except NotAllowed:
        return False
    except NotFound:
        pass
    return True


class Certificate(Credential):
    """The profile in the folder `profile`, for a client that may read users. Its connections stay open."""

    def __init__(self, profile: str, client: str) -> None:
        super().__init__(f"certificate {profile}")
        self.profile, self.client = profile, client
        self._is_of_former_authority = False

    def trust(self, history: History, root: Path) -> None:
        """Also trust a new authority, as a thief would, so that it is the nodes that refuse."""
        file = history.site.root / self.profile / "ca.pem"
        self._is_of_former_authority = file.read_text() != root.read_text()
        file.write_text(file.read_text() + root.read_text() * self._is_of_former_authority)

    def attempt(self, history: History, application: str) -> bool:
        if not self._is_of_former_authority:
            return is_let_in(self.call, history.site.caller(self.profile))
        with closing(Caller(history.site.root / self.profile, timeout_s=1)) as caller, suppress(Unavailable):
            return is_let_in(self.call, caller)
        return False  # the nodes have ended the handshake

    def call(self, caller: Caller) -> None:
        caller.get_user("nobody")


class MachineCertificate(Certificate):
    def call(self, caller: Caller) -> None:
        caller.deliver_site()


class ApiKey(Credential):
    def __init__(self, name: str, key: str) -> None:
        super().__init__(f"API key {name}")
        self.key_name, self._key = name, key

    def attempt(self, history: History, application: str) -> bool:
        request = administration_pb2.GetUserRequest(user_id="nobody")
        return is_let_in(history.site.caller(SERVICES).call_with_key, GET_USER, request, self._key, "192.0.2.7")


class GatewaySecret(Credential):
    """One secret of a RADIUS application."""

    spreads = True

    def __init__(self, name: str, gateway: str, address: str, secret: str) -> None:
        super().__init__(f"{name} of {gateway}")
        self.gateway, self.address, self.secret = gateway, address, secret
        self.has_gateway = f"{gateway} is an application"

    @property
    def gates(self) -> list[str]:
        return [self.is_valid, self.has_gateway]

    def attempt(self, history: History, application: str) -> bool:
        """A server is silent to a wrong secret. So it counts as refused once later requests have been answered."""
        control = next(each for each in history.find(GatewaySecret) if each.address == CONTROL_ADDRESS)
        mine, controls = (each for each in history.find(CounterToken) if each.holder.name == "witness")
        port = history.site.machines[0].port
        with ExitStack() as sockets:
            wait_for(lambda: _is_accepted(control.send(history, sockets, port, controls), 2), "the RADIUS server")
            request = self.send(history, sockets, port, mine)
            for _ in range(2):
                _is_accepted(control.send(history, sockets, port, controls), 2)
            return _is_accepted(request, 0)

    def send(self, history: History, sockets: ExitStack, port: int, token: CounterToken) -> socket.socket:
        assert token.attempt(history, INTRANET), "the witness is refused"  # this also passes skipped codes
        token.counter.position += 1
        code = token.counter.codes.at(token.counter.position - 1)
        sender = sockets.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        sender.bind((self.address, 0))
        sender.sendto(access_request("witness", code, secret=self.secret).RequestPacket(), ("127.0.0.1", port))
        return sender


def _is_accepted(sender: socket.socket, within_s: float) -> bool:
    return bool(select.select([sender], [], [], within_s)[0]) and sender.recv(4096)[0] == ACCEPT


class BackupKey(Credential):
    """A recovery key or a key-encryption key. It gets in if it opens a new backup."""

    spreads = True

    def __init__(self, file: Path, recipient: str = "") -> None:
        super().__init__(f"key {file.parent.name}/{file.name}" if recipient else f"key {file.name}")
        self.file, self.recipient = file, recipient
        self.is_permanent = False  # no draw removes it
        self._last_tried: Path | None = None

    def attempt(self, history: History, application: str) -> bool:
        site = history.site
        backup = site.root / f"after-change-{len(history.model.changes)}.backup"
        if backup == self._last_tried or not backup.exists():  # all keys share one
            site.run("backup", "create", backup, "--replace")
        self._last_tried = backup
        return site.attempt("backup", "verify", backup, "--kek", self.file).returncode == 0
