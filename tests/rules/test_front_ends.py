"""RADIUS and plug-ins follow the rules, and tell a user why a sign-in fails only after a checked password."""

import re
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from cluster.services.core.node_interfaces import Unavailable, UnavailableCause
from frontends.plugins.transactions import REFUSED
from frontends.radius.first_factor import Authenticated
from frontends.radius.relay import Relay
from tests.support.radius import freeradius, manual
from tests.support.radius.asking import ACCEPT, CHALLENGE, REJECT
from tests.support.radius.in_process import client
from tests.support.rules.examples import BY_PHONE, rule
from tests.support.rules.front_ends import Plugin, asked, message_of, radius, table
from tests.support.rules.organization import WRONG, Organization

TOLD = {
    "denied": "You don't have access to this application.*",
    "locked": r"Your account is locked until \d{4}-\d\d-\d\d \d\d:\d\d UTC.*",
    "new": "You have no sign-in method that works here.*",
    "nobody": "You have no sign-in method that works here.*",
}


@pytest.fixture(scope="module")
def other_server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[freeradius.FreeRadius]:
    server = freeradius.FreeRadius(tmp_path_factory.mktemp("freeradius"), [9])  # its proxy is not used
    yield server
    server.close()


async def with_obstacles(org: Organization) -> None:
    for name in ("denied", "locked", "new"):
        await org.add(name, token=name != "new")
    await org.lock_out("locked")
    await org.apply(rule('users = ["denied"]', 'action = "deny"'))


async def test_radius_says_why_only_after_a_correct_password(
    org: Organization, tmp_path: Path, other_server: freeradius.FreeRadius
) -> None:
    await with_obstacles(org)
    async with radius(org.frontend, tmp_path, client('password = "radius"') + table("upstream", other_server)) as port:
        for user, words in TOLD.items():
            right, wrong = await asked(port, user, freeradius.PASSWORD), await asked(port, user, "wrong")
            assert (right.code, wrong.code, message_of(wrong)) == (REJECT, REJECT, "")
            assert re.fullmatch(words, message_of(right))
    async with radius(org.frontend, tmp_path, client()) as port:
        answers = [await asked(port, user, org.code(user)) for user in TOLD]
        assert {(each.code, message_of(each)) for each in answers} == {(REJECT, "")}


async def test_a_plugin_says_why_only_if_it_has_checked_the_password(org: Organization, tmp_path: Path) -> None:
    await with_obstacles(org)
    trusted, other = Plugin(org.frontend, tmp_path, "password_checked = true"), Plugin(org.frontend, tmp_path)
    for user, words in TOLD.items():
        outcome, details = await trusted.check(user)
        assert (outcome, details["transaction_id"]) == ("CHALLENGE", REFUSED)
        assert re.fullmatch(words, details["message"])
        assert (await other.check(user))[0] == "CHALLENGE"
        assert await other.check(user, WRONG) == await other.check("someone", WRONG)


async def test_another_spelling_at_a_plugin_does_not_avoid_the_second_factor(org: Organization, tmp_path: Path) -> None:
    await org.add("anna")
    for name in ("anna@corp.example", "new@corp.example"):
        await org.add(name, token=False)
    await org.apply(rule('unenrolled = "allow"'))
    plugin = Plugin(org.frontend, tmp_path, "password_checked = true", "[plugins.domains]", 'corp = "corp.example"')
    assert (await plugin.check("CORP\\anna"))[1].get("transaction_id") == REFUSED
    assert (await plugin.check("CORP\\new"))[0] == "ACCEPT"


async def test_an_address_counts_only_if_the_application_trusts_it(org: Organization, tmp_path: Path) -> None:
    await org.add("anna")
    await org.apply(rule('networks = ["192.0.2.0/24", "127.0.0.0/8"]', 'action = "skip"'))
    trusting = Plugin(org.frontend, tmp_path, "password_checked = true", "trust_address = true")
    assert (await trusting.check("anna", client="192.0.2.7"))[0] == "ACCEPT"
    assert (await trusting.check("anna"))[0] == "CHALLENGE", "the address of the plug-in's server is not the user's"
    for option in ("password_checked = true", "trust_address = true"):
        assert (await Plugin(org.frontend, tmp_path, option).check("anna", client="192.0.2.7"))[0] == "CHALLENGE"
    for option, address, code in (
        ("", "192.0.2.7", ACCEPT),
        ("", "127.0.0.1", CHALLENGE),
        ("trust_address = false", "192.0.2.7", CHALLENGE),
    ):
        async with radius(org.frontend, tmp_path, client('password = "ignored"', option)) as port:
            assert (await asked(port, "anna", "x", address)).code == code


