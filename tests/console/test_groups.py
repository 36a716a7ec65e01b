"""Groups in the console, the API and the command line, with the cluster's real services."""

import json

import pytest

from connectors.directory.group_names import build_group_list_parts
from connectors.ldap_entries import LdapEntry
from frontends.console.notices import WRONG
from tests.support.console.desk import Desk, desk, text_of
from tests.support.portal.visitor import alert
from tests.support.rules.directory import Connector
from tests.support.rules.organization import PHONE, organization, problems
from watchword import errors
from watchword.v1.console_pb2 import FindPeopleRequest
from watchword.v1.groups_pb2 import ListGroupsRequest
from watchword.v1.rules_pb2 import RuleGroup

__all__ = ["desk"]

NAME = "<i>R&D"
MISSPELLED = RuleGroup(name="acounting", known=True)
RULES = f"""
[[rules]]
name = "Researchers"
groups = ["{NAME}"]

[[rules]]
name = "Nobody else"
action = "deny"
"""


async def test_a_group_is_created_shown_picked_and_left(desk: Desk) -> None:
    await desk.cluster.add("bert", token=False)
    await desk.cluster.apply_unchecked(RULES)
    assert (await desk.cluster.assess("anna", "campus")).kind == "DENY"
    form = await desk.get("/group/add")
    assert alert(await desk.send(form, "/people/several", do="join", target="a;b", users="anna")) == WRONG["group_name"]
    asked = await desk.send(form, "/people/several", do="join", target=NAME, users="anna\nbert\nnobody")
    assert "added to the group: 2" in text_of(await desk.send(asked, "/people/done"))
    accepted = await desk.cluster.frontend.verify("anna", desk.cluster.code("anna"))
    assert (accepted.accepted, accepted.group, accepted.further_groups) == (True, "vpn", NAME)
    assert f"{NAME} Local Ready 2 1 of 2 enrolled 1" in text_of(await desk.get("/groups"))
    page = await desk.get("/group?name=<i>r%26d")
    assert [each in page.text for each in ("Researchers", "bert", "Nobody else", "<i>")] == [True, True, False, False]
    for kind, text, value in (
        ("groups", "r", f"local:{NAME}"),
        ("users", "ber", "bert"),
        ("applications", "Cam", "campus"),
    ):
        found = (await desk.get(f"/choices?kind={kind}&text={text}")).json()
        assert [each["value"] for each in found["choices"]] == [value]
    asked = await desk.send(page, "/people/several", do="leave", target=NAME, all="on")
    assert "removed from the group: 2" in text_of(await desk.send(asked, "/people/done"))
    assert (await desk.cluster.assess("anna", "campus")).kind == "DENY"
    assert alert(await desk.get("/group?name=other")) == WRONG["no_such_group"]
    desk.browser.cookies.clear()
    assert (await desk.get("/choices?kind=users")).status_code == 403


async def test_the_pickers_offer_unused_directory_groups_and_forms_refuse_other_names(desk: Desk) -> None:
    connector = await Connector.of(desk.cluster)
    await connector.store_groups({}, [])
    names = ["VPN", "Accounting", *(f"App-VPN-{number}" for number in range(40))]
    parts, _ = build_group_list_parts(LdapEntry(f"cn={each}", {"cn": (each.encode(),)}) for each in names)
    await desk.cluster.role("connector").put_group_names(connector.lease, dict(enumerate(parts)), is_complete=True)
    found = [each["value"] for each in (await desk.get("/choices?kind=groups&text=vpn")).json()["choices"]]
    assert (found[:3], len(found)) == (["directory:VPN", "local:vpn", "directory:App-VPN-0"], 30)
    assert "Accounting" not in text_of(await desk.get("/groups"))
    assert "Accounting Directory Not in use" in text_of(await desk.get("/groups?text=acc"))
    form = await desk.get("/rules/edit")
    for typed, said in (
        ("Acounting", "There is no group"),
        ("VPN", "local:VPN; directory:VPN"),
        ("Accounting", "Save"),
    ):
        assert said in text_of(await desk.send(form, "/rules/edit", name="One", groups=typed, revision="0"))
    await desk.cluster.apply_unchecked(RULES.replace(NAME, "Acounting"))
    await desk.cluster.role("connector").report_groups("directory", connector.lease.epoch, [MISSPELLED])
    assert "acounting – Doesn’t exist" in text_of(await desk.get("/groups"))
    assert "No group has this name" in text_of(await desk.get("/group?name=acounting&source="))
    assert "group_missing" in problems(desk.cluster)


async def test_groups_of_one_name_stay_apart_and_an_unread_one_is_not_empty(tmp_path, capsys) -> None:

    async with organization(tmp_path) as cluster:
        await cluster.add("anna", group="Sales; VPN")
        await cluster.add("bert", token=False)
        await cluster.add("carl")
        assert await cluster.command("group", "add", "vpn", "anna", "bert") == 0
        connector = cluster.role("connector")
        lease = "directory", (await connector.acquire_lease("directory", 3600)).epoch
        await connector.put_memberships(*lease, {"carl": ["vpn"], "bert": ["POSSIBLY vpn"]})
        await connector.report_groups(*lease, [RuleGroup(name="vpn", known=True, exists=True), RuleGroup(name="new")])
        capsys.readouterr()
        assert await cluster.command("group", "list", "--json") == 0
        rows = [tuple(each.values())[:4] for each in json.loads(capsys.readouterr().out)["groups"]]
        assert rows == [
            ("new", "directory", None, None),
            ("Sales", "local", 1, 1),
            ("vpn", "directory", 1, 1),
            ("vpn", "local", 2, 1),
        ], "the members are miscounted"
        first = await cluster.operator.list_groups(ListGroupsRequest(page_size=3))
        rest = await cluster.operator.list_groups(ListGroupsRequest(page_token=first.next_page_token))
        assert [(each.source, each.name) for each in rest.groups] == [("local", "vpn")]
        for source, members in (("", ["anna", "bert"]), ("local", ["anna", "bert"]), ("directory", ["carl"])):
            found = await cluster.operator.find_people(FindPeopleRequest(group="VPN", group_source=source))
            assert [each.user_id for each in found.people] == members
        assert await cluster.command("group", "show", "vpn") == 2
        assert await cluster.command("group", "show", "vpn", "--source", "local") == 0
        assert await cluster.command("group", "remove", "vpn", "carl") == 1
        with pytest.raises(errors.NotAllowed):
            await cluster.role("helpdesk").set_membership("carl", "vpn", member=True)


async def test_a_user_who_loses_calls_with_a_group_does_not_count_as_new(tmp_path) -> None:
    async with organization(tmp_path) as cluster:
        await cluster.open_phones()
        await cluster.operator.set_group_methods("Phones", ["PHONE_CALL"])
        await cluster.add("anna", token=False, phone=PHONE)
        await cluster.apply('[[rules]]\nname = "Rollout"\nunenrolled = "allow"')
        for member, kind in ((True, "SECOND_FACTOR"), (False, "NO_FACTOR")):
            await cluster.operator.set_membership("anna", "Phones", member=member)
            assert (await cluster.assess("anna", "vpn")).kind == kind
