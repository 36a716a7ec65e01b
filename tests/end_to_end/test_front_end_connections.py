"""What a real node does for connected front ends: it reports their outdated certificates, and ends their watches."""

import asyncio

import grpc
import pytest
from grpc_health.v1 import health_pb2, health_pb2_grpc

from cluster.node.certificates import presented_certificates, x509
from cluster.node.clock import system_wall_ms
from cluster.node.configuration.options import load_configuration
from cluster.node.key_ring import load_keks
from cluster.node.restore.source import read_node
from cluster.services.problems.services import DAY_MS
from datastore.files import RealFiles
from datastore.recipients import OpeningKeys
from demo.files import ROOT_KEY_FILE
from watchword.credentials import Credentials
from watchword.internal_client import InternalClient
from watchword.problems import id_of, severity_of


async def test_a_renewed_certificate_is_a_problem_while_the_old_one_is_presented(start) -> None:
    cluster, now_ms = start("--nodes", "1"), system_wall_ms()
    profile, new = cluster.profile, cluster.profile.certificate_file.read_bytes()
    root = x509.Credential(
        key_pem=(cluster.directory / ROOT_KEY_FILE).read_bytes(), chain_pem=profile.ca_file.read_bytes()
    )
    identity = x509.identity_of(new)
    issuing = x509.make_issuing(root, identity.cluster_id, now_ms)
    old = x509.issue_client(issuing, identity, now_ms - (x509.CLIENT_DAYS - 2) * DAY_MS)

    async def problems() -> dict[str, str]:
        return {id_of(each): severity_of(each) for each in await client.list_problems() if "certificate" in each.name}

    credentials = Credentials(root.chain_pem, old.chain_pem, old.key_pem)
    async with cluster.client() as client, InternalClient(profile, credentials=credentials) as replica:
        assert await problems() == {}
        await replica.verify("alice", "1")
        assert await problems() == {f"certificate_ends:{identity.name}": "critical"}

    node = load_configuration(cluster.node(1) / "watchword.toml")
    cluster.stop()
    state = read_node(RealFiles(), node.directory, OpeningKeys(load_keks(node, RealFiles()))).state
    for shown, after_ms, is_reported in (
        ((old.chain_pem,), presented_certificates.KEPT_MS - 1, True),
        ((old.chain_pem,), presented_certificates.KEPT_MS, False),
        ((old.chain_pem, new), presented_certificates.SUCCEEDED_MS, False),
        ((old.chain_pem, new, old.chain_pem), presented_certificates.SUCCEEDED_MS, True),
    ):
        memory = presented_certificates.PresentedCertificates(
            iter([*[now_ms] * len(shown), now_ms + after_ms]).__next__
        )
        for each in shown:
            memory.note(identity.uri, each)
        assert len([*memory.list_outdated(state)]) == is_reported


async def test_a_stopping_node_ends_a_health_watch_itself(start) -> None:
    cluster = start("--nodes", "1")
    profile, status = cluster.profile, health_pb2.HealthCheckResponse
    pems = [each.read_bytes() for each in (profile.ca_file, profile.key_file, profile.certificate_file)]
    async with grpc.aio.secure_channel(profile.endpoints[0], grpc.ssl_channel_credentials(*pems)) as channel:
        watch = health_pb2_grpc.HealthStub(channel).Watch(health_pb2.HealthCheckRequest())
        assert (await watch.read()).status == status.SERVING
        stopping = asyncio.create_task(asyncio.to_thread(cluster.stop))
        assert (await watch.read()).status == status.NOT_SERVING
        with pytest.raises(grpc.aio.AioRpcError, match="this node is stopping"):
            await watch.read()
        assert await stopping == 0