async def test_the_options_of_a_radius_client_exempt_only_where_no_rule_matches(
    org: Organization, tmp_path: Path, other_server: freeradius.FreeRadius
) -> None:
    await org.add("new", token=False)
    await org.manage(radius=["vpn"])
    exempting = ('password = "radius"', "require_token = false", "require_user_match = false")
    async with radius(
        await org.service("radius"), tmp_path, client(*exempting) + table("upstream", other_server)
    ) as port:
        recorded = len(org.node.recorded)
        assert [(await asked(port, user, freeradius.PASSWORD)).code for user in ("new", "nobody")] == [ACCEPT] * 2
        assert len(org.node.recorded) == recorded, "the cluster records no rejection of these users"
        await org.apply(rule('applications = ["vpn"]'))
        assert [(await asked(port, user, freeradius.PASSWORD)).code for user in ("new", "nobody")] == [REJECT] * 2


async def test_the_prompt_offers_only_what_the_rule_allows(org: Organization, tmp_path: Path) -> None:
    await org.open_phones()
    await org.add("anna", **BY_PHONE)
    async with radius(org.frontend, tmp_path, client('password = "ignored"')) as port:
        for methods, prompt in (('"code", "call"', "Code, or type phone:"), ('"text", "call"', "Type phone / text:")):
            await org.apply(rule(f"methods = [{methods}]"))
            assert message_of(await asked(port, "anna", "x")) == prompt


async def test_a_user_signs_in_at_the_previous_server_until_enrolled(
    org: Organization, tmp_path: Path, other_server: freeradius.FreeRadius
) -> None:
    old_code = freeradius.PASSWORD
    for name in ("anna", "questioned", "disabled", "blocked"):
        await org.add(name, token=False)
    await org.operator.disable_user("disabled")
    await org.operator.block_user("blocked", "fraud")
    async with radius(org.frontend, tmp_path, client() + table("forward", other_server)) as port:
        assert (await asked(port, "anna", old_code)).code == REJECT, "without the rule"
        await org.apply(manual.blocks()["forwarding"])
        accepted = await asked(port, "Anna", old_code)
        assert (accepted.code, message_of(accepted)) == (ACCEPT, "welcome")
        assert (await asked(port, "anna", "wrong")).code == REJECT
        question = await asked(port, "questioned", old_code)
        assert (await asked(port, "questioned", freeradius.ANSWER, after=question)).code == ACCEPT
        for user in ("disabled", "blocked", "nobody"):
            assert (await asked(port, user, old_code)).code == REJECT
        assert [each.user_id for each in await org.operator.list_forwarded()] == ["anna", "questioned"]

        await org.add("anna")
        assert (await asked(port, "anna", old_code)).code == REJECT
        assert (await asked(port, "anna", org.code("anna"))).code == ACCEPT
        assert [each.user_id for each in await org.operator.list_forwarded()] == ["questioned"]

        question = await asked(port, "questioned", old_code)
        await org.operator.disable_user("questioned")
        assert (await asked(port, "questioned", freeradius.ANSWER, after=question)).code == REJECT


async def test_a_forwarded_user_gets_no_attributes_of_the_name_that_was_claimed(
    org: Organization, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """In a tunnel such as PEAP, the request may have any name, and only the answer says whose password it was."""
    monkeypatch.setattr(Relay, "check", AsyncMock(return_value=Authenticated("guest")))
    for name in ("admin", "guest"):
        await org.add(name, token=False, group=f"{name}s")
    await org.apply(rule('unenrolled = "forward"'))
    options = client('groups = { admins = { Reply-Message = "admins" }, guests = { Reply-Message = "guests" } }')
    options += '[forward]\nservers = ["127.0.0.1:1"]\nsecret = "file:secret"\n'
    async with radius(org.frontend, tmp_path, options) as port:
        answer = await asked(port, "admin", "x")
    assert (answer.code, message_of(answer)) == (ACCEPT, "guests")


async def test_unknown_names_are_forwarded_by_an_option_but_not_deleted_users_or_during_an_outage(
    org: Organization, tmp_path: Path, other_server: freeradius.FreeRadius
) -> None:
    await org.add("leaver", token=False)
    await org.operator.delete_user("leaver")
    await org.apply(rule('unenrolled = "forward"'))
    assert (await org.assess("known", "vpn", can_forward=True, in_directory=True)).kind == "FORWARD"
    options = client('on_unavailable = "reject"', "timeout_s = 2") + table(
        "forward", other_server, "unknown_names = true"
    )
    async with radius(org.frontend, tmp_path, options) as port:
        assert (await asked(port, "leaver", freeradius.PASSWORD)).code == REJECT
        assert (await asked(port, "nobody", freeradius.PASSWORD)).code == ACCEPT
        assert [each.user_id for each in await org.operator.list_forwarded()] == ["known"]

        def no_quorum() -> None:
            raise Unavailable(UnavailableCause.NO_QUORUM)

        org.node.before = no_quorum
        assert (await asked(port, "nobody", freeradius.PASSWORD)).code == REJECT
