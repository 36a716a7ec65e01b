"""Reads and checks the mail connector's configuration, its password file and its templates."""

import re
import ssl
from dataclasses import dataclass, field
from email.headerregistry import Address
from ipaddress import ip_address
from pathlib import Path
from zoneinfo import ZoneInfo

from connectors.configuration import errors_in, load_options, make_trust_context, read_secret
from connectors.errors import ConfigurationError
from connectors.look import SVG, Look, look_of
from connectors.mail.access_tokens import AccessTokens
from connectors.mail.message import LOGO_URL, Letterhead, parse_address
from connectors.mail.oauth import access_tokens
from connectors.mail.option_warnings import PORTAL_PAGE, warnings_about_options
from connectors.mail.options import EnrollmentOptions, Options, ServerOptions
from connectors.mail.template_notices import template_notices
from connectors.mail.templates import SAMPLE_USER, SAMPLES, Templates, Text

MANUAL = "docs/site-reference.md"
_NO_ADDRESS = tuple(
    (re.compile(pattern, re.IGNORECASE), cause)
    for pattern, cause in (
        (
            "[\uff01-\uff5e]",
            "it has a full-width form of a character such as @ or <, as East Asian keyboards type them",
        ),
        (r"=\?", "its name is encoded, as in an email's source; here it is plain text"),
        ("mailto:|smtp:", "it has mailto: or SMTP: before the address"),
        ("&lt;|&gt;", "it has HTML's codes for < and >"),
        ("@.*@", "it has two addresses"),
        (r"[;,.]\s*$", "it has punctuation after the address"),
        (r"@.*[(\[]|[(\[].*@.*[)\]]", "it has brackets where only < and > may stand, around the address"),
        (r"^[^<]*\s[^<]*@[^<]*$|<[^>]*$", "beside a name, the address needs < and > around it"),
    )
)
# Emails a minute by default. Exchange Online accepts 30, and alerts need some of them.
PACES = {"smtp.office365.com": 25, "smtp.gmail.com": 60}
DAILY_LIMITS = {"smtp.office365.com": 10_000, "smtp.gmail.com": 2_000}  # for one mailbox
PORTS = {"starttls": 587, "first": 465, "none": 25}


@dataclass(frozen=True, slots=True)
class Server:
    """The mail server. `tls` is None for one on this machine, or for a relay with `allow_plain`."""

    host: str
    port: int
    tls: ssl.SSLContext | None
    tls_first: bool
    user: str
    password: str = field(repr=False)
    timeout_s: float
    tokens: AccessTokens | None = None  # instead of a password


@dataclass(frozen=True, slots=True)
class Configuration:
    options: Options
    profile: Path
    server: Server
    letterhead: Letterhead
    templates: Templates
    enrolment_url: str  # empty if self-enrollment is off
    notices: tuple[str, ...] = ()  # warnings for the administrator, such as about unused or suspicious templates
    look: Look = field(default_factory=Look)

    @property
    def interval_s(self) -> float:
        """The pause after each email, which keeps the connector within the provider's rate limit."""
        per_minute = self.options.per_minute or PACES.get(self.server.host.lower())
        return 60 / per_minute if per_minute else 0.0

    @property
    def per_day(self) -> int | None:
        """The provider's daily limit, if it is known."""
        return self.options.per_day or DAILY_LIMITS.get(self.server.host.lower())

    def sample(self, kind: str, language: str) -> Text:
        """Render an email with example values."""
        values = {**SAMPLES[kind], **SAMPLE_USER}
        if "url" in values and self.enrolment_url:
            values["url"] = self.enrolment_url
        return self.templates.fill(kind, language, values)


def load_configuration(path: Path) -> Configuration:
    """Read and validate the email connector's configuration file. Raises ConfigurationError."""
    options = load_options(path, Options, MANUAL)
    base = path.absolute().parent
    own = base / options.templates if options.templates else None
    with errors_in(path):
        look = look_of(options, base)
        logo = look.logo if look.logo and look.logo.media_type != SVG else None  # Gmail and Outlook show no SVG
        templates = Templates.load(
            own,
            options.language,
            _list_template_values(look, options.enrolment.url, has_logo=logo is not None),
            _zone(options.time_zone),
        )
        url = _enrollment_url(options.enrolment)
        notices = _warn_of_unused_templates(base)
        if own:
            gaps = templates.gaps(with_links=bool(url))
            notices = (*template_notices(own, templates.files, options.language), *templates.warnings, *gaps)
        return Configuration(
            options,
            base / options.profile,
            server_of(options.server, base),
            Letterhead(address_of("sender", options.sender), _reply_to(options), logo),
            templates,
            url,
            (*warnings_about_options(options, templates, base), *notices),
            look,
        )


