"""Finds the sign-ins that a change of the site's names and addresses would interrupt, and keeps what can be kept.

`before` and `after` are the tables of the present and of a valid new site file, as they are written.
"""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final, NamedTuple
from urllib.parse import urlsplit

from agent.machine.host import Host
from cluster.services.problems.host_name import is_in_domain, origin_of, passkey_origins, why_no_passkeys
from cluster.state.site import certificate_names
from cluster.state.site.permitted_option import WrongOption
from frontends.saml.names import urls_of
from frontends.site import texts
from frontends.site.keepalived import parse_addresses
from frontends.site.reading import SiteError, Tables, parse_site_file
from tools.output import Output
from watchword.client import Client
from watchword.v1.identities_pb2 import USER_SELECTION_WITH_PASSKEY

HEADING: Final = "This change can interrupt sign-ins (see docs/web.md#change-the-host-name):"
NAMES_SHOWN_MAX: Final = 20
ENTITY_ID: Final = "idp_entity_id"
# What an application needs after a change of `web.address`, by its kind.
NEEDS: Final = {
    "saml": "These SAML applications need the new sign-in URL:",
    "oidc": "These OpenID Connect applications need the new issuer, and may take users for new ones:",
    "plugin": "These plug-ins need the new server URL:",
    "entra": "Microsoft Entra ID needs the new discovery URL and redirect URI:",
    "ldap": "These LDAP applications get a certificate with the new name:",
}


class Interruption(NamedTuple):
    """`names` are the users, applications or addresses that it concerns."""

    kind: str
    text: str
    names: Sequence[str] = ()


def tables_of(file: bytes) -> Tables:
    """An operator must be able to replace a stored file that can't be read."""
    with suppress(SiteError):
        return parse_site_file(file)
    return {}


def _origin(tables: Tables, table: str = "web") -> str:
    return origin_of(str(tables.get(table, {}).get("address", "")))


def _applications_of_kind(tables: Tables, kind: str) -> Tables:
    return {name: each for name, each in tables.get("applications", {}).items() if each.get("kind") == kind}


def _other_entity_ids(before: Tables, after: Tables) -> dict[str, str]:
    """The present entity IDs that would change, by application."""
    old, new = (
        {
            name: urls_of(tables.get("web", {}).get("address", ""), name, each.get(ENTITY_ID)).entity_id
            for name, each in _applications_of_kind(tables, "saml").items()
        }
        for tables in (before, after)
    )
    return {name: each for name, each in old.items() if new.get(name, each) != each}


def with_entity_ids(before: Tables, text: str) -> str:
    """The valid text, in which each SAML application keeps its entity ID unless it names another one."""
    after = parse_site_file(text.encode())
    changed = _other_entity_ids(before, after).items()
    return texts.with_option(
        text, ENTITY_ID, {name: each for name, each in changed if ENTITY_ID not in after["applications"][name]}
    )


def settings_for_new_address(before: Tables, after: Tables, settings: Mapping[str, Any]) -> dict[str, str]:
    """The setting with which passkeys keep working at a new address in their domain.

    The former origin stays, since machines serve it until they have taken the change. Links use the first one.
    """
    old = _origin(before)
    new = _origin(after)
    domain = settings["passkey_domain"]
    origins = passkey_origins(domain, str(settings["passkey_origins"]))
    if old == new or old not in origins or not new or not is_in_domain(new, domain):
        return {}
    return {"passkey_origins": " ".join(dict.fromkeys((new, *origins)))}


async def find(
    client: Client, before: Tables, after: Tables, settings: Mapping[str, Any], host: Host
) -> list[Interruption]:
    """`settings` are those after the change."""
    found = [*await _find_for_passkeys(client, before, after, settings), *_find_for_applications(before, after)]
    found += _find_for_certificate_names(before, after)
    return found + await asyncio.to_thread(_find_for_floating_addresses, before, after, host)


async def _find_for_passkeys(
    client: Client, before: Tables, after: Tables, settings: Mapping[str, Any]
) -> list[Interruption]:
    if _origin(before) == _origin(after) or not (problem := _passkey_problem(after, settings)):
        return []
    users = await client.select_users(USER_SELECTION_WITH_PASSKEY)
    return [Interruption("passkeys", f"The {problem}. Users with a passkey ({len(users):,}):", users)] if users else []


def warn_of_passkeys(tables: Tables, settings: Mapping[str, Any], output: Output) -> None:
    if problem := _passkey_problem(tables, settings):
        output.note(f"warning: {problem}: see docs/web.md#change-the-host-name")


def _passkey_problem(tables: Tables, settings: Mapping[str, Any]) -> str:
    return why_no_passkeys(_origin(tables), settings["passkey_domain"], str(settings["passkey_origins"]))


def _find_for_applications(before: Tables, after: Tables) -> Iterator[Interruption]:
    old = _origin(before)
    new = _origin(after)
    keeps_ldap = after.get("ldap", {}).get("certificate_file") or urlsplit(old).hostname == urlsplit(new).hostname
    for kind, text in NEEDS.items() if old and old != new else ():
        names = sorted(_applications_of_kind(before, kind).keys() & _applications_of_kind(after, kind).keys())
        if names and not (kind == "ldap" and keeps_ldap):
            yield Interruption(kind, text, names)
    if names := sorted(_other_entity_ids(before, after)):
        yield Interruption("entity_id", "These SAML applications need Watchword's new entity ID:", names)
    if len({_origin(before, "app"), _origin(after, "app")} - {""}) > 1:
        yield Interruption(
            "app", "All users of the Watchword app must activate it again. Also change the setting app_address."
        )


def _find_for_certificate_names(before: Tables, after: Tables) -> Iterator[Interruption]:
    with suppress(WrongOption):  # the present file then gives no names
        if removed := sorted({*certificate_names.names_in(before)} - {*certificate_names.names_in(after)}):
            text = "Programs can no longer connect to the nodes by these names (see docs/load-balancer.md):"
            yield Interruption("certificate_name_removed", text, removed)


def _find_for_floating_addresses(before: Tables, after: Tables, host: Host) -> list[Interruption]:
    """Machines give up the old addresses before they check the new ones. It blocks while it asks the neighbors."""
    old, new = (tables.get("web", {}).get("floating_addresses", ()) for tables in (before, after))
    found = []
    listed = parse_addresses(new)
    added = [each for each in listed if str(each) not in old]
    if removed := [each for each in old if each not in new]:
        text = "Browsers can't sign in while DNS still points to these floating addresses, which are given up:"
        found.append(Interruption("floating_address_removed", text, removed))
    if added and host.is_member:
        near = [each for each in listed if host.is_in_subnet(each)]
        reasons = [host.why_taken(each) for each in added if each in near or not near]
    else:
        reasons = [f"only a machine in its subnet can check whether {each} is unused" for each in added if removed]
    doubts = (f"The machines may refuse a new floating address: {each}." for each in reasons if each)
    return found + [Interruption("floating_address_unusable", each) for each in doubts]


def lines_of(found: Sequence[Interruption]) -> list[str]:
    lines = []
    for interruption in found:
        more = len(interruption.names) - NAMES_SHOWN_MAX
        rest = f", and {more:,} more (`site apply --dry-run --json` lists all)" if more > 0 else ""
        lines.append(f"- {interruption.text} {', '.join(interruption.names[:NAMES_SHOWN_MAX])}{rest}".rstrip())
    return ["", HEADING, *lines, ""] if lines else []
