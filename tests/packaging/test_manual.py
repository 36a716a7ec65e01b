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


@pytest.mark.long
def test_the_site_builds_and_works_without_a_network(tmp_path: Path) -> None:
    result = build(tmp_path)
    assert result.returncode == 0, result.stderr
    loaded = {
        (page.parent / source).resolve()
        for page in tmp_path.rglob("*.html")
        for source in re.findall(r'<(?:script|img|link)\b[^>]*?\b(?:src|href)="([^"]+)"', page.read_text())
    }
    assert tmp_path / "assets/iframe-worker.js" in loaded
    assert [file for file in loaded if not file.is_file()] == []
    assert "<p>```" not in "".join(page.read_text() for page in tmp_path.rglob("*.html"))
    assert "ASK_PIN" in (tmp_path / "program-examples.html").read_text(), "the page includes the examples"
    wanted = {"add a VPN": "radius", "reset mfa": "everyday", "enrollment": "portal", "saml": "saml"}
    wanted["snapshot"] = "backups"
    with chromium() as browser:
        assert {query: first_search_result(browser, tmp_path, query) for query in wanted} == wanted


def first_search_result(browser, site: Path, query: str) -> str:
    """Search in Chromium, from file:// and without a network."""
    with browser.new_page(offline=True) as page:
        page.goto((site / "index.html").as_uri())
        page.get_by_role("textbox", name="Search").fill(query)
        page.keyboard.press("End")
        link = page.locator(".md-search-result__link").first.get_attribute("href", timeout=120_000)
    return str(link).removeprefix(f"{site.as_uri()}/").removesuffix(".html")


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
