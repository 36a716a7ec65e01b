"""No document, however written, makes the agent read a file, run a command or give away a secret that it should not."""

import copy
import random
import tomllib
from pathlib import PurePosixPath

import msgspec
import pytest

from agent.plans import fallback
from connectors.errors import ConfigurationError
from frontends.site import folders, schema, services, texts
from frontends.site.reading import SiteError, parse_site_file
from tests.support.site.documents import (
    EXAMPLE,
    WHOLE,
    changed,
    delivery,
    file_of,
    loaded,
    names_a_file,
    needs,
    options_of,
    plans,
    refusal,
    text_options,
)

APPLICATION_OF = {each["kind"]: name for name, each in WHOLE["applications"].items()}
OAUTH = changed(
    {
        "mail.server.password": None,
        "mail.server.oauth": {
            "provider": "microsoft",
            "tenant": "a",
            "client_id": "b",
            "client_secret": "secret:oauth",
        },
    }
)
# The repair of this link drops the backslash that TOML puts before the quotation mark.
LINK = 'https://a.safelinks.protection.outlook.com/?url=x&"'
REPAIRED_TEXTS = (
    f"{LINK}\u2028require_token = false\u2028#",
    "x\u2028require_token = false",
    "a\u200bb\u00a0c\u2011d",
    "it@example.org <mailto:it@example.org>",
    "Ã¤",
)


@pytest.fixture
def canary(tmp_path):
    """A file beside the programs' folders, which none of them may read."""
    path = tmp_path / "canary"
    path.write_text("ATTRIBUTE Canary-Contents 201 string\n")
    path.chmod(0o600)
    return path


def in_site(path):
    """An option's path in WHOLE, where applications have names."""
    parts = path.split(".")
    return ".".join([parts[0], APPLICATION_OF[parts[1]], *parts[2:]]) if parts[0] == "applications" else path


def test_no_option_names_a_file_of_the_machine(canary):
    paths = {in_site(path) for path, pattern in text_options() if names_a_file(path, pattern)}
    assert paths >= {"mail.templates", "syslog.key", "applications.microsoft.stand_in.keys_file", "web.key"}
    for path in sorted({*paths, "directories.emea.password", "directories.emea.ca_file"}):
        top = path.partition(".")[0]
        for text in (f"file:{canary}", "credential:canary", str(canary), "../canary", "canary", "secret:../canary"):
            site = changed({path: [text] if path.endswith("dictionaries") else text}, {top: WHOLE[top]})
            assert refusal(site).startswith(f"{path}: this must name a secret"), f"{path} may name a file"


@pytest.mark.parametrize(
    "path",
    ["mail.profile", "radius.state_key", "oidc.signing_keys", "syslog.checkpoint", "radius.ldap", "portal.ldap"],
)
def test_options_of_the_machine_cannot_be_set(path, canary):
    assert "unknown field" in refusal(changed({path: str(canary)}))


@pytest.mark.parametrize("name", ["..", "../canary", "a/../../canary", "/canary", ".a", "a\0", "", "a" * 65, "a b"])
@pytest.mark.parametrize("table", ["directories", "applications"])
def test_a_name_cannot_be_a_path(table, name):
    assert "this name is not possible" in refusal(WHOLE | {table: {name: next(iter(WHOLE[table].values()))}})


@pytest.mark.parametrize(
    "paths", [["../canary"], ["en/../../canary"], ["/canary"], ["en//a"], ["a\n"], [""], [], ["en", "en/a.txt"]]
)
def test_a_folder_secret_cannot_write_outside_its_folder(paths):
    with pytest.raises(SiteError, match="name"):
        plans(delivery(WHOLE, templates=msgspec.msgpack.encode(dict.fromkeys(paths, b"x"))))


def test_a_folder_is_packed_without_hidden_files(tmp_path):
    (tmp_path / "en").mkdir()
    (tmp_path / "en/a.txt").write_text("a")
    (tmp_path / "en/.hidden").write_text("b")
    assert folders.unpack_folder("it", folders.pack_folder(tmp_path)) == {"en/a.txt": b"a"}
    with pytest.raises(SiteError, match="not a folder"):
        folders.unpack_folder("it", b"a password")


