"""Options and secrets of all connectors: each error names the option, and no message has a secret."""

from pathlib import Path

import pytest

from connectors.configuration import ConnectorOptions, load_options, make_trust_context, read_secret
from connectors.directory.options import Options
from connectors.errors import ConfigurationError


def load(path: Path, text: str) -> ConnectorOptions:
    path.write_text(text)
    return load_options(path, ConnectorOptions, "docs/directory.md")


def test_options_are_checked_and_named(tmp_path: Path) -> None:
    file = tmp_path / "connector.toml"
    assert load(file, 'profile = "client.toml"') == ConnectorOptions(profile="client.toml")
    for text, message in {
        "": "profile",
        'profile = "a"\nlog_level = "loud"': "log_level",
        'profile = "a"\npassword = "x"': "unknown field `password`",
        "profile": "not valid TOML",
        "```toml\n": "remove the lines",
        'profile = "a"\n[inner]\nlog_level = "info"': "unknown field `inner`",
    }.items():
        with pytest.raises(ConfigurationError, match=message):
            load(file, text)
    with pytest.raises(ConfigurationError, match="can't be read"):
        load_options(tmp_path / "missing", ConnectorOptions, "")


@pytest.mark.parametrize(
    ("line", "complaint"),
    [
        ('password = "secret"', "directory.password: this text has a wrong form: write file:NAME"),
        ('servers = "ldaps://dc1"', r"directory.servers: expected `array`, got `str`: put it in brackets"),
        ('servers = ["dc1"]', r"directory.servers\[0\]: this text has a wrong form: write it like .ldaps://"),
        ('timeout_s = "30"', "directory.timeout_s: .*: write the number without quotes"),
        ('allow_plain = "true"', "directory.allow_plain: .*: write true or false without quotes"),
        ("bind_name = 7", "directory.bind_name: .*: write it in quotes"),
        ("interval_s = 600", r"move it to the top of the file: below \[directory\]"),
    ],
)
def test_the_usual_mistakes_are_explained(tmp_path: Path, line: str, complaint: str) -> None:
    good = {
        "kind": 'kind = "ldap"',
        "servers": 'servers = ["ldaps://dc1"]',
        "bind_name": 'bind_name = "cn=reader"',
        "password": 'password = "file:password"',
    }
    lines = {**good, line.split(maxsplit=1)[0]: line}
    text = "\n".join(['profile = "a"', "[directory]", *lines.values(), "[[items]]", 'name = "all"'])
    (tmp_path / "directory.toml").write_text(text)
    with pytest.raises(ConfigurationError, match=complaint) as raised:
        load_options(tmp_path / "directory.toml", Options, "docs/directory.md")
    assert "secret" not in str(raised.value)


def test_configurations_that_a_release_took_are_still_taken(tmp_path: Path) -> None:
    """Even if they do something else than they seem to say."""
    text = (
        'profile = "a"\n[directory]\nkind = "ldap"\nservers = ["ldaps://dc1"]\nbind_name = "a"\npassword = "file:a"\n'
    )
    (tmp_path / "directory.toml").write_text(f'{text}[[items]]\nname = "VPN"\ngroups = []\nlanguage = "german"\n')
    (item,) = load_options(tmp_path / "directory.toml", Options, "docs/directory.md").items
    assert (item.groups, item.language) == ((), "german")


def test_a_secret_is_one_line_that_only_its_owner_reads(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = tmp_path / "password"
    file.write_text("correct horse\n")
    file.chmod(0o640)
    with pytest.raises(ConfigurationError, match="other users may read"):
        read_secret("file:password", tmp_path, "password")
    file.chmod(0o600)
    assert read_secret("file:password", tmp_path, "password") == "correct horse"
    for wrong in (b"", b"\n", b"horse\nhorse\n", b"\xff\xfe", b"s" * 1025):
        file.write_bytes(wrong)
        with pytest.raises(ConfigurationError, match="must hold one line") as raised:
            read_secret("file:password", tmp_path, "password")
        assert "horse" not in str(raised.value)
    for wrong, why in (("Grüße".encode("cp1252"), "not UTF-8"), ("a\u00adb".encode(), "invisible character")):
        file.write_bytes(wrong)
        with pytest.raises(ConfigurationError, match=why):
            read_secret("file:password", tmp_path, "password")
    with pytest.raises(ConfigurationError, match="can't be read"):
        read_secret("file:missing", tmp_path, "password")


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_the_end_of_the_line_does_not_count_as_length(tmp_path: Path, encoding: str) -> None:
    file = tmp_path / "password"
    file.touch(0o600)
    file.write_bytes("12345678\r\n".encode(encoding))
    assert read_secret("file:password", tmp_path, "smpp.password", 8) == "12345678"
    file.write_bytes("123456789".encode(encoding))
    with pytest.raises(ConfigurationError, match="at most 8 bytes"):
        read_secret("file:password", tmp_path, "smpp.password", 8)


def test_a_credential_from_systemd(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("CREDENTIALS_DIRECTORY", raising=False)
    with pytest.raises(ConfigurationError, match="no credential"):
        read_secret("credential:password", Path(), "password")
    (tmp_path / "password").write_text("correct horse")  # systemd sets other permissions
    monkeypatch.setenv("CREDENTIALS_DIRECTORY", str(tmp_path))
    assert read_secret("credential:password", Path(), "password") == "correct horse"
    with pytest.raises(ConfigurationError, match="no credential"):
        read_secret("credential:../password", Path(), "password")


def test_an_empty_file_of_certificates_is_refused(tmp_path: Path) -> None:
    """Otherwise OpenSSL would trust those of the system."""
    (tmp_path / "ca.pem").write_text("")
    with pytest.raises(ConfigurationError, match="put the CA certificates there"):
        make_trust_context("ca.pem", tmp_path, "server.ca_file")
