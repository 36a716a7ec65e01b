"""Members of the cluster: joining tokens, joining, removal, leadership, and wrong input."""

import asyncio
from collections.abc import Callable
from typing import Any

import grpc
import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from grpc import aio
from grpc_health.v1 import health_pb2, health_pb2_grpc

from cluster.services import limits
from cluster.services.core.node_interfaces import Unavailable, UnavailableCause
from cluster.state.clients import reads as client_reads
from cluster.state.core.codec import pack, pack_group
from cluster.state.core.commands import VERSION
from cluster.state.core.records import Role
from cluster.state.genesis import build_joining_state
from cluster.state.members import reads as member_reads
from cluster.state.members.commands import SettleMember
from cluster.state.members.records import INVITATIONS_MAX
from tests.services.joining import KEY, invite, join_request, joiner, operator
from tests.services.stream_node import until
from tests.support.services.certificates import CLUSTER_ID, Leaf
from tests.support.services.direct_node import MEMBER_ID, DirectNode
from tests.support.services.issuing import ClusterAuthority, node, request_of, server
from tests.support.services.running_server import RunningServer, field_of, reason_of, run_server
from watchword.v1 import administration_pb2, administration_pb2_grpc, cluster_pb2, cluster_pb2_grpc
from watchword.v1 import members_pb2 as messages

__all__ = ["node", "operator", "server"]

NODE_URI = f"watchword://{CLUSTER_ID}/node/{MEMBER_ID}"


async def error_of(call: Any) -> aio.AioRpcError:
    with pytest.raises(aio.AioRpcError) as raised:
        await call
    return raised.value


def configure(node: DirectNode, *voters: str) -> None:
    """Apply a configuration, as an entry of the leader does."""
    node.state.configure(node.state.position.index + 1, 1, node.now_ms, sorted(voters), [])


async def joined(server: RunningServer, node: DirectNode, operator: cluster_pb2_grpc.ClusterStub) -> str:
    answer = await joiner(server, token := await invite(operator)).Join(join_request(token))
    configure(node, MEMBER_ID, answer.member_id)
    member_id: str = answer.member_id
    return member_id


async def test_a_machine_joins_with_a_token_alone(
    server: RunningServer, operator: cluster_pb2_grpc.ClusterStub
) -> None:
    token = await invite(operator)
    assert (token.cluster_id, token.endpoints) == (CLUSTER_ID, ("127.0.0.1:7001",))
    assert token.ca == server.authority.certificate_pem
    answer = await joiner(server, token).Join(join_request(token))
    certificate = x509.load_pem_x509_certificate(answer.certificate_chain)
    names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    assert names.get_values_for_type(x509.UniformResourceIdentifier) == [
        f"watchword://{CLUSTER_ID}/node/{answer.member_id}"
    ], "only the key is taken from the signing request"
    assert [str(address) for address in names.get_values_for_type(x509.IPAddress)] == ["192.0.2.2"]
    assert certificate.public_key() == KEY.public_key()
    assert answer.kek == "the key-encryption key"
    assert {(member.name, member.voter) for member in answer.members} == {("node-1", True), ("node-2", False)}


async def test_additional_names_are_in_the_certificate(
    server: RunningServer, operator: cluster_pb2_grpc.ClusterStub
) -> None:
    """For example, the name of a load balancer that passes TLS through."""
    token = await invite(operator)
    hosts = ["vpn.example", "2001:db8::7", "192.0.2.100", "node_1"]
    answer = await joiner(server, token).Join(join_request(token, hosts=hosts))
    certificate = x509.load_pem_x509_certificate(answer.certificate_chain)
    names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    assert names.get_values_for_type(x509.DNSName) == ["vpn.example", "node_1"]
    addresses = [str(address) for address in names.get_values_for_type(x509.IPAddress)]
    assert addresses == ["192.0.2.2", "2001:db8::7", "192.0.2.100"]


