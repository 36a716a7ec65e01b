"""A site at which an operator and a script revoke all kinds of access between its recoveries.

`list_refusals` asks the state whom it refuses, by the table in docs/backup-reference.md. `RestoredSite` requires
that a recovery keeps what proven later data refuses. Some recoveries undo the script, which must leave the operator's.

To add a row, write a step that makes the revocation, and name its refusal in `list_refusals`.
"""

import tomli_w
from msgspec import msgpack

from cluster.state.api_keys.commands import AddApiKey, RevokeApiKey
from cluster.state.api_keys.records import API_KEYS
from cluster.state.clients.commands import AddClient, RevokeClient
from cluster.state.clients.reads import operators
from cluster.state.core.records import Role
from cluster.state.core.sourced_groups import SourcedGroup
from cluster.state.invariants import find_violations
from cluster.state.rules import enforcement, known_groups
from cluster.state.rules import revisions as rule_revisions
from cluster.state.rules.commands import ReplaceRules
from cluster.state.rules.deciding import decide
from cluster.state.rules.known_groups import Membership
from cluster.state.rules.records import Action, Rule
from cluster.state.sign_in.commands import ImportPin, LetteredGenerated, SetPin
from cluster.state.sign_in.pins import version_of
from cluster.state.sign_in.records import PINS, PinHash
from cluster.state.sign_in.working_factors import has_enrolled
from cluster.state.site.commands import AddMachine, RemoveMachine, SetSecret
from cluster.state.site.machines import machine_of
from cluster.state.site.records import SECRETS
from cluster.state.staff.commands import SetUserRole
from cluster.state.staff.records import STAFF
from cluster.state.tokens.commands import (
    DeleteToken,
    DisableToken,
    EnableToken,
    PutClassifiedToken,
    ReportLost,
    UnassignToken,
)
from cluster.state.tokens.records import TOKENS, TokenStatus, TokenType
from cluster.state.users.blocks import is_blocked
from cluster.state.users.commands import (
    AddUser,
    BlockUser,
    DeleteUser,
    DisableUser,
    EnableUser,
    ForgetUser,
    Presence,
    PutUser,
    SetMembership,
)
from cluster.state.users.former_users import is_named
from cluster.state.users.records import NOBODY, USER_DETAILS, USERS
from tests.recovery.restored_site import RestoredSite

STAFF_MEMBERS = ("ida", "jon", "kim", "lea")
NEWCOMER = "max"  # has not enrolled
OPERATOR, SCRIPT = "client/op", "client/script"
PHONE = "+4930123456"
YEAR_S = 365 * 86_400
FIRST_PIN = PinHash(bytes(16), bytes(32), 19_456, 2, 1)


