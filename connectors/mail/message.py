"""Composes messages (RFC 5322). Each attempt sends the same bytes, so that email clients can recognize a duplicate."""

import re
from dataclasses import dataclass
from datetime import UTC, datetime
from email.headerregistry import Address
from email.message import EmailMessage
from email.policy import SMTP

from connectors.look import Logo
from connectors.mail.templates import Text

_LOGO_ID = "logo@watchword"
LOGO_URL = f"cid:{_LOGO_ID}"  # an attached image, since email clients block remote ones

# RFC 5322, section 3.4.1, without quoted local parts and domain literals; RFC 6531 for non-ASCII characters.
_ATOM = r'[^\s\x00-\x1f\x7f"(),.:;<>@\[\]\\]+'
_DOTTED = rf"{_ATOM}(?:\.{_ATOM})*"
_ADDRESS = re.compile(rf"(?:(?P<name>[^<>\r\n]*)<)?(?P<local>{_DOTTED})@(?P<domain>{_DOTTED})(?(name)>)")
# Python's codec (RFC 3490) and browsers (RFC 5894, section 7) convert these characters to different domains. Such a
# domain can be written as xn--… instead.
_AMBIGUOUS = frozenset("ßẞς\u200c\u200d")
_HOST = re.compile(r"[A-Za-z0-9-]+(?:\.[A-Za-z0-9-]+)*")


@dataclass(frozen=True, slots=True)
class Letterhead:
    """The sender of all emails, the address for replies, and the logo for HTML that refers to LOGO_URL."""

    sender: Address
    reply_to: Address | None = None
    logo: Logo | None = None


def parse_address(text: str) -> Address | None:
    """Parse `anna@example.org` or `Anna <anna@example.org>`; None for anything else. The domain becomes ASCII.

    This is stricter than the library, which reads `a,b@example.org` as another person's address.
    """
    match = _ADDRESS.fullmatch(text.strip())
    if match is None or "=?" in text:  # the library would decode it to another address (RFC 2047)
        return None
    if _AMBIGUOUS & set(match["domain"]):
        return None
    try:
        domain = match["domain"].encode("idna").decode()
    except UnicodeError:
        return None
    if not _HOST.fullmatch(domain):
        return None  # it had characters that become others in ASCII, such as a wide comma
    return Address((match["name"] or "").strip(' "'), match["local"], domain)


def message_id(mail_id: str, cluster_id: str) -> str:
    return f"<{mail_id}@{cluster_id}.watchword>"


def compose(text: Text, to: Address, letterhead: Letterhead, identifier: str, created_ms: int) -> EmailMessage:
    """Build a message. `identifier` is the Message-ID, and `created_ms` the Unix time at which it was queued."""
    message = EmailMessage(policy=SMTP)
    message["From"] = letterhead.sender
    message["To"] = to
    if letterhead.reply_to is not None:
        message["Reply-To"] = letterhead.reply_to
    message["Subject"] = text.subject
    message["Date"] = datetime.fromtimestamp(created_ms // 1000, UTC)
    message["Message-ID"] = identifier
    # Prevents automatic replies, which could quote the PIN (RFC 3834; the second header is Exchange's).
    message["Auto-Submitted"] = "auto-generated"
    message["X-Auto-Response-Suppress"] = "All"
    message.set_content(text.plain, cte="quoted-printable")
    if text.html:
        message.add_alternative(text.html, subtype="html", cte="quoted-printable")
        unique = identifier.strip("<>").partition("@")[0]
        message.set_boundary(f"=_{unique}")
        if letterhead.logo and LOGO_URL in text.html:
            *_, html = message.iter_parts()
            kind, subtype = letterhead.logo.media_type.split("/")
            html.add_related(letterhead.logo.data, kind, subtype, cid=f"<{_LOGO_ID}>", disposition="inline")
            html.set_boundary(f"=_related_{unique}")
    return message
