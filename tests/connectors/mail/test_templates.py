"""Mail templates: the choice of the language, the operator's own templates, and values that are escaped."""

import itertools
from datetime import UTC, datetime
from pathlib import Path

import pytest

from connectors.errors import ConfigurationError
from connectors.languages import LANGUAGES
from connectors.mail.configuration import load_configuration
from connectors.mail.message import compose
from connectors.mail.template_notices import template_notices
from connectors.mail.templates import KINDS, Templates
from tools.users.mail import Template

KNOWN = {"organisation": "", "contact": ""}
NEW = {"user": "anna", "pin": "274915", "codes_alone": False, "url": ""}


def write(root: Path, name: str, text: str) -> Path:
    path = root / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    return path


@pytest.mark.parametrize(
    ("wanted", "configured", "expected"),
    [
        ("de", "en", "Guten Tag anna,"),
        ("de-AT", "en", "Guten Tag anna,"),
        ("DE", "en", "Guten Tag anna,"),
        ("it", "de-CH", "Guten Tag anna,"),
        ("", "de", "Guten Tag anna,"),
        ("it", "nl", "Hello anna,"),
    ],
)
def test_a_missing_language_falls_back_to_its_parent_the_configured_one_and_english(
    wanted: str, configured: str, expected: str
) -> None:
    assert Templates.load(None, configured, KNOWN).fill("new-user", wanted, NEW).plain.startswith(expected)


def test_every_built_in_template_exists() -> None:
    found = {str(path.relative_to(LANGUAGES)) for path in LANGUAGES.glob("*/mail/*")}
    wanted = itertools.product(("de", "en", "fr"), KINDS, ("txt", "html"))
    assert found == {f"{tag}/mail/{kind}.{form}" for tag, kind, form in wanted}


def test_every_kind_of_mail_has_a_preview() -> None:
    assert [kind.value for kind in Template] == list(KINDS)


def test_the_operators_templates_replace_the_built_in_ones(tmp_path: Path) -> None:
    write(tmp_path, "pt-BR/new-user.txt", "Subject: Oi {{ user }}\n\nPIN {{ pin }}\n")
    templates = Templates.load(tmp_path, "en", KNOWN)
    text = templates.fill("new-user", "pt-br", NEW)
    assert (text.subject, text.plain, text.html) == ("Oi anna", "PIN 274915\n", "")
    assert templates.fill("new-user", "pt", NEW).plain.startswith("Hello")
    write(tmp_path, "en/new-user.txt", "\nsubject: Ours\n\nHi {{ pin }}\n")
    assert Templates.load(tmp_path, "en", KNOWN).fill("new-user", "pt", NEW).html == "", (
        "the built-in HTML was used, which has another text"
    )


def test_the_operators_layout_is_used_for_built_in_templates(tmp_path: Path) -> None:
    write(tmp_path, "layout.html", "<h1>Example Ltd</h1>{% block text %}{% endblock %}")
    html = Templates.load(tmp_path, "en", KNOWN).fill("new-user", "en", NEW).html
    assert html.startswith("<h1>Example Ltd</h1>")
    assert "274915" in html


@pytest.mark.parametrize("language", ["en", "de"])
@pytest.mark.parametrize("kind", ["new-user", "initial-pin"])
def test_a_pin_before_the_code_is_explained_only_if_it_belongs_there(kind: str, language: str) -> None:
    templates = Templates.load(None, "en", KNOWN)
    for codes_alone in (False, True):
        text = templates.fill(kind, language, {**NEW, "codes_alone": codes_alone})
        for form in (text.plain, text.html):
            assert "274915" in form
            assert ("274915123456" in form) is not codes_alone


def test_values_are_escaped() -> None:
    text = Templates.load(None, "en", {"organisation": "A\r\nBcc: b@example.org", "contact": ""}).fill(
        "new-user", "en", {"user": "<script>", "pin": "", "url": "https://mfa.example.org/?a&b"}
    )
    assert "\n" not in text.subject
    assert "<script>" not in text.html
    assert "https://mfa.example.org/?a&b" in text.plain
    assert 'href="https://mfa.example.org/?a&amp;b"' in text.html
    assert "PIN" not in text.plain


