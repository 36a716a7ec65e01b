"""Shows pages of programs in this process to a real browser: each language, phone and desk, light and dark.

axe looks at the English pages only. The others must have the same elements, and fit the window.
"""

from __future__ import annotations

import mimetypes
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Page, Route, sync_playwright
from starlette.responses import HTMLResponse

from frontends.web import languages
from frontends.web.pages import Pages
from frontends.web_server.application import STATIC
from tests.debian_packages import program
from tests.web.in_process import BASE

# Each page is seen in all of these, but not in each combination.
LOOKS = ((390, "light"), (1200, "dark"), (390, "dark"), (1200, "light"))
# Scripts that leave the page.
GOING_ON = {"wait.js", "submit.js"}
GOES_ON = 'document.querySelector("form[data-waits]")?.submit();'


@dataclass
class Seen:
    """The pages that were made, once for each state that looks different."""

    made: dict[str, tuple[Pages, str, dict[str, Any]]] = field(default_factory=dict)

    @property
    def templates(self) -> set[str]:
        return {template for _, template, _ in self.made.values()}

    @contextmanager
    def watching(self) -> Iterator[None]:
        answer = Pages.answer

        def watched(pages: Pages, template: str, *args: Any, **values: Any) -> HTMLResponse:
            made = answer(pages, template, *args, **values)
            self.made.setdefault(f"{template} {elements(made)}", (pages, template, values))
            return made

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(Pages, "answer", watched)
            yield

    def look(self) -> list[str]:
        """What axe finds, and which pages are wider than the window. Takes pictures if a directory is named.

        If a page has several states, only the first one is shown in all languages.
        """
        problems: list[str] = []
        known: set[str] = set()
        with sync_playwright() as playwright:
            browser = playwright.chromium.launch(
                executable_path=program("chromium-headless-shell", "chromium-headless-shell")
            )
            page = browser.new_page()
            for number, (pages, template, values) in enumerate(self.made.values()):
                is_known = template in known
                known.add(template)
                languages.choose(languages.ENGLISH, "")
                english = elements(pages.answer(template, **values))
                for place, tag in enumerate([languages.ENGLISH] if is_known else languages.tags()):
                    languages.choose(tag, "")
                    name = f"{template.replace('/pages/', '-').removesuffix('.html')}-{number}-{tag}"
                    looks = LOOKS if "WATCHWORD_PICTURES" in os.environ else [LOOKS[(number + place) % len(LOOKS)]]
                    answer = pages.answer(template, **values)
                    if elements(answer) != english:
                        problems.append(f"{name} has other elements than the English page")
                    show(page, answer)
                    axe = Axe() if tag == languages.ENGLISH else None
                    problems += [problem for look in looks for problem in problems_of(page, name, axe, *look)]
            languages.choose("", "")
            browser.close()
        return problems


def elements(answer: HTMLResponse) -> list[str]:
    """Sorted: the links to the other languages come where this one would be."""
    return sorted(re.findall(r"<\w+", bytes(answer.body).decode()))


def show(page: Page, answer: HTMLResponse) -> None:
    """Nothing leaves this process."""

    def fulfil(route: Route) -> None:
        path = route.request.url.removeprefix(BASE)
        if path == "/":
            route.fulfill(status=200, headers=dict(answer.headers), body=bytes(answer.body))
        elif path.startswith("/static/") and Path(path).name not in GOING_ON:
            file = STATIC / Path(path).name
            body = file.read_text().replace(GOES_ON, "")
            route.fulfill(body=body, content_type=mimetypes.guess_type(file)[0])
        else:
            route.abort()

    page.unroute_all()
    page.route("**/*", fulfil)
    page.goto(f"{BASE}/")
    page.evaluate("document.querySelectorAll('details').forEach(each => each.open = true)")  # axe skips closed ones


def problems_of(page: Page, name: str, axe: Axe | None, width: int, colours: Any) -> Iterator[str]:
    page.set_viewport_size({"width": width, "height": 800})
    page.emulate_media(color_scheme=colours)
    if axe is not None and (found := axe.run(page)).violations_count:
        yield f"{name}, {width}, {colours}: {found.generate_report()}"
    if page.evaluate("document.documentElement.scrollWidth") > width:
        yield f"{name} is wider than {width} pixels"
    if pictures := os.environ.get("WATCHWORD_PICTURES"):
        page.screenshot(path=Path(pictures) / f"{name}-{width}-{colours}.png", full_page=True)
