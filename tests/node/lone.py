"""The consensus of a cluster with one node, in this process."""

import io
from pathlib import Path
from random import SystemRandom

from cluster.node.bootstrap import CA_FILE, CERTIFICATE_FILE, KEY_FILE
from cluster.node.certificates.tls_files import peer_contexts
from cluster.node.clock import NodeClock
from cluster.node.cluster_views import ClusterViews
from cluster.node.configuration.options import NodeConfiguration
from cluster.node.consensus.consensus import Consensus
from cluster.node.consensus.local_state import LocalReplicatedState
from cluster.node.consensus.observation import Observation
from cluster.node.logs import make_logger
from cluster.node.measures import Measures
from cluster.node.problems import Problems
from cluster.state.core import codec
from cluster.state.core.commands import Barrier
from datastore.files import RealFiles
from tests.node.endpoints import listening_socket
from tests.support.node.directories import opened
from tests.support.node.trails import writer

OPTIONS = NodeConfiguration(name="n", client_address="127.0.0.1:1", peer_address="127.0.0.1:2", kek="file:kek")
BARRIER = codec.pack(Barrier())


class Lone:
    """A node of a cluster of one, on a free port."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.failures: list[Exception] = []
        self.events = writer(RealFiles(), str(directory / "events"))
        self.events.start()
        tls = peer_contexts(directory / CA_FILE, directory / CERTIFICATE_FILE, directory / KEY_FILE)
        self.consensus = Consensus(
            files=RealFiles(),
            opened=opened(directory),
            options=OPTIONS,
            tls=tls,
            clock=NodeClock(),
            random=SystemRandom(),
            observation=Observation(self.events, Measures(), Problems(NodeClock().wall_ms)),
            on_failure=self.failures.append,
            log=make_logger(io.StringIO(), "info"),
        )
        self.proposing = LocalReplicatedState(self.consensus)
        self.views = ClusterViews(self.consensus)
        self.consensus.start(listening_socket())
