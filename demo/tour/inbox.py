"""Reads the demo user's emails from the simulated mail server's folder."""

import email
import email.policy
from base64 import b64encode
from dataclasses import dataclass
from email.message import EmailMessage
from functools import lru_cache
from html import escape
from pathlib import Path
from typing import Final

LOOKED_AT: Final = 50
SHOWN: Final = 4


@dataclass(frozen=True, slots=True)
class Email:
    """An email. `name` is that of its file, and `html` has its images inline."""

    name: str
    to: str
    subject: str
    html: str


def emails_to(address: str, box: Path, since_ms: int) -> list[Email]:
    """Return the newest emails to an address, newest first. A file's name begins with its time in nanoseconds."""
    found = map(_read, sorted(box.glob("*.eml"), reverse=True)[:LOOKED_AT])
    return [each for each in found if each.to == address and each.name >= f"{since_ms * 1_000_000:020}"][:SHOWN]


@lru_cache(2 * LOOKED_AT)
def _read(file: Path) -> Email:
    message = email.message_from_bytes(file.read_bytes(), policy=email.policy.default)
    assert isinstance(message, EmailMessage), "the policy makes these"
    body = message.get_body(("html", "plain"))
    html = "" if body is None else str(body.get_content())
    if body is None or body.get_content_subtype() == "plain":
        html = f"<pre>{escape(html)}</pre>"
    for image in (part for part in message.walk() if part["content-id"]):
        data = f"data:{image.get_content_type()};base64,{b64encode(image.get_content()).decode()}"
        html = html.replace(f"cid:{image['content-id'].strip('<>')}", data)
    return Email(file.stem, str(message["to"]), str(message["subject"]), html)
