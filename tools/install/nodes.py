"""Makes the files of this machine's node, as the first of a cluster or as one that joins.

The key is stored first, and the node's directory gets its name last. So there is a whole node with its key, or none.
"""

import os
import shutil
from pathlib import Path

from agent.machine import sealing
from agent.machine.client_files import request_of
from agent.machine.host import Host
from agent.machine.ownership import hand_over
from cluster.node import bootstrap
from cluster.node.clock import system_wall_ms
from cluster.node.errors import NodeError
from cluster.state.core.names import Address
from datastore.files import RealFiles, write_file
from datastore.keys import KeyRing, key_text, new_kek, parse_kek
from tools.nodes import joining
from watchword import join_token
from watchword.errors import InvalidArgument


def plan_node(host: Host, name: str, address: str, location: str = "") -> bootstrap.NewNode:
    """The node of this machine. Raises InvalidArgument unless it can listen here."""
    node = joining.options_of(host.node, str(Address(address, host.port)), name, None, None, location=location).node
    try:
        joining.try_addresses(node)
    except NodeError as error:
        raise InvalidArgument(error.problem, advice="correct it, or stop what uses the port") from error
    return node


def create_first_node(host: Host, node: bootstrap.NewNode) -> None:
    files = RealFiles()
    now_ms = system_wall_ms()
    kek = new_kek(os.urandom)
    cluster = bootstrap.new_cluster([node], {}, os.urandom, now_ms)
    (member_id,) = cluster.members
    making = host.node.with_name(".node.founding")
    shutil.rmtree(making, ignore_errors=True)
    sealing.store(host, key_text(kek).encode())
    keys = KeyRing.generate(kek, os.urandom)
    bootstrap.write_first_files(files, making, cluster, member_id, keys, os.urandom, now_ms)
    write_file(files, making / joining.ROOT_KEY_FILE, cluster.root.key_pem)
    _put_in_place(host, making, node)


async def join(host: Host, node: bootstrap.NewNode, token_text: str) -> None:
    """The node's private key outlasts an interruption, since the cluster may know it already."""
    token = join_token.decode(token_text)
    making = host.node.with_name(".node.joining")
    joining.begin_joining(making)
    answer = await joining.ask_to_join(token, node, request_of(making / bootstrap.KEY_FILE), kek_id="")
    joining.check_answer(answer, token)
    kek = parse_kek("the key that the cluster sent", answer.kek.encode())
    sealing.store(host, key_text(kek).encode())
    joining.write_member(making, answer, kek)
    _put_in_place(host, making, node)


def _put_in_place(host: Host, making: Path, node: bootstrap.NewNode) -> None:
    files = RealFiles()
    write_file(
        files, making / bootstrap.CONFIGURATION_FILE, bootstrap.configuration_text(node, sealing.SOURCE).encode()
    )
    hand_over(making, host.node.parent)
    bootstrap.rename_into_place(files, making, host.node)
