"""Calls and texts as a person at a VPN's prompt sees them, with a substitute for the cluster."""

from dataclasses import replace
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from cluster.state.sign_in import real_addresses
from frontends.password.results import RightPassword
from frontends.radius.first_factor import Authenticated as Checked
from frontends.radius.real_addresses import is_real_address
from frontends.radius.upstream import Upstream
from tests.radius.dialog import rounds
from tests.radius.phones import APP, ASKS_IN_APP, CALL, CALLING, DENIED, PRESSED, RINGS, TEXT, TEXTED, UPSTREAM
from tests.support.radius.asking import ACCEPT, CHALLENGE, REJECT, STATE, Gateway, access_request
from tests.support.radius.in_process import FakeCluster, client, serving
from watchword import errors
from watchword.challenge import Challenge
from watchword.enrollment import never_enrolled
from watchword.v1.administration_pb2 import USER_STATE_ENABLED, User
from watchword.v1.people_pb2 import METHOD_PHONE_CALL, Methods, Person

NOT_REACHED = Challenge(False, "REJECT", method=CALL, advice="OTHER_METHOD", others=(TEXT,))
APPROVED = Challenge(True, "ACCEPT", "ef" * 24, APP)
ASKS, HOLDS = client('password = "ignored"'), client('password = "ignored"', 'phones = "hold"')


@pytest.mark.parametrize(
    ("methods", "question"),
    [
        ((), "Code from your authenticator:"),
        ((CALL,), "Code, or type phone:"),
        ((TEXT,), "Code, or type text:"),
        ((CALL, TEXT), "Code, or type phone or text:"),
        ((APP,), "Code, or type app:"),
        ((CALL, TEXT, APP), "Code, or type phone, text or app:"),
    ],
)
async def test_the_question_names_what_the_user_may_use(
    tmp_path: Path, methods: tuple[str, ...], question: str
) -> None:
    cluster = FakeCluster(challenges=dict.fromkeys(methods, RINGS))
    async with serving(tmp_path, ASKS, cluster) as running:
        assert await rounds(running.port, "alice", "password") == [(CHALLENGE, question)]
    assert not cluster.begun, "no phone rings for a password"


async def test_a_call(tmp_path: Path) -> None:
    """Whatever is typed while the phone rings means that # was pressed."""
    cluster = FakeCluster(challenges={CALL: RINGS}, ends=[RINGS, RINGS, PRESSED])
    options = ASKS + 'attributes = { Class = "staff" }\ngroups = { Admins = { Class = "admins" } }\n'
    async with serving(tmp_path, options, cluster) as running:
        seen = await rounds(running.port, "alice", "password", "Phone.", "", "ok", "phone")
    assert [code for code, _ in seen] == [CHALLENGE] * 4 + [ACCEPT]
    assert [text for _, text in seen[1:4]] == [CALLING, f"Not yet. {CALLING}", f"Not yet. {CALLING}"]
    ((user, method, session, _),) = cluster.begun
    assert (user, method, len(session)) == ("alice", CALL, 16)


@pytest.mark.parametrize("exempted", [set(), {"alice"}])
async def test_the_attributes_of_all_groups_also_without_a_code(tmp_path: Path, exempted: set[str]) -> None:
    pressed = replace(PRESSED, group="Staff", further_groups="Admins")
    cluster = FakeCluster(challenges={CALL: RINGS}, ends=[pressed], exempted=exempted)
    groups = 'groups = { Staff = { Class = "staff" }, Admins = { Class = "admins" } }\n'
    async with serving(tmp_path, HOLDS + groups, cluster) as running:
        with Gateway() as gateway:
            answer = await gateway.sign_in(running.port, "alice", "password")
    assert (answer.code, answer[25], bool(cluster.begun)) == (ACCEPT, [b"staff", b"admins"], not exempted)


async def test_a_number_is_shown(tmp_path: Path) -> None:
    cluster = FakeCluster(challenges={CALL: replace(RINGS, number="47")})
    async with serving(tmp_path, ASKS, cluster) as running:
        seen = await rounds(running.port, "alice", "password", "phone")
    assert seen[1][1] == "We are calling …4711. Type 47 and # there, then press Enter here."
    assert cluster.begun[0][3]["shows_number"] is True


