"""The pages of groups, their lists and the checklist in Chromium, with a real cluster."""

import pytest
from playwright.sync_api import expect

from tests.console.office import Office, as_administrator, go_on, office, seen
from tests.support.web.browsing import press, sees

__all__ = ["office"]

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]
NAME = "<b>Night shift"


def test_an_administrator_picks_members_and_conditions_and_tests_the_connections(office: Office) -> None:
    page = as_administrator(office)
    press(page, "Groups")
    press(page, "Add group")
    page.get_by_label("Local group").fill(NAME)
    page.locator("#users").fill("hugo@")
    page.get_by_role("option").first.wait_for()
    page.keyboard.press("ArrowDown")
    page.keyboard.press("Enter")
    page.locator("#users").fill("gina")  # typed, but not chosen
    page.keyboard.press("Tab")
    seen(page, "group-add")
    press(page, "Review changes…")
    press(page, "Add to group")
    press(page, "View group")
    page.get_by_text("1 of 2 enrolled").wait_for()
    go_on(page, "Add rule")
    page.get_by_label("Name", exact=True).fill("At night")
    page.get_by_role("button", name=f"Remove: local:{NAME}").click()
    expect(page.locator("[name=groups]")).to_have_value("")
    for field, typed, shown in (("groups", "night", f"local:{NAME}"), ("applications", "port", "portal")):
        page.locator(f"#{field}").fill(typed)
        page.get_by_role("option", name=shown).click()
        expect(page.locator(f"[name={field}]")).to_have_value(shown)
    press(page, "Review changes…")
    press(page, "Save rules")
    press(page, "Groups")
    seen(page, "groups")
    press(page, NAME)
    page.get_by_role("rowheader", name="At night").wait_for()
    seen(page, "group")
    press(page, "Setup checklist")
    sees(page, "Setup checklist")
    page.locator("#application button").click()
    page.wait_for_url("**/checklist?test=*")
    page.locator("#application button:enabled").wait_for()
    for step in ("mail", "application"):
        expect(page.locator(f"#{step} .tag")).to_have_text("Completed")
    seen(page, "checklist")
