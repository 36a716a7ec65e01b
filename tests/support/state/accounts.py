"""A cluster with a certificate for each role, and the part that the services have in the portal's commands."""

from msgspec.msgpack import encode

from cluster.state.app.commands import Activate, IssueActivation
from cluster.state.challenges.commands import BeginChallenge
from cluster.state.clients.commands import AcquireLease
from cluster.state.core import expiring
from cluster.state.core.commands import VERSION
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Refused
from cluster.state.mail.commands import TakeMail
from cluster.state.mail.records import MAILS
from cluster.state.sessions import sessions
from cluster.state.sessions.commands import AddPasskey, ConfirmByPin, OpenByCode, OpenByPasskey, PinCheck
from cluster.state.sign_in.commands import PasskeyFacts, PinGenerated, SetPin
from cluster.state.sign_in.records import PINS, PinHash
from cluster.state.staff import console as staff_console
from cluster.state.staff.commands import OpenConsoleByPasskey, SetUserRole
from cluster.state.tokens import passkeys
from cluster.state.tokens.records import TOKENS
from cluster.state.users.commands import PutUser
from cluster.state.users.records import USERS, Method
from tests.support.state.fixtures import CLUSTER_ID, Driver, hotp, new_state, settings_with
from tests.support.state.phones import Network

CLIENTS = {role: f"watchword://{CLUSTER_ID}/client/{role}" for role in Role}
PORTAL, CONSOLE, HELPDESK, RELAY = (CLIENTS[role] for role in (Role.PORTAL, Role.CONSOLE, Role.HELPDESK, Role.RELAY))
DOMAIN = "example.org"
HOUR_MS = 3600 * 1000


def person(user_id):
    """The identity of a staff member in the console."""
    return f"watchword://{CLUSTER_ID}/person/{user_id}"


class Accounts(Driver):
    """Calls and texts work. `version` 6 behaves as release 0.2.0, and has none of the later settings."""

    def __init__(self, version=VERSION, *, clients=(), **settings):
        safe = {"self_code_alone": 0} if version > 6 else {}
        chosen = settings_with(version, passkey_domain=DOMAIN, app_address=f"https://app.{DOMAIN}", **safe | settings)
        roles = {name: [role] for role, name in CLIENTS.items()} | dict(clients)
        super().__init__(new_state(chosen, roles, command_version=version))
        self.drawn = 0
        self.network = Network(self)
        self.network.open("DE")
        self.leases = {"voice": Role.CALLER, "texts": Role.CALLER, "mail": Role.CONNECTOR, "directory": Role.CONNECTOR}
        self.take_leases()

    def take_leases(self):
        for name, role in self.leases.items():
            acquired = self.run(AcquireLease(name, HOUR_MS), client=CLIENTS[role])
            if acquired.code is Code.OK:
                self.network.epochs[name] = int(acquired.token_id)

    def draw(self, size):
        self.drawn += 1
        return self.drawn.to_bytes(size, "big")

    def user(self, user_id, role=None, **values):
        """Add a user with an HOTP token, and return the token's id."""
        self.ok(PutUser(user_id, values=tuple(values.items())))
        token_id = self.add_hotp(user_id, user_id.encode().ljust(20))
        if role:
            self.ok(SetUserRole(user_id, role))
        return token_id

    def from_directory(self, user_id, former="", **values):
        epoch = self.network.epochs["directory"]
        source_id = "id-" + (former or user_id)
        command = PutUser(user_id, 0, tuple(values.items()), "directory", epoch, source_id, former_user_id=former)
        return self.ok(command, client=CLIENTS[Role.CONNECTOR])

    def code(self, user_id, token_id=""):
        """The next code of a token, by default of the user's first."""
        token_id = token_id or self.state.read(USERS, user_id.encode()).token_ids[0]
        token = self.state.read(TOKENS, token_id.encode())
        return hotp(token.counter, token.secret)

    def set_pin(self, user_id):
        made = PinHash(self.draw(16), bytes(32), 8, 1, 1)
        self.ok(SetPin(user_id), generated=encode(PinGenerated(self.pin_version(user_id), made)))

    def pin_version(self, user_id):
        pin = self.state.read(PINS, user_id.encode())
        return pin.version if pin else b""

    def by_code(self, user_id, address="", code=""):
        """The key of a new session in the portal; empty if there is none."""
        command = OpenByCode(user_id, code or self.code(user_id), "", "portal", address)
        return bytes.fromhex(self.ok(command, client=PORTAL).token_id)

    def confirm_by_pin(self, session, user_id, right=True):
        check = encode(PinCheck(self.pin_version(user_id), right))
        return self.ok(ConfirmByPin(session), client=PORTAL, generated=check).reason

    def challenge_key(self):
        return expiring.minute_after(self.now_ms + 300_000) + self.draw(28)

    def credential(self):
        return bytes(16) + (16).to_bytes(2, "big") + self.draw(16) + b"public key"

    def add_passkey(self, session, credential=b""):
        return self.run(
            AddPasskey(session, credential or self.credential(), DOMAIN, self.challenge_key()), client=PORTAL
        )

    def signed(self, token_id):
        token = self.state.read(TOKENS, token_id.encode())
        return encode(PasskeyFacts(True, passkeys.digest_of(token.secret) if token else b""))

    def by_passkey(self, token_id, command=OpenByPasskey, client=PORTAL):
        return self.run(command("", token_id, self.challenge_key()), client=client, generated=self.signed(token_id))

    def in_console(self, token_id):
        """Whether this passkey opens the console."""
        return self.by_passkey(token_id, OpenConsoleByPasskey, CONSOLE).decision.name == "ACCEPT"

    def activation(self, user_id, client=HELPDESK):
        digest = self.draw(28)
        self.ok(IssueActivation(user_id), client=client, generated=digest)
        return digest

    def activate(self, digest):
        return self.ok(Activate(digest, self.credential(), DOMAIN), client=RELAY).token_id

    def begin(self, user_id, client=PORTAL, method=Method.PHONE_CALL, application="VPN", pin_right=None, address=""):
        command = BeginChallenge(user_id, self.draw(16), method, True, pin_right is not None, "", application, address)
        facts = self.network.facts(user_id, pin=self.pin_version(user_id), pin_right=bool(pin_right))
        return self.ok(command, client=client, generated=facts)

    def mails(self):
        """The emails in the outbox, after the connector has taken them."""
        command = TakeMail("mail", self.network.epochs["mail"], 50)
        self.ok(command, client=CLIENTS[self.leases["mail"]], generated=self.draw(32))
        return [self.state.read(MAILS, key) for key in self.state.keys(MAILS)]

    def is_open(self, session):
        """Whether a session of the portal or the console can be used."""
        for find in (sessions.session_of, staff_console.session_of):
            try:
                find(self.state, session, self.now_ms)
            except Refused:
                continue
            return True
        return False
