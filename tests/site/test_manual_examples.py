"""Each excerpt of the site file in the manual is valid when it is added to a site, and its programs can load it."""

import re
import textwrap
from pathlib import Path

import pytest

from frontends.site.reading import parse_site_file
from tests.support.site.documents import EXAMPLE, delivery, loaded, plans
from tools.site.applications import _new_options

DOCS = Path(__file__).resolve().parents[2] / "docs"
PAGES = [
    *("api", "app", "directory", "mail", "oidc", "phones", "portal", "radius", "web"),
    *("moving/radius", "moving/nps-extension", "plugins/README"),
    *(f"gateways/{page.stem}" for page in sorted(DOCS.glob("gateways/*.md")) if "```toml" in page.read_text()),
]
# An excerpt, or a command that adds an application.
STEP = re.compile(r"(?ms)^ *```toml\n(?P<toml>.*?)^ *```$|^ *watchword application add (\S+) --(\w+) (\S+)")


def merged(site, excerpt):
    """A table that the excerpt names keeps its other options, except `[mail]`, whose examples are alternatives."""
    changes = {
        name: merged(site[name], value) if isinstance(site.get(name), dict) and name != "mail" else value
        for name, value in excerpt.items()
    }
    return site | changes


def sites_of(page):
    """The site after each excerpt on the page."""
    site = parse_site_file(EXAMPLE.encode())
    if page.startswith("gateways/"):
        site["applications"] = {}
    if page == "oidc":  # its reader has added this application in the console
        site["applications"]["wiki"] = _new_options("wiki", "oidc", ["https://wiki.example.org/callback"], site)
    for step in STEP.finditer((DOCS / f"{page}.md").read_text()):
        if step["toml"] is None:
            _, name, kind, peer = step.groups()
            site = merged(site, {"applications": {name: _new_options(name, kind, [peer], site)}})
            continue
        excerpt = parse_site_file(textwrap.dedent(step["toml"]).encode())
        if "certificate_file" in excerpt.get("web", {}):
            site["web"].pop("acme")  # the page's other way to get a certificate
        site = merged(site, excerpt)
        yield site


@pytest.mark.parametrize("page", PAGES)
def test_the_excerpts_of_a_page_are_valid(page: str, tmp_path: Path) -> None:
    found = [plans(delivery(site)) for site in sites_of(page)]
    assert found
    # The other services need the real contents of certificates, keys and images.
    for number, programs in enumerate(found):
        for name in programs.keys() & {"radius", "directory", "texts", "calls", "push"}:
            loaded(programs[name], tmp_path / str(number))
