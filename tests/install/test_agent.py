"""The agent under systemd, on a single machine of each Debian release. The tests of a machine build on each other."""

import json
import re
import shutil
import sys
from collections.abc import Iterator

import pytest

from tests.install import bases, packages
from tests.install.machines import Lab, Machine, wait_for
from tests.support.debian_packages import program

ANSWERS = """
web = {{name = "{host}", host = "{host}", certificate = "temporary", floating_address = "192.0.2.100"}}
gateway = {{address = "192.0.2.200"}}
backups = {{folder = "/var/backups/watchword"}}
"""
# No directory or mail server answers. Their connectors run all the same.
MORE = """
[directory]
kind = "ldap"
servers = ["ldaps://127.0.0.1"]
base = "dc=example"
bind_name = "cn=watchword"
password = "secret:directory"
items = [{name = "All"}]
[mail]
sender = "watchword@corp.example"
server = {host = "127.0.0.1"}
"""
UNITS = {name: f"watchword-service@{name}" for name in ("radius", "portal", "console", "directory", "mail")}
UNITS["haproxy"] = "watchword-haproxy"
SFTP = """
useradd -m watchword-writer
ssh-keygen -q -t ed25519 -N '' -f /srv/writer
install -D -m 0644 /srv/writer.pub /home/watchword-writer/.ssh/authorized_keys
install -d -o watchword-writer -m 2750 /srv/watchword
cat >>/etc/ssh/sshd_config
systemctl restart ssh
watchword secret set offsite --file /srv/writer
"""
OFFSITE = """
[backups.offsite]
url = "sftp://127.0.0.1/srv/watchword"
account = "watchword-writer"
secret = "secret:offsite"
host_keys = {host_keys}
"""
GET = """
import http.client, ssl, sys
host, path, root = sys.argv[1:]
context = ssl.create_default_context(cafile=root) if root else ssl._create_unverified_context()
connection = http.client.HTTPSConnection(host, context=context, source_address=(sys.stdin.read(), 0), timeout=30)
connection.request("GET", path)
answer = connection.getresponse()
print(answer.status, answer.read().decode())
"""


@pytest.fixture(scope="module", params=bases.SUITES)
def machine(lab: Lab, request: pytest.FixtureRequest) -> Iterator[Machine]:
    base = bases.layer(f"offsite{request.param}", bases.server(request.param), "packages rclone openssh-server")
    machine = lab.new(f"debian{request.param}", request.param, base)
    machine.start()
    machine.install(packages.built())
    machine.write("/srv/answers.toml", ANSWERS.format(host=machine.host))
    machine.write("/srv/get.py", GET)
    machine.run("watchword setup --answers /srv/answers.toml; echo password | watchword secret set directory")
    apply(machine, MORE)
    yield machine
    sys.stderr.write(machine.journal(100))
    machine.remove()


def apply(machine: Machine, more: str = "", edit: str = "") -> None:
    machine.run(f"(watchword site show | sed '{edit}'; cat) >site.toml; watchword site apply site.toml", more)


def get(machine: Machine, path: str, source: str = "127.0.0.1", root: str = "") -> str:
    """The status and the page, from port 443; empty if there is no answer."""
    return machine.attempt(f"python3 /srv/get.py {machine.host} {path} '{root}'", source).stdout


def pid_of(machine: Machine, unit: str) -> int:
    return int(machine.run(f"systemctl show --value --property MainPID {unit}"))


def all_run(machine: Machine) -> bool:
    states = machine.attempt(f"systemctl is-active {' '.join(UNITS.values())}").stdout.split()
    return states == ["active"] * len(UNITS)


