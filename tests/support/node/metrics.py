"""A metrics page with every metric of a node."""

from unittest.mock import MagicMock

from cluster.node.backup.automatic_backups import BackupStatus
from cluster.node.measures import Measures
from cluster.node.metrics.exposition import Exposition, Sources
from cluster.raft.status import EngineStatus, PeerStatus
from tests.support.services.certificates import Authority
from tests.support.services.direct_node import START_MS, first_state
from watchword.v1 import cluster_pb2
from watchword.v1.leases_pb2 import Lease
from watchword.v1.site_pb2 import Drill, ListMachinesResponse, OffsiteCopy


def page() -> bytes:
    """A page with a value for each metric. A MagicMock counts as 1."""
    measures = Measures()
    measures.record_call("/watchword.v1.Authentication/Verify", "OK", 0.01)
    measures.record_call("/watchword.v1.Authentication/VerifyStream", "OK", None)
    measures.challenges["phone-call", "ACCEPTED"] += 1
    measures.read_back_ms = 1
    peer = PeerStatus("d2" * 16, connected=True, match_index=6, clock_offset_ms=-4)
    engine = EngineStatus(
        "d1" * 16, "leader", 3, "d1" * 16, 9, 9, 9, 9, True, True, bytes(32), 9, None, clock_offset_ms=1, peers=(peer,)
    )
    status = cluster_pb2.GetStatusResponse(
        failure_tolerance=1,
        locations=[cluster_pb2.LocationStatus(name="east")],
        peers=[cluster_pb2.NodeStatus(id="node-2", member_id=peer.member_id, lag=3, clock_offset_ms=-4)],
        last_backup=cluster_pb2.LastBackup(made_ms=1),
        leases=[Lease(name="voice", held=True)],
    )
    status.node.archive.restorable.parts.add(from_ms=1, until_ms=2)
    site = ListMachinesResponse(last_drill=Drill(at_ms=1))
    consensus = MagicMock(state=first_state())
    consensus.observation.measures = measures
    consensus.engine.status.return_value = engine
    consensus.clock.wall_ms.return_value = START_MS
    views = MagicMock()
    views.cluster_status.return_value = status
    views.archiving.status.return_value = BackupStatus(
        9, 1.5, 8, 60.0, 1.5, 2, archive_failing=False, backup_failing=False
    )
    chain = Authority().server_identity().chain_pem
    sources = Sources(
        consensus,
        views,
        MagicMock(),
        lambda: chain,
        lambda: OffsiteCopy(age_ms=1),
        machines=lambda: site,
        connections=MagicMock(count=12, limit=8_192),
    )
    return Exposition(sources).page()
