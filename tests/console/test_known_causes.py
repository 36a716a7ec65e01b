"""A cause that Watchword knows reaches the helpdesk as that cause, and not as something that was not found."""

import asyncio
from contextlib import closing
from pathlib import Path

import httpx
import pytest

from cluster.state.tokens.records import TOKENS
from factors.otp import Algorithm, Otp, code_at
from frontends.console.notices import WRONG
from tests.support.console.desk import Desk, desk, text_of
from tests.support.portal.visitor import alert
from tests.support.radius.asking import CHALLENGE, REJECT
from tests.support.radius.in_process import client, written
from tests.support.radius.openldap import PASSWORD, PEOPLE, SERVICE_PASSWORD, OpenLdap
from tests.support.rules.front_ends import asked, radius
from tests.support.state.fixtures import hotp
from tests.support.state.skipping import skip_codes
from watchword.errors import FailedPrecondition
from watchword.v1.administration_pb2 import TOKEN_TYPE_HOTP, TOKEN_TYPE_TOTP
from watchword.v1.people_pb2 import Person, PersonChange
from watchword.v1.settings_pb2 import Settings

__all__ = ["desk"]  # fixtures
SECRET = b"the secret of a phone"
AHEAD = "clock was ahead"
NAMESAKES = "".join(
    f"\ndn: cn={name},dc=example\nobjectClass: inetOrgPerson\ncn: {name}\nsn: s\nuid: anna\nmail: {name}@example.org\n"
    f"userPassword: {PASSWORD}\n"
    for name in ("berg", "tal")
)


async def test_a_name_of_two_accounts_is_called_ambiguous(desk: Desk, tmp_path: Path) -> None:
    await desk.operator.add_token("anna", TOKEN_TYPE_TOTP, secret=SECRET)
    written(tmp_path / "reader", SERVICE_PASSWORD)
    with closing(OpenLdap(tmp_path, PEOPLE + NAMESAKES)) as ldap:
        options = client('password = "ldap"') + (
            f'[ldap]\nservers = ["{ldap.tls}"]\nca_file = "{ldap.ca_file}"\nbase = "dc=example"\ntimeout_s = 30\n'
            'bind_name = "cn=service,dc=example"\npassword = "file:reader"\n'
        )
        async with radius(desk.cluster.frontend, tmp_path, options) as port, asyncio.timeout(20):
            assert (await asked(port, "anna", PASSWORD)).code == REJECT
            # The refusal is recorded in the background.
            while "directory account" not in (page := text_of(await desk.get("/person?user=anna"))):  # noqa: ASYNC110
                await asyncio.sleep(0.05)  # refusals are recorded in the background
            assert "Several directory accounts match this name." in page, "the cause is lost"
            assert (await asked(port, "berg@example.org", PASSWORD)).code == CHALLENGE, "the advice doesn't help"


async def test_after_a_break_in_the_console_says_why_no_link_is_sent(desk: Desk) -> None:
    await desk.operator.put_people([PersonChange(user_id="anna", person=Person(mail="anna@example.org"))])
    await desk.operator.change_break_in("record")
    await desk.operator.list_problems()
    assert "No link or PIN is sent to this user’s email address." in text_of(await desk.get("/person?user=anna"))
    assert "Still to do: replace the key-encryption key" in " ".join(text_of(await desk.get("")).split())


