"""More OpenID Connect applications, and the prompt's exits, in Chromium. test_applications.py has the short case."""

import json

import pytest

from frontends.web.first_factor import NOT_ENABLED, WRONG
from tests.sso import relying_parties
from tests.sso.fixtures import organization
from tests.support.directory.samba import BASE
from tests.support.sso.organization import EMAIL, FULL_NAME, GROUP, PASSWORD, USER
from tests.support.web.accessibility import examine
from tests.support.web.browsing import press, sees

__all__ = ["organization"]
pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]
METHODS = ("PASSKEY", "CODE")


def test_oauth2_proxy(organization, tmp_path):
    permanent_id = organization.call(lambda client: client.get_identity(USER)).permanent_id
    with relying_parties.oauth2_proxy(organization, tmp_path) as url:
        for method in METHODS:
            organization.sign_in(f"{url}/oauth2/start?rd=/in", method, f"{url}/in")
            shown = json.loads(organization.page.goto(f"{url}/oauth2/userinfo").text())
            assert shown == {"user": permanent_id, "email": EMAIL, "groups": [GROUP], "preferredUsername": USER}


def test_gitea(organization, tmp_path):
    page = organization.page
    with relying_parties.gitea(organization, tmp_path) as url:
        organization.sign_in(f"{url}/user/oauth2/watchword", "CODE", f"{url}/user/link_account")
        press(page, "Complete Account")
        page.wait_for_url(f"{url}/")
        for method in METHODS:
            page.goto("about:blank")  # Gitea would return to what the open page requests after its cookies are cleared
            organization.sign_in(f"{url}/user/oauth2/watchword", method, f"{url}/")
            page.goto(f"{url}/user/settings")
            assert page.input_value("[name=name]") == USER
            assert EMAIL in page.inner_text("body")
            assert page.goto(f"{url}/-/admin").status == 200, "the group did not arrive"


@pytest.mark.parametrize("mode", ["query", "form_post"])
def test_back_and_reload_after_a_typo(organization, tmp_path, mode):
    page, posts = organization.page, []
    page.on("request", lambda each: posts.append(each.url) if each.method == "POST" else None)
    with relying_parties.mod_auth_openidc(
        organization, tmp_path, f"back-{mode[:4]}", f"OIDCResponseMode {mode}"
    ) as url:
        page.context.clear_cookies()
        page.goto(url)
        page.fill("[name=user]", USER)
        organization.enter("password", "typo")
        page.reload()
        assert page.get_by_role("alert").inner_text() == WRONG
        assert len(posts) == 1, "the password was sent again"
        examine(page, "wrong-password")
        press(page, "Verify with a code first")
        page.locator("[name=code]").wait_for()
        examine(page, "code-first")
        organization.enter("code", organization.code())
        organization.enter("password", PASSWORD)
        assert FULL_NAME in organization.text_at(url)
        posts.clear()
        page.go_back()
        sees(page, "This sign-in has ended")
        page.reload()
        sees(page, "This sign-in has ended")
        assert posts == []


def test_without_scripts_the_last_form_is_refused_from_the_history(organization, tmp_path):
    page = organization.page
    session = page.context.new_cdp_session(page)
    with relying_parties.mod_auth_openidc(organization, tmp_path, "plain", "OIDCResponseMode form_post") as url:
        page.context.clear_cookies()
        session.send("Emulation.setScriptExecutionDisabled", {"value": True})
        try:
            page.goto(url)
            page.fill("[name=user]", USER)
            organization.enter("password", PASSWORD)
            organization.enter("code", organization.code())
            sees(page, "One moment")
            page.reload()  # sends the form again, as a user can after Back
            sees(page, "This sign-in has ended")
        finally:
            session.send("Emulation.setScriptExecutionDisabled", {"value": False})


def test_form_post_and_the_exits_of_the_prompt(organization, tmp_path):
    def begin():
        page.context.clear_cookies()
        page.goto(url)
        organization.give_password()

    def set_account(flags):
        change = f"changetype: modify\nreplace: userAccountControl\nuserAccountControl: {flags}"
        organization.domain.change(f"dn: CN={USER},CN=Users,{BASE}\n{change}\n")

    page = organization.page
    with relying_parties.mod_auth_openidc(organization, tmp_path, "posted", "OIDCResponseMode form_post") as url:
        assert FULL_NAME in organization.sign_in(url, "CODE")
        begin()
        examine(page, "prompt")
        with page.context.expect_page() as opened:
            press(page, "Manage devices")
        opened.value.locator("input[name=user]").wait_for()
        opened.value.close()
        press(page, "Cancel")
        page.get_by_text("access_denied").wait_for()
        begin()
        press(page, "This wasn’t me")
        press(page, "Report sign-in")
        sees(page, "Sign-in canceled")
        examine(page, "prompt-reported")
        press(page, "Back to posted")
        page.get_by_text("access_denied").wait_for()
        set_account(66050)  # disabled
        try:
            begin()
            for password, text in ((PASSWORD, NOT_ENABLED), ("a guess", WRONG)):
                organization.enter("password", password)
                assert page.inner_text("#problem") == text
        finally:
            set_account(66048)