class RevokingSite(RestoredSite):
    """Each of STAFF_MEMBERS has a hardware token, a phone, a PIN, a group, a role, a certificate and an API key."""

    def __init__(self, *arguments):
        self.hardware = {}
        self.machines = {}  # the identities of their agents
        self.by_script = set()  # the refusals that the script may have caused, in any history
        self.undoes_script = False
        super().__init__(*arguments)

    def set_up(self):
        super().set_up()
        self.add_client("script", Role.OPERATOR)
        self.commit(AddUser(NEWCOMER))
        self.set_secret(b"first")
        for name in STAFF_MEMBERS:
            self.commit(PutUser(name, Presence.NEW, (("phone", PHONE),)))
            self.commit(ImportPin(name, FIRST_PIN))
            self.commit(SetMembership(name, "vpn", member=True))
            self.commit(SetUserRole(name, Role.HELPDESK))
            self.add_client(name, Role.HELPDESK)
            self.commit(AddApiKey(name, self.chance.randbytes(32), (Role.AUDITOR,), (), 1000 * YEAR_S))
            self.machines[name] = f"machine/{name}/{self.commit(AddMachine(name)).value}"
            self.hardware[name] = self.add_hardware(name)

    def add_client(self, name, role, client=OPERATOR):
        self.commit(AddClient(name, (role,), bytes(32), 1000 * YEAR_S, self.now_ms + 1000 * YEAR_S), client)

    def add_hardware(self, name, client=OPERATOR):
        secret = self.chance.randbytes(20)
        serial = self.chance.randbytes(6).hex()
        command = PutClassifiedToken(name, TokenType.HOTP, period_s=0, secret=secret, serial=serial, hardware=True)
        return self.commit(command, client, self.chance.randbytes(30)).value

    def set_secret(self, value, client=OPERATOR):
        present = self.state.read(SECRETS, b"gateway")
        self.commit(SetSecret("gateway", self.upload(value), present.version if present else 0), client)

    def set_pin(self, name, client=OPERATOR):
        pin = PinHash(self.chance.randbytes(16), bytes(32), 19_456, 2, 1)
        generated = LetteredGenerated(version=version_of(self.state.read(PINS, name.encode())), hash=pin)
        self.commit(SetPin(name), client, msgpack.encode(generated), may_be_refused=True)
        return pin

    def replace_rules(self, rules, client=OPERATOR):
        file = tomli_w.dumps({"rules": [{"name": rule.name, "users": rule.users} for rule in rules]})
        parts = (self.upload(file.encode()), self.upload(rule_revisions.pack_rules(rules)))
        self.commit(ReplaceRules(rule_revisions.latest(self.state).revision, *parts), client)

    def is_denied(self, name, application="vpn"):
        index = self.state.access_rules
        facts = enforcement.facts_of(self.state, index, name, self.now_ms)
        rule = decide(index, application, facts, b"", self.now_ms).rule
        return rule is not None and rule.action is Action.DENY

    def membership(self, name, group, source="local"):
        return known_groups.membership(self.state, SourcedGroup(source, group), name, self.now_ms)

    def mark(self):
        """Make the present the recovery point."""
        self.work()
        self.point = self.state.position.index
        self.first_life = self.life
        self.point_file = self.back_up(self.new_path("file"))

    def go_back(self, *words):
        """Restore the recovery point. Returns the report, or None if the command refuses."""
        self.work()
        self.leave()
        history = ("--from-incarnation", self.first_life.identity.name)
        report = self.restore(self.share, "--index", self.point, *history, *words)
        assert not list(find_violations(self.state))
        return report

    def has_user(self, name):
        return self.state.read_packed(USERS, name.encode()) is not None

    # The model

    def list_refusals(self):
        refusals = super().list_refusals()
        if len(self.hardware) < len(STAFF_MEMBERS):
            return refusals
        if has_enrolled(self.state, NEWCOMER.encode()):
            refusals.add(("password alone", NEWCOMER))
        if self.state.read(SECRETS, b"gateway").version > 1:
            refusals.add(("first secret", "gateway"))
        if self.state.access_rules.rules:
            refusals.add(("any rule", ""))
        for name in STAFF_MEMBERS:
            refusals.update((what, name) for what, is_refused in self._ask_about(name).items() if is_refused)
        return refusals

    def _ask_about(self, name):
        """What a user can't use. A deleted user can use nothing."""
        state = self.state
        key = name.encode()
        user = state.read(USERS, key)
        token = state.read(TOKENS, self.hardware[name].encode())
        pin = state.read(PINS, key)
        details = state.read(USER_DETAILS, key) or NOBODY
        is_out = user is None or not user.enabled or is_blocked(state, key, self.now_ms)
        return {
            "account": is_out,
            "existence": user is None,
            "name": not is_named(state, key),
            "token": token is None or token.user_id != name or token.status is not TokenStatus.ACTIVE,
            "phone": PHONE not in details.phones_at(self.now_ms),
            "first PIN": pin is None or pin.current != FIRST_PIN,
            "admitting group": self.membership(name, "vpn") is not Membership.YES,
            "denying group": user is None or self.membership(name, "barred") is not Membership.NO,
            "role": state.read_packed(STAFF, key) is None,
            "certificate": not state.roles_of(f"watchword://{self.identity.cluster_id}/client/{name}"),
            "API key": not state.read(API_KEYS, key).is_valid(self.now_ms),
            "machine": machine_of(state, self.machines[name]) is None,
        }

    def choose_answer(self):
        self.undoes_script = self.chance.random() < 0.4
        return ("--undo-revocations-by", "script") if self.undoes_script else ("--keep-revocations",)

    def list_undone_refusals(self):
        return self.by_script if self.undoes_script else set()

    def check_revocations(self, report, base, later, is_exact):
        super().check_revocations(report, base, later, is_exact)
        if self.undoes_script:
            assert "script" not in {row["caller"] for row in report["kept_revocations"]}

    def run_recovery(self, words):
        """The script may have made no revocation in what the recovery can read."""
        code, said = super().run_recovery(words)
        if code and self.undoes_script and "has made no revocation" in said.err:
            self.undoes_script = False
            others = [word for word in words if word not in {"--undo-revocations-by", "script"}]
            return super().run_recovery([*others, "--keep-revocations"])
        return code, said

    def recover_at_random(self):
        super().recover_at_random()
        assert "op" in operators(self.state), "revocations: the operator is locked out"

    # The steps

    def change_more(self):
        """The script changes only Ida and Jon, so that it is known which refusals undoing it may end."""
        for _ in range(self.chance.randint(0, 4)):
            name = self.chance.choice(STAFF_MEMBERS)
            is_script = name in STAFF_MEMBERS[:2] and self.chance.random() < 0.6
            self.chance.choice(self._list_steps(name, is_script))(SCRIPT if is_script else OPERATOR)
            if is_script:
                self.by_script.update((what, name) for what in self._ask_about(name))
            self.clock.seconds += 1

    def _list_steps(self, name, is_script):
        token_id = self.hardware[name]
        token = self.state.read(TOKENS, token_id.encode())
        commands = (
            DisableUser(name),
            EnableUser(name),
            BlockUser(name, YEAR_S, "fraud"),
            DeleteUser(name),
            ForgetUser(name),
            DisableToken(token_id),
            EnableToken(token_id),
            DeleteToken(token_id),
            UnassignToken(token.serial if token else "none"),
            ReportLost(name),
            PutUser(name, Presence.EXISTING, (("phone", "+4930654321"),)),
            SetMembership(name, "vpn", member=False),
            SetMembership(name, "barred", member=True),
            SetUserRole(name, None),
            RevokeClient(name),
            RevokeApiKey(name),
            RemoveMachine(name),
        )
        steps = [lambda client, each=each: self.commit(each, client, may_be_refused=True) for each in commands]
        steps.append(lambda client: self.set_pin(name, client))
        if not is_script:
            steps += (
                lambda _: self.set_secret(self.chance.randbytes(8)),
                lambda _: self.replace_rules([Rule("out", users=(name,), action=Action.DENY)]),
                lambda _: has_enrolled(self.state, NEWCOMER.encode()) or self.add_hardware(NEWCOMER),
            )
        return steps
