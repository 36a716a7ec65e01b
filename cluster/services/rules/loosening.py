"""Finds the options with which an application newly lets sign-ins through, where no user's result shows that.

The options that exempt particular users or networks, or that limit methods, are compared in `comparing`.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final

from cluster.services.rules.applications import Options
from cluster.state.site.declarations import first_factor_of

_CHECKED_HERE: Final = ("ldap", "radius", "relay")


def _has_more(before: Any, after: Any) -> bool:
    return isinstance(after, list) and any(not isinstance(before, list) or each not in before for each in after)


def _is_longer(before: Any, after: Any) -> bool:
    return isinstance(after, int | float) and after > (before if isinstance(before, int | float) else 0)


# By option: whether a new value admits more than the old one. A value is None if it is missing, and may be of any type.
LOOSENS: Final[Mapping[str, Callable[[Any, Any], bool]]] = {
    "on_unavailable": lambda before, after: before != after == "accept",
    "require_user_match": lambda before, after: before is not False and after is False,
    "remember_call_s": _is_longer,
    "remember_s": _is_longer,
    "service_accounts": _has_more,
    "checked_service_accounts": _has_more,
    "password": lambda before, after: before in _CHECKED_HERE and after not in _CHECKED_HERE,
    "first_factor": lambda before, after: before == "directory" != after,
    "offline": lambda before, after: not before and after is True,
    "single_sign_on": lambda before, after: not before and after is True,
    "passwordless": lambda before, after: not before and after is True,
}


def list_loosened_options(before: Options, after: Options) -> list[str]:
    """`before` is empty for a new application, and `after` for a removed one."""
    if not after:
        return []
    before = {**before, "first_factor": first_factor_of(before)}
    after = {**after, "first_factor": first_factor_of(after)}
    return [option for option, loosens in LOOSENS.items() if loosens(before.get(option), after.get(option))]
