"""Every text that people read is translated."""

import re
from pathlib import Path

import msgspec
import pytest

from connectors.messages import by_place, labeled, worded
from frontends.errors import ConfigurationError
from frontends.web import languages
from frontends.web.languages import LANGUAGES, catalogues, messages_of
from tests.support.console.fake import FakeConsoleCluster
from tests.support.site import documents
from tests.support.web.in_process import web
from tools.generate_reference.languages import template
from tools.web.languages import find_missing_texts, missing_pages


def test_no_language_lacks_anything() -> None:
    """If this fails, run `python -m tools.generate_reference`, and write what `watchword web languages` lists."""
    assert (LANGUAGES / "pages.pot").read_text("utf-8") == template()
    assert find_missing_texts() == {"de": [], "fr": []}


def test_a_further_language_lacks_everything() -> None:
    lacks = find_missing_texts("it")["it"]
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
    (tmp_path / reworded.name).write_text('msgid "Check your phone"\nmsgstr "Your app asks you now"\n')
    (tmp_path / "it").mkdir()
    (tmp_path / "it" / "pages.po").write_text('msgid "Your app asks you now"\nmsgstr "Controlla il telefono"\n')
    monkeypatch.setattr(languages, "LANGUAGES", tmp_path)
    assert catalogues.__wrapped__()["it"]["Check your phone"] == "Controlla il telefono"


def test_an_added_language_lives_outside_the_installation(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(languages, "_added", {})
    file = tmp_path / "own" / "it" / "pages.po"
    file.parent.mkdir(parents=True)
    file.write_text('msgid "Language"\nmsgstr "Lingua"\n')
    site = web(tmp_path, 'translations = "own"\n[console]\n', FakeConsoleCluster())
    page = site.client.get("/console/sign-in", headers={"accept-language": "it-CH"}).text
    assert ('<html lang="it">' in page, "Lingua" in page, "User name" in page) == (True, True, True)
    assert {"pages.po: Language", "pages.po: Sign in"} - {*missing_pages(tmp_path / "own")["it"]} == {
        "pages.po: Language"
    }
    for wrong in ('"<b>Lingua"', r'"a\" b"', '"%(name)s"', '"100%"', "Lingua"):
        file.write_text(f'msgid "Language"\nmsgstr {wrong}\n')
        with pytest.raises(ConfigurationError, match="translations: "):
            languages.read_added(tmp_path / "own")


def test_the_site_file_delivers_added_languages(tmp_path: Path) -> None:
    folder = msgspec.msgpack.encode({"it/pages.po": b'msgid "Language"\nmsgstr "Lingua"\n'})
    site = documents.changed({"web.translations": "secret:own"})
    (plan,) = documents.plans(documents.delivery(site, ["portal"], own=folder)).values()
    assert documents.loaded(plan, tmp_path).translations["it"]["Language"] == "Lingua"


def test_the_built_in_languages_pass_the_checks_for_added_ones() -> None:
    assert languages.read_added(LANGUAGES) == catalogues()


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


def test_a_page_names_no_option_of_an_import_command() -> None:
    for tag, texts in catalogues().items():
        for original, translation in texts.items():
            for text in () if "“watchword" in original else (original, translation):
                shown = re.sub("`[^`]*`", "", text)  # a whole command can be followed anywhere
                assert not re.search(r"(^|\s)--", shown), f"{tag}: {shown}"


def test_advice_fits_the_place_where_it_is_shown() -> None:
    message = labeled("line 2", by_place("use --country", on_pages=worded("write %(known)s", known="+49")))
    assert (str(message), languages.translated(message)) == ("line 2: use --country", "line 2: write +49")
