"""The calls of plug-ins, with the fields and forms that each of them sends."""

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any
from urllib.parse import quote

import pytest

from tests.support.web.in_process import ACCEPTED, BY_CODE, FakeCluster, Web, web
from watchword import errors
from watchword.access import Requirement
from watchword.challenge import Challenge
from watchword.verification import Verification

SECRET = "0123456789abcdef" * 2
OTHER = "fedcba9876543210" * 2
CODE = "755224"
TABLES = """
[plugins]
domains = { corp = "corp.example" }
[[plugins.clients]]
name = "adfs"
secret = "file:secret"
networks = ["127.0.0.1"]
[[plugins.clients]]
name = "far"
secret = "file:other"
networks = ["192.0.2.0/24"]
[[plugins.clients]]
name = "keycloak"
secret = "file:third"
networks = ["127.0.0.1"]
"""


class Door:
    """What a plug-in sees."""

    def __init__(self, directory: Path, cluster: FakeCluster | None = None, tables: str = TABLES) -> None:
        for name, secret in (("secret", SECRET), ("other", OTHER), ("third", "third" * 8)):
            (directory / name).write_text(secret)
            (directory / name).chmod(0o600)
        self.web: Web = web(directory, tables, cluster or FakeCluster(codes={CODE}))

    @property
    def cluster(self) -> FakeCluster:
        return self.web.cluster

    def call(self, call: str = "validate/check", secret: str = SECRET, **fields: str) -> dict[str, Any]:
        answer = self.web.client.post(f"/v/{secret}/{call}", data=fields)
        return {"http": answer.status_code, **answer.json()}

    def check(self, typed: str = CODE, user: str = "alice", **fields: str) -> dict[str, Any]:
        return self.call(user=user, **{"pass": typed}, **fields)


@pytest.fixture
def door(tmp_path: Path) -> Door:
    return Door(tmp_path)


def outcome(answer: Mapping[str, Any]) -> str:
    result = answer["result"]
    assert result["value"] is (result["authentication"] == "ACCEPT")
    return str(result["authentication"])


def test_a_code_is_accepted_once(door: Door) -> None:
    assert [outcome(door.check()) for _ in range(2)] == ["ACCEPT", "REJECT"]


def test_without_secret_or_from_another_network_there_is_nothing(door: Door) -> None:
    for secret in (OTHER, SECRET[:-1], SECRET + "x", "x"):
        answer = door.call(secret=secret, user="alice", **{"pass": CODE})
        assert answer == {"http": 404}, secret
    assert not door.cluster.asked
    log = door.web.log.getvalue()
    assert "other_network" in log
    assert "wrong_secret" in log
    assert not [secret for secret in (SECRET, OTHER) if secret in log]


def test_a_form_may_have_either_encoding(door: Door) -> None:
    """PHP sends multipart/form-data."""
    parts = {"user": (None, "alice"), "pass": (None, CODE)}
    answer = door.web.client.post(f"/v/{SECRET}/validate/check", files=parts)
    assert outcome(answer.json()) == "ACCEPT"


@pytest.mark.parametrize(
    ("fields", "user"),
    [
        ({"user": "alice"}, "alice"),
        ({"user": r"CORP\alice"}, "alice@corp.example"),
        ({"user": "alice", "realm": "corp"}, "alice@corp.example"),
        ({"user": "alice", "realm": "other.example"}, "alice@other.example"),
        ({"user": "alice", "realm": "unknown"}, r"unknown\alice"),
        ({"user": "alice@corp.example", "realm": "corp"}, "alice@corp.example"),
        ({"user": "alice+test@corp.example"}, "alice+test@corp.example"),
    ],
)
def test_names_are_those_that_users_type(door: Door, fields: dict[str, str], user: str) -> None:
    assert outcome(door.call(**fields, **{"pass": CODE})) == "ACCEPT"
    assert door.cluster.asked[0]["user"] == user


