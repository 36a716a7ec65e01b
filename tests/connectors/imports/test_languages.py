"""What people write into a column of languages: tags, names and countries."""

import pytest

from connectors.imports.users import export
from connectors.imports.users.decisions import Decisions
from connectors.imports.users.mapping import UserMapping
from connectors.imports.users.rows import UserRow
from tests.support.imports.reading_files import only, read
from watchword.v1 import people_pb2 as people
from watchword.v1.administration_pb2 import User


@pytest.mark.parametrize(
    ("cell", "language"),
    [
        *(("SE", "sv"), ("se", "se"), ("D", "de"), ("ruotsi", "sv"), ("CH", None), ("BR", "pt-BR"), ("magyar", "hu")),
        *(
            ("uk", "uk"),
            ("UK", "en"),
            ("KR", "ko"),
            ("CN", "zh"),
            ("TW", "zh-TW"),
            ("PE", None),
            ("ph", None),
            ("TH", "TH"),
            ("gsw", "gsw"),
        ),
    ],
)
def test_languages_as_users_write_them(cell: str, language: str | None) -> None:
    (found,) = read(f"user,language\nanna,{cell}\n")
    assert (found.change.person.language if isinstance(found, UserRow) else None) == language


@pytest.mark.parametrize("tag", ["de", "pt-BR", "PE", "KR", "CH", "cn", "dk", "ger", "sh"])
def test_a_stored_language_comes_back_from_our_export_as_it_is(tag: str) -> None:
    user = User(user_id="anna", person=people.Person(language=tag))
    assert only(export.header().removeprefix("\ufeff") + export.lines_of([user])).person.language == tag


def test_the_option_that_the_note_names_makes_a_country_of_a_code() -> None:
    reading = UserMapping(decisions=Decisions.from_options(["language:uk=en"], [], []))
    assert only("user,language\nben,uk\n", reading).person.language == "en"
