"""The rules that SAML and OpenID Connect applications share: return URLs, state and listed groups. It is pure."""

import re
from collections.abc import Sequence
from ipaddress import ip_address
from typing import Annotated, Final
from urllib.parse import urlsplit

from msgspec import Meta

from cluster.state.core.names import GROUP, SOURCED_GROUP, SOURCED_GROUPS_BYTES_MAX
from frontends.errors import ConfigurationError
from watchword.names import normalised_name

STATE_CHARACTERS_MAX: Final = 2_048  # of `state` and `RelayState`, which the application gets back unchanged
Uri = Annotated[str, Meta(pattern=r"^[!-~]{1,512}\Z")]
Uris = Annotated[tuple[Uri, ...], Meta(min_length=1, max_length=32)]
SESSION_LIFETIME_S: Final = 10 * 3600
SessionSeconds = Annotated[int, Meta(ge=60, le=7 * 86_400)]

# A browser or the operating system would execute or fetch these itself. The last line has mistyped forms of https.
_NO_APP: Final = re.compile(
    r".*script|data|blob|file|filesystem|about|view-source|jar|mhtml|res|resource|intent|s?ftps?|wss?|smb"
    r"|chrome(-.*)?|devtools|edge|microsoft-edge|.*-extension|ms-(msdt|officecmd|appinstaller|its)|search(-ms)?|shell"
    r"|[htps]{3,7}"
)


def has_own_scheme(url: str) -> bool:
    """Whether a return URL opens a desktop or mobile app (RFC 8252, section 7.1)."""
    return url.partition(":")[0].lower() not in {"http", "https"}


def is_return_url(url: str, *, is_posted: bool) -> bool:
    """Whether an application may register this URL for the results of sign-ins. No form can be posted to an app."""
    try:
        parts = urlsplit(url)
        host = parts.hostname or ""
        _ = parts.port
    except ValueError:
        return False
    if parts.fragment or parts.username or any(each in url for each in "\"'<>\\;,"):
        return False
    if has_own_scheme(url):
        is_app = bool(parts.scheme) and not _NO_APP.fullmatch(parts.scheme)
        return is_app and url.partition(":")[2].startswith("/") and not is_posted
    return bool(host) and (parts.scheme == "https" or _is_loopback(host))


def _is_loopback(host: str) -> bool:
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def check_return_urls(urls: Sequence[str], where: str, *, is_posted: bool) -> None:
    """Raises ConfigurationError."""
    for url in urls:
        if not is_return_url(url, is_posted=is_posted):
            of_app = "" if is_posted else ", or an app's own scheme, such as com.example.app:/callback"
            raise ConfigurationError(
                f"{where}: users can't be sent to {url[:150]}",
                advice=f"write https://HOST/PATH (http: only for loopback){of_app}",
            )


def check_groups(groups: Sequence[str], where: str) -> None:
    """Check an application's option `groups`. Raises ConfigurationError."""
    if len(";".join(groups).encode()) > SOURCED_GROUPS_BYTES_MAX:
        raise ConfigurationError(f"{where}: groups has more than {SOURCED_GROUPS_BYTES_MAX:,} bytes; list fewer groups")
    seen = set()
    for group in groups:
        if not GROUP.fullmatch(group):
            raise ConfigurationError(
                f"{where}: {group!r} is not the name of a group; write directory:NAME or local:NAME"
            )
        if (name := normalised_name(group_name(group))) in seen:
            raise ConfigurationError(
                f"{where}: two groups are named {group_name(group)!r}, so one could pose as the other; list only one"
            )
        seen.add(name)


def group_name(group: str) -> str:
    return (group.partition(":")[2] if SOURCED_GROUP.fullmatch(group) else group).strip(" ")
