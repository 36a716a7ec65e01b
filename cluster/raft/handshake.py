"""The handshake of two nodes: the first frame in each direction on a new connection.

The dialing node sends its introduction. The other node answers with its own introduction, or with a refusal, and then
closes the connection. An introduction is valid only if the peer's certificate names the same cluster and member.
"""

from dataclasses import dataclass
from typing import Any

import msgpack

PROTOCOL_VERSION = 1
INTRODUCTION_BYTES_MAX = 1024
REASON_LENGTH_MAX = 200
PORT_MAX = 65_535
FIELDS_MAX = 16


class RefusedError(Exception):
    """The two nodes may not talk to each other. The message is for the logs of both."""


class RemovedError(RefusedError):
    """The node is a member that was removed. Its ID is never reused."""


class TwiceError(RefusedError):
    """Another process uses the same member id."""


_KINDS: dict[int, type[RefusedError]] = {1: RemovedError, 2: TwiceError}


@dataclass(frozen=True, slots=True)
class Introduction:
    """What a node says about itself. The ids are those of its certificate and its data file.

    Peers that do not know the node's address yet take it from `host` and `port`. `session` is random for each process.
    `intended` is the member that a dialing node wants to reach.
    `is_serving`: the node signs users in at this moment.
    """

    cluster_id: str
    incarnation_counter: int
    incarnation_id: str
    member_id: str
    host: str = ""
    port: int = 0
    session: str = ""
    version: int = PROTOCOL_VERSION
    intended: str = ""
    is_serving: bool = False


def encode_introduction(own: Introduction) -> bytes:
    identity = [own.version, own.cluster_id, own.incarnation_counter, own.incarnation_id, own.member_id]
    packed: bytes = msgpack.packb([*identity, own.host, own.port, own.session, own.intended, own.is_serving])
    return packed


def encode_refusal(error: Exception) -> bytes:
    """Encode a refusal: its reason and, if the other node has to act on it, its kind."""
    kind = next((number for number, known in _KINDS.items() if isinstance(error, known)), 0)
    packed: bytes = msgpack.packb([0, str(error)[:REASON_LENGTH_MAX], kind])
    return packed


def decode_introduction(frame: bytes) -> Introduction:
    """The introduction of the other node.

    Raises:
        RefusedError: the other node refuses the connection, or the frame is not an introduction.
        RemovedError, TwiceError: refusals to react to. The caller checks whether the other node may send them.
    """
    fields = _unpack_fields(frame)
    match fields:
        case [int(zero), str(reason), *more] if zero == 0:
            refusal = f"the peer refused this node: {reason[:REASON_LENGTH_MAX]!r}"
            kind = more[0] if more and type(more[0]) is int else 0
            raise _KINDS.get(kind, RefusedError)(refusal)
        case [int(version), *_] if version != PROTOCOL_VERSION:
            raise RefusedError(
                f"the peer uses protocol {version}, and this node {PROTOCOL_VERSION}; install the same release on both"
            )
        case [
            int(version),
            str(cluster_id),
            int(counter),
            str(incarnation_id),
            str(member_id),
            str(host),
            int(port),
            str(session),
            *more,  # a later release may add further fields
        ] if 0 <= port <= PORT_MAX:
            intended = more[0] if more and isinstance(more[0], str) else ""
            is_serving = len(more) > 1 and more[1] is True
            return Introduction(
                cluster_id, counter, incarnation_id, member_id, host, port, session, version, intended, is_serving
            )
        case _:
            raise RefusedError("the first frame is not an introduction")


def check_introduction(own: Introduction, other: Introduction, certified: tuple[str, str] | None) -> None:
    """Check whether `other` may talk to `own`. `certified`: cluster id and member id in the peer's certificate.

    Raises:
        RefusedError: the peer is of another cluster or incarnation, or its certificate belongs to another node.
    """
    if certified is None:
        raise RefusedError("the certificate is not a node's; put the node's own certificate into its configuration")
    if certified[0] != own.cluster_id or other.cluster_id != own.cluster_id:
        raise RefusedError(f"a node of another cluster, {other.cluster_id[:32]!r}; this one is {own.cluster_id}")
    if (other.incarnation_counter, other.incarnation_id) != (own.incarnation_counter, own.incarnation_id):
        raise RefusedError(
            f"a node of incarnation {other.incarnation_counter}, this one is of {own.incarnation_counter};"
            " a node left over from before a restore must join again"
        )
    if certified[1] != other.member_id:
        raise RefusedError(f"claims to be member {other.member_id[:32]!r}, but its certificate says {certified[1]}")


def _unpack_fields(frame: bytes) -> list[Any]:
    try:
        fields = msgpack.unpackb(frame, max_array_len=FIELDS_MAX, max_map_len=0, max_bin_len=0, max_ext_len=0)
    except (ValueError, msgpack.UnpackException) as error:
        raise RefusedError("the first frame is not an introduction") from error
    return fields if isinstance(fields, list) else []