@pytest.mark.parametrize(
    "hosts",
    [
        [""],
        ["vpn.example:7400"],
        ["0.0.0.0"],
        ["::"],
        ["a b"],
        ["-a"],
        ["a" * 64],
        ["vpn..example"],
        ["https://vpn.example"],
        ["*.example"],
        ["vpn.example"] * (limits.HOSTS_MAX + 1),
    ],
)
async def test_invalid_host_names_are_refused(
    server: RunningServer, node: DirectNode, operator: cluster_pb2_grpc.ClusterStub, hosts: list[str]
) -> None:
    token = await invite(operator)
    error = await error_of(joiner(server, token).Join(join_request(token, hosts=hosts)))
    assert (error.code(), field_of(error)) == (grpc.StatusCode.INVALID_ARGUMENT, "hosts")
    assert set(member_reads.members(node.state)) == {MEMBER_ID}


async def test_the_key_encryption_key_is_sent_only_on_request(
    server: RunningServer, operator: cluster_pb2_grpc.ClusterStub
) -> None:
    token = await invite(operator)
    assert (await joiner(server, token).Join(join_request(token, wants_kek=False))).kek == ""


async def test_a_retry_of_an_invitation_gets_a_token_for_the_same_invitation(
    server: RunningServer, operator: cluster_pb2_grpc.ClusterStub
) -> None:
    first, again = await invite(operator), await invite(operator)
    assert (first.secret, first.expires_ms) == (again.secret, again.expires_ms)
    await joiner(server, first).Join(join_request(first))
    other = join_request(again, request_id="other", csr=request_of(ec.generate_private_key(ec.SECP256R1())))
    assert reason_of(await error_of(joiner(server, again).Join(other))) == "INVITATION_SPENT"


async def test_a_node_that_joins_again_with_the_same_key_is_the_same_member(
    server: RunningServer, operator: cluster_pb2_grpc.ClusterStub
) -> None:
    token = await invite(operator)
    first = await joiner(server, token).Join(join_request(token))
    again = await joiner(server, token).Join(join_request(token, request_id="again"))
    assert again.member_id == first.member_id


async def test_the_certificate_of_a_token_allows_nothing_but_joining(
    server: RunningServer, operator: cluster_pb2_grpc.ClusterStub
) -> None:
    token = await invite(operator)
    channel = server.channel_of(Leaf(token.key, token.certificate))
    for call in (
        cluster_pb2_grpc.ClusterStub(channel).GetStatus(cluster_pb2.GetStatusRequest()),
        cluster_pb2_grpc.ClusterStub(channel).Invite(messages.InviteRequest(request_id="r")),
        cluster_pb2_grpc.ClusterStub(channel).RemoveMember(messages.RemoveMemberRequest(request_id="r", node="node-1")),
        administration_pb2_grpc.AdministrationStub(channel).GetUser(administration_pb2.GetUserRequest(user_id="a")),
        administration_pb2_grpc.AdministrationStub(channel).RenewClient(
            administration_pb2.RenewClientRequest(request_id="r", csr=request_of(KEY))
        ),
        health_pb2_grpc.HealthStub(channel).Check(health_pb2.HealthCheckRequest()),
    ):
        assert (await error_of(call)).code() is grpc.StatusCode.PERMISSION_DENIED


@pytest.mark.parametrize("name", [*Role, "nobody"])
async def test_joining_needs_an_invitation(server: RunningServer, node: DirectNode, name: str) -> None:
    stub = cluster_pb2_grpc.ClusterStub(server.channel(name))
    refused = await error_of(stub.Join(messages.JoinRequest(request_id="r", secret=b"s", csr=request_of(KEY))))
    assert refused.code() is grpc.StatusCode.PERMISSION_DENIED
    assert set(member_reads.members(node.state)) == {MEMBER_ID}


