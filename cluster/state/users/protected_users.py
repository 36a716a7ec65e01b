"""Tells which users are staff or operators, whose factors only an operator's certificate may change."""

from cluster.state.clients.records import ROLES
from cluster.state.core.context import Reads
from cluster.state.core.names import client_name
from cluster.state.core.owned_names import is_owned
from cluster.state.core.records import Role
from cluster.state.staff.records import STAFF
from cluster.state.users import resolver


def is_staff(reads: Reads, user_id: str) -> bool:
    """Whether the user has a role in the console, or may be another spelling of a user who has one."""
    return any(
        reads.read_packed(STAFF, each.encode()) is not None for each in (user_id, *resolver.namesakes(reads, user_id))
    )


def is_protected(reads: Reads, user_id: str) -> bool:
    return is_staff(reads, user_id) or is_own_or_operator(reads, user_id, "")


def is_own_or_operator(transaction: Reads, user_id: str, client: str) -> bool:
    """Whether the user is the client itself, or an operator, by the names of the certificates."""
    user_name = comparable_name(user_id)
    operators = []
    for key in transaction.keys(ROLES):
        record = transaction.read(ROLES, key)
        if record is not None and Role.OPERATOR in record.roles and not record.revoked_ms:
            operators.append(key.decode())
    # A client that was revoked and added again has a number after its name: client/vpn/2.
    names = filter(None, map(client_name, (client, *operators)))
    return any(comparable_name(name) == user_name for name in names)


def comparable_name(name: str) -> str:
    """Reduce the name of a user or a certificate to a comparable form: without a domain, and in lowercase.

    Two users whose names differ only by the domain count as one. An operator must then do what the helpdesk may not.
    """
    if is_owned(name):
        return name
    bare_name = name.rpartition("\\")[2].partition("@")[0]
    # Names of certificates are ASCII, and names of users are case-folded.
    return "".join(chr(ord(letter) | 0x20) if "A" <= letter <= "Z" else letter for letter in bare_name)
