"""Lines of the audit trail: their fields, what they hide, and that every changed byte is noticed."""

import json
from hashlib import sha256

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from cluster.node.events import lines
from cluster.node.events.lines import CHAIN_START, DamagedLine, Line, Place, chain_line, lines_of, verify_line
from cluster.state.core.results import ChangeEvent, Event, Reason
from tests.support.node.trails import NOW_MS, PREFIX, PSEUDONYMS, locked, sign_in

EVENTS = [sign_in(reason=Reason.WRONG), locked()]
MADE = lines_of(7, NOW_MS + 5, EVENTS, PSEUDONYMS.pseudonym_of, PREFIX)


def test_a_line_has_the_fields_of_its_event() -> None:
    data, _ = chain_line(MADE[0], CHAIN_START)
    document = json.loads(data)
    assert document.pop("chain")
    assert document == {
        "index": 7,
        "time": "2026-09-21T14:13:20.005Z",
        "kind": "verify",
        "decision": "REJECT",
        "reason": "WRONG",
        "pseudonym": PSEUDONYMS.pseudonym_of("alice"),
        "token_id": "token-1",
        "client": "client/frontend",
        "application": "vpn",
        "request_id": "request-1",
        "number": 1,
        "of": 2,
    }
    assert data.endswith(b"}\n")
    assert data.count(b"\n") == 1


def test_a_line_does_not_contain_the_users_name() -> None:
    data, _ = chain_line(MADE[0], CHAIN_START)
    assert b"alice" not in data


def test_free_text_with_the_users_name_is_withheld() -> None:
    bypass = ChangeEvent("bypass_issued", f"{PREFIX}client/desk", "r", "alice", subject="ALICE lost her phone")
    (line,) = lines_of(9, NOW_MS, [bypass], PSEUDONYMS.pseudonym_of, PREFIX)
    assert line.subject == "[withheld]"
    (line,) = lines_of(9, NOW_MS, [sign_in(application="mail of alice")], PSEUDONYMS.pseudonym_of, PREFIX)
    assert line.application == "[withheld]"
    (line,) = lines_of(9, NOW_MS, [sign_in("al", application="mail")], PSEUDONYMS.pseudonym_of, PREFIX)
    assert line.application == "mail"


def test_a_change_has_its_subject_and_its_client() -> None:
    change = ChangeEvent("setting_changed", f"{PREFIX}client/operator", "r", subject="lockout_failures")
    (line,) = lines_of(9, NOW_MS, [change], PSEUDONYMS.pseudonym_of, PREFIX)
    assert (line.client, line.subject, line.pseudonym) == ("client/operator", "lockout_failures", "")


def test_the_chain_value_is_computed_as_documented() -> None:
    data, chain = chain_line(MADE[0], CHAIN_START)
    body, _, rest = data.partition(b',"chain":"')
    assert rest[:64].decode() == sha256(CHAIN_START + body).hexdigest() == chain.hex()
    second, after = chain_line(MADE[1], chain)
    assert verify_line(second.rstrip(b"\n"), chain) == (MADE[1], after)
    with pytest.raises(DamagedLine, match="does not follow"):
        verify_line(second.rstrip(b"\n"), CHAIN_START)


@settings(deadline=None)
@given(st.data())
def test_every_changed_or_missing_byte_is_noticed(data: st.DataObject) -> None:
    line = chain_line(MADE[0], CHAIN_START)[0].rstrip(b"\n")
    at = data.draw(st.integers(0, len(line) - 1))
    value = data.draw(st.integers(0, 255).filter(lambda byte: byte != line[at]))
    changed = line[:at] + bytes([value]) + line[at + 1 :]
    with pytest.raises(DamagedLine):
        verify_line(changed, CHAIN_START)
    with pytest.raises(DamagedLine):
        verify_line(line[:at] + line[at + 1 :], CHAIN_START)


@settings(deadline=None)
@given(st.binary(max_size=400))
def test_bytes_of_another_format_are_refused(data: bytes) -> None:
    with pytest.raises(DamagedLine):
        verify_line(data, CHAIN_START)
    lines.peek(data)


@pytest.mark.parametrize(
    "text",
    ["\n", "\0", '"chain":"', "\u2028", "}", "\ud7ff", "é" * 60, "</script>", "\\", ',"chain":"' + "0" * 64 + '"}'],
)
def test_no_text_in_a_field_can_imitate_the_end_of_a_line(text: str) -> None:
    event = Event("verify", f"{PREFIX}client/x", text, "alice", "", Reason.WRONG, text)
    (line,) = lines_of(3, NOW_MS, [event], PSEUDONYMS.pseudonym_of, PREFIX)
    data, chain = chain_line(line, CHAIN_START)
    assert data.count(b"\n") == 1
    assert verify_line(data.rstrip(b"\n"), CHAIN_START) == (line, chain)


def test_the_caller_in_the_console_has_a_pseudonym() -> None:
    (line,) = lines_of(
        3, NOW_MS, [Event("user_unlocked", f"{PREFIX}person/anna", "id", "alice")], PSEUDONYMS.pseudonym_of, PREFIX
    )
    assert line.client == f"person/{PSEUDONYMS.pseudonym_of('anna')}"


@pytest.mark.parametrize("stamp_ms", [0, 1, NOW_MS, 2**63 - 1])
def test_every_timestamp_can_be_written(stamp_ms: int) -> None:
    assert Line(1, lines.timestamp(stamp_ms), "verify").at_ms == min(stamp_ms, 253_402_300_799_999)


def test_text_that_is_not_a_time_reads_as_0() -> None:
    assert Line(1, "yesterday", "verify").at_ms == 0


def test_places_are_ordered_like_the_log() -> None:
    first, second = (lines.place_of(line) for line in MADE)
    assert first == Place(7, 1)
    assert second == Place(7, lines.WHOLE)
    assert first < second < Place(8, 1)
    assert lines.place_of(Line(7, "", lines.Note.POSITION)) == second
