"""A node without Raft, for tests of the services: it applies each command to a real state at once."""

import asyncio
from collections import Counter
from collections.abc import Callable, Mapping
from random import Random

from structlog.typing import FilteringBoundLogger

from cluster.node.certificates.authority import IssuingAuthority
from cluster.services.administration import AdministrationService
from cluster.services.api_keys.api_keys import ApiKeysService
from cluster.services.app.app import AppService
from cluster.services.app.store_app import StoreAppService
from cluster.services.audit.event_source import EventPage, EventPlace, EventRecord, Wanted
from cluster.services.challenges.challenges import Beginner, ChallengesService
from cluster.services.challenges.jobs import ErrandsService
from cluster.services.challenges.phone_operations import PhonesService
from cluster.services.challenges.waiting_room import WaitingRoom
from cluster.services.clients.failed_servers import StatusWithReports
from cluster.services.clients.leases import lease_message
from cluster.services.core.gate import Gate
from cluster.services.core.node_interfaces import Unavailable, UnavailableCause
from cluster.services.core.state_gateway import StateGateway
from cluster.services.members.cluster import ClusterService
from cluster.services.members.membership import Hosting
from cluster.services.problems.calls import SiteWithProblems
from cluster.services.rules.rules import RulesService
from cluster.services.server import PhoneServicers
from cluster.services.sessions.self_service import SelfService
from cluster.services.sign_in.authentication import AuthenticationService
from cluster.services.sign_in.hashing import HashPool
from cluster.services.sign_in.sign_ins import SignIns
from cluster.services.staff.console import ConsoleService
from cluster.services.tokens.passkeys import Passkeys
from cluster.services.users.user_details import PeopleService
from cluster.state.apply import State
from cluster.state.challenges.commands import ReturnLease
from cluster.state.clients.reads import is_revoked, list_leases
from cluster.state.clients.records import IssuingKey
from cluster.state.core.codec import pack, pack_group
from cluster.state.core.commands import VERSION
from cluster.state.core.records import ClusterIdentity, Role
from cluster.state.core.results import Result
from cluster.state.genesis import genesis
from cluster.state.members.records import Member
from cluster.state.settings.records import Settings
from tests.support.services.certificates import CLUSTER_ID, client_uri
from tests.support.services.running_server import Services
from tests.support.state.fixtures import settings_with
from watchword.v1 import cluster_pb2

Submitted = tuple[bytes, Callable[[Result | Unavailable], None]]

MEMBER_ID = "d0" * 16
START_MS = 1_800_000_000_000

NO_ISSUING_KEY = IssuingKey(b"private", b"certificate", b"root")

# Each client is named after its role. "everything" has the roles of the client that `watchword up` adds.
ROLES: Mapping[str, frozenset[Role]] = {
    **{role.value: frozenset({role}) for role in Role},
    "everything": frozenset({Role.OPERATOR, Role.FRONTEND, Role.EXEMPTIONS}),
}
# For tests that list clients. The API has no name for the roles of agents and alerts, which no client can be given.
CLIENT_ROLES = {name: roles for name, roles in ROLES.items() if roles.isdisjoint({Role.AGENT, Role.ALERTS})}


def first_state(
    roles: Mapping[str, frozenset[Role]] = ROLES,
    settings: Settings | None = None,
    issuing_key: IssuingKey = NO_ISSUING_KEY,
    created_ms: int = START_MS,
    command_version: int = VERSION,
) -> State:
    return genesis(
        cluster=ClusterIdentity(CLUSTER_ID, 1, "ab" * 16, created_ms, command_version),
        members={MEMBER_ID: Member("node-1", "127.0.0.1:7002", "127.0.0.1:7001")},
        roles={client_uri(name): own for name, own in roles.items()},
        issuing_key=issuing_key,
        digest_key=bytes(range(32)),
        settings=settings or settings_with(command_version),
    )


