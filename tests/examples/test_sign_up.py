"""The manual's sign-up programs enroll a new user over the HTTP API, and never an existing one."""

import asyncio
import re
import shutil
import sys
from contextlib import asynccontextmanager

import pyotp
import pytest

from cluster.state.core.commands import VERSION
from tests.examples.programs import ASKS_CODE, EXAMPLES, Terminal
from tests.support.api.listening import web_server
from tests.support.client.libraries import go_program
from tests.support.command_lines import DOCS
from tests.support.debian_packages import program
from tests.support.rules.organization import organization
from tests.support.services.direct_node import CLIENT_ROLES
from tests.support.services.site import RecordingNode
from watchword.v1.cluster_pb2 import GetStatusResponse

pytestmark = pytest.mark.timeout(900)  # Go's first build takes long


@pytest.fixture(scope="module", params=["python", "node", "go"])
def command(request, tmp_path_factory):
    folder = shutil.copytree(EXAMPLES / "sign-up", tmp_path_factory.mktemp("sign-up") / "signup")
    if request.param == "python":
        return [sys.executable, "-I", "-S", "-u", folder / "sign_up.py"]
    if request.param == "node":
        return [program("node", "nodejs"), folder / "sign-up.mjs"]
    return go_program(folder)


@pytest.fixture
async def org(command, tmp_path):
    async with organization(tmp_path, RecordingNode(roles=CLIENT_ROLES)) as made:
        made.node.cluster_status = lambda: GetStatusResponse(command_version=VERSION)  # the API asks for it
        yield made


@pytest.fixture
async def signing_up(command, org, tmp_path, capsys):
    """A function that starts the program for a user, with the key from the manual's command."""
    add_key = re.search(r"watchword (api-key add .*)", (DOCS / "program-examples.md").read_text())[1]
    capsys.readouterr()
    assert await org.command(*add_key.replace("192.0.2.0/24", "127.0.0.0/8").split()) == 0
    key = capsys.readouterr().out.strip()

    @asynccontextmanager
    async def start(user):
        pipe = asyncio.subprocess.PIPE
        variables = {"WATCHWORD_URL": url, "WATCHWORD_KEY": key}
        process = await asyncio.create_subprocess_exec(
            *command, user, env=variables, stdin=pipe, stdout=pipe, stderr=pipe
        )
        try:
            yield process
        finally:
            if process.returncode is None:
                process.kill()
            await process.wait()

    async with web_server(org, tmp_path) as url:
        yield start


async def test_a_new_user_gets_an_app_and_recovery_codes(org, signing_up):
    async with signing_up("anna") as process:
        terminal = Terminal(process)
        app = pyotp.parse_uri((await terminal.next()).split()[-1])
        now_s = org.node.now_ms // 1000
        assert await terminal.next() == ASKS_CODE
        for wrong in ("", app.at(now_s - 86_400)):
            assert await terminal.type(wrong) == "That code is wrong."
            assert await terminal.next() == ASKS_CODE
        assert (await org.assess("anna", "shop")).kind == "NO_FACTOR", "the token doesn't work before its first code"
        recovery_codes = (await terminal.type(app.at(now_s))).removeprefix("Save these recovery codes:").split()
        assert await process.wait() == 0
    assert len(recovery_codes) == 10
    assert (await org.frontend.verify("anna", app.at(now_s + 30))).method == "CODE"
    assert (await org.frontend.verify("anna", recovery_codes[0])).method == "RECOVERY_CODE"


@pytest.mark.parametrize(("name", "reason"), [("anna", "USER_EXISTS"), ("CORP\\anna", "SIMILAR_USER")])
async def test_nobody_signs_up_in_the_place_of_a_user_who_has_lost_a_phone(org, signing_up, name, reason):
    await org.add("anna")
    await org.operator.report_lost("anna")
    async with signing_up(name) as process:
        shown, logged = await process.communicate(b"")
    assert (process.returncode, shown) == (1, b"")
    assert f"{reason}: " in logged.decode()
    assert list(await org.operator.list_tokens("anna")) == []
