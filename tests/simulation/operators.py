"""The operator of a simulated cluster: adds and removes machines, transfers leadership, rotates keys and upgrades."""

from hashlib import sha256

from cluster.state.core.results import Code
from cluster.state.handlers import CURRENT
from cluster.state.members import joining
from cluster.state.members import reads as member_reads
from cluster.state.members.commands import AddMember, RemoveMember
from cluster.state.members.key_rotation import list_members_behind, rotation
from cluster.state.members.records import INVITATION_MS_MIN, MEMBER_ID_BYTES, Member
from tests.simulation.clients import Call, CallBook, Client
from tests.simulation.cluster import Cluster
from tests.simulation.faults import Odds
from tests.simulation.requests import (
    InviteRequest,
    JoinRequest,
    MemberRequest,
    NextVersionRequest,
    RotateRequest,
    TransferRequest,
)
from tests.simulation.world import World
from tests.support.versions import NEXT

MACHINES_MAX = 9  # in one history, removed machines included
MEMBERS_MIN = 3  # with fewer members, one wrong clock leaves no majority of right ones
IDENTITY = "operator"
STOLEN = 0.25  # the share of invitations that two machines try to use
EXCHANGED = 0.4  # the share of rotations that replace the key-encryption key
UNINVITED = 0.2  # the share of members that are added without an invitation


