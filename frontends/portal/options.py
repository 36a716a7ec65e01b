"""The options of `[portal]`. docs/site-reference.md explains them."""

from msgspec import Struct

from frontends.password.options import LdapTables


class PortalOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """The `[portal]` table. `ldap` is the directory that checks users' passwords after their code, as for RADIUS.

    `phones` lets users sign in by phone call, text message or the Watchword app, after their password or PIN.
    """

    ldap: LdapTables = None
    phones: bool = False
