"""Decides what a name like `APP:shop:alice` means in a request that comes from no owner.

The calls with which staff look after owned users keep it. Other administration refuses it, so that no import turns it
into an employee. A sign-in folds it like any name, and so finds no owned user.
"""

from contextvars import ContextVar

from cluster.services.errors import invalid
from cluster.services.roles import ALLOWED, FOR_OWNED_USERS
from cluster.state.core.owned_names import PREFIX
from cluster.state.core.records import Role

current_method: ContextVar[str] = ContextVar("method", default="")  # the gate sets it


def keeps_prefix() -> bool:
    """Whether the current call takes the IDs of owned users. Raises CallError if it is other administration."""
    method = current_method.get()
    if method in FOR_OWNED_USERS:
        return True
    roles = ALLOWED.get(method, frozenset())
    if Role.OPERATOR in roles and Role.FRONTEND not in roles:
        raise invalid("user_id", f"must not begin with {PREFIX}, because this is not possible for a program's own user")
    return False
