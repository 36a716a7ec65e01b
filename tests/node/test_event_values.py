"""The old and new values in the audit trail's lines are complete, limited in size, and never secret."""

from typing import Any

import msgspec
import tomli_w
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec import inspect

from cluster.node.events import event_changes
from cluster.node.events.lines import CHAIN_START, Line, chain_line, lines_of, verify_line
from cluster.services.audit.event_source import Change
from cluster.state.core.results import ValuesEvent
from frontends.site import reading, schema


def lines(old: dict[str, Any], new: dict[str, Any]) -> list[Line]:
    before, after = (tomli_w.dumps({"applications": {"vpn": each}}).encode() for each in (old, new))
    return lines_of(1, 0, [ValuesEvent("site_changed", "c", "r", subject="2", before=before, after=after)], str, "")


def changes(old: dict[str, Any], new: dict[str, Any]) -> tuple[Change, ...]:
    return lines(old, new)[-1].changes


def test_any_option_is_compared_and_a_long_list_shows_only_its_difference() -> None:
    many = [f"group-{each}" for each in range(900)]
    assert changes({"later_option": ["a"], "same": 1}, {"later_option": ["a", "b"], "same": 1, "flag": False}) == (
        Change("later_option", ("a",), ("a", "b")),
        Change("flag", (), ("false",)),
    )
    assert changes({"x": many}, {"x": [*many[1:], "admins"]}) == (Change("x", ("group-0",), ("admins",), 899),)
    long, short = changes({}, {"x": many, "y": "z"})
    assert (len(long.new), long.omitted, short.new) == (20, 880, ("z",))
    assert [(each.kind, each.number, each.of) for each in lines({"a": {"x": 1, "y": 2}}, {"a": {"y": 2, "x": 1}})] == [
        ("site_changed", 1, 1)
    ]


def test_no_option_that_the_schema_declares_as_secret_is_recorded() -> None:
    secret = {
        field.name
        for table in schema.APPLICATIONS.values()
        for field in inspect.type_info(table).fields
        for kind in reading.choices_of(field.type)
        for each in reading.choices_of(getattr(kind, "item_type", kind))
        if isinstance(each, inspect.StrType) and reading.is_secret(each)
    }
    assert secret == event_changes.SECRET_OPTIONS
    new = dict.fromkeys(secret, "hunter2") | {
        "groups": {"admins": {"Tunnel-Password": "hunter2"}},
        "tables": [{"password": "hunter2"}],
        "uris": ["https://me:hunter2@example.org/a", "https://example.org/a?key=hunter2"],
    }
    assert b"hunter2" not in msgspec.json.encode(changes({"secret": "secret:vpn"}, new))
    assert changes({"secret": "secret:a"}, {"secret": "secret:b"}) == (Change("secret", ("secret:a",), ("secret:b",)),)


def test_data_that_cannot_be_read_stops_no_node() -> None:
    (line,) = lines_of(1, 0, [ValuesEvent("rule_added", "c", "r", after=b"\xc1")], str, "")
    assert line.changes == (Change(event_changes.MORE, omitted=1),)


_TEXTS = st.tuples(st.text('a"\\\n😀', min_size=1, max_size=3), st.sampled_from((1, 400))).map(lambda p: p[0] * p[1])


@settings(max_examples=15, deadline=None, derandomize=True)
@given(_TEXTS, st.sampled_from((1, 3, 40)), st.sampled_from((1, 25)))
def test_a_line_is_small_whatever_has_changed(text: str, options: int, entries: int) -> None:
    old, new = (
        {f"{option}{text[:60]}": [f"{side}{each}{text[:300]}" for each in range(entries)] for option in range(options)}
        for side in "ab"
    )
    line = lines(old, new)[-1]
    data, _ = chain_line(line, CHAIN_START)
    assert len(data) < 12_000
    assert verify_line(data[:-1], CHAIN_START).line == line
    assert all(len(each.old) + len(each.new) + each.omitted == 2 * entries for each in line.changes[:31])
