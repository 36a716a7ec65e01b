"""MkDocs hooks that build the documentation site from Markdown that is written to be read in the repository.

The pages use GitHub's dialect and link to files outside docs/. The site must work without a network, also from file://.
"""

import json
import os
import posixpath
import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from markdown_it import MarkdownIt
from markdown_it.token import Token
from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files, InclusionLevel
from mkdocs.structure.pages import Page
from pymdownx.slugs import slugify

from frontends.console.manual import with_includes

HERE: Final = Path(__file__).resolve().parent
ROOT: Final = HERE.parents[1]
DOCS: Final = ROOT / "docs"
# The site's folder for the linked files that are outside docs/.
OUTSIDE: Final = "project"
RELATIVE_LINK: Final = re.compile(r"(?<=\]\()(?![a-z]+:)[^)#\s]+")
PARSER: Final = MarkdownIt("commonmark").enable("table")


def on_config(config: MkDocsConfig) -> None:
    config.mdx_configs["toc"] = {"permalink": True, "slugify": slugify(case="lower")}  # the same anchors as GitHub's


def address(file: Path) -> str:
    """Return the path of a repository file in the site."""
    if file.is_relative_to(DOCS):
        return file.relative_to(DOCS).as_posix()
    return f"{OUTSIDE}/{file.relative_to(ROOT).as_posix()}"


def target(page: Path, link: str) -> Path:
    return Path(os.path.normpath(page.parent / link))


def on_files(files: Files, config: MkDocsConfig) -> None:
    """Add the files outside docs/ that the pages link to, directly or through other such files."""
    pages = [*DOCS.rglob("*.md")]
    wanted = [ROOT / name for name in config.extra["project_pages"]]
    while pages or wanted:
        if not wanted:
            page = pages.pop()
            wanted = [target(page, link) for link in RELATIVE_LINK.findall(page.read_text())]
        elif (file := wanted.pop()).is_file() and address(file) not in files.src_uris:
            files.append(
                File.generated(config, address(file), abs_src_path=str(file), inclusion=InclusionLevel.NOT_IN_NAV)
            )
            pages += [file] if file.suffix == ".md" else []
    for name, source in (
        ("favicon.svg", ROOT / "frontends/web/static/icon.svg"),
        ("licenses.txt", HERE / "licenses.txt"),
    ):
        files.append(File.generated(config, name, abs_src_path=str(source)))
    files.append(File.generated(config, "colors.css", content=colors()))


def colors() -> str:
    """Return a style sheet that gives the theme the product's colors."""
    light, dark = re.findall(r"--act: (#\w+)", (ROOT / "frontends/web/static/style.css").read_text())[:2]
    return "".join(
        f'[data-md-color-scheme="{scheme}"][data-md-color-primary] {{ --md-primary-fg-color: {light};'
        f" --md-accent-fg-color: {link}; --md-typeset-a-color: {link}; }}\n"
        for scheme, link in (("default", light), ("slate", dark))
    )


def on_page_markdown(markdown: str, page: Page, config: MkDocsConfig, **_: object) -> str:
    name = page.file.src_uri
    source = Path(str(page.file.abs_src_path))
    weights = (weight for prefix, weight in config.extra["search_weights"].items() if name.startswith(prefix))
    weight = next(weights, 1)
    page.meta["search"] = {"boost": weight} if weight else {"exclude": True}
    page.meta["hide"] = ["navigation", "toc"] if name in config.extra["wide_pages"] else []

    def relink(link: re.Match[str]) -> str:
        return posixpath.relpath(address(target(source, link[0])), posixpath.dirname(name) or ".")

    return RELATIVE_LINK.sub(relink, "\n".join(convert_markdown(with_includes(markdown, source.parent))))


def convert_markdown(markdown: str) -> Iterator[str]:
    """Convert GitHub's Markdown to lines of Python-Markdown, which needs blank lines and four spaces in lists."""
    source = markdown.splitlines()
    tokens = PARSER.parse(markdown)
    prefixes: list[str] = []  # what each open list item or quotation puts before the next line
    for position, token in enumerate(tokens):
        if token.type == "list_item_open":
            prefixes.append("1.  " if token.info else "-   ")
        elif token.type == "blockquote_open":
            prefixes.append("> ")
        elif token.type in ("list_item_close", "blockquote_close"):
            prefixes.pop()
        elif lines := block(token, tokens[position + 1 : position + 2], source):
            for line in (*lines, ""):
                yield "".join(prefixes) + line
                prefixes = [each if each == "> " else "    " for each in prefixes]


def block(token: Token, following: list[Token], source: list[str]) -> list[str]:
    """Return the lines of the block that `token` begins, without indentation. Other tokens have none."""
    match token.type:
        case "heading_open":
            return [f"{'#' * int(token.tag[1])} {following[0].content}"]
        case "paragraph_open":
            # A wrapped line that begins with # must not become a heading.
            return [" ".join(line.strip() for line in following[0].content.splitlines())]
        case "fence" | "code_block":
            return [f"````{token.info.partition(' ')[0]}", *token.content.splitlines(), "````"]
        case "table_open" if token.map:
            rows = (row.strip() for row in source[slice(*token.map)])
            return [re.sub(r"`[^`]*`", lambda code: code[0].replace("\\|", "|"), row) for row in rows]
        case "html_block":
            return token.content.splitlines()
        case "hr":
            return ["---"]
    return []


def on_post_build(config: MkDocsConfig) -> None:
    """Remove what an English site never loads, and make search work from file://."""
    site = Path(config.site_dir)
    shutil.rmtree(site / "assets/javascripts/lunr")
    for file in (*site.glob("assets/**/*.map"), *site.glob("sitemap.xml*"), site / "404.html"):
        file.unlink(missing_ok=True)
    (worker,) = site.glob("assets/javascripts/workers/search.*.js")
    script = f"const SEARCH_WORKER = {json.dumps(worker.read_text())};\n{(HERE / 'search.js').read_text()}"
    (site / "assets/iframe-worker.js").write_text(script)  # without this name, the theme loads a script from a CDN
