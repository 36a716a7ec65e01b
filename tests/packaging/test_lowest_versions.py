"""The server and the client work with the lowest versions that they declare. This needs a package index."""

import subprocess
import sys
import tomllib
import venv
from contextlib import closing

import pytest

from tests.support.end_to_end.running import SECRET_BYTES, Process, code, free_ports
from tests.support.packaging.environments import repository, run, wheel

SIGN_IN = """
import sys
from watchword.blocking import BlockingClient
from watchword.profile import load_profile
with BlockingClient(load_profile(".watchword/client.toml")) as client:
    print(client.verify("alice", sys.argv[1]).decision)
"""


def install_lowest(project, folder):
    declared = tomllib.loads((project / "pyproject.toml").read_text())["project"]["dependencies"]
    lowest = [each.replace(">=", "==", 1) for each in declared]
    venv.create(folder, symlinks=True)
    pip = (sys.executable, "-P", "-m", "pip", f"--python={folder}/bin/python", "install", "--quiet", "--no-compile")
    subprocess.run([*pip, wheel(project, folder), *lowest], check=True)
    return folder / "bin"


@pytest.mark.long
@pytest.mark.timeout(1200)
def test_the_oldest_client_signs_in_at_the_oldest_server(tmp_path):
    checkout = repository(tmp_path / "checkout")
    watchword = install_lowest(checkout, tmp_path / "server") / "watchword"
    python = install_lowest(checkout / "watchword", tmp_path / "client") / "python"
    options = ("--dir", str(tmp_path / ".watchword"), "--nodes", "1", "--port", str(free_ports()))
    with closing(Process("up", *options, program=[str(watchword)])) as up:
        try:
            up.says("Ready.")
            run(watchword, "user", "add", "alice", cwd=tmp_path)
            run(watchword, "token", "add", "alice", "--type", "hotp", "--secret", SECRET_BYTES.hex(), cwd=tmp_path)
            assert run(python, "-c", SIGN_IN, code(0), cwd=tmp_path) == "ACCEPT\n"
        finally:
            up.end()
