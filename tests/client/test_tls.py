"""Whom the client believes, and how it presents its own certificate."""

import asyncio
import ssl
import subprocess
import sys
import time
from dataclasses import replace
from datetime import timedelta
from functools import partial

import pytest
from cryptography import x509

from cluster.node.certificates.x509 import issue_server, make_issuing, make_root
from tests.support.client.fake_cluster import FakeNode
from tests.support.client.transports import only_h2
from tests.support.services.certificates import CLUSTER_ID, Authority, Leaf, client_uri
from watchword import errors
from watchword.client import Client
from watchword.credentials import Credentials
from watchword.transport import tls
from watchword.v1.authentication_pb2 import DECISION_ACCEPT, VerifyResponse
from watchword.v1.cluster_pb2 import GetStatusResponse

NOT_TRUSTED = "the profile's CA did not issue, or not for this address"
PROGRAM = """
import asyncio, ssl, sys
{before}
from watchword import Client, load_profile

async def main():
    async with Client(load_profile(sys.argv[1]), timeout_s=30) as client:
        for answer in (await client.get_statuses()).values():
            print(getattr(answer, "message", "believed"))

{run}(main())
"""
INJECTED = "import truststore; truststore.inject_into_ssl(); assert ssl.SSLContext is truststore.SSLContext"


def add_node(fake_cluster, authority, **options):
    node = FakeNode(authority, **options)
    node.answers = {"Verify": [VerifyResponse(decision=DECISION_ACCEPT)], "GetStatus": [GetStatusResponse()]}
    fake_cluster.nodes.append(node)
    return node


def credentials_from(authority):
    leaf = authority.leaf(client_uri("alice"))
    return Credentials(authority.certificate_pem, leaf.certificate_pem, leaf.key_pem)


async def only_status(profile, credentials=None):
    async with Client(profile, credentials=credentials) as client:
        (answer,) = (await client.get_statuses()).values()
    return answer


@pytest.mark.parametrize(
    ("before", "run"),
    [("", "asyncio.run"), (INJECTED, "asyncio.run"), (f"{INJECTED}; import uvloop", "uvloop.run")],
    ids=["plain", "truststore", "truststore and uvloop"],
)
def test_only_the_profiles_ca_is_trusted(fake_cluster, authority, transport, tmp_path, before, run):
    """The second node would accept our certificate, and the system trusts its CA."""
    public_authority = Authority()
    system_file = tmp_path / "system.pem"
    system_file.write_bytes(public_authority.certificate_pem)
    public_authority.certificate_pem = authority.certificate_pem  # what the node trusts
    add_node(fake_cluster, authority)
    impostor = add_node(fake_cluster, public_authority)
    variables = dict.fromkeys(["SSL_CERT_FILE", "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH"], str(system_file))
    variables["WATCHWORD_GRPC_CORE"] = "1" if transport == "core" else ""
    command = [sys.executable, "-c", PROGRAM.format(before=before, run=run), fake_cluster.profile_path()]
    of_node, of_impostor = subprocess.check_output(command, env=variables, text=True, timeout=100).splitlines()
    assert of_node == "believed"
    assert of_impostor.endswith(NOT_TRUSTED)
    assert impostor.requests == []


@pytest.mark.parametrize(
    ("fault", "said"),
    [("expired node", "has expired"), ("other name", NOT_TRUSTED), ("unknown client", "no connection")],
)
async def test_a_failed_handshake_has_sent_nothing(fake_cluster, authority, monkeypatch, fault, said):
    credentials = credentials_from(Authority() if fault == "unknown client" else authority)
    if fault == "expired node":
        monkeypatch.setattr(authority, "leaf", partial(authority.leaf, valid_for=timedelta(hours=-1)))
    node = add_node(fake_cluster, authority, name="other.example" if fault == "other name" else "")
    error = await only_status(fake_cluster.profile(), replace(credentials, ca=authority.certificate_pem))
    assert (type(error), error.not_sent, node.requests) == (errors.NoConnection, True, [])
    assert said in error.message
    assert not error.closed_at_once


