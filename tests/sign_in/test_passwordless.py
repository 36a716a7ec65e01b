"""Who may leave out the directory password, in a new cluster and in one whose version is held after an upgrade."""

import json
from unittest.mock import AsyncMock

import pytest
import tomli_w

from cluster.node.events.lines import lines_of
from cluster.services.core.slices import run_at_once
from cluster.services.staff import history
from cluster.state.core.sourced_groups import SourcedGroup
from cluster.state.rules.known_groups import Membership, Purpose, membership
from cluster.state.sign_in import tallies
from connectors.ldap import Session
from tests.support.rules.directory import Connector
from tests.support.rules.examples import rule
from tests.support.rules.organization import UNMIGRATED_VERSION
from tests.support.sign_in import paths
from tests.support.sign_in.attempts import ADDRESS, Attempt
from tests.support.sign_in.browser import Tab
from tests.support.sign_in.company import PIN, PIN_REQUIRED, Person, company
from tests.support.sign_in.directory import Account
from watchword.access import AccessContext
from watchword.errors import FailedPrecondition, NotAllowed
from watchword.methods import CALL, CODE, PASSKEY
from watchword.v1.administration_pb2 import ROLE_OPERATOR
from watchword.v1.identities_pb2 import STANDING_LOCAL
from watchword.v1.people_pb2 import PersonChange
from watchword.v1.settings_pb2 import Settings

LET_IN = "it was let in"
ALONE, WITH_PASSWORD = {"factor"}, {"factor", "password"}


@pytest.fixture
async def firm(tmp_path):
    async with company(tmp_path, PIN_REQUIRED) as made:
        yield made


@pytest.fixture
async def unmigrated_firm(tmp_path):
    async with company(tmp_path, PIN_REQUIRED, UNMIGRATED_VERSION, lenient_directory=1) as made:
        yield made


async def by_passkey(firm, person, begin=paths.with_passkey, wrong=""):
    """What the user had to give at a passwordless application, or None after a refusal."""
    attempt = Attempt(firm, person, PASSKEY, person.user, wrong)
    return attempt.given if await paths.saml("saml-passwordless", attempt, begin) else None


async def by_pin(firm, person):
    return await paths.saml("saml", Attempt(firm, person, CODE, person.user), paths.with_pin)


async def at_portal(firm, person, method):
    attempt = Attempt(firm, person, method, person.user)
    return attempt.given if await paths.portal_session(attempt) else None


async def unmatched(firm, name="guest@example.org"):
    person = Person(name, pin=PIN)
    await firm.org.add(name, token=False)
    for method in (PASSKEY, CODE):
        await firm.enroll(person, method)
    await firm.org.operator.set_pin(name, PIN)
    return person


def publish(firm, account):
    firm.directory.accounts.append(account)
    firm.directory.publish()
    return account


def outcomes(firm):
    return [each.reason.name for each in firm.org.node.recorded if each.kind.startswith("sign_in_")]


async def test_a_passkey_replaces_the_password_once_it_was_used_with_it(firm):
    for begin in (paths.with_passkey, paths.with_password):
        person = await firm.hire(PASSKEY)
        assert not await by_passkey(firm, person, wrong="password"), LET_IN
        assert await by_passkey(firm, person, begin) == WITH_PASSWORD, LET_IN
        assert await by_passkey(firm, person) == ALONE
    session = await firm.org.role("portal").open_session(passkey=await firm.org.signed(person.passkey, "portal"))
    person.passkey, token_id = await firm.org.add_passkey(session.session)
    assert not await by_passkey(firm, person, wrong="password"), LET_IN
    with pytest.raises(NotAllowed):
        await firm.org.role("helpdesk").link_passkey(token_id)
    assert await firm.org.command("token", "link", token_id) == 0
    former, person.account.id = person.account.id, Account("moved").id
    firm.directory.publish()
    moved = PersonChange(user_id=person.user, source_id=person.account.id, former_source_id=former)
    assert await firm.org.role("connector").put_people([moved], lease=firm.leases["directory"]) == [None]
    assert await by_passkey(firm, person) == ALONE


async def test_the_portal_asks_for_the_password_after_a_pin_and_links_passkeys(firm):
    person = await firm.hire(PASSKEY)
    assert await at_portal(firm, person, PASSKEY) == WITH_PASSWORD, LET_IN
    assert await at_portal(firm, person, PASSKEY) == await by_passkey(firm, person) == ALONE
    await firm.enroll(person, CODE)
    assert await at_portal(firm, person, CODE) == {"pin", *WITH_PASSWORD}, LET_IN


