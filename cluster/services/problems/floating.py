"""The problems of the browsers' host name: a floating address with no holder or with several, or none at all."""

from collections.abc import Iterator, Sequence
from typing import Final

from cluster.services.site.file_facts import WebFacts
from cluster.state.site.declarations import ROUTES
from watchword.machines import SILENT_MS, holders_of
from watchword.problems import critical, notice, warning
from watchword.v1.problems_pb2 import SiteProblem
from watchword.v1.site_pb2 import ListMachinesResponse

# After a takeover, the former holder's last report counts until its machine is taken for offline.
GRACE_MS: Final = SILENT_MS + 10_000


class Holders:
    """Remembers since when each floating address has not had exactly one holder. `now_ms` is monotonic."""

    def __init__(self) -> None:
        self._since_ms: dict[str, int] = {}

    def problems(self, addresses: Sequence[str], found: ListMachinesResponse, now_ms: int) -> list[SiteProblem]:
        odd = {each: names for each in addresses if len(names := holders_of(found, each)) != 1}
        self._since_ms = {each: self._since_ms.get(each, now_ms) for each in odd}
        return [_problem(each, names) for each, names in odd.items() if now_ms - self._since_ms[each] >= GRACE_MS]


def _problem(address: str, holders: Sequence[str]) -> SiteProblem:
    if not holders:
        text = (
            f"no machine holds the floating address {address}, so browsers can't reach it: start a machine in its"
            " subnet that serves all pages, or correct web.floating_addresses"
        )
        return critical("floating_address_unheld", text, subject=address)
    text = (
        f"{' and '.join(holders)} hold the floating address {address} at once: let VRRP (IP protocol 112) pass between"
        " them"
    )
    return warning("floating_address_shared", text, subject=address)


def without_failover(web: WebFacts, found: ListMachinesResponse) -> Iterator[SiteProblem]:
    serving = sum(not ROUTES.keys().isdisjoint(each.services) for each in found.machines)
    if web.has_applications and serving > 1 and not (web.floating_addresses or web.has_proxies):
        text = (
            "if a machine fails, browsers may wait minutes for the sign-in page: add a floating address or a load"
            " balancer with `watchword setup web`"
        )
        yield notice("no_web_failover", text)
