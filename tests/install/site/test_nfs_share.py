"""The backup folder on a real NFS 4.2 share, set up as the manual says. A node writes, and another machine reads.

The guests have no systemd, so they can't run a whole site. The node merges every 40 seconds instead of every hour.
"""

import json
import re
import shlex
import sys
from pathlib import Path

import pytest

from tests.install.machines import wait_for
from tests.install.site.guests import Guests

DOCS = Path(__file__).parents[3] / "docs"
WATCHWORD = shlex.quote(str(Path(sys.executable).with_name("watchword")))
PROFILE = "--profile /run/home/node/client.toml"
FROM_SHARE = "/mnt/backups --kek /run/kek.key"
DRILL = f"{WATCHWORD} drill --from {FROM_SHARE}"
DRY_RUN = f"{WATCHWORD} restore {FROM_SHARE} --dir /run/new --address 127.0.0.1:7400 --dry-run"
# The capability lets this user read a checkout below /root. An NFS server ignores it.
AS_WATCHWORD = (
    "setpriv --reuid 740 --regid 740 --clear-groups --inh-caps +dac_read_search --ambient-caps +dac_read_search"
)
# The guest's root folder can't be exported, so the server's exports begin on its first disk.
START_SERVER = """
modprobe -d /run nfsd; mount -t nfsd nfsd /proc/fs/nfsd
mkdir /run/root; mount /dev/ubda /run/root
mkdir /run/root/srv; mount /dev/ubdb /run/root/srv; mount --bind /run/root/srv /srv
printf '[exports]\\nrootdir=/run/root\\n[nfsd]\\nvers3=n\\ngrace-time=10\\n' >/etc/nfs.conf
touch /var/lib/nfs/etab; mkdir /var/lib/nfs/v4recovery
rpc.mountd; rpc.nfsd
"""
MOVE_TO_NEW_VOLUME = """
exportfs -ua
mkdir /run/new; mount /dev/ubdc /run/new; cp -a /srv/watchword /run/new
umount -l /srv /run/root/srv; mount --bind /run/new /run/root/srv; mount --bind /run/new /srv
exportfs -ra
"""
SIGNING_IN = """
import itertools, time, pyotp
from watchword import TOKEN_TYPE_HOTP, BlockingClient, load_profile

token = pyotp.HOTP(pyotp.random_base32())
with BlockingClient(load_profile("/run/home/node"), timeout_s=30) as client:
    client.add_user("anna")
    client.add_token("anna", TOKEN_TYPE_HOTP, secret=token.byte_secret())
    for counter in itertools.count():
        print(client.verify("anna", token.at(counter)).decision, flush=True)
        time.sleep(0.5)
"""


def printed(page, name):
    """A block of the manual. The packages are on this machine already, and systemd's part is left to other tests."""
    (block,) = re.findall(rf"```sh run={name}\n(.*?)```", (DOCS / page).read_text(), re.DOTALL)
    lines = [line.strip() for line in block.splitlines()]
    return "\n".join(line for line in lines if not line.startswith("apt install "))


