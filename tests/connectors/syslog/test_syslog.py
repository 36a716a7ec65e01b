"""The syslog connector's messages and options: no text passes for another message."""

import json
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from connectors.errors import ConfigurationError
from connectors.syslog.configuration import load_configuration
from connectors.syslog.message import event_message, frame_message
from watchword.v1.events_pb2 import AuditEvent


@given(text=st.text(max_size=50))
def test_no_text_ends_a_message_or_passes_for_another(text: str) -> None:
    made = event_message(AuditEvent(kind="verify", application=text, at_ms=1), "host", names=True)
    length, _, message = frame_message(made, "octet-counting").partition(b" ")
    assert frame_message(made, "newline") == message + b"\n"
    assert int(length) == len(message)
    assert b"\n" not in message
    assert json.loads(message.partition(b" - verify - ")[2]).get("application", "") == text


def test_without_names_a_message_names_nobody() -> None:
    changed = AuditEvent(kind="user_unlocked", user_id="anna", client="person/bert", pseudonym="ab", at_ms=1)
    changed.address = "203.0.113.7"
    message = event_message(changed, "host", names=False)
    assert b"203.0.113.7" not in message
    assert b"anna" not in message
    assert b"bert" not in message
    assert b'"pseudonym":"ab"' in message


@pytest.mark.parametrize(
    ("server", "found"),
    [("siem.example.org", ("siem.example.org", 6514)), ("[2001:db8::1]:514", ("2001:db8::1", 514)), ("a:0", None)],
)
def test_the_server_s_address(tmp_path: Path, server: str, found: tuple[str, int] | None) -> None:
    file = tmp_path / "syslog.toml"
    file.write_text(f'profile = "client.toml"\nserver = "{server}"\n')
    if found is None:
        with pytest.raises(ConfigurationError, match="is not a valid port"):
            load_configuration(file)
    else:
        configuration = load_configuration(file)
        assert (configuration.host, configuration.port) == found
