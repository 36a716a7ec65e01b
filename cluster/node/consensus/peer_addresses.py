"""Addresses of members that joined after this node's data file was written.

At a start, the log names such members, but their addresses are in records that are applied only once there is a leader.
Without their addresses, nodes that were stopped together might not find each other to elect one. So the addresses are
read from the unapplied commands.
"""

from collections.abc import Iterable, Mapping

from cluster.raft import entries as envelopes
from cluster.raft.links import PeerAddress
from cluster.state.apply import State
from cluster.state.core import codec
from cluster.state.core.command_registry import CommandRegistry
from cluster.state.core.names import parse_address
from cluster.state.members import reads as member_reads
from cluster.state.members.commands import AddMember, Join
from datastore.segment import JournalEntry


def addresses_in(entries: Iterable[JournalEntry], vocabulary: CommandRegistry) -> dict[str, PeerAddress]:
    """The addresses in all commands that add a member, by member id, whether or not the commands succeed.

    A wrong address does no harm: the certificate of the node that answers there proves its identity. The entries come
    from the journal, which has verified them.
    """
    addresses: dict[str, PeerAddress] = {}
    for entry in entries:
        for group in envelopes.unpack(entry.data).groups:
            for packed in codec.unpack_group(group.payload) or ():
                if codec.kind_of(packed) in (AddMember.KIND, Join.KIND):
                    addresses |= _address_in(packed, vocabulary)
    return addresses


def own_address(state: State, member_id: str, unapplied: Mapping[str, PeerAddress], listening: str) -> PeerAddress:
    """The address at which peers reach this node: that of its record or of its unapplied join, or else `listening`.

    Behind NAT they differ.
    """
    member = member_reads.members(state).get(member_id)
    if member is None and member_id in unapplied:
        return unapplied[member_id]
    return PeerAddress(*parse_address(listening if member is None else member.peer_address))


def _address_in(packed: bytes, vocabulary: CommandRegistry) -> dict[str, PeerAddress]:
    try:
        envelope = codec.unpack(packed, vocabulary.version)
    except codec.Newer:
        return {}  # applying it will report that
    match envelope and vocabulary.decode(envelope), envelope:
        case AddMember(member_id=member_id, peer_address=address), _:
            pass
        case Join(peer_address=address), codec.Envelope(generated=generated):
            member_id = generated.hex()
        case _:
            return {}
    try:
        return {member_id: PeerAddress(*parse_address(address))}
    except ValueError:  # apply refuses such an address
        return {}
