"""A cluster of one node, which shows whether an installation works."""

import uuid

import pyotp

from tests.install.machines import Machine, wait_for

INIT = "watchword init --dir /var/lib/watchword/node --address $(hostname):7400 --write-kek /etc/watchword/kek.key"
PROFILE = "export WATCHWORD_PROFILE=/var/lib/watchword/node/client.toml"
PYTHON = "/opt/watchword/.venv/bin/python"


def start_node(machine: Machine) -> None:
    machine.run(f"umask 077; {INIT}; systemctl enable --now watchword")


def check_sign_in(machine: Machine) -> None:
    wait_for(lambda: machine.attempt(f"{PROFILE}; watchword status").returncode == 0, "the node")
    user, secret = uuid.uuid4().hex, pyotp.random_base32()
    machine.run(f"{PROFILE}; watchword user add {user}; watchword token add {user} --type hotp --secret {secret}")
    assert "ACCEPT" in machine.run(f"{PROFILE}; watchword verify {user} {pyotp.HOTP(secret).at(0)}")


def check_byte_code(machine: Machine) -> None:
    """A service's user finds byte code, also for modules that no command of root's has loaded."""
    loaded = machine.run(f"runuser -u nobody -- {PYTHON} -Ivc 'import xlsxwriter, frontends.radius.server' 2>&1")
    files = [each for each in loaded.splitlines() if each.startswith("# code object from") and "/opt/" in each]
    assert files
    assert [each for each in files if ".pyc" not in each] == []
