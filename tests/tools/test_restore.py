"""`watchword restore`: keys, addresses, the report, and the exit code of each error."""

import json
import os
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from cluster.node.certificates.x509 import hosts_of
from cluster.node.configuration.options import load_configuration
from cluster.node.storage.opened_node import open_node
from cluster.raft import entries
from cluster.raft.engine import Group
from cluster.state.apply import State
from cluster.state.clients.commands import RevokeClient
from cluster.state.core.codec import pack, pack_group
from cluster.state.core.commands import VERSION
from cluster.state.tokens.commands import AddToken
from cluster.state.tokens.records import TokenType
from cluster.state.users.commands import AddUser
from datastore import datafile
from datastore.files import RealFiles
from datastore.journal import JournalEntry
from datastore.keys import key_text, load_kek_file, new_kek, write_kek_file
from datastore.recipients import new_recovery_key, recovery_text
from demo import files as development_files
from tests.support.node.stopped import KEK, NOW, SECOND, Stopped, flip, stopped_node, write_copy
from tools.main import run
from tools.restore import restore_run
from tools.restore.commands import COUNTER_JUMP_MAX
from tools.times import moment_ms
from watchword.errors import InvalidArgument

Run = Callable[..., tuple[int, dict[str, Any]]]


@pytest.fixture
def node(tmp_path: Path) -> Stopped:
    (tmp_path / "old").mkdir()
    stopped = stopped_node(tmp_path / "old")
    stopped.append(9)
    return stopped


@pytest.fixture
def kek(tmp_path: Path) -> Path:
    write_kek_file(RealFiles(), str(tmp_path / "kek"), key_text(KEK))
    return tmp_path / "kek"


@pytest.fixture
def bare(tmp_path: Path) -> Path:
    (tmp_path / "new").mkdir(mode=0o700)
    return tmp_path / "new" / "node-1"


