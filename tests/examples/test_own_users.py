"""The programs of docs/program.md and the Flask example take their own users from sign-up to a lost phone."""

import asyncio
import time
from collections import Counter
from contextlib import AsyncExitStack

import pytest

from tests.examples import guide, own_users
from tests.examples.own_users import begin, enroll, sign_in
from tests.examples.programs import ACCEPTED, ASKS_CODE, REJECTED, running
from tests.support.client.libraries import Failed, pointed, run
from tests.support.end_to_end.running import COMMAND
from tests.support.faults.fleet import Fleet
from tests.support.faults.network import programs
from tests.support.faults.proxy import Proxy
from tests.support.owned import ADD_OWNER, restore
from tests.support.rules.organization import organization
from tests.support.services.direct_node import CLIENT_ROLES
from tests.support.services.site import RecordingNode, reason
from watchword import TOKEN_TYPE_TOTP, Client, load_profile

pytestmark = pytest.mark.timeout(900)  # Go's first build takes long
IN_PYTHON = [own_users.in_python, own_users.in_flask]
USERS = 1_000


@pytest.fixture(scope="module")
def python(tmp_path_factory):
    return guide.installed_python(tmp_path_factory.mktemp("installed"))


@pytest.fixture
def folder(tmp_path):
    (tmp_path / "front").mkdir()
    return tmp_path / "front"


@pytest.fixture(params=[*IN_PYTHON, own_users.in_node, own_users.in_go])
def command(request, folder):
    if request.param in IN_PYTHON:
        return request.param(folder, request.getfixturevalue("python"))
    return request.param(folder)


@pytest.fixture
async def org(folder, tmp_path):
    async with organization(tmp_path, RecordingNode(roles=CLIENT_ROLES)) as made:
        assert await made.command(*ADD_OWNER, "--out", str(folder / "shop")) == 0
        pointed(folder / "shop", made.server.address)
        yield made


