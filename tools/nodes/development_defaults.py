"""The defaults and limits for the options of `watchword up`."""

from typing import Final

from tools.session import PROFILE_DEFAULT

DIRECTORY: Final = PROFILE_DEFAULT.parent
NODES: Final = 3
NODES_MAX: Final = 6
PORT: Final = 7400
PORTS: Final = 21  # each node has three of them, and the site's services another three
PORT_MAX: Final = 65_536 - PORTS