@pytest.mark.parametrize("first", ["", "static", "Tr0ub4dor&3", "correct horse battery staple", "1234"])
def test_what_is_no_passcode_leads_to_a_question(door: Door, first: str) -> None:
    """Some plug-ins send the person's password, a fixed text or nothing before they ask for a code."""
    asked = door.check(first)
    assert outcome(asked) == "CHALLENGE"
    assert not door.cluster.asked, "it would count as a failure"
    transaction = asked["detail"]["transaction_id"]
    assert len(transaction) <= 253
    (question,) = asked["detail"]["multi_challenge"]
    assert question["transaction_id"] == transaction
    assert question["client_mode"] == "interactive"
    assert outcome(door.check(first, transaction_id=transaction)) == "REJECT", "or a plug-in would ask for ever"
    assert outcome(door.check("000000", transaction_id=transaction)) == "REJECT"
    assert outcome(door.check(transaction_id=transaction)) == "ACCEPT"


def test_a_transaction_counts_once_for_its_user_and_client(door: Door) -> None:
    transaction = door.call("validate/triggerchallenge", user="alice")["detail"]["transaction_id"]
    door.cluster.codes |= {"111111", "222222", "333333"}
    assert outcome(door.check("111111", "bob", transaction_id=transaction)) == "REJECT"
    fields = {"user": "alice", "pass": "111111", "transaction_id": transaction}
    assert outcome(door.call(secret="third" * 8, **fields)) == "REJECT"
    assert outcome(door.check("111111", "ALICE", transaction_id=transaction + "x")) == "REJECT"
    assert not door.cluster.asked, "no code was spent"
    assert outcome(door.check("111111", "ALICE", transaction_id=transaction)) == "ACCEPT"
    assert outcome(door.check("222222", transaction_id=transaction)) == "REJECT"


def calling(directory: Path, *, password_checked: bool = True) -> Door:
    checked = f"password_checked = {str(password_checked).lower()}"
    door = Door(directory, tables=TABLES.replace('name = "adfs"', f'name = "adfs"\n{checked}'))
    door.cluster.challenge = Challenge(
        accepted=False, decision="PENDING", challenge_id="c" * 32, method="PHONE_CALL", where="…4711", number="42"
    )
    return door


def poll(door: Door, transaction: str) -> bool:
    """PHP encodes nothing, and Java encodes twice."""
    path = f"/v/{SECRET}/validate/polltransaction"
    answers = [
        door.web.client.get(f"{path}?transaction_id={transaction}&"),
        door.web.client.get(path, params={"transaction_id": quote(transaction)}),
    ]
    first, second = (answer.json()["result"]["value"] for answer in answers)
    assert first is second
    return bool(first)


def test_a_call(tmp_path: Path) -> None:
    door = calling(tmp_path)
    asked = door.check("")["detail"]
    assert "…4711" in asked["message"]
    assert asked["message"].endswith(" 42")
    assert [each["type"] for each in asked["multi_challenge"]] == ["push", "totp"]
    transaction = asked["transaction_id"]
    assert len(transaction) <= 253
    assert not poll(door, transaction)
    assert door.check("", transaction_id=transaction)["detail"]["message"] == asked["message"], "Enter, too early"
    door.cluster.challenge = replace(door.cluster.challenge, accepted=True, decision="ACCEPT")
    assert poll(door, transaction)
    assert outcome(door.check("", "bob", transaction_id=transaction)) == "REJECT"
    assert [outcome(door.check("", transaction_id=transaction)) for _ in range(2)] == ["ACCEPT", "REJECT"]


def test_a_code_instead_of_the_call(tmp_path: Path) -> None:
    door = calling(tmp_path)
    transaction = door.call("validate/triggerchallenge", user="alice")["detail"]["transaction_id"]
    assert outcome(door.check(transaction_id=transaction)) == "ACCEPT"


def test_the_app(tmp_path: Path) -> None:
    """By the word `app` first, or at the question for a code."""
    door = calling(tmp_path)
    asks = replace(door.cluster.challenge, method="APP", where="Pixel")
    door.cluster.challenge = BY_CODE
    transaction = door.call("validate/triggerchallenge", user="alice")["detail"]["transaction_id"]
    door.cluster.challenge = asks
    for asked in (door.check(" App "), door.check("app", transaction_id=transaction)):
        assert asked["detail"]["message"] == "Type this number in your app: 42"
        assert asked["detail"]["preferred_client_mode"] == "poll"
    assert [method for method, _ in door.cluster.ways] == ["", "APP", "APP"]
    transaction = asked["detail"]["transaction_id"]
    assert not poll(door, transaction)
    door.cluster.challenge = replace(asks, accepted=True, decision="ACCEPT")
    assert poll(door, transaction)
    assert outcome(door.check("", transaction_id=transaction)) == "ACCEPT"


