"""A mistyped join code is recognized, and its secret goes to no server that the code does not vouch for."""

import asyncio
import os
import socket
from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager, suppress

import msgspec
import pytest
from cryptography import x509

from cluster.node import line_server
from cluster.node.certificates.x509 import Credential, issue_node, issue_server, make_issuing, make_root, node_identity
from cluster.node.clock import system_wall_ms
from cluster.node.line_server import LineServer, tls_context
from cluster.services.members.redemption import Reply, Request
from tools.nodes import join_codes
from tools.nodes.join_codes import MistypedCode, OtherCluster, Unreachable, bootstrap_address, decode, encode, redeem
from watchword.errors import InvalidArgument

HASH, SECRET = bytes(range(16)), b"the secret"
CODE = encode(HASH, SECRET)


def test_a_code_may_be_typed_in_several_ways() -> None:
    assert len(CODE) == 53
    for typed in (CODE, CODE.lower(), CODE.replace("-", " "), CODE.replace("0", "o").replace("1", "l") + "\n"):
        assert decode(typed) == (HASH, SECRET)


def test_every_wrong_missing_or_swapped_character_is_recognized() -> None:
    text = CODE.replace("-", "")
    typed = {"", "wwjoin1-abc", text + "0"}
    for at in range(len(text)):
        typed |= {text[:at] + other + text[at + 1 :] for other in ("", *"0123456789ABCDEFGHJKMNPQRSTUVWXYZä")}
        typed.add(text[:at] + text[at : at + 2][::-1] + text[at + 2 :])
    for each in typed - {text}:
        with pytest.raises(MistypedCode):
            decode(each)


def test_the_usual_port_is_left_out() -> None:
    given = ("vpn-1.example:7400", "[2001:db8::1]:7400", "[2001:db8::1]:9000")
    assert list(map(bootstrap_address, given)) == ["vpn-1.example", "2001:db8::1", "[2001:db8::1]:9003"]


def cluster() -> tuple[bytes, Credential, Credential]:
    """The root certificate, and the credentials of a node and of a web server."""
    cluster_id, now_ms = os.urandom(16).hex(), system_wall_ms()
    root = make_root(cluster_id, now_ms)
    issuing = make_issuing(root, cluster_id, now_ms)
    node = issue_node(issuing, node_identity(cluster_id, "0a" * 16), ["vpn-1.example"], now_ms)
    return root.chain_pem, node, issue_server(issuing, ["vpn-1.example"], now_ms)


@asynccontextmanager
async def server(own: Credential, shown_root: bytes) -> AsyncIterator[tuple[int, list[bytes]]]:
    """Yields its port, and the secrets that it gets."""
    secrets: list[bytes] = []

    async def answer(line: bytes, _host: str) -> bytes:
        secrets.extend(filter(None, [msgspec.json.decode(line, type=Request).secret]))
        return msgspec.json.encode(Reply(shown_root, token="token"))

    listening = socket.create_server(("127.0.0.1", 0))
    listening.setblocking(False)
    context = tls_context(is_server=True, identity_pem=own.key_pem + own.chain_pem)
    async with LineServer(context, answer).accept_connections(listening):
        yield listening.getsockname()[1], secrets


async def test_the_secret_is_sent_only_to_a_node_of_the_codes_cluster() -> None:
    (root, node, web_server), (other_root, other_node, _) = cluster(), cluster()
    code = encode(join_codes._hash_of(x509.load_pem_x509_certificate(root)), SECRET)
    wrong = ((other_node, other_root), (other_node, root), (other_node, root + other_root), (web_server, root))
    for own, shown in (*wrong, (node, b"no certificate")):
        async with server(own, shown) as (port, secrets):
            with suppress(OtherCluster):
                await redeem(f"127.0.0.1:{port}", code, name="vpn-2", host="vpn-2.example")
        assert not secrets, "the secret was sent"
    async with server(node, root) as (port, secrets):
        assert (await redeem(f"127.0.0.1:{port}", code, name="vpn-2", host="vpn-2.example")).has_node
    assert secrets == [SECRET]


async def test_a_wrong_server_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(join_codes, "OPENING_S", 0)
    with socket.socket() as closed, pytest.raises(Unreachable, match="firewalls allow TCP port"):  # noqa: PT012
        closed.bind(("127.0.0.1", 0))
        await redeem(f"127.0.0.1:{closed.getsockname()[1]}", CODE, name="vpn-2", host="vpn-2.example")
    for address in ("", "https://vpn-1", "vpn..example"):
        with pytest.raises(InvalidArgument, match="HOST or HOST:PORT"):
            await redeem(address, CODE, name="vpn-2", host="vpn-2.example")


async def test_the_port_limits_the_connections_of_a_host(monkeypatch: pytest.MonkeyPatch) -> None:
    root, node, _ = cluster()
    monkeypatch.setattr(line_server, "REQUEST_S", 600)
    async with server(node, root) as (port, _), asyncio.timeout(20):
        with ExitStack() as idle:
            for _ in range(line_server.CONNECTIONS_PER_HOST_MAX):
                idle.enter_context(socket.create_connection(("127.0.0.1", port)))
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            assert await reader.read() == b""
            writer.close()
    monkeypatch.setattr(line_server, "REQUEST_S", 0.01)
    async with server(node, root) as (port, _), asyncio.timeout(20):
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        assert await reader.read() == b"", "an idle connection is closed"
        writer.close()
