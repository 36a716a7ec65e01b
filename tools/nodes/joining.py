"""Creates the files of a new node, which either starts a new cluster or joins one.

The files are written to a temporary directory that is renamed as the last step, so a node is never partially created.
During a join, the private key stays in that directory, so that an interrupted join can be retried with the same key.
"""

import contextlib
import os
import re
import shutil
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from agent.machine import service
from agent.machine.client_files import key_pem, profile_text, request_of
from agent.machine.ownership import hand_over
from cluster.node import bootstrap
from cluster.node.certificates.listening_sockets import explain_loopback, try_listening
from cluster.node.certificates.x509 import client_identity, identity_of, issue_client, node_identity
from cluster.node.clock import system_wall_ms
from cluster.node.errors import NodeError
from cluster.services import limits
from cluster.services.core import fields
from cluster.services.errors import CallError, invalid
from cluster.state.apply import State
from cluster.state.core.commands import VERSION
from cluster.state.core.names import (
    ALL_ADDRESSES,
    LOCATION,
    LOCATION_FORM,
    NODE_NAME,
    Address,
    is_loopback,
    parse_address,
)
from cluster.state.core.records import ClusterIdentity, Role
from cluster.state.genesis import build_joining_state
from cluster.state.members.records import Member
from datastore.datafile import Identity
from datastore.errors import DatastoreError
from datastore.files import RealFiles, write_file
from datastore.keys import KeyEncryptionKey, KeyRing, key_text, load_kek, new_kek, parse_kek, write_kek_file
from tools.nodes.errors import print_files_error
from tools.output import ExitCode, Output, command_line
from tools.retrying import Retrying
from watchword import join_token
from watchword.errors import (
    AlreadyExists,
    FailedPrecondition,
    InvalidArgument,
    NotAllowed,
    NotFound,
    Unexpected,
)
from watchword.internal_client import InternalClient
from watchword.paths import exists, is_dir
from watchword.profile import Profile
from watchword.v1.members_pb2 import JoinResponse

ROOT_KEY_FILE = "root.key"
PROFILE_FILE = "client.toml"
OPERATOR = "operator"
WAIT_S = 30.0
_PATH = re.compile(r'[^"\\\n]+')


@dataclass(frozen=True, slots=True)
class Options:
    """The new node, as the options of `init` and `join` describe it; `directory` is absolute."""

    directory: Path
    node: bootstrap.NewNode


@dataclass(frozen=True, slots=True)
class KekFile:
    """Where the node's key-encryption key is. `path` is absolute, and outside of the node's directory."""

    path: Path
    is_new: bool = False  # a generated key, or the one that the cluster sends, is written there


def options_of(
    directory: Path,
    address: str,
    name: str | None,
    peer: str | None,
    metrics: str | None,
    hosts: Sequence[str] = (),
    location: str | None = None,
) -> Options:
    """Validate and combine the options. Raises InvalidArgument."""
    client = _address("address", address)
    if client.port > 65_533 and (peer is None or metrics is None):
        raise InvalidArgument(
            "the ports after this one, for peers and metrics, do not exist",
            field="address",
            advice="give --peer-address and --metrics-address, or a lower port",
        )
    chosen = str(client) if name is None else name
    if NODE_NAME.fullmatch(chosen) is None:
        raise InvalidArgument(
            "a node's name has 1 to 64 letters, digits or . _ : -, and begins with a letter or digit",
            field="name",
            advice="choose one with --name NAME",
        )
    node = bootstrap.NewNode(
        chosen,
        client,
        _address("peer-address", peer) if peer else Address(client.host, client.port + 1),
        _address("metrics-address", metrics) if metrics else Address(client.host, client.port + 2),
        checked_hosts(hosts),
        location=checked_location(location),
    )
    if len({node.client, node.peer, node.metrics}) < 3:
        raise InvalidArgument(
            "the addresses for clients, peers and metrics must differ", field="address", advice="choose different ports"
        )
    # Different hosts are a deliberate choice of networks, which listening on all addresses would undo.
    if not is_loopback(client.host) and node.metrics and client.host == node.peer.host == node.metrics.host:
        node = replace(node, listen=ALL_ADDRESSES)
    return Options(directory.absolute(), node)


