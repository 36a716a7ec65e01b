"""A site whose nodes run the product's backups in this process, on a real folder and with a simulated clock.

Raft is left out: the nodes share one state and one journal. Keys and kits change as their commands would change them.
"""

import io
import os
from dataclasses import replace
from hashlib import sha256
from random import Random
from types import SimpleNamespace

from msgspec import structs

from cluster.node import bootstrap, cluster_views
from cluster.node.backup import automatic_backups
from cluster.node.backup.on_demand_backups import OnDemandBackups
from cluster.node.backup.sharing import FolderKind
from cluster.node.configuration.options import BackupOptions
from cluster.node.logs import make_logger
from cluster.node.problems import Problems
from cluster.node.restore.restored_node import begin_incarnation
from cluster.node.restore.state_copy import RecoveredState
from cluster.raft.entries import pack_groups
from cluster.raft.messages import Group
from cluster.services.backup.service import description_of
from cluster.services.problems.backups import find_folder_problems
from cluster.state.clients.commands import ReportHolder, StepAuthority
from cluster.state.clients.reads import issuing_key
from cluster.state.clients.records import Step
from cluster.state.core.codec import pack, pack_group
from cluster.state.core.names import Address
from cluster.state.core.records import Role
from cluster.state.core.results import Code
from cluster.state.members.backup_folders import LOST
from cluster.state.members.membership import members_of
from cluster.state.restored_state import Options
from cluster.state.site.commands import AcknowledgeProblem, PutPart
from cluster.state.users.commands import AddUser
from datastore.archive import parse_archive_name
from datastore.backups.files import BackupFiles
from datastore.backups.names import parse_backup_name
from datastore.files import RealFiles
from datastore.generations import Generations
from datastore.keys import KeyRing, new_kek
from datastore.recipients import OpeningKeys, new_recovery_key, recipient_text
from datastore.segment import JournalEntry
from tests.support.node.archive_stage import Clock, Worker
from tools.backup.incoming_backup import PART_BYTES_MAX, IncomingBackup, resolve_backup_target
from tools.backup.verification import note_verification
from tools.restore.break_in import make_new_keys
from tools.restore.restore_keys import RestoreKeys
from watchword.health import recovery_of
from watchword.v1.backup_pb2 import BackupEnd, CreateBackupResponse
from watchword.v1.cluster_pb2 import GetStatusResponse, NodeStatus
from watchword.v1.site_pb2 import ListMachinesResponse

HOUR, DAY, INVENTORY_S = 3600, 86_400, 20
NODES = [bootstrap.NewNode(f"node-{n}", Address("127.0.0.1", 7400 + n), Address("127.0.0.1", 7500 + n)) for n in (1, 2)]


