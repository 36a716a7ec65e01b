"""Plans, applied to a model of the cluster: the result is the same, even after interruptions."""

from dataclasses import fields, replace

from hypothesis import given
from hypothesis import strategies as st

from cluster.state.users.fields import MAIL_BYTES_MAX
from connectors.directory.cluster import BATCH, batches, change_message
from connectors.directory.plan import Action, Change, KnownUser, plan, still_enabled
from connectors.directory.users import NAME_BYTES_MAX, DirectoryUser, Problem, Trouble, UserDetails
from watchword.client import REQUEST_BYTES_MAX

NOW_MS, REMOVE_AFTER_MS = 1_000_000, 1_000

NAMES = st.sampled_from(["anna", "berta", "carl", "dora", "emil"])
IDS = st.sampled_from(["1", "2", "3", "4", "5", "6"])
PEOPLE = st.builds(UserDetails, phone=st.sampled_from(["", "+493012345678", None]), enabled=st.booleans())


@st.composite
def directories(draw: st.DrawFn) -> dict[str, DirectoryUser]:
    """A directory in which all names are different."""
    names = draw(st.dictionaries(IDS, NAMES).map(lambda found: {name: key for key, name in found.items()}))
    return {key: DirectoryUser(key, name, draw(PEOPLE), active=draw(st.booleans())) for name, key in names.items()}


def whole(person: UserDetails) -> UserDetails:
    return replace(person, phone=person.phone or "", enabled=person.enabled is not False)


class Cluster:
    """A model of the cluster. `users`: by name. It refuses the same changes as the real cluster."""

    def __init__(self, known: list[KnownUser]) -> None:
        self.users = {each.user_id: each for each in known}

    def make(self, change: Change, now_ms: int = NOW_MS) -> None:
        there = self.users.get(change.former_user_id or change.user_id)
        if change.action is Action.REMOVE:
            assert there is not None
            del self.users[change.user_id]
        elif change.action is Action.DISABLE:
            assert there is not None
            assert not there.left_ms
            person = replace(there.person, enabled=there.person.enabled and "enabled" in there.overrides)
            self.users[change.user_id] = replace(there, left_ms=now_ms, person=person)
        elif change.action is Action.ADD:
            if there is not None:
                return  # refused: a person never gets another's tokens
            self.users[change.user_id] = KnownUser(change.id, change.user_id, whole(change.person))
        else:
            assert there is not None
            assert there.id == change.id
            if change.former_user_id:
                if change.user_id in self.users:
                    return  # refused
                del self.users[change.former_user_id]
            given = {
                each.name: value
                for each in fields(UserDetails)
                if (value := getattr(change.person, each.name)) is not None and each.name not in there.overrides
            }
            person = replace(there.person, **given)
            self.users[change.user_id] = replace(there, user_id=change.user_id, person=person, left_ms=0)

    def plan(self, directory: dict[str, DirectoryUser], now_ms: int = NOW_MS) -> tuple[Change, ...]:
        return plan(directory, self.users.values(), now_ms=now_ms, remove_after_ms=REMOVE_AFTER_MS)

    def follow(self, directory: dict[str, DirectoryUser]) -> None:
        """Make runs until nothing changes. Exchanged names need more than one."""
        for _ in range(len(directory) + 1):
            for change in self.plan(directory):
                self.make(change)


@given(directories(), directories(), st.integers(0, 12))
def test_an_interrupted_run_leads_to_the_same_result(
    before: dict[str, DirectoryUser], after: dict[str, DirectoryUser], stopped_at: int
) -> None:
    cluster = Cluster([])
    cluster.follow(before)
    for change in cluster.plan(after)[:stopped_at]:
        cluster.make(change)
    cluster.follow(after)
    exchanged = {each.user_id for each in cluster.plan(after)}
    for key, wanted in after.items():
        there = cluster.users.get(wanted.user_id)
        if wanted.user_id in exchanged:
            continue  # two people exchanged their names, which is refused until one of them gets a third name
        if there is None:
            assert not wanted.active, "an enabled person is missing"
            continue
        assert (there.id, there.left_ms) == (key, 0)
        assert wanted.person.find_differences(there.person) == UserDetails()
    for there in cluster.users.values():
        assert there.id in after or (there.left_ms and not there.person.enabled)


