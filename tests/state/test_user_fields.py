"""The table of a user's fields agrees with the record and the gRPC API, and follows the command versions."""

import pytest

from cluster.state.users.fields import ENABLED, FIELDS, TYPED_FIELDS, parser_of, version_needed_by
from cluster.state.users.records import UserDetails
from watchword.v1 import people_pb2


def test_the_record_and_the_api_have_every_field() -> None:
    in_api = people_pb2.Person.DESCRIPTOR.fields_by_name
    assert set(FIELDS) == set(in_api)
    assert set(FIELDS) - set(UserDetails.__struct_fields__) == {ENABLED}
    assert all(in_api[name].type == in_api[name].TYPE_STRING for name in TYPED_FIELDS)


@pytest.mark.parametrize("name", FIELDS)
def test_a_field_exists_from_its_command_version_on(name: str) -> None:
    since = FIELDS[name].since
    assert version_needed_by([(name, "")]) == since
    assert [version for version in range(5, 10) if parser_of(name, version)] == list(range(since, 10))