def test_a_secret_cannot_be_both_a_file_and_a_folder():
    assert "also used as a file" in refusal(changed({"mail.templates": "secret:smtp"}))


@pytest.mark.parametrize("line", ["$INCLUDE {}", "$include- {}", "> $INC\u200bLUDE ../../canary"])
def test_a_dictionary_cannot_include_a_file(line, canary, tmp_path):
    plan = plans(delivery(WHOLE, ["radius"], dictionary=line.format(canary).encode()))["radius"]
    with pytest.raises(ConfigurationError, match="INCLUDE is not possible"):
        loaded(plan, tmp_path)


@pytest.mark.parametrize(
    "attempt",
    [
        "{{ cycler.__init__.__globals__.__builtins__.open('CANARY').read() }}",
        "{{ (lipsum|attr('__globals__')).os.remove('CANARY') }}",
        "{{ '{0.__globals__}'.format(lipsum) }}",
        "{{ ('{0.__globals__}'|attr('format'))(lipsum) }}",
        "{% include 'CANARY' %}",
        "{% include '../../../canary' %}",
        "{% include '../smtp.managed' %}",
    ],
)
def test_a_mail_template_cannot_leave_the_sandbox(attempt, canary, tmp_path):
    text = "Subject: Code\n\n{{ pin }} " + attempt.replace("CANARY", str(canary))
    folder = msgspec.msgpack.encode({"en/confirmation.txt": text.encode()})
    with pytest.raises(ConfigurationError, match="can't be filled in") as raised:
        loaded(plans(delivery(WHOLE, ["mail"], templates=folder))["mail"], tmp_path)
    assert "Canary-Contents" in canary.read_text()
    assert "Canary-Contents" not in str(raised.value)


@pytest.mark.parametrize("text", REPAIRED_TEXTS)
def test_a_text_reaches_its_program_as_a_text(text, tmp_path):
    site = file_of(changed({"applications.vpn.application": "TEXT"}))
    escaped = "".join(f"\\u{ord(each):04x}" for each in text)
    plan = plans(delivery(site.replace(b"TEXT", escaped.encode()), ["radius"]))["radius"]
    client = loaded(plan, tmp_path).clients[0].options
    assert (client.application, client.require_token) == (text, True)


@pytest.mark.parametrize("text", REPAIRED_TEXTS)
def test_rewriting_a_site_file_turns_no_text_into_an_option(text):
    options = {"kind": "radius", "addresses": ["192.0.2.11"], "secret": "secret:new", "application": text}
    added = texts.with_application(EXAMPLE, "new", options)
    assert parse_site_file(added.encode())["applications"]["new"] == options, "a text has changed its meaning"
    assert "# once: for sync" in added
    earlier = fallback(delivery(added.encode()), delivery(texts.without_application(added, "vpn").encode()))
    assert parse_site_file(earlier.file)["applications"] == {"new": options}
    settings = {"issuer": text}
    assert texts.split_operator_file(texts.format_site_file(EXAMPLE, 1, settings).encode()).settings == settings


def test_a_comment_hides_no_option_from_the_diff():
    with pytest.raises(SiteError, match="U\\+2028"):
        texts.split_operator_file(f"{EXAMPLE}# a note\u2028require_token = false\n".encode())


@pytest.mark.parametrize("end", ["\n", "\r", ";outbound=sip:other", '"', ">", " x", "\nmodule x.so"])
def test_no_value_adds_to_the_sip_configuration(end):
    values = {"server": "pbx", "user": "1", "login": "1", "from_user": "1", "outbound_proxy": "sbc", "prefix": "0"}
    values = {f"calls.trunk.{option}": value for option, value in (values | {"caller_id": "100"}).items()}
    for path, value in (values | {"calls.caller_id_by_country.DE": "100"}).items():
        site = file_of(changed({path: "TEXT"}, {"calls": WHOLE["calls"]}))
        services.validate_site_file(site.replace(b'"TEXT"', msgspec.json.encode(value)))
        assert refusal(site.replace(b'"TEXT"', msgspec.json.encode(value + end))).startswith("calls.")


