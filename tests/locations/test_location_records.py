"""Locations in the state: who may set them, which one is preferred, and whose loss the cluster survives."""

import pytest

from cluster.node.configuration.options import load_configuration, parse_configuration
from cluster.node.consensus.versions import find_due_location
from cluster.node.errors import ConfigurationError
from cluster.state.core.results import Code
from cluster.state.members import locations
from cluster.state.members.commands import SetLocation
from cluster.state.members.records import LOCATIONS, LOCATIONS_KEPT
from cluster.state.settings.commands import SetSettings
from cluster.state.site.commands import RemoveMachine
from tests.locations.members import located, member
from tests.support.state.fixtures import new_state, reloaded
from tests.support.state.site import PREFIX
from tools.main import run


@pytest.mark.parametrize(
    ("places", "offline", "now", "when_healthy"),
    [
        ("aaa", (), "", ""),
        ("aab", (), "b", "b"),
        ("aab", (1,), "", "b"),
        ("aabb", (), "", ""),
        ("abc", (), "abc", "abc"),
        ("aabbc", (1,), "ac", "abc"),
        ("ab ", (), "", ""),
        ("   ", (), "", ""),
    ],
)
def test_a_loss_is_survived_if_a_majority_is_online_elsewhere(places, offline, now, when_healthy):
    online = [member(each) for each in range(1, len(places) + 1) if each not in offline]
    found = locations.losses(reloaded(located(*map(str.strip, places)).state), online)
    assert [each.location for each in found] == sorted(set(places) - {" "})
    assert "".join(each.location for each in found if each.is_survived) == now, "a wrong promise"
    assert "".join(each.location for each in found if each.is_survived_when_healthy) == when_healthy


def test_the_location_of_the_majority_is_preferred_unless_the_setting_names_one():
    layouts = ("aab", "aabb", "abc", "a  ", "   ")
    assert [locations.preferred_location(located(*map(str.strip, each)).state) for each in layouts] == [
        "a",
        "",
        "",
        "",
        "",
    ]
    site = located(*"aab")
    assert site.run(SetSettings((("preferred_location", "b"),))).code is Code.OK
    assert locations.preferred_location(site.state) == "b"


def test_a_node_or_a_machine_without_one_sets_only_its_own_location():
    site, node = located("", ""), f"{PREFIX}node/{member(1)}"
    dmz, beside_node = site.add_machine("dmz"), site.add_machine("node-2")
    for client, name in ((node, "node-2"), (dmz, "node-1"), (dmz, "node-2"), (beside_node, "node-2"), (node, "dmz")):
        assert site.run(SetLocation(name, "a"), client=client).code is Code.PERMISSION_DENIED, "another's was set"
    site.add_machine("other")
    assert site.run(SetLocation("other", "a"), client=dmz).code is Code.PERMISSION_DENIED, "another's was set"
    for client, name in ((node, "node-1"), (dmz, "dmz")):
        assert site.run(SetLocation(name, "a"), client=client).code is Code.OK
    assert site.run(SetLocation("unknown", "a")).code is Code.NOT_FOUND
    assert {site.run(SetLocation("dmz", each)).field for each in ("East", "a b", "a" * 33, "a\n")} == {"location"}


def test_a_node_reports_its_configured_location_once_and_so_does_not_undo_an_operator():
    site, node = located(""), f"{PREFIX}node/{member(1)}"
    assert find_due_location(site.state, member(1), "") is None
    assert find_due_location(new_state(command_version=6), "0a" * 16, "a") is None, "older nodes would stop"
    site.run(find_due_location(site.state, member(1), "a"), client=node)
    site.run(SetLocation("node-1", "b"))
    assert find_due_location(site.state, member(1), "a") is None, "the operator is overruled"
    site.run(find_due_location(site.state, member(1), "c"), client=node)
    assert locations.locations_of_voters(site.state) == {member(1): "c"}


def test_the_locations_of_removed_machines_do_not_pile_up():
    site = located("a")
    for number in range(LOCATIONS_KEPT + 1):
        site.add_machine(f"m{number}")
        site.run(SetLocation(f"m{number}", "b"))
        site.run(RemoveMachine(f"m{number}"))
    assert site.state.count(LOCATIONS) < LOCATIONS_KEPT
    assert locations.locations_of_voters(site.state) == {member(1): "a"}


def test_init_writes_the_location_and_a_wrong_one_is_refused(tmp_path):
    words = [
        "init",
        "--write-kek",
        str(tmp_path / "kek"),
        "--dir",
        str(tmp_path / "node"),
        "--address",
        "127.0.0.1:7400",
        "--location",
    ]
    assert (run([*words, 'East"']), run([*words, "east"])) == (2, 0)
    path = tmp_path / "node" / "watchword.toml"
    assert load_configuration(path).options.location == "east"
    with pytest.raises(ConfigurationError, match="lowercase"):
        parse_configuration(path.read_text().replace('"east"', '"East"'), path)
