"""The first month of a fictional company with Watchword: its rollout, sign-ins and changes.

The story is seeded, but secrets are random, and the private key of the passkeys is discarded.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from hashlib import sha256
from random import Random
from typing import Final

import msgspec
import pyotp
import tomli_w
from cryptography.hazmat.primitives.asymmetric import ec
from fido2.cose import ES256
from fido2.webauthn import Aaguid, AttestedCredentialData

from cluster.services.rules.rule_file import rules_in
from cluster.state.apply import State
from cluster.state.clients.commands import AcquireLease
from cluster.state.core import expiring
from cluster.state.core.commands import Command
from cluster.state.core.names import STAFF_USER
from cluster.state.core.records import AccessContext, Role
from cluster.state.rules import revisions
from cluster.state.rules.commands import PutRulesPart, ReplaceRules
from cluster.state.sessions.commands import AddPasskey, CountPassword, OpenByCode, PasswordStep
from cluster.state.sign_in.commands import PasskeyFacts, Verify, VerifyPasskey
from cluster.state.site.declarations import ENTRA_NAME
from cluster.state.staff.commands import OpenConsoleByPasskey, SetUserRole
from cluster.state.tokens import passkeys
from cluster.state.tokens.commands import AddToken, add_token_random_bytes
from cluster.state.tokens.records import TokenType
from cluster.state.users.commands import DisableUser, PutUser, SetMembership, UnlockUser
from demo.directory.entries import LEASE, SAMPLE_ACCOUNTS, Account
from demo.samples.recorder import Recorder
from demo.tour.application import SAMPLES
from demo.users import LOCKED_YESTERDAY, PHONE_USERS, SAMPLE_PLUGIN, VPN_GROUP, mail_of
from factors.otp import Algorithm
from watchword.methods import API_VALUES, CODE

HOUR_MS: Final = 3_600_000
DAY_MS: Final = 24 * HOUR_MS
DAYS: Final = 30
GROUP: Final = "Sample users"
EXTERNAL: Final = "External staff"  # a local group, since the directory is read only after this month
ADMINISTRATOR = "priya.novak"
HELPDESK = "omar.silva"
APPLICATIONS: Final = {"entra": ENTRA_NAME, **{each.key: each.name for each in SAMPLES}, "dev": SAMPLE_PLUGIN}
OFFICE: Final = "203.0.113.10"
SIGN_INS_WEEKDAY = 90
SIGN_INS_WEEKEND = 30

Step = tuple[int, Callable[[], object]]  # the time, and what happens then


@dataclass(slots=True)
class Employee:
    account: Account
    home: str  # an IP address, if the employee works remotely
    app: pyotp.TOTP | None = None
    credential: bytes = b""

    @property
    def name(self) -> str:
        return self.account.name


def record_month(first: State, now_ms: int, domain: str, origin: str, random: Callable[[int], bytes]) -> Recorder:
    """Record the month before `now_ms`. `domain` and `origin` are those of passkeys."""
    past = Recorder(first, now_ms - (DAYS + 1) * DAY_MS, passkey_domain=domain, passkey_origins=origin)
    company = Company(past, random)
    for at_ms, step in sorted((*company.changes(now_ms), *company.sign_ins(now_ms)), key=lambda each: each[0]):
        if at_ms < now_ms:
            past.now_ms = max(past.now_ms, at_ms)
            step()
    return past


class Company:
    def __init__(self, past: Recorder, random: Callable[[int], bytes]) -> None:
        self._past = past
        self._random = random
        self._story = Random(1)  # noqa: S311 - it chooses no secrets
        public = ec.generate_private_key(ec.SECP256R1()).public_key()
        self._key = ES256.from_cryptography_key(public)  # type: ignore[no-untyped-call] # the library has no types
        employees = (
            Employee(each, f"198.51.100.{number}" * (number % 2)) for number, each in enumerate(SAMPLE_ACCOUNTS)
        )
        self._employees = {each.name: each for each in employees}
        self._cast = [self._employees[name] for name in (ADMINISTRATOR, HELPDESK, LOCKED_YESTERDAY)]
        self._others = [each for each in self._employees.values() if each not in self._cast]

    def changes(self, now_ms: int) -> Iterator[Step]:
        start_ms = self._past.now_ms
        story = self._story
        yield start_ms, self._set_up
        for employee in self._others:
            if story.random() < 0.88:
                enrolled_ms = start_ms + int(story.random() ** 3 * 24 * DAY_MS)
                yield enrolled_ms, partial(self._add_app, employee)
                if story.random() < 0.6:
                    yield enrolled_ms + story.randrange(3 * DAY_MS), partial(self._add_passkey, employee)
        yield now_ms - 9 * DAY_MS, partial(self._set_rule, report_only=True)
        yield now_ms - 2 * DAY_MS, self._set_rule
        for days, employee in enumerate(story.sample([each for each in self._others if not each.home], 3), 1):
            yield (
                now_ms - days * DAY_MS,
                partial(self._change, ADMINISTRATOR, SetMembership(employee.name, VPN_GROUP, True)),
            )
        yield now_ms - 3 * DAY_MS, partial(self._change, ADMINISTRATOR, DisableUser(self._others[-1].name))

    def sign_ins(self, now_ms: int) -> Iterator[Step]:
        story = self._story
        today = now_ms // DAY_MS
        for day in range(today - DAYS, today + 1):
            usual = SIGN_INS_WEEKDAY if (day + 3) % 7 < 5 else SIGN_INS_WEEKEND  # day 0 was a Thursday
            for employee in story.sample(self._others, int(usual * story.uniform(0.85, 1.15))):
                at_ms = day * DAY_MS + int(story.triangular(2, 23, 9) * HOUR_MS)
                (application,) = story.choices([*APPLICATIONS], (9, 5, 4, 2))
                if story.random() < 0.04:
                    yield at_ms - 20_000, partial(self._sign_in, employee, application, mistyped=True)
                yield at_ms, partial(self._sign_in, employee, application)
        unlucky = self._employees[LOCKED_YESTERDAY]
        yesterday_ms = now_ms - DAY_MS  # in every time zone
        for attempt in range(self._past.state.settings.lockout_failures):
            yield yesterday_ms + attempt * 15_000, partial(self._sign_in, unlucky, "demo", mistyped=True)
        yield yesterday_ms + 240_000, partial(self._change, HELPDESK, UnlockUser(unlucky.name))
        yield yesterday_ms + 300_000, partial(self._sign_in, unlucky, "demo")

    def _set_up(self) -> None:
        """Add the users as the directory connector would have, so that its first run changes none of them."""
        epoch = AcquireLease.ANSWER.value_of(self._past.run(AcquireLease(LEASE, 60_000)))
        for employee in self._employees.values():
            values = (
                ("display_name", employee.account.display_name),
                ("given_name", employee.account.display_name.split()[0]),
                ("family_name", employee.account.display_name.split()[-1]),
                ("group", PHONE_USERS),
                ("mail", mail_of(employee.name)),
                ("method", str(API_VALUES[CODE])),
            )
            self._past.run(
                PutUser(employee.name, values=values, lease=LEASE, epoch=epoch, source_id=employee.account.id)
            )
            is_external = employee.account.department == "Contractors"
            for group in (GROUP, *[VPN_GROUP] * bool(employee.home), *[EXTERNAL] * is_external):
                self._past.run(SetMembership(employee.name, group, True))
        for employee in self._cast:
            self._add_app(employee)
        for name, role in ((ADMINISTRATOR, Role.OPERATOR), (HELPDESK, Role.HELPDESK)):
            self._add_passkey(self._employees[name])
            self._past.run(SetUserRole(name, role))

    def _add_app(self, employee: Employee) -> None:
        employee.app = pyotp.TOTP(pyotp.random_base32())
        command = AddToken(employee.name, TokenType.TOTP, secret=employee.app.byte_secret())
        self._past.run(command, self._random(add_token_random_bytes(Algorithm.SHA1)))

    def _add_passkey(self, employee: Employee) -> None:
        past = self._past
        opened = past.run(OpenByCode(employee.name, self._code(employee), "", "portal", employee.home or OFFICE))
        if session := OpenByCode.ANSWER.value_of(opened):  # unless a sign-in has just used this code
            past.run(CountPassword(session, ""))
            past.run(CountPassword(session, "", PasswordStep.RIGHT, past.last_request_id))
            employee.credential = bytes(AttestedCredentialData.create(Aaguid(bytes(16)), self._random(16), self._key))
            domain = past.state.settings.passkey_domain
            past.run(AddPasskey(session, employee.credential, domain, self._challenge(), name="Sample laptop"))

    def _sign_in(self, employee: Employee, key: str, *, mistyped: bool = False) -> None:
        access = AccessContext(key, employee.home or OFFICE)
        if employee.credential and key != "dev" and not mistyped:
            self._use_passkey(VerifyPasskey, employee, APPLICATIONS[key], access)
        elif employee.app:
            code = f"{self._story.randrange(10**5):05}" if mistyped else self._code(employee)
            self._past.run(Verify(employee.name, code, "", APPLICATIONS[key], access.user_address), access=access)

    def _use_passkey(self, kind: type[VerifyPasskey], employee: Employee, where: str, access: AccessContext) -> None:
        token_id = passkeys.token_id_of(passkeys.credential_id_of(employee.credential))
        facts = msgspec.msgpack.encode(PasskeyFacts(True, passkeys.digest_of(employee.credential)))
        self._past.run(kind("", token_id, self._challenge(), where, access.user_address), facts, access=access)

    def _change(self, staff: str, *commands: Command) -> None:
        """Make changes in the console."""
        access = AccessContext("console", OFFICE)
        self._use_passkey(OpenConsoleByPasskey, self._employees[staff], "console", access)
        for command in commands:
            self._past.run(command, by=STAFF_USER + staff, access=access)

    def _set_rule(self, **options: bool) -> None:
        rule = {
            "name": "Sample: no contractors",
            "applications": ["demo"],
            "groups": [f"local:{EXTERNAL}"],
            "action": "deny",
        }
        file = f"[[rules]]\n{tomli_w.dumps({**rule, **options})}".encode()
        packed = revisions.pack_rules(rules_in(file))
        latest = revisions.latest(self._past.state).revision
        replacement = ReplaceRules(latest, (sha256(file).digest(),), (sha256(packed).digest(),))
        self._change(ADMINISTRATOR, PutRulesPart(file), PutRulesPart(packed), replacement)

    def _code(self, employee: Employee) -> str:
        assert employee.app, "the employee has enrolled"
        return employee.app.generate_otp(self._past.now_ms // 1000 // employee.app.interval)

    def _challenge(self) -> bytes:
        return expiring.key_of(expiring.minute_after(self._past.now_ms) + self._random(32))
