"""An agent knows all nodes, whenever they have joined."""

from unittest import mock

from agent.agent import Agent
from watchword.v1.site_pb2 import SiteProgress


async def test_a_node_that_joins_during_a_delivery_is_learned():
    """The delivery then has later endpoints than the progress for which the agent has fetched it."""
    agent = mock.AsyncMock(_running={})
    agent._authority.install.return_value = False
    agent._progress = agent._dealt_with = SiteProgress(endpoints=["old.example:7400", "new.example:7400"])

    await Agent._step(agent)

    agent._learn.assert_awaited_once_with(["old.example:7400", "new.example:7400"])
