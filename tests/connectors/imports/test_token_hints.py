"""The type, interval and length of codes, as the title, the name or a model in a list says them."""

import io
from pathlib import Path

import pytest
from pskc import PSKC

from connectors.imports.errors import FileRefused, Problem
from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.assignments import Assignments
from connectors.imports.tokens.files import Opening, TokenFile, read_tokens
from connectors.imports.tokens.found import FoundToken, Given, settings_of
from connectors.imports.tokens.hints import said_in
from connectors.imports.tokens.import_run import checked
from tests.connectors.imports.test_token_surroundings import assigned
from watchword.v1.administration_pb2 import TOKEN_TYPE_HOTP, TOKEN_TYPE_TOTP

SEEDS = [f"c{number}" * 20 for number in range(4)]


def read(path: Path, text: str, given: Given | None = None) -> TokenFile:
    path.write_text(text)
    with SourceFile(path) as file:
        return read_tokens(file, Opening(given=given or Given()))


def intervals(found: TokenFile) -> list[int]:
    return [each.period_s for each in found.found if isinstance(each, FoundToken)]


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("TOTP, time step 60s, 6 digits", {"type": "totp", "interval": "60", "digits": "6"}),
        ("Feitian OTP c100 event-based", {"type": "hotp"}),
        ("8-stellig, alle 30 Sekunden", {"digits": "8", "interval": "30"}),
        ("HMAC-SHA256, 1 min", {"algorithm": "SHA256", "interval": "60"}),
        ("60 or 30 s, HOTP/TOTP, 6-8 digits", {}),
        ('{"subType":"totp","digits":8,"period":60}', {"type": "totp", "digits": "8", "interval": "60"}),
        ("OTP size 8, wechselt jede Minute", {"digits": "8", "interval": "60"}),
        ("30 s or 60 s", {}),
        *(
            (text, {})
            for text in (
                "H27 (30/60 s)",
                "30s/60s",
                "60/30 Sek.",
                "30-60 s",
                "30 sec./60 sec.",
                "30,60s",
                "Interval: 30 / 60 configurable",
            )
        ),
        *((text, {"interval": "60"}) for text in ("interval 60, 30 tokens", "Interval: 60 - 30 spare")),
        ("６０秒", {"interval": "60"}),
        ("ośmiocyfrowe, 60 sekund", {"digits": "8", "interval": "60"}),
        ("Lotto numero 4711, patro 8 místnost 12", {}),
        ("Ersatz für RSA: 60 Sekunden", {"interval": "60"}),
        ("replaces old 30s token", {}),
        ("ersetzt HOTP-Token, 60 s", {"interval": "60"}),
        ("Event, room C100, 60 pcs, 2026-06-30 spare, 18 digits", {}),
    ],
)
def test_what_a_text_says_of_codes(text: str, said: dict[str, str]) -> None:
    assert said_in(text) == said


@pytest.mark.parametrize("header", ["serial,secret\n", ""])
def test_the_title_says_it_for_all_tokens(tmp_path: Path, header: str) -> None:
    text = f"# Feitian c200 with 60 s\n{header}1,{SEEDS[0]}\n2,{SEEDS[1]}\n"
    found = read(tmp_path / "list", text)
    assert intervals(found) == [60, 60]
    assert "interval 60, as line 1 says; if that is wrong, say --interval" in found.doubts
    assert intervals(read(tmp_path / "list", text, Given(interval="30"))) == [30, 30], "as the operator says"


def test_numbers_are_counters_if_the_name_says_so_or_one_is_no_interval(tmp_path: Path) -> None:
    text = "".join(f"D{counter},{seed},{counter}\n" for seed, counter in zip(SEEDS, (0, 30, 60, 118), strict=True))
    assert [type(each) for each in read(tmp_path / "list", text).found] == [Problem] * 4
    counters = [each.counter for each in read(tmp_path / "duo-hotp6", text).found if isinstance(each, FoundToken)]
    assert counters == [0, 30, 60, 118]


def test_a_model_says_it_for_its_token(tmp_path: Path) -> None:
    rows = f"serial,secret,model\n1,{SEEDS[0]},TWO 60 sec\n2,{SEEDS[1]},SLIM 30 sec\n"
    assert intervals(read(tmp_path / "list", rows)) == [60, 30]
    lacks = read(tmp_path / "list", f"{rows}3,{SEEDS[2]},SLIM\n").found[2]
    assert isinstance(lacks, Problem)
    assert "say --interval" in lacks.what
    given = read(tmp_path / "list", f"{rows}3,{SEEDS[2]},SLIM\n", Given(interval="60"))
    assert intervals(given) == [60, 30, 60]
    assert "line 3: the file says interval 30, so --interval is not for these tokens" in given.doubts


