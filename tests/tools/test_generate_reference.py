"""The generated pages of the manual are those that the code makes now."""

import pytest

from tools.generate_reference import DOCS, PAGES
from tools.generate_reference.log_events import logged_events
from tools.generate_reference.log_meanings import LEVELS, MEANINGS


@pytest.mark.parametrize("name", PAGES)
def test_the_page_is_up_to_date(name: str) -> None:
    assert (DOCS / name).read_text("utf-8") == PAGES[name](), "run: python -m tools.generate_reference"


@pytest.mark.parametrize("program", MEANINGS)
def test_every_log_event_has_a_meaning_and_is_still_logged(program: str) -> None:
    described = set(MEANINGS[program])
    assert described == set(logged_events(program)) | (described & set(LEVELS)), (
        "see tools/generate_reference/log_meanings.py"
    )


def test_every_option_of_the_site_file_has_a_description() -> None:
    rows = PAGES["site-reference.md"]().splitlines()
    assert [row for row in rows if row.endswith("|  |")] == [], "see tools/generate_reference/site_options.toml"
