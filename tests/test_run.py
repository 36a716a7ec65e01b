"""The process that starts the tests' copies of `watchword` must outlive any caller. Otherwise all later tests hang."""

import socket
import subprocess
import sys

from tests.warm_start import ADDRESS, LENGTH_BYTES, LIKE, OWN_NETWORK, likeness, started_copy

SERVER = "from tests.run import *; start_copies(socket.socket(fileno=0), pidfd_open(os.getppid()))"


def test_callers_that_are_killed_while_they_ask_stop_no_other_caller(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "seven.py").write_text("raise SystemExit(7)")
    asked = ascii([["seven.py"], {}, ".", 0o22]).encode()
    request = len(asked).to_bytes(LENGTH_BYTES, "big") + asked
    with socket.create_server("warm", family=socket.AF_UNIX) as listener, open(OWN_NETWORK) as network:
        for sent in (b"", request[:-5], request):
            with socket.socket(socket.AF_UNIX) as caller:
                caller.connect("warm")
                socket.send_fds(caller, [b"F" + sent], [0, 1, 2, network.fileno()])
        server = subprocess.Popen([sys.executable, "-c", SERVER], stdin=listener)
    with server, open("output", "w+") as output:
        try:
            assert started_copy(["seven.py"], {ADDRESS: "warm", LIKE: likeness({})}, [output.fileno()] * 3).wait() == 7
        finally:
            server.kill()
