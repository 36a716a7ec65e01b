"""The printed programs for the site's users, and the examples, take a user from enrollment to a lost phone."""

import os
import shutil
import sys
from pathlib import Path

import pytest

from cluster.state.mail.records import MAILS, MailKind
from tests.examples import guide
from tests.examples.programs import ACCEPTED, ASKS_CODE, EXAMPLES, REJECTED, go_example, node_example, running
from tests.examples.shop import ADD_SHOP
from tests.support.client.libraries import pointed, run
from tests.support.end_to_end.running import SECRET_BYTES, code, free_ports
from tests.support.rules.organization import organization
from tests.support.services.direct_node import CLIENT_ROLES
from tests.support.services.site import RecordingNode
from watchword import TOKEN_TYPE_HOTP, Client, NotAllowed, load_profile

pytestmark = pytest.mark.timeout(900)  # Go's first build takes long
PYTHON_PROGRAMS = [guide.in_python, guide.in_flask]
OTHER_PROGRAMS = [guide.in_node, guide.in_go, node_example, go_example]


@pytest.fixture(scope="module")
def python(tmp_path_factory):
    return guide.installed_python(tmp_path_factory.mktemp("installed"))


@pytest.fixture
def folder(tmp_path):
    (tmp_path / "front").mkdir()
    return tmp_path / "front"


@pytest.fixture(params=[*PYTHON_PROGRAMS, *OTHER_PROGRAMS, pytest.param(guide.in_a_go_module, marks=pytest.mark.long)])
def command(request, folder):
    if request.param in PYTHON_PROGRAMS:
        return request.param(folder, request.getfixturevalue("python"))
    return request.param(folder)


@pytest.fixture
async def org(command, folder, tmp_path):
    async with organization(tmp_path, RecordingNode(roles=CLIENT_ROLES)) as made:
        assert await made.command(*ADD_SHOP, "--out", str(folder / "shop")) == 0
        pointed(folder / "shop", made.server.address)
        yield made


def waiting_links(org):
    mails = [org.node.state.read(MAILS, key) for key in org.node.state.keys(MAILS)]
    return [mail for mail in mails if mail.kind is MailKind.ENROLMENT]


async def test_from_a_new_user_to_a_lost_phone(command, folder, org):
    async with running(command, folder / "shop") as terminal:
        assert await terminal.begin("nobody") == REJECTED

        await org.add("anna", token=False, mail="anna@example.org")
        assert (await terminal.begin("anna")).startswith("We emailed you a link.")
        assert await terminal.next() == REJECTED
        assert [link.to for link in waiting_links(org)] == ["anna@example.org"]

        await org.operator.add_token("anna", TOKEN_TYPE_HOTP, secret=SECRET_BYTES)
        recovery_codes = await org.operator.issue_recovery_codes("anna")
        assert await terminal.with_code("anna", "") == REJECTED
        assert await terminal.with_code("anna", code(0)) == ACCEPTED
        assert await terminal.with_code("anna", code(0)) == REJECTED
        assert await terminal.with_code("anna", recovery_codes[0]) == "You used a recovery code."
        assert await terminal.next() == ACCEPTED
        assert await terminal.with_code("anna", recovery_codes[0]) == REJECTED

        assert await org.command("user", "lost", "anna", "--yes") == 0
        links_before = waiting_links(org)
        assert await terminal.begin("anna") == REJECTED, "a thief with the password is offered nothing"
        async with Client(load_profile(folder / "shop"), timeout_s=30) as shop:
            assert not await shop.email_setup_link("anna")
            assert not (await shop.verify("anna", code(1))).accepted
            assert not (await shop.verify("anna", recovery_codes[1])).accepted
            with pytest.raises(NotAllowed):
                await shop.add_token("anna", TOKEN_TYPE_HOTP)
        assert waiting_links(org) == links_before

        assert await org.command("user", "enroll", "anna") == 0
        assert waiting_links(org) != links_before
        assert await terminal.begin("anna") == REJECTED, "only the link's reader can enroll"
        await org.add("anna")
        assert await terminal.begin("anna") == ASKS_CODE
        assert await terminal.type(org.code("anna")) == ACCEPTED


@pytest.mark.parametrize("command", [guide.in_flask], indirect=True)
async def test_the_flask_example_takes_no_invalid_code_for_an_outage(command, folder, org):
    await org.add("anna")
    async with running(command, folder / "shop") as terminal:
        for typed in (" ", "1" * 129, "1" * 70_000):
            assert await terminal.with_code("anna", typed) == REJECTED


@pytest.mark.parametrize("command", [guide.in_python], indirect=True)
async def test_never_enrolled_does_not_mean_a_new_user(command, folder, org):
    await org.add("deleted")
    await org.operator.delete_user("deleted")
    async with Client(load_profile(folder / "shop"), timeout_s=30) as shop:
        for name in ("unknown", "deleted"):
            required = await shop.assess(name)
            assert (required.kind, required.never_enrolled) == ("NO_FACTOR", True)


def run_with_the_server(*command, cwd, **variables):
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    return run(*command, cwd=cwd, PATH=path, TEST_PORT=str(free_ports()), **variables)


def test_the_manuals_test_in_python(python, folder):
    shutil.copy(EXAMPLES / "pytest/test_sign_in.py", folder)
    assert "1 passed" in run_with_the_server(python, "-m", "pytest", cwd=folder)


def test_the_manuals_test_in_node(folder):
    node, _ = node_example(folder)
    assert "# pass 1\n" in run_with_the_server(node, "--test", "--test-reporter=tap", cwd=folder)


@pytest.mark.long
def test_the_manuals_test_in_go(folder):
    go_example(folder)
    sources = folder / "signin"
    packages = f"{sources}/home/go:{guide.DEBIANS_GO}"
    printed = run_with_the_server("go", "test", "-v", cwd=sources, GO111MODULE="off", GOPATH=packages)
    assert "--- PASS: TestFromANewUserToALostPhone" in printed
