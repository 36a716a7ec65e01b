"""A node's configuration file: defaults, and the errors that name the wrong option."""

from pathlib import Path

import pytest

from cluster.node.configuration.options import load_configuration, parse_configuration
from cluster.node.configuration.reference import reference
from cluster.node.errors import ConfigurationError
from cluster.state.core.names import Address, parse_address

PATH = Path("node/watchword.toml")
SMALLEST = """name = "node-1"
client_address = "127.0.0.1:7400"
peer_address = "127.0.0.1:7406"
kek = "file:../kek.key"
"""


def test_the_smallest_file_gives_the_defaults_and_absolute_paths() -> None:
    loaded = parse_configuration(SMALLEST, PATH)
    base = Path.cwd() / "node"
    assert loaded.client == Address("127.0.0.1", 7400)
    assert loaded.directory == base / "."
    assert loaded.key_file == base / "node.key"
    assert loaded.kek == f"file:{base / '../kek.key'}"
    assert loaded.log_file is None
    assert loaded.options.raft.heartbeat_ms == 100


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ('nmae = "x"\n' + SMALLEST, "unknown option nmae; did you mean name?"),
        (SMALLEST + "[raft]\ntick_mss = 3\n", "unknown option raft.tick_mss; did you mean tick_ms?"),
        (SMALLEST + "[nothing]\nx = 1\n", "unknown option nothing; remove it"),
        (SMALLEST + '"a`\\u001b" = 1\n', r"unknown option 'a`\x1b'; remove it"),
        (SMALLEST.replace('name = "node-1"', ""), "option name is missing; add it"),
        (SMALLEST + "[backups]\nschedule_s = 5\n", "backups.schedule_s is 5; the minimum is 10"),
        (SMALLEST + "raft = { tick_ms = 500 }\n", "raft.tick_ms is 500; the maximum is 100"),
        (SMALLEST + '[raft]\ntick_ms = "15"\n', "raft.tick_ms: expected `int`, got `str`"),
        (SMALLEST + '[log]\nlevel = "loud"\n', "log.level: invalid enum value 'loud'"),
        (SMALLEST + "[raft]\nelection_timeout_min_ms = 300\n", "is 300; it must be more than 3 heartbeats, 300"),
        (
            SMALLEST + "[raft]\nelection_timeout_max_ms = 700\n",
            "is 700; it must be more than election_timeout_min_ms, 750",
        ),
        (SMALLEST.replace("7406", "7400"), "must differ"),
        (SMALLEST + 'metrics_address = "127.0.0.1:7400"\n', "must differ"),
        (SMALLEST.replace("127.0.0.1:7406", "7406"), 'peer_address is "7406"; expected "HOST:PORT"'),
        (SMALLEST.replace("7400", "74000"), 'client_address is "127.0.0.1:74000"; expected "HOST:PORT"'),
        (SMALLEST.replace("file:../", ""), 'kek: expected "file:PATH"'),
        (SMALLEST.replace('"node-1"', '"\U0001f511"'), "name must be 1 to 64 letters"),
        (SMALLEST.replace('"node-1"', r'"node-1\n"'), "name must be 1 to 64 letters"),
        ('name = "node-1"\nkek = \n', "line 2"),
    ],
)
def test_an_error_names_the_file_and_the_option(text: str, expected: str) -> None:
    with pytest.raises(ConfigurationError) as raised:
        parse_configuration(text, PATH)
    assert str(raised.value).startswith(f"{PATH}: ")
    assert expected in str(raised.value)
    assert "\n" not in str(raised.value)


def test_a_file_that_is_not_there_or_not_text_is_refused(tmp_path: Path) -> None:
    with pytest.raises(ConfigurationError, match=r"no such file; .*`watchword init` or `watchword node join` created"):
        load_configuration(tmp_path / "nothing.toml")
    (tmp_path / "binary.toml").write_bytes(b"\xff\xfe\x00")
    with pytest.raises(ConfigurationError, match="UTF-8"):
        load_configuration(tmp_path / "binary.toml")
    with pytest.raises(ConfigurationError, match="can't be read"):
        load_configuration(tmp_path)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("127.0.0.1:1", Address("127.0.0.1", 1)),
        ("[::1]:7400", Address("::1", 7400)),
        ("mfa-1.example:65535", Address("mfa-1.example", 65535)),
    ],
)
def test_parsing_an_address(text: str, expected: Address) -> None:
    assert parse_address(text) == expected
    assert str(expected) == text


@pytest.mark.parametrize("text", ["", ":1", "a:0", "a:65536", "::1:7400", "a b:1", "a:1\n", "http://a:1", "a:-1"])
def test_texts_that_are_no_address(text: str) -> None:
    with pytest.raises(ValueError, match="HOST:PORT"):
        parse_address(text)


def test_the_manual_is_current() -> None:
    page = Path(__file__).parents[2] / "docs" / "configuration.md"
    assert page.read_text("utf-8") == reference(), "run: python -m tools.generate_reference"
