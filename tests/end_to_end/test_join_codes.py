"""Machines join real nodes with a code, and the bootstrap port withstands wrong input."""

import socket
from collections.abc import Iterator
from pathlib import Path

import msgspec
import pytest

from agent.machine.client_files import request_of
from cluster.node import bootstrap_port
from cluster.node.line_server import REQUEST_BYTES_MAX, exchange, tls_context
from cluster.services.members.redemption import Reply
from tests.end_to_end.machines import Machines
from tools.nodes import join_codes
from tools.nodes.join_codes import create_code, decode, encode, redeem
from tools.nodes.node_operator import write_operator_profile
from watchword import join_token
from watchword.errors import InvalidArgument, NotAllowed, Overloaded
from watchword.internal_client import InternalClient
from watchword.profile import load_profile


@pytest.fixture
def machines(tmp_path: Path) -> Iterator[Machines]:
    made = Machines(tmp_path)
    try:
        made.init()
        yield made
    finally:
        made.close()


async def test_machines_join_with_a_code(machines: Machines, tmp_path: Path) -> None:
    await machines.until_serving()
    port = ("127.0.0.1", machines.port + 3)
    server = f"127.0.0.1:{port[1]}"
    with pytest.raises(ConnectionRefusedError):  # the port is closed while there is no code
        socket.create_connection(port).close()
    printed = machines.answer("machine", "code")
    assert printed["server"] == server
    code = printed["code"]

    with pytest.raises(join_codes.NameTaken):
        await redeem(server, code, name="machine-1", host="127.0.0.2")
    with pytest.raises(InvalidArgument, match="name"):
        await redeem(server, code, name="../x", host="127.0.0.2")
    with pytest.raises(join_codes.OtherCluster):
        await redeem(server, encode(bytes(16), decode(code)[1]), name="machine-2", host="127.0.0.2")
    with pytest.raises(join_codes.ExpiredCode, match="does not know"):
        await redeem(server, encode(decode(code)[0], bytes(10)), name="machine-2", host="127.0.0.2")
    first, again = [await redeem(server, code.lower(), name="machine-2", host="127.0.0.2") for _ in range(2)]
    assert again.has_node
    assert join_token.decode(first.token).secret == join_token.decode(again.token).secret
    with pytest.raises(join_codes.UsedCode):
        await redeem(server, code, name="machine-3", host="127.0.0.3")

    async with machines.client() as client:
        dmz_code = await create_code(client, machines=1, with_node=False, services=["portal"])
        admission = await redeem(server, dmz_code, name="dmz", host="dmz.example")
        assert not admission.has_node
        assert [(each.name, each.allowed) for each in (await client.list_machines()).machines] == [("dmz", ["portal"])]
    admission.invitation.write(tmp_path / "dmz")
    async with InternalClient(load_profile(tmp_path / "dmz" / "client.toml")) as agent:
        await agent.issue_certificate((), request_of(tmp_path / "dmz" / "agent.key"))
        with pytest.raises(NotAllowed):
            await agent.add_node_operator(b"")

    profile = await write_operator_profile(machines.node(1) / "watchword.toml", tmp_path / "root")
    async with InternalClient(load_profile(profile)) as root:
        await root.invite()

    anyone = tls_context(is_server=False)
    with pytest.raises(ConnectionResetError):
        await exchange(port, anyone, b" " * REQUEST_BYTES_MAX + b"{}")
    for _ in range(bootstrap_port.FAILURES_MAX):
        assert msgspec.json.decode(await exchange(port, anyone, b"[\xff"), type=Reply).refusal
    with pytest.raises(Overloaded, match="too many attempts"):
        await redeem(server, code, name="machine-2", host="127.0.0.2")
    assert code not in machines.processes[1].output


@pytest.mark.long
async def test_root_of_a_joined_machine_is_an_operator_until_its_node_is_removed(
    machines: Machines, tmp_path: Path
) -> None:
    await machines.until_serving()
    printed = machines.answer("machine", "code", "--machines", "2")
    for number in (2, 3):
        admission = await redeem(printed["server"], printed["code"], name=f"machine-{number}", host="host.example")
        machines.answer(*machines.join_arguments(number), stdin=admission.token)
        machines.serve(number)
        machines.until_voting()
    profile = await write_operator_profile(machines.node(3) / "watchword.toml", tmp_path / "root")
    machines.stop(3)
    machines.answer("node", "recover", "--although-good", "--dir", str(machines.node(3)), "--profile", str(profile))
    machines.serve(3)
    machines.until_voting()
    machines.answer("node", "remove", "machine-3", "--profile", str(profile))
    code, _, error = machines.run("node", "invite", "--profile", str(profile))
    assert (code, "revoked" in error) == (2, True), error