@given(directories(), st.sets(IDS))
def test_users_who_were_not_read_are_not_changed(before: dict[str, DirectoryUser], examined: set[str]) -> None:
    cluster = Cluster([])
    cluster.follow(before)
    changes = plan({}, cluster.users.values(), now_ms=NOW_MS, remove_after_ms=REMOVE_AFTER_MS, examined=examined)
    assert {change.id for change in changes} == {each.id for each in cluster.users.values()} & examined


def test_departed_users_are_disabled_and_later_removed() -> None:
    person = UserDetails(phone="", enabled=True)
    cluster = Cluster([])
    cluster.follow({"1": DirectoryUser("1", "anna", person)})
    (left,) = cluster.plan({})
    assert (left.action, left.departs) == (Action.DISABLE, True)
    cluster.make(left)
    assert cluster.plan({}, NOW_MS + REMOVE_AFTER_MS - 1) == ()
    (removed,) = cluster.plan({}, NOW_MS + REMOVE_AFTER_MS)
    assert (removed.action, removed.departs) == (Action.REMOVE, True)
    kept = KnownUser("1", "anna", person, frozenset({"enabled"}), left_ms=1)
    assert Cluster([kept]).plan({}, NOW_MS + REMOVE_AFTER_MS) == (), "an operator has enabled the user again"
    assert still_enabled({}, [kept]) == (Problem("anna", Trouble.STAYS),), "the operator is not informed"
    assert still_enabled({"1": DirectoryUser("1", "anna", person)}, [kept]) == ()
    # A new person has the same name: the old user is removed first, with the tokens.
    assert [change.action for change in cluster.plan({"2": DirectoryUser("2", "anna", person)})] == [
        Action.REMOVE,
        Action.ADD,
    ]
    # The same person comes back.
    (back,) = cluster.plan({"1": DirectoryUser("1", "anna", person)})
    assert (back.action, back.person) == (Action.CHANGE, UserDetails(enabled=True))


def test_overridden_values_are_not_changed() -> None:
    known = KnownUser("1", "anna", UserDetails(phone="+4930", enabled=False), frozenset({"phone", "enabled"}))
    assert Cluster([known]).plan({"1": DirectoryUser("1", "anna", UserDetails(phone="+4940", enabled=True))}) == ()


def test_the_first_phone_number_causes_a_welcome() -> None:
    cluster = Cluster([])
    cluster.follow({"1": DirectoryUser("1", "anna", UserDetails(phone="", enabled=True), welcome=True)})
    for phone, welcome in (("+4930", True), ("+4940", False)):
        directory = {"1": DirectoryUser("1", "anna", UserDetails(phone=phone, enabled=True), welcome=True)}
        (change,) = cluster.plan(directory)
        assert change.welcome is welcome
        cluster.make(change)


def test_the_first_mail_address_causes_a_welcome() -> None:
    """A new phone number does not cause a welcome mail here, since there was one already."""
    cluster = Cluster([])
    cluster.follow({"1": DirectoryUser("1", "anna", UserDetails(phone="+4930", mail="", enabled=False), welcome=True)})
    steps = [("a@b", False, True), ("a@b", True, True), ("c@d", True, False), ("c@d", False, False)]
    for mail, enabled, welcome in steps:
        person = UserDetails(phone="+4930", mail=mail, enabled=enabled)
        (change,) = cluster.plan({"1": DirectoryUser("1", "anna", person, welcome=True)})
        assert change.welcome is welcome
        cluster.make(change)


