"""The console's pages for permitted groups, and its review of a change, with the cluster's real services."""

import re
from pathlib import Path

import pytest

from cluster.services.errors import CallError
from cluster.services.site.permitted_groups import place_in
from frontends.console import reviews
from frontends.console.notices import DONE, WRONG
from tests.support.console.desk import SITE, Desk, desk, text_of
from tests.support.portal.visitor import alert
from tests.support.rules.examples import rule
from tools.site import changes

__all__ = ["desk"]  # fixtures

GROUPS = "/application/groups"
VPN = 'applications = ["vpn"]'
PAIR = rule(VPN, 'groups = ["VPN"]', name="Members") + rule(VPN, 'action = "deny"', name="Others")


async def add_vpn(desk: Desk) -> None:
    await desk.cluster.add("bert", group="Sales")
    form = await desk.get("/application/edit?kind=radius")
    await desk.send(form, "/application/edit", name="Office VPN", id="vpn", peers="192.0.2.1")


async def reasons(desk: Desk) -> list[str]:
    return [await desk.cluster.verify(each, "vpn") for each in ("anna", "bert")]


async def test_groups_are_reviewed_saved_kept_by_other_changes_and_reverted(desk: Desk) -> None:
    await add_vpn(desk)
    form = await desk.get(f"{GROUPS}?name=vpn")
    assert "Choose at least one group" in text_of(await desk.send(form, GROUPS, groups=" "))
    assert "acounting" in text_of(refused := await desk.send(form, GROUPS, groups="Acounting")).lower()
    assert f"{GROUPS}/save" not in refused.text
    preview = await desk.send(form, GROUPS, groups="VPN")
    assert "Office VPN Lose access 2 bert , olga" in text_of(preview)
    assert await reasons(desk) == ["ACCEPTED"] * 2
    saved = await desk.send(preview, f"{GROUPS}/save")
    assert (alert(saved), "can sign in: VPN" in text_of(saved)) == (DONE["permitted_saved"], True)
    assert alert(await desk.send(preview, f"{GROUPS}/save")) == DONE["already_saved"]
    await desk.send(await desk.get("/application/edit?name=vpn"), "/application/edit", name="VPN", peers="192.0.2.2")
    assert (await desk.applications())["vpn"]["permitted_groups"] == ["VPN"]
    assert await reasons(desk) == ["ACCEPTED", "NOT_PERMITTED"]
    assert "isn’t in any of the application’s permitted groups" in text_of(await desk.get("/person?user=bert"))
    assert "isn’t in any" in text_of(await desk.get("/rules/explain?user=bert&application=vpn"))

    present = await desk.operator.get_site()
    await changes.activate(desk.operator, present.file.decode(), present.revision)
    assert "vpn" in (await desk.operator.get_site()).editable
    await desk.send(await desk.send(await desk.get(f"{GROUPS}?name=vpn"), GROUPS, who="everyone"), f"{GROUPS}/save")
    assert await reasons(desk) == ["ACCEPTED"] * 2
    assert await desk.cluster.command("site", "revert", str(present.revision + 1), "--yes") == 0
    assert await reasons(desk) == ["ACCEPTED", "NOT_PERMITTED"]


async def test_a_change_needs_a_recent_passkey_and_an_application_that_the_cluster_decides_for(desk: Desk) -> None:
    assert "admits users during an outage" in text_of(await desk.post(GROUPS, name="campus", groups="VPN"))
    await changes.activate(desk.operator, SITE.replace('"accept"', '"reject"'), 1)
    preview = await desk.post(GROUPS, name="campus", groups="VPN")
    desk.cluster.node.now_ms += 11 * 60_000
    assert alert(await desk.send(preview, f"{GROUPS}/save")) == WRONG["passkey_needed"]
    assert "permitted_groups" not in (await desk.applications())["campus"]
    await desk.post("/passkey", passkey=await desk.cluster.signed(desk.passkey, "console"))
    assert alert(await desk.send(preview, f"{GROUPS}/save")) == DONE["permitted_saved"], "it is not editable otherwise"


async def test_the_review_of_a_rule_is_german_throughout(desk: Desk) -> None:
    await add_vpn(desk)
    await desk.cluster.apply(PAIR)
    desk.browser.headers["accept-language"] = "de"
    form = await desk.get("/rules/edit")
    denial = await desk.send(form, "/rules/edit", name="X", groups="VPN", users="anna", action="deny")
    assert "weil die Regel „Members“ zuerst zutrifft" in text_of(denial)
    first = {"action": "require", "position": "1", "continue": None}
    opening = await desk.send(form, "/rules/edit", name="X", groups="Sales", **first)
    assert "Office VPN Erhalten Zugriff 1 bert" in text_of(opening)
    assert all('<p lang="en"' not in each.text for each in (denial, opening))


def test_every_kind_of_warning_has_a_wording() -> None:
    contract = (Path(__file__).parents[2] / "proto/watchword/v1/rules.proto").read_text()
    kinds = re.findall(r"\w+", contract.partition("// One of:")[2].partition(".")[0])
    assert set(kinds) - {"no_usable_method"} == {kind for kind, _ in reviews.WARNINGS}


@pytest.mark.parametrize(
    ("table", "replaced"),
    [
        ('[applications.vpn]\nkind = "radius"', ""),
        ('[applications."vpn"]\r\nkind = "radius"\r\n\r\n# next\r\n[applications.vpn.attributes]\r\n', ""),
        (
            '[applications.vpn]\npermitted_groups = [\n  "a]", # ]\n]\nkind = "x"\n',
            'permitted_groups = [\n  "a]", # ]\n]\n',
        ),
        ('[applications]\nvpn = {kind = "radius"}\n', None),
        ('[a]\nb = """\n[applications.vpn]\n"""\n[applications.vpn]\nkind = "radius"\n', None),
    ],
)
def test_the_option_is_found_in_the_file_or_the_change_is_refused(table: str, replaced: str | None) -> None:
    if replaced is None:
        with pytest.raises(CallError, match="only the site file"):
            place_in(table.encode(), "vpn", ("VPN",))
    else:
        assert table[slice(*place_in(table.encode(), "vpn", ("VPN",)))] == replaced