class AgingSite:
    """`history` has the time, the incarnation and the index of every entry, and `kits` each kit with its time."""

    def __init__(self, folder, monkeypatch, seed=0):
        monkeypatch.setattr(automatic_backups, "WorkerThread", self._worker)
        for name in ("fsync", "fdatasync", "posix_fadvise"):
            monkeypatch.setattr(os, name, lambda *_: None)
        self.chance, self.clock, self.folder, self.share = Random(seed), Clock(), folder, folder / "share"
        self.share.mkdir(mode=0o750)
        clients = {"op": (Role.OPERATOR,), "vpn": (Role.FRONTEND,)}
        cluster = bootstrap.new_cluster(NODES, clients, self.chance.randbytes, self.now_ms)
        self.ring = KeyRing.generate(new_kek(os.urandom), os.urandom)
        self.recovery_key, self.log = new_recovery_key(os.urandom), make_logger(io.StringIO(), "error")
        self.options = BackupOptions(keep_hourly=3, keep_daily=2, keep_weekly=2, keep_monthly=1)
        self.history, self.kits, self.events, self.has_reported_loss = [], [], [], False
        self.mounted_as, self.was_damaged = FolderKind.SHARED, False
        self._begin(cluster.state, cluster.identity)
        self._make_kit()

    @property
    def now_ms(self):
        return self.clock.wall_ms()

    def _begin(self, state, identity):
        self.state, self.identity = state, identity
        self.history.append((self.now_ms, identity.incarnation_counter, state.position.index))
        self.compact()
        self.restart()

    def _make_kit(self):
        keys, root = OpeningKeys((self.ring.kek, self.recovery_key)), issuing_key(self.state).root_certificate
        self.kits.append((self.now_ms, RestoreKeys(keys, root, self.identity.cluster_id)))

    # The log

    def entries_between(self, after, last):
        return self.entries[after - self.base_index : last - self.base_index]

    def compact(self):
        self.entries, self.base_index = [], self.state.position.index

    def commit(self, command, client="client/op", generated=b"", may_be_refused=False):
        index = self.state.position.index + 1
        name = f"{self.identity.name}-{index}"
        client = f"watchword://{self.identity.cluster_id}/{client}"
        payload = pack_group([pack(command, request_id=name, client=client, generated=generated)])
        self.entries.append(JournalEntry(pack_groups(self.now_ms, [Group(bytes(16), payload)]), index, 1))
        ((result,),) = self.state.apply(index, 1, self.now_ms, [payload])
        is_refusal = result.code in {Code.NOT_FOUND, Code.FAILED_PRECONDITION}
        is_expected = result.code is Code.OK or (may_be_refused and is_refusal)
        assert is_expected or type(command).__name__ == "HoldNodeLease", (command, result)
        self.history.append((self.now_ms, self.identity.incarnation_counter, index))
        self.events += (each.kind for each in result.events)
        return result

    def upload(self, content):
        self.commit(PutPart(content))
        return (sha256(content).digest(),)

    # The nodes

    def _worker(self, name):
        """A node's first inventory reads every file, so it ends after that node's first backup."""
        worker = Worker(hangs=name == "inventory")
        self._first_work.append((worker, self.clock.seconds + INVENTORY_S))
        return worker

    def restart(self):
        self._first_work = []
        self.problems = Problems(self.clock.wall_ms)
        self.nodes = [self._node(each, leads=not place) for place, each in enumerate(members_of(self.state))]

    def add_wrong_clock(self, ahead_s, is_noticed):
        """Add a follower until the next restart. It doesn't notice a clock that was wrong from its start."""
        clock = SimpleNamespace(
            monotonic=self.clock.monotonic,
            wall_ms=lambda: self.now_ms + 1000 * ahead_s,
            is_trusted=lambda: not is_noticed,
        )
        self.nodes.append(self._node([*members_of(self.state)][-1], leads=False, clock=clock))

    def _node(self, member_id, leads, clock=None):
        def submit(command, _name, settled):
            settled(self.commit(command, f"node/{member_id}"))
            return True

        consensus = SimpleNamespace(
            state=self.state,
            clock=clock or self.clock,
            keys=self.ring,
            journal=self,
            pace=SimpleNamespace(pause=lambda: None),
            observation=self,
            engine=SimpleNamespace(leads=leads),
            replica=SimpleNamespace(digest_at=lambda _index: None),
            opened=SimpleNamespace(identity=self.identity, member_id=member_id),
            own_proposals=SimpleNamespace(submit=submit),
        )
        options = structs.replace(self.options, recipients=(recipient_text(self.recovery_key.recipient),))
        return automatic_backups.AutomaticBackups(consensus, options, str(self.share), self.log)

    def run(self, seconds, step_s=1):
        for _ in range(seconds // step_s):
            self.clock.seconds += step_s
            for worker, ends_s in self._first_work:
                if worker.waiting and self.clock.seconds >= ends_s:
                    worker.hangs = False
                    worker.go_on()
            for each in self.nodes:
                each._sharing.folder = self.mounted_as
                for _ in range(3):
                    each._tick()
            self.has_reported_loss |= self.loss is not None

    def work(self, changes=2):
        for _ in range(changes):
            self.commit(AddUser(f"user-{len(self.history)}"))
            self.run(2, step_s=2)

    def look(self):
        """Users work until the nodes have looked at the folder twice, and have repaired what they can."""
        self.run(77, step_s=11)
        self.work(1)

    def wait(self, seconds):
        self.clock.seconds += seconds
        self.work(3)

    @property
    def loss(self):
        return next(find_folder_problems(self.state), None)

    @property
    def period(self):
        archives = (cluster_views._make_archive_status(each, None, self.state) for each in self.nodes)
        statuses = [GetStatusResponse(node=NodeStatus(archive=each)) for each in archives]
        return recovery_of(statuses, ListMachinesResponse()).period

    def files(self, suffix=""):
        """The backups with automatic names, and the archive files."""
        found = sorted(self.share.glob(f"*{suffix}"))
        return [each for each in found if parse_backup_name(each.name) or parse_archive_name(each.name)]

    # What operators do

    def back_up(self, name=""):
        """The node's and the command's halves of `backup create`, without the network between them."""
        self.clock.seconds += 1
        node = OnDemandBackups(
            files=RealFiles(),
            generations=Generations(RealFiles(), str(self.folder)),
            identity=self.identity,
            keys=lambda: self.ring,
            random=os.urandom,
            wall_ms=self.clock.wall_ms,
            log=self.log,
        )
        made = node.write(self.state.snapshot(), (self.recovery_key.recipient,), lambda: None)
        receiving = IncomingBackup(BackupFiles(), resolve_backup_target(str(self.share / name), replace=True), "manual")
        receiving.take_message(CreateBackupResponse(description=description_of(made.view)))
        for at in range(0, made.view.size_bytes, PART_BYTES_MAX):
            receiving.take_message(CreateBackupResponse(data=made.file.read_at(at, PART_BYTES_MAX)))
        made.file.close()
        receiving.take_message(CreateBackupResponse(end=BackupEnd(sha256=made.view.sha256)))
        receiving.verify(None)
        note_verification(path := receiving.rename_into_place(), made.view.digest.hex(), opened=False)
        return path

    def rotate_key(self):
        """For a while, files open with both keys. Then the nodes restart without the old one."""
        new = KeyRing.generate(new_kek(os.urandom), os.urandom)
        for ring in (replace(new, other_keks=(self.ring.kek,)), new):
            self.ring = ring
            self.restart()
            self.work()
        self._make_kit()

    def replace_lost_kit(self):
        self.recovery_key = new_recovery_key(os.urandom)
        self.rotate_key()

    def replace_authority(self):
        new = make_new_keys(self.identity.cluster_id, self.now_ms).issuing
        self.commit(StepAuthority(Step.TRUST, new.root_certificate))
        for each in members_of(self.state):
            self.commit(ReportHolder(new.root_certificate, Step.RETIRE, ()), f"node/{each}")
        for step in (Step.SWITCH, Step.RETIRE, Step.DONE):
            self.commit(StepAuthority(step, new.root_certificate, new.certificate, new.private_key))
        self._make_kit()

    def fail_over(self):
        own = RecoveredState("node", "", self.state, self.identity, self.identity.incarnation_counter)
        self.begin_from(own, Options(failover=True))

    def begin_from(self, recovered, options):
        self.clock.seconds += 60
        member = next(iter(members_of(self.state).values()))
        made = begin_incarnation(recovered, member, 0, options, self.chance.randbytes, self.now_ms)
        self._begin(made.state, made.identity)

    def acknowledge(self):
        self.clock.seconds += 1
        self.commit(AcknowledgeProblem(LOST, 1))

    def configure(self, **options):
        self.options = structs.replace(self.options, **options)
        self.restart()
