"""The location of each machine, such as a data center, and what follows from the locations of the voters.

A location belongs to a name, which a node and the machine that it runs on share. So it outlasts a node's recovery, a
restore and a failover.
"""

from collections import Counter
from collections.abc import Collection
from typing import Final, NamedTuple

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import LOCATION
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.members.commands import SetLocation
from cluster.state.members.membership import members_of, own_member
from cluster.state.members.records import LOCATIONS, LOCATIONS_KEPT, Location
from cluster.state.settings.records import SETTINGS
from cluster.state.site.machines import name_of_agent
from cluster.state.site.records import MACHINES

NOWHERE: Final = Location("")


class Loss(NamedTuple):
    """Whether a majority of the voters is left if a location is lost: now, and if all other nodes were online."""

    location: str
    is_survived: bool
    is_survived_when_healthy: bool


@handles(SetLocation)
def set_location(transaction: Transaction, command: SetLocation, context: Context) -> Result:
    """NOT_FOUND: `machine`. PERMISSION_DENIED: `machine`, a node or an agent names another machine than its own."""
    if command.location and not LOCATION.fullmatch(command.location):
        raise Refused(Code.INVALID_ARGUMENT, "location")
    key = command.name.encode()
    members = members_of(transaction)
    nodes = {each.name for each in members.values()}
    configured = record_of(transaction, command.name).configured
    if context.client_short.startswith("node/"):
        is_allowed = members[own_member(transaction, context)].name == command.name
        configured = command.location
    elif Role.OPERATOR in context.roles:
        is_allowed = True
    else:  # an agent has no say about a node, since that could move the leader
        is_allowed = name_of_agent(transaction, context.client_short) == command.name and command.name not in nodes
    if not is_allowed:
        raise Refused(Code.PERMISSION_DENIED, "machine")
    known = {*(name.encode() for name in nodes), *transaction.keys(MACHINES)}
    if key not in known:
        raise Refused(Code.NOT_FOUND, "machine")
    transaction.write(LOCATIONS, key, Location(command.location, configured))
    if transaction.count(LOCATIONS) > LOCATIONS_KEPT:
        for gone in [each for each in transaction.keys(LOCATIONS) if each not in known]:
            transaction.delete(LOCATIONS, gone)
    return context.change_result("location_changed", f"{command.name} {command.location}".strip())


def record_of(reads: Reads, name: str) -> Location:
    return reads.read(LOCATIONS, name.encode()) or NOWHERE


def locations_of_voters(reads: Reads) -> dict[str, str]:
    """The location of each voter by member id; empty for a voter without one."""
    return {key: record_of(reads, each.name).name for key, each in members_of(reads).items() if each.voter}


def preferred_location(reads: Reads) -> str:
    """Where the leader should be: as the setting says, or else where the majority is. Empty if anywhere."""
    settings = reads.read(SETTINGS, SINGLE)
    voters = locations_of_voters(reads)
    assert settings is not None, "every state has settings"
    majorities = (location for location, count in Counter(voters.values()).items() if 2 * count > len(voters))
    return settings.preferred_location or next(majorities, "")


def losses(reads: Reads, online: Collection[str]) -> list[Loss]:
    """What the loss of each location with a voter would mean, by name. `online` has member ids.

    A voter without a location may be anywhere, so it counts as lost with each.
    """
    voters = locations_of_voters(reads)
    found = []
    for location in sorted(set(voters.values()) - {""}):
        left = {key for key, each in voters.items() if each not in {location, ""}}
        found.append(Loss(location, 2 * len(left.intersection(online)) > len(voters), 2 * len(left) > len(voters)))
    return found
