"""One connection between two nodes, after the TLS handshake: first the introductions, then frames.

dialling side                           accepting side
Dialled: sends its introduction   --->  Accepted: checks it against the certificate
checks the answer                 <---  its own introduction, or a refusal and the end
sends frames                      --->  receives frames
"""

import asyncio
import ssl
from dataclasses import replace
from typing import Protocol, cast

from cluster.raft.fence_notice import Notice, decode_notice, may_announce
from cluster.raft.framing import FrameDecoder, FramingError, encode_frame
from cluster.raft.handshake import (
    INTRODUCTION_BYTES_MAX,
    Introduction,
    RefusedError,
    RemovedError,
    TwiceError,
    check_introduction,
    decode_introduction,
    encode_introduction,
    encode_refusal,
)

# How long a refused peer has to read the reason.
REFUSAL_LINGERS_S = 0.2


class FrameLimits(Protocol):
    @property
    def frame_bytes_max(self) -> int: ...


class ConnectionOwner(Protocol):
    """The interface of `Links` for its connections."""

    own: Introduction

    @property
    def settings(self) -> FrameLimits: ...
    def identify(self, certificate: bytes, /) -> tuple[str, str] | None: ...
    def receive(self, member_id: str, frame: bytes, /) -> None: ...
    def admits(self, introduction: Introduction) -> bool: ...
    def has_other_process(self, introduction: Introduction, host: str) -> bool: ...
    def on_other_process_reported(self, by: str) -> None: ...
    def was_removed(self, member_id: str, /) -> bool: ...
    def told_of_removal(self, by: str) -> None: ...
    def told_of_failover(self, notice: Notice, /) -> None: ...
    def on_connection_opened(self, connection: PeerConnection, member_id: str) -> None: ...
    def on_connection_ended(self, connection: PeerConnection, member_id: str | None) -> None: ...
    def warn(self, event: str, about: str, **fields: object) -> None: ...


class PeerConnection(asyncio.Protocol):
    """The common part of both sides: transport, decoder, and end."""

    def __init__(self, owner: ConnectionOwner) -> None:
        loop = asyncio.get_running_loop()
        self._owner = owner
        self._transport: asyncio.Transport | None = None
        self._decoder = FrameDecoder(INTRODUCTION_BYTES_MAX)
        self._ended = False
        self.member_id: str | None = None  # set after the introduction
        self.refusal: str | None = None
        self.introduced: asyncio.Future[None] = loop.create_future()
        self.closed: asyncio.Future[None] = loop.create_future()

    @property
    def is_open(self) -> bool:
        return self.member_id is not None and not self._ended

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)  # uvloop's class does not inherit from asyncio's
        if self._ended:
            self._transport.abort()

    def data_received(self, data: bytes) -> None:
        if self._ended or self.refusal is not None:
            return
        self._decoder.feed(data)
        try:
            while not self._ended and self.refusal is None and (frame := self._decoder.next_frame()) is not None:
                if self.member_id is None:
                    self._on_introduction(frame)
                else:
                    self._on_frame(frame)
        except (RefusedError, FramingError) as error:
            self._refuse(error)

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002 - the parameter belongs to the interface
        self.end()

    def end(self) -> None:
        """Close at once. Queued frames are lost."""
        if self._ended:
            return
        self._ended = True
        if self._transport is not None:
            self._transport.abort()
        self._wake_waiters()
        self._owner.on_connection_ended(self, self.member_id)

    def _wake_waiters(self) -> None:
        for future in (self.introduced, self.closed):
            if not future.done():
                future.set_result(None)

    def _open(self, member_id: str) -> None:
        self.member_id = member_id
        self._decoder.bytes_max = self._owner.settings.frame_bytes_max
        self._owner.on_connection_opened(self, member_id)
        if not self.introduced.done():
            self.introduced.set_result(None)

    def _check_introduction(self, frame: bytes) -> Introduction:
        other = decode_introduction(frame)
        check_introduction(self._owner.own, other, self._read_certified_identity())
        return other

    def _read_certified_identity(self) -> tuple[str, str] | None:
        """The cluster id and member id in the other side's certificate."""
        assert self._transport is not None, "frames come after the connection"
        tls: ssl.SSLObject = self._transport.get_extra_info("ssl_object")
        certificate = tls.getpeercert(binary_form=True)
        return self._owner.identify(certificate) if certificate else None

    def _on_introduction(self, frame: bytes) -> None:
        raise NotImplementedError

    def _on_frame(self, frame: bytes) -> None:
        raise NotImplementedError

    def _refuse(self, error: Exception) -> None:
        self.refusal = str(error)
        self.end()