def choose_kek_file(directory: Path, kek: Path | None, write_kek: Path | None) -> KekFile:
    """The file that --kek or --write-kek names. Raises InvalidArgument."""
    if write_kek is not None:
        _check_outside(write_kek, directory, "write-kek")
        check_kek_place(write_kek.absolute(), kek)
        return KekFile(write_kek.absolute(), is_new=True)
    if kek is not None:
        return KekFile(kek.absolute())
    raise InvalidArgument(
        "the key-encryption key needs a place outside of the node's directory",
        field="write-kek",
        advice="add --write-kek FILE to create the file, such as /etc/watchword/kek.key, or --kek FILE if it exists",
    )


def _check_outside(place: Path, directory: Path, option: str) -> None:
    if place.resolve().is_relative_to(directory.resolve()):
        raise InvalidArgument(
            f"--{option} is in the node's directory, so every copy of the data would have the key",
            field=option,
            advice="choose a place outside of it, such as in /etc/watchword",
        )


def checked_location(text: str | None) -> str:
    if text and not LOCATION.fullmatch(text):
        raise InvalidArgument("--location is not a valid name", field="location", advice=f"use {LOCATION_FORM}")
    return text or ""


def checked_hosts(hosts: Sequence[str]) -> tuple[str, ...]:
    """Validate host names with the cluster's rules, since `init` has no cluster to ask."""
    try:
        if len(hosts) > limits.HOSTS_MAX:
            raise invalid("hosts", f"must be at most {limits.HOSTS_MAX}")
        return tuple(fields.host("hosts", host) for host in hosts)
    except CallError as error:
        raise InvalidArgument(error.text, field="hosts", advice="such as vpn.example") from error


def _address(option: str, text: str) -> Address:
    try:
        address = parse_address(text)
    except ValueError:
        raise InvalidArgument(
            f"--{option} must be HOST:PORT, or [ADDRESS]:PORT for IPv6", field=option, advice="such as 192.0.2.1:7400"
        ) from None
    if address.host in fields.ANY_ADDRESS:
        raise InvalidArgument(
            f"--{option} must be an address at which others reach this node, and {address.host} is not one",
            field=option,
            advice="use this machine's address or name in your network",
        )
    return address


def _check_directory(directory: Path) -> None:
    """Raises InvalidArgument unless the node's directory can be made."""
    if exists(directory) and (not is_dir(directory) or any(directory.iterdir())):
        raise InvalidArgument(
            f"{directory} is not empty", field="dir", advice="name a new directory with --dir NODE_DIR"
        )
    if not is_dir(directory.parent):
        raise InvalidArgument(f"there is no directory {directory.parent}", field="dir", advice="make it first")


def check_kek_place(kek_file: Path, given_kek: Path | None) -> None:
    """Raises InvalidArgument unless --write-kek names a new file in an existing directory, without --kek."""
    if given_kek is not None:
        raise InvalidArgument(
            "--kek and --write-kek cannot be combined", field="write-kek", advice="use --kek alone for an existing key"
        )
    if exists(kek_file):
        raise InvalidArgument(
            f"{kek_file} exists already", field="write-kek", advice="if it is this cluster's key, use --kek instead"
        )
    if not is_dir(kek_file.parent):
        raise InvalidArgument(f"there is no directory {kek_file.parent}", field="write-kek", advice="make it first")
    _check_path(kek_file)


# The first node


def init_command(options: Options, kek_file: KekFile, key_directory: Path | None, output: Output) -> int:
    """Make the node's files, print what to do next, and return the exit code."""
    _check_directory(options.directory)
    key_directory = (key_directory or kek_file.path.parent).absolute()
    _check_outside(key_directory, options.directory, "key-dir")
    if not (is_dir(key_directory) and os.access(key_directory, os.W_OK)):
        raise InvalidArgument(
            f"the keys of the root CA and the operator can't be written to {key_directory}",
            field="key-dir",
            advice="name an existing, writable directory with --key-dir DIR",
        )
    try:
        return _init(options, kek_file, key_directory, output)
    except (NodeError, DatastoreError) as error:
        return print_files_error(error, output)


