"""Guessing comes to an end at every call, and no answer gives a secret away for free."""

import re
from hashlib import sha256
from importlib import import_module
from pkgutil import iter_modules
from random import Random
from string import ascii_lowercase

import pytest

from cluster.services.staff import user_index
from cluster.state.handlers import CURRENT
from cluster.state.sign_in import retries
from cluster.state.sign_in.commands import Verify
from cluster.state.tokens.records import TOKENS
from factors import pin
from factors.otp import code_at
from tests.sign_in.guesses import CASES, GUESSED, NEW_PIN, NOT_GUESSED, PIN, VPN, CountingNode, set_up
from tests.support.long import long_except
from tests.support.rules.organization import DAY_MS, organization
from watchword import v1
from watchword.access import AccessContext
from watchword.calls import PINS_S_MAX
from watchword.methods import CALL
from watchword.v1.administration_pb2 import TOKEN_TYPE_HOTP
from watchword.v1.settings_pb2 import Settings

ENDLESS, TOLD = "guessing doesn't end", "the answer tells the right secret"
SHORT = [("verify", False), ("portal", False), ("keypad", True), ("confirm_pin", False)]
every_call = pytest.mark.parametrize(("name", "pins"), CASES)


@pytest.fixture
async def org(tmp_path, monkeypatch):
    monkeypatch.setattr(pin, "hash_pin", lambda text, salt, _cost=None: sha256(salt + text.encode()).digest())
    async with organization(tmp_path, CountingNode()) as made:
        yield made


async def lock_end(org):
    user = (await org.operator.get_user("anna")).user
    return max(user.lockout.locked_until_ms, user.locked_without_password_until_ms)


async def guess(org, calls, random, *, pause_ms=0, most=101):
    """Guess for a year, or until so many were examined. A refusal makes the attacker wait for the end of the lock."""
    node, end_ms = org.node, org.node.now_ms + 365 * DAY_MS
    while node.now_ms < end_ms and (before := node.examined) < most:
        target = await random.choice(calls)()
        assert not await target.accepts(target.wrong(random))
        if node.examined == before:
            node.now_ms = max(await lock_end(org), node.now_ms + 3_600_000)
        elif node.examined < most:
            node.now_ms += random.randint(pause_ms, 2 * pause_ms)


@pytest.mark.parametrize(("name", "pins"), long_except(CASES, *SHORT))
@pytest.mark.parametrize("pause_ms", [0, DAY_MS], ids=["quickly", "slowly"])
async def test_a_year_allows_at_most_100_guesses(org, name, pins, pause_ms):
    calls = await set_up(org, name, pins=pins)
    await guess(org, [getattr(calls, name)], Random(name), pause_ms=pause_ms)
    assert 75 <= org.node.examined <= 100, ENDLESS


@pytest.mark.parametrize(
    "names",
    [
        "verify passcode_only stream change_pin begin keypad",
        "without_password identify portal caller begin_at_portal",
        "confirm_pin set_pin confirm_token",
    ],
)
async def test_the_calls_of_one_lockout_share_its_guesses(org, names):
    calls = await set_up(org, "", pins=True)
    await guess(org, [getattr(calls, each) for each in names.split()], Random(names))
    assert 75 <= org.node.examined <= 100, ENDLESS


def word(random):
    year = random.randrange(1000, 10_000)
    return random.choice(
        (f"Winter{year}!", f"Pass{year}", f"{year}abcd", f"pw{year}", "".join(random.sample(ascii_lowercase, 8)))
    )


@pytest.mark.parametrize(
    ("name", "pins"),
    long_except(
        (
            each
            for each in CASES
            if each[0] in {"passcode_only", "verify", "portal", "begin_at_portal", "confirm_pin", "set_pin"}
        ),
        ("passcode_only", False),
        ("passcode_only", True),
    ),
)
async def test_a_year_of_sprayed_words_causes_no_long_lock(org, name, pins):
    call, random = getattr(await set_up(org, name, pins=pins), name), Random(name)
    for _ in range(6):
        waits_ms = set()
        for _ in range(25):
            assert not await (await call()).accepts(word(random))
            waits_ms.add(max(0, await lock_end(org) - org.node.now_ms))
            org.node.now_ms += 3_600_000
        assert waits_ms == {0, 15 * 60_000}, "locked out"
        org.node.now_ms += 60 * DAY_MS
    target = await call()
    assert await target.accepts(target.right), "locked out"


