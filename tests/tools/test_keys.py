"""`watchword key new`, `key list` and `key rotate`: output and exit codes."""

import io
import json
import stat
from collections.abc import Callable
from pathlib import Path

import pytest

from cluster.services.errors import CallError, ErrorKind
from cluster.services.problems.nodes import rotation_line
from datastore.keys import load_kek
from tests.support.client.fake_cluster import FakeCluster, FakeNode
from tools.main import run
from watchword.v1 import keys_pb2 as keys

OLD, NEW = "a0" * 8, "b1" * 8
Run = Callable[..., tuple[int, str, str]]


def node_keys(number: int, data_key: int, held: str, *, done: bool) -> keys.NodeKeys:
    return keys.NodeKeys(
        id=f"node-{number}", member_id=f"{number}" * 32, data_key_number=data_key, kek_ids=held.split(), done=done
    )


UNDER_WAY = keys.KeyStatus(
    number=3,
    kek_id=NEW,
    previous_kek_id=OLD,
    rotated_by="watchword://c0/client/op",
    rotated_ms=1_000,
    nodes=[node_keys(1, 3, f"{NEW} {OLD}", done=True), node_keys(2, 2, f"{NEW} {OLD}", done=False)],
)
DONE = keys.KeyStatus(
    number=4,
    kek_id=NEW,
    retired_kek_id=OLD,
    done=True,
    nodes=[node_keys(1, 4, f"{NEW} {OLD}", done=True), node_keys(2, 4, f"{NEW} {OLD}", done=True)],
)


@pytest.fixture
def node(fake_cluster: FakeCluster) -> FakeNode:
    return fake_cluster.start(1)[0]


@pytest.fixture
def watchword(
    fake_cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], node: FakeNode
) -> Run:
    assert node is not None
    monkeypatch.setenv("WATCHWORD_PROFILE", str(fake_cluster.profile_path()))
    monkeypatch.setattr("tools.cluster.key_rotation.LOOK_S", 0.01)

    def watchword(*arguments: str) -> tuple[int, str, str]:
        monkeypatch.setattr("sys.stdin", io.StringIO())
        code = run(arguments)
        output = capsys.readouterr()
        return code, output.out, output.err

    return watchword


def test_a_new_key_can_be_loaded_and_is_never_printed(watchword: Run, tmp_path: Path) -> None:
    file = tmp_path / "next.key"
    code, out, err = watchword("key", "new", str(file), "--json")
    assert code == 0, err
    kek = load_kek(f"file:{file}")
    assert json.loads(out) == {"kek_id": kek.id, "file": str(file)}
    assert kek.key.hex() not in out + err
    assert stat.S_IMODE(file.stat().st_mode) == 0o600
    before = file.read_bytes()
    code, _, err = watchword("key", "new", str(file))
    assert (code, file.read_bytes()) == (2, before), "no file is overwritten"
    assert "already exists" in err


def test_list_shows_the_keys_of_each_node(watchword: Run, node: FakeNode) -> None:
    node.answers["GetKeys"] = [keys.GetKeysResponse(keys=UNDER_WAY)] * 2
    code, out, err = watchword("key", "list")
    assert code == 0
    assert f"node-2\t2\t{NEW} {OLD}\tno" in out
    assert f"waits for node-2; key-encryption key {OLD} is still needed" in err
    document = json.loads(watchword("key", "list", "--json")[1])
    assert (document["number"], document["previous_kek_id"], document["done"]) == (3, OLD, False)
    assert [each["done"] for each in document["nodes"]] == [True, False]


def test_a_node_that_joined_later_does_not_need_the_old_key(watchword: Run, node: FakeNode) -> None:
    late = keys.KeyStatus()
    late.CopyFrom(DONE)
    late.done = False
    late.nodes.append(node_keys(3, 0, "", done=False))
    node.answers["GetKeys"] = [keys.GetKeysResponse(keys=late)]
    err = watchword("key", "list")[2]
    assert "waits for node-3" in err
    assert "still needed" not in err
    late.nodes.append(node_keys(4, 3, f"{NEW} {OLD}", done=False))
    assert f"waits for node-3, node-4; key-encryption key {OLD} is still needed" in rotation_line(late)


def test_rotate_waits_for_all_nodes(watchword: Run, node: FakeNode, tmp_path: Path) -> None:
    file = tmp_path / "next.key"
    watchword("key", "new", str(file))
    node.answers["RotateKeys"] = [keys.RotateKeysResponse(keys=UNDER_WAY)]
    node.answers["GetKeys"] = [keys.GetKeysResponse(keys=UNDER_WAY), keys.GetKeysResponse(keys=DONE)]
    code, out, err = watchword("key", "rotate", "--kek", str(file))
    assert (code, out) == (0, f"every node uses key-encryption key {NEW}\n")
    assert f"no node needs key-encryption key {OLD}" in err
    (request,) = node.asked("RotateKeys")
    assert request.kek_id == load_kek(f"file:{file}").id
    assert load_kek(f"file:{file}").key.hex() not in repr(request)


def test_rotate_names_the_nodes_that_take_too_long(watchword: Run, node: FakeNode) -> None:
    node.answers["RotateKeys"] = [keys.RotateKeysResponse(keys=UNDER_WAY)]
    code, out, _ = watchword("key", "rotate", "--wait", "0")
    assert code == 3
    assert "waits for node-2, and continues by itself" in out


def test_a_refused_rotation_exits_1(watchword: Run, node: FakeNode) -> None:
    node.answers["RotateKeys"] = [CallError(ErrorKind.ROTATION_PENDING, "node-2")]
    code, _, err = watchword("key", "rotate", "--json")
    assert (code, json.loads(err)["error"]) == (1, "ROTATION_PENDING")


@pytest.mark.parametrize("contents", ["", "watchword-kek 1 id 00 key 00", "\xff" * 9, "x" * 20_000])
def test_an_invalid_key_file_is_refused_without_a_request(
    watchword: Run, node: FakeNode, tmp_path: Path, contents: str
) -> None:
    file = tmp_path / "bad.key"
    file.write_text(contents)
    file.chmod(0o600)
    assert watchword("key", "rotate", "--kek", str(file))[0] == 2
    assert watchword("key", "rotate", "--kek", str(tmp_path / "none"))[0] == 2
    assert not node.asked("RotateKeys")