class Share:
    def __init__(self, guests):
        self.server = guests.start(1, 300, disks=3)
        self.server.run(START_SERVER)
        self.server.run(printed("backups.md", "nfs-server"))
        self.writer = self._start_client(guests, 2)
        self.reader = self._start_client(guests, 3)
        self._start_node()

    def _start_client(self, guests, number):
        client = guests.start(number, 1400)
        client.run("modprobe -d /run nfsv4; echo 192.0.2.1 files.example >>/etc/hosts")
        client.run(printed("backups.md", "nfs-client"))
        client.run("mount /mnt/backups")
        return client

    def _start_node(self):
        backups = '[backups]\ndirectory = "/mnt/backups"\narchive_interval_s = 1\nschedule_s = 40'
        self.writer.run(f"""
            install -d -o 740 -g 740 /run/home
            {WATCHWORD} init --dir /run/home/node --address 127.0.0.1:7400 --name node-1 --write-kek /run/home/kek.key
            chown 740:740 /run/home/kek.key
            echo {shlex.quote(backups)} >>/run/home/node/watchword.toml
            {AS_WATCHWORD} {WATCHWORD} serve --config /run/home/node/watchword.toml >/run/node.log 2>&1 &
        """)
        wait_for(lambda: self.count_in_log("backup_written"), "the first backup", 300, pause_s=1)
        self.writer.run(f"{shlex.quote(sys.executable)} -c {shlex.quote(SIGNING_IN)} >/run/sign-ins 2>&1 &")
        key = self.writer.run("cat /run/home/kek.key")
        self.reader.run(f"umask 077; printf %s {shlex.quote(key)} >/run/kek.key")

    def count_in_log(self, pattern):
        return len(re.findall(pattern, self.writer.run("cat /run/node.log")))

    def count_merges(self):
        return self.count_in_log(r'"archives_merged": [1-9]')

    def count_sign_ins(self):
        decisions = self.writer.run("cat /run/sign-ins").split()
        assert set(decisions) <= {"ACCEPT"}
        return len(decisions)

    def folder_problems(self):
        """The texts of the problems that `status` shows for the folder, by name."""
        _, output = self.writer.attempt(f"{WATCHWORD} status --json {PROFILE} 2>/dev/null")
        names = ("archive_", "backup_", "backups_lost", "share_", "pruning_")
        shown = [problem for problem in json.loads(output)["problems"] if not problem.get("caused_by")]
        return {problem["name"]: problem["text"] for problem in shown if problem["name"].startswith(names)}

    def wait_for_problem(self, name):
        wait_for(lambda: name in self.folder_problems(), name, 300)
        return self.folder_problems()[name]

    def wait_until_whole(self):
        """Wait until the node has made a backup, and check that the other machine can restore without a gap."""
        backups = self.count_in_log("backup_written")
        wait_for(lambda: self.count_in_log("backup_written") > backups, "a new backup", 300, pause_s=1)
        wait_for(lambda: not self.folder_problems(), "the end of the problems", 300)
        assert self.count_in_log("archive_gap") == 0
        self.reader.run(DRILL)


@pytest.fixture(scope="module")
def share(lab, tmp_path_factory):
    guests = Guests(tmp_path_factory.mktemp("guests"))
    try:
        yield Share(guests)
    finally:
        guests.end()


def test_drills_and_dry_runs_pass_beside_merges(share):
    assert "Permission denied" in share.reader.attempt("ls /mnt/backups")[1], "as the manual warns"
    for _ in range(30):
        share.reader.run(DRILL)
        share.reader.run(DRY_RUN)
        share.reader.run(f"{WATCHWORD} archive verify {FROM_SHARE}")
        if share.count_merges() >= 5:
            break
    assert share.count_merges() >= 5
    assert share.folder_problems() == {}


def test_an_outage_of_the_file_server_is_named_and_ends_by_itself(share):
    share.server.run("ip link set vec0 down")
    assert "bring back its file server" in share.wait_for_problem("archive_hanging")
    signed_in = share.count_sign_ins()
    wait_for(lambda: share.count_sign_ins() > signed_in, "a sign-in during the outage", pause_s=1)
    share.server.run("ip link set vec0 up")
    share.wait_until_whole()


def test_a_stale_mount_is_named_and_nothing_passes_or_is_pruned_meanwhile(share):
    share.server.run(MOVE_TO_NEW_VOLUME)
    stored = share.server.run("ls /srv/watchword")
    assert "the mount is stale" in share.wait_for_problem("archive_failing")
    for command in (DRILL, DRY_RUN, f"{WATCHWORD} backup prune {FROM_SHARE} --keep-hourly 1 --yes"):
        code, output = share.reader.attempt(command)
        assert code != 0
        assert "the mount is stale" in " ".join(output.split())
    assert share.server.run("ls /srv/watchword") == stored

    for client in (share.writer, share.reader):
        client.run(printed("troubleshooting.md", "remount"))
    share.wait_until_whole()
    assert share.count_sign_ins() > 100