DISGUISES = (
    " ".join,
    "-".join,
    "\u00a0{}\t".format,
    "{:>100}".format,
    "00{}".format,
    "{}00".format,
    "{}x".format,
    "x{}".format,
    lambda text: f"{text[:-6]}cccccccccccb{text[-6:]}",  # a YubiKey's identifier
    lambda text: "".join(chr(0xFF10 + int(each)) for each in text),
    lambda text: text.translate(str.maketrans("1234567890", "&é\"'(-è_çà")),
)


@pytest.mark.parametrize(
    ("name", "pins"),
    long_except(
        (each for each in CASES if each[0] in {"verify", "portal", "confirm_pin"}), ("verify", False), ("verify", True)
    ),
)
async def test_every_disguise_that_signs_in_counts_as_a_guess(org, name, pins):
    call, random, working = getattr(await set_up(org, name, pins=pins), name), Random(name), []
    for disguise in DISGUISES:
        target = await call()
        working += [disguise] * await target.accepts(disguise(target.right))
        await org.operator.unlock_user("anna")
    assert len(working) >= 4
    guesses, end_ms = 0, org.node.now_ms + 365 * DAY_MS
    while org.node.now_ms < end_ms and guesses <= 100:
        for is_guess in (True, False):  # the words in between must not restart the count
            target, before = await call(), org.node.examined
            await target.answer(random.choice(working)(target.wrong(random)) if is_guess else word(random))
            guesses += is_guess and org.node.examined > before
            org.node.now_ms = max(org.node.now_ms, await lock_end(org))
    assert 75 <= guesses <= 90, ENDLESS


@pytest.mark.parametrize(("typos", "failures"), [(0, 5), (5, 20)], ids=["ordinary", "long"])
async def test_the_owners_right_pin_does_not_turn_a_strangers_lock(org, typos, failures):
    calls = await set_up(org, "", pins=True)
    for number in range(typos):
        await (await calls.verify()).answer(f"{PIN}{number:06}")
    await guess(org, [calls.passcode_only], Random(0), most=failures)
    for call in (calls.begin, calls.verify):
        target = await call()
        assert await target.accepts(target.right), "kept out"


async def test_the_helpdesk_sees_the_cause_of_a_long_lock_and_that_it_remains(org, capsys):
    calls = await set_up(org, "", pins=False)
    token_id = (await org.operator.add_token("anna", TOKEN_TYPE_HOTP)).token_id
    await guess(org, [calls.verify], Random(0), pause_ms=DAY_MS, most=15)
    for attempts in (0, 12):
        for _ in range(attempts):
            assert await org.verify("anna", "vpn") == "LOCKED"
        await org.command("user", "show", "anna")
        assert "out of sync" in capsys.readouterr().out
    otp = org.node.state.read(TOKENS, token_id.encode()).otp
    await org.command("token", "resync", token_id, code_at(otp, 50), code_at(otp, 51))
    assert "still locked out until" in capsys.readouterr().err
    await org.operator.disable_user("anna")
    assert "long_locks" not in {each.name for each in await org.operator.list_problems()}


@pytest.mark.parametrize("name", ["verify", "portal", "confirm_pin"])
async def test_the_consoles_filter_finds_a_user_at_each_lockout(org, name):
    await guess(org, [getattr(await set_up(org, name, pins=False), name)], Random(0), most=5)
    found = user_index._scan_small_table(org.node.state, [user_index.LOCKED], org.node.now_ms)
    assert [key for keys in found for key in keys] == [b"anna"]


async def test_no_command_with_a_secret_is_left_out(tmp_path, org):
    used = org.node.kinds
    for number, (name, pins) in enumerate(CASES):
        (folder := tmp_path / str(number)).mkdir()
        async with organization(folder, CountingNode()) as own:
            await guess(own, [getattr(await set_up(own, name, pins=pins), name)], Random(0), most=1)
            used |= own.node.kinds
    known = {
        each.command for each in CURRENT.rows.values() if issubclass(each.command, (Verify, retries.WITH_FINDINGS))
    }
    # The first takes no PIN. The second needs a program's own user, whose lockout tests/owned checks.
    assert {each.__name__ for each in known if each.KIND not in used} == {"BeginByLink", "VerifyOwned"}


