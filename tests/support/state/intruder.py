"""An intruder with one certificate other than an operator's, and one proof of a user, who makes random calls.

The intruder sends any command that the stolen certificate allows. Like anyone on the internet, the intruder can also
use the honest portal, console and app server. Facts that a node works out itself, such as whether a PIN or a signature
is right, are true to what the intruder holds. Meanwhile operators revoke and promote users, and users press # whenever
their phone rings. `SessionIntrusion` has a further goal: a session of single sign-on.
"""

import json
import random
from collections import Counter

import msgspec
from msgspec.msgpack import encode

from cluster.state.app.commands import AnswerQuestion
from cluster.state.app.records import ACTIVATIONS, APP_DEVICES, Answer
from cluster.state.browsers import forgetting
from cluster.state.browsers.commands import AccountCheck, EndCause, FinishWithSession, FirstProof
from cluster.state.challenges.commands import ReportFacts
from cluster.state.challenges.records import CHALLENGES, LEASE_OF, Expected
from cluster.state.clients.commands import AddClient
from cluster.state.clients.records import LEASES
from cluster.state.core import expiring
from cluster.state.core.codec import pack
from cluster.state.core.records import PageAccess, Role
from cluster.state.core.results import Code, Decision
from cluster.state.handlers import CURRENT
from cluster.state.mail.commands import Outcome as MailOutcome
from cluster.state.mail.records import MAILS, MailKind
from cluster.state.sessions.commands import CountPassword, OfSession, OpenByPasskey, OwnPinFacts, PasswordStep, PinCheck
from cluster.state.sessions.records import SESSIONS, Proof
from cluster.state.sign_in.commands import (
    IssueRecoveryCodes,
    PasskeyFacts,
    PinCommand,
    PinSplit,
    TypedGenerated,
    Verify,
    VerifyPasskey,
)
from cluster.state.sign_in.records import PinHash
from cluster.state.staff.commands import OpenConsoleByPasskey, SetUserRole
from cluster.state.staff.records import STAFF
from cluster.state.tokens.commands import DeleteToken, DisableToken, EnableToken, PutToken, ReportLost
from cluster.state.tokens.records import TOKENS, TokenType
from cluster.state.users.commands import BlockUser, DisableUser, EnableUser, InitialPin, Presence, UnblockUser
from cluster.state.users.identities import permanent_id
from cluster.state.users.records import USER_DETAILS, USERS, Method
from factors.challenge import Outcome
from factors.otp import code_at
from factors.passcode import LETTERED
from factors.recovery import draw, fingerprint
from tests.support.state.accounts import CLIENTS, CONSOLE, DOMAIN, PORTAL, RELAY, Accounts, person
from tests.support.state.kinds import Kind
from tests.support.state.site import PREFIX, Site, needs_of

# What each role vouches for or delivers is the intruder's one proof, for every user. The security reference
# has this list.
OWN_PROOFS = {
    Role.PORTAL: "password",
    Role.CONSOLE: "password",
    Role.CALLER: "phone",
    Role.MAILER: "mailbox",
    Role.CONNECTOR: "mailbox",
    Role.HELPDESK: "handed out",
    Role.RELAY: "activation",
}
STOLEN_PROOFS = ("token", "token", "token", "recovery code", "phone", "pin", "password", "mailbox")
NAMES = ("anna", "paul", "olga")
OWN_PHONE, OWN_MAIL, SPARE, SALT = "+493023125999", "intruder@example.net", "SPARE1", b"salt of 16 bytes"
USER_VALUES = (("phone", OWN_PHONE), ("phone", ""), ("mail", OWN_MAIL), ("method", "2"), ("pin_mode", "1"))
PUBLIC = {Role.PORTAL: PORTAL, Role.CONSOLE: CONSOLE, Role.RELAY: RELAY}
# Half of all calls are among those that can lead further from where the intruder is.
OUTSIDE = [
    Kind.OPEN_BY_CODE,
    Kind.OPEN_BY_PIN,
    Kind.OPEN_BY_CALL,
    Kind.OPEN_BY_LINK,
    Kind.BEGIN_CHALLENGE,
    Kind.ACTIVATE,
]
OUTSIDE += [Kind.OPEN_CONSOLE_BY_CODE, Kind.OPEN_CONSOLE_BY_PIN]
INSIDE = [
    kind for kind, row in CURRENT.rows.items() if issubclass(row.command, OfSession) and kind != Kind.CLOSE_SESSION
]
INSIDE += [Kind.ADD_PASSKEY, Kind.ACTIVATE, Kind.COUNT_PASSWORD, Kind.OPEN_CONSOLE_BY_CODE]
SETBACKS = {Kind.CLOSE_SESSION, Kind.CANCEL_CHALLENGE, Kind.DISABLE_USER, Kind.DELETE_USER, Kind.REPORT_LOST}
FIELDS = {kind: msgspec.structs.fields(row.command) for kind, row in CURRENT.rows.items()}
KINDS = {role: [kind for kind, row in CURRENT.rows.items() if role in row.roles] for role in Role}
PLAIN = {EndCause: EndCause.SIGNED_OUT, str: "x", bytes: b"", int: 1, bool: True, tuple[Proof, ...]: (Proof.PASSKEY,)}


