"""Remembers which certificates clients present, since a renewal helps only once it is deployed.

It is kept in memory: after a restart, the next call with a certificate brings it back.
"""

from collections.abc import Callable, Iterator
from functools import lru_cache
from typing import Final

from cluster.node.certificates.x509 import valid_until_ms
from cluster.services.problems.services import DAY_MS, ENDS_SOON_MS
from cluster.state.apply import State
from cluster.state.clients.reads import get_client
from watchword.v1.cluster_pb2 import OutdatedCertificate

KEPT_MS: Final = 3 * DAY_MS  # a program may be idle for a weekend
SUCCEEDED_MS: Final = 600_000  # instead of that, if the client has presented a newer certificate since
CLIENTS_MAX: Final = 1_024
OF_A_CLIENT_MAX: Final = 8

_valid_until_ms: Final = lru_cache(maxsize=CLIENTS_MAX)(valid_until_ms)


class PresentedCertificates:
    """Remembers the certificates of authorized calls that expire soon."""

    def __init__(self, wall_ms: Callable[[], int]) -> None:
        self._wall_ms = wall_ms
        self._kept: dict[str, dict[int, int]] = {}  # by identity and expiry: when the certificate is forgotten

    def note(self, identity: str, certificate: bytes) -> None:
        until_ms = _valid_until_ms(certificate)
        now_ms = self._wall_ms()
        kept_until = self._kept.get(identity, {})
        for older_ms in kept_until:
            if older_ms < until_ms:
                kept_until[older_ms] = min(kept_until[older_ms], now_ms + SUCCEEDED_MS)
        if until_ms < now_ms + ENDS_SOON_MS and (kept_until or len(self._kept) < CLIENTS_MAX):
            kept_until[until_ms] = now_ms + KEPT_MS
            self._kept[identity] = dict(sorted(kept_until.items())[:OF_A_CLIENT_MAX])

    def list_outdated(self, state: State) -> Iterator[OutdatedCertificate]:
        """Yield the oldest certificate in use of each client that has been given a newer one.

        For any other client, the state itself shows that its certificate expires.
        """
        now_ms = self._wall_ms()
        self._forget_unused(now_ms)
        for identity, kept_until in sorted(self._kept.items()):
            client = get_client(state, identity)
            until_ms = min(kept_until)
            if client is None or client.revoked_ms:
                continue
            if any(each.valid_until_ms >= until_ms + 1000 for each in client.certificates):  # X.509 has whole seconds
                yield OutdatedCertificate(client=client.name, valid_until_ms=until_ms)

    def _forget_unused(self, now_ms: int) -> None:
        still_kept = {}
        for identity, kept_until in self._kept.items():
            remaining = {until_ms: kept_ms for until_ms, kept_ms in kept_until.items() if now_ms < kept_ms}
            if remaining:
                still_kept[identity] = remaining
        self._kept = still_kept
