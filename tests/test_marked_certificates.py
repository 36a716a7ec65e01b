"""Certificates and keys as editors on Windows save them: with a byte-order mark, or in UTF-16."""

from pathlib import Path

import pytest
from starlette.responses import PlainTextResponse

from agent.machine.client_files import request_of
from connectors.syslog import configuration as syslog
from connectors.voice import configuration as voice
from frontends.web_server import configuration as web
from frontends.web_server.running import server_of
from tests.support.radius.in_process import written
from tests.support.services.certificates import Authority


@pytest.fixture(params=["utf-8-sig", "utf-16"])
def place(tmp_path: Path, request: pytest.FixtureRequest) -> Path:
    """A directory with own.pem and own.key."""
    leaf = Authority().leaf()
    for name, data in {"own.pem": leaf.certificate_pem, "own.key": leaf.key_pem}.items():
        written(tmp_path / name, "").write_text(data.decode(), encoding=request.param)
    return tmp_path


def test_the_web_program(place: Path) -> None:
    written(place / "secret", "long enough for a secret of any kind")
    text = (
        'profile = "client.toml"\nlisten = ["127.0.0.1:8443"]\nbase = "https://localhost"\n'
        'state_keys = ["file:secret"]\ncertificate_file = "own.pem"\nkey = "file:own.key"\n[portal]\n'
    )
    server = server_of(PlainTextResponse(""), web.load_configuration(written(place / "web.toml", text)))
    assert server.config.ssl is not None


def test_the_syslog_connector(place: Path) -> None:
    text = 'profile = "client.toml"\nserver = "localhost"\ncertificate = "own.pem"\nkey = "own.key"\n'
    syslog.load_configuration(written(place / "syslog.toml", text))


def test_the_voice_connector(place: Path) -> None:
    """tests/connectors/voice/test_sip_server.py calls with such a file."""
    text = 'profile = "client.toml"\nca_file = "own.pem"\n[[trunk]]\nserver = "127.0.0.1"\ntransport = "tls"\n'
    voice.load_configuration(written(place / "voice.toml", text))


def test_the_renewal_of_a_client(place: Path) -> None:
    assert b"CERTIFICATE REQUEST" in request_of(place / "own.key")