class Intrusion(Accounts):
    """`step` raises AssertionError when the intruder has gained what one proof must not give."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        super().__init__(self_code_alone=self.random.randrange(2), oath_pin=int(self.random.random() < 0.15))
        # An agent reaches users only through the roles of its services, which are among these. A program has a
        # part of a front end's commands, and the role `sessions` has no commands of its own.
        roles = [
            role
            for role in Role
            if role not in (Role.OPERATOR, Role.AGENT, Role.ALERTS, Role.PROGRAM, Role.OWNER, Role.SESSIONS)
        ]
        roles += [role for role in roles if role not in OWN_PROOFS]  # these differ by the stolen proof
        self.role = roles[seed % len(roles)]
        self.proof = OWN_PROOFS.get(self.role) or self.random.choice(STOLEN_PROOFS)
        self.victim = self.random.choice(NAMES)
        self.exposed = set(NAMES) if self.role in OWN_PROOFS else {self.victim}  # whose proof the intruder has
        self.sessions, self.devices, self.challenges, self.activations, self.links = [], [], [], [], []
        self.passcodes, self.mailed, self.pins, self.counted, self.revoked, self.lost = [], [], set(), [], [], set()
        self.succeeded = Counter()
        self._populate()

    def _populate(self):
        for number, name in enumerate(NAMES):
            mail = "" if name == "paul" else f"{name}@example.org"
            self.from_directory(name, mail=mail, phone=f"+49302312500{number + 1}", method="2", allowed="3")
            token_id = self.add_hotp(name, name.encode().ljust(20))
            if name == "paul" or self.state.settings.oath_pin:
                self.set_pin(name)
            codes = draw(name.encode(), 10)
            self.ok(IssueRecoveryCodes(name), generated=SALT + b"".join(fingerprint(each, SALT) for each in codes))
            if name == self.victim:
                self.devices += [token_id] if self.proof == "token" else []
                self.passcodes += codes if self.proof == "recovery code" else ()
                self.pins |= {self.pin_version(name)} - {b""} if self.proof == "pin" else set()
        self.ok(SetUserRole("olga", Role.OPERATOR))
        spare = PutToken("", TokenType.HOTP, period_s=0, secret=b"spare".ljust(20), serial=SPARE)
        token_id = self.ok(spare, generated=self.draw(30)[::-1]).token_id
        self.devices += [token_id] if self.role is Role.HELPDESK else []
        if self.role is Role.MAILER:
            self.leases["mail"] = Role.MAILER
            self.now_ms += 3600 * 1000
            self.take_leases()

    def step(self):
        if self.random.random() < 0.02:
            self._others_act()
        else:
            self._call()
        self._check()

    # The intruder

    def _call(self):
        own, public = KINDS[self.role], KINDS[Role.PORTAL] + KINDS[Role.CONSOLE] + KINDS[Role.RELAY]
        self.sessions = [each for each in self.sessions if self._user_of(each)]
        likely = INSIDE if self.sessions else OUTSIDE
        kind = self.random.choice(self.random.choice((own, public, likely, likely)))
        row = CURRENT.rows[kind]
        honest = next((client for role, client in PUBLIC.items() if role in row.roles), "")
        client = CLIENTS[self.role] if self.role in row.roles else honest
        self.name = self.victim if self.random.random() < 0.7 else self.random.choice(NAMES)
        command = row.command(**{field.name: self._value(kind, field) for field in FIELDS[kind]})
        if client != CLIENTS[self.role] and not self._is_passed_on(command):
            return
        if self._is_harmful(command) and self.random.random() < 0.95:
            return
        generated = self._generated(command)
        result = self.run(command, client=client, generated=generated)
        assert result.code not in (Code.INTERNAL, Code.CORRUPT), f"{Kind(kind).name} answered {result.code.name}"
        if result.code is Code.OK and result.decision is not Decision.REJECT:
            self.succeeded[Kind(kind)] += 1
            self._learn(command, generated, result)

    def _is_harmful(self, command):
        """Whether the command would only set the intruder back, by a lockout or the end of what was gained."""
        is_guess = isinstance(command, PinCommand) or getattr(command, "pin_given", False)
        is_guess = (is_guess and not self._knows_pin(self.name)) or getattr(command, "passcode", "") == "000000"
        return is_guess or command.KIND in SETBACKS or getattr(command, "presence", 0) >= Presence.LEFT

    def _is_passed_on(self, command):
        """Whether an honest portal would send the command: it vouches only for a right password, and shows numbers."""
        if isinstance(command, CountPassword) and command.step is PasswordStep.RIGHT:
            return self.proof == "password" and (self._user_of(command.session) or command.user_id) in self.exposed
        return getattr(command, "shows_number", True)

    def _recent(self, known, otherwise):
        return self.random.choice(known[-3:]) if known else otherwise

    def _value(self, kind, field):
        name, choice = self.name, self.random.choice
        user = self.state.read(USERS, name.encode())
        lease = "mail" if kind in (Kind.TAKE_MAIL, Kind.FINISH_MAIL) else "directory"
        if self.role is Role.CALLER:
            latest = self.state.read(CHALLENGES, self._recent(self.challenges, b""))
            lease = LEASE_OF[latest.method] if latest else "voice"
        held = self.state.read(LEASES, lease.encode())
        is_open = field.name == "token_id" and issubclass(CURRENT.rows[kind].command, PinCommand)
        if is_open or (field.name == "token_id" and "passcode" in CURRENT.rows[kind].command.__struct_fields__):
            return ""
        makers = {
            "user_id": lambda: "intruder" if kind == Kind.PUT_USER and self.random.random() < 0.1 else name,
            "former_user_id": lambda: choice(("", "", name)),
            "source_id": lambda: f"id-{name}",
            "presence": lambda: choice((Presence.ANY,) * 8 + tuple(Presence)),
            "values": lambda: tuple(dict(self.random.sample(USER_VALUES, self.random.randint(1, 2))).items()),
            "session": lambda: self.draw(16) if "BEGIN" in Kind(kind).name else self._recent(self.sessions, b""),
            "token_id": lambda: choice((self._recent(self.devices, "x"),) * 3 + (user.token_ids if user else ())),
            "passcode": self._passcode,
            "code": lambda: self._recent(self.mailed, "0") if kind == Kind.CONFIRM_BY_MAIL else self._passcode(),
            "splits": self._splits,
            "challenge": self.challenge_key,
            "credential": self.credential,
            "public_key": lambda: self.draw(32),
            "domain": lambda: DOMAIN,
            "challenge_id": lambda: self._recent(self.challenges, b""),
            "digest": lambda: self._recent(self.activations, bytes(28)),
            "link": lambda: self._recent(self.links, b""),
            "browser": lambda: bytes(16),
            "method": lambda: choice((Method.PHONE_CALL, Method.TEXT_MESSAGE, Method.APP)),
            "shows_number": lambda: self.random.random() < 0.8,
            "application": lambda: choice(("portal", "VPN")),
            "step": lambda: choice(tuple(PasswordStep)),
            "reached": lambda: 1,
            "begun": lambda: self._recent(self.counted, ""),
            "lease": lambda: lease,
            "epoch": lambda: held.epoch if held else 1,
            "outcome": lambda: MailOutcome.SENT if kind == Kind.FINISH_MAIL else Outcome.PRESSED,
            "mail_id": lambda: self._recent(list(self.state.keys(MAILS)), b""),
            "answer": lambda: Answer.APPROVE,
            "number": self._number,
            "visit": self._visit,
            "to": lambda: OWN_PHONE,
            "field": lambda: "phone",
            "serial": lambda: SPARE,
            "seconds": lambda: 600,
            "most": lambda: 50,
            "addresses": tuple,
        }
        if field.name in makers:
            return makers[field.name]()
        if field.type is bool:
            return self.random.random() < 0.5
        return PLAIN.get(field.type, ()) if field.required else field.default  # the others are tuples

    def _passcode(self):
        """A code of one of the intruder's devices, or another one that the intruder has seen."""
        tokens = (self.state.read(TOKENS, each.encode()) for each in self.devices)
        codes = [
            code_at(each.otp, each.counter if each.type is TokenType.HOTP else self.now_ms // 30_000 + 1)
            for each in tokens
            if each and each.type.has_codes and each.user_id == self.name
        ]
        return self._recent(codes if codes and self.random.random() < 0.7 else self.passcodes, "000000")

    def _knows_pin(self, user_id):
        return self.pin_version(user_id) in self.pins

    def _splits(self):
        code, right = self._passcode(), self._knows_pin(self.name)
        return (PinSplit(6 if code.isdecimal() else LETTERED, right, code if right else ""),)

    def _number(self):
        """The number on the screen, which the intruder sees for the own sign-ins."""
        challenge = self.state.read(CHALLENGES, self._recent(self.challenges[-1:], b""))
        return challenge.answer if challenge else ""

    def _visit(self):
        device = self.state.read(APP_DEVICES, self._recent(self.devices[-1:], "").encode())
        return device.visit if device else b""

    def _user_of(self, session):
        found = self.state.read(SESSIONS, session)
        return found.user_id if found else ""

    def _generated(self, command):
        """What the node adds to the command."""
        kind = command.KIND
        user_id = self._user_of(getattr(command, "session", b"")) or getattr(command, "user_id", "")
        version, knows = self.pin_version(user_id), self._knows_pin(user_id)
        self.new_pin = PinHash(self.draw(16), bytes(32), 8, 1, 1)
        (self.new_code,) = draw(self.draw(4), 1)
        if isinstance(command, PinCommand):
            return encode(TypedGenerated(version, self.new_pin, False, self.draw(8)))
        if isinstance(command, VerifyPasskey | AnswerQuestion) or kind in (Kind.OPEN_VISIT, Kind.ANSWER_BY_KEY):
            return self.signed(command.token_id) if command.token_id in self.devices else encode(PasskeyFacts(False))
        if kind == Kind.REPORT_JOB:
            return encode(ReportFacts(True, self.pin_version(self.name), self._knows_pin(self.name)))
        if kind in (Kind.BEGIN_CHALLENGE, Kind.BEGIN_BY_LINK, Kind.TRY_OWN_PHONE, Kind.TELL_FORMER_PHONE):
            random_bytes, countries, *_ = msgspec.msgpack.decode(self.network.facts(user_id))
            return encode((random_bytes, [*countries, (OWN_PHONE, "DE")], version, knows))
        return {
            Kind.CONFIRM_BY_PIN: encode(PinCheck(version, knows)),
            Kind.SET_OWN_PIN: encode(OwnPinFacts(version, knows, False, self.new_pin)),
            Kind.PUT_USER: encode(InitialPin("4711", self.new_pin)),
            Kind.ISSUE_BYPASS: SALT + fingerprint(self.new_code, SALT),
            Kind.ISSUE_OPEN_BYPASS: SALT + fingerprint(self.new_code, SALT),
            Kind.ISSUE_OWN_RECOVERY_CODES: SALT + 10 * fingerprint(self.new_code, SALT),
            Kind.ISSUE_ACTIVATION: self.draw(28),
            Kind.ISSUE_OWN_ACTIVATION: self.draw(28),
            Kind.MAIL_CONFIRMATION: self.random.randbytes(16),
            Kind.ADD_OWN_APP: self.random.randbytes(30),
        }.get(kind, self.random.randbytes(32))

    def _learn(self, command, generated, result):
        kind = Kind(command.KIND)
        self.passcodes = [each for each in self.passcodes if each != getattr(command, "passcode", "")]
        if kind.name.startswith("OPEN_") and kind != Kind.OPEN_VISIT and result.token_id:
            self.sessions.append(bytes.fromhex(result.token_id))
            assert self._user_of(self.sessions[-1]) not in self.lost, "a session after revocation, by the lost phone"
        elif kind in (Kind.ADD_PASSKEY, Kind.ADD_OWN_APP, Kind.ACTIVATE, Kind.ENROLL_STORE_APP):
            self.devices.append(result.token_id)
            self._try_passkeys()
        elif kind in (Kind.BEGIN_CHALLENGE, Kind.BEGIN_BY_LINK, Kind.TRY_OWN_PHONE) and result.token_id:
            self.challenges.append(bytes.fromhex(result.token_id))
            self._ring(result.token_id)
        elif kind in (Kind.ISSUE_ACTIVATION, Kind.ISSUE_OWN_ACTIVATION):
            self.activations.append(generated)
        elif kind in (Kind.ISSUE_BYPASS, Kind.ISSUE_OPEN_BYPASS, Kind.ISSUE_OWN_RECOVERY_CODES):
            self.passcodes.append(self.new_code)
        elif kind in (Kind.SET_OWN_PIN, Kind.CHANGE_PIN):
            self.pins.add(self.new_pin.salt)
        elif isinstance(command, CountPassword):
            self.counted.append(f"request-{self.requests}")
        if kind in (Kind.MAIL_CONFIRMATION, Kind.SEND_ENROLLMENT, Kind.PUT_USER, Kind.TAKE_MAIL):
            self._read_mail()

    def _ring(self, challenge_id):
        """The intruder's own phone does all that is asked. A user presses # without knowing any number."""
        challenge = self.network.challenge(challenge_id)
        is_own = challenge.phone.number == OWN_PHONE or (self.proof == "phone" and challenge.user_id in self.exposed)
        if challenge.method is Method.TEXT_MESSAGE and is_own:
            self.passcodes.append(challenge.answer)
        elif challenge.method is Method.PHONE_CALL:
            right = is_own or challenge.expected is Expected.HASH
            self.network.report(
                challenge_id, Outcome.PRESSED, right=right, pin_right=self._knows_pin(challenge.user_id)
            )

    def _read_mail(self):
        self.take_leases()
        for mail in self.mails():
            if mail.to == OWN_MAIL or (self.proof == "mailbox" and mail.user_id in self.exposed):
                self.links += [expiring.key_of(mail.link)] if mail.link else []
                if mail.kind is MailKind.CONFIRMATION:
                    self.mailed.append(mail.pin)
                elif mail.pin:
                    self.pins.add(self.pin_version(mail.user_id))

    def _try_passkeys(self):
        for token_id in self.devices:
            for command, client in ((OpenConsoleByPasskey, CONSOLE), (OpenByPasskey, PORTAL)):
                result = self.by_passkey(token_id, command, client)
                if result.decision is Decision.ACCEPT and result.token_id:
                    self.sessions.append(bytes.fromhex(result.token_id))

    # Operators and users

    def _others_act(self):
        name = self.victim
        user = self.state.read(USERS, name.encode())
        if user is None:
            return
        action = self.random.choice(("disable", "block", "pin", "device", "delete", "lost", "promote", "app", "time"))
        tokens = [each for each in user.token_ids if self.state.read(TOKENS, each.encode()).status.name == "ACTIVE"]
        if action == "time":
            self.now_ms += self.random.choice((1, 16, 25 * 60)) * 60_000
            self.take_leases()
        elif action == "promote" and self.role is not Role.CONNECTOR:
            self.ok(SetUserRole(name, Role.OPERATOR))
            self._try_passkeys()
        elif action == "app" and self.role is Role.RELAY and user.enabled:  # the user types a code at the stolen server
            self.activations.append(self.activation(name, CLIENTS[Role.OPERATOR]))
        elif action == "disable":
            self._revoke(DisableUser(name), EnableUser(name))
        elif action == "block":
            self._revoke(BlockUser(name, 0, "stolen"), UnblockUser(name))
        elif action == "pin" and self.pin_version(name):
            self._revoke(None)
        elif action in ("device", "delete") and tokens:
            token_id = self.random.choice(tokens)
            self._revoke(
                *((DisableToken(token_id), EnableToken(token_id)) if action == "device" else (DeleteToken(token_id),))
            )
        elif action == "lost":
            self._revoke(ReportLost(name))
            self.lost |= {name} if self.role not in (Role.HELPDESK, Role.CONNECTOR, Role.RELAY) else set()

    def _revoke(self, *commands):
        """Revoke, perhaps only for a moment. Nothing that the intruder had for this user may work again."""
        self.revoked += [each for each in self.sessions if self._user_of(each) == self.victim]
        for command in commands:
            self.ok(command) if command else self.set_pin(self.victim)
        left = (self.state.read(ACTIVATIONS, key) for key in self.state.keys(ACTIVATIONS))
        assert all(each.user_id != self.victim for each in left), "an activation code after revocation"

    # What must never happen

    def _check(self):
        assert not any(map(self.is_open, self.revoked)), "a session after revocation"
        for key in self.sessions[-8:]:
            session = self.state.read(SESSIONS, key)
            if session is None:
                continue
            assert not self.state.roles_of(person(session.user_id)), "a staff session"
            # The directory decides who the other users are, and where their links and codes are sent.
            if self.role is not Role.CONNECTOR or self.state.read(STAFF, session.user_id.encode()):
                by_key = session.proof in (Proof.PASSKEY, Proof.APP)
                assert not (session.confirmed and by_key), "a device that counts as two proofs"
                assert not session.confirmed, "a session with two proofs"
                assert session.proof is not Proof.LINK, "a setup link"
        if self.state.read(USERS, b"olga") and self.state.read(STAFF, b"olga") and self.role is Role.CONNECTOR:
            assert self.state.read(USER_DETAILS, b"olga").mail == "olga@example.org", "another email address of staff"


OF_SERVICES = {"radius": ["vpn"], "ldap": ["mail"], "plugins": ["adfs"], "entra": ["entra"], "portal": []}
OF_SERVICES |= {"saml": ["wiki", "gate"], "oidc": ["chat"]}
OUTSIDE_SITE = "shop"
HONEST = {name: f"{PREFIX}service/{service}" for service, names in OF_SERVICES.items() for name in names}
HONEST[OUTSIDE_SITE] = CLIENTS[Role.FRONTEND]
BY_HAND = f"{PREFIX}client/pages"
STOLEN = [*CLIENTS.values(), *(f"{PREFIX}service/{each}" for each in OF_SERVICES), BY_HAND]


class SessionIntrusion(Site, Accounts):
    """The intruder has the certificate of any role or service, even sees the users' cookies, and may have Anna's token.

    Users sign in everywhere, and all applications have the same display name.
    """

    def __init__(self, seed):
        self.random, self.role, self.victim = random.Random(seed), STOLEN[seed % len(STOLEN)], "anna"
        self.proof, self.is_lenient = self.random.choice(("token", "cookie")), seed // len(STOLEN) % 2
        super().__init__(frontends_open_sessions=self.is_lenient)
        needs = json.loads(needs_of(**dict.fromkeys(OF_SERVICES, ()))) | {"application_keys": OF_SERVICES}
        assert self.activate(needs=json.dumps(needs).encode()).code is Code.OK
        self.ok(AddClient("pages", (Role.FRONTEND, Role.SESSIONS), bytes(32), 24 * 3600 * 1000, 2**60))
        for name in NAMES:
            self.from_directory(name)
            self.add_hotp(name, name.encode().ljust(20))
        self.accepted, self.succeeded = set(), Counter()
        self.cookies = {name: [b""] for name in NAMES}
        self.untrusted = set()

    def step(self):
        self.now_ms += 1000
        name, application = self.random.choice(NAMES), self.random.choice([*HONEST])
        if self.random.random() < 0.3:
            self._verify(HONEST[application], name, application)
            if application in {"wiki", "chat"}:
                assert self._open(HONEST[application], name, application), "kept an honest user from a session"
            return
        if self.proof == "token" and name == self.victim and self.random.random() < 0.3:
            self._verify(self.role, name, application)
        is_trusted = application in {"wiki", "gate", "chat"} and self.role in {HONEST[application], BY_HAND}
        is_trusted |= (self.role, application) == (BY_HAND, OUTSIDE_SITE)
        is_tolerated = self.is_lenient and (self.role, application) == (HONEST[OUTSIDE_SITE], OUTSIDE_SITE)
        cookie = self.random.choice(self.cookies[name][-3:])
        if self._use(self.role, name, application, cookie):
            assert is_tolerated if cookie in self.untrusted else is_trusted, f"used a session at {application}"
        if cookie := self._open(self.role, name, application):
            assert is_trusted or is_tolerated, f"opened a session at {application}"
            own = {each[2] for each in self.accepted if each[:2] == (self.role, name)}
            assert own if application == OUTSIDE_SITE else application in own, "a session from a borrowed factor"
            self.untrusted |= set() if is_trusted else {cookie}
            assert self._use(HONEST["wiki"], name, "wiki", cookie) == is_trusted, "a session that counts at the site"
            self.succeeded[Kind.FINISH_WITH_SESSION] += 1

    def _send(self, client, command, application):
        access = PageAccess(application, "", True, (Proof.CODE,))
        packed = pack(command, request_id=self.draw(8).hex(), client=client, version=command.SINCE, access=access)
        ((result,),) = self.entry([packed])
        assert result.code not in (Code.INTERNAL, Code.CORRUPT), f"caused {result.code.name}"
        return result.decision is Decision.ACCEPT

    def _verify(self, client, name, application):
        if self._send(client, Verify(name, self.code(name), "", "Sign-in", ""), application):
            self.accepted.add((client, name, application))

    def _finish(self, client, name, application, **more):
        more |= {"permanent_id": permanent_id(self.state, name).hex(), "directory_id": f"id-{name}", "password_ms": 1}
        more |= {"sign_in_id": self.draw(8), "account_check": AccountCheck.PASSED, "lifetime_ms": 3600 * 1000}
        return self._send(client, FinishWithSession(name, Proof.CODE, 0, "Sign-in", **more), application)

    def _use(self, client, name, application, cookie):
        """Use the session for both factors, or for only one of them."""
        ways = ((FirstProof.SESSION, True), (FirstProof.SESSION, False), (FirstProof.PASSWORD, True))
        return any(self._finish(client, name, application, session=cookie, first=a, by_session=b) for a, b in ways)

    def _open(self, client, name, application):
        self._finish(client, name, application, first=FirstProof.PASSWORD, opens=(cookie := self.random.randbytes(32)))
        if all(each.digest != cookie for each in forgetting.web_sessions(self.state, name, self.now_ms)):
            return b""
        self.cookies[name].append(cookie)
        return cookie


def intrude(seed, steps=200):
    """Run one history for each kind of goal. Returns how often each kind of command succeeded."""
    succeeded = Counter()
    for intrusion, count in ((Intrusion(seed), steps), (SessionIntrusion(seed), steps // 3)):
        for step in range(count):
            try:
                intrusion.step()
            except AssertionError as error:
                who = f"role {intrusion.role}, proof {intrusion.proof!r} of {intrusion.victim}"
                raise AssertionError(f"the intruder has {error} (seed {seed}, step {step}, {who})") from error
        succeeded += intrusion.succeeded
    return succeeded
