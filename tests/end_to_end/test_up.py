"""`watchword up` that cannot start prints one line, and starts nothing."""

import json
import os
import signal
import socket
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest

from tests.support.end_to_end.running import COMMAND, Cluster, Process, free_ports, wait_for

Start = Callable[..., Cluster]
pytestmark = pytest.mark.timeout(240)


def test_up_refuses_a_directory_of_something_else(tmp_path: Path) -> None:
    (tmp_path / "letter").write_text("dear")
    process = Process("up", "--dir", str(tmp_path))
    assert process.wait() == 2
    assert "has files, but no development cluster" in process.output
    assert [path.name for path in tmp_path.iterdir()] == ["letter"]
    process.close()


def test_up_refuses_ports_that_are_in_use_before_it_makes_processes(tmp_path: Path) -> None:
    port = free_ports()
    with socket.create_server(("127.0.0.1", port + 1)):
        process = Process("up", "--dir", str(tmp_path / "cluster"), "--port", str(port))
        assert process.wait() == 2
        assert f"can't listen on client_address 127.0.0.1:{port + 1}: address already in use; " in process.output
        assert f"up --dir {tmp_path / 'cluster'} --port " in process.output
        assert list(tmp_path.iterdir()) == []
        process.close()


@pytest.mark.parametrize(("offset", "kind"), [(17, socket.SOCK_STREAM), (18, socket.SOCK_DGRAM)])
def test_the_demo_checks_its_ports_before_it_writes(tmp_path: Path, offset, kind) -> None:
    port = free_ports()
    with socket.socket(type=kind) as taken:
        taken.bind(("127.0.0.1", port + offset))
        process = Process("up", "--web", "--phones", "--dir", str(tmp_path / "demo"), "--port", str(port))
        assert (process.wait(), list(tmp_path.iterdir())) == (2, [])
        assert f"watchword up --web --phones --dir {tmp_path / 'demo'} --port " in process.output
        process.close()


def test_up_names_the_nodes_that_an_earlier_one_has_left(start: Start) -> None:
    cluster = start("--nodes", "1")
    cluster.up.process.kill()
    cluster.up.process.wait()
    pid = (cluster.node(1) / "pid").read_text().strip()
    try:
        process = Process("up", "--dir", str(cluster.directory), "--json")
        assert process.wait() == 2
        answer = json.loads(process.output)
        assert (answer["error"], answer["exit_code"]) == ("DIRECTORY", 2)
        assert "node-1 still runs" in answer["message"]
        assert answer["advice"].endswith(f": kill {pid}")
        process.close()
    finally:
        os.kill(int(pid), signal.SIGKILL)


def test_up_in_a_place_that_is_not_its_own(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    (tmp_path / "loop").symlink_to("loop")
    for name in ("file", "loop"):
        process = Process("up", "--dir", str(tmp_path / name))
        assert process.wait() == 2
        assert "is not a directory; name another one with --dir DIR" in process.output
        process.close()
    assert len(list(tmp_path.iterdir())) == 2


def test_a_signal_before_anything_is_ready_stops_it(tmp_path: Path) -> None:
    process = Process("up", "--dir", str(tmp_path / "cluster"), "--port", str(free_ports()))
    with closing(process):
        process.says("profile")
        assert process.end() == 0, process.output
    pids = [path.read_text().strip() for path in (tmp_path / "cluster").glob("node-*/pid")]
    assert not [pid for pid in pids if pid and Path(f"/proc/{pid}").exists()]


def test_a_signal_between_two_steps_of_a_start_stops_the_node(start: Start) -> None:
    cluster = start("--nodes", "1")
    assert cluster.stop() == 0
    program = [*COMMAND, str(Path(__file__).with_name("early_signal.py"))]
    with closing(Process("serve", "--config", str(cluster.node(1) / "watchword.toml"), program=program)) as node:
        assert node.wait() == 0, node.output


def test_up_with_another_key_says_where_the_reason_stands_and_offers_no_restart(start: Start, tmp_path: Path) -> None:
    from datastore.keys import key_text, new_kek

    cluster = start("--nodes", "1")
    assert cluster.stop() == 0
    (cluster.directory / "kek.key").write_text(key_text(new_kek(os.urandom)))
    process = Process("up", "--dir", str(cluster.directory))
    try:
        assert process.wait() == 5, process.output
        assert "configure the key that the file was sealed under" in process.output
        assert "node-1 ended with exit code 5: the line above says why" in process.output
        assert "starts it again" not in process.output
    finally:
        process.close()


def test_an_even_number_of_nodes_gains_nothing_and_up_says_so(start: Start) -> None:
    cluster = start("--nodes", "2")
    assert "2 nodes survive the loss of 0, as many as 1" in cluster.up.output
    assert cluster.stop() == 0


def test_the_end_of_up_names_a_node_that_was_started_separately(start: Start) -> None:
    cluster = start("--nodes", "2")
    cluster.kill(1)
    separate = cluster.restart(1)
    # Both starts are in one log. Before the second one is complete, SIGTERM would end the process at once.
    wait_for(lambda: cluster.log(1).count('"event": "started"') == 2, "the second start")
    cluster.up.end()
    assert "node-1 still runs, since it was started separately" in cluster.up.output
    assert f"  kill {separate.process.pid}\n" in cluster.up.output
    assert separate.end() == 0
