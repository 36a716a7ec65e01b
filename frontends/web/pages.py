"""Renders pages from the templates in each service's folder `pages/`. All values are escaped."""

from functools import cache
from pathlib import Path
from typing import Any, Literal

from jinja2 import Environment, FileSystemLoader, StrictUndefined
from markupsafe import Markup
from msgspec import Struct
from starlette.responses import HTMLResponse

from connectors.trial import is_trial
from frontends.web import languages

TEMPLATES = Path(__file__).parent.parent
POLICY = (
    "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self' data:; connect-src 'self'; "
    "manifest-src 'self'; base-uri 'none'; frame-ancestors 'none'; form-action 'self'"
)


def form_action_for(url: str) -> Literal["self", "anywhere"]:
    """The `form_action` of a page whose forms may end at this application, if there is one.

    Chromium applies the policy to all redirects that follow, and an application may redirect to any site, to a port of
    the user's computer, or to an app's scheme. No list of sources covers those, so such a page has no `form-action`.
    """
    return "anywhere" if url else "self"


def phrase(text: str, /, **values: object) -> Markup:
    """Translate a template's text into the request's language. The text may have markup; the values are escaped."""
    found = _markup(languages.translated(text))
    return found % values if values else found


@cache
def _markup(text: str) -> Markup:
    return Markup(text)  # noqa: S704 - from a template or our own translations


@cache
def templates() -> Environment:
    """Compile all templates at startup, so that the first user doesn't wait. This takes most of the startup time."""
    environment = Environment(
        loader=FileSystemLoader(TEMPLATES),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        auto_reload=False,  # otherwise each render checks whether the files have changed
    )
    # `_("…")` may contain markup. A text that is passed as a value may not, and is translated by this filter.
    environment.filters["translated"] = languages.translated
    environment.globals.update(_=phrase, language=languages.current, is_trial=is_trial)
    for name in environment.list_templates(extensions=["html"]):
        environment.get_template(name)
    return environment


class View(Struct, frozen=True, array_like=True):
    """What a page is rendered from: the arguments of `PageRenderer.answer`."""

    template: str
    status: int
    form_action: Literal["self", "anywhere"]
    values: dict[str, Any]


class RenderedPage(HTMLResponse):
    view: View


class PageRenderer:
    """Renders pages. `shared` has the values that all templates get, such as the organization's name.

    With `has_home`, error pages link to the start page: an app installed on a home screen has no Back button.
    """

    def __init__(self, **shared: Any) -> None:
        self._templates = templates()
        self._shared = shared

    def share(self, **values: Any) -> None:
        """Change values that all templates get."""
        self._shared |= values

    def answer(
        self, template: str, status: int = 200, *, form_action: Literal["self", "anywhere"] = "self", **values: Any
    ) -> HTMLResponse:
        """Render a template, such as `web/pages/code.html`. `form_action` says where its forms may lead."""
        return self.show(View(template, status, form_action, values))

    def show(self, view: View) -> RenderedPage:
        policy = POLICY.partition("; form-action")[0] if view.form_action == "anywhere" else POLICY
        page = RenderedPage(self._text(view), view.status, {"content-security-policy": policy})
        page.view = view
        return page

    def amend(self, page: RenderedPage, **values: Any) -> None:
        """Render a page again with further values, and keep its headers."""
        page.body = self._text(page.view, **values).encode()
        page.headers["content-length"] = str(len(page.body))

    def _text(self, view: View, **values: Any) -> str:
        return self._templates.get_template(view.template).render(self._shared | view.values | values)

    def problem(self, status: int, title: str, *paragraphs: str, reference: str = "") -> HTMLResponse:
        """Render an error page. `reference` is an identifier to search for in the logs."""
        return self.answer("web/pages/problem.html", status, title=title, paragraphs=paragraphs, reference=reference)
