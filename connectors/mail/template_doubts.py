"""Finds what editors, word processors and mail programs have done to a template: it can be sent, but not as meant."""

import re
from collections.abc import Callable, Iterable, Iterator
from html import unescape
from typing import Final

from watchword.garbled_text import WEB_ADDRESS, lacks_letter

# Placeholders of other programs, which this one would send as they are.
_PLACEHOLDER: Final = re.compile(
    r"(?:(?<!\\)%|\$\{?|\{ ?|\[|«|<<|\*\||##)(pin|user|url|organisation|contact)"
    r"(?:.?name)?\b(?:\.[\w.]{1,40}\})?[%}\]»]?",
    re.IGNORECASE,
)
# The same with other names. In brackets and quotation marks, only a few words are no ordinary text.
_FIELD: Final = (
    r"(?:\w{0,12}[ _]?(?:name|naam|namn|navn)|(?:pré)?nom|(?:cog)?nome|nombre|anrede|firma|company|link"
    r"|[a-z]{1,20}_\w{1,20})"
)
_OTHER_PLACEHOLDER: Final = re.compile(
    r"\*\|\w+\|\*|(?<![\w\\])%[^\W\d]\w{2,}%(?![\\/])|\$\{\w+\}|<<\w+>>|##\w+##|(?<!\{)\{[\w.]+\}"
    r"|<%[^<>\n]{1,60}%>|\[\[[^\[\]\n]{1,60}\]\]|(?<!\S)(?:%[sd]|\$[A-Za-z]\w+|__\w+__|@\w+@)(?!\w)|«\w+»(?=,$)"
    rf"|\[{_FIELD}\]|(?<!\\)<{_FIELD}>|(?<![\w@.])[#@~]{_FIELD}[#@~](?![\w.-]\w)|@Model\.\w+"
    r"|(?<!\w)\$(?:[^\W\d][\w.]+\$|\([\w.]+\))|%\(\w+\)s|\{[!$%][\w.]+%?\}"
    r"|«(?:(?:vor|nach|first.?|last.?)?name|(?:för|efter|for|etter|voor|achter)na(?:mn|vn|am)|prénom|anrede|firma|company)»",
    re.IGNORECASE | re.MULTILINE,
)
_TAG: Final = re.compile(
    rf"(?<!<)(?!<{_FIELD}(?<!<link)>)</?[A-Za-z][^<>]*>", re.IGNORECASE
)  # Word writes some between the two braces
_MARKUP: Final = re.compile(
    r"</(?:html|body|p|div|a|b|i|strong|h[1-6]|li|td)>|<(?:br|p) ?/?>|&(?:nbsp|amp|[aou]uml|szlig|eacute);",
    re.IGNORECASE,
)
_LINK: Final = re.compile(r"""\s(href|src)\s*=\s*["']?([^"'\s>]*)""", re.IGNORECASE)
_USABLE: Final = re.compile(r"(?!.*%7b)(?:https?://(?!https?:)|mailto:|tel:|data:|#|$)", re.IGNORECASE)
CHANGES: Final = ("phone", "mail", "pin", "device", "recovery_codes")
_SIGN_BEFORE: Final = re.compile(r"[$%]\{\{")
EXAMPLE_LINK: Final = "https://mfa.example.org/enrol?t=EXAMPLE"
_BEHIND_LINK: Final = re.compile(rf"{re.escape(EXAMPLE_LINK)}(?:[?/]?[\w-]|/)")
_BEFORE_LINK: Final = re.compile(rf"(?:://|www\.|\w/){re.escape(EXAMPLE_LINK)}")
SHOWN_PIN: Final = "274915"  # in previews, from which people copy their first templates
_OF_PREVIEW: Final = re.compile(rf"(?<!\d){SHOWN_PIN}(?:123456)?(?!\d)|(?<=\w )anna(?=[,!])|https://mfa\.example\.org")
PIN_WITH_ZEROS: Final = "005316"
_EXAMPLE_TEXT: Final = "0000000"
_PYTHON: Final = re.compile(r"\['\w+'[\],]|<(?:built-in method|generator|bound method) ")
_ASKED_CHANGE: Final = re.compile(r"""["']([^"'\n]{1,40})["']\s+(?:not\s+)?in\s+changed\b""")
_COMPARED: Final = re.compile(r"""\bif changed ?[=!]= ?["']""")
_HEADER: Final = re.compile(r"\n*.+\n+(?:from|to|cc|bcc|reply-to|content-type|mime-version):", re.IGNORECASE)
_SECOND_LINE: Final = re.compile(r"\n*.+\n[^\S\n]*(?!\{[%#])\S")