def _warn_of_unused_templates(base: Path) -> tuple[str, ...]:
    """Warn about a folder of templates that the configuration does not name."""
    there = (base / "templates").is_dir()
    return (f'{base / "templates"} is not used: write templates = "templates" at the top of the file',) if there else ()


def _zone(name: str) -> ZoneInfo | None:
    try:
        return ZoneInfo(name) if name else None
    except KeyError, OSError, ValueError:
        raise ConfigurationError(f"time_zone: {name} is unknown", advice="write it like Europe/Berlin") from None


def _list_template_values(look: Look, enrollment_url: str, *, has_logo: bool) -> dict[str, str]:
    """The values that every template can use."""
    return {
        "organisation": look.name,
        "contact": look.contact,
        "help_url": look.help_url,
        "portal_url": f"{enrollment_url.removesuffix(PORTAL_PAGE)}/" if enrollment_url.endswith(PORTAL_PAGE) else "",
        "accent_color": look.accent,
        "logo": LOGO_URL if has_logo else "",
        "logo_text": look.name if has_logo and look.logo_has_name else "",
    }


def address_of(option: str, text: str) -> Address:
    """Parse a sender's address. Its local part must be ASCII, or the server and all recipients would need SMTPUTF8."""
    address = parse_address(text)
    if address is None and "ß" in text.rpartition("@")[2]:
        raise ConfigurationError(
            f"{option}: programs convert a domain with ß in different ways",
            advice="write it as DNS has it, with xn-- or ss",
        )
    if address is None:
        cause = next((cause for mistake, cause in _NO_ADDRESS if mistake.search(text)), "this is not an email address")
        raise ConfigurationError(f"{option}: {cause}", advice='write "Watchword <watchword@example.org>"')
    if not {*"–—"}.isdisjoint(text.rpartition("@")[2]):
        raise ConfigurationError(f"{option}: its domain has a word processor's dash", advice="write a hyphen")
    if not address.username.isascii():
        raise ConfigurationError(
            f"{option}: before the @ is a letter that many mail servers refuse (it is not ASCII)",
            advice="use an address such as watchword@example.org",
        )
    return address


def _reply_to(options: Options) -> Address | None:
    return address_of("reply_to", options.reply_to) if options.reply_to else None


def _enrollment_url(options: EnrollmentOptions) -> str:
    if options.allowed and not options.url:
        raise ConfigurationError("enrolment.allowed needs enrolment.url", advice="set the URL of the enrollment page")
    return "" if options.allowed is False else options.url


def server_of(options: ServerOptions, base: Path) -> Server:
    is_exposed = options.tls == "none" and not is_this_machine(options.host)
    if is_exposed and not options.allow_plain:
        raise ConfigurationError(
            'server.tls: "none" is only allowed for a server on this machine, since emails contain initial PINs',
            advice='write "starttls" or "first"; for an internal relay without TLS, add allow_plain = true',
        )
    if is_exposed and options.user:
        raise ConfigurationError("server.user: a login needs TLS", advice="let the relay accept email without a login")
    if options.host.count(":") == 1:  # an IPv6 address has more
        raise ConfigurationError("server.host has a port", advice="write the port as server.port")
    if options.port == PORTS["first"] and options.tls != "first":
        raise ConfigurationError(f"server.port: {options.port} needs TLS from the start", advice='write tls = "first"')
    if options.password and options.oauth:
        raise ConfigurationError("server.password and server.oauth exclude each other", advice="remove one of them")
    if bool(options.user) is not bool(options.password or options.oauth):
        raise ConfigurationError(
            "server.user and server.password (or server.oauth) need each other", advice="set both, or neither"
        )
    return Server(
        host=options.host,
        port=options.port or PORTS[options.tls],
        tls=None if options.tls == "none" else make_trust_context(options.ca_file, base, "server.ca_file"),
        tls_first=options.tls == "first",
        user=options.user,
        password=read_secret(options.password, base, "server.password") if options.password else "",
        timeout_s=options.timeout_s,
        tokens=access_tokens(options.oauth, options.user, base) if options.oauth else None,
    )


def is_this_machine(host: str) -> bool:
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
