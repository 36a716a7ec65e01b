"""The conversion of a directory's entries to people: several values, missing values, and invalid ones."""

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from cluster.services.users.user_details import detail_values
from cluster.state.users.fields import FIELDS
from connectors.directory.active_directory import NEVER, entry_of
from connectors.directory.cluster import change_message
from connectors.directory.options import AttributeOptions, ItemOptions
from connectors.directory.plan import Action, Change, KnownUser, plan
from connectors.directory.users import (
    DesiredUsers,
    Entry,
    Problem,
    Trouble,
    UserDetails,
    desired_users,
    with_further_groups,
)
from connectors.ldap_entries import LdapEntry
from connectors.phones import e164

ATTRIBUTES = AttributeOptions(user_name=("userPrincipalName", "sAMAccountName"))
ITEM = ItemOptions("staff", country="DE", language="de", mail=True)


@pytest.mark.parametrize(
    ("text", "number"),
    [
        ("030 901820", "+4930901820"),
        ("+49 (0)30 / 90 18 20", "+4930901820"),
        ("0049 30 901820 ext. 12", "+4930901820x12"),
        ("030-901820 x12", "+4930901820x12"),
        ("+1 212 555 0100", "+12125550100"),
        ("+39 06 6982", "+39066982"),
        ("4711", None),
        ("0201 00000000000", None),
        ("1640", None),
        ("sip:anna@example.com", None),
        ("ask the desk", None),
        ("9" * 300, None),
    ],
)
def test_phone_numbers_become_e_164(text: str, number: str | None) -> None:
    assert e164(text, "DE") == number


def test_numbers_without_a_country_code_need_a_country() -> None:
    assert e164("+4930901820", "") == "+4930901820"
    assert e164("030 901820", "") is None


def entry(key: str = "1", name: str = "Anna@Example.com", **values: str | tuple[str, ...]) -> Entry:
    """An entry. The names of its attributes are converted to lower case."""
    given = {name.lower(): (value,) if isinstance(value, str) else value for name, value in values.items()}
    return Entry(key, {"userprincipalname": (name,), **given})


def desired(*entries: Entry, item: ItemOptions = ITEM) -> DesiredUsers:
    return desired_users([(item, entries)], ATTRIBUTES, {})


def test_a_user_has_the_first_two_numbers_and_the_items_values() -> None:
    found = desired(
        entry(
            telephoneNumber="none yet",
            mobile=("0171 1234567", "+49 171 1234567"),
            pager="030 901820",
            ipPhone="040 123",
            mail="anna@example.com",
            preferredLanguage="pt-BR, en;q=0.5",
        )
    )
    (anna,) = found.people.values()
    assert (anna.user_id, anna.welcome) == ("anna@example.com", True)
    person = anna.person
    assert (person.phone, person.backup_phone, person.language) == ("+491711234567", "+4930901820", "pt-BR")
    assert found.problems == (Problem("anna@example.com", Trouble.NO_NUMBER, "telephoneNumber"),)


def test_invalid_values_are_problems_and_missing_ones_are_removed() -> None:
    found = desired(entry(mobile="?", mail="anna at example"), entry("2", "berta"))
    anna, berta = (each.person for each in found.people.values())
    assert (anna.phone, anna.backup_phone, anna.mail, anna.language) == (None, None, None, "de")
    assert (berta.phone, berta.backup_phone, berta.mail) == ("", "", "")
    assert [(each.trouble, each.where) for each in found.problems] == [
        (Trouble.NO_NUMBER, "mobile"),
        (Trouble.NO_ADDRESS, "mail"),
    ]


def test_the_first_item_counts_and_names_are_unique() -> None:
    first = ItemOptions("first", group="first")
    found = desired_users(
        [(first, [entry("1", "anna")]), (ITEM, [entry("1", "anna"), entry("2", "ANNA"), Entry("3", {})])],
        ATTRIBUTES,
        {},
    )
    assert {key: each.person.group for key, each in found.people.items()} == {"1": "first"}
    assert [each.trouble for each in found.problems] == [Trouble.NAME_TAKEN, Trouble.NO_NAME]
    named = Entry("3", {"samaccountname": ("carl",)})
    assert [each.user_id for each in desired(named).people.values()] == ["carl"]


@pytest.mark.parametrize(
    ("entries", "names"),
    [
        ([entry("2", "anna"), entry("1", "Anna")], {"1": "anna"}),
        ([entry("2", "anna"), entry("1", "carl")], {"1": "carl", "2": "anna"}),
        ([entry("2", "anna"), Entry("1", {})], {"1": "anna", "2": "anna"}),  # the cluster refuses the second
        ([entry("2", "carl"), entry("1", "carl")], {"1": "anna", "2": "carl"}),
    ],
)
def test_users_in_the_directory_never_depart_because_of_their_name(entries: list[Entry], names: dict[str, str]) -> None:
    found = desired_users([(ITEM, entries)], ATTRIBUTES, {"1": "anna"})
    assert {key: each.user_id for key, each in found.people.items()} == names
    known = KnownUser("1", "anna", UserDetails(enabled=True))
    assert not any(change.departs for change in plan(found.people, [known], now_ms=1, remove_after_ms=0))