@pytest.fixture
def watchword(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Run:
    monkeypatch.setenv("WATCHWORD_PROFILE", str(tmp_path / "no-profile"))
    monkeypatch.delenv("WATCHWORD_KEK_FILE", raising=False)
    monkeypatch.setattr(restore_run, "system_wall_ms", lambda: NOW + 100 * SECOND)

    def watchword(*arguments: str | Path) -> tuple[int, dict[str, Any]]:
        code = run(["restore", *map(str, arguments), "--json"])
        printed = capsys.readouterr()
        document: dict[str, Any] = json.loads(printed.out if code == 0 else printed.err)
        if code:
            assert document["exit_code"] == code
            assert not printed.out
        return code, document

    return watchword


def test_the_report_as_json(node: Stopped, kek: Path, bare: Path, watchword: Run) -> None:
    code, told = watchword(node.directory, "--dir", bare, "--kek", kek, "--index", "7")
    assert code == 0
    assert set(told) >= {"cluster_id", "incarnation_id", "member_id", "hotp_tokens", "recovery_codes", "bypasses"}
    assert (told["incarnation"], told["index"], told["term"], told["users"]) == (2, 7, 1, 6)
    assert (told["entries_lost"], told["recovery_point"], told["recovery_point_seconds"]) == (2, NOW + 7 * SECOND, 93)
    assert told["source"] == {
        "kind": "node",
        "file": str(node.directory / "mfa.data"),
        "passed_over": [],
        "unrecognized": [],
    }
    assert (told["operators"], sorted(told["former_nodes"])) == (["op"], ["node-1", "node-2", "node-3"])
    configuration = load_configuration(bare / "watchword.toml")
    assert str(configuration.client) == "127.0.0.1:7401", "the address of the former node with the directory's name"
    assert str(configuration.peer) == "127.0.0.1:7501"
    assert configuration.kek == f"file:{kek}"


def test_the_report_as_text(
    node: Stopped, kek: Path, bare: Path, watchword: Run, capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    state = node.state_at(9)
    token = AddToken("user-5", TokenType.HOTP, period_s=0, secret=bytes(range(20)))
    packed = pack(token, request_id="t", client=node.operator, generated=bytes(30))
    state.apply(10, 1, NOW + 10 * SECOND, [pack_group([packed])])
    write_copy(tmp_path / "b", node.identity, state)
    assert run(["restore", str(tmp_path / "b"), "--dir", str(bare), "--kek", str(kek)]) == 0
    out = capsys.readouterr().out
    for words in ("Z (90 s ago)", "Not recovered: any later changes", "Counter-based tokens (1) skip 20 codes"):
        assert words in out
    assert "- user-5: " in (bare / "restore-report.txt").read_text()


@pytest.mark.parametrize("source", ["journal", "folder", "file"])
def test_a_restore_lists_what_it_brings_back_or_says_that_it_cannot(
    node: Stopped,
    kek: Path,
    bare: Path,
    watchword: Run,
    capsys: pytest.CaptureFixture[str],
    tmp_path: Path,
    source: str,
) -> None:
    (folder := tmp_path / "share").mkdir()
    earlier, later = node.backup(folder / "earlier.backup", 8), node.state_at(9)
    group = pack_group([pack(RevokeClient("vpn"), request_id="r", client=node.operator)])
    later.apply(10, 1, NOW + 10 * SECOND, [group])
    write_copy(folder / "later.backup", node.identity, later)
    journal = node.open().journal
    journal.append(JournalEntry(entries.pack_groups(NOW + 10 * SECOND, [Group(bytes(16), group)]), 10, 1))
    journal.sync()
    journal.close()
    path = {"journal": node.directory, "folder": folder, "file": earlier}[source]
    arguments = (str(path), "--kek", str(kek), "--at", "2026-09-21T14:13:28Z", "--dir")
    report = watchword(*arguments, bare)[1]
    undone = report["undone"]
    assert run(["restore", *arguments, str(bare.with_name("node-2"))]) == 0
    if source == "file":
        assert undone is None
        assert "no later state" in capsys.readouterr().out
    else:
        assert [(each["kind"], each["subject"]) for each in undone] == [("record_differs", "user-9")]
        assert [(each["kind"], each["subject"]) for each in report["kept_revocations"]] == [("client_revoked", "vpn")]
        assert "1 certificate revoked" in capsys.readouterr().out


def test_further_names_are_in_the_certificate(
    node: Stopped, kek: Path, bare: Path, watchword: Run, capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    arguments = (node.directory, "--dir", bare, "--kek", kek)
    assert watchword(*arguments, "--host", "vpn.example:7400")[0] == 2
    assert watchword(*arguments, "--host", "vpn.example", "--host", "192.0.2.9")[0] == 0
    found = hosts_of(load_configuration(bare / "watchword.toml").certificate_file.read_bytes())
    assert set(found) == {"127.0.0.1", "vpn.example", "192.0.2.9"}
    assert run(["restore", *map(str, arguments[:1]), "--dir", str(bare.with_name("node-2")), "--kek", str(kek)]) == 0
    assert "If clients use a load balancer, add its name" in capsys.readouterr().out


def test_a_restore_to_a_moment(node: Stopped, kek: Path, bare: Path, watchword: Run) -> None:
    at = "2026-09-21T14:13:24.999Z"
    assert moment_ms("at", at, zone=True) == NOW + 4 * SECOND + 999
    code, told = watchword(node.directory, "--dir", bare, "--kek", kek, "--at", at)
    assert (code, told["index"]) == (0, 4)
    for wrong in ("yesterday", "2026-09-21T14:13:24", "14:13"):
        with pytest.raises(InvalidArgument, match="time zone"):
            moment_ms("at", wrong, zone=True)
    code, told = watchword(node.directory, "--dir", bare, "--kek", kek, "--at", "yesterday")
    assert (code, told["field"]) == (2, "at")


def test_addresses_from_the_options(node: Stopped, kek: Path, bare: Path, watchword: Run) -> None:
    options = ("--address", "192.0.2.1:7400", "--name", "new", "--peer-address", "192.0.2.1:99")
    assert watchword(node.directory, "--dir", bare, "--kek", kek, *options)[0] == 0
    configuration = load_configuration(bare / "watchword.toml")
    assert (str(configuration.client), str(configuration.peer)) == ("192.0.2.1:7400", "192.0.2.1:99")
    assert (str(configuration.metrics), configuration.options.name) == ("192.0.2.1:7402", "new")


def test_a_node_is_called_as_the_one_that_had_its_address(node: Stopped, kek: Path, bare: Path, watchword: Run) -> None:
    place = bare.with_name("node")
    assert watchword(node.directory, "--dir", place, "--kek", kek, "--address", "127.0.0.1:7403")[0] == 0
    configuration = load_configuration(place / "watchword.toml")
    assert (configuration.options.name, str(configuration.client)) == ("node-3", "127.0.0.1:7403")


def test_capitals_in_the_address_name_the_same_node(tmp_path: Path, kek: Path, bare: Path, watchword: Run) -> None:
    (tmp_path / "old").mkdir()
    node = stopped_node(tmp_path / "old", host="localhost")
    assert watchword(node.directory, "--dir", bare, "--kek", kek, "--address", "LocalHost:7403")[0] == 0
    assert load_configuration(bare / "watchword.toml").options.name == "node-3"


def test_a_name_without_a_known_address(node: Stopped, kek: Path, bare: Path, watchword: Run) -> None:
    code, told = watchword(node.directory, "--dir", bare.with_name("other"), "--kek", kek)
    assert (code, told["field"]) == (2, "address")
    assert "node-3 (127.0.0.1:7403)" in told["advice"]


def test_with_the_recovery_key_alone_a_new_key_is_made(
    node: Stopped, bare: Path, watchword: Run, tmp_path: Path
) -> None:
    recovery = new_recovery_key(os.urandom)
    write_kek_file(RealFiles(), str(tmp_path / "recovery.key"), recovery_text(recovery))
    backup = node.backup(tmp_path / "b", 5, (recovery.recipient,))
    with_key = ("--recovery-key", tmp_path / "recovery.key")
    assert watchword(backup, "--dir", bare, *with_key, "--dry-run")[0] == 0
    for place in ((), ("--write-kek", bare / "kek.key")):
        code, told = watchword(backup, "--dir", bare, *with_key, *place)
        assert (code, told.get("field")) == (2, "write-kek"), "the key is beside the data"
    code, told = watchword(backup, "--dir", bare, *with_key, "--write-kek", tmp_path / "new.key")
    assert (code, told["kek"]) == (0, f"file:{tmp_path / 'new.key'}")
    new = load_kek_file(RealFiles(), str(tmp_path / "new.key"))
    assert new != KEK
    open_node(RealFiles(), bare, new, os.urandom, 3).journal.close()
    # The recovery key opens only backups made for it.
    code, told = watchword(node.directory, "--dir", bare.with_name("x"), *with_key, "--write-kek", tmp_path / "x.key")
    assert (code, told["error"]) == (3, "WRONG_KEY")


def test_the_new_cluster_uses_the_first_key(
    node: Stopped, kek: Path, bare: Path, watchword: Run, tmp_path: Path
) -> None:
    newer = new_kek(os.urandom)
    write_kek_file(RealFiles(), str(tmp_path / "newer"), key_text(newer))
    assert watchword(node.directory, "--dir", bare, "--kek", tmp_path / "newer", "--kek", kek)[0] == 0
    open_node(RealFiles(), bare, newer, os.urandom, 3).journal.close()


def test_a_development_directory_needs_no_options(node: Stopped, kek: Path, watchword: Run, tmp_path: Path) -> None:
    place = tmp_path / "development"
    place.mkdir(mode=0o700)
    (place / development_files.LAYOUT_FILE).write_text("nodes = 3\nport = 9000\n")
    shutil.copy(kek, place / development_files.KEK_FILE)
    assert watchword(node.directory, "--dir", place / "node-2")[0] == 0
    configuration = load_configuration(place / "node-2" / "watchword.toml")
    assert (str(configuration.client), str(configuration.metrics)) == ("127.0.0.1:9001", "127.0.0.1:9013")
    assert 'kek = "file:../kek.key"' in (place / "node-2" / "watchword.toml").read_text()


def test_an_incarnation_that_clients_have_seen_is_not_used_again(
    node: Stopped, kek: Path, bare: Path, watchword: Run, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """Clients saw a restore that was abandoned, and whose directory was deleted."""
    profile = tmp_path / "client.toml"
    profile.write_text('endpoints = ["127.0.0.1:1"]\nca_file = "a"\ncertificate_file = "b"\nkey_file = "c"\n')
    profile.with_suffix(".incarnation").write_text(f"4-{'a' * 32}\n")
    monkeypatch.setenv("WATCHWORD_PROFILE", str(profile))
    assert watchword(node.directory, "--dir", bare, "--kek", kek)[1]["incarnation"] == 5
    shutil.rmtree(bare)
    assert watchword(node.directory, "--dir", bare, "--kek", kek, "--incarnation", "9")[1]["incarnation"] == 9


# Refused


def newer_schema(node: Stopped, path: Path) -> Path:
    state: State = node.state_at(5)
    at, opened = state.position, node.open()
    opened.journal.close()
    position = datafile.Position(at.index, at.term, at.stamp_ms, at.running_digest)
    datafile.write_data_file(
        RealFiles(), str(path), node.identity, opened.keys, os.urandom, 99, position, NOW, state.records()
    )
    return path


def newer_command(node: Stopped) -> Path:
    opened = node.open()
    command = pack(AddUser("x"), request_id="r", client=node.operator, version=VERSION + 1)
    data = entries.pack_groups(NOW + 10 * SECOND, [Group(bytes(16), pack_group([command]))])
    opened.journal.append(JournalEntry(data, 10, 1))
    opened.journal.sync()
    opened.journal.close()
    return node.directory


@pytest.mark.parametrize(
    ("source", "code", "error"),
    [
        (lambda node, path: node.directory / "nothing", 1, "NOT_FOUND"),
        (lambda node, path: (path.write_bytes(b"") and path) or path, 1, "DAMAGED"),
        (lambda node, path: flip(node.backup(path, 5)) or path, 1, "DAMAGED"),
        (lambda node, path: flip(node.directory / "mfa.data") or node.directory, 1, "DATA_REFUSED"),
        (lambda node, path: path.mkdir() or path, 2, "DIRECTORY"),
        (newer_schema, 4, "NEWER_FORMAT"),
        (lambda node, path: newer_command(node), 4, "NEWER_DATA"),
    ],
    ids=["none", "empty", "damaged", "damaged node", "no source", "newer schema", "newer command"],
)
def test_a_wrong_source(
    node: Stopped,
    kek: Path,
    bare: Path,
    watchword: Run,
    tmp_path: Path,
    source: Callable[[Stopped, Path], Path],
    code: int,
    error: str,
) -> None:
    ended, told = watchword(source(node, tmp_path / "source"), "--dir", bare, "--kek", kek)
    assert (ended, told["error"]) == (code, error)
    assert not list(bare.parent.iterdir())


def test_wrong_use(node: Stopped, kek: Path, bare: Path, watchword: Run, tmp_path: Path) -> None:
    wrong = tmp_path / "wrong"
    write_kek_file(RealFiles(), str(wrong), key_text(new_kek(os.urandom)))
    assert watchword(node.directory, "--dir", bare, "--kek", wrong)[0] == 3
    assert watchword(node.directory, "--dir", bare)[0] == 2  # no key
    assert watchword(node.directory, "--dir", bare, "--kek", tmp_path / "none")[0] == 2
    assert watchword(node.directory, "--dir", node.directory, "--kek", kek)[0] == 2  # not empty
    assert watchword(node.directory, "--dir", bare, "--kek", kek, "--counter-jump", str(COUNTER_JUMP_MAX + 1))[0] == 2
    assert watchword(node.directory, "--dir", bare, "--kek", kek, "--index", "10")[0] == 1
    assert watchword(node.directory, "--dir", bare, "--kek", kek, "--operator", "mallory")[0] == 2
    assert not list(bare.parent.iterdir())


def test_a_clock_behind_the_data(
    node: Stopped, kek: Path, bare: Path, watchword: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(restore_run, "system_wall_ms", lambda: NOW + SECOND)
    code, told = watchword(node.directory, "--dir", bare, "--kek", kek)
    assert (code, told["error"]) == (2, "CLOCK")
    assert "--accept-earlier-clock" in told["advice"]
    assert watchword(node.directory, "--dir", bare, "--kek", kek, "--accept-earlier-clock")[0] == 0


def test_a_moment_in_the_future_and_a_new_name_are_noted(
    node: Stopped, kek: Path, bare: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    options = ("--dir", bare.with_name("other"), "--kek", kek, "--at", "2999-01-01 00:00:00 UTC")
    assert run(["restore", *map(str, (node.directory, *options)), "--address", "192.0.2.1:7400"]) == 0
    notes = " ".join(capsys.readouterr().err.split())
    assert ("--at is in the future" in notes, "this one is called other" in notes) == (True, True)
