"""Signs a user in at a temporary node."""

import os
import subprocess

import pyotp
import pytest

from watchword.blocking import BlockingClient
from watchword.profile import load_profile
from watchword.v1.administration_pb2 import TOKEN_TYPE_HOTP

pytestmark = pytest.mark.filterwarnings("error::watchword.errors.TruthWarning")
CODES = pyotp.HOTP(pyotp.random_base32())


@pytest.fixture(scope="session")
def shop(tmp_path_factory):
    """The program's client, at a node that has the user alice."""
    folder, port = tmp_path_factory.mktemp("watchword"), os.environ.get("TEST_PORT", "7600")
    up = ["watchword", "up", "--dir", "cluster", "--nodes", "1", "--port", port, "--no-samples"]
    add = ["watchword", "application", "add", "shop", "--program", "--password-checked"]
    with subprocess.Popen(up, cwd=folder, stdout=subprocess.PIPE, text=True) as node:
        try:
            assert any("Ready." in line for line in node.stdout), "the node did not start"
            subprocess.run([*add, "--profile", "cluster/client.toml"], cwd=folder, check=True)
            with BlockingClient(load_profile(folder / "cluster/client.toml")) as operator:
                operator.add_user("alice")
                operator.add_token("alice", TOKEN_TYPE_HOTP, secret=CODES.byte_secret())
            with BlockingClient(load_profile(folder / "shop/client.toml")) as client:
                yield client
        finally:
            node.terminate()
            node.communicate()


def test_a_code_works_once(shop):
    assert shop.verify("alice", CODES.at(0)).accepted
    assert not shop.verify("alice", CODES.at(0)).accepted
