"""A cluster in two locations loses the link between them, and the smaller location fails over.

The larger location goes on meanwhile, and may gain a member. When the link is back, exactly one side may accept
sign-ins. Notices, fences and the number of a failover are decided by the product's own code. Its records of fences are
real files, so the simulated disk's power cuts don't reach them.
"""

import tempfile
from collections import defaultdict, deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from cluster.node.consensus.proposer import QueueFull, Unavailable
from cluster.node.histories import fence_files, fence_rules
from cluster.node.histories.fencing import AGAIN_S
from cluster.node.restore.restored_node import begin_incarnation
from cluster.node.restore.source import recover_from_node
from cluster.raft import fence_notice
from cluster.raft.fence_notice import Notice
from cluster.state.core.codec import pack
from cluster.state.core.commands import Command
from cluster.state.core.results import Code, Result
from cluster.state.members import reads as member_reads
from cluster.state.members.records import Member
from cluster.state.restored_state import Options
from cluster.state.settings.records import Settings
from cluster.state.sign_in.commands import Verify
from cluster.state.tokens.commands import AddToken
from cluster.state.tokens.records import TOKENS, TokenType
from cluster.state.users.commands import AddUser
from datastore.recipients import OpeningKeys
from factors.otp import Algorithm, Otp, code_at
from tests.simulation.clients import CallBook
from tests.simulation.cluster import Cluster
from tests.simulation.faults import draw
from tests.simulation.history import Outcome
from tests.simulation.machine import Machine
from tests.simulation.operators import Operator
from tests.simulation.process import Process
from tests.simulation.storage import DIRECTORY
from tests.simulation.world import Violation, World

FENCED_S = 10.0  # the promise: so long after the link is back, only one side accepts
SERVES_S = 60.0
WATCHED_S = 3.0
SIGN_IN_S = 0.4
NOTICE_LOST = 0.15
USER, OTP = "anna", Otp(b"12345678901234567890", Algorithm.SHA1, 6)
LARGER, SMALLER = "larger", "smaller"


@dataclass(eq=False)
class Side:
    """The machines of one incarnation. `accepted_s`: when one of them last accepted a sign-in."""

    name: str
    cluster: Cluster
    accepted_s: float = -1.0
    ended: set[str] = field(default_factory=set)  # machines whose node has become the first of another side

    @property
    def machines(self) -> list[Machine]:
        return [each for each in self.cluster.active if each.name not in self.ended]


