"""Lists of tokens that could be read in several ways: what is taken, asked about, or refused."""

import io
from base64 import b32encode
from dataclasses import replace
from itertools import permutations
from pathlib import Path

import pytest
from openpyxl import Workbook
from openpyxl.comments import Comment
from pskc import PSKC

from connectors.imports.errors import ColumnsNeeded, FileRefused
from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.assignments import assignments_in
from connectors.imports.tokens.files import Opening, holds_tokens, read_tokens
from connectors.imports.tokens.found import FoundToken, Given
from tests.connectors.imports.test_token_lists import BASE32, HEX, SECRETS, hotp, read


@pytest.mark.parametrize("serial", ["2.600135004010E+12", "2,600135004010E+12", "2.600135004010000000e+12"])
def test_a_serial_number_with_an_exponent_is_read_if_it_has_all_digits(tmp_path: Path, serial: str) -> None:
    found = read(tmp_path / "list", f"{serial};{HEX[0]};60\n").found
    assert found == [FoundToken(1, SECRETS[0], "", "2600135004010", period_s=60)]


def test_the_columns_of_a_list_without_a_header_may_be_in_any_order(tmp_path: Path) -> None:
    rows = [("OATH0101", HEX[0], "HOTP", "6", "189"), ("OATH0102", HEX[1], "HOTP", "6", "54")]
    meant = [hotp(1, "OATH0101", 189), replace(hotp(2, "OATH0102", 54), secret=SECRETS[1])]
    for order in {*permutations(range(5))} - {(0, 4, 1, 2, 3), (4, 0, 1, 2, 3)}:  # privacyIDEA's, with a user first
        text = "".join(",".join(row[place] for place in order) + "\n" for row in rows)
        assert read(tmp_path / "list", text).found == meant, order


def test_columns_without_a_header_that_fit_two_orders_are_refused(tmp_path: Path) -> None:
    (tmp_path / "list").write_text(f"{HEX[0]},hotp,1018900,5010100\n{HEX[1]},hotp,1005400,5010200\n")
    with SourceFile(tmp_path / "list") as file, pytest.raises(FileRefused, match="no header"):
        read_tokens(file, Opening())


def test_the_numbers_of_rows_are_no_counters(tmp_path: Path) -> None:
    found = read(tmp_path / "list", f"1,26009001,{HEX[0]}\n2,26009002,{HEX[1]}\n", Given(type="hotp")).found
    assert found == [hotp(1, "26009001"), replace(hotp(2, "26009002"), secret=SECRETS[1])]


def test_columns_beside_uris_complete_them(tmp_path: Path) -> None:
    rows = (
        f"anna,60,,otpauth://totp/a?secret={BASE32[0]}",
        f"ben,,120,otpauth://hotp/b?secret={BASE32[1]}&counter=1",
        f"carl,60,,otpauth://totp/c?secret={BASE32[0]}&period=30",
    )
    anna, ben, carl = read(tmp_path / "list", "\n".join(("user,interval,counter,uri", *rows, ""))).found
    assert (anna.period_s, ben.counter) == (60, 120)
    assert "its URI says interval 30" in carl.what


@pytest.mark.parametrize("line", ["otpauth://totp/u{0}?secret={1}", "2600{0},{1},30"])
def test_a_secret_that_was_cut_to_another_usual_length_is_asked_about(tmp_path: Path, line: str) -> None:
    secrets = (BASE32[0], b32encode(b"Another-seed-0103").decode()[:26], BASE32[1])
    text = "".join(f"{line.format(*each)}\n" for each in enumerate(secrets))
    (question,) = read(tmp_path / "list", text).questions
    assert question.startswith("line 2: these secrets are shorter")


def test_yubikeys_with_identifiers_of_digits_alone_are_asked_about(tmp_path: Path) -> None:
    text = f"serial,token identifier,secret,type,counter\n16900001,{{}}16900001,{HEX[0]},hotp,0\n"
    assert "digits alone" in read(tmp_path / "list", text.format("0101")).questions[0]
    for maker, count in (("0164", 1), ("ubhe", 0)):
        log = f"9100163,{maker}09100163,0,{'c1' * 20},000000000000,2026-03-12T08:41:07,\n"
        assert ["digits alone" in each for each in read(tmp_path / "list", log).questions] == [True] * count
    assert not read(tmp_path / "list", text.format("ubhe")).questions


@pytest.mark.parametrize("heading", ["backup serial", "backup token"])
def test_further_serial_numbers_of_a_user_are_asked_about(tmp_path: Path, heading: str) -> None:
    (tmp_path / "who").write_text(f"user,serial,{heading}\nanna,26001,26002\ncarl,26003,26004\n")
    with SourceFile(tmp_path / "who") as file:
        (question,) = assignments_in(file).questions
    assert f'"{heading}" has further serial numbers' in question