@pytest.mark.parametrize(("code", "answer"), [("755224", ACCEPT), ("755225", REJECT)])
async def test_a_code_while_the_phone_rings(tmp_path: Path, code: str, answer: int) -> None:
    """After a wrong one the phone must not ring on: the next sign-in would look like somebody else's."""
    cluster = FakeCluster(codes={"755224"}, challenges={CALL: RINGS})
    async with serving(tmp_path, ASKS, cluster) as running:
        assert (await rounds(running.port, "alice", "password", "phone", code))[-1][0] == answer
    assert cluster.cancelled == ([] if answer == ACCEPT else [RINGS.challenge_id])


async def test_a_text(tmp_path: Path) -> None:
    cluster = FakeCluster(codes={"755224"}, challenges={CALL: RINGS, TEXT: TEXTED})
    async with serving(tmp_path, ASKS, cluster) as running:
        seen = await rounds(running.port, "alice", "password", "phone", "text", "755224")
    assert seen[2:] == [(CHALLENGE, "We sent a code to …4711. Code:"), (ACCEPT, "")]
    assert cluster.cancelled == [RINGS.challenge_id]


async def test_an_answered_text(tmp_path: Path) -> None:
    """The person answers the text on the phone, and presses Enter at the prompt."""
    texted = replace(TEXTED, reply=True)
    cluster = FakeCluster(challenges={TEXT: texted}, ends=[texted, replace(PRESSED, method=TEXT)])
    async with serving(tmp_path, ASKS, cluster) as running:
        seen = await rounds(running.port, "alice", "password", "text", "", "")
    assert seen[1:] == [(CHALLENGE, "We sent a code to …4711. Code:")] * 2 + [(ACCEPT, "")]


async def test_somebody_who_is_not_reached_is_asked_again(tmp_path: Path) -> None:
    cluster = FakeCluster(challenges={CALL: RINGS, TEXT: TEXTED}, ends=[NOT_REACHED])
    async with serving(tmp_path, ASKS, cluster) as running:
        seen = await rounds(running.port, "alice", "password", "phone", "")
        assert seen[-1] == (CHALLENGE, "That did not work. Code, or type phone or text:")
        cluster.ends = [DENIED]
        assert (await rounds(running.port, "alice", "password", "phone", ""))[-1][0] == REJECT


async def test_a_pin_before_a_text(tmp_path: Path) -> None:
    asks_pin = Challenge(False, "REJECT", method=TEXT, advice="ASK_PIN")
    cluster = FakeCluster(challenges={TEXT: asks_pin})
    async with serving(tmp_path, ASKS, cluster) as running:
        assert (await rounds(running.port, "alice", "password", "text", "2468"))[1:] == [(CHALLENGE, "Your PIN:")] * 2
    assert cluster.begun[1][3]["pin"] == "2468"


async def test_the_app(tmp_path: Path) -> None:
    """The number stands in the question. Whatever is typed then, also the word again, asks nobody a second time."""
    cluster = FakeCluster(challenges={APP: ASKS_IN_APP}, ends=[ASKS_IN_APP, ASKS_IN_APP, APPROVED])
    async with serving(tmp_path, ASKS, cluster) as running:
        seen = await rounds(running.port, "alice", "password", "app", "47", "App", "")
    asked = "Type 47 in your app, then press Enter here."
    assert seen[1:] == [(CHALLENGE, asked), *[(CHALLENGE, f"Not yet. {asked}")] * 2, (ACCEPT, "")]
    ((_, method, _, details),) = cluster.begun
    assert (method, details["shows_number"], cluster.cancelled) == (APP, True, [])


async def test_a_phone_instead_of_the_app(tmp_path: Path) -> None:
    cluster = FakeCluster(challenges={APP: ASKS_IN_APP, CALL: RINGS})
    async with serving(tmp_path, ASKS, cluster) as running:
        assert (await rounds(running.port, "alice", "password", "app", "phone"))[-1] == (CHALLENGE, CALLING)
    assert cluster.cancelled == [ASKS_IN_APP.challenge_id]