async def test_expired_wrong_and_unknown_tokens_are_refused(
    server: RunningServer, node: DirectNode, operator: cluster_pb2_grpc.ClusterStub
) -> None:
    token = await invite(operator, ttl_ms=limits.INVITATION_MS_MIN)
    wrong = await error_of(joiner(server, token).Join(join_request(token, secret=b"guessed")))
    assert (wrong.code(), reason_of(wrong)) == (grpc.StatusCode.NOT_FOUND, "NO_INVITATION")
    node.now_ms += limits.INVITATION_MS_MIN
    late = await error_of(joiner(server, token).Join(join_request(token, request_id="late")))
    assert reason_of(late) == "INVITATION_EXPIRED"
    node.state = type(node)().state  # another cluster, which does not know the token
    lost = await error_of(joiner(server, token).Join(join_request(token, request_id="lost")))
    assert reason_of(lost) == "NO_INVITATION"


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("name", ""),
        ("name", "a b"),
        ("name", "-x"),
        ("name", "n" * 65),
        ("name", "né"),
        ("client_address", ""),
        ("client_address", "192.0.2.2"),
        ("client_address", "192.0.2.2:0"),
        ("client_address", "192.0.2.2:70000"),
        ("client_address", "0.0.0.0:7400"),
        ("peer_address", "[::]:7401"),
        ("peer_address", "a" * 300 + ":1"),
        ("peer_address", 'x":1'),
        ("csr", b""),
        ("csr", b"\x00" * 20_000),
        ("csr", b"-----BEGIN CERTIFICATE REQUEST-----\nAAAA\n-----END CERTIFICATE REQUEST-----\n"),
        ("request_id", ""),
    ],
)
async def test_wrong_fields_are_named_and_do_not_use_up_the_token(
    server: RunningServer, node: DirectNode, operator: cluster_pb2_grpc.ClusterStub, field: str, value: str | bytes
) -> None:
    token = await invite(operator)
    refused = await error_of(joiner(server, token).Join(join_request(token, **{field: value})))
    assert (refused.code(), field_of(refused)) == (grpc.StatusCode.INVALID_ARGUMENT, field)
    await joiner(server, token).Join(join_request(token, request_id="good"))


@pytest.mark.parametrize(
    "changed",
    [{"name": "node-1"}, {"client_address": "127.0.0.1:7001"}, {"peer_address": "127.0.0.1:7001"}],
)
async def test_names_and_addresses_of_other_nodes_are_refused(
    server: RunningServer, operator: cluster_pb2_grpc.ClusterStub, changed: dict[str, str]
) -> None:
    token = await invite(operator)
    refused = await error_of(joiner(server, token).Join(join_request(token, **changed)))
    assert (refused.code(), reason_of(refused)) == (grpc.StatusCode.ALREADY_EXISTS, "NODE_EXISTS")
    await joiner(server, token).Join(join_request(token, request_id="good"))


@pytest.mark.parametrize("ttl_ms", [-1, 1, limits.INVITATION_MS_MAX + 1, 2**62])
async def test_the_lifetime_of_an_invitation_is_limited(operator: cluster_pb2_grpc.ClusterStub, ttl_ms: int) -> None:
    refused = await error_of(operator.Invite(messages.InviteRequest(request_id="r", ttl_ms=ttl_ms)))
    assert field_of(refused) == "ttl_ms"


async def test_the_number_of_invitations_is_limited(operator: cluster_pb2_grpc.ClusterStub) -> None:
    for number in range(INVITATIONS_MAX):
        await invite(operator, f"invite-{number}")
    refused = await error_of(operator.Invite(messages.InviteRequest(request_id="more")))
    assert reason_of(refused) == "LIMIT_REACHED"


async def test_a_change_waits_for_the_change_before_it(
    server: RunningServer, node: DirectNode, operator: cluster_pb2_grpc.ClusterStub
) -> None:
    first, second = await invite(operator, "one"), await invite(operator, "two")
    one = await joiner(server, first).Join(join_request(first))
    two = join_request(second, request_id="two", name="three", client_address="c:1", peer_address="c:2")
    waiting = asyncio.ensure_future(joiner(server, second).Join(two, timeout=20))
    await asyncio.sleep(0.2)
    assert not waiting.done()
    configure(node, MEMBER_ID, one.member_id)
    assert (await waiting).member_id in member_reads.members(node.state)


