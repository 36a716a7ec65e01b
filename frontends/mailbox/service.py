"""The `/mailbox` page. It shows all email without authentication, so it is only for a local cluster."""

import email
import email.policy
import re
import secrets
from dataclasses import dataclass
from email.message import EmailMessage
from pathlib import Path
from urllib.parse import urlsplit

import msgspec
import pyotp
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.errors import ConfigurationError
from frontends.mailbox.options import MailboxOptions
from frontends.web.site import WebService, WebSite

HOSTS = {"localhost", "127.0.0.1"}
SHOWN = 50
REFRESH_S = 5
LINK = re.compile(r"(https://\S+)")


@dataclass(frozen=True, slots=True)
class Mail:
    """An email for display. `parts` alternates between plain text and links."""

    to: str
    subject: str
    parts: list[str]


def mailbox_service(options: MailboxOptions, site: WebSite) -> WebService:
    """Build the routes. Raises ConfigurationError if other machines could read the email."""
    if urlsplit(site.base).hostname not in HOSTS:
        raise ConfigurationError(f"mailbox: {site.base} is not this machine, and this is for development; remove it")
    directory = site.directory / options.directory
    apps = site.directory / options.apps if options.apps else None

    async def mailbox(_: Request) -> Response:
        files = sorted(directory.glob("*.eml"), reverse=True)[:SHOWN]
        mails = [read(file) for file in files]
        codes = codes_of(apps) if apps else {}
        answer = site.pages.answer("mailbox/pages/mailbox.html", mails=mails, codes=codes, target=target)
        answer.headers["refresh"] = str(REFRESH_S)
        return answer

    async def mailbox_passkey(request: Request) -> Response:
        """Post the demo's signature from the console's own origin. The cluster verifies it like any other."""
        fields = {"passkey": request.query_params.get("answer", ""), "attempt": secrets.token_hex(12)}
        return site.pages.answer("web/pages/onward.html", action="/console/passkey", fields=fields)

    routes = [Route("/mailbox", mailbox)]
    if options.demo_port:
        site.pages.share(demo_url=f"http://127.0.0.1:{options.demo_port}", has_samples=options.samples)
        routes.append(Route("/mailbox/passkey", mailbox_passkey))
    return WebService("mailbox", tuple(routes))


def codes_of(apps: Path) -> dict[str, str]:
    """Return the current authenticator code of each user."""
    secrets = msgspec.json.decode(apps.read_bytes(), type=dict[str, str])
    return {name: pyotp.TOTP(secret).now() for name, secret in secrets.items()}


def target(link: str) -> str:
    """Make a link to this site relative, so that it uses the host whose certificate the browser has accepted."""
    parts = urlsplit(link)
    return parts._replace(scheme="", netloc="").geturl() if parts.hostname in HOSTS else link


def read(file: Path) -> Mail:
    mail = email.message_from_bytes(file.read_bytes(), policy=email.policy.default)
    assert isinstance(mail, EmailMessage)
    body = mail.get_body(("plain",))
    text = "" if body is None else str(body.get_content())
    return Mail(to=str(mail["to"]), subject=str(mail["subject"]), parts=LINK.split(text))