def test_rounded_serial_numbers_in_a_list_of_users_are_called_so(tmp_path: Path) -> None:
    (tmp_path / "who").write_text("serial,user\n2632900000000,anna\n2632900000000,ben\n")
    with SourceFile(tmp_path / "who") as file, pytest.raises(FileRefused, match="rounded the serial numbers"):
        assignments_in(file)


@pytest.mark.parametrize(("step", "is_asked"), [(17_864_850, True), (57_000_000, False), (0, False)])
def test_a_clock_that_does_not_count_from_1970_is_asked_about(tmp_path: Path, step: int, is_asked: bool) -> None:
    container = PSKC()
    container.add_key(serial="1", secret=SECRETS[0], algorithm="totp", time_interval=30, time_offset=step)
    container.write(data := io.BytesIO())
    assert ("another day" in "".join(read(tmp_path / "keys", data.getvalue()).questions)) is is_asked


def test_a_higher_counter_in_another_column_is_asked_about(tmp_path: Path) -> None:
    text = f"serial,secret,type,counter,last counter used,Account\n1,{HEX[0]},hotp,0,349,9\n2,{HEX[1]},hotp,8,7,99\n"
    assert [each[:43] for each in read(tmp_path / "list", text).questions if "higher" in each] == [
        "line 2: another column has a higher counter"
    ]


def test_of_two_counters_the_higher_one_is_proposed(tmp_path: Path) -> None:
    with pytest.raises(ColumnsNeeded) as asked:
        read(tmp_path / "list", f"serial,secret,Start counter,Current counter\n1,{HEX[0]},0,350\n")
    assert asked.value.columns == {"counter": "Current counter"}


def test_a_higher_counter_in_the_list_of_users_is_asked_about(tmp_path: Path) -> None:
    (tmp_path / "who").write_text("serial,user,counter\n1,anna,350\n2,ben,350\n")
    with SourceFile(tmp_path / "who") as file:
        users = assignments_in(file)
    for token in (hotp(1, "1"), hotp(2, "2", 351)):
        users.user_of(token.serial, "")
        users.compare(token)
    (finding,) = users.findings("box")
    assert "line 2: it has a higher counter" in finding


@pytest.mark.parametrize(
    ("text", "what"),
    [
        ("otpauth://hotp/anna?secret={2}\n", "no counter is given"),
        ("2630410000000,{0},30\n2630411000000,{1},30\n", "rounded these serial numbers"),
        ("Device no.,seed,interval\n2600900000101,{0},30\n", 'say --column serial="Device no."'),
        ("serial,key,step,t0\n1,{0},30,1600000020\n", "another day"),
        ("".join(f"# {n}\notpauth://totp/{u}?secret={{2}}\n" for n, u in ("aa", "bb", "ca")), "doesn't name the user"),
    ],
)
def test_what_would_reject_right_codes_is_said(tmp_path: Path, text: str, what: str) -> None:
    found = read(tmp_path / "list", text.format(*HEX, *BASE32))
    assert what in " ".join(found.doubts + found.questions)


@pytest.mark.parametrize(
    ("text", "user", "serial"),
    [
        ("1,26001,{0},60,PO-4471,\n", "", "26001"),
        ("serial,secret,interval,user\n26001,{0},60000,(unassigned)\n", "", "26001"),
        ("user,url\nanna,otpauth://totp/TOTP0041A401?secret={2}&period=60\n", "anna", "TOTP0041A401"),
        ("user,interval,totp\nanna,60,{2}\nben,60,otpauth://totp/ben?secret={3}\n", "anna", ""),
    ],
)
def test_further_forms_of_lists(tmp_path: Path, text: str, user: str, serial: str) -> None:
    first = read(tmp_path / "list", text.format(*HEX, *BASE32)).found[0]
    assert first == FoundToken(first.line, SECRETS[0], user, serial, period_s=60)


@pytest.mark.parametrize("beside", ["10234", "anna1984"])
def test_a_counter_or_a_user_behind_a_secret_is_no_serial_number(tmp_path: Path, beside: str) -> None:
    (tmp_path / "list").write_text(f"{HEX[0]},{beside}\n")
    with SourceFile(tmp_path / "list") as file, pytest.raises(FileRefused, match="no header"):
        read_tokens(file, Opening())


def test_no_part_of_a_secret_is_named_as_a_parameter(tmp_path: Path) -> None:
    (found,) = read(tmp_path / "list", f"otpauth://totp/anna?secret={BASE32[0]}&YSDPEHPK====\n").found
    assert "ysdp" not in found.what.lower()


