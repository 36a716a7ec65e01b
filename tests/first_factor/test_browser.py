"""The first page in Chromium, served by a site's agent: its accessibility, the passkey button, and autofill."""

from urllib.parse import urlencode

import pytest

from tests.support.oidc.flow import Flow
from tests.support.sso.organization import PASSWORD, running
from tests.support.web.accessibility import examine
from tests.support.web.browsing import press

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]


def test_a_passkey_by_the_button_and_by_autofill(tmp_path):
    def arrive(name, *options):
        back = f"{organization.base}/{name}"
        organization.site.run("application", "add", name, "--oidc", back, *options)
        asked = Flow(None).question | {"client_id": name, "redirect_uri": back, "login_hint": ""}
        page.goto(f"{organization.base}/oidc/authorize?{urlencode(asked)}", wait_until="commit")

    with running(tmp_path) as organization:
        page = organization.page
        arrive("wiki", "--first-factor", "directory")
        page.wait_for_load_state()
        examine(page, "first-factor")
        with page.expect_navigation():
            press(page, "Sign in with a passkey")
        organization.enter("password", PASSWORD)
        assert "/wiki?code=" in page.url

        arrive("vpn", "--passwordless")  # the virtual authenticator picks the suggestion by itself
        page.wait_for_url(lambda url: "/vpn?code=" in url)
