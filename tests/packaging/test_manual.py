"""The documentation site builds without broken links, needs no network, and lists the scripts that it includes."""

import json
import re
import subprocess
import sys
from importlib.metadata import distribution
from pathlib import Path

import pytest

from tests.support.chromium import chromium

ROOT = Path(__file__).resolve().parents[2]


def build(site: Path, configuration: Path = ROOT / "mkdocs.yml") -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "mkdocs", "build", "--config-file", configuration, "--site-dir", site]
    return subprocess.run(command, capture_output=True, text=True, check=False, env={"NO_MKDOCS_2_WARNING": "1"})


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("manual")
    result = build(folder)
    assert result.returncode == 0, result.stderr
    return folder


@pytest.mark.long
def test_the_site_builds_and_works_without_a_network(site: Path) -> None:
    loaded = {
        (page.parent / source).resolve()
        for page in site.rglob("*.html")
        for source in re.findall(r'<(?:script|img|link)\b[^>]*?\b(?:src|href)="([^"]+)"', page.read_text())
    }
    assert site / "assets/iframe-worker.js" in loaded
    assert [file for file in loaded if not file.is_file()] == []
    assert "<p>```" not in "".join(page.read_text() for page in site.rglob("*.html"))
    assert "ASK_PIN" in (site / "program-examples.html").read_text(), "the page includes the examples"
    wanted = {"add a VPN": "radius", "reset mfa": "everyday", "enrollment": "portal", "saml": "saml"}
    wanted["snapshot"] = "backups"
    with chromium() as browser:
        assert {query: search_pages(browser, site, query)[0] for query in wanted} == wanted


@pytest.mark.timeout(300)
def test_a_search_finds_the_right_page(site: Path) -> None:
    wanted = {
        "recovery codes": "recovery-codes",
        "hardware requirements": "performance",
        "backup": "backups",
        "Splunk": "events",
    }
    with chromium() as browser:
        for query, page in wanted.items():
            assert page in search_pages(browser, site, query)[:3], query


def search_pages(browser, site: Path, query: str) -> list[str]:
    """Search in Chromium, from file:// and without a network. Returns the names of the pages, best first."""
    with browser.new_page(offline=True) as page:
        page.goto((site / "index.html").as_uri())
        page.get_by_role("textbox", name="Search").fill(query)
        page.keyboard.press("End")
        links = page.locator(".md-search-result__item > .md-search-result__link:first-child")
        links.first.wait_for(state="attached", timeout=120_000)
        urls = [str(link.get_attribute("href")) for link in links.all()]
    return [url.removeprefix(f"{site.as_uri()}/").partition(".html")[0] for url in urls]


def test_a_broken_link_or_anchor_fails_the_build(tmp_path: Path) -> None:
    (tmp_path / "docs").mkdir()
    (tmp_path / "docs/index.md").write_text("# Title\n[one](gone.md) [two](index.md#gone)\n")
    configuration = tmp_path / "mkdocs.yml"
    configuration.write_text(
        f"INHERIT: {ROOT / 'mkdocs.yml'}\nhooks: []\nnav: [index.md]\ntheme: mkdocs\nplugins: []\n"
    )
    result = build(tmp_path / "site", configuration)
    assert result.returncode != 0
    assert len(re.findall(r"WARNING.*gone", result.stderr)) == 2


@pytest.mark.parametrize("kind", ["js", "css"])
def test_the_libraries_in_the_themes_files_have_their_licenses_listed(kind: str) -> None:
    assets = Path(str(distribution("mkdocs-material").locate_file("material/templates/assets")))
    sources = [source for file in assets.rglob(f"*.{kind}.map") for source in json.loads(file.read_text())["sources"]]
    bundled = set(re.findall(r"node_modules/([^/]+)", " ".join(sources)))
    listed = re.findall(r"^([a-z-]+): \S+$", (ROOT / "packaging/manual/licenses.txt").read_text(), re.MULTILINE)
    assert bundled
    assert bundled <= set(listed)
