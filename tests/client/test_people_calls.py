"""What the client makes of the answers about users' details."""

from tests.support.client.fake_cluster import FakeCluster, FakeNode
from watchword.client import Client
from watchword.v1.people_pb2 import Person, PersonChange, PersonResult, PutPeopleResponse


async def test_a_planned_change_unpacks_into_the_four_values_of_earlier_releases(fake_cluster: FakeCluster) -> None:
    node = FakeNode(fake_cluster.authority)
    fake_cluster.nodes.append(node)
    old_values = Person(phone="+4915550100")
    result = PersonResult(exists=True, changed_fields=["phone"], old_values=old_values, phone_stays_delayed=True)
    node.answers["CheckPeople"] = [PutPeopleResponse(results=[result])]
    async with Client(fake_cluster.profile()) as client:
        (planned,) = await client.plan_people([PersonChange(user_id="alice")])
    assert tuple(planned) == (None, "changed", ("phone",), False)
    assert (planned.old_values, planned.phone_stays_delayed) == (old_values, True)
