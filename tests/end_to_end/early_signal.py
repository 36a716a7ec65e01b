"""The `watchword` command, but a node gets SIGTERM between two steps of its start: just as its names have resolved."""

import signal
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))

from cluster.node import node
from tools.main import main

wait_for_names = node.wait_for_names


async def resolve_and_signal(*arguments) -> None:
    await wait_for_names(*arguments)
    signal.raise_signal(signal.SIGTERM)


if __name__ == "__main__":
    node.wait_for_names = resolve_and_signal
    main()
