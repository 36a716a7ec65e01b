"""What a container decides: when it founds a cluster, whom it admits, and which member it replaces."""

import asyncio
import socket
import tempfile
from dataclasses import replace
from datetime import datetime
from itertools import product
from pathlib import Path

import msgspec
import pytest

from agent.machine.container import PEERS_PORT_OFFSET, own_peer, peers_in
from agent.machine.host import this_host
from cluster.node.line_server import LineServer, exchange, tls_context
from cluster.state.core.commands import VERSION
from cluster.state.core.names import Address
from datastore.keys import KeyEncryptionKey
from tests.tools.container import LAYOUT, PEERS
from tools.container import layout as files
from tools.container.admitting import listed_peer, member_to_replace
from tools.container.duties import is_drill_due
from tools.container.peers import Answer, Question, Step, ask, next_step, peer_context
from tools.output import Output
from tools.restore import memory
from watchword.errors import FailedPrecondition, InvalidArgument, NoQuorum, Unavailable
from watchword.v1 import cluster_pb2
from watchword.v1.cluster_pb2 import GetStatusResponse, NodeStatus

LISTED = tuple(map(str, PEERS))


def test_only_the_first_peer_founds_and_only_if_all_are_empty_and_there_are_no_backups() -> None:
    states = (None, "empty", "joining", "member")
    for own, *others, backups in product(PEERS, states, states, (False, True)):
        asked = zip((each for each in PEERS if each != own), others, strict=True)
        answers = {peer: Answer(str(peer), LISTED, state) for peer, state in asked if state}
        step = next_step(PEERS, own, answers, may_have_backups=backups)
        founds = (own, others, backups) == (PEERS[0], ["empty", "empty"], False)
        assert (step is Step.FOUND) == founds, "a wrong decision to found"
        assert (step is Step.JOIN) == ("member" in others)


@pytest.mark.parametrize("wrong", [Answer(LISTED[1], LISTED[::-1], "empty"), Answer(LISTED[2], LISTED, "empty")])
def test_no_cluster_is_founded_if_a_peer_has_another_list_or_answers_for_another(wrong: Answer) -> None:
    answers = {PEERS[1]: wrong, PEERS[2]: Answer(LISTED[2], LISTED, "empty")}
    assert next_step(PEERS, PEERS[0], answers, may_have_backups=False) is Step.WAIT_FOR_SAME_LIST


def test_any_file_or_a_missing_volume_may_be_a_backup(tmp_path: Path) -> None:
    layout = replace(LAYOUT, backups=tmp_path / "backups")
    assert files.may_have_backups(layout), "a missing volume counts as empty"
    for folder in ("lost+found", "watchword"):
        (tmp_path / "backups" / folder).mkdir(parents=True)
    (tmp_path / "backups/lost+found/#12").touch()
    assert not files.may_have_backups(layout)
    (tmp_path / "backups/watchword/file").touch()
    assert files.may_have_backups(layout)


@pytest.mark.parametrize("text", ["", "a,a", "a.one,a.two", "a:0", "a/b", "a..b", "a:65533", "a,b,c,d,e,f,g,h"])
def test_a_wrong_list_of_peers_is_refused(text: str) -> None:
    with pytest.raises(InvalidArgument, match="WATCHWORD_PEERS must"):
        peers_in(text)


