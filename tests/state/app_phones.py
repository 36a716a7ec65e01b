"""Phones with the authenticator app in short: the services' part of each command, and passkeys without mathematics."""

import msgspec

from cluster.state.app import app_devices
from cluster.state.app.commands import Activate, AnswerQuestion, ForgetPush, IssueActivation, OpenVisit, SetPush
from cluster.state.app.records import Answer, Answered
from cluster.state.challenges.commands import BeginChallenge, BeginFacts, CancelChallenge
from cluster.state.challenges.records import CHALLENGES, Challenge
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Result
from cluster.state.settings.records import Settings
from cluster.state.sign_in.commands import PasskeyFacts
from cluster.state.tokens import passkeys
from cluster.state.tokens.records import TOKENS
from cluster.state.users.records import Method
from tests.support.state.fixtures import CLUSTER_ID, FRONTEND, OPERATOR, Driver, new_state, settings_with

RELAY = f"watchword://{CLUSTER_ID}/client/relay"
CALLER = f"watchword://{CLUSTER_ID}/client/caller"
PORTAL = f"watchword://{CLUSTER_ID}/client/portal"
ROLES = {
    OPERATOR: [Role.OPERATOR],
    FRONTEND: [Role.FRONTEND],
    RELAY: [Role.RELAY],
    CALLER: [Role.CALLER],
    PORTAL: [Role.PORTAL],
}
DOMAIN = "example.org"
PUSH = "https://push.example.org/"
ONE, OTHER = b"1" * 16, b"2" * 16  # sessions
encode = msgspec.msgpack.encode


def settings(**values: int) -> Settings:
    return settings_with(
        passkey_domain=DOMAIN,
        passkey_origins=f"https://{DOMAIN}",
        app_address=f"https://app.{DOMAIN}",
        push_services="push.example.org",
        **values,
    )


class App(Driver):
    """`device` and `visit` belong together: the device's token id, and the digest of its secret.

    `signatures`: how many the passkeys say that they have made.
    """

    def __init__(self, **values: int) -> None:
        super().__init__(new_state(settings(**values), ROLES))
        self.visits: dict[str, bytes] = {}
        self.drawn = self.signatures = 0
        for name in ("anna", "ben"):
            self.add_user(name)

    def draw(self, size: int) -> bytes:
        self.drawn += 1
        return self.drawn.to_bytes(size, "big")

    def issue(self, user_id: str = "anna", client: str = OPERATOR) -> tuple[Result, bytes]:
        """The result, and the digest of the code."""
        digest = self.draw(28)
        return self.run(IssueActivation(user_id), client=client, generated=digest), digest

    def activate(self, code: bytes, credential_id: bytes = b"", request_id: str | None = None) -> Result:
        credential_id = credential_id or self.draw(16)
        credential = bytes(16) + len(credential_id).to_bytes(2, "big") + credential_id + b"public key"
        request_id = request_id or f"activate-{self.drawn}"
        result = self.run(Activate(code, credential, DOMAIN), client=RELAY, request_id=request_id)
        if result.token_id:
            visit = app_devices.visit_of(self.state, RELAY, request_id, result.token_id)
            self.visits[result.token_id] = app_devices.split_visit_secret(visit).digest
        return result

    def device(self, user_id: str = "anna") -> str:
        """A new device of the user."""
        issued, code = self.issue(user_id)
        assert issued.code is Code.OK, issued.field
        activated = self.activate(code)
        assert activated.token_id, activated
        return activated.token_id

    def open_visit(self, device: str, *, right: bool = True, challenge: bytes = b"") -> Result:
        self.drawn += 1
        challenge = challenge or (self.now_ms // 60_000 + 5).to_bytes(4, "big") + self.draw(28)
        request_id = f"visit-{self.drawn}"
        facts = self.facts(device, right=right)
        result = self.run(OpenVisit(device, challenge), client=RELAY, request_id=request_id, generated=facts)
        if result.token_id:
            visit = app_devices.visit_of(self.state, RELAY, request_id, device)
            self.visits[device] = app_devices.split_visit_secret(visit).digest
        return result

    def begin(
        self,
        user_id: str = "anna",
        session: bytes = ONE,
        method: Method = Method.APP,
        *,
        shows_number: bool = True,
        address: str = "192.0.2.7",
    ) -> Result:
        command = BeginChallenge(user_id, session, method, shows_number, False, "", "vpn", address)
        return self.run(command, client=FRONTEND, generated=encode(BeginFacts(2 * self.draw(16), ())))

    def cancel(self, question: str) -> Result:
        return self.run(CancelChallenge(bytes.fromhex(question)), client=FRONTEND)

    def challenge(self, question: str) -> Challenge:
        found = self.state.read(CHALLENGES, bytes.fromhex(question))
        assert found is not None
        return found

    def facts(self, device: str, *, right: bool = True) -> bytes:
        """What the service finds if the device's passkey has signed; `right`: what was asked."""
        token = self.state.read(TOKENS, device.encode())
        return encode(PasskeyFacts(right, passkeys.digest_of(token.secret) if token else b"", self.signatures))

    def answer(
        self,
        device: str,
        question: str,
        answer: Answer = Answer.APPROVE,
        *,
        number: str | None = None,
        signed_by: str = "",
        right: bool = True,
        request_id: str | None = None,
    ) -> Answered:
        """Without `number`, the right one is typed."""
        result = self.answer_result(device, question, answer, number, signed_by, right=right, request_id=request_id)
        assert result.code is Code.OK, result.field
        return Answered(int(result.token_id))

    def answer_result(
        self,
        device: str,
        question: str,
        answer: Answer = Answer.APPROVE,
        number: str | None = None,
        signed_by: str = "",
        *,
        right: bool = True,
        request_id: str | None = None,
    ) -> Result:
        key = bytes.fromhex(question)
        if number is None:
            challenge = self.state.read(CHALLENGES, key)
            number = challenge.answer if challenge and answer is Answer.APPROVE else ""
        command = AnswerQuestion(device, self.visits.get(device, bytes(16)), key, answer, number)
        facts = self.facts(signed_by or device, right=right)
        return self.run(command, client=RELAY, request_id=request_id, generated=facts)

    def set_push(self, device: str, address: str = PUSH) -> Result:
        keys = (b"\4" * 65, b"a" * 16) if address else (b"", b"")
        return self.run(SetPush(device, self.visits[device], address, *keys), client=RELAY)

    def forget_push(self, question: str, epoch: int, *gone: str) -> Result:
        return self.run(ForgetPush("push", epoch, bytes.fromhex(question), gone), client=CALLER)
