"""EAP requests, as single packets and from `eapol_test`."""

import subprocess
from pathlib import Path

from pyrad.packet import AuthPacket

from tests.support.debian_packages import program
from tests.support.radius.asking import SECRET, access_request


def connects(directory: Path, port: int, method: str, code: str) -> bool:
    settings = directory / "eap.conf"
    settings.write_text(f'network={{\nkey_mgmt=IEEE8021X\neap={method}\nidentity="alice"\npassword="{code}"\n}}\n')
    asks = [program("eapol_test", "eapoltest"), "-c", str(settings), "-a", "127.0.0.1", "-p", str(port), "-s", SECRET]
    without_keys = ["-n"] if method == "GTC" else []
    return not subprocess.run(
        [*asks, "-t", "10", *without_keys], capture_output=True, timeout=60, check=False
    ).returncode


def eap_request(kind: int, data: bytes, state: bytes | None = None, **options: bool | None) -> AuthPacket:
    packet = access_request("alice", "", state=state, **options)
    del packet[2]
    packet[79] = [bytes([2, 7]) + (5 + len(data)).to_bytes(2, "big") + bytes([kind]) + data]
    return packet
