"""Finds mistakes in an email template that do not prevent sending it, such as a broken or missing link.

Each function yields texts that follow the name of the template's file.
"""

import re
from collections.abc import Callable, Iterable, Iterator
from typing import Final

CHANGES: Final = ("phone", "mail", "pin", "password", "device", "recovery_codes")
EXAMPLE_LINK: Final = "https://mfa.example.org/enrol?t=EXAMPLE"
SHOWN_PIN: Final = "274915"  # in previews
PIN_WITH_ZEROS: Final = "005316"
_EXAMPLE_TEXT: Final = "0000000"

_TAG: Final = re.compile(r"</?[A-Za-z][^<>]*>")
_BEHIND_LINK: Final = re.compile(rf"{re.escape(EXAMPLE_LINK)}(?:[?/]?[\w-]|/)")
_BEFORE_LINK: Final = re.compile(rf"(?:://|www\.|\w/){re.escape(EXAMPLE_LINK)}")
_ASKED_CHANGE: Final = re.compile(r"""["']([^"'\n]{1,40})["']\s+(?:not\s+)?in\s+changed\b""")
_COMPARED: Final = re.compile(r"""\bif changed ?[=!]= ?["']""")
_HEADER: Final = re.compile(r"\n*.+\n+(?:from|to|cc|bcc|reply-to|content-type|mime-version):", re.IGNORECASE)
_SECOND_LINE: Final = re.compile(r"\n*.+\n[^\S\n]*(?!\{[%#])\S")

Filled = Callable[..., str]  # renders a template, with the given values in place of the examples


def warnings_about_headers(source: str) -> Iterator[str]:
    """Check the beginning of a `.txt` file."""
    if _HEADER.match(source):
        yield "has a header besides the subject, which is sent as text: remove it; sender and reply_to are options"
    elif _SECOND_LINE.match(source):
        yield "has a line below the subject that is no header, and begins the text: put an empty line between them"


def warnings_about_conditions(source: str) -> Iterator[str]:
    """Find conditions that can never be true."""
    if _COMPARED.search(source):
        yield """compares changed, which is a list, with a word: write {% if "phone" in changed %}"""
    for word in _ASKED_CHANGE.findall(source):
        if word not in CHANGES:
            yield f'asks for "{word}", which is never in changed: write one of {", ".join(CHANGES)}'


def warnings_about_link(rendered: str) -> Iterator[str]:
    if _BEHIND_LINK.search(rendered):
        yield "has text directly after {{ url }}, which ends with a secret: remove it, or the link does not work"
    if _BEFORE_LINK.search(rendered):
        yield "has part of a URL before {{ url }}, which is a complete URL: remove it, or the link does not work"


def unset_options(filled: Filled, names: Iterable[str]) -> Iterator[str]:
    """Find text that introduces one of these options, which are empty."""
    for name in names:
        if _needs(filled, name, _EXAMPLE_TEXT):
            yield f"has {{{{ {name} }}}}, which is empty: set {name} at the top of the configuration"


def gaps_in_first_mail(filled: Filled, *, with_links: bool) -> Iterator[str]:
    """Check the body of `new-user`, in which the PIN and the link are often empty."""
    if with_links and not all(EXAMPLE_LINK in filled(pin=pin, url=EXAMPLE_LINK) for pin in ("", PIN_WITH_ZEROS)):
        yield "lacks the link, which users need if they can't be called: write {% if url %}{{ url }}{% endif %}"
    if not _TAG.sub("", filled(pin="", url="")).strip():
        yield "is empty for users who need no PIN and no link: write a text outside of {% if … %}"
    for name, what, example in (("pin", "a PIN", PIN_WITH_ZEROS), ("url", "a link", EXAMPLE_LINK)):
        if _needs(filled, name, example):
            yield f"speaks of {what} to users who get none: put {{% if {name} %}} and {{% endif %}} around that text"


def _needs(filled: Filled, name: str, example: str) -> bool:
    """Whether a value has text before it in its paragraph, which is the same if the value is empty."""
    whole = filled(**{name: example})
    before = whole[: max(whole.find(example), 0)]
    is_announced = before.rstrip().endswith(":") or any(map(str.isalnum, _TAG.sub("", before.rpartition("\n")[2])))
    return is_announced and whole.replace(example, "") == filled(**{name: ""})