async def test_a_change_that_waits_too_long_gets_change_pending(
    server: RunningServer, operator: cluster_pb2_grpc.ClusterStub
) -> None:
    first, second = await invite(operator, "one"), await invite(operator, "two")
    await joiner(server, first).Join(join_request(first))
    two = join_request(second, request_id="two", name="three", client_address="c:1", peer_address="c:2")
    refused = await error_of(joiner(server, second).Join(two, timeout=1))
    assert (refused.code(), reason_of(refused)) == (grpc.StatusCode.UNAVAILABLE, "CHANGE_PENDING")


async def test_a_removal_is_answered_when_the_node_is_removed(
    server: RunningServer, node: DirectNode, operator: cluster_pb2_grpc.ClusterStub
) -> None:
    member_id = await joined(server, node, operator)
    request = messages.RemoveMemberRequest(request_id="remove", node="node-2")
    index = node.state.position.index
    removing = asyncio.ensure_future(operator.RemoveMember(request, timeout=20))
    await until(lambda: node.state.position.index > index)
    assert not removing.done()
    configure(node, MEMBER_ID)
    assert (await removing).member_id == member_id
    assert (await operator.RemoveMember(request)).member_id == member_id, "a retry finds the removed node by its name"


async def test_a_removal_without_a_majority_is_given_up(
    server: RunningServer, node: DirectNode, operator: cluster_pb2_grpc.ClusterStub
) -> None:
    member_id = await joined(server, node, operator)
    request = messages.RemoveMemberRequest(request_id="remove", node=member_id)
    index = node.state.position.index
    removing = asyncio.ensure_future(operator.RemoveMember(request, timeout=20))
    await until(lambda: node.state.position.index > index)
    command = pack(SettleMember(member_id, False), request_id="settle", client=NODE_URI)
    node.state.apply(node.state.position.index + 1, 1, node.now_ms, [pack_group([command])])
    refused = await error_of(removing)
    assert (refused.code(), reason_of(refused)) == (grpc.StatusCode.FAILED_PRECONDITION, "QUORUM_AT_RISK")


@pytest.mark.parametrize("given", ["", "nobody", "ff" * 16, "n" * 300, "node-1"])
async def test_unknown_and_last_nodes_cannot_be_removed(
    operator: cluster_pb2_grpc.ClusterStub, node: DirectNode, given: str
) -> None:
    refused = await error_of(operator.RemoveMember(messages.RemoveMemberRequest(request_id="r", node=given)))
    expected = {"node-1": "QUORUM_AT_RISK", "n" * 300: "INVALID_FIELD"}.get(given, "NO_SUCH_NODE")
    assert reason_of(refused) == expected
    assert set(member_reads.members(node.state)) == {MEMBER_ID}


async def test_leadership_is_transferred(
    server: RunningServer, node: DirectNode, operator: cluster_pb2_grpc.ClusterStub
) -> None:
    member_id = await joined(server, node, operator)
    request = messages.TransferLeadershipRequest(request_id="transfer")
    moving = asyncio.ensure_future(operator.TransferLeadership(request, timeout=20))
    await asyncio.sleep(0.2)
    assert not moving.done()
    node.led_by = None
    await asyncio.sleep(0.2)
    assert not moving.done(), "the call waits for the new leader"
    node.led_by = member_id
    assert (await moving).name == "node-2"
    assert (await operator.TransferLeadership(request)).name == "node-2", "a retry changes nothing"
    there = messages.TransferLeadershipRequest(request_id="there", node="node-2")
    assert (await operator.TransferLeadership(there)).member_id == member_id


