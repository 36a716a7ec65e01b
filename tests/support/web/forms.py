"""Finds the forms of a site's pages, and submits them as a browser does."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from urllib.parse import parse_qsl, urlsplit

import httpx
from lxml import html

_CHOOSING = {"do", "kind", "group", "place", "phone"}  # parameters whose values select another form


@dataclass
class Form:
    """A form with one of its buttons."""

    browser: httpx.AsyncClient
    element: html.FormElement
    button: html.HtmlElement | None

    @property
    def action(self) -> str:
        return (self.button is not None and self.button.get("formaction")) or self.element.action

    @property
    def values(self) -> dict[str, str]:
        values = dict(self.element.form_values())
        if self.button is not None and self.button.get("name"):
            values[self.button.get("name")] = self.button.get("value", "")
        return values

    @property
    def typed_fields(self) -> list[html.HtmlElement]:
        fields = self.element.xpath(".//textarea[@name] | .//input[@name and not(@readonly or @hidden)]")
        return [each for each in fields if each.get("type") not in {"hidden", "checkbox", "radio", "file", "color"}]

    @property
    def identity(self) -> tuple[object, ...]:
        chosen = sorted((name, value) for name, value in self.values.items() if name in _CHOOSING)
        return self.element.method, urlsplit(self.action).path, *sorted(self.values), *chosen

    async def submit(self, changes: Mapping[str, str] | None = None) -> httpx.Response:
        values = {**self.values, **(changes or {})}
        if self.element.method == "GET":
            return await self.browser.get(self.action, params=values)
        if self.element.get("enctype") == "multipart/form-data":
            return await self.browser.post(self.action, files={name: (None, each) for name, each in values.items()})
        return await self.browser.post(self.action, data=values)


def _document(page: httpx.Response) -> html.HtmlElement:
    document = html.fromstring(page.text, base_url=str(page.url))
    document.make_links_absolute()
    return document


def forms_in(browser: httpx.AsyncClient, page: httpx.Response) -> Iterator[Form]:
    for element in _document(page).forms:
        element.action = element.action or str(page.url)
        for button in element.xpath(".//button[not(@type='button')]") or [None]:
            yield Form(browser, element, button)


def main_form(browser: httpx.AsyncClient, page: httpx.Response, button: str) -> Form:
    """The form with the button that has this label."""
    found = [each for each in forms_in(browser, page) if each.button is not None]
    labels = [each.button.text_content().strip() for each in found]
    assert button in labels, (labels, re.findall('role="(?:alert|status)"[^>]*>(.*?)<', page.text))
    return found[labels.index(button)]


async def walk(browser: httpx.AsyncClient, *starts: str) -> list[Form]:
    """Follow the links from these pages, to one page of each kind, and return each form once."""
    waiting, seen, forms = [str(browser.base_url.join(each)) for each in starts], set(), {}
    for url in waiting:
        parts = urlsplit(url)
        query = [(name, value * (name in _CHOOSING)) for name, value in parse_qsl(parts.query)]
        kind = (parts.path, *sorted(query))
        is_own = url.startswith(str(browser.base_url)) and not re.search("language=|/help|/table|/static", url)
        if kind in seen or not is_own:
            continue
        seen.add(kind)
        page = await browser.get(url)
        assert page.status_code < 500, url
        if "html" in page.headers.get("content-type", ""):
            waiting += _document(page).xpath("//a/@href")
            for form in forms_in(browser, page):
                forms.setdefault(form.identity, form)
    return [each for each in forms.values() if not each.action.endswith("/sign-out")]
