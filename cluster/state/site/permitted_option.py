"""The option `permitted_groups` of the site file. Commands, agents and nodes all check it here."""

from collections.abc import Mapping
from typing import Any, Final

from cluster.state.core.names import GROUP, SOURCED_GROUPS_BYTES_MAX
from cluster.state.site.peers import GROUPS_MAX, is_plain_text

OPTION: Final = "permitted_groups"
# Of all applications together: the different groups, on which a connector reports in one request, and all lists.
NAMES_BYTES_MAX: Final = 8_000
LISTS_BYTES_MAX: Final = 24_000
# With these, a RADIUS server accepts users about whom the cluster has not decided, or whom it doesn't know.
_ESCAPES: Final = {
    "on_unavailable": ("accept", 'on_unavailable = "accept", which admits everyone during an outage'),
    "require_user_match": (False, "require_user_match = false, which admits unknown users"),
}

Groups = Mapping[str, tuple[str, ...]]  # by application


class WrongOption(Exception):
    """`problem` begins with the option's place in the file."""

    def __init__(self, problem: str, advice: str) -> None:
        super().__init__(problem, advice)
        self.problem = problem
        self.advice = advice


def groups_in(tables: Mapping[str, Any]) -> Groups:
    """The permitted groups in the tables of a site file, which may be unchecked. Raises WrongOption."""
    applications = found if isinstance(found := tables.get("applications"), dict) else {}
    places = {f"applications.{name}": (name, each) for name, each in applications.items()}
    places |= {name: (name, tables.get(name)) for name in ("portal", "console")}
    listed = {
        name: _check_groups(f"{place}.{OPTION}", name, options)
        for place, (name, options) in places.items()
        if isinstance(options, dict) and OPTION in options
    }
    if not fit(listed):
        limit = f"{NAMES_BYTES_MAX:,} bytes, and all lists together {LISTS_BYTES_MAX:,}"
        raise WrongOption(f"{OPTION}: the names of all groups may have {limit}", "nest several groups in one")
    return listed


def _check_groups(place: str, name: str, options: Mapping[str, Any]) -> tuple[str, ...]:
    groups = options[OPTION]
    if name == "console":
        raise WrongOption(
            f"{place}: this could lock all operators out", "remove it; roles decide who opens the console"
        )
    if groups == []:
        raise WrongOption(f"{place}: the list is empty", "name a group, or remove the option to admit everyone")
    if not isinstance(groups, list) or not all(isinstance(each, str) for each in groups) or not are_valid(groups):
        limit = f"at most {GROUPS_MAX} groups with {SOURCED_GROUPS_BYTES_MAX:,} bytes together"
        raise WrongOption(f"{place}: this must be a list of {limit}", 'write ["VPN"] or ["directory:VPN"]')
    for option, (value, effect) in _ESCAPES.items():
        if options.get(option) == value:
            raise WrongOption(f"{place}: this can't be combined with {effect}", "remove one of the two")
    return tuple(groups)


def are_valid(groups: list[str] | tuple[str, ...]) -> bool:
    is_short = len(groups) <= GROUPS_MAX and len(";".join(groups).encode()) <= SOURCED_GROUPS_BYTES_MAX
    return is_short and all(GROUP.fullmatch(each) and is_plain_text(each, SOURCED_GROUPS_BYTES_MAX) for each in groups)


def fit(listed: Groups) -> bool:
    names = {each for groups in listed.values() for each in groups}
    whole = ";".join(";".join((name, *groups)) for name, groups in listed.items())
    return len(";".join(names).encode()) <= NAMES_BYTES_MAX and len(whole.encode()) <= LISTS_BYTES_MAX