@pytest.mark.parametrize(
    ("name", "text", "complaint"),
    [
        ("en/new-user.txt", "Hello\n", "does not begin with a subject"),
        ("en/new-user.txt", "Subject: x\n\n{% if pin %}\n", r"new-user\.txt:3: "),
        ("en/new-user.txt", "Subject: x\n\n{{ name }}\n", "'name' is undefined"),
        ("en/new-user.txt", "Subject: x\n\n{{ pin / 2 }}\n", "can't be filled in"),
        ("en/new-user.txt", "Subject: x\n\n{% if codes_alone %}{{ name }}{% endif %}\n", "'name' is undefined"),
        ("en/new-user.txt", "Subject: x\n\n{{ user.__class__.__mro__ }}\n", "unsafe"),
        ("en/new-user.txt", "Subject: x\n\n{% include '../../etc/passwd' %}\n", "can't be filled in"),
        ("en/new-user.txt", "Subject: x\n\n{% for i in range(10**9) %}{% endfor %}", "can't be filled in"),
        ("en/news.txt", "Subject: x\n", "no kind of email with this name"),
        ("de/new-user.txt", "Subject: x\n\n{% if pin %}\nIhre PIN ist %pin%.\n{% endif %}\n", "does not show the PIN"),
        ("de/initial-pin.txt", "Subject: x\n\nPIN 274915\n", "does not show the PIN"),
        ("de/initial-pin.txt", "Subject: {{ pin }}\n\n", "does not show the PIN"),
    ],
)
def test_an_error_in_a_template_is_found_at_the_start(tmp_path: Path, name: str, text: str, complaint: str) -> None:
    write(tmp_path, name, text)
    with pytest.raises(ConfigurationError, match=complaint) as raised:
        Templates.load(tmp_path, "en", KNOWN)
    assert Path(name).name in str(raised.value)


def test_a_pin_may_be_written_in_groups(tmp_path: Path) -> None:
    write(tmp_path, "en/new-user.txt", "Subject: x\n\nPIN: {{ pin[:3] }} {{ pin[3:] }}\n")
    write(tmp_path, "en/new-user.html", "{% for digit in pin %}<b>{{ digit }}</b>{% endfor %}")
    Templates.load(tmp_path, "en", KNOWN)


@pytest.mark.parametrize(("encoding", "problem"), [("cp932", "not valid UTF-8"), ("iso-2022-jp", "ISO-2022-JP")])
def test_a_template_in_another_encoding_is_refused(tmp_path: Path, encoding: str, problem: str) -> None:
    write(tmp_path, "ja/new-user.txt", "").write_bytes("Subject: ようこそ\n\n{{ pin }}".encode(encoding))
    with pytest.raises(ConfigurationError, match=problem):
        Templates.load(tmp_path, "en", KNOWN)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_templates_as_windows_saves_them(tmp_path: Path, encoding: str) -> None:
    for name, text in {
        "de/new-user.txt": "Subject: Grüße\r\n\r\nPIN {{ pin }}\r\n",
        "de/new-user.html": "{% extends 'layout.html' %}\r\n{% block text %}{{ pin }}{% endblock %}",
        "layout.html": "<p>ü</p>{% block text %}{% endblock %}",
    }.items():
        write(tmp_path, name, "").write_bytes(text.encode(encoding))
    text = Templates.load(tmp_path, "en", KNOWN).fill("new-user", "de", NEW)
    assert (text.subject, text.plain, text.html) == ("Grüße", "PIN 274915\n", "<p>ü</p>274915")


def test_what_no_mail_uses_is_named(tmp_path: Path) -> None:
    good = "Subject: x\n\n{{ pin }}{% include 'footer.txt' %}"
    for name in ("de/new-user.txt", "de_CH/new-user.txt", "dk/new-user.txt", "Deutsch/new-user.txt"):
        write(tmp_path, name, good)
    for name in ("footer.txt", "new-user.txt", "de/enrolment.html", "de/New-User.TXT", "notes.doc", ".git/x"):
        write(tmp_path, name, "")
    write(tmp_path, "de/enrolment.txt", "Subject: %user%\n\nHallo")
    (tmp_path / "fr").mkdir()
    templates = Templates.load(tmp_path, "en", KNOWN)
    found = [notice.removeprefix(f"{tmp_path}/") for notice in template_notices(tmp_path, templates.files, "en")]
    assert found == [
        "Deutsch is not used: rename the folder to the language's code, such as de or pt-BR",
        "de/New-User.TXT is not used: rename it to new-user.txt or new-user.html",
        "dk is not used: the code of this language is da; rename the folder",
        "fr is not used: it is empty",
        "new-user.txt is not used: put it into a folder with the code of its language, such as de",
        f"notes.doc is not used: texts are called {', '.join(KINDS)}, and their frame layout.html",
    ]
    assert [warning.partition("enrolment")[2] for warning in templates.warnings] == [
        ".txt does not show the link: write {{ url }} where it belongs",
        ".html does not show the link: write {{ url }} where it belongs",
    ]
    assert templates.fill("new-user", "de-CH", NEW).subject == "x"


