"""Reads the console's verdict on a real cluster, for comparison with that of `watchword status --check`."""

import re
from pathlib import Path
from tempfile import TemporaryDirectory

import httpx

from tests.support.console.fake import CODE, FakeConsoleCluster
from tests.support.web.browsing import run
from tests.support.web.in_process import BASE, OWN, web
from watchword.health import Verdict
from watchword.internal_client import InternalClient
from watchword.profile import load_profile
from watchword.v1.administration_pb2 import ROLE_OPERATOR


def console_verdict(profile: Path | str) -> Verdict | None:
    """The verdict of the dashboard, Nodes and Backups, or None if they differ. A green banner needs the verdict OK.

    The pages run in this process. An operator's certificate stands for the session, so that any site can be asked.
    """

    async def pages(folder: Path) -> list[str]:
        async with InternalClient(load_profile(Path(profile))) as client:
            door = FakeConsoleCluster(codes={CODE}, role=ROLE_OPERATOR)
            door.with_session = lambda *_, **__: client
            transport = httpx.ASGITransport(web(folder, "[console]\n", door).client.app, client=("192.0.2.1", 1))
            async with httpx.AsyncClient(transport=transport, base_url=BASE, headers=OWN) as browser:
                await browser.post("/console/sign-in", data={"user": "boss", "code": CODE})
                return [(await browser.get(f"/console{each}")).text for each in ("", "/servers", "/backups")]

    with TemporaryDirectory() as folder:
        found = run(pages(Path(folder)))
    verdicts = [Verdict[re.findall(r'data-verdict="(\w+)"', each)[0]] for each in found]
    for verdict, page in zip(verdicts, found, strict=True):
        assert verdict is Verdict.OK or 'class="hindrance fine"' not in page
    return verdicts[0] if len({*verdicts}) == 1 else None
