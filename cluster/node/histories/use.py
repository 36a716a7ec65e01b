"""Says which log entries and records show that a history was in use. It is pure.

A *use* is a sign-in, or a change of users. Nodes, agents and connectors write as soon as they run, even on a spare
machine that nobody knows of, so their entries show nothing.
"""

from collections.abc import Collection, Iterable, Iterator
from typing import Final

from cluster.raft import entries as raft_entries
from cluster.raft.errors import FrameRefused
from cluster.state.apply import Record, State
from cluster.state.clients.records import ROLES
from cluster.state.core import codec
from cluster.state.core.commands import Effect
from cluster.state.core.names import services_of
from cluster.state.core.records import COMMAND_VERSION_MAX, Role
from cluster.state.handlers import CURRENT
from cluster.state.site.declarations import CONNECTORS
from cluster.state.tokens.records import TOKENS
from datastore.segment import JournalEntry

_KINDS_OF_USE: Final = frozenset(
    kind for kind, row in CURRENT.rows.items() if row.command.ACCESS.effect not in {None, Effect.NONE}
)


def list_connector_clients(state: State) -> frozenset[str]:
    """The identities of the directory connectors that were set up by hand."""
    clients = (key.decode() for key in state.keys(ROLES))
    return frozenset(client for client in clients if Role.CONNECTOR in state.roles_of(client))


def list_uses_in_log(entries: Iterable[JournalEntry], after_ms: int, connectors: Collection[str]) -> Iterator[int]:
    """The times of the uses after `after_ms`, in order. `connectors` is from `list_connector_clients`."""
    for entry in entries:
        try:
            unpacked = raft_entries.unpack(entry.data)
        except FrameRefused:  # a later release has written it
            continue
        stamp_ms = unpacked.stamp_ms or 0
        commands = (command for group in unpacked.groups for command in codec.unpack_group(group.payload) or ())
        if stamp_ms > after_ms and any(_is_use(command, connectors) for command in commands):
            yield stamp_ms


def _is_use(command: bytes, connectors: Collection[str]) -> bool:
    envelope = codec.unpack(command, COMMAND_VERSION_MAX)
    if envelope is None or envelope.kind not in _KINDS_OF_USE or envelope.client in connectors:
        return False
    services = services_of(envelope.client.split("/", 3)[-1])
    return not services or not CONNECTORS.keys() >= set(services)


def list_uses_in_backup(records: Iterable[Record], after_ms: int) -> Iterator[int]:
    """The times after `after_ms` at which tokens were added or last used. The archive may lack those entries."""
    for table, _, packed in records:
        if table == TOKENS.name:
            token = TOKENS.decode(packed)
            yield from (at_ms for at_ms in (token.created_ms, token.last_used_ms) if at_ms > after_ms)