async def test_a_clock_that_was_ahead_is_named_with_the_time_at_which_codes_work_again(desk: Desk) -> None:
    def code(steps_ahead: int = 0) -> str:
        return code_at(Otp(SECRET, Algorithm.SHA1, 6), node.now_ms // 30_000 + steps_ahead)

    async def problems() -> list[str]:
        return [each.detail for each in (await desk.operator.explain_person("anna")).hindrances]

    node, frontend = desk.cluster.node, desk.cluster.frontend
    token = (await desk.operator.add_token("anna", TOKEN_TYPE_TOTP, secret=SECRET)).token_id
    with pytest.raises(FailedPrecondition, match="not consecutive"):
        await desk.operator.resync_token(token, code(), code(5))
    await desk.operator.resync_token(token, code(120), code(121))
    assert "ahead" not in await problems(), "a device that works is blamed"

    for _ in range(2):  # the user has corrected the clock
        node.now_ms += 30_000
        assert not (await frontend.verify("anna", code())).accepted
    assert await problems() == ["ahead"], "the cause is lost"
    assert f"The device’s {AHEAD}." in text_of(await desk.get("/person?user=anna"))
    with pytest.raises(FailedPrecondition) as refusal:
        await desk.operator.resync_token(token, code(), code(1))
    assert (refusal.value.reason, AHEAD in str(refusal.value)) == ("CODE_NOT_ACCEPTED", True), "the cause is lost"
    form = await desk.get(f"/person/resync?user=anna&token={token}")
    assert alert(await desk.send(form, "/person/resync", first=code(), second=code(1))) == WRONG["clock_was_ahead"]

    (until_ms,) = (each.until_ms for each in (await desk.operator.explain_person("anna")).hindrances)
    node.now_ms = until_ms - 1_000
    assert not (await frontend.verify("anna", code())).accepted
    node.now_ms = until_ms
    assert (await frontend.verify("anna", code())).accepted
    assert await problems() == []


async def test_skipped_codes_are_explained_at_a_resync_and_lock_nobody(desk: Desk) -> None:
    token = (await desk.operator.add_token("anna", TOKEN_TYPE_HOTP)).token_id
    secret = desk.cluster.node.state.read(TOKENS, token.encode()).secret
    skip_codes(desk.cluster.node, 20, token)
    for counter in range(0, 18, 2):
        with pytest.raises(FailedPrecondition, match=f"has skipped these codes.* next {18 - counter} codes") as refusal:
            await desk.operator.resync_token(token, hotp(counter, secret), hotp(counter + 1, secret))
        assert refusal.value.reason == "CODE_NOT_ACCEPTED"
    with pytest.raises(FailedPrecondition, match="its next code works"):
        await desk.operator.resync_token(token, hotp(19, secret), hotp(20, secret))
    form = await desk.get(f"/person/resync?user=anna&token={token}")
    page = await desk.send(form, "/person/resync", first=hotp(0, secret), second=hotp(1, secret))
    assert alert(page) == WRONG["codes_skipped"]
    assert not (await desk.cluster.frontend.verify("anna", hotp(5, secret))).accepted
    assert "press the token’s button until a code works" in text_of(await desk.get("/person?user=anna"))
    await desk.operator.resync_token(token, hotp(20, secret), hotp(21, secret))


async def test_a_used_up_failure_budget_is_named_on_the_users_page(desk: Desk) -> None:
    await desk.operator.add_token("anna", TOKEN_TYPE_TOTP, secret=SECRET)
    await desk.operator.set_settings(Settings(failure_budget_hour=2))
    for name in ("one", "two"):
        await desk.cluster.frontend.verify(name, "000000", application="shop", without_password=True)
    assert "The failure budget of “shop” is used up until" in text_of(await desk.get("/person?user=anna"))


async def test_too_many_wrong_codes_at_a_resync_lead_to_unlock(desk: Desk) -> None:
    async def resync(first: str, second: str) -> httpx.Response:
        form = await desk.get(f"/person/resync?user=anna&token={token}")
        return await desk.send(form, "/person/resync", first=first, second=second)

    token = (await desk.operator.add_token("anna", TOKEN_TYPE_TOTP, secret=SECRET)).token_id
    right = [code_at(Otp(SECRET, Algorithm.SHA1, 6), desk.cluster.node.now_ms // 30_000 + each) for each in (8, 9)]
    for number in range(5):
        await resync(right[0], f"{number:06}")
    assert alert(page := await resync(*right)) == WRONG["codes_locked"]
    assert "Unlock" in text_of(page).replace(WRONG["codes_locked"], "")
    await desk.operator.unlock_user("anna")
    await desk.operator.resync_token(token, *right)
