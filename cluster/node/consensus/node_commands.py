"""Proposes commands in the name of this node (`…/node/MEMBER`), not in that of a client."""

from collections.abc import Callable
from typing import Final

from cluster.node.consensus.proposer import Proposer, QueueFull, Unavailable
from cluster.state import handlers
from cluster.state.apply import State
from cluster.state.core import codec
from cluster.state.core.commands import Command
from cluster.state.core.names import CertificateIdentity
from cluster.state.core.results import Result
from cluster.state.members.versions import can_propose

ANSWER_S: Final = 5.0


class NodeCommands:
    """Proposes this node's own commands. `state()` returns the current state, which a snapshot may replace."""

    def __init__(
        self, member_id: str, proposer: Proposer[Result], state: Callable[[], State], monotonic: Callable[[], float]
    ) -> None:
        self._member_id = member_id
        self._proposer = proposer
        self._state = state
        self._monotonic = monotonic

    def submit(
        self,
        command: Command,
        request_id: str,
        answered: Callable[[Result | Unavailable], None],
        *,
        version: int | None = None,
    ) -> bool:
        """Propose a command. `answered` is called once, within ANSWER_S.

        Returns False if the node's queue is full, or if not all nodes know the command; then `answered` is never
        called. Only a rise has a `version`. The index of the last applied entry is added to the request id, so that the
        same command later is another request.
        """
        state = self._state()
        if version is None and not can_propose(state, command):
            return False
        packed = codec.pack(
            command,
            request_id=f"{request_id}-{state.position.index}",
            client=CertificateIdentity(state.identity.cluster_id, "node", self._member_id).uri,
            version=version,
        )
        try:
            self._proposer.submit(packed, handlers.command_cost(packed), self._monotonic() + ANSWER_S, answered)
        except QueueFull:
            return False
        return True
