"""The options of `[console]`. docs/site-reference.md explains them."""

from typing import Annotated

from msgspec import Meta, Struct

from connectors.configuration import Secret
from frontends.password.options import LdapTables


class ConsoleOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """The `[console]` table. `ldap` is the directory that checks staff passwords after a code, as for RADIUS.

    Without `networks`, the console answers everyone. The site file fills in the private ranges.
    `own_host_name`: no other service has the console's host name, so its cookie is bound to that name, not to a path.
    `cookie_keys` seal that cookie in a program whose `state_keys` depend on which other services it runs.
    """

    ldap: LdapTables = None
    own_host_name: bool = False
    cookie_keys: Annotated[tuple[Secret, ...], Meta(max_length=2)] = ()
    networks: Annotated[tuple[str, ...], Meta(min_length=1, max_length=256)] | None = None