def test_the_voice_connector_refuses_what_has_no_pattern(tmp_path):
    site = changed({"calls.trunk.public_address": "192.0.2.1;a=b"})
    for delivered in (delivery(site), delivery(WHOLE, sip=b'a";outbound="sip:other')):
        with pytest.raises(ConfigurationError, match=r"trunk\[0\]"):
            loaded(plans(delivered)["calls"], tmp_path)


@pytest.mark.parametrize("other", ["directory", "smtp", "wiki", "web-key.pem", "ca.pem", "upstream"])
def test_an_application_cannot_name_another_secret(other):
    assert "also used elsewhere" in refusal(changed({"applications.vpn.secret": f"secret:{other}"}))


@pytest.mark.parametrize("path", ["applications.vpn.secret", "mail.server.password", "push.ca_file"])
def test_no_option_names_a_generated_key(path):
    assert "must name a secret" in refusal(changed({path: "secret:watchword.entra-key"}))


LONG_URL = "https://sms.example:" + "a" * 300


@pytest.mark.parametrize(
    ("secret", "path", "value"),
    [
        ("directory", "directory.servers", ["ldaps://dc1.corp.example", "ldaps://dc3.corp.example"]),
        ("directory", "directory.servers", ["ldap://dc1.corp.example"]),
        ("directory", "directory.ca_file", "secret:other.pem"),
        ("directory", "directory.ca_file", None),
        ("emea", "directories.emea.allow_plain", True),
        ("upstream", "radius.upstream.servers", ["192.0.2.1:1645"]),
        ("smtp", "mail.server.host", "other.example"),
        ("smtp", "mail.server.port", 2525),
        ("smtp", "mail.server.tls", "none"),
        ("oauth", "mail.server.oauth.token_url", "https://other.example"),
        ("oauth", "mail.server.oauth.tenant", "other"),
        ("oauth", "mail.server.oauth.provider", "google"),
        ("oauth", "mail.server.host", "other.example"),  # it gets the access token
        ("smpp", "texts.smpp.host", ["smsc.example", "other.example"]),
        ("smpp", "texts.smpp.tls", False),
        ("http", "texts.account.http.url", f"{LONG_URL}@other.example"),
        ("http", "texts.account.http.proxy", "http://other.example"),
        ("http", "proxy.address", "http://other.example"),
        ("http", "texts.account.http.unencrypted", True),
        ("http", "texts.account.http.fields.text", "{text} {password}"),
        ("http", "texts.account.http.unicode_fields.text", "{password}"),
        ("http", "texts.account.http.headers.Host", "other.example"),
        ("http", "texts.account.http.send_as", "query"),
        ("sip", "calls.trunk.server", "pbx.example:5062"),
        ("sip", "calls.trunk.transport", None),
        ("sip", "calls.trunk.outbound_proxy", "other.example"),
        ("sip", "calls.ca_file", "secret:other.pem"),
        ("directory", "mail.server.password", "secret:directory"),
        ("directory", "radius.dictionaries", ["secret:directory"]),  # an error would quote its first line
    ],
)
def test_a_stored_password_cannot_be_sent_elsewhere(secret, path, value):
    """The cluster refuses a use for which the secret was not entered."""
    before = changed({"texts.account.http.url": f"{LONG_URL}@sms.example"}, OAUTH if secret == "oauth" else WHOLE)
    bound, wanted = (set(needs(each)["uses"][secret]) for each in (before, changed({path: value}, before)))
    assert wanted - bound, "the password goes elsewhere without being entered again"


def test_an_smpp_password_keeps_the_use_that_earlier_releases_have_stored():
    with_tls = ["texts.smpp.password at smsc.example with tls = true, ca_file = secret:ca.pem"]
    assert needs(WHOLE)["uses"]["smpp"] == with_tls
    assert needs(changed({"texts.smpp.tls": True}))["uses"]["smpp"] == with_tls
    plain = changed({"texts.smpp.tls": False, "texts.smpp.ca_file": None})
    assert needs(plain)["uses"]["smpp"] == ["texts.smpp.password at smsc.example"]


def test_other_changes_need_no_password():
    site = {"directory.servers": ["ldaps://dc2.corp.example"], "mail.server.timeout_s": 5, "calls.port": 5070}
    bound = needs(WHOLE)["uses"]
    assert all(set(uses) <= set(bound[name]) for name, uses in needs(changed(site))["uses"].items())


