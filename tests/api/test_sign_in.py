"""The manual's sign-in script, with the key from the manual's command, against a web server and a node's services."""

import asyncio
import os
import re
import signal
import sys
from contextlib import AsyncExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import httpx
import pytest

from cluster.state.core.commands import VERSION
from tests.support.api.listening import web_server
from tests.support.rules.examples import rule
from tests.support.services.direct_node import CLIENT_ROLES
from tests.support.services.site import RecordingNode
from tests.support.sign_in.attempts import ADDRESS, Attempt
from tests.support.sign_in.company import NO_PIN, PIN_MODE, PIN_REQUIRED, Company, company
from tests.support.sign_in.fixtures import without_delays
from watchword.methods import APP, CALL, CODE, TEXT
from watchword.v1 import people_pb2 as people
from watchword.v1.cluster_pb2 import GetStatusResponse
from watchword.v1.settings_pb2 import Settings

__all__ = ["without_delays"]  # fixtures

MANUAL = (Path(__file__).parents[2] / "docs" / "api.md").read_text()
SCRIPT = (Path(__file__).parents[2] / "docs/examples/http/sign_in.py").read_text()
NEW_PIN = "580273"


@dataclass
class Shop:
    company: Company
    url: str
    key: str

    async def hire(self, method, group="Staff"):
        person = await self.company.hire(method)
        change = people.PersonChange(user_id=person.user, person=people.Person(group=group))
        assert await self.company.org.operator.put_people([change]) == [None]
        return person

    async def sign_in(self, person, method, wrong="", *, gives_up=False):
        """Run the script as the user would. Returns whether it admits the user, and what it has shown."""
        attempt, shown = Attempt(self.company, person, method, person.user, wrong), ""
        environment = {"WATCHWORD_URL": self.url, "WATCHWORD_KEY": self.key, "PATH": os.environ["PATH"]}
        script = await asyncio.create_subprocess_exec(
            *("env", "--default-signal=INT", sys.executable, "-I", "-W", "ignore", "-c", SCRIPT, person.user, ADDRESS),
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.STDOUT,
            env=environment,
            start_new_session=True,  # without a terminal, getpass uses the pipes
        )
        answers = {"Code: ": attempt.passcode, "PIN: ": attempt.pin, "Old PIN: ": attempt.pin}
        answers |= {"New PIN: ": lambda: NEW_PIN, "Next code: ": attempt._code}
        while data := await script.stdout.read(4096):
            shown += data.decode()
            if answer := answers.get(shown.rpartition("\n")[2]):
                script.stdin.write(f"{answer()}\n".encode())
            elif shown.endswith("Ctrl+C.\n") and gives_up:
                script.send_signal(signal.SIGINT)
            elif shown.endswith("Ctrl+C.\n"):
                await attempt.confirm("".join(re.findall(r"enter (\d+)", shown)))
        script.stdin.close()
        return await script.wait() == 0, shown

    async def call(self, method, fields):
        async with httpx.AsyncClient(headers={"authorization": f"Bearer {self.key}"}, trust_env=False) as client:
            return await client.post(f"{self.url}/api/v1/{method}", json=fields, timeout=30)


@pytest.fixture
def pins():
    return NO_PIN


@pytest.fixture
async def shop(tmp_path, capsys, monkeypatch, pins):
    monkeypatch.setattr("tests.support.sign_in.company.RecordingNode", partial(RecordingNode, roles=CLIENT_ROLES))
    async with AsyncExitStack() as stack:
        made = await stack.enter_async_context(company(tmp_path, pins))
        made.org.node.cluster_status = lambda: GetStatusResponse(command_version=VERSION)  # the API asks for it
        await made.org.manage()
        await made.org.add("someone", group="Staff")
        capsys.readouterr()
        assert await made.org.command(*re.search(r"watchword (application add .*)", MANUAL)[1].split()) == 0
        key = capsys.readouterr().out.strip()
        yield Shop(made, await stack.enter_async_context(web_server(made.org, tmp_path)), key)


@pytest.mark.parametrize("pins", [NO_PIN, PIN_MODE])
async def test_the_script_admits_a_user_by_each_method_and_only_if_it_succeeds(shop):
    await shop.company.org.operator.set_settings(Settings(app_number=True))
    for method in (CODE, TEXT, CALL, APP):
        admitted, shown = await shop.sign_in(await shop.hire(method), method)
        assert admitted, shown
        assert method != APP or re.search(r"and enter \d\d\.", shown)
        admitted, shown = await shop.sign_in(await shop.hire(method), method, "factor")
        assert (admitted, shown.endswith("You are not signed in.\n")) == (False, True), shown
    assert {(each.application, each.address) for each in shop.company.org.node.recorded if each.kind == "verify"} == {
        ("shop", ADDRESS)
    }


async def test_a_user_cancels_the_call_and_types_a_code(shop):
    person = await shop.hire(CALL)
    await shop.company.enroll(person, CODE)
    admitted, shown = await shop.sign_in(person, CODE, "factor", gives_up=True)
    assert (admitted, "Code: " in shown, shop.company.challenge(person)) == (False, True, None), shown
    assert (await shop.sign_in(person, CODE, gives_up=True))[0]


@pytest.mark.parametrize("pins", [PIN_REQUIRED])
async def test_a_user_changes_a_pin_that_is_due(shop):
    person = await shop.hire(CODE)
    person.pin = "916402"
    await shop.company.org.operator.set_pin(person.user, person.pin, must_change=True)
    admitted, shown = await shop.sign_in(person, CODE)
    assert (admitted, "Your PIN is changed." in shown) == (True, True), shown
    person.pin = NEW_PIN
    admitted, shown = await shop.sign_in(person, CODE)
    assert (admitted, "New PIN" in shown) == (True, False), shown


async def test_rules_and_permitted_groups_apply_whatever_a_request_says(shop):
    denied, exempt, outsider = await shop.hire(CODE), await shop.hire(CODE), await shop.hire(CODE, "Guests")
    deny = rule('applications = ["shop"]', f'users = ["{denied.user}"]', 'action = "deny"')
    await shop.company.org.apply(
        deny + rule(f'users = ["{exempt.user}", "{outsider.user}"]', 'action = "skip"', name="Two")
    )
    assert await shop.sign_in(exempt, CODE) == (True, "")
    for person in (denied, outsider):
        assert await shop.sign_in(person, CODE) == (False, "You are not signed in.\n")
    for client in ({}, {"application": "wiki", "applicationKey": "wiki", "passwordChecked": False}):
        decisions = []
        for person in (denied, outsider, exempt):
            fields = {"userId": person.user, "passcode": Attempt(shop.company, person, CODE, "").passcode()}
            decisions.append((await shop.call("Authentication/Verify", fields | {"client": client})).json()["decision"])
        assert decisions == ["DECISION_REJECT", "DECISION_REJECT", "DECISION_ACCEPT"]


async def test_the_key_does_nothing_else_and_an_error_admits_nobody(shop):
    person = await shop.hire(CODE)
    assert (await shop.call("Administration/GetUser", {"userId": person.user})).status_code == 403
    await shop.company.org.operator.revoke_api_key("shop")
    admitted, shown = await shop.sign_in(person, CODE)
    assert (admitted, "401" in shown) == (False, True), shown
