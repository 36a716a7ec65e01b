"""One request of a sign-in, with its fields parsed."""

from dataclasses import dataclass, field
from hashlib import sha256
from ipaddress import ip_address
from typing import Any

from frontends.radius.configuration import RadiusClient
from frontends.radius.packets import Request
from frontends.radius.real_addresses import is_real_address
from frontends.radius.typed import Typed
from watchword.access import AccessContext


@dataclass(frozen=True, slots=True)
class Attempt:
    """A parsed request. `name` is the user name as typed, and `user` is the name in the cluster.

    `typed` is the password field, or only the password if the field also held a `code` or a `method`. `deadline` is a
    time on the event loop's clock. Networks are matched against `user_address`, and the cluster records `address`.
    """

    request: Request
    client: RadiusClient
    name: str
    user: str
    typed: Typed
    application: str
    address: str
    user_address: str
    request_id: str
    deadline: float
    code: Typed | None = field(default=None)
    method: str = ""
    others: tuple[str, ...] | None = None  # `Requirement.others`, if the cluster has just listed them

    @property
    def is_in_exempt_network(self) -> bool:
        try:
            address = ip_address(self.user_address)
        except ValueError:  # Calling-Station-Id may hold something else, such as a MAC address
            return False
        return any(address in network for network in self.client.exempt_networks)

    def id_for(self, purpose: str) -> str:
        """The id of a further request to the cluster for the same packet."""
        return derived_id(purpose, self.request_id)

    def factor_origin(self, purpose: str = "") -> dict[str, Any]:
        """The `origin` of a request about the second factor, which follows a password unless the client has none."""
        return self.origin(purpose, password_checked=self.client.options.password != "passcode")  # noqa: S105

    def origin(self, purpose: str, *, password_checked: bool) -> dict[str, Any]:
        """The arguments that every request to the cluster has.

        If one packet leads to several requests, each needs its own `purpose`, which gives it a different request ID.
        A release that changes the contents of a request must change its purpose too. Otherwise the cluster refuses it
        if a server of the previous release has received the same packet.
        """
        options = self.client.options
        is_trusted = options.trust_address and is_real_address(self.user_address)
        return {
            "application": self.application,
            "address": self.address,
            "access": AccessContext(options.name, self.user_address if is_trusted else "", password_checked),
            "request_id": self.id_for(purpose) if purpose else self.request_id,
        }


def derived_id(purpose: str, request_id: str) -> str:
    return sha256(f"{purpose} {request_id}".encode()).hexdigest()
