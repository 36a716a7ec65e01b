"""Whether this cluster is a trial: a copy that `restore --trial` has made in order to rehearse a recovery.

Only a restore writes the mark, and no command changes or removes it. So no released log can meet it.
"""

from collections.abc import Iterable

from cluster.state.core.context import Reads
from cluster.state.core.store import SINGLE
from cluster.state.members.records import TRIAL, Trial
from cluster.state.site.declarations import IN_TRIAL


def trial_of(reads: Reads) -> Trial | None:
    return reads.read(TRIAL, SINGLE)


def runnable(reads: Reads, services: Iterable[str]) -> list[str]:
    """Those of the services that this cluster may run. A trial's agent gets no secret or certificate for the others."""
    is_live = trial_of(reads) is None
    return [each for each in services if is_live or each in IN_TRIAL]
