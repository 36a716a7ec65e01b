"""Site files and rules that 0.3.0 has stored as they were pasted keep their meaning."""

from codecs import BOM_UTF8

from watchword.stored_texts import stored_text_of, stored_toml_of


def test_invisible_characters_from_a_web_page_do_not_count() -> None:
    assert stored_toml_of('tenant\u200b = "7a3c\u200b\ufeff"'.encode()) == {"tenant": "7a3c"}


def test_a_name_is_what_it_looks_like() -> None:
    text = '\u00a0\u00a0"VPN\u00a0Admins"\u00a0= "CORP\u00a0"\na = "Filter\u2011Mül\u00adler"\nb = "Code\u00a0:"'
    assert stored_toml_of(text.encode()) == {"VPN Admins": "CORP", "a": "Filter-Müller", "b": "Code\u00a0:"}


def test_what_is_around_the_options_does_not_count() -> None:
    for mark in (b"", BOM_UTF8):
        assert stored_toml_of(mark + "# für uns\r\na = 1\r\n\x1a".encode("cp1252")) == {"a": 1}
    for text in ("a\nありがとうございました", "anna\n田中次子", "a = 1\n\n"):
        assert stored_text_of(text.encode("utf-16")) == stored_text_of(b"\xfe\xff" + text.encode("utf-16-be")) == text


def test_an_address_as_outlook_writes_it() -> None:
    text = 'url = "https://x.test/a<https://x.test/a>"\nsender = "IT <it@x.test<mailto:it@x.test>>"'
    assert stored_toml_of(text.encode()) == {"url": "https://x.test/a", "sender": "IT <it@x.test>"}


def test_a_link_that_outlook_has_wrapped() -> None:
    link = "https://eur01.safelinks.protection.outlook.com/?url=https%3A%2F%2Fx.test%2Fa%22&data=05"
    assert stored_toml_of(f'url = "{link}"'.encode()) == {"url": "https://x.test/a%22"}


def test_an_option_behind_a_word_processors_line_break_is_no_comment() -> None:
    assert stored_toml_of("# a\u2028a = 1\vb = 2".encode()) == {"a": 1, "b": 2}


def test_letters_that_powershell_has_garbled() -> None:
    text = 'a = "Müller – Größe"\n'
    assert stored_toml_of(text.encode("utf-8-sig").decode("cp1252").encode()) == {"a": "Müller – Größe"}
    for meant, page in (
        ("Городская больница", "cp1251"),
        ("Urząd Miasta Kraków", "cp1250"),
        ("İş", "cp1254"),
        ("Plzeň", "cp1252"),
    ):
        assert stored_toml_of(f'a = "{meant}"'.encode().decode(page).encode()) == {"a": meant}
    assert stored_toml_of('a = "Gr├╝├ƒe"'.encode()) == {"a": "Grüße"}
    for right in (
        "ZESPÓŁ IT, ZESPÓŁ HR, SPÓŁKA",
        "TĚŠ VÝŠKA KNÍŽE",
        "Ві",
        "KYLLÄ…",
        "├─ ü",
        "ПІН",
        "„Ä“ âgé SÃO Åäö",
        "PÅ…",
        "”KYLLÄ”",
        "«AMANHÃ»",
    ):
        assert stored_toml_of(f'a = "{right}"'.encode()) == {"a": right}
