"""Sign-ins through PAM's RADIUS client, which OpenVPN, SSH and sudo can use on Linux."""

import asyncio
import subprocess
from pathlib import Path

import pytest

from tests.radius.namespaces import may_mount
from tests.support.debian_packages import packages, program
from tests.support.radius.in_process import FakeCluster, client, serving, written
from watchword.verification import Verification

SERVICE = "vpn"
SECRET = "one-word-of-enough-bytes"


def sign_in(directory: Path, port: int, *typed: str) -> tuple[int, str]:
    """The exit code and output of pamtester. A private mount of /etc/pam.d keeps the system's own services apart."""
    tester = program("pamtester", "pamtester")
    packages("libpam-radius-auth")
    services = directory / "pam.d"
    services.mkdir(exist_ok=True)
    server = written(directory / "server", f"127.0.0.1:{port} {SECRET} 5\n")
    (services / SERVICE).write_text(
        f"auth required pam_radius_auth.so conf={server} retry=1 prompt=Password prompt_attribute\n"
    )
    command = f'mount --bind "{services}" /etc/pam.d && exec "{tester}" {SERVICE} alice authenticate'
    done = subprocess.run(
        ["unshare", "--mount", "sh", "-c", command],
        input="".join(f"{line}\n" for line in typed),
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    return done.returncode, done.stderr


@pytest.mark.skipif(not may_mount(), reason="machine: only root may have services of PAM for itself")
async def test_a_password_then_a_code_then_a_new_pin(tmp_path: Path) -> None:
    due = Verification(accepted=True, reason="", advice="CHANGE_PIN", token_id="")
    cluster = FakeCluster(codes={"2468755224", "287082"}, accepted=due)
    text = client('password = "ignored"', "require_message_authenticator = false").replace("file:secret", "file:pam")
    written(tmp_path / "pam", SECRET)
    async with serving(tmp_path, text, cluster) as running:
        typed = ("a password", "2468755224", "1357", "1357", "287082")
        code, shown = await asyncio.to_thread(sign_in, tmp_path, running.port, *typed)
        assert (code, "New PIN" in shown, "the next code" in shown) == (0, True, True), shown
        code, shown = await asyncio.to_thread(sign_in, tmp_path, running.port, "a password", "287083")
        assert (code, "Code from your authenticator" in shown) == (1, True), shown
