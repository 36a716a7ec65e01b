"""Shows pages of programs in this process to a real browser: each language, phone and desk, light and dark.

axe looks at the English pages only. The others must have the same elements, and fit a phone.
"""

import mimetypes
import re
from collections.abc import Iterator
from contextlib import contextmanager
from copy import deepcopy
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
from google.protobuf.message import Message
from playwright.sync_api import Page, Route
from starlette.responses import HTMLResponse

from frontends.web import languages
from frontends.web.pages import PageRenderer
from frontends.web_server.application import STATIC
from tests.support.chromium import chromium
from tests.support.web.accessibility import LOOKS, keyboard_problems, problems_of
from tests.support.web.in_process import BASE

# Scripts that leave the page.
GOING_ON = {"wait.js", "submit.js"}
GOES_ON = 'document.querySelector("form[data-waits]")?.submit();'


@dataclass
class Seen:
    """The pages that were made, once for each state that looks different."""

    made: dict[str, tuple[PageRenderer, str, dict[str, Any]]] = field(default_factory=dict)

    @property
    def templates(self) -> set[str]:
        return {template for _, template, _ in self.made.values()}

    @contextmanager
    def watching(self) -> Iterator[None]:
        answer = PageRenderer.answer

        def watched(pages: PageRenderer, template: str, *args: Any, **values: Any) -> HTMLResponse:
            made = answer(pages, template, *args, **values)
            heading = re.findall("<h1>(.*)</h1>", bytes(made.body).decode())
            # The substitute for the cluster changes its messages later.
            kept = {name: deepcopy(each) if isinstance(each, Message) else each for name, each in values.items()}
            self.made.setdefault(f"{template} {heading} {elements(made)}", (pages, template, kept))
            return made

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(PageRenderer, "answer", watched)
            yield

    def look(self, *, thorough: bool) -> list[str]:
        """Return the problems of all pages.

        `thorough`: each state of each page in all looks and by keyboard, and each page in all languages. Otherwise the
        first state of each page is seen in English, in one look.
        """
        problems: list[str] = []
        known: set[str] = set()
        with chromium() as browser:
            page = browser.new_page()
            for number, (pages, template, values) in enumerate(self.made.values()):
                is_known = template in known
                known.add(template)
                if is_known and not thorough:
                    continue
                name = f"{template.replace('/pages/', '-').removesuffix('.html')}-{number}"
                languages.choose(languages.ENGLISH, "")
                show(page, english := pages.answer(template, **values))
                problems += problems_of(page, f"{name}-en", LOOKS if thorough else [LOOKS[number % len(LOOKS)]])
                problems += keyboard_problems(page, name)
                for tag in sorted(set(languages.tags()) - {languages.ENGLISH}) if thorough and not is_known else ():
                    languages.choose(tag, "")
                    show(page, answer := pages.answer(template, **values))
                    if elements(answer) != elements(english):
                        problems.append(f"{name}-{tag} has other elements than the English page")
                    problems += problems_of(page, f"{name}-{tag}", LOOKS[:1], with_axe=False)
            languages.choose("", "")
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