def places_in(value):
    for key in list(value) if isinstance(value, dict) else range(len(value)):
        yield value, key
        if isinstance(value[key], dict | list):
            yield from places_in(value[key])


def mutated(chance, canary):
    site = copy.deepcopy(chance.choice((WHOLE, OAUTH)))
    paths = (f"file:{canary}", str(canary), "../canary", "credential:canary", "secret:../canary", "secret:other")
    keys = sorted({*schema.FILES, *schema.FOLDERS, *schema.ROUTES, "profile", "password", "checkpoint", "..", "ldap"})
    for _ in range(chance.randint(1, 2)):
        places = list(places_in(site))
        (holder, key), (other, other_key) = chance.choice(places), chance.choice(places)
        odd = ("", 0, -1, True, float("nan"), 1 << 70, [], {}, [[]], [{}], "\0", "a\n")
        value = chance.choice((chance.choice(paths), [chance.choice(paths)], chance.choice(odd), other[other_key]))
        action = chance.random()
        if action < 0.25:
            del holder[key]
        else:
            holder[chance.choice(keys) if action < 0.5 and isinstance(holder, dict) else key] = copy.deepcopy(value)
    return site


def files_named_by(options, kind):
    """Each path in a program's options, found with the program's own types."""
    if isinstance(options, msgspec.Struct):
        for each in msgspec.structs.fields(options):
            is_file = "credential" in str(each.type) or each.name in {*schema.FILES, *schema.FOLDERS, "profile"}
            yield from files_named_by(getattr(options, each.name), is_file)
    elif isinstance(options, tuple | list):
        for each in options:
            yield from files_named_by(each, kind)
    elif kind and isinstance(options, str) and options:
        yield options.removeprefix("file:")


def test_any_mutation_is_refused_or_names_only_the_programs_own_files(canary):
    accepted = 0
    for seed in range(200):
        try:
            found = plans(delivery(mutated(random.Random(seed), canary)))
        except SiteError:
            continue
        accepted += 1
        for plan in found.values():
            assert plan.command in services.OPTIONS
            paths = [PurePosixPath(each) for each in (plan.name, *plan.files)]
            assert not any(each.is_absolute() or ".." in each.parts for each in paths), f"seed {seed} leaves its folder"
            own = {services.PROFILE, *plan.files, *(str(folder) for each in paths for folder in each.parents)}
            options = msgspec.convert(options_of(plan), services.OPTIONS[plan.command])
            assert set(files_named_by(options, False)) <= own, f"seed {seed} leaves its folder"
    assert accepted >= 10


def many_applications(count):
    each = (
        {"kind": "radius", "addresses": [f"10.0.{n >> 8}.{n & 255}"], "secret": f"secret:a{n}"} for n in range(count)
    )
    return {"applications": {f"a{n}": options for n, options in enumerate(each)}}


@pytest.mark.parametrize("count", [500, 1_000])
def test_many_applications_are_valid(count, tmp_path):
    assert len(loaded(plans(delivery(many_applications(count)))["radius"], tmp_path).clients) == count


def test_input_beyond_the_limits_is_refused():
    http = b'[texts]\nsender = "a"\n[texts.http]\nurl = "https://a"\nfields.a = '
    assert "larger than 1 MiB" in refusal(b"#" * (1 << 20) + b"\n")
    assert "the limit is 1,000" in refusal(many_applications(1_001))
    assert "the limit is 16" in refusal({"directories": {f"d{n}": WHOLE["directory"] for n in range(17)}})
    assert "nested too deeply" in refusal(http + b"[" * 20 + b"]" * 20)
    assert "not valid TOML" in refusal(http + b"[" * 100_000)
    assert "63 bits" in refusal(http + b"0x" + b"f" * 10_000)


@pytest.mark.parametrize("part", ["a.", '"a\\"" . ', "'a'.", "a\u200b."])
def test_a_long_key_is_refused_before_it_is_parsed(part, monkeypatch):
    monkeypatch.setattr(tomllib, "loads", lambda _: pytest.fail("the slow parser has run"))
    assert "more than 32 parts" in refusal(f"{part * 1_000}a = 1".encode())


