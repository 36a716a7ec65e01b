"""Limits how many requests an IP address may send, and how many connections it may hold."""

from collections import Counter, OrderedDict
from collections.abc import Collection
from ipaddress import IPv6Address, IPv6Network, ip_address

from frontends.addresses import Network
from frontends.connection_limits import CROWDED, KEPT_ALIVE, SHARE

ADDRESSES_MAX = 10_000
BURST_S = 3.0  # a user who clicks quickly is not refused


class RateLimit:
    """A token bucket for each address, and for each /64 network of IPv6. The least recently used are forgotten."""

    def __init__(self, per_second: float, burst_s: float = BURST_S) -> None:
        self._burst = per_second * burst_s
        self._per_second = per_second
        self._spent: OrderedDict[str, tuple[float, float]] = OrderedDict()  # when, and how many were spent then

    def allows(self, address: str, now_s: float) -> bool:
        """Whether one more request is allowed at `now_s`, on a clock that never goes back. Counts it if so."""
        key = _network_of(address)
        spent = self._spent_at(key, now_s)
        allowed = spent + 1 <= self._burst
        self._spent[key] = now_s, spent + allowed
        self._spent.move_to_end(key)
        if len(self._spent) > ADDRESSES_MAX:
            self._spent.popitem(last=False)
        return allowed

    def is_reached(self, address: str, now_s: float) -> bool:
        """Whether `allows` would refuse a request. Counts nothing."""
        return self._spent_at(_network_of(address), now_s) + 1 > self._burst

    def _spent_at(self, key: str, now_s: float) -> float:
        then_s, spent = self._spent.get(key, (now_s, 0.0))
        return max(0.0, spent - (now_s - then_s) * self._per_second)


class ConnectionLimit:
    """Counts open connections, as `frontends.connection_limits` describes. The address of a Unix socket is ""."""

    def __init__(self, proxies: Collection[Network]) -> None:
        self._proxies = proxies
        self._open: Counter[str] = Counter()
        self._total = 0

    def count_opened(self, address: str) -> bool:
        """Count a new connection until `count_closed`, and return whether it may stay open."""
        self._open[_network_of(address)] += 1
        self._total += 1
        return self._total <= CROWDED or self._is_within(address, SHARE)

    def count_closed(self, address: str) -> None:
        key = _network_of(address)
        self._open[key] -= 1
        self._total -= 1
        if not self._open[key]:
            del self._open[key]

    def keeps_alive(self, address: str) -> bool:
        return self._is_within(address, KEPT_ALIVE)

    def _is_within(self, address: str, most: int) -> bool:
        if not address or self._open[_network_of(address)] <= most:
            return True
        host = ip_address(address)
        return any(host in each for each in self._proxies)


def _network_of(address: str) -> str:
    try:
        host = ip_address(address)
    except ValueError:
        return address
    return str(IPv6Network((int(host), 64), strict=False)) if isinstance(host, IPv6Address) else address
