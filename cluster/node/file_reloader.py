"""Applies changes of a running node's files: configuration, certificates and keys."""

from collections.abc import Callable

from structlog.typing import FilteringBoundLogger

from cluster.node.certificates.checks import roots_in
from cluster.node.certificates.client_port import ClientPort
from cluster.node.certificates.renewal import Contexts, NodeCertificate
from cluster.node.certificates.tls_files import TlsFiles
from cluster.node.configuration.file_watch import FileWatch
from cluster.node.configuration.options import BackupOptions, NodeConfiguration
from cluster.node.configuration.watch import ConfigurationWatch
from cluster.node.consensus.consensus import Consensus
from cluster.node.consensus.observation import follow_trail_limits
from cluster.node.events.trail import TrailLimits
from cluster.node.logs import Threshold
from cluster.node.offload import WorkerThread
from cluster.node.startup import PreparedNode
from cluster.node.storage.snapshot_policy import SnapshotPolicy
from cluster.state.clients import reads as client_reads
from watchword.reloading import on_reload


class FileReloader:
    """Passes a changed configuration on to `consensus`, `client_port`, `policy`, `threshold` and `trail_limits`.

    A changed certificate goes to `client_port`, for clients, and to the consensus, for peers.
    """

    def __init__(
        self,
        prepared: PreparedNode,
        consensus: Consensus,
        client_port: ClientPort,
        *,
        policy: SnapshotPolicy,
        threshold: Threshold,
        trail_limits: TrailLimits,
        follow_backups: Callable[[BackupOptions], None],
        log: FilteringBoundLogger,
    ) -> None:
        self._consensus = consensus
        self._policy = policy
        self._threshold = threshold
        self._client_port = client_port
        self._trail_limits = trail_limits
        self._follow_backups = follow_backups
        self._watch = FileWatch(log)
        worker = WorkerThread("reload")
        problems = consensus.observation.problems
        opened = prepared.opened
        self.certificate = NodeCertificate(
            prepared.configuration,
            prepared.tls,
            cluster_id=opened.identity.cluster_id,
            member_id=opened.member_id,
            clock=prepared.clock,
            confirmed_ms=lambda: prepared.clock.confirmed_ms(
                consensus.engine.status(), consensus.state.position.stamp_ms
            ),
            issuing=lambda: client_reads.issuing_key(consensus.state),
            keys=lambda: consensus.keys,
            use=self._use_certificate,
            worker=worker,
            problems=problems,
            log=log,
        )
        consensus.file_keys.private_key_follows = self._private_key_follows
        self.configuration = ConfigurationWatch(
            prepared.configuration,
            kek_id=lambda: consensus.keys.kek.id,
            hold=consensus.file_keys.hold_keks,
            apply=self._apply,
            worker=worker,
            problems=problems,
            log=log,
        )
        on_reload(self, "certificate", lambda: None, lambda reloader, _: reloader.reload())

    def reload(self) -> None:
        """Read the certificate now, even if its files seem unchanged, and check the configuration for changes."""
        self.certificate.read_soon()
        self._watch.check_soon()

    async def watch(self) -> None:
        """Run for as long as the node does."""
        self._watch.start([*self.certificate.paths, *self.configuration.paths])
        try:
            await self._watch.run([self.certificate, self.configuration])
        finally:
            self._watch.close()

    def _private_key_follows(self, kek_id: str) -> bool:
        follows = self.certificate.opens_with(kek_id)
        if not follows:
            self._watch.check_soon()
        return follows

    async def _use_certificate(self, tls: TlsFiles, contexts: Contexts) -> None:
        """Use the certificate for new connections of clients and peers."""
        distrusted = not roots_in(self.certificate.tls.root_pem) <= roots_in(tls.root_pem)
        await self._client_port.change(tls, distrusted=distrusted)
        self._consensus.links.renew(*contexts, distrusted=distrusted)

    def _apply(self, options: NodeConfiguration) -> None:
        """Apply every option that `configuration.watch.FOLLOWED` lists."""
        self._threshold.level = options.log.level
        self._policy.options = options.snapshots
        self._client_port.drain_s = float(options.limits.drain_s)
        self._consensus.apply_options(options)
        follow_trail_limits(self._trail_limits, options.events)
        self._follow_backups(options.backups)
