"""Display names from directories and files are cleaned up, and never keep a user from being added."""

import pytest

from cluster.state.users.fields import FIELDS
from connectors.directory.options import AttributeOptions, ItemOptions
from connectors.directory.users import Entry, desired_users
from connectors.display_names import display_name


@pytest.mark.parametrize(
    ("text", "name"),
    [(" Anna\r\n  Müller\t", "Anna Müller"), ("An\u202ena\x00", "Anna"), ("x" + "ü" * 200, "x" + "ü" * 127), ("", "")],
)
def test_the_cluster_accepts_every_cleaned_name(text: str, name: str) -> None:
    assert FIELDS["display_name"].parse(display_name(text)) == name


@pytest.mark.parametrize(("names", "name"), [(("displayName", "cn"), "Anna Müller"), (("sn",), ""), ((), None)])
def test_the_directory_supplies_the_name(names: tuple[str, ...], name: str | None) -> None:
    entry = Entry("1", {"uid": ("anna",), "cn": ("Anna  Müller",)})
    attributes = AttributeOptions(user_name=("uid",), display_name=names)
    found = desired_users([(ItemOptions("all"), [entry])], attributes, {})
    assert found.people["1"].person.display_name == name


def test_the_directory_supplies_the_first_and_last_name() -> None:
    entry = Entry("1", {"uid": ("anna",), "givenname": (" Anna",), "sn": ("ü" * 100,)})
    user = desired_users([(ItemOptions("all"), [entry])], AttributeOptions(user_name=("uid",)), {}).people["1"].person
    assert (user.given_name, FIELDS["family_name"].parse(user.family_name)) == ("Anna", "ü" * 64)
