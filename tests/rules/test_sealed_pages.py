"""A sign-in page that a browser holds back, or sends again, is worth no more than the cluster says now."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path

import httpx
import msgspec
import pytest

from cluster.state.restored_state import Options, Successor, reincarnate
from cluster.state.sign_in.records import CONTINUATIONS
from cluster.state.site.acknowledgments import ACKNOWLEDGMENTS
from frontends.web import history, step_pages
from tests.rules.revocations import block, delete_another_device, disable
from tests.support.node.new_member import MEMBER
from tests.support.oidc import flow
from tests.support.oidc.pushed import CHECKED
from tests.support.rules.examples import WEEK, WIKI, rule
from tests.support.rules.organization import Organization
from tests.support.sign_in.fixtures import without_delays
from tests.support.web.entra import form_in
from tests.support.web.in_process import BASE, OWN, web
from watchword.browser_calls import SignInDescription
from watchword.v1 import settings_pb2

__all__ = ["without_delays"]  # on a busy machine, the real hashes of a new PIN can outlast the call

LET_IN = "it was let in"


@dataclass
class Wiki:
    browser: httpx.AsyncClient

    async def arrive(self, user: str = "anna") -> httpx.Response:
        question = flow.Flow(None).question | {"login_hint": user, "client_secret": flow.SECRET}
        pushed = (await self.browser.post("/oidc/push", data=question)).json()["request_uri"]
        return await self.browser.get("/oidc/authorize", params={"client_id": "wiki", "request_uri": pushed})

    async def send(self, page: httpx.Response, **typed: str) -> httpx.Response:
        action, fields = form_in(page.text)
        self.browser.cookies.delete(history.FIRST)  # whoever holds a page back won't keep the mark of its end
        return await self.browser.post(action, data=fields | typed)


def is_in(answer: httpx.Response) -> bool:
    return "?code=" in answer.headers.get("location", "")


@pytest.fixture
async def wiki(org: Organization, tmp_path: Path) -> AsyncIterator[Wiki]:
    await org.add("anna")
    await org.manage(oidc=["wiki"], portal=[])
    await org.apply(WEEK)
    flow.oidc_files(tmp_path)
    cluster = await org.service("oidc")
    org.node.now_ms += 3_600_000
    app = web(tmp_path, f"posts_per_second = 1000\n{CHECKED}", cluster, now_s=lambda: org.node.now_ms / 1000).client.app
    async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url=BASE, headers=OWN) as browser:
        yield Wiki(browser)


async def replace_the_user(org: Organization) -> None:
    await org.operator.delete_user("anna")
    await org.add("anna")


async def require_passkeys(org: Organization) -> None:
    await org.apply(rule('methods = ["passkey"]'))


@pytest.mark.parametrize("change", [disable, block, delete_another_device, replace_the_user, require_passkeys])
async def test_a_page_that_was_held_back_gives_no_token_after_a_change(org: Organization, wiki: Wiki, change) -> None:
    code, form = org.code("anna"), await wiki.arrive()
    held = await wiki.send(form, code=code)
    assert is_in(await wiki.send(held, do="forget"))
    org.node.now_ms += 1
    await change(org)
    assert (await wiki.send(held, do="forget")).status_code == 410, LET_IN
    assert (await wiki.send(form, code=code)).status_code == 410, LET_IN


async def test_a_later_sign_in_does_not_revive_a_page(org: Organization, wiki: Wiki) -> None:
    code, form = org.code("anna"), await wiki.arrive()
    held = await wiki.send(form, code=code)
    while not org.node.state.keys(CONTINUATIONS):  # noqa: ASYNC110 - the form's outcome is stored in the background
        await asyncio.sleep(0.01)
    org.node.now_ms += 60_000
    open_before = await wiki.arrive()
    await delete_another_device(org)
    assert is_in(await wiki.send(await wiki.send(open_before, code=org.code("anna")), do="forget"))
    assert (await wiki.send(held, do="forget")).status_code == 410, LET_IN
    assert (await wiki.send(form, code=code)).status_code == 410, LET_IN


async def test_wrong_codes_neither_end_nor_revive_a_sign_in(org: Organization, wiki: Wiki) -> None:
    async def guess() -> None:
        for number in range(10):
            await org.frontend.verify("anna", f"{number:06}")

    code, form = org.code("anna"), await wiki.arrive()
    held = await wiki.send(form, code=code)
    await guess()
    assert is_in(await wiki.send(held, do="forget"))
    org.node.now_ms += 1
    await delete_another_device(org)
    await guess()
    assert (await wiki.send(form, code=code)).status_code == 410, LET_IN


async def test_a_recovery_code_and_a_change_of_the_pin_complete_a_sign_in(org: Organization, wiki: Wiki) -> None:
    code, *_ = await org.operator.issue_recovery_codes("anna")
    assert is_in(await wiki.send(await wiki.arrive(), other=code))
    await org.operator.set_pin("anna", "739184", must_change=True)
    await org.operator.set_settings(settings_pb2.Settings(oath_pin=settings_pb2.OATH_PIN_REQUIRED))
    page = await wiki.send(await wiki.arrive(), code="739184" + org.code("anna"))
    page = await wiki.send(page, new_pin="582946", new_pin_again="582946", code=org.code("anna"))
    assert "Remember this browser" in page.text
    assert is_in(await wiki.send(page, do="forget"))


@pytest.mark.parametrize("button", ["email", "enroll"])
async def test_no_button_extends_the_proof_of_the_password(org: Organization, wiki: Wiki, button: str) -> None:
    await org.add("new", token=False, mail="new@example.org")
    await org.apply(rule('unenrolled = "enroll"' if button == "enroll" else ""))
    page = await wiki.arrive("new")
    for _ in range(6):
        org.node.now_ms += 190_000
        page = await wiki.send(page, do=button)
        if page.is_redirect:
            page = await wiki.browser.get("/oidc/answer?enrolled")
        assert page.status_code == 200
    org.node.now_ms += 60_000
    assert (await wiki.send(page, do=button)).status_code == 410, LET_IN


async def test_a_page_that_the_previous_release_has_extended_is_refused(
    org: Organization, wiki: Wiki, monkeypatch
) -> None:
    def sealed_for_a_day(context, _field, step, _seconds) -> str:
        undated = msgspec.structs.replace(step.question, asked_s=0)
        return context.site.forms.seal(f"{context.purpose} step", (undated, step.until_s + 86_400, step.secret), 86_400)

    await org.add("new", token=False, mail="new@example.org")
    with monkeypatch.context() as earlier:
        earlier.setattr(step_pages, "_seal_step", sealed_for_a_day)
        page = await wiki.arrive("new")
    org.node.now_ms += 3_600_000
    assert (await wiki.send(page, do="email")).status_code == 410, LET_IN


async def test_a_restore_with_an_earlier_clock_keeps_no_user_out_and_no_warning_silent(org: Organization) -> None:
    true_ms = org.node.now_ms
    org.node.now_ms += 30 * 86_400_000
    await org.add("anna")
    await org.verify("anna", "wiki", "000000")
    await delete_another_device(org)
    await org.operator.acknowledge_problem("backups_off", 1)
    successor = Successor(2, "02" * 16, "ab" * 16, MEMBER, true_ms)
    org.node.state, _ = reincarnate(org.node.state, successor, Options(accept_earlier_clock=True))
    org.node.now_ms = true_ms + 3_600_000
    assert (await org.frontend.verify("anna", org.code("anna"), application="Wiki", access=WIKI)).accepted
    assert await org.frontend.recheck_sign_in(SignInDescription("anna", WIKI, "Wiki"), "CODE", 0), (
        "the user is kept out"
    )
    assert not org.node.state.keys(ACKNOWLEDGMENTS)
