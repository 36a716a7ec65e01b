"""Gives test machines what a virtual machine has: a clock and a time service of its own.

The machines share the host's kernel, whose clock must not change. So a preloaded library gives Watchword's units and
systemd-timedated the clock in a file, and a stand-in for the time service corrects that file once the time server is
reachable. Watchword is not changed or configured: it asks the real timedatectl from its real sandbox.
"""

import struct
from pathlib import Path

from tests.install.bases import call
from tests.install.machines import Lab, Machine
from tests.support.debian_packages import program
from tests.support.end_to_end.fake_time import SEMAPHORE_DEADLINES

LIBRARY = "/usr/local/lib/wrong_clock.so"
STATE = "etc/wrong-clock"
TIME_SERVER = "time-server"  # the file in the share that stands for a reachable one
TIME_SERVICE = f"""
import os, struct, time
while True:
    if os.path.exists("/share/{TIME_SERVER}"):
        with open("/{STATE}", "r+b") as state:
            state.write(struct.pack("qq", 0, 1))
    time.sleep(1)
"""
FILES = {
    "/usr/local/lib/time_service.py": TIME_SERVICE,
    "/etc/systemd/ntp-units.d/10-time-service.list": "time-service.service\n",
    # It is ordered like chrony.service, which also doesn't wait for the first correction.
    "/etc/systemd/system/time-service.service": """
[Unit]
Wants=time-sync.target
Before=time-sync.target
[Service]
ExecStart=/usr/bin/python3 /usr/local/lib/time_service.py
[Install]
WantedBy=multi-user.target
""",
    # Removes the note by which systemd tells programs that they run in a container.
    "/etc/systemd/system/no-container.service": """
[Unit]
Before=watchword.service
[Service]
Type=oneshot
ExecStart=/usr/bin/rm /run/systemd/container
[Install]
WantedBy=multi-user.target
""",
    **{
        f"/etc/systemd/system/{unit}.service.d/clock.conf": f"[Service]\nEnvironment=LD_PRELOAD={LIBRARY}\n"
        for unit in ("watchword", "watchword-", "systemd-timedated")
    },
}


def install(machine: Machine) -> None:
    """It takes effect with the next boot."""
    source = Path(__file__).with_name("wrong_clock.c")
    call(program("gcc", "gcc"), "-shared", "-fPIC", "-O2", "-o", machine.path(LIBRARY), source, SEMAPHORE_DEADLINES)
    for path, text in FILES.items():
        machine.write(path, text)
    machine.run(f"head -c 16 /dev/zero >/{STATE}; systemctl enable time-service no-container")


def set_time_server(lab: Lab, *, is_reachable: bool) -> None:
    if is_reachable:
        (lab.share / TIME_SERVER).touch()
    else:
        (lab.share / TIME_SERVER).unlink(missing_ok=True)


def boot(machine: Machine, offset_s: int) -> None:
    """Starts a machine that is off, with an unsynchronized clock that is so far ahead."""
    (machine.home / "changes" / STATE).write_bytes(struct.pack("qq", offset_s, 0))
    machine.start(wait=False, has_own_uptime=True)
