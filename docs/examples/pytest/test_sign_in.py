"""Takes a user from the first sign-in to a lost phone, at a temporary node: pytest"""

import os
import subprocess

import pytest

from watchword import BlockingClient, load_profile

SECRET = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ"  # from RFC 4226
FIRST_CODE = "755224"


@pytest.fixture(scope="session")
def folder(tmp_path_factory):
    return tmp_path_factory.mktemp("watchword")


@pytest.fixture(scope="session")
def watchword(folder):
    """Starts a node, and yields a function that runs an operator's command there."""

    def run(command):
        subprocess.run(["watchword", *command.split(), "--profile", "cluster"], cwd=folder, check=True)

    port = os.environ.get("TEST_PORT", "7600")
    up = ["watchword", "up", "--dir", "cluster", "--nodes", "1", "--no-samples", "--port", port]
    with subprocess.Popen(up, cwd=folder, stdout=subprocess.PIPE, text=True) as node:
        try:
            assert any("Ready." in line for line in node.stdout), "the node did not start"
            yield run
        finally:
            node.terminate()
            node.communicate()


@pytest.fixture(scope="session")
def client(watchword, folder):
    watchword("application add shop --program --password-checked")
    with BlockingClient(load_profile(folder / "shop")) as client:
        yield client


def test_from_a_new_user_to_a_lost_phone(watchword, client):
    watchword("user add alice --mail alice@example.org")
    assert client.assess("alice").kind == "EMAIL_LINK"

    watchword(f"token add alice --type hotp --secret {SECRET}")
    assert client.verify("alice", FIRST_CODE).accepted
    assert not client.verify("alice", FIRST_CODE).accepted

    watchword("user lost alice --yes")
    assert client.assess("alice").kind == "NO_FACTOR"
    assert not client.email_setup_link("alice")
