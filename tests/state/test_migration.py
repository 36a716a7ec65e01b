"""Every cluster gets a new cluster's protection: when its version rises to 15, and in a restore of an earlier state."""

import os

import pytest
from msgspec.structs import asdict

from cluster.node.consensus.versions import find_due_version_rise
from cluster.node.restore.restored_node import begin_incarnation
from cluster.node.restore.source import BACKUP
from cluster.node.restore.state_copy import RecoveredState
from cluster.services.site.file_facts import has_directories_apart
from cluster.state.core.commands import VERSION
from cluster.state.core.records import Role
from cluster.state.core.results import Code
from cluster.state.genesis import FIRST_SETTINGS
from cluster.state.invariants import find_violations
from cluster.state.members.commands import ReportMember
from cluster.state.restored_state import Options
from cluster.state.settings.commands import SetSettings
from cluster.state.settings.declarations import DECLARATIONS, OFFERED, Settings, unsafe_settings
from cluster.state.staff.commands import SetUserRole
from cluster.state.staff.records import STAFF
from cluster.state.users.commands import AddUser
from tests.support.state.fixtures import new_state, reloaded
from tests.support.state.restored import MEMBER
from tests.support.state.site import NODE, PREFIX, Site

LEFT_ALONE = {"lockout_window_ms", "directory_lockout_threshold"}
RETIRED = sorted(DECLARATIONS.keys() - OFFERED.keys())
APART = b"[directory]\ncheck_passwords = false\n[[directory.items]]\n[directories.passwords]\n"
UNSAFE = "it has kept an unsafe value"


def old_site(version=14, **settings):
    return Site(new_state(Settings(**settings), command_version=version))


def rise(site):
    site.ok(ReportMember(VERSION, "0.11.0"), client=NODE)
    return site.ok(find_due_version_rise(site.state), client=NODE).events


def restore(site):
    """The events come with the first report of the restored node."""
    recovered = RecoveredState(BACKUP, "one.backup", site.state, site.state.identity, highest_incarnation=1)
    restoration = begin_incarnation(recovered, MEMBER, 0, Options(), os.urandom, site.now_ms)
    site.state = reloaded(restoration.state)
    node = f"{PREFIX}node/{restoration.member_id}"
    events = site.ok(ReportMember(VERSION, "0.11.0"), client=node).events
    assert subjects(events) == list(restoration.closed.migrated), UNSAFE
    assert site.ok(ReportMember(VERSION, "0.11.1"), client=node).events == (), "they are announced once"
    return events


def subjects(events):
    return [event.subject for event in events if event.kind == "cluster_migrated"]


@pytest.fixture(params=[rise, restore])
def migrate(request):
    return request.param


@pytest.mark.parametrize("version", range(5, 15))
def test_the_oldest_settings_become_those_of_a_new_cluster(migrate, version):
    site = old_site(version)
    changes = subjects(migrate(site))
    differing = {name for name, value in asdict(site.state.settings).items() if value != getattr(FIRST_SETTINGS, name)}
    assert differing == LEFT_ALONE, UNSAFE
    assert list(unsafe_settings(site.state.settings, VERSION)) == []
    changed = {name for name, each in DECLARATIONS.items() if each.default != each.initial} - LEFT_ALONE
    assert sorted(change.partition(" ")[0] for change in changes) == sorted(changed)
    assert "lenient_directory is now off, and is retired" in changes
    assert "long_locks is now on; to undo this: watchword settings set long_locks off" in changes
    assert list(find_violations(site.state)) == []


def test_an_operators_own_values_stay(migrate):
    own = {"failure_budget_hour": 7, "call_expects": 3, "push_services": "push.example.org", "disconnects_max": 37}
    site = old_site(directory_lockout_threshold=10, **own)
    named = {change.partition(" ")[0] for change in subjects(migrate(site))}
    assert {name: getattr(site.state.settings, name) for name in own} == own
    assert site.state.settings.follow_directory_lockout == 0
    assert named.isdisjoint({*own, "follow_directory_lockout"})


@pytest.mark.parametrize(("file", "expected"), [(APART, 1), (b"[directory]\n[[directory.items]]\n", 0), (b"[", 0)])
def test_passwords_by_name_stays_only_if_another_directory_checks_the_passwords(migrate, file, expected):
    site = old_site()
    assert site.activate(file).code is Code.OK
    migrate(site)
    assert site.state.settings.passwords_by_name == expected, "every user of this site is locked out"


@pytest.mark.parametrize(
    "file",
    [
        b"",
        b"[directory]\ncheck_passwords = false\n[[directory.items]]\n",  # no directory checks passwords
        b"[directory]\ncheck_passwords = false\n[directories.other]\n",  # the first one supplies no users
        b"directory = 1\ndirectories = []",
    ],
)
def test_other_sites_have_no_directories_apart(file):
    assert not has_directories_apart(file)


def test_staff_from_before_0_3_get_the_present_rules_for_devices(migrate):
    site = old_site(6)
    site.ok(AddUser("olga"))
    site.ok(SetUserRole("olga", Role.OPERATOR))
    assert not site.state.read(STAFF, b"olga").strict
    assert "watchword user approve USER" in subjects(migrate(site))[-1]
    assert site.state.read(STAFF, b"olga").strict, UNSAFE


def test_a_choice_that_was_undone_survives_a_restore_and_is_named_as_unsafe():
    site = old_site()
    rise(site)
    site.ok(SetSettings((("call_expects", 1), ("long_locks", 0))))
    assert subjects(restore(site)) == []
    assert [name for name, _ in unsafe_settings(site.state.settings, VERSION)] == ["call_expects", "long_locks"]


def test_a_held_version_keeps_the_settings_and_names_the_remedy():
    site = old_site(version_rise_held=1)
    site.ok(ReportMember(VERSION, "0.11.0"), client=NODE)
    assert find_due_version_rise(site.state) is None
    assert "version_rise_held off" in dict(unsafe_settings(site.state.settings, 14))["lenient_directory"]


@pytest.mark.parametrize("name", RETIRED)
def test_a_retired_setting_takes_only_its_safe_value(name):
    site = Site()
    declared = DECLARATIONS[name]
    assert site.run(SetSettings(((name, declared.default),))).field == name, UNSAFE
    site.ok(SetSettings(((name, declared.initial),)))
    assert site.state.settings == FIRST_SETTINGS


def test_eleven_settings_are_retired():
    assert len(RETIRED) == 11
