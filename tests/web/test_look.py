"""The organization's logo, accent color and help link: checked when they are set, and only data on pages."""

import asyncio
import random
import re
from pathlib import Path

import pytest
from playwright.sync_api import Route

from connectors.look import LOGO_BYTES_MAX
from frontends.errors import ConfigurationError
from frontends.web.look import style_of
from frontends.web_server.application import STATIC
from tests.support.chromium import chromium
from tests.support.site.documents import changed, delivery, loaded, plans, refusal
from tests.support.web.browsing import run
from tests.support.web.in_process import BASE, web
from watchword.colors import WHITE, contrast, readable

SCRIPTED = (
    b'<?xml version="1.0"?>\n<svg xmlns="http://www.w3.org/2000/svg" width="8" height="8"><rect width="8" height="8"/>'
    b'<script>document.documentElement.setAttribute("data-ran", "yes")</script></svg>'
)


def test_the_site_gives_its_look_to_pages_app_and_emails(tmp_path: Path) -> None:
    found = plans(delivery(changed({"organization.help_url": "https://help.example.org"})))
    for name in ("web", "app", "mail"):
        look = loaded(found[name], tmp_path).look
        assert (look.name, look.accent, look.help_url) == ("Example Ltd", "#7a1f5c", "https://help.example.org")
        assert look.logo.media_type == "image/svg+xml"


def test_wrong_values_are_refused(tmp_path: Path) -> None:
    assert refusal(changed({"organization.accent_color": "#ffcc00"})) == (
        "organization.accent_color: #ffcc00 has a contrast of 1.5:1 with white text, and the minimum is 4.5:1;"
        " use a darker color, such as #8f7200"
    )
    assert "accent_color" in refusal(changed({"organization.accent_color": "#000000;}"}))
    assert "help_url" in refusal(changed({"organization.help_url": "javascript:alert(1)"}))
    assert "must name a secret" in refusal(changed({"organization.logo": "logo.png"}))
    for contents, problem in ((b"<html><svg>", "not a PNG"), (SCRIPTED.ljust(LOGO_BYTES_MAX + 1), "256 KiB")):
        (tmp_path / "logo").write_bytes(contents)
        with pytest.raises(ConfigurationError, match=problem):
            web(tmp_path, 'logo = "logo"')


def test_every_allowed_accent_is_readable_on_every_background() -> None:
    chance, defaults = random.Random(1), (STATIC / "style.css").read_text()
    for _ in range(100):
        style = style_of(readable(f"#{chance.randbytes(3).hex()}", WHITE))
        colors: dict[str, str] = {}
        for ours, theirs in zip(defaults.split("dark) {")[:2], style.split("dark) {"), strict=True):
            colors |= re.findall(r"--([\w-]+): (#\w+)", ours + theirs)
            for background in ("ground", "paper", "tint", "on-act", "bad-tint", "good-tint"):
                assert contrast(colors["act"], colors[background]) >= 4.5, (style, background)
            assert contrast(colors["act-over"], colors["on-act"]) >= 4.5


def test_a_browser_shows_the_look_and_runs_no_script_of_the_logo(tmp_path: Path) -> None:
    (tmp_path / "logo").write_bytes(SCRIPTED)
    options = 'organisation = "<b>A</b>"\nlogo = "logo"\naccent_color = "#7a1f5c"\nhelp_url = "tel:1234"'
    client = web(tmp_path, options).client

    async def fetched(url: str):
        return await asyncio.to_thread(client.get, url)

    def answer(route: Route) -> None:
        got = run(fetched(route.request.url))
        route.fulfill(status=got.status_code, headers=dict(got.headers), body=got.content)

    with chromium() as browser:
        page = browser.new_page()
        page.route("**/*", answer)
        page.goto(f"{BASE}/nothing")
        assert page.locator("header").inner_text().strip() == "<b>A</b>"
        assert page.locator("header img").evaluate("logo => logo.naturalWidth") == 8
        link = page.get_by_role("link", name="Need help?")
        assert link.get_attribute("href") == "tel:1234"
        assert link.evaluate("link => getComputedStyle(link).color") == "rgb(122, 31, 92)"
        page.goto(f"{BASE}/look/logo")
        assert page.evaluate("document.documentElement.getAttribute('data-ran')") is None, "the logo's script ran"
