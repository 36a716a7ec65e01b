"""Memberships in local groups."""

from cluster.state.core.results import Code
from cluster.state.core.sourced_groups import SourcedGroup
from cluster.state.rules.known_groups import Membership, Purpose, membership
from cluster.state.users.commands import DeleteUser, PutUser, SetMembership
from cluster.state.users.reads import get_details
from tests.state.company import SCOPED, Company
from tests.support.state.fixtures import reloaded
from tests.support.state.former_side import list_kinds


def groups(company, user_id):
    return set(get_details(company.state, user_id).groups)


def test_writing_the_released_fields_leaves_other_memberships_alone():
    company = Company()
    company.user("lena", group="Sales; Paris")
    assert company.ok(SetMembership("lena", "VPN", True)).events[0].subject == "VPN"
    assert not company.ok(SetMembership("lena", "vpn", True)).events
    company.ok(SetMembership("lena", "sales", False))
    assert groups(company, "lena") == {"Paris", "VPN"}
    company.ok(PutUser("lena", values=(("further_groups", ""), ("group", "Legal"))))
    company.state = reloaded(company.state)
    assert groups(company, "lena") == {"Legal", "VPN"}
    company.ok(DeleteUser("lena"))
    company.ok(PutUser("lena"))
    assert not groups(company, "lena")


def test_a_directory_still_takes_away_the_groups_that_it_gave():
    company = Company()
    company.from_directory("inside", further_groups="Admins")
    company.ok(SetMembership("inside", "VPN", True))
    assert company.run(SetMembership("inside", "Admins", False)).field == "group_managed", "it was not refused"
    company.from_directory("renamed", former="inside", further_groups="")
    assert groups(company, "renamed") == {"VPN"}


def test_a_local_membership_gives_nothing_that_is_tied_to_a_directorys_group():
    company = Company()
    for name in ("Berlin", "directory:Berlin", "Domain Admins"):
        company.ok(SetMembership("outside", name, True))
    assert (company.unlocks("outside", SCOPED), company.unlocks("outside")) == ("outside_scope", "OK")
    for text, expected in (("directory:Berlin", Membership.NO), ("local:Berlin", Membership.YES)):
        assert membership(company.state, SourcedGroup.parse(text), "outside", company.now_ms, Purpose.CLAIM) is expected
    company.ok(SetMembership("outside", "Board", True))
    assert company.unlocks("outside") == "protected_user"


def test_a_failover_lists_a_removal_that_it_has_lost():
    company = Company()
    company.ok(SetMembership("inside", "VPN", True))
    new = reloaded(company.state)
    company.ok(SetMembership("inside", "VPN", False))
    assert list_kinds(new, company.state, new, company.now_ms) == [("group_left", False)]
    assert list_kinds(company.state, new, company.state, company.now_ms) == [("group_joined", False)]


def test_wrong_names_and_too_many_groups_are_refused():
    company = Company()
    for name in ("", " VPN", "VPN; Admins", "a\tb", "x" * 129):
        assert company.run(SetMembership("inside", name, True)).code is Code.INVALID_ARGUMENT, "it was not refused"
    assert company.run(SetMembership("nobody", "VPN", True)).code is Code.NOT_FOUND
    assert company.run(SetMembership("inside", "Berlin", False)).field == "not_in_group", "it was not refused"
    results = [company.run(SetMembership("inside", each * 128, True)).field for each in "abcdefgh"]
    assert results == [""] * 7 + ["user_groups_max"], "it was not refused"
