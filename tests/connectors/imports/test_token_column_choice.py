"""Lists of tokens whose headings aren't known: what their values say is taken, and otherwise asked for at once."""

from pathlib import Path

import pytest

from connectors.imports.errors import FileRefused, Problem
from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.files import Opening, TokenFile, read_tokens
from connectors.imports.tokens.found import FoundToken
from watchword.v1.administration_pb2 import TOKEN_TYPE_HOTP, TOKEN_TYPE_TOTP

SEEDS = [f"c{number}" * 20 for number in range(3)]


def read(
    path: Path, heading: str, rows: list[str], secret: str = "secret", *, ignore_others: bool = False
) -> TokenFile:
    text = "".join(f"{number};{SEEDS[number - 1]};{row}\n" for number, row in enumerate(rows, 1))
    path.write_text(f"serial;{secret};{heading}\n{text}")
    with SourceFile(path) as file:
        return read_tokens(file, Opening(ignore_others=ignore_others))


@pytest.mark.parametrize(
    ("heading", "values", "name"),
    [
        ("Durée (s)", ["60", "60", "30"], "interval"),
        ("Wechsel", ["60 sec", "60 sec", "30 sec"], "interval"),
        ("Liczba cyfr", ["8", "8", "6"], "digits"),
        ("Kind", ["HOTP", "OATH-TOTP", "totp"], "type"),
        ("Hash used", ["SHA1", "HMAC-SHA256", ""], "algorithm"),
        ("Employee", ["anna@example.org", "", "berta@example.org"], "user"),
        ("Carried by", ["anna.berg", "ben.dahl", ""], ""),  # perhaps not its user
        ("Innehas av", ["anna.berg", "ben.dahl", ""], "user"),
        *((heading, ["anna.berg", "ben.dahl", ""], "") for heading in ("Utente precedente", "Vorbesitzer", "Ex-user")),
        *((heading, ["44", "3", "4401"], "") for heading in ("Account No", "failcount", "Country")),
        ("Manager", ["anna.berg", "ben.dahl", ""], ""),
        ("Origin", ["anna.berg", "anna.berg", "anna.berg"], ""),
    ],
)
def test_a_clear_column_is_taken_and_named(tmp_path: Path, heading: str, values: list[str], name: str) -> None:
    doubts = read(tmp_path / "list", heading, values).doubts
    assert [doubt for doubt in doubts if "taken from" in doubt] == (
        [f'{name}: taken from the column "{heading}"'] if name else []
    )
    assert not [
        doubt for doubt in read(tmp_path / "list", heading, values, ignore_others=True).doubts if "taken from" in doubt
    ]


def test_what_is_unclear_is_asked_for_at_once(tmp_path: Path) -> None:
    with pytest.raises(FileRefused) as refused:
        read(tmp_path / "list", "Lifetime;Box;Mode", ["60;6;totp", "60;8;totp", "30;6;totp"])
    assert '--column interval="Lifetime" --column digits="Box",' in refused.value.advice
    assert "Mode" not in refused.value.advice


def test_a_whole_list_without_known_headings(tmp_path: Path) -> None:
    rows = ["hotp;417;8", "hotp;288;8", "hotp;95;6"]
    found = read(tmp_path / "list", "Art;Räknare;Siffror", rows, "Hemlighet").found
    assert [(each.type, each.counter, each.digits) for each in found if isinstance(each, FoundToken)] == [
        (TOKEN_TYPE_HOTP, 417, 8),
        (TOKEN_TYPE_HOTP, 288, 8),
        (TOKEN_TYPE_HOTP, 95, 6),
    ]


def test_numbers_of_other_things_are_no_counters(tmp_path: Path) -> None:
    found = read(tmp_path / "list", "Asset no.", ["1001", "1002", "1003"]).found
    assert [each.type for each in found if isinstance(each, FoundToken)] == [TOKEN_TYPE_TOTP] * 3


def test_one_of_two_columns_with_seeds_is_not_guessed(tmp_path: Path) -> None:
    with pytest.raises(FileRefused, match="no column for secret"):
        read(tmp_path / "list", "Alt", ["a1" * 20, "b1" * 20, "d1" * 20], "Neu")


def test_a_misspelt_heading_counts_if_its_values_fit(tmp_path: Path) -> None:
    found = read(tmp_path / "list", "Intervl", ["30", "60", "60"])
    assert [each.period_s for each in found.found if isinstance(each, FoundToken)] == [30, 60, 60]
    with pytest.raises(FileRefused, match="may be meant for interval"):
        read(tmp_path / "list", "Intervl", ["new", "old", "new"])


def test_a_drift_of_unknown_unit_is_said_to_be_left_out(tmp_path: Path) -> None:
    assert [doubt for doubt in read(tmp_path / "list", "drift (s)", ["-180", "0", ""]).doubts if "resync" in doubt]
    assert not [doubt for doubt in read(tmp_path / "list", "drift", ["0", "0", ""]).doubts if "resync" in doubt]


def test_advice_to_ignore_columns_keeps_those_that_were_taken(tmp_path: Path) -> None:
    (_, lost, _) = read(tmp_path / "list", "Okres;Status", ["60;", "60;lost", "60;"]).found
    assert isinstance(lost, Problem)
    assert lost.what.endswith("say --ignore-remarks")


@pytest.mark.parametrize(("heading", "is_asked"), [("Innehas av", True), ("Employee", False)])
def test_users_below_an_unknown_heading_are_asked_about(tmp_path: Path, heading: str, is_asked: bool) -> None:
    questions = read(tmp_path / "list", heading, ["anna.berg", "ben.dahl", "eva.lang"]).questions
    assert ["get the tokens" in each for each in questions] == [True] * is_asked


def test_secrets_that_are_called_encrypted_are_refused(tmp_path: Path) -> None:
    with pytest.raises(FileRefused, match="seem to be encrypted"):
        read(tmp_path / "list", "interval", ["30"] * 3, "Encrypted Seed (AES-128-CTR)")
    for heading in ("Seed (unencrypted)", "Secret (nicht verschlüsselt)", "secret_not_encrypted", "Secret (déchiffré)"):
        assert len(read(tmp_path / "list", "interval", ["30"] * 3, heading).found) == 3


def test_a_return_that_is_still_to_come(tmp_path: Path) -> None:
    found = read(tmp_path / "list", "user;Return date", ["anna;2099-06-30", "ben;2020-06-30"]).found
    assert [each.user for each in found] == ["anna", ""]


def test_in_a_short_list_most_tokens_may_be_lost(tmp_path: Path) -> None:
    (question,) = read(tmp_path / "list", "user;Status", ["anna;issued", "ben;imeibiwa", "carl;imeibiwa"]).questions
    assert question.startswith("lines 3, 4")