Filled = Callable[..., str]  # a template's text, with the values that are named in place of its examples


def doubts_about_source(source: str) -> Iterator[str]:
    """Of a `.txt` file. Each text goes behind the file's name."""
    if _HEADER.match(source):
        yield "has a header besides the subject, which is sent as text: remove it; sender and reply_to are options"
    elif _SECOND_LINE.match(source):
        yield "has a line below the subject that is no header, and begins the text: put an empty line between them"


def doubts_about_values(source: str) -> Iterator[str]:
    """Of any template. Each text goes behind the file's name."""
    if found := _SIGN_BEFORE.search(source):
        yield f"has {found[0]}, so that people see {found[0][0]} before the value: remove that sign"
    if found := _OF_PREVIEW.search(source):
        yield f"has {found[0]}, which is only an example: write {{{{ pin }}}}, {{{{ user }}}} or {{{{ url }}}} there"
    if _COMPARED.search(source):
        yield """compares changed, which is a list, with a word: write {% if "phone" in changed %}"""
    for word in _ASKED_CHANGE.findall(source):
        if word not in CHANGES:
            yield f'asks for "{word}", which is never in changed: write one of {", ".join(CHANGES)}'


def doubts_about_text(shown: str, *, is_html: bool) -> Iterator[str]:
    """Of a subject and a body that were filled in. Each text goes behind the file's name."""
    visible = unescape(_TAG.sub("", shown))
    for field, name in {found[0]: found[1].lower() for found in _PLACEHOLDER.finditer(f"{shown}\n{visible}")}.items():
        yield f"has {field}: write {{{{ {name} }}}} instead"
    others = (
        each for each in _OTHER_PLACEHOLDER.findall(WEB_ADDRESS.sub("", visible)) if not _PLACEHOLDER.search(each)
    )
    if fields := ", ".join(dict.fromkeys(others)):
        yield f"has {fields}, which is sent as it is: write {{{{ user }}}} or another value that docs/mail.md lists"
    if _BEHIND_LINK.search(shown):
        yield "has something right behind {{ url }}, which ends with a secret: remove it, or the link does not work"
    if _BEFORE_LINK.search(_TAG.sub(" ", shown)):
        yield "has a part of an address before {{ url }}, which is a whole one: remove it, or the link does not work"
    if found := _PYTHON.search(unescape(shown)):
        yield (
            "shows a list as programs write it: write {{ changed|join(', ') }}, or {% if 'phone' in changed %}…"
            if found[0].startswith("[")
            else "shows a function in place of its result: write () behind its name"
        )
    if not is_html and (found := _MARKUP.search(shown)):
        yield f"has {found[0]}, which people will see as it is: HTML belongs into a file that ends in .html"
    if lacks_letter(visible):
        yield "has a sign or code in place of a letter, perhaps from the options: type it again, and save as UTF-8"
    for name, address in _LINK.findall(shown):
        if not _USABLE.match(address):
            how = "an address with https://" if name.lower() == "src" else '"{{ url }}", or an address with https://'
            yield f"has a {name} that leads nowhere in a mail: write {how}"


def unset_options(filled: Filled, names: Iterable[str]) -> Iterator[str]:
    """`names`: of options that have no value."""
    for name in names:
        if _needs(filled, name, _EXAMPLE_TEXT):
            yield f"has {{{{ {name} }}}}, which is empty: set {name} at the top of the configuration"


def gaps_in_first_mail(filled: Filled, *, with_links: bool) -> Iterator[str]:
    """Of the body of `new-user`, whose PIN and link are often empty."""
    if with_links and not all(EXAMPLE_LINK in filled(pin=pin, url=EXAMPLE_LINK) for pin in ("", PIN_WITH_ZEROS)):
        yield "lacks the link, which people need if they can't be called: write {% if url %}{{ url }}{% endif %}"
    if not _TAG.sub("", filled(pin="", url="")).strip():
        yield "is empty for people who need no PIN and no link: write a text outside of {% if … %}"
    for name, what, example in (("pin", "a PIN", PIN_WITH_ZEROS), ("url", "a link", EXAMPLE_LINK)):
        if _needs(filled, name, example):
            yield f"speaks of {what} to people who get none: put {{% if {name} %}} and {{% endif %}} around that text"


def _needs(filled: Filled, name: str, example: str) -> bool:
    """Whether a value has text before it in its paragraph, which is the same if the value is empty."""
    whole = filled(**{name: example})
    before = whole[: max(whole.find(example), 0)]
    is_announced = before.rstrip().endswith(":") or any(map(str.isalnum, _TAG.sub("", before.rpartition("\n")[2])))
    return is_announced and whole.replace(example, "") == filled(**{name: ""})
