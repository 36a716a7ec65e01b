"""The notice with which a cluster that was made by a failover or a restore stops the nodes that it has replaced.

A notice is the first and only frame of a connection to a peer port, in place of an introduction. It counts only from a
node's certificate of the same cluster. Nodes send notices only if a failover or a real restore has recorded that in
their state, which a rehearsal and a drill never do, or if they are fenced themselves. This module is pure.
"""

from collections.abc import Callable, Collection
from typing import Annotated, Final, NamedTuple

import msgspec
from msgspec import Meta

# No introduction begins like these, so a release that doesn't know a mark refuses the frame.
_FAILOVER_MARK: Final = b"failover "
_RESTORE_MARK: Final = b"restore "
_Text = Annotated[str, Meta(pattern=r"^[!-~]{1,270}\Z")]


class Notice(msgspec.Struct, frozen=True, omit_defaults=True):
    """The incarnation that a failover or a restore began at `at_ms`, and the name and addresses of its first node."""

    counter: Annotated[int, Meta(ge=2, lt=2**31)]
    incarnation_id: Annotated[str, Meta(pattern=r"^[0-9a-f]{1,64}\Z")]
    at_ms: Annotated[int, Meta(ge=1, lt=2**45)]
    name: _Text
    client_address: _Text
    peer_address: _Text
    is_restore: bool = False


class IncarnationRank(NamedTuple):
    """The rank of an incarnation: the greater one wins. `failover_ms`: when the failover that began it was, or 0."""

    counter: int
    failover_ms: int
    incarnation_id: str


def fences(notice: Notice, own: IncarnationRank, lifted: Collection[str] = ()) -> bool:
    """Whether a node of the incarnation `own` must stop. `lifted`: the incarnations that root has told it to ignore.

    Of two failovers with the same number, which were made while the link was down, the later one wins. So exactly one
    of any two sides stops.
    """
    if notice.incarnation_id == own.incarnation_id or notice.incarnation_id in lifted:
        return False
    return IncarnationRank(notice.counter, notice.at_ms, notice.incarnation_id) > own


def may_announce(certified: tuple[str, str] | None, cluster_id: str, was_removed: Callable[[str], bool]) -> bool:
    """Whether a notice counts. `certified`: the cluster id and member id in the sender's certificate, if any."""
    if certified is None:
        return False
    certified_cluster_id, member_id = certified
    return certified_cluster_id == cluster_id and not was_removed(member_id)


def encode_notice(notice: Notice) -> bytes:
    return (_RESTORE_MARK if notice.is_restore else _FAILOVER_MARK) + msgspec.msgpack.encode(notice)


def decode_notice(frame: bytes) -> Notice | None:
    """Decode a notice. Returns None if the frame is not a valid one."""
    mark = _RESTORE_MARK if frame.startswith(_RESTORE_MARK) else _FAILOVER_MARK
    if not frame.startswith(mark):
        return None
    try:
        notice = msgspec.msgpack.decode(frame[len(mark) :], type=Notice)
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
        return None
    return notice if notice.is_restore == (mark == _RESTORE_MARK) else None