@pytest.mark.parametrize(("word", "count"), [("Phone", 1), ("email", 1), ("phone", 0), ("recovery_codes", 0)])
def test_a_change_that_never_happens_is_named(tmp_path: Path, word: str, count: int) -> None:
    write(tmp_path, "de/updated-user.txt", f'Subject: x\n\n{{% if "{word}" in changed %}}x{{% endif %}}')
    assert ["never in changed" in warning for warning in Templates.load(tmp_path, "en", KNOWN).warnings] == [
        True
    ] * count


def test_further_headers_are_named(tmp_path: Path) -> None:
    write(tmp_path, "de/new-user.txt", "Subject: Grüße\nFrom: it@example.org\n\n{{ pin }}")
    templates = Templates.load(tmp_path, "en", KNOWN)
    assert templates.fill("new-user", "de", NEW).subject == "Grüße"
    assert ["a header besides" in warning for warning in templates.warnings] == [True]


def test_a_missing_template_directory_is_an_error(tmp_path: Path) -> None:
    with pytest.raises(ConfigurationError, match="there is no directory"):
        Templates.load(tmp_path / "none", "en", KNOWN)


def test_folders_that_only_look_like_a_languages(tmp_path: Path) -> None:
    for folder in ("de/mail", "de-old", "deu", "old", "es-419", "fil", "pt_BR", "zh-Hant-TW"):
        (tmp_path / folder).mkdir(parents=True)
        write(tmp_path, f"{folder}/new-user.txt", "Subject: x\n\n{{ pin }} {{ url }}")
    files = Templates.load(tmp_path, "en", KNOWN).files
    found = [notice.removeprefix(f"{tmp_path}/") for notice in template_notices(tmp_path, files, "en")]
    assert [each.split()[0] for each in found] == ["de/mail/new-user.txt", "de-old", "deu", "old"]
    assert "directly into the folder of its language" in found[0]


def test_a_folder_for_a_languages_own_country_is_named(tmp_path: Path) -> None:
    for folder in ("de_DE", "pt-BR"):
        write(tmp_path, f"{folder}/new-user.txt", "Subject: x\n\n{{ pin }}")
    (notice,) = template_notices(tmp_path, Templates.load(tmp_path, "en", KNOWN).files, "en")
    assert notice.endswith("rename the folder to de")


def test_a_layout_without_a_place_for_the_text_is_named(tmp_path: Path) -> None:
    write(tmp_path, "layout.html", "<p>Logo</p>{% block body %}{% endblock %}")
    with pytest.raises(ConfigurationError, match=r"layout\.html: it has no block"):
        Templates.load(tmp_path, "en", KNOWN)


@pytest.mark.parametrize(
    ("text", "what"),
    [
        ("\nReply-To: it@x.test\n\n{{ pin }}", "a header besides"),
        ("\n{{ pin }} https://{{ url }}", "part of a URL"),
        ("\n{{ pin }} {{ url }}?lang=de", "does not work"),
        ("\n{{ pin }}: {{ url }}. Or {{ url }}&lang=de, or {{ url }}?", ""),
        ("Hallo, {{ pin }}", "put an empty line"),
        ("\n{{ pin }}: IT <it@x.test>, <https://x.test/?a=1&b=2>", ""),
    ],
)
def test_what_does_not_belong_into_a_plain_text_is_named(tmp_path: Path, text: str, what: str) -> None:
    write(tmp_path, "de/new-user.txt", f"Subject: x\n{text}")
    write(tmp_path, "de/._new-user.txt", "of macOS")
    write(tmp_path, "de/new-user.txt~", "an editor's backup")
    templates = Templates.load(tmp_path, "en", KNOWN)
    assert [what in warning for warning in templates.warnings] == [True] * bool(what)
    assert template_notices(tmp_path, templates.files, "en") == ()