def test_each_service_has_its_own_user_and_private_files_in_memory(machine: Machine) -> None:
    users = {name: int(machine.run(f"stat -c %u /proc/{pid_of(machine, unit)}/task")) for name, unit in UNITS.items()}
    assert len({0, *users.values()}) == 1 + len(UNITS)
    for name, user in users.items():
        folder = f"/run/watchword-services/{name}"
        assert machine.run(f"stat -f -c %T {folder}; stat -c '%u %a' {folder}").split() == ["tmpfs", str(user), "700"]
        assert machine.run(f"find {folder} -type f -perm /077") == ""
    as_portal = f"nsenter -m -t {pid_of(machine, UNITS['portal'])} -S {users['portal']} -G {users['portal']} test -r"
    readable = ("/run/watchword-services/portal/client.key", "/run/watchword-sockets/portal/http")
    hidden = ("/run/watchword-services/console/client.key", "/run/watchword-sockets/console/http")
    hidden += ("/run/watchword-agent/radius.in", "/var/lib/watchword-agent/last-good.key")
    assert [each for each in (*readable, *hidden) if not machine.attempt(f"{as_portal} {each}").returncode] == [
        *readable
    ]
    assert f"pid={pid_of(machine, 'watchword-agent')}," not in machine.run("ss -lntup")


def test_the_machine_needs_less_than_600_mib(machine: Machine) -> None:
    pids = "$(find /sys/fs/cgroup -path '*/watchword*.service/cgroup.procs' -exec cat {} +)"
    sizes = machine.run(f"for pid in {pids}; do grep ^Pss: /proc/$pid/smaps_rollup; done").split()[1::3]
    assert len(sizes) > len(UNITS)
    assert sum(map(int, sizes)) < 600 * 1024


def test_port_443_has_the_portal_for_all_and_the_console_for_private_networks(machine: Machine) -> None:
    assert "has a temporary certificate" in machine.attempt("watchword status").stderr
    assert get(machine, "/", machine.address).startswith("200")
    assert get(machine, "/console/sign-in").startswith("200")
    assert get(machine, "/console/sign-in", machine.address).startswith("403")
    assert machine.run("dpkg --verify haproxy | grep /etc || true") == ""


def test_a_single_machine_holds_the_floating_address_and_may_be_drained(machine: Machine) -> None:
    held = f"floating address 192.0.2.100: on {machine.name}"
    wait_for(lambda: held in machine.attempt("watchword status").stdout, "the floating address")
    assert "node" in json.loads(machine.run("watchword drain --wait 0 --json"))["interrupted"]
    machine.run("watchword drain --cancel")


def test_a_broken_change_is_refused_by_a_check_and_stops_nothing(machine: Machine) -> None:
    before = pid_of(machine, UNITS["radius"])
    with pytest.raises(AssertionError, match="No-Such-Attribute"):
        apply(machine, edit='/^kind = "radius"/a attributes = {No-Such-Attribute = "1"}')
    apply(machine, edit="/No-Such-Attribute/d")
    assert pid_of(machine, UNITS["radius"]) == before
    assert machine.run("systemctl list-units --failed --no-legend 'watchword*'") == ""


def test_backups_go_to_a_folder_that_was_made_after_the_nodes_start(machine: Machine) -> None:
    machine.run("mkdir /mnt/share; mount -t tmpfs none /mnt/share; install -d -o watchword -m 0700 /mnt/share/mfa")
    apply(machine, edit="s|/var/backups/watchword|/mnt/share/mfa|")
    wait_for(lambda: machine.run("ls /mnt/share/mfa"), "the node to write there")
    rows = [line.split("\t") for line in machine.attempt("watchword site check").stdout.splitlines()]
    assert {row[1]: row[4] for row in rows if row[1] in {"backups", "mail"}} == {"backups": "ok", "mail": "failed"}
    apply(machine, edit="s|/mnt/share/mfa|/var/backups/watchword|")


def test_the_drill_needs_no_profile_of_its_own(machine: Machine) -> None:
    wait_for(lambda: machine.attempt("systemctl is-active watchword-drill.timer").returncode == 0, "the timer")
    machine.run("systemctl start watchword-drill")
    wait_for(lambda: '"digest_equal": true' in machine.run("journalctl -o cat -u watchword-drill"), "the result")


