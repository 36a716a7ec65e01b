"""Checks whether this machine lets a test create namespaces."""

import shutil
import subprocess


def may_have_a_network() -> bool:
    unshare = shutil.which("unshare")
    return (
        unshare is not None
        and not subprocess.run([unshare, "--net", "--mount", "true"], capture_output=True, check=False).returncode
    )


def may_mount() -> bool:
    unshare = shutil.which("unshare")
    return (
        unshare is not None
        and not subprocess.run([unshare, "--mount", "true"], capture_output=True, check=False).returncode
    )
