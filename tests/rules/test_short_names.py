"""Commands take a user's short name, and `user list` searches as the console does."""

import asyncio
import io
import json

import pytest

from cluster.state.users.records import USERS
from tests.support.rules.organization import Organization
from tools.main import run
from watchword.errors import NoQuorum

BOB = "bob@corp.example"


class Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True


@pytest.fixture
async def org(org: Organization) -> Organization:
    await org.add(BOB, display_name="Robert Müller")
    for name in ("olga@corp.example", "olga@other.example"):
        await org.add(name)
    return org


async def test_a_command_that_reads_takes_a_short_name_of_one_user(org: Organization, capsys) -> None:
    async def shown(name: str) -> dict[str, str]:
        capsys.readouterr()
        await org.command("user", "show", name, "--json")
        return json.loads(next(filter(None, capsys.readouterr())))

    assert (await shown("Bob"))["user_id"] == BOB
    assert "several users" in (await shown("olga"))["message"]
    await org.add("bob")
    assert (await shown("bob"))["user_id"] == "bob"
    await org.operator.delete_user("bob")
    assert (await shown("bob"))["error"] == "NO_SUCH_USER"


async def test_a_change_takes_a_short_name_only_after_a_confirmation(org: Organization, monkeypatch) -> None:
    for stdin in (io.StringIO("y\n"), Terminal("n\n")):
        monkeypatch.setattr("sys.stdin", stdin)
        assert await org.command("user", "delete", "bob", "--yes") != 0, "it was let in"
    monkeypatch.setattr("sys.stdin", Terminal("y\n" * 3))
    verify = ["verify", "bob", org.code(BOB), "--profile", str(org.profile("everything"))]
    assert await asyncio.to_thread(run, verify) == 1, "it was let in"
    assert await org.command("user", "disable", "bob", "olga@corp.example") == 0
    assert not org.node.state.read(USERS, BOB.encode()).enabled
    assert await org.command("user", "add", "bob") == 0


async def test_the_list_combines_a_search_with_its_other_options(org: Organization, capsys) -> None:
    async def listed(*options: str) -> list[str]:
        assert await org.command("user", "list", "--json", "--search", *options) == 0
        return [each["user_id"] for each in json.loads(capsys.readouterr().out)["users"]]

    await org.operator.disable_user("olga@other.example")
    assert await listed("muller rob") == [BOB]
    assert await listed("example", "--state", "disabled", "--limit", "1") == ["olga@other.example"]


async def test_an_answer_says_that_a_short_name_could_not_be_looked_up(org: Organization, monkeypatch, capsys) -> None:
    async def fail(*_):
        raise NoQuorum("there is no leader")

    monkeypatch.setattr("watchword.client.Client.find_full_names", fail)
    await org.command("rules", "explain", "bob", "--application", "wiki", "--json")
    assert "only for the exact name" in capsys.readouterr().err
    monkeypatch.setattr("sys.stdin", Terminal("y\n"))
    assert await org.command("user", "disable", "bob") != 0
