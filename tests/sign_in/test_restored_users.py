"""Operators restore deleted users by command and in the console, and those users sign in as before."""

import json
from unittest.mock import AsyncMock

from cluster.services.users import deleted_users
from connectors.directory.cluster import all_known, apply
from connectors.directory.plan import plan
from connectors.directory.users import DirectoryUser, UserDetails
from tests.support.rules.directory import Connector
from tests.support.rules.fixtures import org
from tests.support.sign_in import paths
from tests.support.sign_in.attempts import ADDRESS, Attempt
from tests.support.sign_in.browser import Tab
from tests.support.sign_in.company import PIN, PIN_REQUIRED, Person, company
from watchword.methods import CODE, PASSKEY
from watchword.v1.administration_pb2 import ROLE_OPERATOR
from watchword.v1.people_pb2 import PRESENCE_REMOVED, PersonChange
from watchword.v1.settings_pb2 import Settings

__all__ = ["org"]


async def test_since_previews_and_skips_what_the_directory_has_removed(org, capsys, monkeypatch):
    monkeypatch.setattr(deleted_users, "PAGE", 2)
    await org.operator.set_settings(Settings(deleted_users_days=30))
    for name in ("earlier", "anna", "ben", "twice", "twice", "taken"):
        await org.add(name)
        await org.operator.delete_user(name)
        org.node.now_ms += 2 * 86_400_000 if name == "earlier" else 1
    await org.add("taken")
    directory = await Connector.of(org)
    await directory.put("leaver", "1")
    removal = PersonChange(user_id="leaver", source_id="1", presence=PRESENCE_REMOVED)
    await org.role("connector").put_people([removal], lease=directory.lease)
    since = ("user", "restore", "--since", str(org.date(-1)))

    assert [await org.command(*since, "--dry-run"), await org.command(*since)] == [0, 2]
    assert "skipping leaver: removed by synchronization" in capsys.readouterr().out
    assert await org.verify("anna", "vpn") == "UNKNOWN_USER"
    assert await org.command(*since, "--yes", "--json") == 1
    answer = json.loads(capsys.readouterr().out)
    assert [(each["user_id"], each["devices"]) for each in answer["users"]] == [("anna", 1), ("ben", 1)]
    assert [each["why"] for each in answer["skipped"]] == ["several", "several", "replaced", "synchronization"]
    assert await org.verify("anna", "vpn") == "ACCEPTED"

    assert await org.command("user", "restore", "twice") != 0
    assert await org.command("user", "restore", "twice", "--id", "wrong") == 2
    assert await org.command("user", "restore", "twice", "--id", answer["skipped"][1]["permanent_id"]) == 0
    assert await org.command("user", "restore", "leaver") == 0
    assert "waiting for the directory" in capsys.readouterr().out
    assert await org.command("user", "deleted", "--json") == 0
    assert [each["user_id"] for each in json.loads(capsys.readouterr().out)["users"]] == ["earlier", "twice", "taken"]


async def test_a_user_who_is_restored_in_the_console_signs_in_with_the_old_passkey_pin_and_token(tmp_path):
    async with company(tmp_path, PIN_REQUIRED) as firm:
        client, guest = firm.org.operator, Person("guest@example.org", pin=PIN)
        operator, tab = await firm.hire(PASSKEY), Tab(firm, ADDRESS)
        await client.set_user_role(operator.user, ROLE_OPERATOR)
        await client.set_settings(Settings(deleted_users_days=30))
        await firm.org.add(guest.user, token=False)
        for method in (PASSKEY, CODE):
            await firm.enroll(guest, method)
        await client.set_pin(guest.user, PIN)
        await client.set_local(guest.user)
        await client.issue_bypass(guest.user, "ticket")
        await client.add_user("guest2")
        for name in (guest.user, "guest2"):
            await client.delete_user(name)

        await tab.open("/console/sign-in")
        await paths.with_passkey(tab, Attempt(firm, operator, PASSKEY, ""))
        await tab.open("/console/people/deleted?text=GUEST")
        await client.forget_user("guest2")
        ticked = {tab.text(f"//input[@value='{name}']/@name"): name for name in (guest.user, "guest2")}
        await tab.press("//button[.='Restore selected users']", **ticked)
        assert "The bypass code is no longer valid." in tab.text("//tr[td/span='Restored']")
        assert "already restored or erased" in tab.text("//tr[td/span='Not restored']")
        assert await paths.saml("saml-passwordless", Attempt(firm, guest, PASSKEY, guest.user), paths.with_passkey)
        assert await paths.saml("saml", Attempt(firm, guest, CODE, guest.user), paths.with_pin)


async def test_the_page_of_a_returning_user_offers_the_restore_and_the_former_groups(tmp_path):
    async with company(tmp_path) as firm:
        client, operator, karla, tab = (
            firm.org.operator,
            await firm.hire(PASSKEY),
            await firm.hire(CODE),
            Tab(firm, ADDRESS),
        )
        await client.set_user_role(operator.user, ROLE_OPERATOR)
        for group in ("Board", "Sales"):
            await client.set_membership(karla.user, group, member=True)
        await client.delete_user(karla.user)
        directory, page = Connector(firm.org, firm.leases["directory"]), f"/console/person?user={karla.user}"
        await directory.put(karla.user, karla.account.id)

        await tab.open("/console/sign-in")
        await paths.with_passkey(tab, Attempt(firm, operator, PASSKEY, ""))
        await tab.open(page)
        await tab.press("//tr[th='Board']//button[@value='leave']")
        await tab.press("//tr[th='Sales']//button[@value='join']")
        user = (await client.get_user(karla.user)).user
        assert ([each.name for each in user.groups], list(user.former_groups)) == (["Sales"], [])

        assert "devices can be restored." in tab.text("//section[@class='hindrance']")
        await tab.open(tab.text("//a[.='Restore…']/@href"))
        await tab.press("//button[.='Restore selected users']", **{tab.text("//input[@checked]/@name"): karla.user})
        await tab.open(page)
        assert tab.text("//section[contains(@class, 'hindrance')]").strip().startswith("Waiting for the directory.")


async def test_the_connector_enables_only_the_restored_users_whose_accounts_it_finds_enabled(org):
    await org.operator.set_settings(Settings(deleted_users_days=30))
    directory, client, names = await Connector.of(org), org.role("connector"), ("anna", "gone", "expired", "disabled")
    for name in names:
        await org.add(name)
        await directory.put(name, f"id-{name}")
    await org.operator.disable_user("disabled")
    for name in names:
        await org.operator.delete_user(name)
        assert (await org.operator.restore_user(name)).awaits_directory == (name != "disabled")
    accounts = {
        f"id-{name}": DirectoryUser(f"id-{name}", name, UserDetails(enabled=enabled), active=enabled)
        for name, enabled in (("anna", True), ("expired", False), ("disabled", True))
    }
    known = [each async for page in all_known(client, "directory") for each in page]
    changes = plan(accounts, known, now_ms=org.node.now_ms, remove_after_ms=1)
    assert await apply(client, directory.lease, changes, AsyncMock()) == []
    assert [await org.verify(name, "vpn") for name in names] == ["ACCEPTED", *["DISABLED"] * 3]
