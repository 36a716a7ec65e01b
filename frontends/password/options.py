"""The options of a table `[ldap]`, each with its range. docs/site-reference.md explains them."""

import re
from typing import Annotated

from msgspec import Meta, Struct

from connectors.configuration import Secret
from connectors.ldap import GLOBAL_CATALOG_PORTS
from frontends.options import Seconds

BIND_S = 10.0  # for the answer to a user's password, unless `timeout_s` is longer
_ATTRIBUTE = r"^([A-Za-z][A-Za-z0-9-]*)?\Z"
Attribute = Annotated[str, Meta(pattern=_ATTRIBUTE, max_length=64)]
Domain = Annotated[str, Meta(pattern=r"^[^\s@\\/]+\Z", max_length=253)]
# The attributes that a sign-in name is matched against, in order of precedence, and the attributes from which the
# directory connector takes user names by default.
LOGIN_ATTRIBUTES = ("sAMAccountName", "userPrincipalName", "uid", "mail")
NAME_ATTRIBUTES = ("userPrincipalName", "sAMAccountName", "uid")
# The names with which a directory lets a user bind. Users can often edit their email address, and an application may
# take the name of a successful bind for the user's identity.
BIND_ATTRIBUTES = ("sAMAccountName", "userPrincipalName", "uid")


class LdapOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[ldap] The directory that checks passwords: at a RADIUS server for clients with `password = "ldap"`."""

    servers: Annotated[tuple[str, ...], Meta(min_length=1, max_length=16)]
    domains: Annotated[tuple[Domain, ...], Meta(max_length=256)] = ()
    bind_as: Annotated[str, Meta(pattern=r"^([^{}]*\{user\}[^{}]*)?$", max_length=512)] = ""
    bind_name: Annotated[str, Meta(max_length=1024)] = ""
    password: Secret | None = None
    base: Annotated[str, Meta(max_length=512)] = ""
    login_attributes: Annotated[tuple[Attribute, ...], Meta(min_length=1, max_length=16)] = LOGIN_ATTRIBUTES
    name_attribute: Annotated[str, Meta(max_length=64)] | Annotated[tuple[Attribute, ...], Meta(max_length=16)] = ""
    ca_file: str = ""
    allow_plain: bool = False
    timeout_s: Seconds = 3.0
    binds_max: Annotated[int, Meta(ge=1, le=1000)] = 50
    change_passwords: bool = False

    def __post_init__(self) -> None:
        # msgspec corrupts memory if a string with a pattern is in a union with a list.
        if isinstance(self.name_attribute, str) and not re.match(_ATTRIBUTE, self.name_attribute):
            raise ValueError("name_attribute is not the name of an attribute")
        if self.change_passwords and (need := self._need_of_changes()):
            raise ValueError(f"change_passwords needs {need}")

    def _need_of_changes(self) -> str:
        if self.allow_plain and not all(each.startswith("ldaps://") for each in self.servers):
            return "TLS; remove allow_plain"
        if any(each.rstrip("/").endswith(f":{port}") for each in self.servers for port in GLOBAL_CATALOG_PORTS):
            return "a domain's own servers, since a global catalog is read-only"
        return "" if self.bind_name else "bind_name and password instead of bind_as"

    @property
    def name_attributes(self) -> tuple[str, ...]:
        """The attributes that hold the user's cluster name; the first with a value wins. Empty means no lookup."""
        named = self.name_attribute
        if not named:
            return NAME_ATTRIBUTES if self.bind_name else ()
        return named if isinstance(named, tuple) else (named,)


# One table [ldap], or several tables [[ldap]].
LdapTables = LdapOptions | Annotated[tuple[LdapOptions, ...], Meta(min_length=1, max_length=32)] | None


def tables_of(option: LdapTables) -> tuple[LdapOptions, ...]:
    return (option,) if isinstance(option, LdapOptions) else option or ()