async def test_a_passkey_that_is_added_after_a_password_is_linked_only_to_the_users_own_account(firm):
    await firm.org.operator.set_settings(Settings(passwords_by_name=True))
    for is_own in (True, False):
        person, portal = await firm.hire(CODE), firm.org.role("portal")
        opened = await portal.open_session(person.user, passcode=Attempt(firm, person, CODE, "").passcode())
        given = {"session": opened.session, "directory_id": person.account.id if is_own else "a-namesake"}
        await portal.begin_password(request_id=str(is_own), **given)
        await portal.finish_password(str(is_own), **given)
        await firm.org.add_passkey(opened.session)
        assert (await firm.org.operator.get_user(person.user)).tokens[-1].linked == is_own, LET_IN


async def test_while_the_version_is_held_only_an_adopted_user_needs_a_link(unmigrated_firm):
    firm = unmigrated_firm
    assert await by_passkey(firm, await firm.hire(PASSKEY)) == ALONE
    contractor, employee = await unmatched(firm), publish(firm, Account("guest"))
    assert not await Connector(firm.org, firm.leases["directory"]).put(contractor.user, employee.id)
    assert not await by_passkey(firm, contractor), LET_IN


async def test_an_unmatched_user_needs_the_mark_and_then_no_directory(firm, monkeypatch):
    guest = await unmatched(firm)
    assert not await by_pin(firm, guest), LET_IN
    assert outcomes(firm) == ["USER_UNMATCHED"]
    assert not await by_passkey(firm, guest), LET_IN
    await firm.org.operator.set_local(guest.user)
    monkeypatch.setattr(Session, "find", find := AsyncMock(side_effect=TimeoutError))
    assert await by_pin(firm, guest)
    assert await by_passkey(firm, guest) == ALONE
    assert not find.called
    await firm.org.operator.set_settings(Settings(oath_pin="OATH_PIN_OFF"))
    assert await at_portal(firm, guest, CODE) == ALONE


async def test_while_the_version_is_held_a_disabled_account_stops_the_unmatched_user_of_its_name(unmigrated_firm):
    firm = unmigrated_firm
    guest = await unmatched(firm)
    assert await by_pin(firm, guest)
    publish(firm, Account("guest", enabled=False))
    assert not await by_pin(firm, guest), LET_IN
    assert not await by_passkey(firm, guest), LET_IN
    assert outcomes(firm) == ["ACCEPTED", "ACCOUNT_DISABLED", "ACCOUNT_DISABLED"]


async def test_a_local_user_gets_nothing_from_an_account_of_the_same_name(firm):
    org, connector = firm.org, await Connector.of(firm.org)
    await org.add("alex")
    await org.operator.set_local("alex")
    assert await connector.put("alex", "1") == "LOCAL_USER", LET_IN
    await connector.store_groups({"alex": ["admins"]}, ["admins"])
    assert not (await org.operator.explain_rules("alex", "vpn")).groups, LET_IN
    assert (
        membership(org.node.state, SourcedGroup("directory", "admins"), "alex", 0, Purpose.HELPDESK) is Membership.NO
    ), LET_IN
    await org.apply(rule('action = "skip"'))
    assert (await org.assess("alex", "wiki", directory_id="1")).kind == "SECOND_FACTOR", LET_IN
    assert await org.command("user", "local", "alex", "--remove") == 0
    assert not await connector.put("alex", "1")
    with pytest.raises(FailedPrecondition, match="synchronized"):
        await org.operator.set_local("alex")


async def test_the_console_marks_a_user_only_if_the_directory_has_no_such_account(firm, monkeypatch):
    async def is_marked(name):
        await tab.open("/console/directory/unmatched")
        await tab.open(tab.text(f"//a[.='{name}']/@href"))
        await tab.press("//button[.='Mark as local']")
        return (await firm.org.operator.get_user(name)).user.standing == STANDING_LOCAL

    operator, tab = await firm.hire(PASSKEY), Tab(firm, ADDRESS)
    await firm.org.operator.set_user_role(operator.user, ROLE_OPERATOR)
    for name in ("guest", publish(firm, Account("leaver", enabled=False)).name):
        await firm.org.add(name)
    await tab.open("/console/sign-in")
    await paths.with_passkey(tab, Attempt(firm, operator, PASSKEY, ""))
    assert not await is_marked("leaver@example.org"), LET_IN
    assert await is_marked("guest")
    await tab.press("//button[.='Remove the mark']")
    monkeypatch.setattr(Session, "find", AsyncMock(side_effect=TimeoutError))
    assert not await is_marked("guest"), LET_IN


