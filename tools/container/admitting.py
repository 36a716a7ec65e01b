"""A container with a node admits a listed peer that has none.

It joins on the peer's behalf, with the name and the addresses from its own list. So the peer gets only a certificate
for its own key: neither a join token nor the key-encryption key.
"""

import asyncio
from collections.abc import Iterable
from typing import Final

from agent.machine.client_files import PROFILE
from agent.machine.container import Layout, name_of
from cluster.node.clock import system_wall_ms
from cluster.state.core.commands import VERSION
from cluster.state.core.names import Address
from tools.container.layout import node_options
from tools.container.peers import Question
from tools.nodes.joining import ask_to_join
from watchword import join_token
from watchword.errors import FailedPrecondition, NoQuorum, NotFound, Unavailable
from watchword.internal_client import InternalClient
from watchword.paths import exists
from watchword.profile import load_profile
from watchword.v1.cluster_pb2 import NODE_ROLE_LEADER, NODE_ROLE_UNREACHABLE, GetStatusResponse
from watchword.v1.members_pb2 import JoinResponse

CALL_S: Final = 30.0
STATUS_S: Final = 3.0
TOKEN_MARGIN_MS: Final = 120_000


def listed_peer(layout: Layout, question: Question) -> Address:
    """The other peer that asks. Raises FailedPrecondition."""
    peer = next((each for each in layout.peers if str(each) == question.peer and each != layout.own), None)
    if peer is None:
        raise FailedPrecondition(f"WATCHWORD_PEERS of {layout.own.host} does not list this container")
    if question.command_version < VERSION:
        raise FailedPrecondition(f"{layout.own.host} runs a newer release")
    return peer


def member_to_replace(statuses: Iterable[GetStatusResponse], name: str) -> str | None:
    """The id of the member with this name, if there is one and it is offline.

    Only the leader hears from all members, so its view decides. Raises Unavailable or FailedPrecondition.
    """
    answered = list(statuses)
    leader = next((each for each in answered if each.quorum and each.node.role == NODE_ROLE_LEADER), None)
    if leader is None:
        raise NoQuorum("the cluster has no quorum", advice="if its other volumes are lost, use `watchword failover`")
    members = (leader.node, *leader.peers)
    former = next((each for each in members if each.id == name), None)
    if any(each.node.id == name for each in answered) or (former and former.role != NODE_ROLE_UNREACHABLE):
        raise FailedPrecondition(f"another container runs as {name}")
    if any(not each.voter for each in members if each.id != name):
        raise Unavailable("another node is joining")
    return former.member_id if former else None


class Admitting:
    """Admits one peer at a time."""

    def __init__(self, layout: Layout, kek_id: str) -> None:
        self._layout = layout
        self._kek_id = kek_id
        self._busy = asyncio.Lock()
        # A cluster keeps only 64 invitations, and a peer asks again and again. So an unused one is kept.
        self._token: join_token.JoinToken | None = None

    async def admit(self, question: Question) -> JoinResponse:
        """Raises WatchwordError, whose message is for the peer's log."""
        peer = listed_peer(self._layout, question)
        if self._busy.locked() or not exists(self._layout.operator):
            raise Unavailable(f"{self._layout.own.host} is busy, or its node does not serve")
        async with (
            self._busy,
            InternalClient(load_profile(self._layout.operator / PROFILE), timeout_s=CALL_S) as client,
        ):
            answers = (await client.get_statuses(timeout_s=STATUS_S)).values()
            former = member_to_replace((each for each in answers if not isinstance(each, Exception)), name_of(peer))
            if (await client.get_keys()).kek_id != self._kek_id:
                raise FailedPrecondition("WATCHWORD_KEK_FILE is not the key that the cluster uses now")
            if self._token is None or self._token.expires_ms < system_wall_ms() + TOKEN_MARGIN_MS:
                self._token = join_token.decode((await client.invite()).token)
            if former is not None:
                await client.remove_member(former)
            node = node_options(self._layout, peer).node
            try:
                joined = await ask_to_join(self._token, node, question.csr, kek_id=self._kek_id)
            except (FailedPrecondition, NotFound) as error:
                if error.reason in {"INVITATION_SPENT", "NO_INVITATION"}:
                    self._token = None
                raise
            self._token = None
            return joined
