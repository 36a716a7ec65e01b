"""Key rotation: its stages, refusals that name the nodes, and wrong input."""

from typing import Any

import grpc
import pytest
from grpc import aio

from cluster.state.core.codec import pack, pack_group
from cluster.state.core.commands import VERSION, Command
from cluster.state.members.commands import FinishKeyExchange, ReportMember
from cluster.state.members.key_rotation import rotation
from tests.services.joining import invite, join_request, joiner, operator
from tests.support.services.certificates import CLUSTER_ID, client_uri
from tests.support.services.direct_node import MEMBER_ID, DirectNode
from tests.support.services.issuing import node, server
from tests.support.services.running_server import RunningServer, field_of, reason_of
from watchword.v1 import keys_pb2 as messages
from watchword.v1.cluster_pb2_grpc import ClusterStub

__all__ = ["node", "operator", "server"]

OLD, NEW = "0" * 16, "b1" * 8
NODE_URI = f"watchword://{CLUSTER_ID}/node/{MEMBER_ID}"


def as_node(node: DirectNode, command: Command) -> None:
    index = node.state.position.index + 1
    packed = pack(command, request_id=f"own-{index}", client=NODE_URI)
    ((result,),) = node.state.apply(index, 1, node.now_ms, [pack_group([packed])])
    assert result.code == 0


def report(node: DirectNode, number: int, *keks: str) -> None:
    as_node(node, ReportMember(VERSION, "1", keks, number))


async def rotate(operator: ClusterStub, request_id: str, kek_id: str = "") -> messages.KeyStatus:
    request = messages.RotateKeysRequest(request_id=request_id, kek_id=kek_id)
    return (await operator.RotateKeys(request)).keys


async def refused(call: Any) -> aio.AioRpcError:
    with pytest.raises(aio.AioRpcError) as raised:
        await call
    return raised.value


async def test_a_key_encryption_key_is_exchanged(node: DirectNode, operator: ClusterStub) -> None:
    report(node, 0, OLD, NEW)
    keys = await rotate(operator, "one", NEW)
    assert (keys.number, keys.kek_id, keys.previous_kek_id, keys.done) == (1, NEW, OLD, False)
    assert (keys.rotated_by, keys.rotated_ms) == (client_uri("operator"), node.now_ms)
    assert [(each.id, each.done, list(each.kek_ids)) for each in keys.nodes] == [("node-1", False, [OLD, NEW])]
    report(node, 1, OLD, NEW)
    as_node(node, FinishKeyExchange(1))
    report(node, 2, NEW)
    assert await rotate(operator, "one", NEW) == (await operator.GetKeys(messages.GetKeysRequest())).keys, "a retry"
    keys = (await operator.GetKeys(messages.GetKeysRequest())).keys
    assert (keys.number, keys.retired_kek_id, keys.previous_kek_id, keys.done) == (2, OLD, "", True)


async def test_a_refusal_names_the_nodes_and_changes_nothing(node: DirectNode, operator: ClusterStub) -> None:
    report(node, 0, OLD)
    error = await refused(rotate(operator, "one", NEW))
    assert (error.code(), reason_of(error)) == (grpc.StatusCode.FAILED_PRECONDITION, "KEK_NOT_HELD")
    assert "is missing on node-1" in (error.details() or "")
    error = await refused(rotate(operator, "two", OLD))
    assert reason_of(error) == "KEK_IN_FORCE"
    assert rotation(node.state).number == 0
    await rotate(operator, "three")
    error = await refused(rotate(operator, "four"))
    assert (error.code(), reason_of(error)) == (grpc.StatusCode.FAILED_PRECONDITION, "ROTATION_PENDING")
    assert "waiting for node-1" in (error.details() or "")
    assert rotation(node.state).number == 1


@pytest.mark.parametrize("kek_id", [NEW.upper(), NEW[1:], NEW + "0", "0x" + NEW[2:], " " * 16, "k" * 60_000])
async def test_an_invalid_key_id_is_refused(node: DirectNode, operator: ClusterStub, kek_id: str) -> None:
    error = await refused(rotate(operator, "one", kek_id))
    assert (error.code(), field_of(error)) == (grpc.StatusCode.INVALID_ARGUMENT, "kek_id")
    assert kek_id not in (error.details() or "")
    assert rotation(node.state).number == 0


async def test_other_roles_are_refused(server: RunningServer, node: DirectNode) -> None:
    for role in ("helpdesk", "auditor", "frontend", "connector"):
        error = await refused(rotate(ClusterStub(server.channel(role)), "one"))
        assert error.code() is grpc.StatusCode.PERMISSION_DENIED
    assert rotation(node.state).number == 0
    assert (await ClusterStub(server.channel("auditor")).GetKeys(messages.GetKeysRequest())).keys.kek_id == OLD


async def test_a_node_with_another_key_cannot_join_and_does_not_use_up_its_token(
    server: RunningServer, node: DirectNode, operator: ClusterStub
) -> None:
    report(node, 0, OLD, NEW)
    token = await invite(operator)
    await rotate(operator, "rotate", NEW)
    late = join_request(token, wants_kek=False, kek_id=OLD)
    error = await refused(joiner(server, token).Join(late))
    assert (error.code(), reason_of(error)) == (grpc.StatusCode.FAILED_PRECONDITION, "KEK_NOT_IN_FORCE")
    assert NEW in (error.details() or "")
    assert (await joiner(server, token).Join(join_request(token, wants_kek=False, kek_id=NEW))).member_id
