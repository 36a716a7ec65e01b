"""The first process of a guest in `guests.py`: it runs one shell command for each line on its console, and answers."""

import json
import subprocess
import sys
import tempfile
import tty

ANSWER = "ANSWER "  # the kernel writes to the same console
ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin", "TMPDIR": "/run/tmp", "HOME": "/run/tmp", "LANG": "C.UTF-8"}
# The host's files are read-only, so the folders that programs write to are in memory.
FIRST_STEPS = """
mount -t proc proc /proc; mount -t sysfs sysfs /sys
for folder in /run /mnt /srv /var/lib/nfs; do mount -t tmpfs -o mode=755 tmpfs $folder; done
install -d -m 1777 /run/tmp
cp -a /etc /run/etc; mount --bind /run/etc /etc; : >/etc/fstab
mkdir /run/lib; ln -s /usr/lib/uml/modules /run/lib/modules
ip link set lo up
"""


def answer(code, output):
    print(f"\n{ANSWER}{json.dumps([code, output])}", flush=True)  # noqa: T201 - the host reads it


def main():
    tty.setraw(sys.stdin)
    answer(subprocess.run(["sh", "-ec", FIRST_STEPS], env=ENVIRONMENT, check=False).returncode, "")
    for line in sys.stdin:
        with tempfile.TemporaryFile("w+", dir="/run/tmp") as output:  # a pipe would stay open in a background job
            streams = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output}
            done = subprocess.run(
                ["bash", "-ec", json.loads(line)], env=ENVIRONMENT, cwd="/run", check=False, **streams
            )
            output.seek(0)
            answer(done.returncode, output.read())


if __name__ == "__main__":
    main()