def root_key_name(cluster_id: str) -> str:
    """The file of the root CA's key, in a directory that several clusters may share."""
    return f"root-{cluster_id[:8]}.key"


def create_first_node(options: Options, kek_file: KekFile, key_directory: Path | None = None) -> bootstrap.NewCluster:
    """Write the files of a new cluster's only node. Raises NodeError or DatastoreError.

    `key_directory` gets the keys of the root CA and of the first operator. A container has no such place: it gets no
    profile, and keeps the root CA's key on its volume until a recovery kit has it.
    """
    files = RealFiles()
    directory = options.directory
    now_ms = system_wall_ms()
    kek = new_kek(os.urandom) if kek_file.is_new else given_kek(kek_file.path)
    cluster = bootstrap.new_cluster([options.node], {OPERATOR: (Role.OPERATOR, Role.FRONTEND)}, os.urandom, now_ms)
    (member_id,) = cluster.members
    making = directory.with_name(f".{directory.name}.making-{os.getpid()}")
    shutil.rmtree(making, ignore_errors=True)  # in a container, an interrupted attempt had the same process id
    try:
        keys = KeyRing.generate(kek, os.urandom)
        bootstrap.write_first_files(files, making, cluster, member_id, keys, os.urandom, now_ms)
        if key_directory is None:
            write_file(files, making / ROOT_KEY_FILE, cluster.root.key_pem)
        else:
            write_file(files, key_directory / root_key_name(cluster.identity.cluster_id), cluster.root.key_pem)
            _write_first_profile(making, key_directory, cluster, options.node, now_ms)
            files.sync_directory(str(key_directory))
        _finish(files, making, options, kek, kek_file)
    finally:
        shutil.rmtree(making, ignore_errors=True)
    return cluster


def _write_first_profile(
    making: Path, key_directory: Path, cluster: bootstrap.NewCluster, node: bootstrap.NewNode, now_ms: int
) -> None:
    """Write the operator's profile and certificate to `making`, and its key to `key_directory`."""
    files = RealFiles()
    cluster_id = cluster.identity.cluster_id
    credential = issue_client(cluster.issuing, client_identity(cluster_id, OPERATOR), now_ms)
    key_file = key_directory / f"{OPERATOR}-{cluster_id[:8]}.key"
    write_file(files, key_file, credential.key_pem)
    write_file(files, making / f"{OPERATOR}.pem", credential.chain_pem)
    write_file(files, making / PROFILE_FILE, profile_text([str(node.client)], OPERATOR, str(key_file)).encode())


def _init(options: Options, kek_file: KekFile, key_directory: Path, output: Output) -> int:
    cluster = create_first_node(options, kek_file, key_directory)
    directory = options.directory
    (member_id,) = cluster.members
    document = {
        "name": options.node.name,
        "member_id": member_id,
        "cluster_id": cluster.identity.cluster_id,
        "config": str(directory / bootstrap.CONFIGURATION_FILE),
        "profile": str(directory / PROFILE_FILE),
        "root_key": str(key_directory / root_key_name(cluster.identity.cluster_id)),
        "kek": str(kek_file.path),
    }
    output.answer(document, *_next_steps(document, start_line(options, kek_file)))
    if not options.node.listen and (why := explain_loopback(options.node.client)) is not None:
        output.note(f"{why} before another node joins")
    return ExitCode.OK


def _next_steps(made: dict[str, str], start: str) -> list[str]:
    return [
        f"{made['name']} is the first node of cluster {made['cluster_id']}.",
        "",
        "Start it:",
        start,
        "Then check the cluster (this profile has the roles operator and frontend):",
        f"    {command_line('status', '--profile', made['profile'])}",
        "Move the root CA's key to offline storage. It is only needed to create a new issuing CA:",
        f"    {made['root_key']}",
        "",
        "To add a second machine, once this node runs, print a token here:",
        f"    {command_line('node', 'invite', '--profile', made['profile'])}",
        "Then enter the token on that machine:",
        f"    {service.join_line()}",
        "Use three nodes, which tolerate one failure. Two nodes tolerate none.",
    ]


