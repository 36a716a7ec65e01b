"""The replicated state on this node, as the services use it."""

import asyncio
from collections.abc import Callable

from cluster.node.consensus.consensus import Consensus
from cluster.services.core.node_interfaces import Unavailable, UnavailableCause
from cluster.state import handlers
from cluster.state.apply import State
from cluster.state.core.results import Result


class LocalReplicatedState:
    """Implements `node_interfaces.ReplicatedState`: reads from this node's state, and proposes commands.

    If a command gets no answer in time, `Unavailable` says why.
    """

    def __init__(self, consensus: Consensus) -> None:
        self._consensus = consensus

    @property
    def state(self) -> State:
        return self._consensus.state

    async def propose(self, command: bytes, timeout_s: float, client: str = "") -> Result:
        answer: asyncio.Future[Result | Unavailable] = asyncio.get_running_loop().create_future()

        def on_answer(outcome: Result | Unavailable) -> None:
            if not answer.done():  # it is done if the caller was cancelled
                answer.set_result(outcome)

        self.submit(command, timeout_s, on_answer, client)
        outcome = await answer
        if isinstance(outcome, Unavailable):
            raise outcome
        return outcome

    def submit(
        self, command: bytes, timeout_s: float, answer: Callable[[Result | Unavailable], None], client: str = ""
    ) -> None:
        consensus = self._consensus
        if consensus.failed:
            raise Unavailable(UnavailableCause.STOPPED)
        if consensus.replica.out_of_service:
            raise Unavailable(UnavailableCause.OUT_OF_SERVICE)
        if consensus.engine.is_behind():
            # This node answers a command when it applies it, which would be only after it has caught up.
            raise Unavailable(
                UnavailableCause.CATCHING_UP if consensus.engine.status().quorum else UnavailableCause.NO_QUORUM
            )

        def resolve(outcome: Result | Unavailable) -> None:
            answer(Unavailable(self._cause(outcome)) if isinstance(outcome, Unavailable) else outcome)

        deadline = consensus.clock.monotonic() + timeout_s
        consensus.proposer.submit(command, handlers.command_cost(command), deadline, resolve, client)

    def _cause(self, outcome: Unavailable) -> UnavailableCause:
        """The reason for a missing answer; the proposer itself knows only that the deadline has passed."""
        if outcome.cause is UnavailableCause.STOPPED or self._consensus.failed:
            return UnavailableCause.STOPPED
        if self._consensus.replica.out_of_service:
            return UnavailableCause.OUT_OF_SERVICE
        return UnavailableCause.DEADLINE if self._consensus.engine.status().quorum else UnavailableCause.NO_QUORUM