def has_secret(message, outer=()):
    return message not in outer and any(
        has_secret(field.message_type, (*outer, message))
        if field.message_type
        else field.type in {field.TYPE_STRING, field.TYPE_BYTES}
        and re.search("code|pin|otp|digits|secret|response|passw|answer|number", field.name)
        for field in message.fields
    )


def test_no_call_with_a_secret_is_left_out():
    files = (import_module(f"{v1.__name__}.{e.name}") for e in iter_modules(v1.__path__) if e.name.endswith("_pb2"))
    services = (each for file in files for each in file.DESCRIPTOR.services_by_name.values())
    found = {f"{each.name}.{call.name}" for each in services for call in each.methods if has_secret(call.input_type)}
    assert found == set(GUESSED).union(*NOT_GUESSED.values())
    assert set(GUESSED.values()) <= dict(CASES).keys()


async def test_wrong_codes_at_sign_ins_and_at_the_helpdesk_lock_only_their_own_kind(org):
    calls = await set_up(org, "", pins=False)
    for locking, other in ((calls.verify, calls.resync_token), (calls.resync_token, calls.verify)):
        await org.operator.unlock_user("anna")
        await guess(org, [locking], Random(0), most=org.node.examined + 15)
        for call in (locking, other):
            target = await call()
            assert await target.accepts(target.right) == (call is other)


@pytest.mark.parametrize("name", ["verify", "begin", "keypad", "change_pin", "console"])
@pytest.mark.parametrize("failures", [5, 15], ids=["ordinary", "long"])
async def test_a_stranger_at_a_gateway_without_passwords_keeps_nobody_out_elsewhere(org, name, failures):
    calls = await set_up(org, name, pins=True)
    await guess(org, [calls.passcode_only], Random(0), most=failures)
    locked, target = await calls.passcode_only(), await getattr(calls, name)()
    assert not await locked.accepts(locked.right)
    assert not (await org.assess("anna", "vpn")).locked_until_ms, "kept out"
    assert await target.accepts(target.right), "kept out"


async def test_a_patient_client_gives_a_busy_node_all_its_time_for_a_pin(org):
    """A further attempt would begin the slow hashes again, and be cut off like the first."""
    await set_up(org, "", pins=True)
    assert org.node.timeouts[-1] > PINS_S_MAX


@every_call
@pytest.mark.parametrize("failures", [5, 15], ids=["ordinary", "long"])
async def test_a_locked_user_gets_the_same_answers_for_right_and_wrong(org, name, pins, failures):
    """Slow guesses cause a long lock without an ordinary one. The phone rings before the lock begins."""
    calls, random, answers = await set_up(org, name, pins=pins), Random(name), []
    call, pause_ms = getattr(calls, name), DAY_MS if failures == 15 else 3_600_000
    locking = calls.verify if name in {"keypad", "reply"} else call
    for is_right in (True, False):
        await org.operator.unlock_user("anna")
        org.node.examined = 0
        await guess(org, [locking], random, pause_ms=pause_ms, most=failures - 1)
        target = await call()
        await (target if locking is call else await locking()).answer(target.wrong(random))
        assert await lock_end(org)
        secret, other, id_ = target.right if is_right else target.wrong(random), target.wrong(random), str(is_right)
        tries = [(secret, id_), (secret, id_), (other, id_), (other, f"{id_}2"), (secret, f"{id_}2")]
        answers.append([await target.answer(*each) for each in tries])
        assert org.node.examined == failures, TOLD
    assert answers[0] == answers[1], TOLD


@every_call
async def test_a_retry_gets_its_first_answer_and_only_the_same_secret_is_accepted_again(org, name, pins):
    target, random = await getattr(await set_up(org, name, pins=pins), name)(), Random(name)
    wrong, other = target.wrong(random), target.wrong(random)
    assert await target.answer(wrong, "refused") == await target.answer(wrong, "refused")
    assert await target.answer(target.right, "refused") == await target.answer(other, "refused"), TOLD
    assert [await target.accepts(target.right, "accepted") for _ in range(2)] == [True, True]
    assert not await target.accepts(other, "accepted"), "another secret was accepted"


