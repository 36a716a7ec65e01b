"""`user add` and `user set` with values as people type and paste them."""

import base64
import json

import pytest

from cluster.services.errors import CallError, ErrorKind
from tests.support.client.fake_cluster import FakeNode
from tests.tools.in_process import Run, node, watchword
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import people_pb2 as people

__all__ = ["node", "watchword"]  # fixtures


@pytest.fixture(autouse=True)
def _accepting(node: FakeNode) -> None:
    node.answers["PutPeople"] = [people.PutPeopleResponse(results=[people.PersonResult()])]
    node.answers["GetUser"] = [administration.GetUserResponse()]


@pytest.mark.parametrize(
    ("field", "typed", "stored", "note"),
    [
        ("phone", ["+49 (0)30 901820"], "+4930901820", ""),
        ("phone", ["+49 30 / 901820"], "+4930901820", ""),
        ("phone", ["+4930901820x,,12"], "+4930901820x,,12", ""),
        ("phone", ["+4930901820x,12#"], "+4930901820x,12#", ""),
        ("phone", ["+49 49 170 1234567"], "+49491701234567", "twice"),
        ("phone", ["+41 79 123 45 6"], "+4179123456", "no such phone number"),
        ("phone", ["+4930901820", "+4930901821"], "+4930901821", "only the last"),
        ("phone", [""], "", ""),
        *(
            ("mail", [text], "anna@example.org", "taken as")
            for text in ("SMTP:anna@example.org;", "Berg, Anna <anna@example.org>; ", "'anna@example.org'")
        ),
        *(
            ("mail", [f"{before}anna@example.org{behind}"], "anna@example.org", "taken as")
            for before, behind in (
                ("Anna (", ")"),
                ("Anna [mailto:", "]"),
                ("'", "' <anna@example.org>"),
                ("", "\u200b"),
            )
        ),
        ("mail", ["anna@example"], "anna@example", "no dot"),
        ("mail", ["a_x005f_b@x.test"], "a_x005f_b@x.test", ""),
        ("phone", ["+49 170 1234567 <tel:+49%20170%201234567>"], "+491701234567", ""),
        ("phone", ["+151 23456789"], "+15123456789", "stand for a 0"),
        ("phone", ["+49 89 123456-0 (-12)"], "+4989123456012", "place of the -0"),
        ("mail", [""], "", ""),
        ("language", ["German"], "de", "taken as de"),
        ("group", ["Staff", "VPN\u00a0Users "], "VPN Users", "only the last"),
        ("phone", ["+49 30 1234567 / 68"], "+4930123456768", "two numbers"),
        ("mail", ["anna@उदाहरण.भारत"], "anna@उदाहरण.भारत", "look at it"),
        ("group", ["Sales, VPN"], "Sales, VPN", "write a semicolon"),
        ("phone", ["+(646) 555-2671"], "+6465552671", "code missing"),
        ("language", ["xx"], "xx", "no language"),
        ("group", [""], "", ""),
    ],
)
def test_what_is_stored(watchword: Run, node: FakeNode, field: str, typed: list[str], stored: str, note: str) -> None:
    code, _, err = watchword("user", "set", "anna", *(f"--{field}={text}" for text in typed))
    person = node.asked("PutPeople")[0].changes[0].person
    assert (code, [(each.name, value) for each, value in person.ListFields()]) == (0, [(field, stored)])
    assert note in err if note else not err


@pytest.mark.parametrize(
    "option",
    [
        "--phone=0171 2345678",
        "--phone=+49 170 1234567 <tel:+491701234568>",
        "--mail=anna@x.test (ben@x.test)",
        "--group=--welcome",
        "--mail=anna@example,de",
        "--mail=sip:a@x.test",
    ],
)
def test_what_would_be_another_value_is_refused(watchword: Run, node: FakeNode, option: str) -> None:
    code, _, err = watchword("user", "set", "anna", option)
    assert (code, option.partition("=")[0] in err, node.asked("PutPeople")) == (2, True, [])
    assert "--country" not in err, "this command lacks it"


def test_an_option_from_a_word_processor(watchword: Run) -> None:
    code, _, err = watchword("user", "add", "anna", "–mail", "anna@example.org")
    assert (code, "two hyphens" in err, "anna@" in err) == (2, True, False)


@pytest.mark.parametrize(
    ("name", "note"),
    [
        ("d’angelo", "different user from d'angelo"),
        ("ines\u00a0", "different user from ines"),
        ("ines;", "unusual punctuation"),
        ("CORP\\jörg", ""),
        ("a.b@x.test", ""),
        ("jo\u0308rg", ""),
    ],
)
def test_a_name_that_nobody_types(watchword: Run, name: str, note: str) -> None:
    code, _, err = watchword("user", "add", name, "--language", "de")
    assert code == 0
    assert note in err if note else not err