def test_a_text(tmp_path: Path) -> None:
    door = calling(tmp_path)
    door.cluster.challenge = replace(door.cluster.challenge, decision="CHALLENGE", method="TEXT_MESSAGE", number="")
    asked = door.check("")["detail"]
    assert [each["type"] for each in asked["multi_challenge"]] == ["totp"]
    assert "…4711" in asked["message"]
    assert outcome(door.check(transaction_id=asked["transaction_id"])) == "ACCEPT"


def test_no_phone_rings_for_a_name_alone(tmp_path: Path) -> None:
    door = calling(tmp_path, password_checked=False)
    for answer in (door.check(""), door.call("validate/triggerchallenge", user="alice")):
        assert [each["type"] for each in answer["detail"]["multi_challenge"]] == ["totp"]
    assert not door.cluster.begun
    assert not poll(door, answer["detail"]["transaction_id"])


def test_a_service_account_gets_its_token(door: Door) -> None:
    answer = door.call("auth", username="watchword", password="any")
    assert answer["result"]["value"]["role"] == "admin"
    assert answer["result"]["value"]["token"].count(".") == 2


@pytest.mark.parametrize(
    ("call", "status"),
    [("token/init", 403), ("token/", 403), ("validate/initialize", 404), ("x", 404)],
)
def test_other_calls_are_refused_clearly(door: Door, call: str, status: int) -> None:
    answer = door.call(call, user="alice")
    assert (answer["http"], answer["result"]["status"], answer["result"]["error"]["code"]) == (status, False, status)


def test_a_pin_that_must_be_changed(tmp_path: Path) -> None:
    due = replace(ACCEPTED, advice="CHANGE_PIN")
    door = Door(tmp_path, FakeCluster(codes={f"1234{CODE}", "287082"}, accepted=due))
    answer = door.check(f"1234{CODE}")
    for typed in ("5678", "5679", "5678", "5678"):
        assert outcome(answer) == "CHALLENGE"
        answer = door.check(typed, transaction_id=answer["detail"]["transaction_id"])
    assert "next code" in answer["detail"]["message"]
    assert outcome(door.check("287082", transaction_id=answer["detail"]["transaction_id"])) == "ACCEPT"
    assert door.cluster.pins == [("alice", "1234", "287082", "5678")]


def test_a_pin_may_be_left_to_another_sign_in(tmp_path: Path) -> None:
    tables = TABLES.replace('name = "adfs"', 'name = "adfs"\nchange_pin = false')
    due = Verification(accepted=True, reason="", advice="CHANGE_PIN", token_id="")
    assert outcome(Door(tmp_path, FakeCluster(codes={CODE}, accepted=due), tables).check()) == "ACCEPT"


def test_without_the_cluster_nobody_gets_in(door: Door) -> None:
    door.cluster.fails = errors.NoQuorum("no majority answers")
    answer = door.check()
    assert (answer["http"], answer["result"]["status"]) == (503, False)
    assert "value" not in answer["result"]


def test_bad_forms_are_refused(door: Door) -> None:
    send = door.web.client.post
    path = f"/v/{SECRET}/validate/check"
    form = {"content-type": "application/x-www-form-urlencoded"}
    for answer, status in (
        (send(path, content=b"user=a&user=b&pass=1", headers=form), 400),
        (send(path, content=b"pass=755224", headers=form), 400),
        (send(path, content=b"&".join(b"a%d=1" % each for each in range(100)), headers=form), 400),
        (send(path, files={"user": ("name", b"alice")}), 400),
        (send(path, content=b"--", headers={"content-type": "multipart/form-data; boundary=x"}), 400),
        (send(path, content=bytes(70_000), headers=form), 413),
    ):
        assert answer.status_code == status
        assert answer.json()
    assert not door.cluster.asked


def test_failures_count_apart_unless_the_password_was_checked(tmp_path: Path) -> None:
    """Otherwise anybody who knows a name could lock its owner out of the VPN."""
    door = Door(tmp_path, tables=TABLES.replace('name = "adfs"', 'name = "adfs"\npassword_checked = true'))
    door.check()
    door.call(secret="third" * 8, user="alice", **{"pass": CODE})
    assert door.cluster.apart == [False, True]


