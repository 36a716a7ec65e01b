"""Token files in the drop folder that need a key or users from the connector's configuration."""

from pathlib import Path
from typing import Any, cast

import pytest

from connectors.errors import ConfigurationError
from connectors.imports.drop_folder.configuration import load_configuration
from connectors.imports.drop_folder.import_file import import_file, reword_for_configuration
from connectors.imports.users.fields import advice_on_words
from tests.connectors.imports.fake_tokens import BASE32, SECRET, Cluster, container
from tests.connectors.imports.fake_users import Cluster as UserCluster
from tests.support.imports.reading_files import only
from watchword.v1.people_pb2 import HeldLease, Person

KEY = bytes(range(16))


def configured(root: Path, key: str) -> Path:
    (root / "container.key").write_text(f"{key}\n")
    (root / "container.key").chmod(0o600)
    path = root / "imports.toml"
    path.write_text(
        'profile = "client.toml"\nfolder = "drop"\nusers = "who-has-which.csv"\nkey = "file:container.key"\n'
    )
    return path


@pytest.mark.parametrize("data", [container(key=KEY), f"4711,{BASE32},60\n".encode()])
async def test_tokens_are_decrypted_and_assigned_by_serial_number(tmp_path: Path, data: bytes) -> None:
    configuration = load_configuration(configured(tmp_path, KEY.hex()))
    dropped = tmp_path / "tokens"
    dropped.write_bytes(data)
    cluster = Cluster()
    client = cast("Any", cluster)
    missing = await import_file(client, configuration, dropped, HeldLease())
    assert (missing.good, cluster.tokens["berta"]) == (False, [b"other"])
    assert "who-has-which.csv" in missing.lines[0]
    (tmp_path / "who-has-which.csv").write_text("4711,berta\n")
    report = await import_file(client, configuration, dropped, HeldLease())
    assert (report.good, report.lines[0]) == (True, "rows: 1, in the cluster: 1, wrong: 0")
    assert any("names another user" in line for line in report.lines) is data.startswith(b"<")
    assert report.has_warnings is data.startswith(b"<")
    assert cluster.tokens == {"": [], "anna": [], "berta": [b"other", SECRET]}


def test_a_report_advises_what_the_configuration_has() -> None:
    assert reword_for_configuration("name it with --column user=HEADING, or --ignore-columns") == (
        'name it with user = "HEADING" under [columns] in the configuration, or the option ignore_columns'
    )
    assert reword_for_configuration('say --column mail="A" --column phone="B"') == (
        'say mail = "A" and phone = "B" under [columns] in the configuration'
    )


def test_an_invalid_key_is_not_quoted(tmp_path: Path) -> None:
    with pytest.raises(ConfigurationError, match=r"key: the file must contain only hexadecimal digits") as raised:
        load_configuration(configured(tmp_path, "qwerty"))
    assert "qwerty" not in str(raised.value)


@pytest.mark.parametrize("line", ['separator = "Semikolon"', 'encoding = "unicode"'])
def test_options_that_no_file_could_be_read_with_are_refused_at_the_start(tmp_path: Path, line: str) -> None:
    path = configured(tmp_path, "ab" * 16)
    path.write_text(f"{line}\n{path.read_text()}")
    with pytest.raises(ConfigurationError, match=line.partition(" ")[0]):
        load_configuration(path)


def test_the_configuration_says_what_words_mean(tmp_path: Path) -> None:
    advice = reword_for_configuration(advice_on_words("enabled"))
    assert advice.endswith('WORD = "no" under [values.enabled] in the configuration')
    path = configured(tmp_path, KEY.hex())
    text = path.read_text()
    path.write_text(f'{text}[values.enabled]\n"On Hold" = "no"\n')
    assert only("user,enabled\nanna,on hold\n", load_configuration(path).user_mapping).person == Person(enabled=False)
    path.write_text(f'{text}[values.phone]\n1 = "2"\n')
    with pytest.raises(ConfigurationError, match=r"values\.phone"):
        load_configuration(path)


async def test_the_folder_uses_no_guessed_column(tmp_path: Path) -> None:
    (tmp_path / "users.csv").write_text("user,Reach\nanna,+491701234567\n")
    cluster, configuration = UserCluster(), load_configuration(configured(tmp_path, KEY.hex()))
    report = await import_file(cast("Any", cluster), configuration, tmp_path / "users.csv", HeldLease())
    assert (report.good, cluster.users) == (False, [])
    assert 'phone = "Reach" under [columns]' in report.lines[0]