def test_notifications_that_are_switched_on_cause_a_welcome() -> None:
    """For example, if the first run was made without mail, as a trial."""
    known = KnownUser("1", "anna", UserDetails(phone="+4930", mail="a@b", notify=False, enabled=True))
    person = UserDetails(phone="+4930", mail="a@b", notify=True, enabled=True)
    (change,) = Cluster([known]).plan({"1": DirectoryUser("1", "anna", person, welcome=True)})
    assert change.welcome


def test_a_chain_of_new_names_needs_one_run() -> None:
    person = UserDetails(phone="", enabled=True)
    cluster = Cluster([])
    cluster.follow(
        {
            "1": DirectoryUser("1", "anna", person),
            "2": DirectoryUser("2", "berta", person),
            "3": DirectoryUser("3", "dora", person),
        }
    )
    after = {"1": "berta", "2": "carl", "3": "anna", "4": "dora"}
    changes = cluster.plan({key: DirectoryUser(key, name, person) for key, name in after.items()})
    assert [change.user_id for change in changes] == ["carl", "berta", "anna", "dora"]
    for change in changes:
        cluster.make(change)
    assert {there.id: name for name, there in cluster.users.items()} == after


def test_a_batch_has_one_kind_of_action_and_fits_into_a_call() -> None:
    changes = [
        Change(Action.REMOVE, "0", "x"),
        *(Change(Action.ADD, str(number), "") for number in range(2 * BATCH + 1)),
    ]
    assert [len(batch) for batch in batches(changes)] == [1, BATCH, BATCH, 1]
    assert [change for batch in batches(changes) for change in batch] == changes
    name, text = "n" * NAME_BYTES_MAX, "t" * MAIL_BYTES_MAX
    person = UserDetails(
        phone="+" + "1" * 31, backup_phone="+" + "1" * 31, mail=text, group=text, language=text, method=4
    )
    longest = change_message(Change(Action.CHANGE, "i" * 128, name, person, former_user_id=name))
    assert BATCH * longest.ByteSize() < REQUEST_BYTES_MAX - 1000


def test_by_names_only_a_user_whose_entry_is_gone_passes_to_a_new_one() -> None:
    person = UserDetails(enabled=True)
    known = [KnownUser("1", "anna", person), KnownUser("2", "berta", person)]
    wanted = {key: DirectoryUser(key, name, person) for key, name in (("3", "anna"), ("2", "carl"), ("4", "berta"))}
    changes = plan(wanted, known, now_ms=NOW_MS, remove_after_ms=REMOVE_AFTER_MS, by_names=True)
    assert [(each.action, each.id, each.former_id) for each in changes] == [
        (Action.CHANGE, "3", "1"),
        (Action.CHANGE, "2", ""),
        (Action.ADD, "4", ""),
    ]


def test_by_names_a_leaver_passes_on_only_if_an_operator_has_enabled_the_user() -> None:
    wanted = {"2": DirectoryUser("2", "anna", UserDetails(enabled=True))}
    for enabled, actions in ((False, [Action.REMOVE, Action.ADD]), (True, [Action.CHANGE])):
        known = [KnownUser("1", "anna", UserDetails(enabled=enabled), left_ms=NOW_MS)]
        changes = plan(wanted, known, now_ms=NOW_MS, remove_after_ms=REMOVE_AFTER_MS, by_names=True)
        assert [each.action for each in changes] == actions


def test_the_cluster_is_told_when_the_directory_agrees_that_a_user_is_enabled() -> None:
    def changes(*, here: bool, there: bool) -> tuple[Change, ...]:
        known = KnownUser("1", "anna", UserDetails(enabled=here), frozenset({"enabled"}))
        return Cluster([known]).plan({"1": DirectoryUser("1", "anna", UserDetails(enabled=there), welcome=True)})

    assert changes(here=True, there=True) == (Change(Action.CHANGE, "1", "anna", UserDetails(enabled=True)),)
    assert changes(here=True, there=False) == changes(here=False, there=True) == changes(here=False, there=False) == ()