def test_a_remark_that_contradicts_its_row_is_asked_about(tmp_path: Path) -> None:
    found = read(tmp_path / "hotp", f"serial,secret,interval,label\n1,{SEEDS[0]},30,60 s\n2,{SEEDS[1]},30,HOTP\n")
    assert [each.type for each in found.found if isinstance(each, FoundToken)] == [TOKEN_TYPE_TOTP] * 2
    assert [question.partition(":")[0] for question in found.questions] == ["line 2", "line 3"]
    assert TOKEN_TYPE_HOTP not in [each.type for each in found.found if isinstance(each, FoundToken)]


@pytest.mark.parametrize(
    ("name", "header", "cell", "settings"),
    [
        ("list", "Seed (HEX SHA256 60s),Note", "", ("60", "6", "SHA256")),
        ("list", "Seed (8 digit OTP),Interval", "30", ("30", "8", "SHA1")),
        ("list", "Seed,Interval (min)", "1", ("60", "6", "SHA1")),
        ("list", "Seed,Interval", "00:01:00", ("60", "6", "SHA1")),
        ("c200-60s.txt", "Seed,Note", "", ("60", "6", "SHA1")),
    ],
)
def test_what_headings_say_of_codes(
    tmp_path: Path, name: str, header: str, cell: str, settings: tuple[str, ...]
) -> None:
    (token,) = read(tmp_path / name, f"Serial,{header}\n4711,{SEEDS[0]},{cell}\n").found
    assert isinstance(token, FoundToken)
    assert tuple(settings_of(token).values())[1:] == settings


def test_a_comment_or_name_that_speaks_of_other_codes_than_uris(tmp_path: Path) -> None:
    uris = "".join(f"otpauth://totp/user{number}?secret={'ABCDEFG' + 'HI'[number] * 25}\n" for number in range(2))
    for name, text in (("keys.txt", f"# time step 60 seconds\n\n{uris}"), ("keys 60s.txt", f"#\n\n{uris}")):
        (question,) = read(tmp_path / name, text).questions
        assert question.startswith("lines 3, 4: ")
        assert question.endswith("says interval 60, but 30 is taken; if that is wrong, say --interval 60")
        assert read(tmp_path / name, text, Given(interval="60")).questions == []


def test_a_model_that_speaks_of_other_codes_than_a_key_container(tmp_path: Path) -> None:
    document, written = PSKC(), io.BytesIO()
    document.add_key(serial="1", secret=bytes(range(20)), algorithm="totp", model="C202 SHA-256", time_interval=30)
    document.write(written)
    (question,) = read(tmp_path / "keys.xml", written.getvalue().decode()).questions
    assert "model says algorithm SHA256, but SHA1 is taken" in question


def test_a_list_of_users_with_models_and_serial_numbers_as_on_labels(tmp_path: Path) -> None:
    who = assigned(tmp_path, ["Serial;User;Model", "2600-9530-001;anna;C202 SHA-256", "2600-9530-002;ben;C202"])
    tokens = [checked(FoundToken(1, bytes(20), serial=f"2600953000{number}"), who) for number in (1, 2)]
    assert [token.user for token in tokens if isinstance(token, FoundToken)] == ["anna", "ben"]
    (finding,) = who.findings("tokens.csv")
    assert finding.startswith("list of users, line 2: a remark or model says algorithm SHA256")


@pytest.mark.parametrize(
    ("above", "separator"),
    [
        ("# c200  Time step: 60s", " "),
        ("# 60 s\nserial secret", " "),
        ("Feitian Technologies\nOrder 88123\nTime step: 60s\n", "  "),
        ("Dear Mr Koch,\n\nplease find the seeds for order 88123 (TOTP, 60 seconds):", ","),
    ],
)
def test_lists_below_comments_and_letters(tmp_path: Path, above: str, separator: str) -> None:
    rows = "".join(f"471{number}{separator}{SEEDS[number]}\n" for number in range(3))
    found = read(tmp_path / "list", f"{above}\n{rows}")
    assert (intervals(found), len(found.found)) == ([60] * 3, 3)


