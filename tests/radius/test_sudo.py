"""Debian's own sudo, set up by the text of the two guides for PAM.

sudo is unpacked in an overlay of this machine, in a private mount namespace. So the machine gets no sudo, and its PAM
files and accounts never change.
"""

import asyncio
import re
import shlex
import subprocess
from pathlib import Path

import pytest

from tests.radius.namespaces import may_mount
from tests.support.debian_packages import archive, packages
from tests.support.radius import manual
from tests.support.radius.freeradius import PASSWORD
from tests.support.radius.in_process import FakeCluster, client, serving, written
from tests.support.radius.openldap import OpenLdap

pytestmark = pytest.mark.skipif(not may_mount(), reason="machine: only root may have services of PAM for itself")

RADIUS_GUIDE = (manual.GATEWAYS / "ssh-sudo.md").read_text()
PLUGINS_PAGE = (manual.GATEWAYS.with_name("plugins") / "README.md").read_text()
PLUGIN_GUIDE = PLUGINS_PAGE.partition("\n## Linux PAM\n")[2].partition("\n## ")[0]
CHECKS = re.findall(r"(?m)^sudo .*", RADIUS_GUIDE.partition("\n## Check")[2])
COMMON_AUTH = "@include common-auth"
SECRET = "one-word-of-enough-bytes"
CODE = "755224"
WRONG_CODE = "000000"

# Its arguments are the package and the password. It keeps the namespace until its input ends.
OVERLAY = """
mkdir layers root
mount -t tmpfs none layers
mkdir layers/upper layers/work
mount -t overlay none -o lowerdir=/,upperdir=layers/upper,workdir=layers/work root
mount -t proc none root/proc
mount -t tmpfs none root/run
mount -t tmpfs none root/dev
mknod -m 666 root/dev/null c 1 3
mknod -m 666 root/dev/urandom c 1 9
hostname localhost
dpkg-deb --fsys-tarfile "$1" | chroot root tar -x --keep-directory-symlink -C /
chroot root sh -c 'id alice >/dev/null 2>&1 || useradd --create-home alice'
chroot root usermod --append --groups sudo alice
echo "alice:$2" | chroot root chpasswd
chroot root sed -i "s/pam_unix.so/& nodelay/" /etc/pam.d/common-auth  # no pause after a refusal
echo ready
read -r _
"""


class Server:
    """A Linux server on which alice has a password, and may use sudo. `root` is its file system."""

    def __init__(self, pid, folder):
        self.root = Path(f"/proc/{pid}/root{folder}/root")
        self._enter = ["nsenter", f"--target={pid}", "--mount", "--uts", "chroot", f"{folder}/root"]

    def pam_files(self, guide):
        """The files for sudo that the guide names."""
        return [self.root / name for name in set(re.findall(r"`/(etc/pam\.d/sudo[\w-]*)`", guide))]

    def run_as_alice(self, words, *typed):
        as_alice = ["setpriv", "--reuid=alice", "--regid=alice", "--init-groups", "--reset-env"]
        lines = "".join(f"{line}\n" for line in typed)
        command = [*self._enter, *as_alice, *words]
        return subprocess.run(command, input=lines, capture_output=True, text=True, timeout=60, check=False)

    def gives_root(self, check, *typed):
        """Run one of the guide's commands, with the answers on its input instead of a terminal."""
        sudo, *arguments = shlex.split(check)
        done = self.run_as_alice([sudo, "--stdin", *arguments], *typed)
        if "uid=0(root)" in done.stdout:
            return True
        assert "incorrect password attempt" in done.stderr, done.stderr
        return False


@pytest.fixture
def server(tmp_path):
    packages("libpam-radius-auth")
    command = ["unshare", "--mount", "--uts", "sh", "-ec", OVERLAY, "sh", str(archive("sudo")), PASSWORD]
    with subprocess.Popen(command, cwd=tmp_path, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as holder:
        assert holder.stdout.readline() == "ready\n"
        yield Server(holder.pid, tmp_path)


def pam_line(guide):
    return re.search(r"auth required .*", guide)[0]


def replace_common_auth(file, lines):
    text = file.read_text()
    assert COMMON_AUTH in text
    file.write_text(text.replace(COMMON_AUTH, lines))


def test_the_guide_checks_each_form_of_sudo():
    assert CHECKS == ["sudo -k id", "sudo -k -i id", "sudo -k -s id"]


async def test_with_radius_each_form_of_sudo_needs_the_code(server, tmp_path):
    assert f"replace `{COMMON_AUTH}` with" in RADIUS_GUIDE
    assert all(server.gives_root(check, PASSWORD) for check in CHECKS), "before the steps, the password is enough"
    for file in server.pam_files(RADIUS_GUIDE):
        replace_common_auth(file, pam_line(RADIUS_GUIDE))
    (tmp_path / "ldap").mkdir()
    ldap = OpenLdap(tmp_path / "ldap")
    options = client('password = "ldap"', "require_message_authenticator = false").replace("file:secret", "file:pam")
    options += f'[ldap]\nservers = ["{ldap.tls}"]\nca_file = "{ldap.ca_file}"\nbind_as = "uid={{user}},dc=example"\n'
    written(tmp_path / "pam", SECRET)
    cluster = FakeCluster()
    try:
        async with serving(tmp_path, options, cluster) as running:
            written(server.root / "etc/watchword-radius.conf", f"127.0.0.1:{running.port} {SECRET} 10\n")
            for check in CHECKS:
                cluster.codes.add(CODE)
                assert not await asyncio.to_thread(server.gives_root, check, PASSWORD, WRONG_CODE), check
                assert not await asyncio.to_thread(server.gives_root, check, PASSWORD, ""), check
                assert await asyncio.to_thread(server.gives_root, check, PASSWORD, CODE), check
    finally:
        ldap.close()


@pytest.mark.parametrize(("substitute", "is_accepted"), [("pam_deny.so", False), ("pam_permit.so", True)])
def test_with_the_plugin_each_form_of_sudo_needs_the_modules_consent(server, substitute, is_accepted):
    """Debian has no package of privacyIDEA's module, so one that always refuses or accepts takes its place."""
    assert f"add this line after `{COMMON_AUTH}`" in PLUGIN_GUIDE
    (module,) = server.root.glob(f"usr/lib/*/security/{substitute}")
    module.with_name("pam_privacyidea.so").write_bytes(module.read_bytes())
    for file in server.pam_files(PLUGIN_GUIDE):
        replace_common_auth(file, f"{COMMON_AUTH}\n{pam_line(PLUGIN_GUIDE)}")
        file.chmod(0o600)
    for check in CHECKS:
        assert server.gives_root(check, PASSWORD) == is_accepted, check
        assert not server.gives_root(check, "a wrong password"), check