def test_the_users_address_is_in_the_trail(door: Door) -> None:
    door.check(client="192.0.2.7")
    door.check(client="<b>")
    assert [each["address"] for each in door.cluster.asked] == ["192.0.2.7", "127.0.0.1"]
    assert {each["application"] for each in door.cluster.asked} == {"adfs"}


@pytest.mark.parametrize(
    ("change", "message"),
    [
        (("file:other", "file:secret"), "has the same secret"),
        (('name = "far"', 'name = "adfs"'), "two clients of this name"),
        (("192.0.2.0/24", "192.0.2.0/33"), "write 192.0.2.1 or"),
        (("file:other", "file:state.key"), "openssl rand -hex 32"),
    ],
)
def test_wrong_options_are_named(tmp_path: Path, change: tuple[str, str], message: str) -> None:
    with pytest.raises(Exception, match=message):
        Door(tmp_path, tables=TABLES.replace(*change))


def test_a_call_counts_once_however_its_transaction_is_spelled(tmp_path: Path) -> None:
    """Base64 has two alphabets, and both open the same transaction."""
    door = calling(tmp_path)
    transactions = (door.check("")["detail"]["transaction_id"] for _ in range(100))
    transaction = next(each for each in transactions if "_" in each)
    door.cluster.challenge = replace(door.cluster.challenge, accepted=True, decision="ACCEPT")
    assert outcome(door.check("", transaction_id=transaction)) == "ACCEPT"
    assert outcome(door.check("", transaction_id=transaction.replace("_", "/"))) == "REJECT", "the call was used twice"


@pytest.mark.parametrize(
    ("advice", "status", "then"),
    [
        ("OTHER_METHOD", "pending", "CHALLENGE"),  # the call was not answered
        ("BEGIN_AGAIN", "pending", "CHALLENGE"),  # the request in the app has expired
        ("TRY_AGAIN", "declined", "REJECT"),
    ],
)
def test_only_a_refusal_is_reported_as_declined(tmp_path: Path, advice: str, status: str, then: str) -> None:
    """Keycloak and Shibboleth abort the whole sign-in at `declined`."""
    door = calling(tmp_path)
    transaction = door.check("code")["detail"]["transaction_id"]
    door.cluster.challenge = replace(door.cluster.challenge, decision="REJECT", advice=advice)
    polled = door.call("validate/polltransaction", transaction_id=transaction)
    assert (polled["result"]["value"], polled["detail"]["challenge_status"]) == (False, status)
    answer = door.check("", transaction_id=transaction)
    assert outcome(answer) == then
    if then == "CHALLENGE":
        transaction = answer["detail"]["transaction_id"]
        assert outcome(door.check("", transaction_id=transaction)) == "REJECT", "or a plug-in would ask for ever"
        assert outcome(door.check(transaction_id=transaction)) == "ACCEPT"


@pytest.mark.parametrize(
    ("option", "agent", "sent", "user"),
    [
        ("", "privacyidea-cp/3.8", "tom+ops", "tom+ops"),
        ("", "privacyidea-cp/3.8", "%61nna", "%61nna"),
        ("", "simpleSAMLphp", "%61nna@corp.example", "%61nna@corp.example"),
        ("", "privacyIDEA-Keycloak/1.5", "tom+ops", "tom ops"),
        ("", "privacyIDEA-Keycloak/1.5", "J%C3%B6rg+Meier%40corp.example", "Jörg Meier@corp.example"),
        ("", "privacyIDEA-Keycloak/1.5", "%61nna@corp.example", "%61nna@corp.example"),  # Java would encode the @
        ("decode_twice = true", "FreeRADIUS", "J%C3%B6rg%20Meier@corp.example", "Jörg Meier@corp.example"),
        ("", "privacyIDEA-Shibboleth/1.2.0 ShibbolethIdP/5", "tom%2Bops", "tom+ops"),
        ("decode_twice = true", "other", "tom+ops", "tom ops"),
        ("decode_twice = true", "other", "tom%2Bops%40corp.example", "tom+ops@corp.example"),
        ("decode_twice = false", "privacyIDEA-Keycloak/1.5", "tom+ops", "tom+ops"),
        ("decode_twice = false", "other", "tom%20ops", "tom%20ops"),
    ],
)
def test_names_are_decoded_twice_only_for_plugins_that_encode_twice(
    tmp_path: Path, option: str, agent: str, sent: str, user: str
) -> None:
    door = Door(tmp_path, tables=TABLES.replace('name = "adfs"', f'name = "adfs"\n{option}'))
    fields = {"user": sent, "pass": CODE}
    door.web.client.post(f"/v/{SECRET}/validate/check", data=fields, headers={"user-agent": agent})
    assert door.cluster.asked[0]["user"] == user


