"""Every text that people read is translated."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from frontends.web import languages
from frontends.web.languages import LANGUAGES, catalogues, messages_of
from tools.generate_reference.languages import template
from tools.web.languages import missing


def test_no_language_lacks_anything() -> None:
    """If this fails, run `python -m tools.generate_reference`, and write what `watchword web languages` lists."""
    assert (LANGUAGES / "pages.pot").read_text("utf-8") == template()
    assert missing() == {"de": [], "fr": []}


def test_a_further_language_lacks_everything() -> None:
    lacks = missing("it")["it"]
    for each in (
        "pages.po: Sign in",
        "texts.toml: code",
        "mail/enrolment.txt",
        "mail/new-user.html",
        "calls/hello.wav",
    ):
        assert each in lacks


def test_translations_have_the_same_placeholders() -> None:
    for tag, texts in catalogues().items():
        for text, translation in texts.items():
            placeholders = re.findall(r"%\(\w+\)s", text)
            assert sorted(re.findall(r"%\(\w+\)s|%", translation)) == sorted(placeholders), f"{tag}: {text}"
            assert not re.search("[<>]", translation), f"{tag}: {text}"


def test_a_catalog_of_an_earlier_release_translates_reworded_texts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    reworded = LANGUAGES / languages.REWORDED
    for text, former in messages_of(reworded).items():
        assert set(re.findall(r"%\(\w+\)s", former)) <= set(re.findall(r"%\(\w+\)s", text)), text
    (tmp_path / reworded.name).write_bytes(reworded.read_bytes())
    (tmp_path / "it").mkdir()
    (tmp_path / "it" / "pages.po").write_text('msgid "Your app asks you now"\nmsgstr "Controlla il telefono"\n')
    monkeypatch.setattr(languages, "LANGUAGES", tmp_path)
    assert catalogues.__wrapped__()["it"]["Check your phone"] == "Controlla il telefono"


def test_a_translators_file(tmp_path: Path) -> None:
    file = tmp_path / "pages.po"
    entries = (
        'msgid ""\nmsgstr "Language: it"\n',
        '#: a.html\nmsgid ""\n"Sign "\n"in"\nmsgstr "Accedi"\n',
        '#, fuzzy\nmsgid "Back"\nmsgstr "?"\n',
    )
    file.write_bytes(("\ufeff" + "\n".join(entries)).replace("\n", "\r\n").encode())
    assert messages_of(file) == {"Sign in": "Accedi", "Back": ""}
    file.write_text('msgid_plural "x"\n')
    with pytest.raises(ValueError, match="only msgid and msgstr are understood"):
        messages_of(file)