async def test_from_sign_up_to_a_lost_phone_and_a_restore(command, folder, org):
    def next_step_s():
        org.node.now_ms += 30_000
        return org.node.now_ms // 1000

    async with running(command, folder / "shop") as terminal:
        app, recovery_codes = await enroll(terminal, await begin(terminal, "up", "anna"), next_step_s())
        assert await begin(terminal, "up", "anna") == "USER_EXISTS"
        code = app.at(next_step_s())
        assert await sign_in(terminal, "anna", code) == ACCEPTED
        assert await sign_in(terminal, "anna", code) == REJECTED

        assert (await sign_in(terminal, "anna", recovery_codes[0])).startswith("otpauth:")
        assert await terminal.next() == ASKS_CODE
        assert await terminal.type("00000000") == "CODE_NOT_ACCEPTED"
        new_app, _ = await enroll(terminal, await sign_in(terminal, "anna", recovery_codes[1]), next_step_s())
        assert await sign_in(terminal, "anna", app.at(next_step_s())) == REJECTED, "the lost phone still works"
        assert await sign_in(terminal, "anna", recovery_codes[2]) == REJECTED
        assert await sign_in(terminal, "anna", new_app.at(next_step_s())) == ACCEPTED

        code = new_app.at(next_step_s())
        restore(org)
        wait_s = int((await sign_in(terminal, "anna", code)).removeprefix("Wait ").removesuffix(" seconds."))
        assert await terminal.next() == REJECTED
        org.node.now_ms += 1000 * (wait_s + 1)
        assert await sign_in(terminal, "anna", new_app.at(org.node.now_ms // 1000)) == ACCEPTED


@pytest.mark.parametrize("library", ["go", "node"], indirect=True)
async def test_the_calls_that_the_guide_leaves_out(library, folder, org):
    async with Client(load_profile(folder / "shop")) as shop, library.opened(folder / "shop", 30) as client:
        await shop.add_user("anna")
        assert "shop:Anna" in (await client.call("AddToken", user="anna", label="Anna"))["uri"]
        await org.operator.add_token("APP:shop:anna", TOKEN_TYPE_TOTP)
        user = await client.call("GetUser", user="anna")
        states = [{name.lower(): each for name, each in token.items()}["state"] for token in user["tokens"]]
        assert (user["enabled"], user["hadtoken"], user["recoverycodes"]) == (True, True, 0)
        assert states == ["PENDING", "ACTIVE"]
        await client.call("ReportLost", user="anna")
        assert not (await shop.get_user("anna")).tokens
        await client.call("DeleteUser", user="anna")
        with pytest.raises(Failed, match="NO_SUCH_USER"):
            await client.call("GetUser", user="anna")


class Customers:
    """Users sign up at one copy of the program, and sign in at the other."""

    def __init__(self):
        self.apps = {}
        self.signed_in = Counter()

    async def sign_up(self, terminal, names):
        for name in names:
            self.apps[name], _ = await enroll(terminal, await begin(terminal, "up", name), time.time())

    async def sign_in(self, terminal, names):
        for name in names:
            code = self.apps[name].at(int(time.time()) + 30)
            assert await sign_in(terminal, name, code) == ACCEPTED
            assert await sign_in(terminal, name, code) == REJECTED
            self.signed_in[name] += 1


async def disturb(fleet, done, tmp_path):
    """Kill the leader, and make a live backup, while `done` counts up to USERS."""
    await fleet.until(lambda: len(done) >= USERS // 10, "the first users")
    leader = await fleet.leader()
    await fleet.kill(leader)
    assert len(done) < USERS, "the leader was killed too late"
    await fleet.led_by_another(leader)
    backup = ("backup", "create", f"backup-{len(list(tmp_path.glob('backup-*')))}", "--profile", "client.toml")
    await asyncio.to_thread(run, *COMMAND, *backup, cwd=tmp_path)
    assert len(done) < USERS, "the backup was made too late"
    fleet.start(leader)
    await fleet.serving()


@pytest.mark.long
@pytest.mark.timed
@pytest.mark.parametrize("command", [own_users.in_python], indirect=True)
async def test_two_copies_behind_haproxy_lose_no_user_to_a_killed_leader_or_a_backup(command, folder, tmp_path):
    programs()
    fleet = Fleet(tmp_path, 3)
    fleet.stepped_clock = 0  # none, since libfaketime makes a node slow
    async with fleet, AsyncExitStack() as stack:
        enter = stack.enter_async_context
        run(*COMMAND, *ADD_OWNER, "--out", folder / "shop", "--profile", "client.toml", cwd=tmp_path)
        profile = pointed(folder / "shop", (await enter(Proxy(fleet))).endpoint)
        copies = [await enter(running(command, profile)) for _ in range(2)]
        operator = await enter(Client(fleet.profile(), timeout_s=30))
        shop = await enter(Client(load_profile(profile), timeout_s=30))
        customers = Customers()
        halves = [[str(number) for number in range(first, USERS, 2)] for first in (0, 1)]
        await asyncio.gather(
            *map(customers.sign_up, copies, halves, strict=True), disturb(fleet, customers.apps, tmp_path)
        )

        receipts = []
        for name in ("0", "0", "1"):
            bypass = await operator.issue_bypass(f"APP:shop:{name}", "to get a receipt")
            receipts.append((await shop.verify(name, bypass.passcode)).receipt)
        leader = await fleet.leader()
        await fleet.kill(leader)
        outcomes = [await reason(shop.issue_recovery_codes("0", receipt=each)) for each in ("", *receipts)]
        assert outcomes == ["RECEIPT_NEEDED", "RECEIPT_NEEDED", "accepted", "RECEIPT_NEEDED"]
        fleet.start(leader)
        await fleet.serving()

        signing_in = map(customers.sign_in, copies, reversed(halves), strict=True)
        await asyncio.gather(*signing_in, disturb(fleet, customers.signed_in, tmp_path))
        assert customers.signed_in == Counter(map(str, range(USERS)))
        page = await operator.list_users(application="shop", page_size=USERS)
        assert (page.next_page_token, len(page.users)) == ("", USERS)
        assert {(user.token_count, user.recovery_codes) for user in page.users} == {(1, 10)}
        await fleet.equal()
