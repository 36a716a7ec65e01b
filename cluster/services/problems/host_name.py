"""Whether passkeys work at the site's web address. The command line asks that too, before a change. It is pure."""

from collections.abc import Iterator
from urllib.parse import urlsplit

from cluster.state.settings.declarations import Settings
from cluster.state.site.declarations import WITH_SIGN_IN_PAGE
from watchword.problems import warning
from watchword.v1.problems_pb2 import SiteProblem
from watchword.v1.site_pb2 import ListMachinesResponse


def origin_of(address: str) -> str:
    return address.lower().removesuffix(":443")


def passkey_origins(domain: str, origins: str) -> list[str]:
    """The origins that take passkeys, with these values of the settings `passkey_domain` and `passkey_origins`."""
    return [*map(origin_of, origins.split() or [f"https://{domain}"])]


def is_in_domain(origin: str, domain: str) -> bool:
    return f".{urlsplit(origin).hostname}".endswith(f".{domain}")


def why_no_passkeys(origin: str, domain: str, origins: str) -> str:
    """Why passkeys don't work at this origin. Empty if they do, or are turned off."""
    if not (origin and domain):
        return ""
    if not is_in_domain(origin, domain):
        return f"passkeys don't work at {origin}, because the setting passkey_domain is {domain}"
    is_listed = origin in passkey_origins(domain, origins)
    return "" if is_listed else f"passkeys don't work at {origin}, because the setting passkey_origins lacks it"


def problems(address: str, settings: Settings, found: ListMachinesResponse) -> Iterator[SiteProblem]:
    """An address that serves only programs, such as the API or plug-ins, needs no passkeys."""
    with_passkeys = {"portal", *WITH_SIGN_IN_PAGE, *["console"] * found.console_shares_name}
    why = why_no_passkeys(origin := origin_of(address), settings.passkey_domain, settings.passkey_origins)
    if why and not with_passkeys.isdisjoint(found.services):
        yield warning(
            "passkeys_unusable", f"{why}: see docs/web.md#change-the-host-name", subject=urlsplit(origin).netloc
        )