# A node that joins


async def join_command(
    token_text: str, options: Options, kek_file: KekFile, output: Output, *, tries_addresses: bool = True
) -> ExitCode:
    token = join_token.decode(token_text)
    _check_directory(options.directory)
    try:
        if tries_addresses:
            try_addresses(options.node)
        return await _join(token, options, kek_file, output)
    except (NodeError, DatastoreError) as error:
        return print_files_error(error, output)


def try_addresses(node: bootstrap.NewNode) -> None:
    """Raise AddressError if this machine cannot listen on an address, before the token is used up."""
    advice = "correct it; or, if this machine is behind NAT, add --without-address-check"
    for option, address in (
        ("--address", node.client),
        ("--peer-address", node.peer),
        ("--metrics-address", node.metrics),
    ):
        if address is not None:
            try_listening(address, option, f"the token was not used; {advice}", everywhere=bool(node.listen))


async def _join(token: join_token.JoinToken, options: Options, kek_file: KekFile, output: Output) -> ExitCode:
    kek = None if kek_file.is_new else given_kek(kek_file.path)
    making = options.directory.with_name(f".{options.directory.name}.joining")
    is_new = begin_joining(making)
    try:
        answer = await ask_to_join(
            token, options.node, request_of(making / bootstrap.KEY_FILE), kek_id=kek.id if kek else ""
        )
    except NotAllowed, InvalidArgument, NotFound, AlreadyExists, FailedPrecondition:
        # The join was refused. Keep the key of an earlier attempt, which may have succeeded and made it a member's key.
        if is_new:
            shutil.rmtree(making)
        raise
    check_answer(answer, token)
    kek = kek or parse_kek("the key that the cluster sent", answer.kek.encode())
    write_joined(making, answer, options, kek, kek_file)
    _print_joined(answer, options, kek_file, output)
    return ExitCode.OK


def _print_joined(answer: JoinResponse, options: Options, kek_file: KekFile, output: Output) -> None:
    document = {
        "name": options.node.name,
        "member_id": answer.member_id,
        "cluster_id": answer.cluster_id,
        "config": str(options.directory / bootstrap.CONFIGURATION_FILE),
        "kek": str(kek_file.path),
    }
    others = len(answer.members) - 1
    output.answer(
        document,
        f"{options.node.name} has joined cluster {answer.cluster_id}. Start it:",
        start_line(options, kek_file),
        "It receives the cluster's data first, and votes after that: watchword node list",
        f"Add {options.node.client} to the endpoints in existing client profiles.",
    )
    if others == 1:
        output.note("a cluster of two nodes survives the loss of none: add a third one")


def begin_joining(making: Path) -> bool:
    """Make the temporary directory with the node's key. Returns False if an interrupted join has left a key there."""
    making.mkdir(mode=0o700, exist_ok=True)
    for left in making.iterdir():
        if left.name != bootstrap.KEY_FILE:
            shutil.rmtree(left) if is_dir(left) else left.unlink()
    key_file = making / bootstrap.KEY_FILE
    if exists(key_file):
        try:
            serialization.load_pem_private_key(key_file.read_bytes(), password=None)
        except ValueError:  # partially written before a crash, so it was never sent
            key_file.unlink()
    if not exists(key_file):
        write_file(RealFiles(), key_file, key_pem(ec.generate_private_key(ec.SECP256R1())))
        RealFiles().sync_directory(str(making))
        return True
    return False


async def ask_to_join(token: join_token.JoinToken, node: bootstrap.NewNode, csr: bytes, *, kek_id: str) -> JoinResponse:
    nowhere = Path(os.devnull)
    profile = Profile(token.endpoints, nowhere, nowhere, nowhere)
    sleep = Retrying(WAIT_S).sleep
    async with InternalClient(profile, timeout_s=WAIT_S, credentials=token.credentials, sleep=sleep) as client:
        return await client.join(
            secret=token.secret,
            name=node.name,
            client_address=str(node.client),
            peer_address=str(node.peer),
            csr=csr,
            wants_kek=not kek_id,
            kek_id=kek_id,
            hosts=node.further_hosts,
            command_version=VERSION,
        )


