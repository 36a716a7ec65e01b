"""The manual's files, the page for each part of the console, and their conversion to HTML.

The Markdown files are installed with the program, so the manual needs no network and no build, and describes the
release that is running. The site of `make docs` is not used: it has inline scripts, which the console's policy forbids.
"""

import posixpath
import re
from functools import cache
from pathlib import Path
from typing import Final, NamedTuple
from urllib.parse import unquote

from markdown_it import MarkdownIt
from markdown_it.token import Token
from markupsafe import Markup

ROOT: Final = Path(__file__).resolve().parents[2]
MANUAL: Final = "/console/manual"
OUTSIDE: Final = ("CHANGELOG.md", "SECURITY.md")  # of the files outside docs/, these are installed too
# By the entry in the navigation.
OF_SECTIONS: Final = {
    "": "everyday.md",
    "/sign-ins": "console.md#search-sign-ins-and-changes",
    "/audit": "console.md#search-sign-ins-and-changes",
    "/reports": "everyday.md#create-reports-for-an-audit",
    "/people": "everyday.md",
    "/groups": "groups.md#manage-groups",
    "/tokens": "tokens.md",
    "/directory": "directory.md",
    "/applications": "console.md#add-an-application",
    "/rules": "rules.md",
    "/staff": "console.md#roles",
    "/checklist": "console.md#finish-the-setup",
    "/backups": "backups.md#check-the-backups",
    "/servers": "monitoring.md",
    "/mail": "mail.md",
    "/phones": "phones.md",
    "/branding": "web.md#add-your-logo-and-colors",
    "/settings": "settings.md",
}
# By the template, where the manual has something closer than the section's page.
OF_TEMPLATES: Final = {
    **dict.fromkeys(("bypass", "bypass-given"), "everyday.md#issue-a-bypass-code"),
    **dict.fromkeys(("import", "import-questions", "import-preview", "import-done"), "import.md"),
    **dict.fromkeys(("verify", "verify-approval", "verify-text", "verify-word"), "everyday.md#verify-a-caller"),
    "lost": "everyday.md#a-lost-phone",
    "rule-form": "rules.md#conditions-and-results",
    "deleted": "undo.md#restore-deleted-users",
    "restored": "undo.md#restore-deleted-users",
    "unmatched": "first-factor.md#users-without-a-directory-account",
}
# By the kind of application.
OF_KINDS: Final = {
    "radius": "radius.md#set-up-the-gateway",
    "saml": "saml.md",
    "oidc": "oidc.md",
    "plugin": "plugins/README.md",
    "entra": "entra.md",
    "ldap": "ldap.md",
    "program": "program.md",
}
_COMMENT: Final = re.compile(r"^ *<!--.*-->\n", re.MULTILINE)
_INCLUDE: Final = re.compile(r"^<!-- include: (\S+) -->$", re.MULTILINE)
_GUIDE: Final = re.compile(r"\]\((gateways/[\w-]+\.md)\)")
_SCHEME: Final = re.compile(r"[a-z]+:")


class Page(NamedTuple):
    title: str
    html: Markup
    anchors: frozenset[str]


def url(target: str) -> str:
    """The URL of a page in docs/, such as `rules.md#remember-a-browser`."""
    return f"{MANUAL}/docs/{target}"


def help_url(template: str, section: str | None) -> str:
    return url(OF_TEMPLATES.get(template) or OF_SECTIONS.get("-" if section is None else section, "index.md"))


@cache
def files() -> dict[str, Path]:
    """The files by their paths below ROOT. Nothing else is served, so no request can name another file."""
    found = (*(ROOT / "docs").rglob("*"), *(ROOT / each for each in OUTSIDE))
    return {each.relative_to(ROOT).as_posix(): each for each in sorted(found) if each.is_file()}


@cache
def guides() -> dict[str, list[tuple[str, str]]]:
    """The title and the URL of each gateway's guide, by the kind of application whose own page links to it."""

    def text_of(target: str) -> str:
        return files()[f"docs/{target.partition('#')[0]}"].read_text(encoding="utf-8")

    linked = {kind: sorted({*_GUIDE.findall(text_of(target))}) for kind, target in OF_KINDS.items()}
    return {
        kind: [(text_of(each).partition("\n")[0].removeprefix("# "), url(each)) for each in targets]
        for kind, targets in linked.items()
    }


def with_includes(markdown: str, folder: Path) -> str:
    """Replace each line `<!-- include: FILE -->` with a code block of that file, so that a page needs no copy of it."""

    def block(match: re.Match[str]) -> str:
        file = folder / match[1]
        return f"```{file.suffix[1:]}\n{file.read_text(encoding='utf-8')}```"

    return _INCLUDE.sub(block, markdown)


@cache
def page(name: str) -> Page:
    """Convert one of `files`. Its relative links stay as they are, since the URLs have the layout of the files."""
    parser = MarkdownIt("commonmark", {"html": False}).enable("table")
    file = files()[name]
    tokens = parser.parse(_COMMENT.sub("", with_includes(file.read_text(encoding="utf-8"), file.parent)))
    titles: dict[str, str] = {}
    for position, token in enumerate(tokens):
        if token.type == "heading_open":
            title = "".join(each.content for each in tokens[position + 1].children or ())
            anchor = first = re.sub(r"[^\w\- ]", "", title.lower()).replace(" ", "-")  # as on GitHub
            while anchor in titles:
                anchor = f"{first}-{sum(each.startswith(first) for each in titles)}"
            titles[anchor] = title
            token.attrSet("id", anchor)
        elif token.children:
            _drop_dead_links(token.children, posixpath.dirname(name))
    html = parser.renderer.render(tokens, parser.options, {})
    html = html.replace("<table>", '<div class="wide-table" tabindex="0"><table>').replace("</table>", "</table></div>")
    return Page(next(iter(titles.values()), name), Markup(html), frozenset(titles))  # noqa: S704 - HTML is escaped


def _drop_dead_links(tokens: list[Token], folder: str) -> None:
    """Turn the links to source files, which are not installed, into text."""
    is_dead = False
    for token in tokens:
        if token.type == "link_open":
            path = unquote(str(token.attrs["href"])).partition("#")[0]
            is_relative = bool(path) and not _SCHEME.match(path)
            is_dead = is_relative and posixpath.normpath(posixpath.join(folder, path)) not in files()
        if is_dead and token.type in ("link_open", "link_close"):
            token.tag = "span"
            token.attrs = {}