@pytest.mark.parametrize(
    ("language", "greeting", "is_named"),
    [("German", "Guten Tag", False), ("deu", "Guten Tag", False), ("dk", "Hello", True), ("uk", "Hello", True)],
)
def test_the_language_as_users_write_it(tmp_path: Path, language: str, greeting: str, is_named: bool) -> None:
    options = f'profile = "a"\nsender = "it@x.test"\nlanguage = "{language}"\n[server]\nhost = "x.test"\n'
    configuration = load_configuration(write(tmp_path, "mail.toml", options))
    assert configuration.sample("new-user", "").plain.startswith(greeting)
    assert ["no texts in" in notice for notice in configuration.notices] == [True] * is_named


def test_a_template_that_drops_the_zeros_of_a_pin_is_refused(tmp_path: Path) -> None:
    write(tmp_path, "de/new-user.txt", "Subject: x\n\n{{ pin|int }}")
    with pytest.raises(ConfigurationError, match="does not show the PIN"):
        Templates.load(tmp_path, "en", KNOWN)


@pytest.mark.parametrize(("folder", "language"), [("nb", "no"), ("no", "nb-NO"), ("zh-Hans", "zh-CN"), ("cz", "CZ")])
def test_another_tag_for_the_same_language(tmp_path: Path, folder: str, language: str) -> None:
    write(tmp_path, f"{folder}/new-user.txt", "Subject: own\n\n{{ pin }}")
    assert Templates.load(tmp_path, "en", KNOWN).fill("new-user", language, NEW).subject == "own"


@pytest.mark.parametrize(
    ("folder", "word", "is_named"), [("uk", "Hi", True), ("uk", "Код", False), ("ch", "Hoi", True), ("br", "Oi", True)]
)
def test_the_folder_of_a_country_is_named(tmp_path: Path, folder: str, word: str, is_named: bool) -> None:
    path = write(tmp_path, f"{folder}/new-user.txt", f"Subject: {word}\n\n{{{{ pin }}}}")
    assert len(template_notices(tmp_path, {path}, "en")) == is_named


@pytest.mark.parametrize(("password", "count"), [("abc ", 1), ("abcd efgh ijkl mnop", 0)])
def test_a_space_at_the_end_of_the_password_is_reported(tmp_path: Path, password: str, count: int) -> None:
    write(tmp_path, "password", password).chmod(0o600)
    options = (
        'profile = "a"\nsender = "it@x.test"\n[server]\nhost = "x.test"\nuser = "it"\npassword = "file:password"\n'
    )
    assert len(load_configuration(write(tmp_path, "mail.toml", options)).notices) == count


@pytest.mark.parametrize(
    "html",
    [
        "<title>{{ pin }}</title>",
        "{% if url %}{{ url }}{% else %}{{ pin }}{% endif %}",
        '<span style="display:none">{{ pin }}</span>',
    ],
)
def test_a_pin_that_some_users_would_not_see_is_refused(tmp_path: Path, html: str) -> None:
    write(tmp_path, "de/new-user.txt", "Subject: x\n\n{{ pin }}")
    write(tmp_path, "de/new-user.html", html)
    with pytest.raises(ConfigurationError, match=r"new-user\.html: this text does not show the PIN"):
        Templates.load(tmp_path, "en", KNOWN)


@pytest.mark.parametrize(
    ("name", "what"),
    [
        ("a@x.test; IT", "two addresses"),
        ("信息技术部", ""),
        ("Berg, Anna", ""),
    ],
)
def test_a_doubtful_sender_is_named(tmp_path: Path, name: str, what: str) -> None:
    options = f'profile = "a"\nsender = "{name} <it@x.test>"\n[server]\nhost = "x.test"\n'
    notices = load_configuration(write(tmp_path, "mail.toml", options)).notices
    assert [what in notice for notice in notices] == [True] * bool(what)


def test_a_senders_domain_with_a_sharp_s_is_explained(tmp_path: Path) -> None:
    options = 'profile = "a"\nsender = "it@straße.test"\n[server]\nhost = "x.test"\n'
    with pytest.raises(ConfigurationError, match="xn--"):
        load_configuration(write(tmp_path, "mail.toml", options))


