"""What a trial's programs can reach, and who can reach them. All peers are the test's own, on loopback."""

import json
import select
import socket
import subprocess
import sys
from contextlib import ExitStack

from tests.support.end_to_end.running import free_ports


def test_a_confined_program_reaches_only_the_servers_that_check_passwords():
    first = free_ports()
    with ExitStack() as stack:
        _, other = (stack.enter_context(socket.create_server(("127.0.0.1", first + each))) for each in range(2))
        upstream = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        upstream.bind(("127.0.0.4", first))
        command = [sys.executable, "-m", "tests.trial.confined_program", str(first), str(first + 1)]
        program = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE))
        for _ in range(2):
            kind, port = map(int, program.stdout.readline().split())
            for source in ("127.0.0.3", "127.0.0.2"):
                sender = stack.enter_context(socket.socket(type=kind))
                sender.bind((source, 0))
                sender.connect(("127.0.0.1", port))
                if kind == socket.SOCK_DGRAM:
                    sender.send(b"packet")
        upstream.sendto(*upstream.recvfrom(100))
        outcomes = json.loads(program.stdout.read())
        assert select.select([other], [], [], 0)[0] == []

    assert outcomes == {
        "the directory by its name": "done",
        "the directory's host at another port": "refused",
        "another host at the directory's port": "refused",
        "another name": "refused",
        "another name's remembered address": "refused",
        "another port with uvloop": "refused",
        "the upstream server": "done",
        "the upstream server's host at another port": "refused",
        "an answer to a named address": "done",
        "an answer to another address": "refused",
        "a request to a named address": "refused",
        "another program": "refused",
        "the first packet that arrives": "127.0.0.2",
        "the first connection that arrives": "127.0.0.2",
    }
