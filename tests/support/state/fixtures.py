"""The state of a small cluster, and short ways to change it. The test sets the log's time."""

from collections.abc import Sequence

from msgspec.structs import replace

from cluster.state.apply import State
from cluster.state.clients.records import IssuingKey
from cluster.state.core.codec import pack, pack_group
from cluster.state.core.commands import VERSION, Command
from cluster.state.core.event_kinds import EVENT_KINDS
from cluster.state.core.records import ClusterIdentity, Role
from cluster.state.core.results import Code, Reason, Result
from cluster.state.genesis import FIRST_SETTINGS, genesis
from cluster.state.handlers import CURRENT
from cluster.state.members.records import Member
from cluster.state.settings.records import Settings
from cluster.state.sign_in.commands import Verify
from cluster.state.tokens.commands import AddToken
from cluster.state.tokens.records import TokenType
from cluster.state.users.commands import AddUser
from factors.otp import Algorithm, Otp, code_at

CLUSTER_ID = "c0" * 16
OPERATOR = f"watchword://{CLUSTER_ID}/client/operator"
FRONTEND = f"watchword://{CLUSTER_ID}/client/frontend"
STRANGER = f"watchword://{CLUSTER_ID}/client/stranger"
START_MS = 1_700_000_000_000
SECRET = b"12345678901234567890"
OTP = Otp(SECRET, Algorithm.SHA1, 6)


def settings_with(command_version: int = VERSION, /, **values: int | str) -> Settings:
    """The settings of a new cluster, except for `values`. An earlier version begins with the stored defaults."""
    return replace(FIRST_SETTINGS if command_version >= VERSION else Settings(), **values)


def new_state(
    settings: Settings | None = None, roles: dict[str, list[Role]] | None = None, *, command_version: int = VERSION
) -> State:
    return genesis(
        cluster=ClusterIdentity(CLUSTER_ID, 1, "1c" * 16, START_MS, command_version),
        members={"0a" * 16: Member("node-1", "127.0.0.1:7001", "127.0.0.1:7000")},
        roles=roles or {OPERATOR: [Role.OPERATOR], FRONTEND: [Role.FRONTEND]},
        issuing_key=IssuingKey(b"private", b"certificate", b"root"),
        digest_key=bytes(range(32)),
        settings=settings or settings_with(command_version),
    )


class Driver:
    """Applies commands to one state. A command without a request id gets a new one."""

    def __init__(self, state: State | None = None) -> None:
        self.state = state or new_state()
        self.now_ms = START_MS
        self.requests = 0

    def entry(self, *groups: Sequence[bytes]) -> list[list[Result]]:
        return self.raw(*(pack_group(group) for group in groups))

    def raw(self, *payloads: bytes) -> list[list[Result]]:
        results = self.state.apply(self.state.position.index + 1, 1, self.now_ms, payloads)
        unlisted = [
            event.kind for group in results for each in group for event in each.events if event.kind not in EVENT_KINDS
        ]
        assert not unlisted or self.state.vocabulary is not CURRENT, f"add {unlisted} to EVENT_KINDS"
        return results

    def packed(
        self, command: Command, *, client: str = OPERATOR, request_id: str | None = None, generated: bytes = b""
    ) -> bytes:
        if request_id is None:
            self.requests += 1
            request_id = f"request-{self.requests}"
        return pack(command, request_id=request_id, client=client, generated=generated)

    def run(
        self, command: Command, *, client: str = OPERATOR, request_id: str | None = None, generated: bytes = b""
    ) -> Result:
        packed = self.packed(command, client=client, request_id=request_id, generated=generated)
        return self.entry([packed])[0][0]

    def ok(self, command: Command, **more) -> Result:
        result = self.run(command, **more)
        assert result.code is Code.OK, (result.code, result.field)
        return result

    def verify(
        self, user_id: str, passcode: str, *, token_id: str = "", request_id: str | None = None, client: str = FRONTEND
    ) -> Result:
        command = Verify(user_id, passcode, token_id, "vpn", "192.0.2.7")
        return self.run(command, client=client, request_id=request_id)

    def fail(self, user_id: str, times: int, *, token_id: str = "") -> list[Reason]:
        """Verify so many wrong passcodes. All differ, since a repeated one is one failure."""
        return [self.verify(user_id, f"w{self.requests:07}", token_id=token_id).reason for _ in range(times)]

    def add_user(self, user_id: str) -> None:
        assert self.run(AddUser(user_id)).code is Code.OK

    def add_hotp(self, user_id: str, secret: bytes = SECRET, counter: int = 0, *, pending: bool = False) -> str:
        command = AddToken(user_id, TokenType.HOTP, period_s=0, counter=counter, secret=secret, pending=pending)
        return self.add(command)

    def add_totp(self, user_id: str, secret: bytes = SECRET, *, pending: bool = False) -> str:
        return self.add(AddToken(user_id, TokenType.TOTP, secret=secret, pending=pending))

    def add(self, command: AddToken) -> str:
        self.requests += 1
        result = self.run(command, generated=self.requests.to_bytes(10, "big") + bytes(20))
        assert result.code is Code.OK, result.code
        return result.token_id

    def totp(self, offset_steps: int = 0, secret: bytes = SECRET) -> str:
        return code_at(Otp(secret, Algorithm.SHA1, 6), self.now_ms // 30_000 + offset_steps)

    def pass_time(self, seconds: int) -> None:
        self.now_ms += seconds * 1000


def hotp(counter: int, secret: bytes = SECRET) -> str:
    return code_at(Otp(secret, Algorithm.SHA1, 6), counter)


def reloaded(state: State) -> State:
    """The same state by way of its records."""
    return State.load(state.position, list(state.records()))