async def test_a_pin_before_the_app(tmp_path: Path) -> None:
    cluster = FakeCluster(challenges={APP: Challenge(False, "REJECT", method=APP, advice="ASK_PIN")})
    async with serving(tmp_path, ASKS, cluster) as running:
        await rounds(running.port, "alice", "password", "app", "2468")
    assert [(method, details["pin"]) for _, method, _, details in cluster.begun] == [(APP, ""), (APP, "2468")]


async def test_a_held_packet_and_the_app(tmp_path: Path) -> None:
    """It asks people who prefer it. If it needs a number, which no gateway shows then, their phone rings."""
    no_number, refused = replace(ASKS_IN_APP, number=""), Challenge(False, "REJECT", method=APP, advice="OTHER_METHOD")
    begun = []
    for challenges in ({APP: no_number, CALL: RINGS}, {CALL: RINGS, APP: no_number}, {APP: refused, CALL: RINGS}):
        cluster = FakeCluster(challenges=challenges, ends=[APPROVED])
        async with serving(tmp_path, HOLDS, cluster) as running:
            assert await sign_in(running.port, "password") == ACCEPT
        begun.append([method for _, method, *_ in cluster.begun])
        assert len({details["request_id"] for *_, details in cluster.begun}) == len(cluster.begun)
    assert begun == [[APP], [CALL], [APP, CALL]]
    async with serving(tmp_path, HOLDS, FakeCluster(challenges={APP: refused})) as running:
        assert await sign_in(running.port, "password") == REJECT
    assert '"app_not_possible"' in running.log.getvalue()


async def test_a_slow_cluster_leaves_the_question_for_a_code(tmp_path: Path) -> None:
    cluster = FakeCluster(fails=errors.NoQuorum("no majority answers"))
    async with serving(tmp_path, ASKS, cluster) as running:
        assert (await rounds(running.port, "alice", "password"))[0] == (CHALLENGE, "Code from your authenticator:")


async def test_no_calls_at_a_client(tmp_path: Path) -> None:
    cluster = FakeCluster(challenges={CALL: RINGS})
    async with serving(tmp_path, client('password = "ignored"', 'phones = "none"'), cluster) as running:
        seen = await rounds(running.port, "alice", "password", "phone")
    assert seen == [(CHALLENGE, "Code from your authenticator:"), (REJECT, "")]
    assert not cluster.begun


@pytest.mark.parametrize("typed", ["2468", "2468 phone", "24-68, Phone"])
async def test_a_pin_is_the_first_factor_in_one_field(tmp_path: Path, typed: str) -> None:
    cluster = FakeCluster(challenges={CALL: RINGS}, ends=[PRESSED])
    async with serving(tmp_path, client(), cluster) as running:
        assert await rounds(running.port, "alice", typed, "") == [(CHALLENGE, CALLING), (ACCEPT, "")]
    assert cluster.begun[0][3]["pin"] == "2468"


@pytest.mark.parametrize("typed", ["phone", "755224", "x phone", "2468 755224"])
async def test_without_a_pin_no_phone_rings_in_one_field(tmp_path: Path, typed: str) -> None:
    cluster = FakeCluster(challenges={CALL: RINGS})
    async with serving(tmp_path, client(), cluster) as running:
        assert await rounds(running.port, "alice", typed) == [(REJECT, "")]
    assert not cluster.begun


async def sign_in(port: int, password: str, address: bytes = b"") -> int:
    packet = access_request("alice", password)
    if address:
        packet[31] = [address]
    with Gateway() as gateway:
        return int((await gateway.ask(packet, port)).code)


async def test_a_held_packet_is_answered_after_the_call(tmp_path: Path) -> None:
    """A new packet of the same person belongs to the same call. One without an address could be anybody's."""
    cluster = FakeCluster(challenges={CALL: RINGS}, ends=[PRESSED, DENIED, PRESSED, PRESSED, PRESSED, PRESSED])
    asked = [("a", b"192.0.2.7"), ("a", b"192.0.2.7"), ("a", b"192.0.2.8"), ("b", b"192.0.2.7"), ("a", b""), ("a", b"")]
    async with serving(tmp_path, HOLDS, cluster) as running:
        answers = [await sign_in(running.port, *each) for each in asked]
    assert answers == [ACCEPT, REJECT, ACCEPT, ACCEPT, ACCEPT, ACCEPT]
    sessions = [session for _, _, session, _ in cluster.begun]
    assert sessions[0] == sessions[1]
    assert len(set(sessions)) == 5