async def test_the_command_marks_a_user_only_if_the_directory_has_no_such_account(firm, capsys, monkeypatch):
    org, file = firm.org, firm.folder / "present" / "directory.toml"
    access = {name: firm.ldap[name] for name in ("servers", "allow_plain", "bind_name", "password", "base")}
    options = {"directory": {"kind": "ldap", **access}, "items": [{"name": "all", "base": access["base"]}]}
    file.write_text(tomli_w.dumps({"profile": str(org.profile("connector")), **options}))
    for name in (
        "guest",
        "other",
        publish(firm, Account("leaver", enabled=False)).logon,
        publish(firm, Account("new")).logon,
    ):
        await org.add(name)
    assert await org.command("user", "local", "leaver", "--config", str(file)) == 1, LET_IN
    assert await org.command("user", "local", "guest") == 1, LET_IN
    assert await org.command("user", "local", "guest", "--config", str(file)) == 0
    capsys.readouterr()
    assert await org.command("directory", "plan", "--json", "--config", str(file)) == 0
    assert json.loads(capsys.readouterr().out)["unmatched"] == ["leaver", "other"]
    monkeypatch.setattr(Session, "bind", AsyncMock(side_effect=TimeoutError))
    assert await org.command("user", "local", "other", "--config", str(file)) != 0, LET_IN


async def test_a_sign_in_is_counted_once_and_as_successful_only_with_an_acceptance(firm):
    async def twice():
        return [firm.servers] * 2

    assert not await by_pin(firm, await firm.hire(CODE))
    firm.route = twice
    for method in (CODE, CALL):
        person = await firm.hire(method)
        assert await paths.saml("saml", Attempt(firm, person, method, person.user))
    state = firm.org.node.state
    counted = {
        (each.reason.name, each.proof.name): each.number
        for each in tallies.list_for_hour(state, state.position.stamp_ms)
    }
    assert counted == {("PASSWORD_NEEDED", "NONE"): 1, ("ACCEPTED", CODE): 1, ("ACCEPTED", CALL): 1}, "miscounted"
    events = [each for each in firm.org.node.recorded if each.kind in history.SIGN_INS]
    listed = run_at_once(history.sign_ins_among(state, lines_of(1, 0, events, str, ""), ""))
    assert [each.kind for each in listed] == ["sign_in_refused", *["sign_in_accepted"] * 2], "miscounted"


async def test_an_application_for_passkeys_refuses_a_new_one_that_a_code_has_added(tmp_path):
    async def added_by(**proof):
        return await org.add_passkey((await org.role("portal").open_session(**proof)).session)

    async def counts(device, methods=(PASSKEY,)):
        access = AccessContext("wiki", "", True, methods)
        return (await org.frontend.verify(person.user, passkey=await org.signed(device), access=access)).accepted

    async with company(tmp_path, PIN_REQUIRED, version=8) as firm:
        org, person = firm.org, await firm.hire(CODE)
        typing = Attempt(firm, person, CODE, "")
        earlier, _ = await added_by(user_id=person.user, passcode=typing.passcode())
        await firm.raise_version()
        phished, token_id = await added_by(user_id=person.user, passcode=typing.passcode())
        chained, _ = await added_by(passkey=await org.signed(phished, "portal"))
        assert [await counts(each) for each in (earlier, phished, chained)] == [True, False, False], LET_IN
        assert await counts(phished, (CODE, PASSKEY))
        assert token_id in (await org.operator.list_approvals(person.user))[0].token_ids
        await org.operator.approve_devices(person.user, [token_id])
        assert await counts(phished)
        await org.apply(rule('methods = ["code"]'))
        assert not await counts(phished), LET_IN


async def test_a_pin_stops_standing_for_an_unmatched_user_when_the_version_rises(unmigrated_firm):
    async def pin_stands(user):
        return await org.frontend.recheck_first_factor(user, await org.frontend.get_permanent_id(user), "", by_pin=True)

    org, guest, employee = unmigrated_firm.org, await unmatched(unmigrated_firm), await unmigrated_firm.hire(CODE)
    assert await pin_stands(guest.user)
    assert not await pin_stands(employee.user), LET_IN
    await unmigrated_firm.raise_version()
    assert not await pin_stands(guest.user), LET_IN
    assert not await by_pin(unmigrated_firm, guest), LET_IN
