"""A PIN must not be part of the user's phone number, and the check must not reveal the number."""

import grpc
import pytest

from cluster.services.challenges.phones import dialled_digits
from tests.services.pin_user import PIN, alice, change, code, error_of, hashes, node
from tests.support.services.running_server import RunningServer, reason_of
from watchword.v1.authentication_pb2 import DECISION_ACCEPT, DECISION_REJECT
from watchword.v1.people_pb2 import Person, PersonChange, PutPeopleRequest
from watchword.v1.people_pb2_grpc import PeopleStub

__all__ = ["alice", "hashes", "node"]


async def test_a_part_of_the_phone_number_is_refused_only_after_a_right_pin_and_code(
    server: RunningServer,
    alice: str,
) -> None:
    """Otherwise a front end could find the digits of the number by trying PINs."""
    change_ = PersonChange(user_id="alice", person=Person(phone="+493017268249"))
    answer = await PeopleStub(server.channel("operator")).PutPeople(PutPeopleRequest(request_id="p", changes=[change_]))
    assert not answer.results[0].HasField("error")
    assert (await change(server, "1357", code(0), "7268", "1")).decision == DECISION_REJECT
    error = await error_of(change(server, PIN, code(0), "7268", "2"))
    assert (error.code(), reason_of(error)) == (grpc.StatusCode.FAILED_PRECONDITION, "PIN_USED_BEFORE")
    assert (await change(server, PIN, code(0), "9753", "3")).decision == DECISION_ACCEPT, (
        "the refused change did not use up its code"
    )


@pytest.mark.parametrize(
    ("phone", "digits"),
    [
        ("+493012345678x90", ("493012345678", "03012345678", "90")),
        ("+16502530000", ("16502530000", "6502530000")),
        ("+390612345678", ("390612345678", "0612345678")),
        ("+999123456", ("999123456",)),
        ("anything", ()),
    ],
)
def test_a_number_is_dialled_in_two_ways(phone: str, digits: tuple[str, ...]) -> None:
    assert dialled_digits(phone) == digits
