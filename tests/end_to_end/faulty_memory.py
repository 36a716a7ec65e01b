"""The `watchword` command, but nodes compare their records every two seconds, and their memory can be damaged.

While a file `alter` is in the node's directory, the user anna is disabled on that node only, without any log entry.
"""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))

from msgspec.structs import replace

from cluster.node.consensus.consensus import Consensus
from cluster.state.members import comparisons
from cluster.state.users.records import USERS
from tools.main import main

tick = Consensus._tick


def alter_and_tick(self: Consensus) -> None:
    if (self.opened.directory / "alter").exists() and (user := self.state.read(USERS, b"anna")):
        self.state._store.commit({(USERS.name, b"anna"): USERS.encode(replace(user, enabled=False))})
    tick(self)


if __name__ == "__main__":
    comparisons.INTERVAL_MS = comparisons.REPEAT_MS = 2_000
    Consensus._tick = alter_and_tick
    main()
