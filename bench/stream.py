"""Sign-ins through the Python client, which sends them on a stream."""

from collections.abc import Awaitable, Callable, Sequence

from bench.cluster_under_test import CLIENT, ClusterUnderTest
from bench.population import IdleUsers
from cluster.node.bootstrap import CA_FILE
from watchword.client import Client
from watchword.coalesce import CoalescingVerifier
from watchword.profile import Profile


def profile_of(cluster: ClusterUnderTest, name: str) -> Profile:
    """A client's profile with a single node."""
    return Profile(
        (cluster.endpoints[name],),
        cluster.directory / name / CA_FILE,
        cluster.directory / f"{CLIENT}.pem",
        cluster.directory / f"{CLIENT}.key",
    )


def streaming(idle: IdleUsers, verifiers: Sequence[CoalescingVerifier | Client]) -> Callable[[int], Awaitable[None]]:
    """Makes a function for `closed_loop`, which signs a person in on a stream and expects acceptance."""

    async def sign_in(caller: int) -> None:
        person = idle.take()
        verifier = verifiers[caller % len(verifiers)]
        answer = await verifier.verify(person.user_id, person.next_code(), application="bench", address="192.0.2.1")
        assert answer.accepted, f"a right code was rejected: {answer.reason}"
        idle.put_back(person)

    return sign_in
