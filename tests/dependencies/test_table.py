"""What a site depends on, and what happens when it fails: the table of docs/failures.md. The tests share one site."""

import errno
import os
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress

import pytest

from tests.dependencies.lab import DESK, SERVERS, WAIT_S, kill, send
from tests.dependencies.servers import DOMAIN, SILENT_PORT
from tests.support.debian_packages import program
from tests.support.end_to_end.running import wait_for
from tests.support.faults.network import run

pytestmark = [pytest.mark.long, pytest.mark.timed, pytest.mark.timeout(1500)]

TIMEOUTS_S = {"dns": 1.0, "ldap": 3.0, "radius": 2.0, "node": 2.5}  # the defaults
ROLES = ("leader", "follower")
DAY_S = 86_400


def after_grace(kind="node"):
    """When the promise begins for a failure that happens now."""
    return time.monotonic() + 10 + TIMEOUTS_S[kind]


@contextmanager
def repeating(action):
    ended = threading.Event()

    def repeat():
        while not ended.is_set():
            action()

    with ThreadPoolExecutor(1) as threads:
        running = threads.submit(repeat)
        try:
            yield
        finally:
            ended.set()
    running.result()


def restart_nodes(lab):
    for each in lab.machines:
        kill(each.node)
    for each in lab.machines:
        each.start_node()
    wait_for(lambda: len(lab.serving()) == 3, "the nodes to serve", WAIT_S)


@pytest.mark.parametrize("fault", ["silent", "slow", "errors"])
@pytest.mark.parametrize("kind", ["dns", "ldap", "radius"])
def test_one_of_two_servers(lab, kind, fault):
    before = lab.requests(kind)
    (server,) = ("dc1",) if kind == "dns" else max(before[-30:], key=before[-30:].count)  # the one in use
    with lab.failing(kind, str(0.9 * TIMEOUTS_S[kind]) if fault == "slow" else fault, server):
        lab.expect_sign_ins(after_grace(kind))
        assert (server,) in lab.requests(kind)[len(before) :]
        if kind != "dns" and fault != "slow":
            lab.until_status(f"ldaps://{server}" if kind == "ldap" else f"{lab.network.address(SERVERS[server])}:1812")


@pytest.mark.parametrize("role", ROLES)
@pytest.mark.parametrize("fault", [{"hangs": 1}, {"sync_ms": 1300}], ids=["hanging", "slow"])
def test_a_disk_that_is_late(lab, role, fault):
    machine, since_s = lab.machine_with(role), after_grace()
    machine.set_faults(**fault)
    lab.until_status(f"disk_slow@{machine.name}")
    lab.expect_sign_ins(since_s)
    assert lab.machine_with("leader") is not machine


@pytest.mark.parametrize("role", ROLES)
@pytest.mark.parametrize("error", [errno.ENOSPC, errno.EIO], ids=["full", "failing"])
def test_a_disk_that_refuses(lab, role, error):
    """tests/install/test_faults.py shows that under systemd, the agent names a full disk and starts the node again."""
    machine = lab.machine_with(role)
    machine.set_faults(error=error)
    try:
        lab.expect_sign_ins(after_grace())
        lab.until_status(f"node_away@{machine.name}")
    finally:
        machine.set_faults()
        assert machine.node.wait(WAIT_S) == 6
        machine.start_node()


@pytest.mark.parametrize(("role", "ahead_s"), [("leader", 300 * DAY_S), ("follower", 600 * DAY_S), ("leader", -600)])
def test_a_wrong_clock(lab, role, ahead_s):
    machine = lab.machine_with(role)
    certificate = (file := machine.folder / "node/node.pem").read_bytes()
    machine.set_faults(ahead_s=ahead_s)
    lab.expect_sign_ins(after_grace())
    lab.until_status(f"clock_jumped@{machine.name}|node_away@{machine.name}")
    assert file.read_bytes() == certificate


def test_a_start_with_a_fast_clock(lab):
    machine = lab.machine_with("follower")
    certificate = (file := machine.folder / "node/node.pem").read_bytes()
    kill(machine.node)
    machine.set_faults(ahead_s=300 * DAY_S)
    machine.start_node()
    lab.expect_sign_ins(after_grace(), for_s=25)
    assert machine.node.poll() is None, "its peers check its clock, although its data file may not list them yet"
    assert file.read_bytes() == certificate


@pytest.mark.parametrize("role", ROLES)
def test_a_starved_processor(lab, role):
    processes = lab.machine_with(role).processes()

    def starve():
        for number, seconds in ((signal.SIGSTOP, 0.45), (signal.SIGCONT, 0.05)):
            send(processes, number)
            time.sleep(seconds)

    with repeating(starve):
        lab.expect_sign_ins(after_grace())


