"""Applies the checks of a restore to a snapshot, so that a node can vouch for the backup that it writes from it.

Loading the file again would need the memory of a second state. These checks share the snapshot's records instead.
"""

from collections.abc import Callable

from cluster.state.apply import Snapshot, State
from cluster.state.core.errors import DamagedState
from cluster.state.core.request_memory import CLIENTS, REQUESTS, RequestMemory
from cluster.state.core.store import REQUEST_KEY, Store
from cluster.state.invariants import find_violations
from cluster.state.loading import check_records

_REQUESTS_PER_PAUSE = 500


def find_defect(snapshot: Snapshot, pause: Callable[[], None]) -> str | None:
    """Why a restore would refuse a backup of this snapshot; None if it would not. Any thread may call this."""
    store = Store.from_frozen(snapshot.tables)
    try:
        check_records(store, pause)
        memory = RequestMemory(store.read_single(REQUEST_KEY).key)
        for number, record in enumerate(snapshot.records_in((REQUESTS, CLIENTS), pause)):
            memory.insert(*record)
            if number % _REQUESTS_PER_PAUSE == 0:
                pause()
        memory.check()
    except DamagedState as error:
        return str(error)
    violation = next(find_violations(State(snapshot.position, store, memory), lambda _done, _total: pause()), None)
    return None if violation is None else str(violation)
