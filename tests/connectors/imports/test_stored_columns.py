"""A plan lists a column as imported only if the tokens get its values."""

import time

import pytest

from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.mapping import COLUMNS
from connectors.imports.tokens.model import TokenMapping
from connectors.imports.tokens.reading import read_tokens

SECRET = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ"
# Two valid values for each column. A new column fails the first test until it has them.
VALUES = {
    "serial": ("S1", "S2"),
    "secret": (SECRET, SECRET[::-1]),
    "user": ("anna", "ben"),
    "type": ("totp", "hotp"),
    "algorithm": ("sha1", "sha256"),
    "digits": ("6", "8"),
    "interval": ("30", "60"),
    "interval_or_event": ("30", "60"),
    "counter": ("5", "6"),
    "last_step": ("5", "6"),
    "drift": ("2", "-3"),
}


def read(tmp_path, **cells):
    cells = {"user": "anna", "secret": SECRET, "type": "totp"} | cells
    (tmp_path / "tokens.csv").write_text(f"{','.join(cells)}\n{','.join(cells.values())}\n")
    with SourceFile(tmp_path / "tokens.csv") as source:
        return read_tokens(source, TokenMapping())


def stored(file):
    (token,) = file.found
    counter = token.counter if not token.period_s else None  # a time-based token has none
    settings = (token.type, token.algorithm, token.digits, token.period_s)
    return token.secret, token.user, token.serial, settings, counter, token.last_step, token.drift_steps


@pytest.mark.parametrize("kind", ["totp", "hotp"])
@pytest.mark.parametrize("column", COLUMNS)
def test_a_column_is_listed_exactly_if_it_changes_the_token(tmp_path, column, kind):
    first, second = (read(tmp_path, **{"type": kind, column: value}) for value in VALUES[column])
    is_stored = stored(first) != stored(second)
    assert (f"--column {column}=" in first.mapping) == is_stored, "the plan doesn't say what is stored"
    assert any(f'"{column}" is not imported' in note for note in first.notes) != is_stored


@pytest.mark.parametrize(
    ("cells", "last_step", "drift_steps"),
    [
        ({"last_t": "-1", "drift": "3"}, None, 3),
        ({"last_t": "77", "drift": "45"}, 77, 45),
        ({"counter": "78", "last_step": "77"}, 78, 0),
        ({"drift (seconds)": "-61"}, None, -2),
        ({"drift (steps)": "45"}, None, 45),
    ],
)
def test_the_last_step_and_the_drift_are_read(tmp_path, cells, last_step, drift_steps):
    assert stored(read(tmp_path, **cells))[-2:] == (last_step, drift_steps)


@pytest.mark.parametrize("cells", [{"drift": "45"}, {"drift": "0.5"}, {"counter": str(int(time.time()))}])
def test_a_value_in_an_unknown_unit_is_not_imported(tmp_path, cells):
    file = read(tmp_path, **cells)
    (column,) = cells
    assert stored(file)[-2:] == (None, 0)
    assert f"--column {column}=" not in file.mapping
    assert any(note.startswith(f'line 2: "{column}" is not imported') for note in file.notes)
