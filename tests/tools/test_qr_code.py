"""`token add` and `user activate` on a terminal of 80 × 24: everything is visible, and a scanner reads the QR code."""

import fcntl
import os
import pty
import struct
import subprocess
import termios

import pyte
import pytest
import zxingcpp

from tests.support.client.fake_cluster import FakeCluster
from tests.support.end_to_end.running import COMMAND
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import app_pb2, codes_pb2

COLUMNS, ROWS = 80, 24
CELL = (8, 16)  # pixels of a character
SECRET = "JBSWY3DPEHPK3PXPJBSWY3DPEHPK3PXP"
# What is drawn in the foreground's colour: the part of a cell's height from the top, in halves.
DRAWN = {" ": (), "▀": (0,), "▄": (1,), "█": (0, 1)}


def on_terminal(arguments: list[str], environment: dict[str, str]) -> tuple[int, pyte.Screen]:
    """Run a command on a pseudo-terminal, with the shell's prompt after it; its exit code, and the screen."""
    screen = pyte.Screen(COLUMNS, ROWS)
    stream = pyte.ByteStream(screen)
    leader, follower = pty.openpty()
    fcntl.ioctl(follower, termios.TIOCSWINSZ, struct.pack("HHHH", ROWS, COLUMNS, 0, 0))
    process = subprocess.Popen(arguments, stdin=follower, stdout=follower, stderr=follower, env=environment)
    os.close(follower)
    while True:
        try:
            data = os.read(leader, 65_536)
        except OSError:  # how Linux reports that the other side is closed
            break
        if not data:
            break
        stream.feed(data)
    os.close(leader)
    stream.feed(b"$ ")
    return process.wait(60), screen


def picture(screen: pyte.Screen, *, background: int) -> memoryview:
    """The screen in shades of grey, as a terminal draws it: 0 is black, 255 white. Letters are left out."""

    def shade(colour: str, default: int) -> int:
        return default if colour == "default" else int(colour[:2], 16)

    width, height = CELL
    pixels = bytearray()
    for y in range(ROWS):
        cells = [screen.buffer[y][x] for x in range(COLUMNS)]
        for half in (0, 1):
            line = b"".join(
                bytes(
                    [
                        shade(cell.fg, 255 - background)
                        if half in DRAWN.get(cell.data, ())
                        else shade(cell.bg, background)
                    ]
                )
                * width
                for cell in cells
            )
            pixels += line * (height // 2)
    return memoryview(pixels).cast("B", (ROWS * height, COLUMNS * width))


@pytest.mark.parametrize("user", ["alice", "bertha.longname@example.org"])
@pytest.mark.parametrize("background", [0, 255], ids=["dark", "light"])
def test_the_code_is_scanned_and_nothing_scrolls_away(fake_cluster: FakeCluster, user: str, background: int) -> None:
    [node] = fake_cluster.start(1)
    uri = f"otpauth://totp/Watchword:{user}?secret={SECRET}&issuer=Watchword"
    node.answers["AddToken"] = [administration.AddTokenResponse(token_id="piubrtwcaoscgfpp", uri=uri)]
    environment = {**os.environ, "WATCHWORD_PROFILE": str(fake_cluster.profile_path()), "TERM": "xterm-256color"}
    environment.pop("COLUMNS", None)
    code, screen = on_terminal([*COMMAND, "token", "add", user, "--type", "totp"], environment)
    shown = "\n".join(screen.display)
    assert code == 0, shown
    assert screen.cursor.y < ROWS
    for words in ("Scan this code", "JBSW Y3DP EHPK 3PXP", "only now", "piubrtwcaoscgfpp", "watchword verify"):
        assert words in shown
    assert [
        found.text for found in zxingcpp.read_barcodes(picture(screen, background=background), try_invert=False)
    ] == [uri]


def test_the_code_for_the_app_is_scanned(fake_cluster: FakeCluster) -> None:
    [node] = fake_cluster.start(1)
    uri = "https://app.mfa.a-rather-long-name.example.org/#K7QM3RXP"
    activation = app_pb2.Activation(code="K7QM-3RXP", uri=uri, until_ms=1_800_000_000_000)
    node.answers["IssueActivation"] = [codes_pb2.IssueActivationResponse(activation=activation)]
    environment = {**os.environ, "WATCHWORD_PROFILE": str(fake_cluster.profile_path()), "TERM": "xterm-256color"}
    environment.pop("COLUMNS", None)
    code, screen = on_terminal([*COMMAND, "user", "activate", "alice"], environment)
    assert (code, screen.cursor.y < ROWS) == (0, True)
    assert "K7QM-3RXP" in "\n".join(screen.display)
    assert [found.text for found in zxingcpp.read_barcodes(picture(screen, background=0), try_invert=False)] == [uri]