def test_what_a_workbook_does_not_show_is_named(tmp_path: Path) -> None:
    book = Workbook()
    for row in (("serial", "seed", "interval"), ("1", HEX[0], 30)):
        book.active.append(row)
    book.active["B1"].comment = Comment("SHA256", "")
    book.create_sheet("Box 2").sheet_state = "hidden"
    book.save(data := io.BytesIO())
    comment, sheets = read(tmp_path / "box.xlsx", data.getvalue()).doubts
    assert comment.startswith("line 1: the spreadsheet has a comment")
    assert sheets.endswith('"Box 2" (hidden)')


def test_a_token_that_only_the_list_of_users_calls_free_is_asked_about(tmp_path: Path) -> None:
    (tmp_path / "who").write_text("serial,user\n1,anna\n2,\n3,\n")
    with SourceFile(tmp_path / "who") as file:
        users = assignments_in(file)
    assert [users.user_of(*each) for each in (("1", ""), ("2", "tom"), ("3", ""))] == ["anna", "tom", ""]
    (finding,) = users.findings("box")
    assert "line 3: these have no user" in finding
    (tmp_path / "who").write_text("serial,user\n1,anna\n2,(returned)\n")
    with SourceFile(tmp_path / "who") as file:
        assert assignments_in(file).user_of("2", "tom") == ""


def test_a_hash_function_that_could_be_several_is_refused(tmp_path: Path) -> None:
    (found,) = read(tmp_path / "list", f"serial,seed,Verfahren\n1,{HEX[0]},SHA-2\n").found
    assert "its algorithm is not one of" in found.what


def test_uris_in_a_workbook(tmp_path: Path) -> None:
    book = Workbook()
    for row in (("user", "uri", "interval"), ("anna", f"otpauth://totp/a?secret={BASE32[0]}", 60)):
        book.active.append(row)
    book.save(data := io.BytesIO())
    assert read(tmp_path / "box.xlsx", data.getvalue()).found == [FoundToken(2, SECRETS[0], "anna", period_s=60)]


def test_settings_that_keys_share_are_not_left_out(tmp_path: Path) -> None:
    with pytest.raises(FileRefused, match="KeyProperties"):
        read(tmp_path / "keys", '<KeyContainer Version="1.0"><KeyProperties/></KeyContainer>')


def test_people_below_unknown_headings_are_no_tokens(tmp_path: Path) -> None:
    (tmp_path / "list").write_text("Kürzel;Status\ni07;Ruhend - Elternzeit\n")
    with SourceFile(tmp_path / "list") as file:
        assert not holds_tokens(file)


@pytest.mark.parametrize(
    ("counters", "taken", "is_asked"),
    [((47, 53, 12345), (47, 53, 12345), False), ((53, 57), (5, 9), True), ((48, 48), (0, 0), False)],
)
def test_encrypted_counters_whose_bytes_look_like_digits(
    tmp_path: Path, counters: tuple[int, ...], taken: tuple[int, ...], is_asked: bool
) -> None:
    """The bytes 48 and 53 are also how other programs write the counters 0 and 5."""
    container = PSKC()
    for number, counter in enumerate(counters):
        container.add_key(serial=f"A{number}", secret=bytes([200 + number]) * 20, algorithm="hotp", counter=counter)
    container.encryption.setup_preshared_key(key=bytes(16), fields=["secret", "counter"])
    container.write(str(tmp_path / "keys"))
    with SourceFile(tmp_path / "keys") as file:
        found = read_tokens(file, Opening(key=bytes(16)))
    assert tuple(each.counter for each in found.found) == taken
    assert ("may be higher" in "".join(found.questions)) is is_asked


def test_a_model_that_has_its_settings_between_slashes(tmp_path: Path) -> None:
    (found,) = read(tmp_path / "list", f"serial,seed,Product\n1,`{HEX[0]}`,TOTP/SHA1/8\n").found
    assert (found.secret, found.digits) == (SECRETS[0], 8)


def test_an_empty_cell_for_the_user_is_not_filled_from_the_uri(tmp_path: Path) -> None:
    (found,) = read(tmp_path / "list", f"user,uri\n,otpauth://totp/admin?secret={BASE32[0]}\n").found
    assert found.user == ""


def test_a_row_without_any_digit_is_no_remark(tmp_path: Path) -> None:
    assert BASE32[0].isalpha()
    assert read(tmp_path / "list", f"user,secret\nanna,{BASE32[0]}\n").found == [FoundToken(2, SECRETS[0], "anna")]


def test_a_secret_in_base32_that_was_written_in_hexadecimal_digits_is_named(tmp_path: Path) -> None:
    long, short = (
        read(tmp_path / "list", f"serial,secret,interval\n26001,{text.encode().hex()},30\n")
        for text in (BASE32[0], BASE32[0][:16])
    )
    assert "export it as text" in long.found[0].what
    assert "export it as text" in short.questions[0]