def test_a_program_gets_the_notes(watchword: Run) -> None:
    (doubt,) = json.loads(watchword("user", "add", "anna", "--phone", "+49 49 170 1234567", "--json")[1])["doubts"]
    assert "twice" in doubt


def test_the_methods_that_are_left_are_named(watchword: Run, node: FakeNode) -> None:
    person = people.Person(allowed=people.Methods(methods=[people.METHOD_TEXT_MESSAGE]))
    node.answers["GetUser"] = [administration.GetUserResponse(user=administration.User(person=person))]
    assert watchword("user", "set", "anna", "--allow", "text-message")[1].endswith("are now: text-message\n")


@pytest.mark.parametrize(
    "typed",
    ["2600900000401\r", "\u00a02600900000401", "\u202a2600900000401\u202c", "2600 9000 0040 1", "S/N: 2600900000401"],
)
def test_a_pasted_serial_number(watchword: Run, node: FakeNode, typed: str) -> None:
    node.answers["AssignToken"] = [administration.AssignTokenResponse()]
    assert watchword("token", "assign", typed, "anna")[0] == 0
    assert node.asked("AssignToken")[0].serial == "2600900000401"


def test_a_serial_number_that_a_spreadsheet_shortened(watchword: Run) -> None:
    code, _, err = watchword("token", "assign", "2.6009E+12", "anna")
    assert (code, "a spreadsheet has shortened" in err) == (2, True)


def test_a_change_of_a_name_with_a_space_is_noted(watchword: Run) -> None:
    assert "different user from anna" in watchword("user", "set", "anna ", "--language", "de")[2]


SEED = bytes(range(200, 220))
WRITTEN = base64.b32encode(SEED).decode()


@pytest.mark.parametrize(
    ("typed", "secret", "note"),
    [
        (WRITTEN, SEED, ""),
        (SEED.hex(" "), SEED, "taken as hexadecimal"),
        (SEED.hex("-").upper(), SEED, "taken as hexadecimal"),
        ("ABCDEF23" * 4, base64.b32decode("ABCDEF23" * 4), ""),
        (WRITTEN[:-1], SEED[:-1], "has 31 characters"),
        (f"26472354\t{WRITTEN}", base64.b32decode("26472354") + SEED, "has 40 characters"),
        (f"{WRITTEN[:16]}\n{WRITTEN[16:]}", SEED[:10], "does the secret go on"),
        (base64.b32encode(SEED + SEED[:12]).decode(), SEED + SEED[:12], "--algorithm SHA256"),
    ],
)
def test_a_copied_secret(watchword: Run, node: FakeNode, typed: str, secret: bytes, note: str) -> None:
    node.answers["AddToken"] = [administration.AddTokenResponse()]
    code, out, _ = watchword("token", "add", "anna", "--type=totp", "--secret=-", "--json", stdin=f"{typed}\n")
    assert (code, node.asked("AddToken")[0].secret) == (0, secret)
    doubts = json.loads(out).get("doubts", [])
    assert [note in doubt for doubt in doubts] == [True] * bool(note)
    assert note in watchword("token", "add", "anna", "--type=totp", "--secret=-", stdin=f"{typed}\n")[2]


@pytest.mark.parametrize(
    ("typed", "advice"),
    [
        (f"otpauth://totp/anna?secret={WRITTEN}", "a whole link"),
        (base64.b64encode(SEED).decode(), "base64"),
        (f"Secret {WRITTEN}", "it has 38 characters"),
        (SEED.hex()[:-1], "should have 40"),
        (f"{WRITTEN[:-1]}0", "the digits 2-7"),
    ],
)
def test_what_is_no_secret_is_named(watchword: Run, typed: str, advice: str) -> None:
    code, _, err = watchword("token", "add", "anna", "--type=totp", "--secret", typed)
    assert (code, advice in err, typed[-12:] in err) == (2, True, False)


@pytest.mark.parametrize("name", ["CORP\\lena", "lena@example.org"])
def test_a_name_with_a_domain_beside_the_same_without_one(watchword: Run, node: FakeNode, name: str) -> None:
    node.answers["AddUser"] = [administration.AddUserResponse()]
    node.answers["GetUser"] = [administration.GetUserResponse(user=administration.User(user_id="lena"))]
    assert "there is also a user lena;" in watchword("user", "add", name)[2]
    assert node.asked("GetUser")[0].user_id == "lena"
    node.answers["GetUser"] = [CallError(ErrorKind.NO_SUCH_USER)]
    code, _, err = watchword("user", "add", name)
    assert (code, err) == (0, "")
    assert "--search len" in watchword("user", "show", name)[2]


def test_a_user_before_the_serial_number(watchword: Run, node: FakeNode) -> None:
    node.answers["AssignToken"] = [CallError(ErrorKind.NO_SUCH_TOKEN)]
    assert "SERIAL comes first" in watchword("token", "assign", "anna", "2600900000401")[2]
    assert "SERIAL comes first" not in watchword("token", "assign", "2600900000401", "anna")[2]
