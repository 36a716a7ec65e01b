"""Two operators edit the same data. A save changes only what its author has changed, and a conflict loses nothing."""

from typing import NamedTuple

import pytest

from tests.support.console.desk import RULES, SITE, desk, signed_in, text_of
from tests.support.portal.visitor import alert
from tests.support.web.forms import forms_in, main_form
from tools.site import changes

__all__ = ["desk"]  # the fixture

GATEWAY = """[applications.gateway]
kind = "radius"
addresses = ["192.0.2.10"]
secret = "secret:gateway"
password = "passcode"
"""
UNDONE, CONFLICT = "a save has undone another's", "Somebody else has changed this to"


class Edited(NamedTuple):
    """A form, its buttons up to the saving one, two values for one field, and one for another."""

    path: str
    buttons: tuple[str, ...]
    field: str
    theirs: str
    mine: str
    other: dict[str, str]


REVIEW = "Review changes…"
FORMS = [
    Edited("/settings", (REVIEW, "Save settings"), "lockout_failures", "7", "8", {"lockout_duration_ms": "17 min"}),
    Edited("/person/change?user=anna", ("Save",), "display_name", "Anna B.", "Anna C.", {"mail": "a@example.org"}),
    Edited("/application/edit?name=gateway", ("Save",), "peers", "192.0.2.11", "192.0.2.12", {"name": "Berlin"}),
    Edited("/branding", ("Save",), "contact", "Extension 1", "Extension 2", {"name": "Example Ltd"}),
    Edited("/rules/edit?rule=2", (REVIEW, "Save rules"), "networks", "10.0.0.0/8", "10.1.0.0/16", {"name": "Closed"}),
    Edited("/application/groups?name=gateway", (REVIEW, "Save"), "groups", "local:vpn", "local:sales", {}),
]
every_form = pytest.mark.parametrize("edited", FORMS, ids=lambda edited: edited.path)


@pytest.fixture
async def colleague(desk):
    await desk.operator.set_secret("gateway", b"the secret of the gateway", 0)
    await changes.activate(desk.operator, SITE + GATEWAY, 1)
    await desk.cluster.add("sam", group="sales")
    await desk.cluster.apply(RULES.replace("administrators", "vpn"))
    async with signed_in(desk.cluster, desk.site, desk.passkey) as second:
        yield second


async def press(desk, page, buttons, entries=None):
    for button in buttons:
        page = await main_form(desk.browser, page, button).submit(entries)
        entries = None
    return page


async def stored(desk, edited):
    return main_form(desk.browser, await desk.get(edited.path), edited.buttons[0]).values


@every_form
async def test_changes_of_different_fields_are_both_kept(desk, colleague, edited):
    opened = await desk.get(edited.path)
    await press(colleague, await colleague.get(edited.path), edited.buttons, {edited.field: edited.theirs})
    await press(desk, opened, edited.buttons, edited.other)
    assert (await stored(desk, edited)).items() >= (edited.other | {edited.field: edited.theirs}).items(), UNDONE


@every_form
@pytest.mark.parametrize("is_in_review", [False, True])
async def test_a_conflict_shows_both_values_and_keeps_all_entries(desk, colleague, edited, is_in_review):
    entries = edited.other | {edited.field: edited.mine}
    page = await desk.get(edited.path)
    if is_in_review and len(edited.buttons) > 1:
        page = await press(desk, page, edited.buttons[:1], entries)
    await press(colleague, await colleague.get(edited.path), edited.buttons, {edited.field: edited.theirs})

    is_reviewed = is_in_review and len(edited.buttons) > 1
    page = await (
        press(desk, page, edited.buttons[1:]) if is_reviewed else press(desk, page, edited.buttons[:1], entries)
    )
    assert f"{CONFLICT} “{edited.theirs}”" in text_of(page), UNDONE
    assert main_form(desk.browser, page, edited.buttons[0]).values.items() >= entries.items()
    assert (await stored(desk, edited))[edited.field] == edited.theirs, UNDONE

    await press(desk, page, edited.buttons)
    assert (await stored(desk, edited)).items() >= entries.items()


async def test_a_new_rule_survives_the_saving_of_another_and_is_saved_once(desk, colleague):
    buttons = REVIEW, "Save rules"
    review = await press(desk, await desk.get("/rules/edit"), buttons[:1], {"name": "Mine", "users": "anna"})
    await press(colleague, await colleague.get("/rules/edit"), buttons, {"name": "Theirs", "users": "sam"})
    again = await press(desk, review, buttons[1:])
    assert "Review yours again" in alert(again)
    saved = await press(desk, again, buttons[1:])
    assert ["Mine" in saved.text, "Theirs" in saved.text] == [True, True], UNDONE
    assert alert(await press(desk, again, buttons[1:])) == "This change has already been saved."


async def test_a_rule_that_was_removed_meanwhile_comes_back_as_a_new_one(desk, colleague):
    opened = await desk.get("/rules/edit?rule=2")
    await press(colleague, await colleague.get("/rules/edit?rule=2"), ("Remove…", "Save rules"))
    page = await press(desk, opened, [REVIEW], {"networks": "10.0.0.0/8"})
    assert "removed or renamed" in alert(page)
    assert [each.values["networks"] for each in forms_in(desk.browser, page) if "networks" in each.values] == [
        "10.0.0.0/8"
    ]