async def test_a_common_name_is_no_nodes_name(fake_cluster, authority, monkeypatch):
    """An operator chooses the names of clients, and the nodes' CA signs them."""
    named = x509.NameAttribute
    with monkeypatch.context() as patch:
        patch.setattr(x509, "NameAttribute", lambda kind, _: named(kind, "localhost"))
        node = add_node(fake_cluster, authority)
    port = node.endpoint.rpartition(":")[2]
    error = await only_status(fake_cluster.profile().at(f"localhost:{port}"))
    assert isinstance(error, errors.WatchwordError)
    assert node.requests == []


async def test_an_unusable_key_is_an_error_of_the_call(fake_cluster, authority):
    node = add_node(fake_cluster, authority)
    error = await only_status(fake_cluster.profile(), replace(credentials_from(authority), key=b"no key"))
    assert (type(error), node.requests) == (errors.NoConnection, [])


async def test_the_ca_file_may_have_several_certificates_and_comments(fake_cluster, authority):
    add_node(fake_cluster, authority)
    bundle = Authority().certificate_pem + "# Zürich\n".encode() + authority.certificate_pem
    answer = await only_status(fake_cluster.profile(), replace(credentials_from(authority), ca=bundle))
    assert answer == GetStatusResponse()


@pytest.mark.parametrize("is_own", [True, False])
async def test_the_ca_file_may_have_the_issuing_ca_without_its_root(fake_cluster, authority, monkeypatch, is_own):
    """Another issuing CA of the same root is then not trusted."""
    now_ms = int(time.time() * 1000)
    root = make_root(CLUSTER_ID, now_ms)
    issuing = make_issuing(root, CLUSTER_ID, now_ms)
    trusted = issuing if is_own else make_issuing(root, CLUSTER_ID, now_ms)
    credentials = replace(credentials_from(authority), ca=trusted.chain_pem)
    of_node = issue_server(issuing, ["127.0.0.1"], now_ms)
    with monkeypatch.context() as patch:
        patch.setattr(authority, "leaf", lambda *_, **__: Leaf(of_node.key_pem, of_node.chain_pem))
        node = add_node(fake_cluster, authority)
    answer = await only_status(fake_cluster.profile(), credentials)
    assert (answer == GetStatusResponse(), bool(node.requests)) == (is_own, is_own)


@only_h2
@pytest.mark.parametrize("has_files_in_memory", [True, False])
async def test_the_plain_key_reaches_no_disk(fake_cluster, authority, monkeypatch, tmp_path, has_files_in_memory):
    def unavailable(_name):
        raise OSError

    def recording(context, path, **options):
        if not str(path).startswith("/proc/self/fd/"):
            on_disk[path] = path.read_bytes()
        load(context, path, **options)

    on_disk = {}
    load = ssl.SSLContext.load_cert_chain
    monkeypatch.setattr(ssl.SSLContext, "load_cert_chain", recording)
    if not has_files_in_memory:
        monkeypatch.setattr(tls, "memfd_create", unavailable)
    add_node(fake_cluster, authority)
    assert await only_status(fake_cluster.profile()) == GetStatusResponse()
    assert len(on_disk) == (0 if has_files_in_memory else 1)
    for path, content in on_disk.items():
        assert content.count(b"PRIVATE KEY") == content.count(b"ENCRYPTED PRIVATE KEY") == 2
        assert not path.exists()


@pytest.mark.parametrize("greeting", [b"", b"HTTP/1.1 400 Bad Request\r\n\r\n"])
async def test_a_port_that_is_no_node_gets_no_call(fake_cluster, greeting):
    def greet(_reader, writer):
        writer.write(greeting)
        writer.close()

    async with await asyncio.start_server(greet, "127.0.0.1") as server:
        error = await only_status(fake_cluster.profile(f"127.0.0.1:{server.sockets[0].getsockname()[1]}"))
    assert (type(error), error.not_sent, error.refused) == (errors.NoConnection, True, False)
    assert greeting or error.closed_at_once