@pytest.mark.parametrize(
    ("text", "plain"),
    [
        ("{% if pin %}PIN {{ pin }}{% endif %}\n24 hours", "PIN 274915\n24 hours"),
        ("PIN {{ pin }} {# no more #}\n24 hours", "PIN 274915 \n24 hours"),
        ("a\n  {% if pin %}{% if user %}\n{{ pin }}\n{% endif %}{% endif %}\nb", "a\n274915\nb"),
        ("a\n{% set x = [\n1] %}\n{{ pin }}", "a\n274915"),
        ("{% if pin %}{{ pin }} {% endif -%}\nb", "274915 b"),
        ("{{ pin }} {% raw %}\n{{ a }}{% endraw %}\nb", "274915 \n{{ a }}\nb"),
    ],
)
def test_a_line_with_text_keeps_its_end(tmp_path: Path, text: str, plain: str) -> None:
    write(tmp_path, "de/new-user.txt", f"Subject\u00a0: x\n\n{text}")
    filled = Templates.load(tmp_path, "en", KNOWN).fill("new-user", "de", NEW)
    assert (filled.subject, filled.plain) == ("x", f"{plain}\n")


@pytest.mark.parametrize(
    ("text", "with_links", "gap"),
    [
        ("Hi {% if pin %}PIN {{ pin }}{% endif %}", True, "lacks the link"),
        ("Hi {% if pin %}PIN {{ pin }}{% elif url %}{{ url }}{% endif %}", True, "lacks the link"),
        ("Hi {% if pin %}PIN {{ pin }}{% endif %}", False, ""),
        ("{% if pin %}PIN {{ pin }}{% endif %}", False, "is empty for"),
        ("{% if pin %}PIN {{ pin }}{% endif %} Ask {{ contact }}.", False, "set contact"),
        ("{% if pin %}PIN {{ pin }}{% endif %} Ask {{ contact or 'us' }}.\n\n{{ organisation }}", False, ""),
        ("Your PIN: {{ pin }}", False, "speaks of a PIN"),
        ("{% if pin %}PIN {{ pin }}{% endif %} Link: {{ url }}", True, "speaks of a link"),
    ],
)
def test_a_first_mail_that_does_not_suit_everybody(tmp_path: Path, text: str, with_links: bool, gap: str) -> None:
    write(tmp_path, "de/new-user.txt", f"Subject: x\n\n{text}")
    found = Templates.load(tmp_path, "en", KNOWN).gaps(with_links=with_links)
    assert [gap in each for each in found] == [True] * bool(gap)


def test_the_template_of_the_manual_suits_everybody(tmp_path: Path) -> None:
    manual = (LANGUAGES.parent / "docs/mail.md").read_text()
    write(tmp_path, "own/en/new-user.txt", manual[manual.index("Subject: Welcome") :].partition("```")[0])
    write(tmp_path, "own/en/Thumbs.db", "")
    options = 'profile = "a"\nsender = "it@x.test"\ntemplates = "own"\n[server]\nhost = "x.test"\n'
    configuration = load_configuration(
        write(tmp_path, "mail.toml", f'{options}[enrolment]\nurl = "https://x.test/enrol"')
    )
    assert configuration.notices == ()
    assert "https://x.test/enrol\nYour PIN" in configuration.sample("new-user", "").plain


@pytest.mark.parametrize(
    ("text", "what"),
    [
        ('{% if changed == "pin" %}x{% endif %}', "is a list"),
    ],
)
def test_a_value_as_programs_write_it_is_named(tmp_path: Path, text: str, what: str) -> None:
    write(tmp_path, "de/updated-user.txt", f"Subject: x\n\n{text}")
    assert [what in warning for warning in Templates.load(tmp_path, "en", KNOWN).warnings] == [True]


def test_a_mistyped_value_gets_the_right_name(tmp_path: Path) -> None:
    write(tmp_path, "en/enrolment.txt", "Subject: {{ organization }}\n\n{{ link }}")
    with pytest.raises(ConfigurationError, match="write organisation"):
        Templates.load(tmp_path, "en", KNOWN)


def test_a_file_of_a_word_processor_is_not_to_be_renamed(tmp_path: Path) -> None:
    write(tmp_path, "en/new-user.rtf", "")
    (notice,) = template_notices(tmp_path, Templates.load(tmp_path, "en", KNOWN).files, "en")
    assert notice.endswith("save it as plain text, with the name new-user.txt")


