"""A state with users who have been sent a link to the portal."""

from typing import Final

from cluster.state.clients.commands import AcquireLease
from cluster.state.core.records import Role
from cluster.state.core.results import Result
from cluster.state.mail.commands import TakeMail
from cluster.state.sessions.commands import AddOwnApp, OpenByLink
from cluster.state.sessions.links import RANDOM_BYTES
from cluster.state.sessions.records import OWN_ACCESS
from cluster.state.tokens.records import TOKENS
from cluster.state.users.commands import PutUser
from factors.otp import code_at
from tests.support.state.fixtures import CLUSTER_ID, OPERATOR, Driver, new_state

PORTAL: Final = f"watchword://{CLUSTER_ID}/client/portal"
MAILER: Final = f"watchword://{CLUSTER_ID}/client/mailer"
BROWSER: Final = bytes(16)


class Portal(Driver):
    """Two people who have been sent a link."""

    def __init__(self) -> None:
        roles = {OPERATOR: [Role.OPERATOR], PORTAL: [Role.PORTAL], MAILER: [Role.CONNECTOR]}
        super().__init__(new_state(roles=roles))
        self.epoch = int(self.run(AcquireLease("mail", 3_600_000), client=MAILER).token_id)
        for name in ("anna", "ben"):
            self.run(PutUser(name, values=(("mail", f"{name}@example.org"),), welcome=True))
        self.take()

    def take(self) -> None:
        drawn = self.requests.to_bytes(RANDOM_BYTES, "big")
        self.run(TakeMail("mail", self.epoch, 50), client=MAILER, generated=drawn)

    def link_of(self, user_id: str) -> bytes:
        own = self.state.read(OWN_ACCESS, user_id.encode())
        return own.link if own else b""

    def press(self, link: bytes, browser: bytes = BROWSER) -> bytes:
        return bytes.fromhex(self.run(OpenByLink(link, browser), client=PORTAL).token_id)

    def add_app(self, session: bytes) -> Result:
        drawn = self.requests.to_bytes(10, "big") + bytes(20)
        return self.run(AddOwnApp(session), client=PORTAL, generated=drawn)

    def code_of(self, token_id: str) -> str:
        token = self.state.read(TOKENS, token_id.encode())
        return "000000" if token is None else code_at(token.otp, self.now_ms // 30_000)