def test_a_container_finds_itself_by_its_host_name(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(socket, "gethostname", lambda: "b")
    assert (own_peer(PEERS, ""), own_peer(PEERS, "c.example")) == PEERS[1:]
    with pytest.raises(InvalidArgument, match="does not list d"):
        own_peer(PEERS, "d")


def test_only_another_listed_peer_is_admitted() -> None:
    assert listed_peer(LAYOUT, Question(LISTED[1], b"csr", VERSION)) == PEERS[1]
    for peer, version in (("d.example:7400", VERSION), ("b.example:1", VERSION), (LISTED[0], VERSION), (LISTED[1], 6)):
        with pytest.raises(FailedPrecondition):
            listed_peer(LAYOUT, Question(peer, b"csr", version))


def leader_sees(role: int, *, quorum: bool = True, c_votes: bool = True) -> GetStatusResponse:
    return GetStatusResponse(
        quorum=quorum,
        node=NodeStatus(id="a", role=cluster_pb2.NODE_ROLE_LEADER, voter=True),
        peers=[NodeStatus(id="b", member_id="old", role=role, voter=True), NodeStatus(id="c", voter=c_votes)],
    )


def test_only_a_silent_member_is_replaced() -> None:
    silent = leader_sees(cluster_pb2.NODE_ROLE_UNREACHABLE)
    assert (member_to_replace([silent], "b"), member_to_replace([silent], "d")) == ("old", None)
    for running in ([leader_sees(cluster_pb2.NODE_ROLE_FOLLOWER)], [silent, GetStatusResponse(node={"id": "b"})]):
        with pytest.raises(FailedPrecondition, match="another container runs as b"):
            member_to_replace(running, "b")
    with pytest.raises(NoQuorum):
        member_to_replace([leader_sees(cluster_pb2.NODE_ROLE_UNREACHABLE, quorum=False)], "b")
    with pytest.raises(Unavailable, match="another node is joining"):
        member_to_replace([leader_sees(cluster_pb2.NODE_ROLE_UNREACHABLE, c_votes=False)], "b")


async def test_peers_answer_only_with_the_same_secret_and_key() -> None:
    secret, kek, heard = b"s" * 32, KeyEncryptionKey.from_key(b"k" * 32), []

    async def answer(line: bytes, _host: str) -> bytes:
        heard.append(line)
        return msgspec.json.encode(Answer("a", (), "empty"))

    listening = socket.create_server(("127.0.0.1", 0))
    listening.setblocking(False)
    host, port = listening.getsockname()
    peer = Address(host, port - PEERS_PORT_OFFSET)
    async with (
        LineServer(peer_context(secret, kek, is_server=True), answer).accept_connections(listening),
        asyncio.timeout(60),
    ):
        for other in ((b"t" * 32, kek), (secret, KeyEncryptionKey.from_key(b"l" * 32))):
            assert "another secret" in str(await ask(peer, peer_context(*other, is_server=False), Question(), 60))
        with pytest.raises(OSError):
            await exchange((host, port), tls_context(is_server=False), b"{}")
        assert not heard
        assert await ask(peer, peer_context(secret + b"\n", kek, is_server=False), Question(), 60) == Answer(
            "a", (), "empty"
        )


def test_a_key_is_not_copied_to_a_disk_and_a_short_secret_is_refused(tmp_path: Path) -> None:
    with pytest.raises(InvalidArgument, match="not in memory"):
        files.prepare(replace(LAYOUT, data=tmp_path, runtime=Path("/proc/watchword")), pytest.fail)
    (tmp_path / "secret").write_text("short" + " " * 40)
    with pytest.raises(InvalidArgument, match="must have 32 to"):
        files.read_secret(tmp_path / "secret", "VARIABLE")


@pytest.mark.parametrize(
    ("last", "now", "is_due"),
    [
        ("1T12:00", "2T03:29", False),
        ("1T12:00", "2T03:30", True),
        ("2T03:30", "2T23:00", False),
        ("1T03:31", "3T01:00", True),
        ("9T00:00", "2T12:00", True),
    ],
)
def test_the_drill_is_due_once_each_night(last, now, is_due):
    assert is_drill_due(*(datetime.fromisoformat(f"2027-01-0{each}Z") for each in (last, now))) == is_due


def test_a_drill_uses_the_data_volume_and_is_skipped_if_that_is_too_small(tmp_path, monkeypatch):
    for name, value in {
        "WATCHWORD_PEERS": "a",
        "WATCHWORD_HOST": "a",
        "WATCHWORD_DATA": tmp_path,
        "TMPDIR": "/dev/shm",
    }.items():
        monkeypatch.setenv(name, str(value))
    monkeypatch.setattr(tempfile, "tempdir", None)
    (tmp_path / "watchword/tmp").mkdir(parents=True)
    this_host().use_scratch()
    assert tempfile.gettempdir() == f"{tmp_path}/watchword/tmp"
    with pytest.raises(FailedPrecondition, match=r"enlarge the volume of .*watchword/tmp"):
        memory.check_memory_and_disk(1 << 50, Output())