def test_a_second_header_that_says_other_codes(tmp_path: Path) -> None:
    with pytest.raises(FileRefused, match="line 3 is another header"):
        read(tmp_path / "list", f"serial,seed (30s)\n1,{SEEDS[0]}\nserial,seed (60s)\n2,{SEEDS[1]}\n")


def test_intervals_that_a_spreadsheet_has_counted_on(tmp_path: Path) -> None:
    rows = "".join(f"471{number},{SEEDS[number]},{30 + number}\n" for number in range(3))
    assert intervals(read(tmp_path / "list", f"serial,seed,interval\n{rows}")) == [30]


def test_secrets_that_are_the_keys_themselves(tmp_path: Path) -> None:
    for key in ("NoNh0dHtGqGHt7ig3dA8", "NoNhadHtGqGHt7ig3dAb"):  # the second one is valid base32, too
        text = f"user,secret\nanna,{key}\n"
        with pytest.raises(FileRefused, match="--secrets text"):
            read(tmp_path / "list", text)
        (token,) = read(tmp_path / "list", text, Given(secrets="text")).found
        assert isinstance(token, FoundToken)
        assert token.secret == key.encode()


def test_a_uri_from_a_web_page(tmp_path: Path) -> None:
    assert intervals(read(tmp_path / "list", f"otpauth://totp/anna?secret={'AB' * 16}&amp;period=60\n")) == [60]


def test_secrets_as_keycloaks_database_has_them(tmp_path: Path) -> None:
    (token,) = read(tmp_path / "list", 'user;secret\nanna;{"value":"NoNh0dHtGqGHt7ig3dA8"}\n').found
    assert isinstance(token, FoundToken)
    assert token.secret == b"NoNh0dHtGqGHt7ig3dA8"


@pytest.mark.parametrize(
    ("heading", "counter"),
    [("counter (hex)", 288), ("last counter (hex)", 289), ("counter (decimal)", 120), ("counter", None)],
)
def test_a_counter_of_eight_bytes(tmp_path: Path, heading: str, counter: int | None) -> None:
    (token,) = read(tmp_path / "list", f"serial,secret,type,{heading}\n1,{SEEDS[0]},hotp,0000000000000120\n").found
    assert (token.counter if isinstance(token, FoundToken) else None) == counter


def test_two_tokens_in_a_row_and_a_clocks_offset(tmp_path: Path) -> None:
    found = read(tmp_path / "list", f"Serial,Seed,Serial.1,Seed.1,time offset (s)\n1,{SEEDS[0]},2,{SEEDS[1]},150\n")
    assert any('"Seed.1" has further secrets' in question for question in found.questions)
    assert any("token resync" in doubt for doubt in found.doubts)


def test_uris_beside_users_and_serial_numbers(tmp_path: Path) -> None:
    text = f"user,serial,url\nanna,4711,otpauth://totp/Key?secret={'AB' * 16}&period=60\n"
    (token,) = read(tmp_path / "list", text).found
    assert isinstance(token, FoundToken)
    assert (token.user, token.serial, token.period_s) == ("anna", "4711", 60)


def test_a_new_user_for_each_token_is_asked_about(tmp_path: Path) -> None:
    question, *_ = assigned(tmp_path, ["Serial;User;New user", "7001;anna;carl", "7002;ben;dora"]).questions
    assert 'lines 2, 3: "New user" is not used' in question


def test_the_counter_of_the_last_code_is_not_used_again(tmp_path: Path) -> None:
    (token,) = read(
        tmp_path / "list", f"serial,secret,type,last used counter,Bemerkung\n1,{SEEDS[0]},hotp,300,achtstellig\n"
    ).found
    assert isinstance(token, FoundToken)
    assert (token.counter, token.digits) == (301, 8)


def test_tokens_in_stock_that_have_users(tmp_path: Path) -> None:
    found = read(tmp_path / "list", f"serial,secret,user,Status\n1,{SEEDS[0]},anna,In stock\n2,{SEEDS[1]},,In stock\n")
    assert found.questions == ["line 2: these tokens get their users, although a column says that they are in stock"]
    assert any('"Status" (In stock: lines 2, 3)' in doubt for doubt in found.doubts)


@pytest.mark.parametrize(
    ("cell", "user"), [*((cell, "anna") for cell in ("☐", "not yet", "0000-00-00", "2026-01-05")), ("2026-03-05", "")]
)
def test_what_says_that_a_token_has_not_come_back(tmp_path: Path, cell: str, user: str) -> None:
    who = assigned(tmp_path, ["Serial;User;Date out;Date in", f"7001;anna;2026-02-01;{cell}"])
    assert who.user_of("7001", "") == user


