"""The `watchword` command of the next release, for tests of upgrades. It knows one command more: Greet.

`watchword user enable next-NAME` proposes it. `tests.warm_start` runs this file in the place of
`tools.main`.
"""

import sys
from functools import partial
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))

from cluster.node import cluster_views, startup
from cluster.node.consensus import file_keys
from cluster.node.storage import opened_node
from cluster.services.administration import AdministrationService
from cluster.services.core import fields
from tests.support.versions import NEXT, Greet
from tools.main import main
from watchword.v1 import administration_pb2 as messages
from watchword.version import __version__

enable_user = AdministrationService.EnableUser


async def enable_or_greet(self: Any, request: messages.EnableUserRequest, context: Any) -> messages.EnableUserResponse:
    if not request.user_id.startswith("next-"):
        return await enable_user(self, request, context)
    await self._gateway.propose_or_raise(Greet(fields.user_id(request.user_id)), request.request_id, context)
    return messages.EnableUserResponse()


if __name__ == "__main__":
    file_keys.__version__ = cluster_views.__version__ = f"{__version__}.next"
    AdministrationService.EnableUser = enable_or_greet  # type: ignore[method-assign]
    startup.open_node = partial(opened_node.open_node, vocabulary=NEXT)  # type: ignore[assignment]
    main()