@pytest.mark.parametrize("on_unavailable", ["silent", "accept"])
async def test_a_packet_that_could_be_anybodys_meets_silence(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, on_unavailable: str
) -> None:
    """The cluster has answered, so this is no outage in which a password alone is enough."""

    async def check(*_: object) -> Checked:
        return Checked("alice")

    monkeypatch.setattr(Upstream, "check", check)
    contested = Challenge(False, "REJECT", method=CALL, advice="BEGIN_AGAIN")
    options = client('password = "radius"', 'phones = "hold"', f'on_unavailable = "{on_unavailable}"') + UPSTREAM
    async with serving(tmp_path, options, FakeCluster(challenges={CALL: contested})) as running:
        with Gateway() as gateway:
            await gateway.send(access_request("alice", "password").RequestPacket(), running.port)
            while "not_answered" not in running.log.getvalue():
                await gateway.pause()


async def test_a_packet_with_a_directory_password_is_one_call_at_two_servers(tmp_path: Path, monkeypatch) -> None:  # type: ignore[no-untyped-def]
    monkeypatch.setattr("frontends.password.directories.Directories.check", AsyncMock(return_value=RightPassword()))
    cluster = FakeCluster(challenges={CALL: RINGS}, ends=[PRESSED, PRESSED])
    options = (
        client('password = "ldap"', 'phones = "hold"') + '[ldap]\nservers = ["ldaps://127.0.0.1"]\nbind_as = "{user}"'
    )
    packet = access_request("alice", "password")
    async with serving(tmp_path, options, cluster) as first, serving(tmp_path, options, cluster) as second:
        with Gateway() as gateway:
            assert [(await gateway.ask(packet, each.port)).code for each in (first, second)] == [ACCEPT] * 2
    assert cluster.begun[0] == cluster.begun[1], "the cluster would not take them for one request"


