"""The console's links lead to pages and anchors of the manual that is installed with it."""

import posixpath
import re
import tomllib
from html import unescape
from pathlib import Path

import pytest

from cluster.state.site.declarations import KINDS
from frontends.console import manual
from frontends.console.checklist_steps import TOPICS
from tests.console.visits import PAGES, signed_in
from tests.support.web.in_process import Web

TEMPLATES = Path(manual.__file__).parent / "pages"


def exists(name: str, anchor: str) -> bool:
    return name in manual.files() and (not anchor or anchor in manual.page(name).anchors)


def test_every_link_of_the_console_has_its_page_and_anchor() -> None:
    written = {
        found for each in TEMPLATES.iterdir() for found in re.findall(r'manual\.url\("([^"]+)"', each.read_text())
    }
    tables = (manual.OF_SECTIONS, manual.OF_TEMPLATES, manual.OF_KINDS)
    targets = {"index.md", *written, *(each.manual for each in TOPICS.values())}.union(
        *(each.values() for each in tables)
    )
    assert [each for each in targets if not exists(*f"docs/{each}".partition("#")[::2])] == []
    sections = set(re.findall(r'entry\("([^"]*)"', (TEMPLATES / "navigation.html").read_text()))
    assert sections - manual.OF_SECTIONS.keys() == {"/manual/docs/index.md"}
    assert manual.OF_TEMPLATES.keys() <= {each.stem for each in TEMPLATES.iterdir()}
    assert manual.OF_KINDS.keys() == KINDS.keys()
    assert ("FortiGate with SAML", manual.url("gateways/fortigate-saml.md")) in manual.guides()["saml"]
    assert sum(map(len, manual.guides().values())) == len(list(manual.ROOT.glob("docs/gateways/*.md")))


def test_the_manual_is_installed_with_the_program() -> None:
    project = tomllib.loads((manual.ROOT / "pyproject.toml").read_text())
    patterns = project["tool"]["setuptools"]["package-data"]["watchword_server"]
    assert {"docs/**/*", *manual.OUTSIDE} <= set(patterns)


@pytest.mark.parametrize(
    ("name", "file"),
    [
        ("program-examples", "node/sign-in.js"),
        ("program-examples", "go/signin.go"),
        ("program-reference", "hedging.json"),
    ],
)
def test_a_page_shows_the_files_that_it_includes(name: str, file: str) -> None:
    assert manual.files()[f"docs/examples/{file}"].read_text() in unescape(str(manual.page(f"docs/{name}.md").html))


def test_pages_link_to_the_manual_which_serves_only_its_own_files(site: Web) -> None:
    assert site.client.get(manual.url("index.md")).headers["location"] == "/console/sign-in"
    visitor = signed_in(site)
    link, _ = re.findall(r'href="([^"]+)"[^>]*>Help<', visitor.get(f"/console{PAGES['bypass']}").text)
    assert '<h2 id="issue-a-bypass-code">' in visitor.get(link).text
    assert link.endswith("#issue-a-bypass-code")
    assert visitor.get(manual.url("images/overview.svg")).headers["content-type"] == "image/svg+xml"
    assert visitor.get(manual.url("examples/web.toml")).headers["content-type"].startswith("text/plain")
    for name in ("pyproject.toml", "docs/%2e%2e/pyproject.toml", "docs", ""):
        assert visitor.get(f"{manual.MANUAL}/{name}").status_code == 404


@pytest.mark.long
def test_the_manuals_own_links_work_under_the_consoles_policy() -> None:
    for name in (each for each in manual.files() if each.endswith(".md")):
        html = manual.page(name).html
        assert not re.search(r'<script|<[^>]* style=|src="[a-z]+:|&lt;!-- generated', html), name
        for path, anchor in re.findall(r'<(?:a href|img src)="(?![a-z]+:)([^"#]*)#?([^"]*)"', html):
            target = posixpath.normpath(posixpath.join(posixpath.dirname(name), path)) if path else name
            assert exists(target, anchor), f"{name}: {path}#{anchor}"