def test_a_comment_above_several_lost_tokens(tmp_path: Path) -> None:
    uris = [f"otpauth://totp/user{number}?secret={letter * 32}" for number, letter in enumerate("ABC")]
    found = read(tmp_path / "list", "\n".join(("# lost tokens", *uris[:2], "", uris[2], ""))).found
    assert [isinstance(each, Problem) for each in found] == [True, True, False]


def test_a_second_column_of_people_is_asked_about(tmp_path: Path) -> None:
    rows = [f"700{number};rita.meyer;{name}.berg;{name}@x.test" for number, name in enumerate(("a", "b", "c", "d"))]
    (question,) = assigned(tmp_path, ["Serial;Owner;Used by;Mail", *rows]).questions
    assert '"Used by" is not used, and has other people' in question


def test_a_heading_that_says_the_algorithm_of_tokens_with_a_yes(tmp_path: Path) -> None:
    found = read(tmp_path / "list", f"Serial,Seed,sha256\n1,{SEEDS[0]},true\n2,{SEEDS[1]},true\n").found
    assert [settings_of(each)["algorithm"] for each in found if isinstance(each, FoundToken)] == ["SHA256"] * 2


def test_no_row_of_a_password_manager_is_taken_for_the_header(tmp_path: Path) -> None:
    rows = "".join(f"login,{name},hunter2,otpauth://totp/{name}?secret={name[0] * 32}\n" for name in ("Anna", "Ben"))
    found = read(tmp_path / "list", f"type,login_username,login_password,login_totp\n{rows}")
    assert [each.user for each in found.found if isinstance(each, FoundToken)] == ["Anna", "Ben"]
    assert "hunter2" not in "".join(found.doubts + found.questions)


def test_the_length_of_serial_numbers_is_not_that_of_codes(tmp_path: Path) -> None:
    (token,) = read(tmp_path / "list", f"Serial number (8 digits),Seed\n12345678,{SEEDS[0]}\n").found
    assert isinstance(token, FoundToken)
    assert token.digits == 6


@pytest.mark.parametrize("cell", ["not found since May", "still missing", "open ticket 4711"])
def test_any_text_below_lost_counts(tmp_path: Path, cell: str) -> None:
    assert isinstance(read(tmp_path / "list", f"serial,secret,Lost\n1,{SEEDS[0]},{cell}\n").found[0], Problem)


def test_passwords_beside_tokens_are_not_quoted(tmp_path: Path) -> None:
    rows = "".join(f"{number},{seed},{'changeme' if number else 'hunter'}\n" for number, seed in enumerate(SEEDS))
    found = read(tmp_path / "list", f"serial,secret,Password\n{rows}")
    assert "hunter" not in "".join(found.doubts + found.questions)


@pytest.mark.parametrize("row", ["anna 100{} {} totp 6 60", "100{} totp1 totp {} 6 60"])
def test_lists_of_servers_with_spaces(tmp_path: Path, row: str) -> None:
    assert (
        intervals(read(tmp_path / "list", "".join(f"{row.format(*each)}\n" for each in enumerate(SEEDS)))) == [60] * 4
    )


def test_a_token_that_went_to_somebody_else_does_not_stay_with_its_first_user(tmp_path: Path) -> None:
    who = assigned(tmp_path, ["Serial;User;Returned;Issued;To", "7001;anna;2024-01-17;2025-08-04;ben"])
    assert who.user_of("7001", "") == ""


def test_what_a_list_of_users_says_in_a_column_and_below_its_rows(tmp_path: Path) -> None:
    who = assigned(tmp_path, ["Serial;User;interval", "7001;anna;60", "NB: the token of anna was lost in October"])
    assert "is this about some of these tokens?" in who.questions[0]
    checked(FoundToken(1, bytes(20), serial="7001"), who)
    assert "says interval 60, but 30 is taken" in who.findings("tokens.csv")[0]


def test_a_title_that_only_says_the_interval_asks_nothing(tmp_path: Path) -> None:
    found = read(tmp_path / "list", f"serial,secret\n# 30 seconds\n1,{SEEDS[0]}\n# 60 seconds\n2,{SEEDS[1]}\n")
    assert (intervals(found), found.questions) == ([30, 60], [])