def test_a_senders_address_with_a_cyrillic_letter_is_named(tmp_path: Path) -> None:
    options = 'profile = "a"\nsender = "it@\u0441orp.test"\n[server]\nhost = "x.test"\n'
    (tmp_path / "mail.toml").write_text(options)
    assert "type its address again" in "".join(load_configuration(tmp_path / "mail.toml").notices)


@pytest.mark.parametrize("language", ["en", "de", "fr"])
def test_each_situation_has_its_own_text(language: str) -> None:
    templates, link = Templates.load(None, "en", KNOWN), {**NEW, "url": "https://x.test/enrol"}
    device = {**NEW, "changed": ["device"]}
    cases = [
        *(("new-user", {**NEW, "method": method}) for method in ("code", "call", "text", "app", "passkey")),
        *(("enrolment", {**link, flag: True}) for flag in ("first", "reminder", "was_enrolled")),
        *(("updated-user", {**device, "device_change": change}) for change in ("", "added", "removed", "lost")),
        *(
            ("updated-user", {**device, "device_change": "added", "device_kind": kind})
            for kind in ("authenticator", "hardware", "passkey", "app")
        ),
    ]
    texts = [templates.fill(kind, language, values) for kind, values in cases]
    assert len({each.plain for each in texts}) == len({each.html for each in texts}) == len(cases)
    assert len({each.subject for each in texts[5:8]}) == 3, "a reminder says so in its subject"


def test_times_are_in_the_language_and_names_stay_text() -> None:
    values = {**NEW, "display_name": "<b>Anna", "changed": ["device"], "device_change": "added", "device_name": "<i>"}
    values["changed_at"] = datetime(2030, 3, 15, 12, tzinfo=UTC)
    text = Templates.load(None, "en", KNOWN).fill("updated-user", "de-AT", values)
    assert ("März 2030" in text.plain, "März 2030" in text.html, "(<i>)" in text.plain) == (True, True, True)
    assert ("<b>" in text.html, "<i>" in text.html) == (False, False)


@pytest.mark.parametrize(("logo", "is_attached"), [(b"\x89PNG\r\n\x1a\n", True), (b"<svg ></svg>", False)])
def test_emails_have_the_organizations_look(tmp_path: Path, logo: bytes, is_attached: bool) -> None:
    (tmp_path / "logo").write_bytes(logo)
    options = 'logo = "logo"\naccent_color = "#7a1f5c"\nhelp_url = "https://help.example.org"\n[server]\nhost = "mx"\n'
    configuration = load_configuration(
        write(tmp_path, "mail.toml", f'profile = "p"\nsender = "w@example.org"\n{options}')
    )
    text, head = configuration.sample("enrolment", "en"), configuration.letterhead
    assert ("#7a1f5c" in text.html, 'href="https://help.example.org"' in text.html) == (True, True)
    first, second = (compose(text, head.sender, head, "<a@b>", 0) for _ in range(2))
    images = [part.get_content() for part in first.walk() if part["content-id"]]
    assert (images, "cid:" in text.html) == ([logo] * is_attached, is_attached)
    assert first.as_bytes() == second.as_bytes()


@pytest.mark.parametrize("language", ["en", "de", "fr"])
def test_the_notice_of_a_change_links_to_the_portal(language: str) -> None:
    templates = Templates.load(None, "en", KNOWN | {"portal_url": "https://mfa.example.org/"})
    text = templates.fill("updated-user", language, {"user": "anna", "display_name": "Anna", "changed": ["pin"]})
    assert ": https://mfa.example.org/\n" in text.plain
    assert 'href="https://mfa.example.org/"' in text.html


def test_times_are_in_the_configured_time_zone(tmp_path: Path) -> None:
    options = 'profile = "client.toml"\nsender = "mfa@example.org"\nserver.host = "127.0.0.1"\ntime_zone = '
    templates = load_configuration(write(tmp_path, "mail.toml", f'{options}"Asia/Tokyo"')).templates
    values = {**NEW, "changed": ["pin"], "changed_at": datetime(2030, 3, 15, 20, tzinfo=UTC)}
    assert "16. März 2030, 05:00 JST" in templates.fill("updated-user", "de", values).plain
    for wrong in ("Tokyo", "Asia", "../x"):
        with pytest.raises(ConfigurationError, match="time_zone"):
            load_configuration(write(tmp_path, "mail.toml", f'{options}"{wrong}"'))