def check_answer(answer: JoinResponse, token: join_token.JoinToken) -> None:
    """Raises Unexpected if the answer is of another cluster, or this release is too old for the cluster."""
    expected = node_identity(token.cluster_id, answer.member_id)
    good = answer.cluster_id == token.cluster_id and identity_of(answer.certificate_chain) == expected
    if not good or answer.root_certificate.strip() != token.ca.strip():
        raise Unexpected(
            "the node that answered is not of the cluster that made the token", advice="see the log of that node"
        )
    if answer.command_version > VERSION:
        raise Unexpected(
            f"the cluster uses command version {answer.command_version}, and this release knows only up to {VERSION}",
            advice="install the cluster's release on this machine, and repeat",
        )


def write_joined(
    making: Path,
    answer: JoinResponse,
    options: Options,
    kek: KeyEncryptionKey,
    kek_file: KekFile,
) -> None:
    """Write the files beside the key in `making`, and rename it to the node's directory."""
    write_member(making, answer, kek)
    _finish(RealFiles(), making, options, kek, kek_file)


def write_member(making: Path, answer: JoinResponse, kek: KeyEncryptionKey) -> None:
    """Write the certificates, the data file and the journal of the new member to `making`."""
    files = RealFiles()
    now_ms = system_wall_ms()
    write_file(files, making / bootstrap.CA_FILE, answer.root_certificate)
    write_file(files, making / bootstrap.CERTIFICATE_FILE, answer.certificate_chain)
    identity = Identity(answer.cluster_id, answer.incarnation_counter, answer.incarnation_id)
    keys = KeyRing.generate(kek, os.urandom)
    bootstrap.write_state(files, making, identity, joined_state(answer), answer.member_id, keys, os.urandom, now_ms)


def joined_state(answer: JoinResponse) -> State:
    return build_joining_state(
        cluster=ClusterIdentity(
            answer.cluster_id,
            answer.incarnation_counter,
            answer.incarnation_id,
            answer.cluster_created_ms,
            answer.command_version,
        ),
        members={
            member.member_id: Member(member.name, member.peer_address, member.client_address, member.voter)
            for member in answer.members
        },
        root_certificate=answer.root_certificate,
    )


# Shared by init and join


def given_kek(file: Path) -> KeyEncryptionKey:
    """The key in an existing file. Raises InvalidArgument if it can't be used."""
    file = file.absolute()
    _check_path(file)
    try:
        return load_kek(f"file:{file}", RealFiles())
    except DatastoreError as error:
        raise InvalidArgument(
            f"--kek: {error.problem}", field="kek", advice=error.advice, reason="UNUSABLE_KEY"
        ) from error


def _check_path(kek_file: Path) -> None:
    if _PATH.fullmatch(str(kek_file)) is None:
        raise InvalidArgument(
            "the key file's path has a quote, a backslash or a line break", field="kek", advice="rename the file"
        )


def _key_source(options: Options, kek_file: KekFile) -> str:
    """How the node's configuration names the key."""
    return service.key_source(kek_file.path, options.directory)


def _finish(files: RealFiles, making: Path, options: Options, kek: KeyEncryptionKey, kek_file: KekFile) -> None:
    """Write the configuration and, if it is new, the key. Then move the directory into place."""
    if kek_file.is_new:
        write_kek_file(files, str(kek_file.path), key_text(kek))
    text = bootstrap.configuration_text(options.node, _key_source(options, kek_file))
    write_file(files, making / bootstrap.CONFIGURATION_FILE, text.encode())
    hand_over(making, options.directory.parent)
    with contextlib.suppress(FileNotFoundError):
        options.directory.rmdir()  # an empty directory may be there
    bootstrap.rename_into_place(files, making, options.directory)


def start_line(options: Options, kek_file: KekFile) -> str:
    """Return the command that starts the new node, indented for output."""
    config = str(options.directory / bootstrap.CONFIGURATION_FILE)
    started = service.start_command(_key_source(options, kek_file))
    return f"    {started or command_line('serve', '--config', config)}"
