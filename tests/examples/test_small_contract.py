"""`program.proto` is a subset of the full contract, and is enough for a sign-in."""

import asyncio
import sys

import pytest
from google.protobuf import descriptor_pool
from google.protobuf.descriptor_pb2 import FileDescriptorSet
from grpc_tools import protoc

from cluster.services.roles import is_allowed
from cluster.state.core.records import Role
from tests.examples.programs import EXAMPLES
from tests.examples.shop import ADD_SHOP
from tests.support.client.libraries import run
from tests.support.rules.organization import organization
from tests.support.services.direct_node import CLIENT_ROLES
from tests.support.services.site import RecordingNode

SIGN_IN = """
import grpc, pathlib, program_pb2 as pb, program_pb2_grpc as stubs, sys
tls = grpc.ssl_channel_credentials(*(pathlib.Path("shop", e).read_bytes() for e in ("ca.pem", "shop.key", "shop.pem")))
with grpc.secure_channel(sys.argv[1], tls, [("grpc.enable_http_proxy", 0)]) as node:
    required = stubs.ChallengesStub(node).Assess(pb.AssessRequest(request_id="a", user_id="anna"))
    request = pb.VerifyRequest(request_id="b", user_id="anna", passcode=sys.argv[2])
    verified = stubs.AuthenticationStub(node).Verify(request)
print(pb.RequirementKind.Name(required.kind), pb.Decision.Name(verified.decision), "watchword" in sys.modules)
"""


@pytest.fixture
def small(tmp_path):
    outputs = (f"--descriptor_set_out={tmp_path}/set", f"--python_out={tmp_path}", f"--grpc_python_out={tmp_path}")
    assert protoc.main(["protoc", f"-I{EXAMPLES}", *outputs, "program.proto"]) == 0
    (file,) = FileDescriptorSet.FromString((tmp_path / "set").read_bytes()).file
    return file


def test_names_numbers_and_types_are_those_of_the_full_contract(small):
    def full(find, part):
        find(f"{small.package}.{part.name}").CopyToProto(found := type(part)())
        return found

    def signature(method):
        return method.name, method.input_type, method.output_type, method.client_streaming, method.server_streaming

    pool = descriptor_pool.Default()
    assert (len(small.dependency), len(small.service)) == (0, 4)
    for message in small.message_type:
        for field in message.field:
            field.ClearField("json_name")
            assert field in full(pool.FindMessageTypeByName, message).field, message.name
    for enum in small.enum_type:
        assert [each for each in enum.value if each not in full(pool.FindEnumTypeByName, enum).value] == []
    for service in small.service:
        for method in service.method:
            assert signature(method) in map(signature, full(pool.FindServiceByName, service).method)
            assert is_allowed(
                f"/{small.package}.{service.name}/{method.name}",
                frozenset({Role.OWNER if service.name == "Administration" else Role.PROGRAM}),
            )


async def test_python_signs_in_with_it_alone(small, tmp_path):
    async with organization(tmp_path, RecordingNode(roles=CLIENT_ROLES)) as org:
        assert await org.command(*ADD_SHOP, "--out", str(tmp_path / "shop")) == 0
        await org.add("anna")
        command = (sys.executable, "-c", SIGN_IN, org.server.address, org.code("anna"))
        printed = await asyncio.to_thread(run, *command, cwd=tmp_path)
    assert printed.split() == ["REQUIREMENT_KIND_SECOND_FACTOR", "DECISION_ACCEPT", "False"]
