"""Programs of two command versions side by side, and stored states of an older schema."""

from collections.abc import Iterable

import msgspec
import pytest

from cluster.state import migrations
from cluster.state.apply import State
from cluster.state.core.codec import pack, pack_group
from cluster.state.core.commands import VERSION
from cluster.state.core.errors import NewerCommand, NewerState
from cluster.state.core.fates import Fate, Restore
from cluster.state.core.records import SCHEMA_VERSION
from cluster.state.core.results import Code
from cluster.state.core.store import Table
from cluster.state.handlers import CURRENT
from cluster.state.members.commands import RaiseVersion, ReportMember
from cluster.state.members.versions import needed_version
from cluster.state.migrations import MIGRATIONS, Record, migrate_records
from cluster.state.settings.commands import SetSettings
from cluster.state.settings.declarations import SETTINGS_SINCE
from cluster.state.settings.records import Settings
from cluster.state.users.commands import AddUser
from cluster.state.users.records import USERS
from tests.support.state.fixtures import CLUSTER_ID, OPERATOR, Driver, new_state
from tests.support.versions import NEXT, Greet

NODE = f"watchword://{CLUSTER_ID}/node/{'0a' * 16}"


def risen() -> Driver:
    """A cluster of the next release, whose command version has risen."""
    state = new_state()
    driver = Driver(State.load(state.position, state.records(), NEXT))
    driver.run(ReportMember(NEXT.version, "next"), client=NODE)
    raise_version = pack(RaiseVersion(NEXT.version), request_id="r", client=NODE, version=NEXT.version)
    assert driver.entry([raise_version])[0][0].code is Code.OK
    return driver


def test_a_later_release_applies_what_this_one_refuses() -> None:
    driver = risen()
    position, records = driver.state.position, list(driver.state.records())
    greet = driver.packed(Greet("anna"))
    assert driver.entry([greet])[0][0].code is Code.OK
    assert driver.state.read(USERS, b"anna") is not None
    older = Driver(new_state())
    with pytest.raises(NewerCommand):
        older.entry([greet])
    with pytest.raises(NewerState, match=f"command version {NEXT.version}.*upgrade this node"):
        State.load(position, records)


def test_both_releases_agree_on_commands_that_both_know() -> None:
    older, state = Driver(new_state()), new_state()
    newer = Driver(State.load(state.position, state.records(), NEXT))
    for driver in (older, newer):
        driver.add_user("anna")
        driver.add_hotp("anna")
        driver.verify("anna", "755224")
    assert older.state.running_digest == newer.state.running_digest
    assert list(older.state.records()) == list(newer.state.records())


def test_the_next_vocabulary_is_one_version_more_and_leaves_this_one_as_it_is() -> None:
    assert (CURRENT.version, NEXT.version) == (VERSION, VERSION + 1)
    assert int(Greet.KIND) not in CURRENT.rows
    packed = pack_group([pack(AddUser("ben"), request_id="r", client=OPERATOR)])
    assert new_state().apply(2, 1, 0, [packed])[0][0].code is Code.OK


def test_a_later_field_is_stored_only_once_it_is_set(monkeypatch: pytest.MonkeyPatch) -> None:
    """Until then an older node can read the record."""
    monkeypatch.setattr("cluster.state.core.store.TABLES", {})
    # As if two settings had come after the first release.
    table = Table("settings", Settings, later_fields=2, restore=Restore.KEPT, break_in=Fate.HARMLESS)
    fields = len(Settings.__struct_fields__)
    *_, last_but_one, last = Settings.__struct_fields__
    other = {name: type(getattr(Settings(), name))(7) for name in (last_but_one, last)}  # numbers or texts
    for settings, stored in (
        (Settings(hotp_look_ahead=3), fields - 2),
        (Settings(**{last_but_one: other[last_but_one]}), fields - 1),
        (Settings(**{last: other[last]}), fields),
    ):
        packed = table.encode(settings)
        assert len(msgspec.msgpack.decode(packed)) == stored
        assert table.decode(packed) == settings


def test_a_later_setting_needs_its_version(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(SETTINGS_SINCE, "pin_initial_kept", VERSION + 1)
    assert needed_version(SetSettings((("pin_history", 1),))) == SetSettings.SINCE
    assert needed_version(SetSettings((("pin_history", 1), ("pin_initial_kept", 1)))) == VERSION + 1
    assert needed_version(SetSettings(())) == SetSettings.SINCE


def test_there_is_a_step_from_every_older_schema() -> None:
    assert set(MIGRATIONS) == set(range(1, SCHEMA_VERSION))


def renamed(records: Iterable[Record]) -> Iterable[Record]:
    for table, key, packed in records:
        yield ("users" if table == "persons" else table), key, packed


def later(records: Iterable[Record]) -> Iterable[Record]:
    """Add a millisecond to the time at which each user was added."""
    for table, key, packed in records:
        if table != "users":
            yield table, key, packed
        else:
            enabled, created_ms, *more = msgspec.msgpack.decode(packed)
            yield table, key, msgspec.msgpack.encode([enabled, created_ms + 1, *more])


def test_an_older_state_goes_through_every_step_in_order() -> None:
    driver = Driver(new_state())
    driver.add_user("anna")
    old = [("persons" if table == "users" else table, key, packed) for table, key, packed in driver.state.records()]
    steps = {1: renamed, 2: later}
    state = State.load(driver.state.position, migrate_records(old, 1, steps, 3))
    user, before = state.read(USERS, b"anna"), driver.state.read(USERS, b"anna")
    assert user is not None
    assert before is not None
    assert user.created_ms == before.created_ms + 1
    assert list(migrate_records(driver.state.records(), 3, steps, 3)) == list(driver.state.records()), "nothing to do"


def test_a_newer_schema_is_refused_by_name() -> None:
    with pytest.raises(NewerState, match=r"schema 7, and this program knows schemas up to 1; upgrade this node"):
        migrate_records([], 7, {}, 1)
    assert migrations.SCHEMA_VERSION == SCHEMA_VERSION
