"""Finding people: by any part of what is known of them, by group and by state, and after every change."""

from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from random import Random

import pytest

from cluster.services.rules import dry_run, policies, population, traits
from cluster.services.rules.rule_file import rules_in
from cluster.services.staff import user_index
from cluster.services.staff.user_index import (
    BLOCKED,
    DISABLED,
    IS_STAFF,
    LINK_UNUSED,
    LOCKED,
    NEVER_SIGNED_IN,
    NO_FACTOR,
    NO_PIN,
    STATES,
    Found,
    UserIndex,
    build_search,
)
from cluster.state.clients.commands import AcquireLease
from cluster.state.core.records import Role
from cluster.state.core.rule_index import RuleIndex
from cluster.state.settings.commands import SetSettings
from cluster.state.sign_in import working_factors
from cluster.state.staff.commands import SetUserRole
from cluster.state.tokens.commands import DisableToken
from cluster.state.users.commands import BlockUser, DeleteUser, DisableUser, ForgetUser, PutUser, SetGroupMethods
from cluster.state.users.records import Method
from tests.services.steps import done
from tests.support.state.directory import Directory
from tests.support.state.fixtures import Driver, new_state
from tests.support.state.phones import CALLER, ROLES
from tests.support.state.user_details import Desk


class Search:
    def __init__(self, driver: Driver) -> None:
        self.driver, self.index = driver, UserIndex()

    def page(self, text: str = "", group: str = "", *states: int, after: str = "", limit: int = 100) -> Found:
        done(self.index.refresh(self.driver.state))
        search = build_search(text, group, states)
        return done(self.index.find(self.driver.state, search, after, limit, self.driver.now_ms))

    def __call__(self, text: str = "", group: str = "", *states: int) -> list[str]:
        found = self.page(text, group, *states)
        assert found.total == len(found.user_ids)
        return list(found.user_ids)


@pytest.fixture
def search() -> Search:
    driver = Driver(new_state(roles=ROLES))
    for name, values in {
        "anna.berg": {"mail": "Anna.Berg@example.org", "phone": "+493023125001", "group": "Sales"},
        "ben": {"mail": "b.berger@example.com", "backup_phone": "+4915112345678", "further_groups": "VPN; Sales"},
        "carla": {"display_name": "Carla Müller-Søndergaard"},
        "jürgen": {"mail": "jm@example.org", "group": "Staff;VPN"},
    }.items():
        driver.run(PutUser(name, values=tuple(values.items())))
    return Search(driver)


@pytest.mark.parametrize(
    ("text", "people"),
    [
        ("", ["anna.berg", "ben", "carla", "jürgen"]),
        ("BERG", ["anna.berg", "ben"]),
        ("berg example.org", ["anna.berg"]),
        ("JÜRG", ["jürgen"]),
        ("ju\u0308rg", ["jürgen"]),
        ("030 2312 50", ["anna.berg"]),
        ("+49 30 2312", ["anna.berg"]),
        ("0049 (151) 123-456", ["ben"]),
        ("(030) 2312 50", ["anna.berg"]),
        ("5001", ["anna.berg"]),
        *((each, ["carla"]) for each in ("MÜLLER", "mueller", "muller carla", "sondergaard")),
        ("sales", []),
        ("x", ["anna.berg", "ben", "jürgen"]),
        ("nobody", []),
        ("\n", ["anna.berg", "ben", "carla", "jürgen"]),
    ],
)
def test_any_part_of_name_mail_and_phone(search: Search, text: str, people: list[str]) -> None:
    assert search(text) == people


def test_groups_are_found_by_their_whole_name(search: Search) -> None:
    assert (search("", "sales"), search("", "VPN"), search("", "sale")) == (["anna.berg", "ben"], ["ben", "jürgen"], [])


def test_each_change_is_found_at_once(search: Search) -> None:
    assert search("berg") == ["anna.berg", "ben"]
    search.driver.run(PutUser("ben", values=(("mail", ""),)))
    search.driver.run(DeleteUser("anna.berg"))
    search.driver.run(PutUser("carla", values=(("mail", "carla@berg.example"),)))
    assert (search("berg"), search("", "sales")) == (["carla"], ["ben"])


def test_pages_have_everybody_once_and_the_total(search: Search) -> None:
    for number in range(700):  # the tables grow meanwhile, so that their pieces are split
        search.driver.add_user(f"user{number:03}")
    for text in ("", "r", "user"):
        found, after = [], ""
        while True:
            page = search.page(text, after=after, limit=97)
            found += page.user_ids
            if page.is_last:
                break
            after = page.user_ids[-1]
        assert found == sorted(set(found), key=str.encode)
        assert page.total == len(found) >= 700


def test_states() -> None:
    driver = Driver(new_state(roles=ROLES))
    search = Search(driver)
    for name in ("blocked", "disabled", "fine", "locked", "phone", "staff"):
        driver.add_user(name)
        driver.add_totp(name, name.encode() * 5)
        assert driver.verify(name, driver.totp(secret=name.encode() * 5)).token_id
    driver.add_user("new")
    driver.run(BlockUser("blocked", 3600, "lost"))
    driver.run(DisableUser("disabled"))
    driver.fail("locked", 5)
    driver.run(SetUserRole("staff", Role.AUDITOR))
    (token,) = driver.state.read(user_index.USERS, b"phone").token_ids  # type: ignore[union-attr]
    driver.run(DisableToken(token))
    found = {which: search("", "", which) for which in STATES}
    assert found == {
        LOCKED: ["locked"],
        BLOCKED: ["blocked"],
        DISABLED: ["disabled"],
        NO_FACTOR: ["new", "phone"],
        NO_PIN: [],
        LINK_UNUSED: [],
        NEVER_SIGNED_IN: ["new"],
        IS_STAFF: ["staff"],
    }
    assert done(search.index.count(driver.state, driver.now_ms)) == {
        which: len(names) for which, names in found.items()
    }
    for name in ("locked", "new", "phone", "fine"):
        states = search.index.states_of(driver.state, name, driver.now_ms)
        assert states == [which for which, names in found.items() if name in names]
    assert search("sta", "", IS_STAFF, DISABLED) == []


