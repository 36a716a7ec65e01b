"""The options with which a gateway admits users after the password alone, where no access rule matches.

The RADIUS server decides by this model, and the review and the report of exemptions predict its decisions by it.
"""

from enum import Enum, auto
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network
from typing import Final, NamedTuple

EXEMPT_NETWORKS: Final = "exempt_networks"
REMEMBER_CALL_S: Final = "remember_call_s"
REQUIRE_TOKEN: Final = "require_token"  # noqa: S105 - the name of an option
REQUIRE_USER_MATCH: Final = "require_user_match"
_IPV4_BEGINS_AT_BIT: Final = 96


class EnrollmentStatus(Enum):
    """A user's enrollment status in the cluster."""

    UNKNOWN = auto()
    NEVER_HAD_A_TOKEN = auto()  # an enabled user who has not begun to use codes
    USER = auto()


class GatewayExemptions(NamedTuple):
    """The fields have the names of the options. Their defaults exempt nobody."""

    exempt_networks: tuple[IPv4Network | IPv6Network, ...] = ()
    require_token: bool = True
    require_user_match: bool = True
    remember_call_s: int = 0

    def covers(self, address: str | bytes) -> bool:
        """Whether an address is in an exempt network. `trust_address` hides the address only from access rules."""
        if not self.exempt_networks:
            return False
        try:
            host = ip_address(address)
        except ValueError:  # Calling-Station-Id may hold something else, such as a MAC address
            return False
        return any(host in network for network in self.exempt_networks)

    @property
    def depends_on_status(self) -> bool:
        return not (self.require_token and self.require_user_match)

    def option_for(self, status: EnrollmentStatus) -> str | None:
        """The option that admits a user with this status, unless the name may also stand for another user."""
        if status is EnrollmentStatus.UNKNOWN and not self.require_user_match:
            return REQUIRE_USER_MATCH
        if status is EnrollmentStatus.NEVER_HAD_A_TOKEN and not self.require_token:
            return REQUIRE_TOKEN
        return None


NO_EXEMPTIONS: Final = GatewayExemptions()


def network_in(text: str) -> IPv4Network | IPv6Network:
    """Parse an address or a network in a front end's options. Raises ValueError."""
    network = ip_network(text.strip())
    if isinstance(network, IPv6Network) and (host := network.network_address.ipv4_mapped):
        return ip_network((host, max(0, network.prefixlen - _IPV4_BEGINS_AT_BIT)))  # as sockets report such peers
    return network
