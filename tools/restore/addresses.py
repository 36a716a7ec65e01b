"""Says what must change after a restore if the machines have other addresses. It is pure.

A restore can't tell whether they have: gateways may know other names and addresses than the nodes do.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from ipaddress import IPv4Address
from typing import Any, Final
from urllib.parse import urlsplit

from cluster.services.site.file_facts import applications_in, tables_in, web_facts_in
from cluster.services.site.node_names import site_names_in
from watchword.errors import one_line

NAMES_SHOWN_MAX: Final = 10
_ALLOW_NEW_ADDRESSES: Final = (
    "Allow the new addresses wherever the old ones are listed: in firewalls and monitoring, and at the backup share,"
    " the directory, the mail server and your providers. `watchword site check` tries these connections."
)
_PROTOCOL_BY_KIND: Final = {"radius": "RADIUS", "ldap": "LDAP"}


def list_address_changes(
    file: bytes, node: str, is_in_subnet: Callable[[IPv4Address], bool] | None = None
) -> list[str]:
    """Return the places where the operator must enter new addresses, as sentences.

    `node` is the restored node's address. `is_in_subnet` is given if this machine runs the site's services.
    """
    tables = tables_in(file)
    applications = applications_in(file)
    changes = []
    for kind, protocol in _PROTOCOL_BY_KIND.items():
        if names := sorted(name for name, application in applications.items() if application.get("kind") == kind):
            changes.append(f"Enter the new {protocol} servers in these applications: {_join_first_names(names)}.")
    if not file:  # its services have configuration files of their own
        changes.append("Enter the new servers in your gateways, load balancers and DNS records.")
    changes += _list_changes_for_pages(file, tables, is_in_subnet)
    if shared_names := site_names_in(file):
        changes.append(
            f"Enter the new nodes in the load balancer or the DNS records of {_join_first_names(shared_names)}."
        )
    return [
        *changes,
        f"Add {node} to the endpoints in the profiles of clients on other machines.",
        _ALLOW_NEW_ADDRESSES,
    ]


def _list_changes_for_pages(
    file: bytes, tables: dict[str, Any], is_in_subnet: Callable[[IPv4Address], bool] | None
) -> Iterator[str]:
    web = web_facts_in(file)
    places = (("web", "address"), ("web", "console_url"), ("app", "address"))
    urls = (tables[name].get(option) for name, option in places if isinstance(tables.get(name), dict))
    hosts = _join_first_names(sorted({host for each in urls if (host := _host_of(each))}))
    if web.floating_addresses:
        outside = [each for each in web.floating_addresses if is_in_subnet and not _is_usable(each, is_in_subnet)]
        introduction = (
            f"This machine is not in the subnet of {_join_first_names(outside)}, so"
            if outside
            else "In another subnet,"
        )
        yield (
            f"{introduction} replace web.floating_addresses ({_join_first_names(web.floating_addresses)}) with"
            f" `watchword site edit`, and point {hosts} to the new address in DNS."
        )
    elif web.has_proxies:
        yield f"Enter the new machines in the load balancer of {hosts}. If that has moved too, change web.proxies."
    elif hosts:
        yield f"Point {hosts} to the new machines in DNS."


def _host_of(url: object) -> str | None:
    with suppress(ValueError):
        return urlsplit(url).hostname if isinstance(url, str) else None
    return None


def _is_usable(address: str, is_in_subnet: Callable[[IPv4Address], bool]) -> bool:
    with suppress(ValueError):
        return is_in_subnet(IPv4Address(address))
    return False


def _join_first_names(names: Sequence[str]) -> str:
    more = len(names) - NAMES_SHOWN_MAX
    return one_line(", ".join(names[:NAMES_SHOWN_MAX])) + (f" and {more:,} more" if more > 0 else "")