@pytest.mark.parametrize(
    ("control", "expires", "enabled"),
    [
        ("512", "0", True),
        ("514", "0", False),
        ("512", str(NEVER), True),
        ("512", "116444736000000000", False),  # 1970
        ("512", "134000000000000000", True),  # 2025, and it is 2024
        ("", "", None),
        ("", "0", None),
        ("512", "", None),
        ("", "116444736000000000", False),
        ("514", "--1", False),
        ("512", "9" * 5_000, None),
    ],
)
def test_a_disabled_or_expired_account_is_disabled(control: str, expires: str, enabled: bool | None) -> None:
    numbers = {"useraccountcontrol": (control.encode(),), "accountexpires": (expires.encode(),)}
    found = entry_of(LdapEntry("CN=Anna", {"objectguid": (bytes(range(16)),), **numbers}), 1_720_000_000.0)
    assert (found.id, found.enabled) == (bytes(range(16)).hex(), enabled)
    assert next(iter(desired(Entry("1", {"samaccountname": ("a",)}, enabled)).people.values())).active is enabled


@pytest.mark.parametrize("values", [{}, {"objectguid": ()}, {"objectguid": (b"",)}])
def test_an_entry_without_an_id_is_left_out_and_named(values: dict[str, tuple[bytes, ...]]) -> None:
    """Otherwise all entries without a readable id would be one person, with one person's tokens."""
    without = entry_of(LdapEntry("CN=Anna", values), 0.0)
    found = desired(without, entry("", "Berta"), entry("", "Berta"), entry("1", "Carl"), entry("", "Carl"))
    assert [each.user_id for each in found.people.values()] == ["carl"]
    assert [(each.who, each.trouble) for each in found.problems] == [
        (who, Trouble.NO_ID) for who in ("CN=Anna", "berta", "carl")
    ]
    assert found.unidentified == {"CN=Anna", "berta"}
    assert not desired(Entry("", {"samaccountname": ("dora",)}, enabled=False)).unidentified, "or she could sign in"


def test_a_user_has_the_groups_of_all_items() -> None:
    staff, admins, all_others = (ItemOptions(name, group=name) for name in ("staff", "admins", "x" * 1_025))
    anna, berta, carl = (entry(key, name) for key, name in (("1", "anna"), ("2", "berta"), ("3", "carl")))
    found = [(staff, [anna, berta, carl]), (admins, [berta]), (staff, [berta]), (all_others, [carl])]
    first = desired_users(found, ATTRIBUTES, {})
    assert [each.person.group for each in first.people.values()] == ["staff"] * 3
    added = with_further_groups(first, found)
    assert [each.person.group for each in added.people.values()] == ["staff"] * 3
    assert [each.person.further_groups for each in added.people.values()] == ["", "admins", None]
    assert [(each.who, each.trouble) for each in added.problems] == [("carl", Trouble.MANY_GROUPS)]


NUMBERS = st.from_regex(r"[+0-9 ()/x.-]{1,24}", fullmatch=True)
TEXTS = st.text(st.characters(exclude_categories=["Cs"]), max_size=40) | NUMBERS | st.from_regex(r"\S+@\S+|[a-z-]+,?.*")


@example({"mail": ["anna@\x1b"]})
@given(st.dictionaries(st.sampled_from(["mobile", "pager", "mail", "preferredlanguage"]), st.lists(TEXTS, max_size=3)))
def test_the_cluster_accepts_all_converted_values(values: dict[str, list[str]]) -> None:
    given_values = {name: tuple(each) for name, each in values.items()}
    (anna,) = desired(Entry("1", {"samaccountname": ("anna",), **given_values})).people.values()
    message = change_message(Change(Action.ADD, anna.id, anna.user_id, anna.person))
    for name, text in detail_values(message.person):
        assert FIELDS[name].parse(text) is not None, (name, text)


@pytest.mark.parametrize(
    "values",
    [
        *([text] for text in ("SMTP:a@x.test", "mailto:a@x.test", "a@x.test;", "'a@x.test'", "Anna <a@x.test>")),
        ["X500:/o=First/cn=a", "smtp:old@x.test", "SMTP:a@x.test"],
    ],
)
def test_what_is_around_an_address_is_taken_off(values: list[str]) -> None:
    found = desired(Entry("1", {"samaccountname": ("anna",), "mail": (*values,), "preferredlanguage": ("Français",)}))
    assert (found.people["1"].person.mail, found.people["1"].person.language, found.problems) == ("a@x.test", "fr", ())


def test_an_item_may_give_the_name_of_its_language() -> None:
    found = [(ItemOptions("staff", language="Deutsch"), [Entry("1", {"samaccountname": ("anna",)})])]
    assert desired_users(found, ATTRIBUTES, {}).people["1"].person.language == "de"