def test_backups_are_copied_to_an_sftp_server_as_the_manual_sets_it_up(machine: Machine) -> None:
    machine.run(SFTP, re.search(r"^Match User.*?(?=```)", (bases.ROOT / "docs/offsite.md").read_text(), re.M | re.S)[0])
    apply(machine, OFFSITE.format(host_keys=json.dumps(machine.run("cat /etc/ssh/ssh_host_*_key.pub").splitlines())))
    wait_for(lambda: ".backup" in machine.run("ls /srv/watchword"), "an off-site copy")
    wait_for(lambda: "newest off-site copy" in machine.attempt("watchword status").stdout, "its age")
    assert re.search(r"offsite\s+sftp\s.*\sok\s.*can't delete", machine.attempt("watchword site check").stdout)
    pid = pid_of(machine, "watchword-offsite")
    user, group = machine.run(f"stat -c %u /proc/{pid}/task; stat -c %g /var/backups/watchword").split()
    backup = machine.run("ls /var/backups/watchword/*.backup").split()[-1]
    keys = machine.run("find /etc/watchword /var/lib/watchword /var/lib/watchword-agent -name '*.key*'").split()
    assert any("kek" in each for each in keys)
    as_offsite = f"nsenter -m -t {pid} -S {user} -G {group} test -r"
    assert [each for each in (backup, *keys) if not machine.attempt(f"{as_offsite} {each}").returncode] == [backup]


def test_the_certificate_comes_from_acme(machine: Machine) -> None:
    machine.run(
        "mkdir /srv/pebble; cd /srv/pebble; openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=pebble"
        " -addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out cert.pem"
    )
    shutil.copy(program("pebble", "pebble"), machine.path("/srv/pebble"))
    options = {"listenAddress": "127.0.0.1:14000", "managementListenAddress": "127.0.0.1:15000", "httpPort": 80}
    machine.write(
        "/srv/pebble/json", json.dumps({"pebble": options | {"certificate": "cert.pem", "privateKey": "key.pem"}})
    )
    machine.run("cd /srv/pebble; systemd-run --same-dir --unit pebble -E PEBBLE_VA_NOSLEEP=1 ./pebble -config json")
    wait_for(lambda: (root := get_root(machine)) and not machine.write("/srv/root.pem", root), "pebble")
    machine.run("watchword secret set pebble --file /srv/pebble/cert.pem")
    apply(machine, '[web.acme]\ndirectory = "https://127.0.0.1:14000/dir"\nca_file = "secret:pebble"\n')
    wait_for(lambda: get(machine, "/", root="/srv/root.pem").startswith("200"), "a trusted certificate", pause_s=1)
    wait_for(lambda: "temporary" not in machine.attempt("watchword status").stderr, "the warning to go")


def get_root(machine: Machine) -> str:
    return machine.attempt("python3 /srv/get.py 127.0.0.1:15000 /roots/0 ''", "127.0.0.1").stdout.removeprefix("200 ")


def test_services_return_after_their_own_end_and_after_the_agents(machine: Machine) -> None:
    for killed in (UNITS["radius"], "watchword-agent"):
        before = pid_of(machine, UNITS["radius"])
        machine.run(f"systemctl kill --signal KILL {killed}")
        wait_for(lambda before=before: pid_of(machine, UNITS["radius"]) not in {0, before}, "a new RADIUS server")
        wait_for(lambda: all_run(machine), "all services")


def test_services_start_after_a_loss_of_power_while_the_cluster_is_down(machine: Machine) -> None:
    machine.run("systemctl disable watchword; sync")
    machine.kill()
    machine.start()
    wait_for(lambda: all_run(machine), "all services")
    assert get(machine, "/health", root="/srv/root.pem").startswith("503")
    machine.run("systemctl start watchword")
    wait_for(lambda: get(machine, "/health", root="/srv/root.pem").startswith("200"), "the pages to reach the cluster")
