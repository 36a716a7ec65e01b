"""What can be done with a copy of a node's files and its key-encryption key, against the test's own cluster."""

import asyncio
import re
import shutil
import socket
import ssl
from contextlib import suppress
from pathlib import Path

import grpc

from agent.machine.host import AGENT, NODE
from cluster.node.certificates import x509
from cluster.node.certificates.replacement import TRUST, leaf_of, request_fingerprint
from cluster.node.configuration.options import load_configuration
from cluster.node.restore.source import recover_from_node
from cluster.raft.framing import encode_frame
from cluster.raft.handshake import Introduction, encode_introduction
from cluster.state.clients import reads as client_reads
from datastore.backups.files import BackupFiles
from datastore.keys import load_kek
from datastore.recipients import OpeningKeys
from tools.times import now_ms
from watchword.credentials import Credentials
from watchword.errors import Unavailable, WatchwordError
from watchword.internal_client import InternalClient
from watchword.profile import load_profile
from watchword.v1.authority_pb2 import ReportHolderRequest

STRANGER = "5" * 32


class Thief:
    def __init__(self, host, directory):
        self._host, self._directory, self._node = host, directory, load_configuration(host.config)
        shutil.copytree(host.node, directory)
        state = recover_from_node(BackupFiles(), directory, OpeningKeys((load_kek(f"file:{host.etc}/kek.key"),))).state
        key, self._identity = client_reads.issuing_key(state), state.identity
        self._issuing = x509.Credential(key.certificate, key.private_key)
        node = x509.node_identity(state.identity.cluster_id, STRANGER)
        self._as_node = x509.issue_node(self._issuing, node, ["127.0.0.1"], now_ms())

    def client(self, name):
        """A client with a forged certificate of this name, which trusts whatever the node trusts."""
        forged = x509.issue_client(self._issuing, x509.client_identity(self._identity.cluster_id, name), now_ms())
        credentials = Credentials(self._node.ca_file.read_bytes(), forged.chain_pem, forged.key_pem)
        profile = load_profile(self._host.profile).at(str(self._node.client))
        return InternalClient(profile, credentials=credentials, timeout_s=3), forged.chain_pem

    async def can_call(self, name):
        async with self.client(name)[0] as client:
            with suppress(Unavailable):
                return bool(await client.get_status())
        return False

    async def ask_as(self, name):
        """Ask for a new certificate in another client's name. Returns the request's fingerprint."""
        client, chain = self.client(name)
        async with client:
            root, leaves = (await client.get_authority()).root_certificate, [leaf_of(chain)]
            await client.report_holder(ReportHolderRequest(root_certificate=root, step=TRUST, certificates=leaves))
        return request_fingerprint(leaves)

    def peer_connection(self):
        """A connection that the node has accepted as a peer's, or None."""
        file = self._directory / "forged.pem"
        file.write_bytes(self._as_node.key_pem + self._as_node.chain_pem)
        tls = ssl.create_default_context(cafile=self._node.ca_file)
        tls.check_hostname = False
        tls.load_cert_chain(file)
        at = self._identity
        own = Introduction(at.cluster_id, at.incarnation_counter, at.incarnation_id, STRANGER, *self._node.peer)
        connection = tls.wrap_socket(socket.create_connection(self._node.peer, timeout=30))
        with suppress(OSError):
            connection.sendall(encode_frame(encode_introduction(own)))
            if at.incarnation_id.encode() in connection.recv(1024):
                return connection
        connection.close()
        return None

    async def is_taken_for_a_node(self, profile):
        """Whether a client with this profile talks to a server of the thief."""
        server, called = grpc.aio.server(), asyncio.Event()

        class Anything(grpc.GenericRpcHandler):
            def service(self, _details):
                called.set()

        server.add_generic_rpc_handlers([Anything()])
        credentials = grpc.ssl_server_credentials([(self._as_node.key_pem, self._as_node.chain_pem)])
        port = server.add_secure_port("127.0.0.1:0", credentials)
        await server.start()
        async with InternalClient(load_profile(Path(profile)).at(f"127.0.0.1:{port}"), timeout_s=2) as client:
            with suppress(WatchwordError):
                await client.get_status()
        await server.stop(None)
        return called.is_set()


def logged_fingerprints(*hosts):
    """The options that confirm the latest request in each node's and agent's log."""
    logs = [each.processes[unit].output for each in hosts for unit in (NODE, AGENT) if unit in each.processes]
    return [f"--confirm={re.findall(r'fingerprint.: .([0-9a-f-]{29})', each)[-1]}" for each in logs]