class FailoverHistory:
    """The seed determines the cluster, the faults of its network, and which of the optional events take place."""

    def __init__(self, seed: int, records: Path) -> None:
        self.world = world = World(seed)
        self._random = random = world.random("failover")
        self.odds = draw(world.random("odds"), random.choice((3, 5)), random.choice((0.0, 0.2)))
        self._records = records
        cluster = Cluster(world, self.odds, Settings(lockout_failures=100), strict=True)
        self._network, self._founding = cluster.network, cluster.founding
        self._sides = [Side("the old side", cluster)]
        self._smaller = {each.name for each in cluster.machines[self.odds.nodes // 2 + 1 :]}
        self._addresses: dict[str, str] = {}  # by a failover's first node: the peer address that it has taken over
        self._blocked: list[tuple[str, str]] = []
        self._is_cut = self._has_new_member = False
        self._rivals: dict[Process, deque[Notice]] = defaultdict(lambda: deque(maxlen=fence_rules.RIVALS_KEPT))
        self._requests = 0
        self._token = b""

    def run(self) -> None:
        """Raises Violation."""
        (old,), random = self._sides, self._random
        self._begin(old)
        self._try_to_fence(old)
        self._set_link(is_cut=True)
        self._until_it_accepts(old)
        if random.random() < 0.5:
            self._add_a_member(old)
        new = self._fail_over(old, SMALLER)
        for _ in range(random.choice((0, 0, 1))):
            new = self._fail_over(new, SMALLER)
        self._until_it_accepts(old)  # nothing can stop it before the link is back
        if random.random() < 0.25:
            self._count("failovers on both sides")
            self._fail_over(old, LARGER)
            self._set_link(is_cut=False)
            self._only_one_accepts(None)
            return
        self._set_link(is_cut=False)
        self._only_one_accepts(new)
        self._restart_while_cut(old, new)
        self._try_to_fence(new)
        if random.random() < 0.7:
            self._count("failovers undone")
            self._only_one_accepts(self._fail_over(old, LARGER))

    # -- what happens ------------------------------------------------------------------------------------------------
    def _begin(self, side: Side) -> None:
        side.cluster.start()
        add = AddToken(USER, TokenType.HOTP, period_s=0, secret=OTP.secret)
        self._carry_out(side, AddUser(USER))
        self._token = self._carry_out(side, add).token_id.encode()
        self._until(lambda: all(self._has_token(each) for each in side.machines), "a machine lacks the token")
        self.world.after(0, self._sign_in)
        self.world.after(0, self._announce)

    def _add_a_member(self, side: Side) -> None:
        """The smaller location does not know this member, so only a fenced node can pass the notice on to it."""
        book, before = CallBook(), len(side.machines)
        book.prefix = self._founding.prefix
        Operator(self.world, self.odds, side.cluster, book).invite()
        end_s = self.world.now + 25  # the invitation may be lost, and its calls are over by then
        while self.world.now < end_s and not (len(side.machines) > before and self._has_token(side.machines[-1])):
            self.world.run_until(self.world.now + 0.1)
            self._set_link(is_cut=True)
        self._has_new_member = len(side.machines) > before
        self.world.counts["members added behind the cut"] += self._has_new_member
        self._wait(2.0)

    def _fail_over(self, side: Side, location: str) -> Side:
        """`watchword failover` on one machine of the side."""
        self._wait(self._random.uniform(1.0, 3.0))
        machine = self._random.choice(
            [each for each in side.machines if self._location(each) == location and each.holds_something]
        )
        directory = self._directory(machine)
        planned = fence_rules.plan_takeover(
            fence_files.read_fence(directory), fence_files.read_lifted_fences(directory)
        )
        options = Options(failover=True, further_peers=planned.further_peers)
        new = self._restore(machine, options, planned.incarnation, self._address(machine))
        side.ended.add(machine.name)
        machine.off = True
        self._count("failovers")
        self._until_it_accepts(new)
        return new

    def _restore(self, machine: Machine, options: Options, incarnation: int, address: str) -> Side:
        """Begin a new side from the files of a machine, which is stopped for that."""
        machine.crash()
        name, keys = self._founding.name(), OpeningKeys(machine.keks)
        recovered = recover_from_node(machine.files, DIRECTORY, keys)
        member = Member(name, address or f"{name}:2", f"{name}:1")
        made = begin_incarnation(
            recovered, member, incarnation, options, self._random.randbytes, machine.clock.wall_ms()
        )
        founding = self._founding.successor(made.identity, made.state, self._random)
        founding.admit(name, made.member_id)
        side = Side(
            f"incarnation {made.identity.incarnation_counter} on {name}", self._sides[0].cluster.beside(founding, name)
        )
        self.world.note("restored", side.name, options.failover)
        self._sides.append(side)
        self._addresses[name] = member.peer_address
        if machine.name in self._smaller:
            self._smaller.add(name)
        self._set_link(is_cut=self._is_cut)
        side.cluster.start()
        return side

    def _try_to_fence(self, side: Side) -> None:
        """A drill or a plain restore runs beside the side, and those without a member's certificate send notices."""
        source = self._random.choice(side.machines)
        trial = self._restore(source, Options(), 0, "")
        source.start()
        self._until_it_accepts(trial)
        self._wait(3 * AGAIN_S)
        self._none_is_fenced(side, "a drill or a plain restore")
        self._sides.remove(trial)
        trial.machines[0].crash()
        cluster_id = self._founding.identity.cluster_id
        notice = Notice(99, "ff", source.clock.wall_ms(), "forged", "forged:1", "forged:2")
        senders = {"a client's certificate": None, "a node of another cluster": ("0" * 32, source.member_id)}
        if side is not self._sides[0]:
            senders["a removed node"] = cluster_id, self._sides[0].cluster.machines[0].member_id
        for sender, certified in senders.items():
            for machine in side.machines:
                self._receive(machine, fence_notice.encode_notice(notice), certified)
            self._none_is_fenced(side, sender)
        self._until_it_accepts(side)

    def _restart_while_cut(self, old: Side, new: Side) -> None:
        """No notice reaches the fenced nodes, which all restart."""
        self._set_link(is_cut=True)
        for machine in old.machines:
            self._restart(machine)
        self._watch(new, "after a restart")
        self._set_link(is_cut=False)

    def _restart(self, machine: Machine) -> None:
        machine.crash()
        machine.off = fence_files.read_fence(self._directory(machine)) is not None
        machine.start()
        self._count("restarts")

    def _set_link(self, *, is_cut: bool) -> None:
        names = [each.name for side in self._sides for each in side.cluster.machines]
        self._network.unblock(self._blocked)
        self._is_cut = is_cut
        self._blocked = [(a, b) for a in names for b in names if self._is_apart(a, b)]
        self._network.block(self._blocked)

    # -- notices, as in cluster.node.histories.fencing and cluster.raft.peer_connection --------------------------------
    def _announce(self) -> None:
        self.world.after(AGAIN_S, self._announce)
        machines = [each for side in self._sides for each in side.machines]
        for sender in machines:
            if sender.process is not None:
                rivals = self._rivals[sender.process]
                found = fence_rules.notice_of(sender.process.current_state, sender.clock.wall_ms(), rivals)
            else:
                fence = fence_files.read_fence(self._directory(sender)) if sender.off else None
                found = (fence.notice, list(fence.peers)) if fence else None
            for target in machines if found else ():
                assert found is not None
                is_lost = self._is_apart(sender.name, target.name) or self._random.random() < NOTICE_LOST
                if self._address(target) in found[1] and not is_lost:
                    certified = self._founding.identity.cluster_id, sender.member_id
                    frame = fence_notice.encode_notice(found[0])
                    self.world.after(self._random.uniform(0.04, 0.3), self._receive, target, frame, certified)

    def _receive(self, machine: Machine, frame: bytes, certified: tuple[str, str] | None) -> None:
        if machine.process is None or (notice := fence_notice.decode_notice(frame)) is None:
            return
        state, directory = machine.process.current_state, self._directory(machine)
        if not fence_notice.may_announce(
            certified, state.identity.cluster_id, lambda member_id: member_reads.was_removed(state, member_id)
        ):
            self._count("notices refused")
        elif fence := fence_rules.fence_for(
            notice, state, machine.member_id, fence_files.read_lifted_fences(directory)
        ):
            self._count("fenced")
            self.world.note("fenced", machine.name, notice.counter)
            fence_files.write_fence(directory, fence)
            machine.crash()
            machine.off = True
        else:
            self._rivals[machine.process].append(notice)

    # -- sign-ins and checks -----------------------------------------------------------------------------------------
    def _sign_in(self) -> None:
        self.world.after(SIGN_IN_S, self._sign_in)
        for side in self._sides:
            if running := [each for each in side.machines if self._has_token(each)]:
                machine = self._random.choice(running)
                assert machine.process is not None
                token = machine.process.current_state.read(TOKENS, self._token)
                assert token is not None

                def answered(outcome: Result | Unavailable, side: Side = side) -> None:
                    if isinstance(outcome, Result) and outcome.code is Code.OK:
                        side.accepted_s = self.world.now
                        self._count("accepted")

                self._requests += 1
                self._submit(machine, Verify(USER, code_at(OTP, token.counter), "", "vpn", ""), answered)

    def _submit(self, machine: Machine, command: Command, answered: Callable[[Result | Unavailable], None]) -> None:
        client = f"{self._founding.prefix}client-0"
        packed = pack(command, request_id=f"request-{self._requests}", client=client, generated=bytes(range(30)))
        with suppress(QueueFull):
            machine.submit(packed, 1, 2.0, answered)

    def _carry_out(self, side: Side, command: Command) -> Result:
        outcomes: list[Result | Unavailable] = []
        self._requests += 1

        def is_done() -> bool:
            self._submit(self._random.choice(side.machines), command, outcomes.append)
            return any(isinstance(each, Result) and each.code is Code.OK for each in outcomes)

        self._until(is_done, "the new cluster takes no change")
        return next(each for each in outcomes if isinstance(each, Result) and each.code is Code.OK)

    def _only_one_accepts(self, expected: Side | None) -> None:
        """After failovers on both sides of the cut, either may win."""
        late = [each for side in self._sides for each in side.machines if each.up and self._random.random() < 0.15]
        if self._has_new_member:
            # A node that has just started knows only the members in its data file, and passes the notice on to these.
            late = [each for each in late if each not in self._sides[0].machines[:2]]
        for machine in late:  # these are down when the first notices come
            machine.crash()
        self._wait(1.5 * AGAIN_S)
        for machine in late:
            if not machine.off:
                self._restart(machine)
        self._wait(FENCED_S - 1.5 * AGAIN_S)
        running = [side for side in self._sides if any(each.up for each in side.machines)]
        if len(running) != 1 or expected not in (None, *running):
            names = " and ".join(side.name for side in running) or "no side"
            raise Violation(f"{names} not fenced after the link is back, but only the latest failover may go on")
        self._watch(running[0], "after the link is back")

    def _watch(self, side: Side, when: str) -> None:
        since_s = self.world.now
        self._wait(WATCHED_S)
        self._until_it_accepts(side)
        for other in self._sides:
            if other is not side and other.accepted_s > since_s:
                raise Violation(f"{other.name} and {side.name} both accept sign-ins {when}")

    def _none_is_fenced(self, side: Side, by: str) -> None:
        if any(each.off for each in side.machines):
            raise Violation(f"{by} has fenced {side.name}")

    def _until_it_accepts(self, side: Side) -> None:
        since_s = self.world.now
        self._until(lambda: side.accepted_s > since_s, f"{side.name} accepts no sign-in")

    def _until(self, condition: Callable[[], bool], otherwise: str) -> None:
        end_s = self.world.now + SERVES_S
        while not condition():
            if self.world.now > end_s:
                raise Violation(f"{otherwise} for {SERVES_S:.0f} s")
            self._wait(0.25)

    def _wait(self, seconds: float) -> None:
        self.world.run_until(self.world.now + seconds)

    def _has_token(self, machine: Machine) -> bool:
        return machine.process is not None and machine.process.current_state.read(TOKENS, self._token) is not None

    def _location(self, machine: Machine) -> str:
        return SMALLER if machine.name in self._smaller else LARGER

    def _is_apart(self, one: str, other: str) -> bool:
        return self._is_cut and (one in self._smaller) != (other in self._smaller)

    def _address(self, machine: Machine) -> str:
        return self._addresses.get(machine.name, f"{machine.name}:2")

    def _directory(self, machine: Machine) -> Path:
        (self._records / machine.name).mkdir(exist_ok=True)
        return self._records / machine.name

    def _count(self, what: str) -> None:
        self.world.counts[what] += 1


def run_failover(seed: int) -> Outcome:
    """Runs one history. A broken promise does not raise an exception: it is in the outcome."""
    with tempfile.TemporaryDirectory() as records:
        history, failure, trace = FailoverHistory(seed, Path(records)), None, ""
        world = history.world
        try:
            history.run()
        except Violation as violation:
            failure, trace = str(violation), world.trimmed_trace()
    return Outcome(seed, world.steps, dict(world.counts), world.trace_hash, history.odds, failure, trace, " --failover")
