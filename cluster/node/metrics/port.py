"""The pages of the metrics port: metrics, liveness and readiness.

Reading them needs no certificate, so they contain no secrets and no user names.
"""

import json
import time
from collections.abc import Callable
from http import HTTPStatus
from typing import Final

from cluster.node.clock import log_ahead_ms
from cluster.node.metrics.exposition import CONTENT_TYPE, Exposition, Sources
from cluster.node.metrics.responder import HttpResponder, Page
from cluster.raft.status import LAG_ENTRIES_MAX
from cluster.services.core.versions import explain_unserved_version
from cluster.services.errors import ErrorKind

__all__ = ["Sources", "healthz", "metrics_responder", "readyz"]

# A metrics page is served again for this long. So frequent requests cost the event loop nothing more.
CACHED_S: Final = 0.25
JSON: Final = "application/json"


def metrics_responder(sources: Sources, monotonic: Callable[[], float] = time.monotonic) -> HttpResponder:
    """The HTTP server of the three pages, not started."""
    measures = sources.consensus.observation.measures
    exposition = Exposition(sources)
    made_at = float("-inf")
    page = b""

    def metrics_page() -> Page:
        nonlocal made_at, page
        if monotonic() - made_at >= CACHED_S:
            page = exposition.page()
            made_at = monotonic()
        return Page(HTTPStatus.OK, page, CONTENT_TYPE)

    def on_refused() -> None:
        measures.scrapes_refused += 1

    pages = {"/metrics": metrics_page, "/healthz": lambda: healthz(sources), "/readyz": lambda: readyz(sources)}
    return HttpResponder(pages, on_refused)


def healthz(sources: Sources) -> Page:
    """Whether the process works. The event loop makes the page, so an answer proves that the loop runs."""
    consensus = sources.consensus
    damaged = consensus.observation.measures.damaged_files
    document = {
        "status": "stopped" if consensus.failed else "ok",
        "events": "not written" if consensus.observation.events.trouble else "ok",
        "files": f"{damaged} damaged" if damaged else "ok",
    }
    if sources.views.archiving is not None:
        backups = sources.views.archiving.status()
        document["archive"] = "failing" if backups.archive_failing else "ok"
        document["backups"] = "failing" if backups.backup_failing else "ok"
    return _page(document, ok=not consensus.failed)


def readyz(sources: Sources) -> Page:
    """Whether the node serves, as its gRPC health service says. A container first waits briefly for its services."""
    serving = sources.views.takes_calls
    if serving and sources.views.awaits_services:
        return _page({"status": "not serving", "reason": "the services are starting"}, ok=False)
    document = {
        "status": "serving" if serving else "not serving",
        "reason": "" if serving else explain_not_serving(sources),
    }
    return _page(document, ok=serving)


def explain_not_serving(sources: Sources) -> str:
    """Why the node does not serve."""
    consensus = sources.consensus
    if consensus.failed:
        return "stopped"
    if consensus.replica.out_of_service:
        return "out of service: it met a newer command"
    if too_old := explain_unserved_version(consensus.state):
        return too_old
    if log_ahead_ms(consensus.state.position.stamp_ms, consensus.clock.wall_ms()):
        return "the log's time is ahead of this clock"
    if sources.views.hold is ErrorKind.CLUSTER_REVERTED:
        return "reverted: the backup folder has later data; see `watchword status`"
    if sources.views.hold is ErrorKind.CHECKING_BACKUPS:
        return "checking the backup folder"
    status = consensus.engine.status()
    behind = f"{status.lag} entries behind"
    if not status.quorum:
        return f"hears no leader, and is {behind}" if status.lag > LAG_ENTRIES_MAX else "no quorum"
    return f"catching up: {behind}" if not status.caught_up else "starting or stopping"


def _page(document: dict[str, str], *, ok: bool) -> Page:
    status = HTTPStatus.OK if ok else HTTPStatus.SERVICE_UNAVAILABLE
    return Page(status, json.dumps(document).encode() + b"\n", JSON)
