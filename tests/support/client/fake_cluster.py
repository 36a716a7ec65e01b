"""Fake nodes: they send the answers that a test sets, over real mutual TLS, and record the requests."""

import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import grpc
import pytest
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass
from google.rpc.status_pb2 import Status
from grpc_status import rpc_status

from cluster.services.errors import CallError
from tests.support.services.certificates import Authority, Leaf, client_uri
from watchword.profile import Profile, load_profile
from watchword.v1 import (
    administration_pb2,
    authentication_pb2,
    backup_pb2,
    challenges_pb2,
    cluster_pb2,
    console_pb2,
    errands_pb2,
    events_pb2,
    people_pb2,
    phones_pb2,
    site_pb2,
)

MODULES = (
    *(authentication_pb2, administration_pb2, backup_pb2, challenges_pb2, cluster_pb2, events_pb2, console_pb2),
    errands_pb2,
    people_pb2,
    phones_pb2,
    site_pb2,
)

# How a node handles one VerifyStream: from the messages that arrive to those that it sends.
Streaming = Callable[[Iterator[authentication_pb2.VerifyBatch], grpc.ServicerContext], Iterator[Message]]
Answer = Message | CallError | Callable[[Any], Message] | grpc.StatusCode
HANG = "hang"


class _Refusal(grpc.Status):
    """The status that a node ends a call with."""

    def __init__(self, code: grpc.StatusCode, details: str, trailing_metadata: tuple[Any, ...]) -> None:
        self.code, self.details, self.trailing_metadata = code, details, trailing_metadata


class FakeNode(grpc.GenericRpcHandler):
    """One node.

    - `answers` has a list for each method. Each call uses the next element, and the last one is used again and again.
    - `requests` has the method and the message of each call.
    - `streaming` handles VerifyStream calls, `streams` counts them, and `batches` has their messages.
    """

    def __init__(self, authority: Authority, host: str = "127.0.0.1", port: int = 0, name: str = "") -> None:
        self.answers: dict[str, list[Answer | str]] = {}
        self.requests: list[tuple[str, Any]] = []
        self.streaming: Streaming | None = None
        self.batches: list[authentication_pb2.VerifyBatch] = []
        self.streams = 0
        self.incarnation = ""  # sent with every answer, unless it is empty
        self.reported: str | bytes | None = None  # the incarnation that the last single call named
        self.certificate = b""  # of that call
        self._released = threading.Event()
        self._methods = {
            f"/{service.full_name}/{method.name}": method
            for module in MODULES
            for service in module.DESCRIPTOR.services_by_name.values()
            for method in service.methods
        }
        leaf = authority.leaf("watchword://c0/node/d0", host=name or host)
        credentials = grpc.ssl_server_credentials(
            [(leaf.key_pem, leaf.certificate_pem)], authority.certificate_pem, require_client_auth=True
        )
        self._server = grpc.server(ThreadPoolExecutor(8))
        self._server.add_generic_rpc_handlers((self,))
        self.endpoint = f"{host}:{self._server.add_secure_port(f'{host}:{port}', credentials)}"
        self._server.start()

    def service(self, handler_call_details: grpc.HandlerCallDetails) -> Any:
        method = self._methods.get(handler_call_details.method)
        if method is None:
            return None  # gRPC answers UNIMPLEMENTED, as an older node does to Calls.Stream
        if method.client_streaming:
            return grpc.stream_stream_rpc_method_handler(
                self._stream, authentication_pb2.VerifyBatch.FromString, lambda message: message.SerializeToString()
            )

        if method.server_streaming:

            def answers(request: Any, context: grpc.ServicerContext) -> Iterator[Message]:
                self.requests.append((method.name, request))
                if isinstance(
                    self.answers[method.name][0], Message
                ):  # a node that refuses a call sends no initial metadata
                    context.send_initial_metadata(self._metadata)
                for each in self.answers[method.name]:
                    if each == HANG:
                        self._hang(context)
                    if isinstance(each, CallError):
                        context.abort_with_status(self._refusal(each))
                    assert isinstance(each, Message)
                    yield each

            return grpc.unary_stream_rpc_method_handler(
                answers, GetMessageClass(method.input_type).FromString, lambda message: message.SerializeToString()
            )

        def answer(request: Any, context: grpc.ServicerContext) -> Message:
            self.requests.append((method.name, request))
            self.reported = dict(context.invocation_metadata()).get("watchword-incarnation")
            self.certificate = next(iter(context.auth_context()["x509_pem_cert"]))
            context.set_trailing_metadata(self._metadata)
            remaining = self.answers[method.name]
            chosen = remaining.pop(0) if len(remaining) > 1 else remaining[0]
            if chosen == HANG:
                self._hang(context)
            if isinstance(chosen, CallError):
                context.abort_with_status(self._refusal(chosen))
            if isinstance(chosen, grpc.StatusCode):
                context.abort(chosen, "")
            return chosen(request) if callable(chosen) else chosen

        return grpc.unary_unary_rpc_method_handler(
            answer, GetMessageClass(method.input_type).FromString, lambda message: message.SerializeToString()
        )

    def _hang(self, context: grpc.ServicerContext) -> None:
        ended = threading.Event()
        if context.add_callback(ended.set):
            ended.wait()
        context.abort(grpc.StatusCode.CANCELLED, "released")

    def _stream(
        self, batches: Iterator[authentication_pb2.VerifyBatch], context: grpc.ServicerContext
    ) -> Iterator[Message]:
        self.streams += 1
        context.send_initial_metadata(self._metadata)
        if self.streaming is None:
            context.abort(grpc.StatusCode.UNIMPLEMENTED, "Method not found!")

        def recorded() -> Iterator[authentication_pb2.VerifyBatch]:
            for batch in batches:
                self.batches.append(batch)
                yield batch

        yield from self.streaming(recorded(), context)

    @property
    def _metadata(self) -> tuple[tuple[str, str], ...]:
        return (("watchword-incarnation", self.incarnation),) if self.incarnation else ()

    def _refusal(self, error: CallError) -> _Refusal:
        status = rpc_status.to_status(Status.FromString(error.status_bytes()))
        return _Refusal(status.code, status.details, (*status.trailing_metadata, *self._metadata))

    def wait_until_released(self) -> None:
        """Hang until the end of the test."""
        self._released.wait()

    def asked(self, method: str) -> list[Any]:
        return [request for name, request in self.requests if name == method]

    def stop(self) -> None:
        self._released.set()
        self._server.stop(None).wait()


