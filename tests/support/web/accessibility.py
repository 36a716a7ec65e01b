"""Checks a page in a real browser: axe, its width, and the keyboard.

If WATCHWORD_PICTURES names a directory, a picture of each look is saved there.
"""

import os
from collections.abc import Iterator, Sequence
from functools import cache
from pathlib import Path
from typing import Any

from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Page

Look = tuple[int, Any]  # the window's width, and the color scheme
LOOKS: Sequence[Look] = ((390, "light"), (390, "dark"), (1280, "light"), (1280, "dark"))
VIOLATIONS = """async () => (await axe.run({resultTypes: ["violations"]})).violations.map(
  (each) => `${each.id}: ${each.nodes.map((node) => `${node.html} ${node.failureSummary}`).join("; ")}`)"""
# Lists the controls that a mouse can use, and notes those that get a visible focus. Returns their number.
WATCH_FOCUS = """() => {
  const all = document.querySelectorAll("a[href], button, input, select, textarea, summary, [onclick], [role=button]");
  const controls = [...all].filter((each) => !each.disabled && each.checkVisibility({visibilityProperty: true}));
  window.keyboard = {before: document.activeElement, controls, reached: []};
  document.addEventListener("focusin", ({target}) => {
    const {outlineStyle, outlineWidth} = getComputedStyle(target), {width, right} = target.getBoundingClientRect();
    if (outlineStyle !== "none" && parseFloat(outlineWidth) && width > 1 && right > 0) keyboard.reached.push(target);
  });
  return controls.length + 3 * document.querySelectorAll("[type=date], [tabindex], iframe").length
    + 7 * document.querySelectorAll("[type=datetime-local]").length;
}"""
# Tab stops at one radio button of a group. The arrow keys reach the others.
# A page that refreshes itself may have replaced a control by an equal one.
# A chart's bar needs no stop if the table that unfolds below the chart has the same link.
NOT_REACHED = """() => {
  const {before, controls, reached} = keyboard;
  const isRefreshed = (one, other) => !one.isConnected && one.cloneNode().isEqualNode(other.cloneNode());
  const isSame = (one, other) =>
    one === other || isRefreshed(one, other) || (one.type === "radio" && one.name === other.name);
  before.focus();
  const inTables = [...document.querySelectorAll("details table a:not([tabindex])")].map((a) => a.getAttribute("href"));
  const isRepeated = (one) => one.matches("svg a") && inTables.includes(one.getAttribute("href"));
  const missed = controls.filter((one) => !isRepeated(one) && !reached.some((other) => isSame(one, other)));
  return missed.map((each) => each.outerHTML);
}"""


@cache
def _axe() -> str:
    return Axe().axe_script


def problems_of(page: Page, name: str, looks: Sequence[Look], *, with_axe: bool = True) -> Iterator[str]:
    """Yield what axe finds, and the looks in which the page is wider than the window."""
    pictures = os.environ.get("WATCHWORD_PICTURES")
    if with_axe and not page.evaluate("'axe' in window"):
        page.evaluate(_axe())
    for width, colors in looks:
        page.set_viewport_size({"width": width, "height": 800})
        page.emulate_media(color_scheme=colors)
        for found in page.evaluate(VIOLATIONS) if with_axe else ():
            yield f"{name}, {width}, {colors}: {found}"
        if page.evaluate("document.documentElement.scrollWidth") > width:
            yield f"{name} is wider than {width} pixels"
        if pictures:
            page.screenshot(path=Path(pictures) / f"{name}-{width}-{colors}.png", full_page=True)


def keyboard_problems(page: Page, name: str) -> list[str]:
    """Go through the page with the Tab key. Returns the controls that it misses, or that don't show the focus."""
    for _ in range(page.evaluate(WATCH_FOCUS) + 3):
        page.keyboard.press("Tab")
    return [f"{name}: not reached by keyboard with a visible focus: {each}" for each in page.evaluate(NOT_REACHED)]


def look(page: Page, name: str, looks: Sequence[Look] = LOOKS[1:3]) -> None:
    """Check a page on a dark phone and a light desktop."""
    found = list(problems_of(page, name, looks))
    assert not found, found


def examine(page: Page, name: str) -> None:
    """Check a page in all looks, and by keyboard. This is for long tests."""
    found = [*problems_of(page, name, LOOKS), *keyboard_problems(page, name)]
    assert not found, found