class DirectNode:
    """`now_ms` is both the log's time and the node's clock. `before` is called before each proposal, and may raise."""

    def __init__(self, state: State | None = None) -> None:
        self.state = state or first_state()
        self.now_ms = START_MS
        self.timeouts: list[float] = []
        self.before: Callable[[], None] = lambda: None
        self.answer: Result | None = None
        self.led_by: str | None = MEMBER_ID
        self.clock_doubted = False
        self.hold = False  # if true, submitted commands wait in `held`
        self.held: list[Submitted] = []
        self._submitted: list[Submitted] = []
        self._drawn = Counter[str]()
        self.hashes = HashPool(2)
        self.events: list[EventRecord] = []
        self.room = WaitingRoom()
        self.is_cut_off = False
        self.stale_cause: UnavailableCause | None = None

    async def propose(self, command: bytes, timeout_s: float, client: str = "") -> Result:
        self.timeouts.append(timeout_s)
        self.before()
        if self.answer is not None:
            return self.answer
        results = self.state.apply(self.state.position.index + 1, 1, self.now_ms, [pack_group([command])])
        self.room.on_events_applied(results[0][0].events)
        return results[0][0]

    def submit(
        self, command: bytes, timeout_s: float, answer: Callable[[Result | Unavailable], None], client: str = ""
    ) -> None:
        """Commands of one turn of the event loop become one log entry, which is applied two turns later."""
        self.timeouts.append(timeout_s)
        self.before()
        if not self._submitted:
            asyncio.get_running_loop().call_soon(self._apply)
        self._submitted.append((command, answer))

    def _apply(self) -> None:
        submitted, self._submitted = self._submitted, []
        if self.hold:
            self.held += submitted
            return
        payload = pack_group([command for command, _ in submitted])
        results = self.state.apply(self.state.position.index + 1, 1, self.now_ms, [payload])[0]
        for (_, answer), result in zip(submitted, results, strict=True):
            self.room.on_events_applied(result.events)
            answer(result)

    def answer_held(self) -> None:
        """Apply the commands that wait in `held`."""
        self.hold = False
        self._submitted, self.held = self.held + self._submitted, []
        self._apply()

    def roles_of(self, identity: str) -> frozenset[Role]:
        return self.state.roles_of(identity)

    def is_revoked(self, identity: str) -> bool:
        return is_revoked(self.state, identity)

    def random_bytes(self, length: int) -> bytes:
        """Other bytes at each call, and the same sequence in each test."""
        self._drawn["calls"] += 1
        return bytes([self._drawn["calls"]]) * length

    def leader(self) -> str | None:
        return self.led_by

    def kek_id(self) -> str:
        return "0" * 16

    def member_id(self) -> str:
        return MEMBER_ID

    def accept_clock(self) -> bool:
        doubted, self.clock_doubted = self.clock_doubted, False
        return doubted

    def kek_text(self) -> str:
        return "the key-encryption key"

    def cluster_status(self) -> cluster_pb2.GetStatusResponse:
        return cluster_pb2.GetStatusResponse(
            command_version=self.state.identity.command_version,
            cluster_id=CLUSTER_ID,
            incarnation=cluster_pb2.Incarnation(counter=1, id="ab" * 16),
            quorum=True,
            failure_tolerance=1,
            leader="node-1",
            leader_member_id=MEMBER_ID,
            node=cluster_pb2.NodeStatus(
                id="node-1", member_id=MEMBER_ID, role=cluster_pb2.NODE_ROLE_LEADER, voter=True
            ),
            peers=[cluster_pb2.NodeStatus(id=name) for name in ("node-2", "node-3")],
            leases=map(lease_message, list_leases(self.state, self.now_ms)),
            wall_ms=self.now_ms,
        )

    async def page(self, wanted: Wanted, before: EventPlace | None, limit: int, _within_s: float) -> EventPage:
        """The latest of `events`, which a test sets, oldest first."""
        fitting = [each for each in reversed(self.events) if wanted.fits(each)]
        earlier = [each for each in fitting if before is None or EventPlace(each.index, each.number) < before]
        last = earlier[limit - 1] if len(earlier) > limit else None
        older = None if last is None else EventPlace(last.index, last.number)
        return EventPage(earlier[:limit], older, self.events[-1].index if self.events else 0)

    async def update_index(self) -> None:
        """There is no index."""

    def proposals_and_sign_ins(self) -> tuple[StateGateway, SignIns]:
        proposals = StateGateway(self)
        return proposals, SignIns(proposals, self.hashes, self.random_bytes)

    def _return_lease(self, name: str, epoch: int, until_ms: int) -> None:
        command = ReturnLease(name, epoch, until_ms)
        packed = pack(command, request_id=f"return-{epoch}", client=f"watchword://{CLUSTER_ID}/node/{MEMBER_ID}")
        self.submit(packed, 1.0, lambda _outcome: None)

    def phone_parts(self, gateway: StateGateway) -> tuple[Beginner, ChallengesService]:
        beginner = Beginner(gateway, self.hashes, self.random_bytes)
        return beginner, ChallengesService(gateway, beginner, self.room, lambda: self.now_ms, lambda: self.is_cut_off)

    def phones(self, gateway: StateGateway) -> PhoneServicers:
        beginner, challenges = self.phone_parts(gateway)
        app = AppService(gateway, self.passkeys(gateway), self.room, lambda: self.now_ms)
        return PhoneServicers(
            challenges,
            ErrandsService(gateway, beginner, self.room, self._return_lease, lambda: self.stale_cause),
            PhonesService(gateway, beginner, challenges),
            app,
            StoreAppService(gateway, app, self.hashes, lambda: self.now_ms),
        )

    def passkeys(self, gateway: StateGateway) -> Passkeys:
        return Passkeys(gateway, self.hashes, self.random_bytes, lambda: self.now_ms)

    def services(self, _gate: Gate, _log: FilteringBoundLogger) -> Services:
        proposals, sign_ins = self.proposals_and_sign_ins()
        status = StatusWithReports(self, lambda: self.now_ms)
        site = SiteWithProblems(proposals, IssuingAuthority(), status, lambda: self.now_ms)
        console = ConsoleService(
            proposals, sign_ins, self.passkeys(proposals), status, site.problems, self, lambda: self.now_ms
        )
        return Services(
            AuthenticationService(proposals, sign_ins, self.passkeys(proposals)),
            AdministrationService(
                proposals, IssuingAuthority(), sign_ins, random_bytes=self.random_bytes, wall_ms=lambda: self.now_ms
            ),
            ClusterService(
                status, proposals, Hosting(self, IssuingAuthority(), self.random_bytes), lambda: self.now_ms
            ),
            people=PeopleService(proposals, self.hashes, Random(0).randbytes),
            phones=self.phones(proposals),
            api_keys=ApiKeysService(proposals, lambda: self.now_ms),
            rules=RulesService(proposals, self.hashes, lambda: self.now_ms, console.samples),
            site=site,
            console=console,
            self_service=SelfService(
                proposals,
                sign_ins,
                self.passkeys(proposals),
                self.phone_parts(proposals),
                self.random_bytes,
            ),
        )