@pytest.mark.parametrize("fields", [{"user": r"LAB\alice"}, {"user": "alice", "realm": "lab"}])
def test_a_name_in_merged_domains_is_rejected(tmp_path: Path, fields: dict[str, str]) -> None:
    tables = TABLES.replace('"corp.example" }', '"corp.example", lab = "corp.example" }')
    door = Door(tmp_path, tables=tables)
    assert (outcome(door.check(**fields)), door.cluster.asked) == ("REJECT", [])
    assert "ambiguous_domains" in door.web.log.getvalue()
    door = Door(tmp_path, tables=tables.replace("[plugins]", '[plugins]\ndomain_aliases = { lab = "corp" }'))
    assert (outcome(door.check(**fields)), door.cluster.asked[0]["user"]) == ("ACCEPT", "alice@corp.example")


STATIC = "static-" * 5


def with_static_password(folder: Path, password: str = STATIC) -> Door:
    (folder / "static").write_text(password)
    (folder / "static").chmod(0o600)
    return Door(folder, tables=TABLES.replace('name = "adfs"', 'name = "adfs"\nstatic_password = "file:static"'))


def test_with_a_static_password_nothing_else_starts_a_sign_in(tmp_path: Path) -> None:
    """After a first request that has failed, SimpleSAMLphp sends the browser's name and text without a transaction."""
    door = with_static_password(tmp_path)
    answers = [door.check(each, "bob") for each in (CODE, "", "code", "app", STATIC[:-1], STATIC + CODE)]
    answers.append(door.call("validate/triggerchallenge", user="bob"))
    assert {outcome(each) for each in answers} == {"REJECT"}, "another user got in"
    transaction = door.check(STATIC)["detail"]["transaction_id"]
    assert outcome(door.check(CODE, "bob", transaction_id=transaction)) == "REJECT", "another user got in"
    assert not door.cluster.asked
    assert outcome(door.check(transaction_id=transaction)) == "ACCEPT"
    log = door.web.log.getvalue()
    assert (log.count("no_static_password"), STATIC[:-1] in log) == (len(answers), False)


def test_a_static_password_must_withstand_guessing(tmp_path: Path) -> None:
    with pytest.raises(Exception, match="static_password must consist of at least 32"):
        with_static_password(tmp_path, "code" * 7)


@pytest.mark.parametrize("call", ["validate/check", "validate/triggerchallenge"])
@pytest.mark.parametrize("cause", ["LOCKED", "DENY", "NO_FACTOR", "ambiguous domain"])
def test_a_refusal_before_the_code_has_a_transaction_that_can_only_fail(tmp_path: Path, call: str, cause: str) -> None:
    tables = TABLES.replace('"corp.example" }', '"corp.example", lab = "corp.example" }')
    door = Door(tmp_path, tables=tables.replace('name = "adfs"', 'name = "adfs"\npassword_checked = true'))
    usual, door.cluster.requirement = door.cluster.requirement, Requirement(kind=cause)
    user = "alice" if cause.isupper() else r"LAB\alice"
    assert outcome(door.check(CODE, user)) == "REJECT"
    detail = door.call(call, user=user, **{"pass": "code"})["detail"]
    transaction = detail["transaction_id"] if detail.get("multi_challenge") else ""  # as SimpleSAMLphp does
    door.cluster.requirement = usual
    for name, typed in (("bob", CODE), ("bob", ""), (user, CODE)):
        assert outcome(door.check(typed, name, transaction_id=transaction)) == "REJECT", "another user got in"
    assert not poll(door, transaction)
    assert outcome(door.check(CODE, "bob")) == "ACCEPT", "the code was not spent"
