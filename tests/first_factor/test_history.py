"""Back and Reload on the sign-in page. tests/sso/test_openid_connect.py presses them in Chromium."""

import html
import re
import secrets

import httpx
import pytest

from frontends.web import history
from frontends.web.first_factor import WRONG
from tests.support.first_factor.directory import connector, id_of, ldap
from tests.support.first_factor.wiki import HOME, LET_IN, Wiki, is_in, is_prompt, says
from tests.support.oidc import flow
from tests.support.radius.openldap import PASSWORD, SERVICE_PASSWORD
from tests.support.rules.examples import rule
from tests.support.web.browsers import AsyncBrowser
from tests.support.web.in_process import BASE, OWN
from watchword.v1.settings_pb2 import Settings

__all__ = ["connector", "ldap"]  # fixtures

ENDED = "This sign-in has ended"


class WithCookies(Wiki):
    def __init__(self, app, client=AsyncBrowser):
        self.app = app
        self.browser = client(transport=httpx.ASGITransport(app, client=(HOME, 1)), base_url=BASE, headers=OWN)

    async def _request(self, method, path, **more):
        return await self.browser.request(method, path, **more)

    async def post_request(self, **changes):
        return await self.browser.post("/oidc/authorize", data=flow.Flow(None).question | changes)


@pytest.fixture
async def wiki(org, connector, ldap, tmp_path):
    await connector.put("alice", id_of("alice"))
    await org.add("alice")
    await org.operator.set_settings(Settings(directory_lockout_threshold=5))
    table = f'servers = ["{ldap.tls}"]\nca_file = "{ldap.ca_file}"\n'
    table += 'bind_name = "cn=service,dc=example"\nbase = "dc=example"'
    return WithCookies.of(tmp_path, org.frontend, table, SERVICE_PASSWORD, now_s=lambda: org.node.now_ms / 1000)


def entry_of(page):
    """The URL that a page's script puts into the history."""
    return re.search(r'history.js" data-url="([^"]*)"', page.text)[1]


async def test_each_page_of_the_history_shows_the_present_step_and_none_repeats_the_sign_in(org, wiki):
    refused = await wiki.password("alice", "typo")
    assert refused.request.method == "GET"
    assert says(await wiki.browser.get(refused.url), WRONG)
    prompt = await wiki.send(refused, user="alice", password=PASSWORD)
    assert prompt.url == refused.url
    assert is_prompt(await wiki.browser.get(prompt.url))
    assert (await WithCookies(wiki.app).browser.get(prompt.url)).status_code == 410, "the URL alone proves nothing"
    assert is_in(await wiki.send(prompt, code=org.code("alice")))
    assert says(await wiki.browser.get(prompt.url), ENDED), LET_IN


async def test_a_form_of_a_finished_sign_in_works_only_as_a_second_click(org, wiki):
    await org.apply(rule('action = "skip"', 'applications = ["wiki"]'))
    first = await wiki.arrive()
    for _ in range(2):
        assert is_in(await wiki.send(first, user="alice", password=PASSWORD))
    org.node.now_ms += history.REPEAT_S * 1000
    assert says(await wiki.send(first, user="alice", password=PASSWORD), ENDED), LET_IN
    assert is_in(await wiki.password("alice", PASSWORD))


async def test_without_scripts_the_last_form_ends_once_the_result_is_shown(org, wiki):
    first = await wiki.post_request(response_mode="form_post")
    prompt, code = await wiki.send(first, user="alice", password=PASSWORD), org.code("alice")
    for _ in range(2):  # the first answer is lost, or a second click replaces it
        result = await wiki.send(prompt, code=code)
        assert 'name="code" value=' in result.text
    assert says(await wiki.send(first, user="alice", password=PASSWORD), ENDED), "an earlier form is no second click"
    style = re.search(r'<noscript><link rel="stylesheet" href="([^"]*)"', result.text)[1]
    assert (await wiki.browser.get(html.unescape(style))).headers["content-type"].startswith("text/css")
    assert says(await wiki.send(prompt, code=code), ENDED), LET_IN


async def test_many_tabs_all_work_and_their_cookies_stay_small(org, wiki):
    firsts = [await wiki.post_request() for _ in range(8)]
    assert len(wiki.browser.cookies) == 1
    assert 'name="password"' in (await wiki.browser.get(entry_of(firsts[-1]))).text
    prompts = [await wiki.send(each, user="alice", password=PASSWORD) for each in firsts]
    assert sum(map(len, wiki.browser.cookies.values())) <= history.CHARACTERS_MAX
    for each in (prompts[0], prompts[-1]):
        assert is_in(await wiki.send(each, code=org.code("alice")))


async def test_without_cookies_or_room_in_them_a_script_replaces_the_entry(org, wiki):
    large = await wiki.post_request(state=secrets.token_urlsafe(1500), nonce=secrets.token_urlsafe(380))
    for browser, first in ((Wiki(wiki.app), await wiki.arrive()), (wiki, large)):
        prompt = await browser.send(first, user="alice", password=PASSWORD)
        assert says(await wiki.browser.get(entry_of(prompt)), "This page has expired")
        assert is_in(await browser.send(prompt, code=org.code("alice")))


async def test_a_script_that_follows_no_redirect_signs_in_as_with_earlier_releases(org, wiki):
    script = WithCookies(wiki.app, httpx.AsyncClient)
    prompt, code = await script.password("alice", PASSWORD), org.code("alice")
    assert is_prompt(prompt)
    assert is_in(await script.send(prompt, code=code))
    org.node.now_ms += history.REPEAT_S * 1000
    assert says(await script.send(prompt, code=code), ENDED), LET_IN
