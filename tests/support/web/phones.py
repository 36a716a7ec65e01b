"""Sign-ins at a page that waits for the user's phone."""

import re
from dataclasses import replace
from html import unescape
from pathlib import Path

import httpx

from tests.support.web.entra_service import CODE, Entra, entra
from tests.support.web.in_process import OWN, FakeCluster, Web
from watchword.challenge import Challenge

RINGS = Challenge(
    accepted=False,
    decision="PENDING",
    challenge_id="c1",
    method="PHONE_CALL",
    where="…4711",
    attempt=1,
    others=("OATH_TOKEN", "TEXT_MESSAGE"),
)
ACCEPTED = replace(RINGS, accepted=True, decision="ACCEPT")
ASKS = replace(RINGS, method="APP", where="Pixel", number="47", others=("PHONE_CALL",))


def calling(directory: Path, challenge: Challenge = RINGS) -> Entra:
    return entra(directory, FakeCluster(codes={CODE}, challenge=challenge))


def wait_for_phone(web: Web, page: str, headers: dict[str, str] = OWN) -> httpx.Response:
    """What the page does by itself."""
    found = re.search(r'content="0; url=([^"]+)"', page)
    assert found, page
    return web.client.get(unescape(found[1]), headers=headers)
