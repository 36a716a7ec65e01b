"""A real SSH tunnel on loopback, with the forwardings that the demo prints."""

import getpass
import os
import re
from contextlib import contextmanager
from pathlib import Path

from tests.support.debian_packages import program
from tests.support.end_to_end.running import free_ports
from tests.support.offsite.servers import listening, new_key

NEAR = "127.0.0.9"  # stands for the loopback address of the visitor's computer


@contextmanager
def tunnel(printed, folder):
    """Yields the option with which Chromium reaches only the tunnel's ports."""
    (line,) = re.findall(r"ssh -N .*", printed)
    forwarded, port, (private, public) = re.findall(r"-L (\S+)", line), free_ports(), new_key()
    settings = f"ListenAddress 127.0.0.1:{port}\nHostKey {folder}/key\nAuthorizedKeysFile {folder}/allowed\n"
    settings += "PidFile none\nStrictModes no\nAuthenticationMethods publickey\nMaxSessions 0\n"
    for name, text in {"key": private, "allowed": public, "known": f"* {public}", "sshd": settings}.items():
        (folder / name).write_text(f"{text}\n")
        (folder / name).chmod(0o600)
    if os.geteuid() == 0:
        Path("/run/sshd").mkdir(mode=0o755, exist_ok=True)
    server = [program("sshd", "openssh-server"), "-D", "-e", "-f", folder / "sshd"]
    client = [program("ssh", "openssh-client"), "-N", "-Fnone", f"-p{port}", f"-i{folder}/key", "-oBatchMode=yes"]
    client += (f"-oUserKnownHostsFile={folder}/known", *(f"-L{NEAR}:{each}" for each in forwarded))
    last_port = int(forwarded[-1].partition(":")[0])
    with listening(server, port, {}), listening([*client, f"{getpass.getuser()}@127.0.0.1"], last_port, {}, NEAR):
        yield f"--host-resolver-rules=MAP * {NEAR}"
