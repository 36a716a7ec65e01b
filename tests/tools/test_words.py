"""Errors name options and arguments instead of fields of the gRPC interface."""

import json

import pytest

from cluster.services.errors import invalid
from tests.support.client.fake_cluster import FakeNode
from tests.tools.in_process import Run, node, watchword
from tools.words import use_command_line_name

__all__ = ["node", "watchword"]  # fixtures


def test_an_error_names_the_option_and_its_json_the_field(watchword: Run, node: FakeNode) -> None:
    node.answers["AddUser"] = [invalid("user_id", "must not contain control or invisible characters")]
    code, _, err = watchword("user", "add", "bad")
    assert code == 2
    assert err == "watchword: USER: must not contain control or invisible characters: correct USER\n"
    code, _, err = watchword("user", "add", "bad", "--json")
    document = json.loads(err)
    assert (document["field"], document["message"].split(":")[0], document["advice"]) == (
        "user_id",
        "USER",
        "correct USER",
    )


@pytest.mark.parametrize(
    ("field", "text", "told"),
    [
        ("kinds", "kinds: must be of verify", "--kind: must be of verify"),
        ("since_ms", "correct since_ms", "correct --since"),
        ("name", "name is there twice", "NAME is there twice"),
        ("name", "names are many", "names are many"),
        ("lockout_failures", "lockout_failures: must be 1 to 100", "lockout_failures: must be 1 to 100"),
        ("user_id", "the user_id is elsewhere", "the user_id is elsewhere"),
    ],
)
def test_only_the_fields_own_name_is_translated(field: str, text: str, told: str) -> None:
    assert use_command_line_name(field, text) == told
