"""How the connections for pages are shared between IP addresses, in HAProxy and in a web program without it.

An office behind one address may need many connections, so an address is held to its share only while the server is
crowded. An IPv6 address counts with its /64 network. The addresses in `proxies` have no share, since they carry all
users.
"""

from typing import Final

CONNECTIONS_MAX: Final = 2_000
CROWDED: Final = CONNECTIONS_MAX // 2  # the connections above this number are only for addresses within their share
SHARE: Final = 100
KEPT_ALIVE: Final = SHARE // 2  # further connections close after their response, so that idle ones don't fill the share