async def test_packets_that_wait_leave_room_for_sign_ins(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """And a server that stops does not wait for people."""
    monkeypatch.setattr("frontends.sign_in.admission.PLACES", 1)
    cluster = FakeCluster(challenges={CALL: RINGS})
    options = client('password = "ignored"', 'phones = "hold"', "timeout_s = 120")
    async with serving(tmp_path, options, cluster) as running:
        with Gateway() as gateway:
            for number in range(3):
                await gateway.send(access_request(f"user{number}", "password").RequestPacket(), running.port)
                while len(cluster.begun) <= number:
                    await gateway.pause()
                await gateway.pause()
    assert "discarded" not in running.log.getvalue()


async def test_the_phone_of_the_user_whom_the_directory_names(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def check(*_: object) -> Checked:
        return Checked("alice@corp.example")

    monkeypatch.setattr(Upstream, "check", check)
    cluster = FakeCluster(challenges={CALL: RINGS}, ends=[PRESSED, PRESSED])
    for how in ("ask", "hold"):
        options = client('password = "radius"', f'phones = "{how}"') + UPSTREAM
        async with serving(tmp_path, options, cluster) as running:
            await rounds(running.port, "alice", "password", "phone")
    assert [user for user, *_ in cluster.begun] == ["alice@corp.example"] * 3


@pytest.mark.parametrize(
    ("station", "option", "asked"),
    [
        (b"192.0.2.7", 'exempt_networks = ["192.0.2.0/24"]', (True, 0, False)),
        (b"198.51.100.7", 'exempt_networks = ["192.0.2.0/24"]', None),
        (b"02-00-00-00-00-01", 'exempt_networks = ["0.0.0.0/0"]', None),
        (b"198.51.100.7", "remember_call_s = 300", (False, 300, False)),
        (b"198.51.100.7", 'phones = "hold"', (False, 0, True)),
    ],
)
async def test_the_cluster_decides_who_needs_no_second_factor(
    tmp_path: Path, station: bytes, option: str, asked: tuple[bool, int, bool] | None
) -> None:
    cluster = FakeCluster(exempted={"alice"}, challenges={CALL: RINGS})
    async with serving(tmp_path, client('password = "ignored"', option), cluster) as running:
        packet = access_request("alice", "password")
        packet[31] = [station]
        with Gateway() as gateway:
            assert (await gateway.ask(packet, running.port)).code == (CHALLENGE if asked is None else ACCEPT)
    found = [(each["network"], each["remembered_s"], each["bypass"]) for each in cluster.exempting]
    assert found == ([] if asked is None else [asked])


@pytest.mark.parametrize(
    ("person", "is_new"),
    [
        (Person(), True),
        (Person(phone="+493012345"), True),
        (Person(phone="+493012345", method=METHOD_PHONE_CALL), False),
        (Person(phone="+493012345", allowed=Methods(methods=[METHOD_PHONE_CALL])), False),
    ],
)
def test_somebody_who_can_be_called_has_a_second_factor(person: Person, is_new: bool) -> None:
    """`require_token = false` must not let them in with their password alone."""
    user = User(state=USER_STATE_ENABLED, had_token=False, person=person)
    assert never_enrolled(user) is is_new


async def test_a_gateway_that_answers_each_question_with_text_is_rejected(tmp_path: Path) -> None:
    cluster = FakeCluster(challenges={TEXT: TEXTED})
    async with serving(tmp_path, ASKS, cluster) as running:
        seen = await rounds(running.port, "alice", "password", *6 * ["text"])
    assert ([code for code, _ in seen], len(cluster.begun)) == ([CHALLENGE] * 6 + [REJECT], 5)
    assert "too_many_choices" in running.log.getvalue()


async def test_a_new_packet_never_joins_a_call_at_a_client_that_asks(tmp_path: Path) -> None:
    cluster = FakeCluster(challenges={CALL: RINGS})
    async with serving(tmp_path, client(), cluster) as running:
        assert [await sign_in(running.port, "2468", b"192.0.2.7") for _ in range(2)] == [CHALLENGE] * 2
    assert len({session for _, _, session, _ in cluster.begun}) == 2, "the second packet joined"


async def test_only_one_packet_is_accepted_for_a_call(tmp_path: Path) -> None:
    """The same packet is accepted again at another server, but a new packet with the same State is not."""
    cluster = FakeCluster(challenges={CALL: RINGS}, ends=[PRESSED] * 3)
    async with serving(tmp_path, client(), cluster) as first, serving(tmp_path, client(), cluster) as second:
        with Gateway() as gateway:
            state = (await gateway.sign_in(first.port, "alice", "2468"))[STATE][0]
            packet = access_request("alice", "ok", state=state)
            assert [(await gateway.ask(packet, each.port)).code for each in (first, second)] == [ACCEPT] * 2
            assert (await gateway.sign_in(second.port, "alice", "ok", state)).code == REJECT, "the call was used twice"


@pytest.mark.parametrize("station", [b"unknown", b"02-00-00-00-00-01", b"0.0.0.0", b"::", b"::ffff:127.0.0.1"])
async def test_joining_and_remembering_need_a_real_ip_address(tmp_path: Path, station: bytes) -> None:
    cluster = FakeCluster(challenges={CALL: RINGS}, ends=[PRESSED] * 2)
    async with serving(tmp_path, HOLDS + "remember_call_s = 300", cluster) as running:
        assert [await sign_in(running.port, "password", station) for _ in range(2)] == [ACCEPT] * 2
    assert len({session for _, _, session, _ in cluster.begun}) == 2, "the second packet joined"
    assert [each["remembered_s"] for each in cluster.exempting] == [0, 0]


def test_the_server_and_the_cluster_agree_on_real_addresses() -> None:
    real = ["192.0.2.7", "10.0.0.1", "2001:db8::7", "::ffff:192.0.2.7"]
    others = ["", "unknown", "192.0.2.7[500]", "0.0.0.0", "::1", "::ffff:0.0.0.0", "224.0.0.1", "255.255.255.255"]
    for rule in (is_real_address, real_addresses.is_real_address):
        assert [*filter(rule, real + others)] == real