async def test_leadership_needs_another_voter(
    server: RunningServer, node: DirectNode, operator: cluster_pb2_grpc.ClusterStub
) -> None:
    def ask(request_id: str, given: str = "") -> Any:
        return operator.TransferLeadership(
            messages.TransferLeadershipRequest(request_id=request_id, node=given), timeout=1
        )

    assert reason_of(await error_of(ask("alone"))) == "NOT_A_VOTER"
    assert reason_of(await error_of(ask("nobody", "nobody"))) == "NO_SUCH_NODE"
    token = await invite(operator)
    await joiner(server, token).Join(join_request(token))
    assert reason_of(await error_of(ask("learner", "node-2"))) == "NOT_A_VOTER"
    node.led_by = None
    assert reason_of(await error_of(ask("leaderless"))) == "NO_QUORUM"


async def test_a_node_without_a_state_sends_clients_to_another_node(node: DirectNode) -> None:
    """It does not know the roles yet, so it must not answer PERMISSION_DENIED."""
    whole = node.state
    node.state = build_joining_state(
        cluster=whole.identity,
        members=member_reads.members(whole),
        root_certificate=client_reads.issuing_key(whole).root_certificate,
    )
    filled: Callable[[], bool] = lambda: node.state.position.index > 0  # noqa: E731
    async with run_server(ClusterAuthority(), node.roles_of, node.services, node.is_revoked, filled) as server:
        channel = server.channel("operator")
        call = administration_pb2_grpc.AdministrationStub(channel).GetUser(
            administration_pb2.GetUserRequest(user_id="a")
        )
        refused = await error_of(call)
        assert (refused.code(), reason_of(refused)) == (grpc.StatusCode.UNAVAILABLE, "NOT_FILLED")
        answer = await health_pb2_grpc.HealthStub(channel).Check(health_pb2.HealthCheckRequest())
        assert answer.status == health_pb2.HealthCheckResponse.NOT_SERVING


async def test_a_node_that_is_too_old_cannot_join_and_does_not_use_up_its_token(
    server: RunningServer, node: DirectNode, operator: cluster_pb2_grpc.ClusterStub
) -> None:
    token = await invite(operator)
    for said in (0, VERSION - 1):
        refused = await error_of(joiner(server, token).Join(join_request(token, command_version=said, release="0.9")))
        assert (refused.code(), reason_of(refused)) == (grpc.StatusCode.FAILED_PRECONDITION, "CLUSTER_VERSION")
        assert "node node-2 (release 0.9)" in (refused.details() or "")
    assert set(member_reads.members(node.state)) == {MEMBER_ID}
    assert (await joiner(server, token).Join(join_request(token))).member_id, "after an upgrade it joins"


async def test_an_operator_accepts_a_nodes_clock(node: DirectNode, operator: cluster_pb2_grpc.ClusterStub) -> None:
    """Without waiting for the log. Each node accepts only its own clock."""
    node.clock_doubted = True

    def doubted_nodes_propose_nothing() -> None:
        assert not node.clock_doubted

    node.before = doubted_nodes_propose_nothing
    for given in ("", "nobody", "ff" * 16):
        with pytest.raises(aio.AioRpcError):
            await operator.AcceptClock(messages.AcceptClockRequest(request_id="clock", node=given))
    assert node.clock_doubted
    accepted = await operator.AcceptClock(messages.AcceptClockRequest(request_id="clock", node="node-1"))
    assert (accepted.name, accepted.was_doubted, accepted.recorded) == ("node-1", True, True)
    again = await operator.AcceptClock(messages.AcceptClockRequest(request_id="again", node=MEMBER_ID))
    assert (again.was_doubted, again.recorded) == (False, True)

    def refuse() -> None:
        raise Unavailable(UnavailableCause.NO_QUORUM)

    node.before, node.clock_doubted = refuse, True
    lone = await operator.AcceptClock(messages.AcceptClockRequest(request_id="lone", node="node-1"))
    assert (lone.was_doubted, lone.recorded, node.clock_doubted) == (True, False, False)