@pytest.mark.parametrize("role", ROLES)
def test_a_link_that_drops_large_packets(lab, role):
    """Sign-ins alone may never fill a packet, so an operator stores large secrets meanwhile."""
    iptables = (*lab.network.inside(lab.machine_with(role).number), "iptables", "-w")
    for chain in (("INPUT", "-i"), ("OUTPUT", "-o")):
        run(*iptables, "-A", *chain, "eth0", "-m", "length", "--length", "1401:65535", "-j", "DROP")
    with repeating(lambda: lab.command("secret", "set", "large", stdin=os.urandom(4000).hex())):
        lab.expect_sign_ins(after_grace(), for_s=30)
    assert any(int(line.split()[0]) for line in run(*iptables, "-nvxL").splitlines() if "DROP" in line)


def test_all_name_servers(lab):
    with lab.failing("dns", "silent", *SERVERS):
        lab.expect_sign_ins(after_grace("dns"))
        lab.until_status("dns_failing@")
        said = lab.command("diagnose", "--config", lab.machines[1].config, host=2).stdout
        assert "warn dns: DNS gives no answer for vpn-" in said
        said = lab.command("verify", "nobody", "123456", "--profile", lab.folder / "shop/client.toml").stderr
        assert "DNS gives no" in said, "a new client knows no address"
        restart_nodes(lab)
        lab.expect_sign_ins(after_grace())
        for each in lab.machines:
            each.agent.terminate()
            assert each.agent.wait(WAIT_S) == 0
            each.start_agent()
        lab.until_status("radius can[^}]*DNS gives no answer for dc")  # so the new services have found the nodes


@pytest.mark.parametrize("servers", [["dc1"], ["dc1", "dc2"]], ids=["sole", "both"])
def test_name_servers_that_take_three_seconds_and_damaged_files(lab, servers):
    lab.use_name_servers(*servers)
    try:
        with lab.failing("dns", "3", *servers):
            for each in lab.machines:
                (each.folder / "node/addresses.json").write_bytes(b"\xff{")
            restart_nodes(lab)
            lab.expect_sign_ins(after_grace())
            done = lab.command("verify", "nobody", "123456", "--profile", lab.folder / "shop/client.toml")
            assert done.returncode == 1, done.stderr
    finally:
        lab.use_name_servers(*SERVERS)


@contextmanager
def silent_share(lab, share):
    """A FUSE mount without a server: every access hangs."""
    mount = f"mount -i -t fuse -o fd=3,rootmode=40000,user_id=0,group_id=0,allow_other silent {share}"
    holder = lab.start(DESK, "sh", "-ec", f"exec 3<>/dev/fuse; {mount}; echo; exec sleep 3600", stdout=subprocess.PIPE)
    assert holder.stdout.readline()
    try:
        yield
    finally:
        kill(holder)
        run(*lab.at(DESK, "umount", "--lazy", share))


@contextmanager
def silent_log_reader(machine):
    machine.log_reader.send_signal(signal.SIGSTOP)
    os.waitid(os.P_PID, machine.log_reader.pid, os.WSTOPPED)
    pipe = os.open(f"/proc/self/fd/{machine.log_reader.stdin.fileno()}", os.O_WRONLY | os.O_NONBLOCK)
    with suppress(BlockingIOError):
        while True:
            os.write(pipe, b"\n" * 4096)
    os.close(pipe)
    try:
        yield
    finally:
        machine.log_reader.send_signal(signal.SIGCONT)


def test_everything_that_these_sign_ins_do_not_need(lab):
    """tests/outside shows how each connector fails and recovers."""
    program("rclone", "rclone")
    host, share = f"dc1.{DOMAIN}", lab.folder / "share"
    silent = f"{host}:{SILENT_PORT}"
    share.mkdir()
    for name in ("offsite", "sip", "smpp", "webhook"):
        lab.must("secret", "set", name, stdin=f"https://{silent}/hook" if name == "webhook" else "unused")
    offsite = {"url": f"https://{silent}/bucket", "account": "id", "secret": "secret:offsite"}
    lab.apply(
        proxy={"address": f"http://{silent}"},
        backups={"directory": str(share), "offsite": offsite},
        mail={"sender": f"watchword@{DOMAIN}", "server": {"host": host, "port": SILENT_PORT}},
        texts={
            "sender": "Example",
            "smpp": {"host": host, "port": SILENT_PORT, "system_id": "id", "password": "secret:smpp"},
        },
        calls={"trunk": [{"server": silent, "transport": "tls", "user": "100", "password": "secret:sip"}]},
        syslog={"server": silent},
        alerts={"to": [f"it@{DOMAIN}"], "webhook": "secret:webhook"},
    )
    wait_for(lambda: any(share.glob("*.backup")) and lab.requests("silent"), "a backup, and connections", WAIT_S)
    with ExitStack() as faults:
        faults.enter_context(silent_share(lab, share))
        for each in lab.machines:
            faults.enter_context(silent_log_reader(each))
        lab.expect_sign_ins(after_grace())
        for each in lab.machines:
            kill(each.agent)
        restart_nodes(lab)
        for each in lab.machines:
            each.start_agent()
        lab.until_healed()
        since_s = time.monotonic()
        lab.until_status("archive_hanging")
        lab.until_status("server_failed")
        lab.expect_sign_ins(since_s)
    lab.until_status("archive_hanging|archive_failing", is_shown=False)
    lab.apply()