class Operator:
    """Requests one change after another. The cluster may refuse any of them."""

    def __init__(self, world: World, odds: Odds, cluster: Cluster, book: CallBook) -> None:
        self._world = world
        self._odds = odds
        self._cluster = cluster
        self._book = book
        self.members_min = MEMBERS_MIN
        self.removing = self._rotating = False
        self._random = world.random("operator")
        self._client = self._client_of(IDENTITY)

    def _client_of(self, identity: str) -> Client:
        return Client(identity, self._world, self._odds, self._cluster.machines, self._book)

    def change(self) -> None:
        if self._random.random() < 0.5:
            self._add()
        else:
            self.remove()

    def transfer(self) -> None:
        """Transfers leadership to a named member, or lets the leader choose."""
        members = self.members()
        if members:
            named = self._random.random() < 0.5
            to_member = self._random.choice(sorted(members)) if named else ""
            self._client.ask(TransferRequest(to_member), lambda _call: None)

    # -- keys and programs -------------------------------------------------------------------------------------------
    def rotate(self) -> None:
        """Rotates the data key, or takes the next step of replacing the key-encryption key.

        The steps are: configure the new key on all machines, rotate to it, and remove the old key.
        """
        founding, state = self._cluster.founding, self._cluster.latest()
        if state is None or self._rotating:
            return
        self._rotating = True
        wanted, kek_id = rotation(state), ""
        if len(founding.keks) > 1:
            newest = founding.keks[-1]
            if wanted.kek_id == newest.id and not wanted.previous_kek_id and not list_members_behind(state):
                founding.retire_keks(self._random)
                self._configure_keks()
                self._world.counts["keks retired"] += 1
            elif wanted.kek_id != newest.id:
                kek_id = newest.id
        elif self._random.random() < EXCHANGED:
            kek_id = founding.new_kek(self._random).id
            self._configure_keks()

        def done(call: Call) -> None:
            self._rotating = False
            self._world.counts["rotated"] += call.answer is not None and call.answer[0] == Code.OK

        self._client.ask(RotateRequest(kek_id), done)

    def _configure_keks(self) -> None:
        for machine in self._cluster.machines:
            machine.hold(self._cluster.founding.keks)

    def upgrade(self) -> None:
        """Upgrades one machine to the next program, or downgrades one.

        A downgrade is possible until all machines have the next program, since then the command version rises. The
        state still lists a downgraded machine with the next version until it has restarted and reported. No other
        machine is upgraded meanwhile: the version would rise too early.
        """
        self._cluster.look_at_programs()
        machine = self._random.choice(self._cluster.active)
        if self._cluster.program is NEXT and machine.vocabulary is NEXT:
            self._client.ask(NextVersionRequest(self._random.randrange(1000)), lambda _call: None)
            return
        if machine.vocabulary is CURRENT and self._is_downgrading():
            return
        self._world.counts["downgrades"] += machine.vocabulary is NEXT
        machine.run_program(NEXT if machine.vocabulary is CURRENT else CURRENT)
        self._cluster.look_at_programs()

    def _is_downgrading(self) -> bool:
        state = self._cluster.latest()
        if state is None:
            return True  # no machine runs, so there is no state to look at
        reports = member_reads.member_reports(state)
        older = [each for each in self._cluster.active if each.vocabulary is CURRENT]
        return any(
            each.member_id in reports and reports[each.member_id].command_version > CURRENT.version for each in older
        )

    # -- joining -----------------------------------------------------------------------------------------------------
    def _add(self) -> None:
        if self._cluster.founding.named >= MACHINES_MAX:
            return
        if self._random.random() < UNINVITED:
            self._add_by_hand()
        else:
            self.invite()

    def invite(self) -> None:
        self._client.ask(InviteRequest(INVITATION_MS_MIN), self._invited)

    def _add_by_hand(self) -> None:
        name, member_id = self._cluster.founding.name(), self._random.randbytes(MEMBER_ID_BYTES).hex()

        def done(call: Call) -> None:
            if call.answer is not None and call.answer[0] == Code.OK:
                self._start(name, member_id)  # without this answer the machine never starts, even if it was added

        self._client.ask(MemberRequest(AddMember(member_id, name, f"{name}:2", f"{name}:1")), done)

    def _invited(self, call: Call) -> None:
        if call.answer is None or call.answer[0] != Code.OK:
            return
        node = call.answered_by.process if call.answered_by else None
        if node is None:
            return
        invitation_id = call.answer[2]
        secret = joining.secret_of(
            node.current_state, self._client.identity, call.request_id, bytes.fromhex(invitation_id)
        )
        identity = f"watchword://{node.current_state.identity.cluster_id}/join/{invitation_id}"
        for _ in range(1 + (self._random.random() < STOLEN)):
            self._join(identity, secret)

    def _join(self, identity: str, secret: bytes) -> None:
        """A new machine asks to join. Without an answer it tries again with a new request id."""
        name, key = self._cluster.founding.name(), self._random.randbytes(32)
        client = self._client_of(identity)

        def done(call: Call) -> None:
            if call.answer is not None and call.answer[0] == Code.OK:
                self._start(name, call.answer[2])
            elif call.answer is None:
                client.ask(JoinRequest(secret, sha256(key).digest(), name), done)

        client.ask(JoinRequest(secret, sha256(key).digest(), name), done)

    def _start(self, name: str, member_id: str) -> None:
        processes = [machine.process for machine in self._cluster.machines if machine.process]
        lists = [members for each in processes if member_id in (members := member_reads.members(each.current_state))]
        if lists and member_id not in self._cluster.founding.names:
            self._world.counts["joined"] += 1
            self._cluster.founding.admit(name, member_id)
            self._cluster.join(name, lists[0])

    # -- leaving -----------------------------------------------------------------------------------------------------
    def members(self) -> dict[str, Member]:
        state = self._cluster.latest()
        return member_reads.members(state) if state else {}

    def remove(self) -> None:
        """Removes one member, if that is safe.

        A lost member goes first, even while another change waits for it. A working member is removed only if no change
        is under way and no machine is damaged: otherwise the cluster could lose its majority.
        """
        members, machines = self.members(), self._cluster.machines
        refused = {machine.member_id for machine in machines if machine.refused}
        lost = [each for each in sorted(members) if each in refused or each not in self._cluster.founding.names]
        in_the_way = [each for each in lost if not members[each].settled]  # no other member can be removed before it
        settled = all(member.settled for member in members.values())
        spare = settled and len(members) > self.members_min and not any(machine.damage for machine in machines)
        if self.removing or not (lost or spare):
            return
        self.removing = True

        def done(_call: Call) -> None:
            self.removing = False

        removed = self._random.choice(in_the_way or lost or sorted(members))
        self._client.ask(MemberRequest(RemoveMember(removed)), done)
