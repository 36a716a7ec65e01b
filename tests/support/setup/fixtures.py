"""Machines in folders that stop with the test."""

import pytest

from tests.support.setup.hosts import FolderHost
from tools.install import ask_services


@pytest.fixture
def new_host(tmp_path, monkeypatch):
    async def resolves(name):  # no test asks DNS
        return name == "127.0.0.1"

    monkeypatch.setattr(ask_services, "_resolves", resolves)
    monkeypatch.setenv("SYSTEMD_TPM2_DEVICE", str(tmp_path / "no-tpm"))
    made = []

    def new(name="vpn-1"):
        made.append(FolderHost.new(tmp_path / name))
        return made[-1]

    yield new
    for each in made:
        each.stop()
