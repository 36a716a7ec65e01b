"""Profiles: relative paths, and errors that name the mistake in one line."""

from pathlib import Path

import pytest

from watchword.errors import ProfileError
from watchword.profile import Profile, checked_endpoint, load_profile

GOOD = """
endpoints = ["127.0.0.1:7400", "[::1]:7401", "node-3.example:7402"]
ca_file = "ca.pem"
certificate_file = "/etc/watchword/client.pem"
key_file = "keys/client.key"
"""


def test_relative_paths_are_relative_to_the_profile(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "there").mkdir()
    (tmp_path / "there" / "client.toml").write_text(GOOD + 'kek_file = "kek"')
    monkeypatch.chdir(tmp_path)
    profile = load_profile(Path("there/client.toml"))
    assert profile == Profile(
        endpoints=("127.0.0.1:7400", "[::1]:7401", "node-3.example:7402"),
        ca_file=tmp_path / "there" / "ca.pem",
        certificate_file=Path("/etc/watchword/client.pem"),
        key_file=tmp_path / "there" / "keys" / "client.key",
        kek_file=tmp_path / "there" / "kek",
        incarnation_file=tmp_path / "there" / "client.incarnation",
    )
    assert profile.at("127.0.0.1:1").endpoints == ("127.0.0.1:1",)


@pytest.mark.parametrize(
    ("contents", "words"),
    [
        ("", "endpoints"),
        ("endpoints = []", "endpoints"),
        ('endpoints = "127.0.0.1:7400"', "endpoints"),
        (GOOD + 'password = "x"', "'password'"),
        (GOOD.replace("key_file", "keyfile"), "'keyfile'"),
        (GOOD.replace('"ca.pem"', "7"), "'ca_file'"),
        (GOOD.replace('"ca.pem"', '""'), "'ca_file'"),
        (GOOD.replace("ca.pem", "ca\\u0000.pem"), "'ca_file'"),
        (GOOD.replace(":7400", ""), "not an endpoint"),
        (GOOD + "endpoints", "not valid TOML"),
        (GOOD + "#" * 70_000, "larger"),
    ],
)
def test_an_error_names_the_mistake(tmp_path: Path, contents: str, words: str) -> None:
    path = tmp_path / "client.toml"
    path.write_text(contents)
    with pytest.raises(ProfileError) as raised:
        load_profile(path)
    assert words in str(raised.value)
    assert "\n" not in str(raised.value)


@pytest.mark.parametrize("contents", [b"\xff\xfe\0", b"\0"])
def test_bytes_that_are_not_text_are_refused(tmp_path: Path, contents: bytes) -> None:
    path = tmp_path / "client.toml"
    path.write_bytes(contents)
    with pytest.raises(ProfileError, match="can't be used"):
        load_profile(path)


def test_the_error_for_a_missing_profile_says_how_to_get_one(tmp_path: Path) -> None:
    with pytest.raises(ProfileError, match=r"WATCHWORD_PROFILE.*watchword up"):
        load_profile(tmp_path / "client.toml")
    with pytest.raises(ProfileError, match=r"there is no profile .*/client\.toml"):
        load_profile(tmp_path)
    (tmp_path / "client.toml").mkdir()
    with pytest.raises(ProfileError, match="cannot be read"):
        load_profile(tmp_path)


def test_a_folder_stands_for_the_profile_in_it(tmp_path: Path) -> None:
    (tmp_path / "client.toml").write_text(GOOD)
    assert load_profile(str(tmp_path)) == load_profile(tmp_path / "client.toml")


@pytest.mark.parametrize(
    "endpoint", ["", "host", "host:", ":1", "host:0", "host:65536", "host:1:2", "::1:1", "ho st:1", "host:x", 7, None]
)
def test_an_invalid_endpoint_is_refused(endpoint: object) -> None:
    with pytest.raises(ProfileError, match="HOST:PORT"):
        checked_endpoint(endpoint)
