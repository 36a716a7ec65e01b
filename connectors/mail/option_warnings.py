"""Finds options of the mail connector that are valid, but will probably not work as intended."""

import re
from collections.abc import Iterator
from pathlib import Path

from connectors.alphabets import MIXED_SCRIPTS
from connectors.configuration import read_secret
from connectors.mail.oauth import SECRET_BYTES_MAX
from connectors.mail.options import Options, ServerOptions
from connectors.mail.templates import Templates

_LIST = re.compile(r"@[\w.-]+ ?[;,]")
PORTAL_PAGE = "/enrol"


def warnings_about_options(options: Options, templates: Templates, base: Path) -> Iterator[str]:
    for name, text in (("sender", options.sender), ("reply_to", options.reply_to)):
        if _LIST.search(text):
            yield f"{name} has two addresses, and only the last counts"
        if MIXED_SCRIPTS.search(text.rpartition("<")[2]):
            yield f"{name} mixes Latin letters with others that look alike: type its address again"
    if (url := options.enrolment.url) and ("#" in url or not url.partition("?")[0].endswith(PORTAL_PAGE)):
        yield f"enrolment.url does not end with {PORTAL_PAGE}, and the portal takes links only at that page"
    for option, secret in _secrets(options.server, base):
        if secret != secret.strip():
            yield f"{option}: the secret begins or ends with a space; remove it, unless it belongs to the secret"
    if not templates.has_texts_in(language := options.language):
        yield f"language: there are no texts in {language}, so mail is in English; see docs/mail.md"


def _secrets(options: ServerOptions, base: Path) -> Iterator[tuple[str, str]]:
    """Yield the name and the value of each secret that is set."""
    named = {"password": options.password}
    if oauth := options.oauth:
        named |= {"oauth.client_secret": oauth.client_secret, "oauth.refresh_token": oauth.refresh_token}
    for name, spec in named.items():
        if spec:
            yield f"server.{name}", read_secret(spec, base, f"server.{name}", SECRET_BYTES_MAX)