class OutgoingConnection(PeerConnection):
    """A connection that this node dialled; it sends on it."""

    def __init__(self, owner: ConnectionOwner, expected: str) -> None:
        super().__init__(owner)
        self._expected = expected
        self.another_answered = False
        self._waiting: list[bytes] = []
        self._waiting_bytes = 0

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        if self._transport is not None and not self._ended:
            self._transport.write(encode_frame(encode_introduction(replace(self._owner.own, intended=self._expected))))

    def connection_lost(self, exc: Exception | None) -> None:
        if self.member_id is None and self.refusal is None and not self._ended:
            # This also happens if the other side's TLS refuses our certificate.
            self.refusal = "the peer closed the connection before it introduced itself; see the peer's log"
        super().connection_lost(exc)

    def send(self, framed: bytes, waiting_bytes_max: int) -> bool:
        """Queue a length-prefixed frame. Returns False if the send buffer is full.

        All frames of one event loop iteration are written together.
        """
        assert self._transport is not None, "opened connections have a transport"
        self._waiting_bytes += len(framed)
        if self._transport.get_write_buffer_size() + self._waiting_bytes > waiting_bytes_max:
            return False
        if not self._waiting:
            asyncio.get_running_loop().call_soon(self._flush)
        self._waiting.append(framed)
        return True

    def _flush(self) -> None:
        waiting = self._waiting
        self._waiting = []
        self._waiting_bytes = 0
        if self._transport is not None and not self._ended:
            self._transport.write(b"".join(waiting))

    def _on_introduction(self, frame: bytes) -> None:
        other = self._check_introduction(frame)
        if other.member_id != self._expected:
            self.another_answered = True
            raise RefusedError(
                f"member {other.member_id} answers at its address; correct the address of one of the two"
            )
        self._open(other.member_id)

    def _refuse(self, error: Exception) -> None:
        expected_identity = (self._owner.own.cluster_id, self._expected)
        actionable = (
            isinstance(error, RemovedError | TwiceError) and self._read_certified_identity() == expected_identity
        )
        super()._refuse(error)
        if actionable and isinstance(error, RemovedError):
            self._owner.told_of_removal(self._expected)
        elif actionable:
            self._owner.on_other_process_reported(self._expected)

    def _on_frame(self, frame: bytes) -> None:
        raise RefusedError(f"the peer sent {len(frame)} bytes on a connection on which only this node sends")


class IncomingConnection(PeerConnection):
    """A connection that this node accepted; it receives on it."""

    def __init__(self, owner: ConnectionOwner, host: str) -> None:
        super().__init__(owner)
        self.host = host
        self.session = ""
        self.was_serving = False  # when it connected
        self.received_at = 0.0

    def _on_introduction(self, frame: bytes) -> None:
        if (notice := decode_notice(frame)) is not None:
            self._on_failover_notice(notice)
            return
        other = self._check_introduction(frame)
        if self._owner.was_removed(other.member_id):
            raise RemovedError(f"member {other.member_id} was removed from this cluster")
        if other.intended not in {"", self._owner.own.member_id}:
            # The peer wants a member that had this address before. Opening this connection would end its good one.
            self._decline("the connection is meant for another member", encode_introduction(self._owner.own))
            return
        if self._owner.has_other_process(other, self.host):
            raise TwiceError(f"another process of member {other.member_id} is connected; never run a copy of a node")
        if not self._owner.admits(other):
            raise RefusedError(f"member {other.member_id} is not a member of this cluster; it must join first")
        self.session = other.session
        self.was_serving = other.is_serving
        assert self._transport is not None, "frames come after the connection"
        self._transport.write(encode_frame(encode_introduction(self._owner.own)))
        self._open(other.member_id)

    def _on_failover_notice(self, notice: Notice) -> None:
        if not may_announce(self._read_certified_identity(), self._owner.own.cluster_id, self._owner.was_removed):
            raise RefusedError("the notice of a failover is not from a node of this cluster")
        self._owner.told_of_failover(notice)
        self.end()

    def _on_frame(self, frame: bytes) -> None:
        assert self.member_id is not None, "frames come after the introduction"
        self.received_at = asyncio.get_running_loop().time()
        self._owner.receive(self.member_id, frame)

    def _refuse(self, error: Exception) -> None:
        """Log the reason here, and send it to the peer, whose operator will look into its own log first."""
        reason = str(error)
        self._owner.warn("peer_refused", self.member_id or self.host, reason=reason)
        self._decline(reason, encode_refusal(error))

    def _decline(self, reason: str, answer: bytes) -> None:
        self.refusal = reason
        if self._transport is None or self.member_id is not None:
            self.end()
            return
        self._transport.write(encode_frame(answer))
        asyncio.get_running_loop().call_later(REFUSAL_LINGERS_S, self.end)
