"""An authenticator app that scans the QR code in a real browser."""

import time

import pyotp
import zxingcpp
from playwright.sync_api import Page

SIDE = 400
PIXELS = """(picture, side) => {
    const canvas = new OffscreenCanvas(side, side).getContext("2d");
    canvas.drawImage(picture, 0, 0, side, side);
    return [...canvas.getImageData(0, 0, side, side).data].filter((_, at) => at % 4 == 0);
}"""


def scan(page: Page) -> str:
    """Scan the QR code, as a phone does."""
    pixels = page.get_by_role("img", name="QR code").evaluate(PIXELS, SIDE)
    (found,) = zxingcpp.read_barcodes(memoryview(bytes(pixels)).cast("B", (SIDE, SIDE)))
    return found.text


def scan_app(page: Page) -> pyotp.TOTP:
    made = pyotp.parse_uri(scan(page))
    assert isinstance(made, pyotp.TOTP)
    return made


def next_code(app: pyotp.TOTP) -> str:
    """A code that was not used yet. Nodes take the one that comes in 30 seconds, too."""
    return app.at(int(time.time()) + 30)
