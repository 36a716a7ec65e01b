"""A state whose members have locations."""

from cluster.state.clients.records import IssuingKey
from cluster.state.core.commands import VERSION
from cluster.state.core.records import ClusterIdentity, Role
from cluster.state.core.results import Code
from cluster.state.genesis import genesis
from cluster.state.members.commands import SetLocation
from cluster.state.members.records import Member
from tests.support.state.fixtures import CLUSTER_ID, OPERATOR, START_MS
from tests.support.state.site import Site


def member(number: int) -> str:
    return f"{number:02}" * 16


def located(*places: str) -> Site:
    """A state with node-1, node-2 and so on at these locations."""
    numbers = range(1, len(places) + 1)
    site = Site(
        genesis(
            cluster=ClusterIdentity(CLUSTER_ID, 1, "1c" * 16, START_MS, VERSION),
            members={member(each): Member(f"node-{each}", f"h{each}:2", f"h{each}:1") for each in numbers},
            roles={OPERATOR: [Role.OPERATOR]},
            issuing_key=IssuingKey(b"private", b"certificate", b"root"),
            digest_key=bytes(32),
        )
    )
    for number, place in zip(numbers, places, strict=True):
        assert not place or site.run(SetLocation(f"node-{number}", place)).code is Code.OK
    return site