def write_profile(
    directory: Path, authority: Authority, endpoints: Sequence[str], leaf: Leaf | None = None, **fields: str
) -> Path:
    """Write a profile, and the files that it names beside it; return its path."""
    directory.mkdir(parents=True, exist_ok=True)
    leaf = leaf or authority.leaf(client_uri("alice"))
    (directory / "ca.pem").write_bytes(authority.certificate_pem)
    (directory / "client.pem").write_bytes(leaf.certificate_pem)
    (directory / "client.key").write_bytes(leaf.key_pem)
    named = {"ca_file": "ca.pem", "certificate_file": "client.pem", "key_file": "client.key", **fields}
    lines = [f"endpoints = {list(endpoints)}", *(f'{name} = "{value}"' for name, value in named.items())]
    path = directory / "client.toml"
    path.write_text("\n".join(lines))
    return path


class FakeCluster:
    """Fake nodes with certificates from one authority."""

    def __init__(self, directory: Path, authority: Authority) -> None:
        self.authority = authority
        self.nodes: list[FakeNode] = []
        self._directory = directory

    def start(self, count: int) -> list[FakeNode]:
        started = [FakeNode(self.authority) for _ in range(count)]
        self.nodes += started
        return started

    def profile_path(self, *more: str, leaf: Leaf | None = None) -> Path:
        endpoints = [*(node.endpoint for node in self.nodes), *more]
        return write_profile(self._directory, self.authority, endpoints, leaf)

    def profile(self, *more: str) -> Profile:
        return load_profile(self.profile_path(*more))

    def stop(self) -> None:
        for node in self.nodes:
            node.stop()


@pytest.fixture(scope="session")
def authority() -> Authority:
    return Authority()


@pytest.fixture
def fake_cluster(tmp_path: Path, authority: Authority) -> Iterator[FakeCluster]:
    cluster = FakeCluster(tmp_path / "profile", authority)
    yield cluster
    cluster.stop()