def test_the_serial_numbers_of_former_tokens_are_not_taken(tmp_path: Path) -> None:
    rows = "".join(f"110{number},260{number},{seed}\n" for number, seed in enumerate(SEEDS))
    found = read(tmp_path / "list", f"Old serial,New serial,secret\n{rows}").found
    assert [each.serial for each in found if isinstance(each, FoundToken)] == ["2600", "2601", "2602", "2603"]


def test_a_column_that_says_the_intervals_is_not_called_unused(tmp_path: Path) -> None:
    rows = f"1,{SEEDS[0]},30 s\n2,{SEEDS[1]},every minute\n3,{SEEDS[2]},60 s\n"
    found = read(tmp_path / "list", f"serial,secret,remark\n{rows}")
    assert (intervals(found), found.questions) == ([30, 60, 60], [])
    assert found.doubts == [
        (
            'interval 30 or 60: as the column "remark" says for each token; '
            "if a remark means something else, say --ignore-remarks"
        )
    ]
    assert read(tmp_path / "list", f"serial,secret,remark\n{rows}4,{SEEDS[3]},60 s weg\n").questions


def test_a_single_uri_that_may_be_cut_is_named(tmp_path: Path) -> None:
    uri = "otpauth://totp/anna?secret=Z5JWX4YBZ66OW3AATCZZH25BYGGK3AAA"
    assert read(tmp_path / "uri", uri).doubts == []
    assert ["is a part missing" in doubt for doubt in read(tmp_path / "uri", uri[:-3]).doubts] == [True]


@pytest.mark.parametrize(("issuer", "is_read"), [("Corp,berta", False), ("Corp%2CInc", True), ("Corp,Inc", True)])
def test_a_name_behind_the_issuer_of_a_uri(tmp_path: Path, issuer: str, is_read: bool) -> None:
    uri = f"otpauth://totp/Corp:anna?secret=Z5JWX4YBZ66OW3AATCZZH25BYGGK3AAA&issuer={issuer}\n"
    assert isinstance(read(tmp_path / "uri", uri).found[0], FoundToken) is is_read


@pytest.mark.parametrize(
    ("headings", "last", "is_asked"),
    [("Från;Till", "2025-03-09", True), ("Från;Till", "2099-03-09", False), ("Issued;Last used", "2025-03-09", False)],
)
def test_a_second_date_for_all_tokens_is_asked_about(tmp_path: Path, headings: str, last: str, is_asked: bool) -> None:
    who = assigned(tmp_path, [f"Serial;User;{headings}", *(f"700{n};u{n};2024-01-0{n};{last}" for n in (1, 2, 3))])
    assert ["came back" in each for each in who.questions] == [True] * is_asked


@pytest.mark.parametrize("header", ["", "serial;secret;interval\n"])
@pytest.mark.parametrize("title", ["Pituus: 8 merkkiä", "Tunnuslukulaitteet, 8 merkkiä"])
def test_a_title_that_is_not_understood_is_named(tmp_path: Path, header: str, title: str) -> None:
    """A long word is no secret."""
    rows = "".join(f"100{number};{seed};30\n" for number, seed in enumerate(SEEDS))
    found = read(tmp_path / "list", f"# {title}\n{header}{rows}")
    assert found.doubts[-1].startswith("not understood: line 1; if that is about the codes")


def test_a_remark_that_may_be_about_a_former_token_is_asked_about(tmp_path: Path) -> None:
    rows = "".join(f"100{number},{seed},Ersatz für Anna 60 Sekunden\n" for number, seed in enumerate(SEEDS))
    (question,) = read(tmp_path / "list", f"serial,secret,remark\n{rows}").questions
    assert "may be about a former token" in question


def test_a_log_of_yubico_with_a_cell_too_many_is_named(tmp_path: Path) -> None:
    with pytest.raises(FileRefused, match="log of Yubico's program"):
        read(tmp_path / "log", f"OATH-HOTP,12.03.2026 10:11,1,ubhe01000028,,{SEEDS[0]},,,0,0,0,8{',0' * 7}\n")


def test_a_row_that_is_commented_out_is_named() -> None:
    found = checked(FoundToken(1, bytes(20), serial="#4711"), Assignments())
    assert "if it is a comment" in (found.what if isinstance(found, Problem) else "")


def test_a_key_in_a_title_says_nothing_of_codes(tmp_path: Path) -> None:
    found = read(tmp_path / "list", f"# Transport key: Ab3dEf+60s/9xYzQwErTy12==\nserial;secret\n1001;{SEEDS[0]}\n")
    assert not [doubt for doubt in found.doubts if "as line 1 says" in doubt]
