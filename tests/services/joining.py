"""Invitations, and the requests of nodes that join."""

from typing import Any

import pytest
from cryptography.hazmat.primitives.asymmetric import ec

from cluster.state.core.commands import VERSION
from tests.support.services.certificates import Leaf
from tests.support.services.issuing import request_of
from tests.support.services.running_server import RunningServer
from watchword.join_token import JoinToken, decode
from watchword.v1 import cluster_pb2_grpc
from watchword.v1 import members_pb2 as messages

KEY = ec.generate_private_key(ec.SECP256R1())


@pytest.fixture
def operator(server: RunningServer) -> cluster_pb2_grpc.ClusterStub:
    return cluster_pb2_grpc.ClusterStub(server.channel("operator"))


async def invite(operator: cluster_pb2_grpc.ClusterStub, request_id: str = "invite", **fields: Any) -> JoinToken:
    answer = await operator.Invite(messages.InviteRequest(request_id=request_id, **fields))
    token = decode(answer.token)
    assert token.expires_ms == answer.expires_ms
    return token


def joiner(server: RunningServer, token: JoinToken) -> cluster_pb2_grpc.ClusterStub:
    return cluster_pb2_grpc.ClusterStub(server.channel_of(Leaf(token.key, token.certificate)))


def join_request(token: JoinToken, **changed: Any) -> messages.JoinRequest:
    fields = {
        "request_id": "join",
        "secret": token.secret,
        "name": "node-2",
        "client_address": "192.0.2.2:7400",
        "peer_address": "192.0.2.2:7401",
        "csr": request_of(KEY),
        "wants_kek": True,
        "command_version": VERSION,
    }
    return messages.JoinRequest(**{**fields, **changed})
