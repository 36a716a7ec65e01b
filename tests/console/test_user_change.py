"""What an operator types and pastes into the form for a person's phones and mail address."""

import html
import re
from operator import itemgetter

import httpx
import pytest

from frontends.console.notices import DONE, WRONG
from frontends.console.user_change import FIELDS
from frontends.console.user_list import request_of
from tests.console.visits import signed_in
from tests.support.console.fake import MARKUP, FakeConsoleCluster
from tests.support.portal.visitor import alert
from tests.support.web.in_process import Web
from watchword.v1 import people_pb2 as people
from watchword.v1.administration_pb2 import ROLE_OPERATOR

CHANGE = "/console/person/change"


def fields(page: httpx.Response) -> dict[str, str]:
    """What a browser would send."""
    form = page.text.partition(f'action="{CHANGE}"')[2].partition("</form>")[0]
    found = re.findall(r'<input [^>]*?name="(\w+)"[^>]*?value="([^"]*)"', form)
    options = re.findall(r'<option value="(\d)"( selected)?', form)
    method = max(options, key=itemgetter(1))[0]  # the first one, if none is selected
    return {"method": method} | {name: html.unescape(value) for name, value in found}


def saved(site: Web) -> list[people.Person]:
    assert isinstance(site.cluster, FakeConsoleCluster)
    return [call[1] for call in site.cluster.calls if call[0] == "put_people"]


@pytest.mark.parametrize(
    ("name", "typed", "meant"),
    [
        ("phone", "\u202a+49 (0)170 1234567\u202c", "+491701234567"),
        ("backup_phone", "0049 30 1234567 ext. 12", "+49301234567x12"),
        ("mail", "Sales <sales@example.org>;", "sales@example.org"),
        ("mail", "sales@example.org\u200b", "sales@example.org"),
        ("mail", "", ""),
        ("group", "Field\u00a0staff ", "Field staff"),
    ],
)
def test_a_pasted_value_is_cleaned_and_nothing_else_changes(site: Web, name: str, typed: str, meant: str) -> None:
    visitor = signed_in(site, ROLE_OPERATOR)
    form = fields(visitor.get(f"{CHANGE}?user=anna"))
    assert alert(visitor.post(CHANGE, **{**form, name: typed})) == DONE["person_changed"]
    assert saved(site) == [people.Person(**{name: meant})]


@pytest.mark.parametrize(
    ("name", "typed"),
    [("phone", "0170 1234567"), ("mail", "a@x.org b@x.org"), ("mail", MARKUP), ("group", "Staff\tVPN")],
)
def test_a_wrong_value_is_named_at_its_field_and_all_that_was_typed_stays(site: Web, name: str, typed: str) -> None:
    visitor = signed_in(site, ROLE_OPERATOR)
    page = visitor.post(CHANGE, user="anna", method=str(people.METHOD_APP), **{"group": "Field", name: typed})
    assert alert(page) == WRONG["not_saved"]
    assert f'id="{name}-objection">{FIELDS[name].wrong}<' in page.text
    assert (fields(page)[name], fields(page)["group"]) == (typed, typed if name == "group" else "Field")
    assert f'value="{people.METHOD_APP}" selected' in page.text
    assert alert(visitor.post(CHANGE, **fields(page))) == WRONG["not_saved"]
    assert saved(site) == []


@pytest.mark.parametrize(
    ("name", "typed", "other"),
    [("phone", "+4917012345", "+4917012346"), ("mail", "anna@example", "anna@corp"), ("group", "A, B", "A, C")],
)
def test_a_doubtful_value_is_saved_when_it_is_sent_again(site: Web, name: str, typed: str, other: str) -> None:
    visitor = signed_in(site, ROLE_OPERATOR)
    page = visitor.post(CHANGE, user="anna", **{name: other})
    page = visitor.post(CHANGE, **{**fields(page), name: typed})  # another one is questioned anew
    assert FIELDS[name].doubtful in page.text
    assert saved(site) == []
    assert alert(visitor.post(CHANGE, **fields(page))) == DONE["person_changed"]
    assert saved(site) == [people.Person(**{name: typed})]


def test_a_stored_value_is_not_questioned(site: Web, cluster: FakeConsoleCluster) -> None:
    cluster.people["anna"].user.person.mail = "anna@localhost"
    visitor = signed_in(site, ROLE_OPERATOR)
    form = fields(visitor.get(f"{CHANGE}?user=anna"))
    assert alert(visitor.post(CHANGE, **{**form, "method": str(people.METHOD_APP)})) == DONE["person_changed"]
    assert saved(site) == [people.Person(method=people.METHOD_APP)]


def test_what_a_colleague_has_changed_meanwhile_stays(site: Web, cluster: FakeConsoleCluster) -> None:
    """Such as the number of a lost phone, which was removed. Also if the form is refused first."""
    person = cluster.people["anna"].user.person
    person.method = people.METHOD_PHONE_CALL
    visitor = signed_in(site, ROLE_OPERATOR)
    form = {**fields(visitor.get(f"{CHANGE}?user=anna")), "method": str(person.method)}
    person.phone, person.method = "", people.METHOD_APP
    form |= fields(visitor.post(CHANGE, **{**form, "mail": "wrong"}))
    assert alert(visitor.post(CHANGE, **{**form, "mail": "sales@example.org"})) == DONE["person_changed"]
    assert saved(site) == [people.Person(mail="sales@example.org")]


@pytest.mark.parametrize(
    ("typed", "searched"),
    [
        ("+41 (0)79 412 34 56", "+41794123456"),
        ('"Sales, North" <sales@example.org>', "sales@example.org"),
        ("(0)79 412", "(0)79 412"),
        ("S/N: 2600 9000", "2600 9000"),
        ("<b>", "<b>"),
    ],
)
def test_the_search_takes_what_the_form_takes(typed: str, searched: str) -> None:
    assert request_of(typed, "", "").text == searched
