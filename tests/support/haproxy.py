"""What the tests of both examples for HAProxy have in common: it must give up its rights."""

import os
import re
from pathlib import Path
from pwd import getpwnam

from tests.support.end_to_end.running import wait_for


def for_this_user(example: str) -> str:
    """The example without the lines that only root may use, unless this is root. It must have all three."""
    without, count = re.subn(r"^    (chroot|user|group) .*\n", "", example, flags=re.MULTILINE)
    assert count == 3, "the example names a chroot, a user and a group"
    return example if os.geteuid() == 0 else without


def check_confined(pid: int) -> None:
    """If root has started this HAProxy: it becomes the user haproxy, in its own directory."""
    if os.geteuid() != 0:
        return
    user, status = getpwnam("haproxy"), Path(f"/proc/{pid}/status")
    wait_for(lambda: f"Uid:\t{user.pw_uid}\t" in status.read_text(), "HAProxy to give up its rights")
    assert f"Gid:\t{user.pw_gid}\t" in status.read_text()
    assert Path(f"/proc/{pid}/root").readlink() == Path("/var/lib/haproxy")