@pytest.mark.parametrize("name", ["verify", "begin", "keypad"])
async def test_an_acceptance_is_repeated_for_the_old_pin_and_not_for_a_new_one(org, name):
    target = await getattr(await set_up(org, name, pins=True), name)()
    assert await target.accepts(target.right, "once")
    await org.operator.set_pin("anna", NEW_PIN)
    assert await target.answer(target.right, "once") != "REQUEST_ID_REUSED"
    assert await target.answer(target.right.replace(PIN, NEW_PIN), "once") == "REQUEST_ID_REUSED", TOLD


async def test_an_error_is_repeated_for_any_pin(org):
    calls = await set_up(org, "", pins=True)
    await org.manage(radius=["vpn"])
    await org.apply('[[rules]]\nname = "Codes"\napplications = ["vpn"]\nmethods = ["code"]')
    calls._reader = await org.service("radius")
    target = await calls.verify(access=AccessContext("other"))
    error = await target.answer(target.wrong(Random(0)), "same")
    assert isinstance(error, str)
    assert await target.answer(target.right, "same") == error, TOLD


@pytest.mark.parametrize(
    ("name", "pins"), long_except((each for each in CASES if each[0] not in {"change_pin", "set_pin"}), *SHORT)
)
async def test_a_user_who_mistypes_every_third_time_is_never_locked_out(org, name, pins):
    call, random = getattr(await set_up(org, name, pins=pins), name), Random(name)
    for number in range(60):
        target, is_right = await call(), number % 3 > 0
        assert await target.accepts(target.right if is_right else target.wrong(random)) == is_right, "locked out"
        assert not await lock_end(org), "locked out"
        org.node.now_ms += 6 * DAY_MS


@pytest.mark.parametrize(("name", "pins"), [("verify", False), ("verify", True), ("ms_chap", False)])
async def test_a_client_that_repeats_one_old_code_for_a_year_locks_nobody_out(org, name, pins):
    call = getattr(await set_up(org, name, pins=pins), name)
    old = await call()
    assert await old.accepts(old.right)
    for _ in range(122):
        org.node.now_ms += 3 * DAY_MS
        assert not await old.accepts(old.right)
        assert not await lock_end(org), "locked out"
    new = await call()
    assert await new.accepts(new.right)


async def test_a_recovery_code_works_with_its_pin_but_gives_no_endless_guesses_at_it(org):
    await set_up(org, "", pins=True)
    for number in range(70):
        org.node.now_ms = max(org.node.now_ms, await lock_end(org))
        assert await org.verify("anna", "vpn", f"{PIN}{number:06}") == "WRONG"
    first, second, *_ = await org.operator.issue_recovery_codes("anna")

    async def slowly(passcode):
        org.node.now_ms += 16 * 60_000
        return await org.verify("anna", "vpn", passcode)

    assert {await slowly(f"{PIN}WXYZ{number:04}") for number in range(20)} == {"WRONG"}
    assert await slowly(PIN + first) == "ACCEPTED"
    assert [await slowly(f"{number:06}{second}") for number in range(150)].count("WRONG") <= 45, ENDLESS
    assert await slowly(PIN + second) == "LOCKED"


async def test_staff_and_front_ends_are_told_why_and_until_when(org, capsys):
    calls = await set_up(org, "", pins=False)
    await guess(org, [calls.verify], Random(0), pause_ms=DAY_MS, most=15)
    assert await lock_end(org) == (until_ms := org.node.now_ms + 30 * 60_000)
    assert await org.verify("anna", "vpn") == "LOCKED"
    told = await org.assess("anna", "vpn", after_failure=True)
    assert (told.kind, told.locked_until_ms) == ("LOCKED", until_ms)
    await org.open_phones()
    assert (await org.assess("anna", "vpn")).methods == {CALL}
    assert (await org.frontend.begin("anna", bytes(16), access=VPN)).is_open
    await org.command("user", "show", "anna")
    shown = capsys.readouterr().out
    assert "Codes and PINs are locked until" in shown
    assert "Failed attempts in a row: 15." in shown

    async def counted():
        return [each.count for each in await org.operator.list_problems() if each.name == "long_locks"]

    assert await counted() == [1]
    await org.operator.set_settings(Settings(long_locks=False))
    assert (await counted(), await lock_end(org)) == ([], 0)