def test_a_phone_is_a_factor_while_calls_are_set_up_and_allowed() -> None:
    driver = Driver(new_state(roles=ROLES))
    search = Search(driver)
    driver.run(PutUser("anna", values=(("phone", "+493023125001"), ("group", "sales"))))
    assert search("", "", NO_FACTOR) == ["anna"]
    driver.run(SetGroupMethods("sales", (Method.PHONE_CALL,)))
    driver.run(AcquireLease("voice", 10_000), client=CALLER)
    assert search("", "", NO_FACTOR) == []
    driver.pass_time(2 * 24 * 3600)
    assert search("", "", NO_FACTOR) == ["anna"]


def test_who_has_a_device_and_lacks_the_pin_that_is_required() -> None:
    desk = Desk()
    search = Search(desk.driver)
    for name in ("anna", "ben", "new"):
        desk.driver.add_user(name)
    for name in ("anna", "ben"):
        desk.driver.add_totp(name, name.encode() * 5)
    assert search("", "", NO_PIN) == ["anna", "ben"]
    desk.set_pin("anna", "2468")
    assert search("", "", NO_PIN) == ["ben"]
    desk.driver.run(SetSettings((("oath_pin", 0),)))
    assert search("", "", NO_PIN) == []


def test_links_that_were_sent_and_not_used() -> None:
    directory = Directory()
    search = Search(directory)
    assert search("", "", LINK_UNUSED) == []
    directory.take()
    assert search("", "", LINK_UNUSED) == ["anna"]


def test_names_belong_to_pseudonyms_also_of_later_users(search: Search) -> None:
    done(search.index.refresh(search.driver.state))
    search.driver.add_user("dora")
    search.driver.run(DeleteUser("ben"))
    done(search.index.refresh(search.driver.state))
    of = search.driver.state.pseudonyms.pseudonym_of
    assert [search.index.name_of(search.driver.state, of(name)) for name in ("dora", "ben", "x")] == ["dora", "ben", ""]
    search.driver.run(ForgetUser("ben"))
    assert search.index.name_of(search.driver.state, of("ben")) == ""
    done(search.index.refresh(search.driver.state))
    assert b"ben" not in search.index._names.values()


def _changes(driver: Driver, name: str, random: Random) -> list[Callable[[], object]]:
    user = driver.state.read(user_index.USERS, name.encode())
    values = {"group": ["", "VPN", "Sales"], "phone": ["", "+493023125001"], "further_groups": ["", "Staff"]}
    field = random.choice(sorted(values))
    commands = [
        *[PutUser(name, values=((field, random.choice(values[field])),))] * 3,
        *map(DisableToken, user.token_ids if user else ()),
        *(BlockUser(name, 60, "lost"), DisableUser(name), DeleteUser(name), SetUserRole(name, Role.AUDITOR)),
        SetGroupMethods("sales", random.choice([(), (Method.PHONE_CALL,)])),
    ]
    return [
        *(partial(driver.run, each) for each in commands),
        *[partial(driver.add_totp, name, random.randbytes(20))] * (2 if user else 0),
        partial(driver.fail, name, 5),
        partial(driver.pass_time, 40),
    ]


@pytest.mark.parametrize("seed", range(3))
def test_samples_give_the_same_dry_run_as_all_users(seed: int) -> None:
    driver, index, random = Driver(new_state(roles=ROLES)), UserIndex(), Random(seed)
    driver.run(AcquireLease("voice", 10_000), client=CALLER)
    lines = ['users = ["u1"]\naction = "skip"', 'groups = ["VPN"]\nmethods = ["call"]', 'groups = ["Staff"]']
    text = "".join(f'[[rules]]\nname = "{n}"\napplications = ["a{n}", "vpn"]\n{each}\n' for n, each in enumerate(lines))
    rules, names = RuleIndex(rules_in(text.encode())), [f"u{number}" for number in range(30)]
    for name in names:
        driver.add_user(name)
    largest = 0
    for _ in range(12):
        for name in random.sample(names, 6):
            with suppress(AssertionError):  # the change was refused
                random.choice(_changes(driver, name, random))()
        state, now_ms = driver.state, driver.now_ms
        done(index.refresh(state))
        apart = done(traits.find_special_users(state, state, rules, now_ms))
        samples = [list(each) for each in index.samples(apart)]
        largest = max(largest, *Counter(alike for batch in samples for _, alike in batch if alike).values())
        alone = [[(key, None) for key in traits.users_after(state, b"")]]
        present = policies.policy_in_effect(state, now_ms)
        sides = population.sides_of(present, present.with_proposal(rules, {}))
        few, unindexed, every = (
            done(dry_run.try_change(sides, each, now_ms)) for each in (samples, traits.everyone(state, apart), alone)
        )
        for each in (*few.review.changes, *unindexed.review.changes, *every.review.changes):
            each.ClearField("examples")
        assert few == unindexed == every
        has_any = partial(working_factors.has_any, state, now_ms=now_ms)
        assert done(index.first_with(has_any, b"u1", 2)) == list(filter(has_any, traits.users_after(state, b"u1")))[:2]
    assert largest > 10