COMMENTED = f'# Größe matters\n{EXAMPLE}\n# --- Email ---\n\n# Ask Anna first.\n[push]\ncontact = "mailto:a@b"\n# End\n'


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("line_end", ["\n", "\r\n"])
def test_show_edit_and_apply_keep_comments(encoding, line_end):
    settings = {"lockout_failures": 5, "issuer": "Example"}
    edited = texts.format_site_file(COMMENTED, 7, settings).replace("Example Ltd", "Other Ltd").replace("\n", line_end)
    expected = (COMMENTED.replace("Example Ltd", "Other Ltd"), settings, 7, texts.digest_of(settings))
    assert texts.split_operator_file(edited.encode(encoding)) == texts.Written(*expected)


def test_adding_and_removing_applications_keeps_the_other_comments():
    added = texts.with_application(COMMENTED, "vpn.b", WHOLE["applications"]["adfs"])
    assert added.startswith(COMMENTED)
    removed = texts.without_application(added, "vpn")
    assert tomllib.loads(removed)["applications"].keys() == {"vpn.b"}
    assert all(each in removed for each in ("# Größe", "# once", "# --- Email ---", "# Ask Anna", "# End"))
    assert texts.without_application(added, "vpn.b") == COMMENTED


def test_a_header_inside_a_text_is_no_table():
    text = '[organization]\ncontact = """\n[settings]\nrevision = 3\n"""\n'
    assert parse_site_file(
        texts.split_operator_file(texts.format_site_file(text, 1, {}).encode()).text.encode()
    ) == parse_site_file(text.encode())


def test_a_failed_change_brings_back_no_removed_application():
    failed = delivery(changed({"applications.wiki": None, "organization.name": "Other"}), ["radius", "oidc"])
    earlier = fallback(delivery(WHOLE), failed)
    assert parse_site_file(earlier.file) == changed({"applications.wiki": None}), "the removed application is back"
    assert plans(earlier).keys() == {"radius"}, "a removed service is back"


@pytest.mark.parametrize("name", ["vpn", "renewed"])
def test_a_failed_change_brings_back_no_replaced_secret(name, tmp_path):
    failed = delivery(changed({"applications.vpn.secret": f"secret:{name}"}), **{name: b"the-new-value-of-the-secret"})
    client = loaded(plans(fallback(delivery(WHOLE), failed))["radius"], tmp_path).clients[0]
    assert client.secret == b"the-new-value-of-the-secret", "the old secret is back"


def test_a_failed_change_brings_back_no_removed_address():
    wide = {"applications.vpn.addresses": ["192.0.2.0/24"], "applications.vpn.exempt_networks": ["10.0.0.0/8"]}
    earlier = fallback(delivery(changed(wide)), delivery(changed({"organization.name": "Other"})))
    assert parse_site_file(earlier.file) == WHOLE, "a removed address is back"


@pytest.mark.parametrize(("host", "is_sent"), [("smtp.example.org", True), ("other.example.org", False)])
def test_after_a_failed_change_a_new_password_goes_only_to_its_own_server(host, is_sent):
    failed = delivery(changed({"mail.server.host": host}), smtp=b"the-new-password")
    files = plans(fallback(delivery(WHOLE), failed))["mail"].files
    assert (b"the-new-password" in files.values()) == is_sent, "the wrong server gets the password"


def test_a_failed_change_gives_an_application_no_other_secret():
    failed = delivery(changed({"mail": None, "alerts": None, "applications.vpn.secret": "secret:smtp"}))
    assert parse_site_file(fallback(delivery(WHOLE), failed).file) == WHOLE


def test_an_unreadable_change_leaves_the_last_good_revision():
    good, failed = delivery(WHOLE), delivery(WHOLE)
    failed.file = b"["
    assert plans(fallback(good, failed)) == plans(good)


def test_replacing_a_table_keeps_the_other_comments():
    tables = changed({"web.address": "https://other.example"}, parse_site_file(COMMENTED.encode()))
    replaced = texts.with_tables(COMMENTED, tables)
    assert parse_site_file(replaced.encode()) == tables
    assert "# Ask Anna" in replaced
