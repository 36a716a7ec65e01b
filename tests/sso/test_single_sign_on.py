"""One sign-in in Chromium opens three real applications, against Samba. tests/sign_in has the short cases."""

import base64
import tomllib
from contextlib import ExitStack

import pytest
import tomli_w

from tests.sso import relying_parties
from tests.sso.machines import balancer, kill_the_leader_and_the_first_web_service
from tests.sso.service_providers import mellon
from tests.support.directory.samba import BASE
from tests.support.directory.servers import modification
from tests.support.end_to_end.running import wait_for
from tests.support.sso.organization import PASSWORD, USER, running
from tests.support.web.accessibility import examine
from tests.support.web.browsing import press, sees

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]
ACCOUNT = f"CN={USER},CN=Users,{BASE}"


def root_of(url):
    return "/".join(url.split("/")[:3])


def turn_on(organization, **further):
    tables = tomllib.loads(organization.site.command("site", "show").stdout)
    for name, own in tables["applications"].items():
        own |= {"single_sign_on": True, **further.get(name, {})}
    applied = organization.site.apply(tomli_w.dumps(tables))
    assert applied.returncode == 0, applied.stderr


def test_one_sign_in_opens_all_until_a_sign_out_a_password_reset_or_a_revocation(tmp_path):
    def opened():
        """Which applications get a new sign-in without a form. Their own cookies are on 127.0.0.1."""
        found = []
        for start, end in applications:
            page.goto("about:blank")
            page.context.clear_cookies(domain="127.0.0.1")
            page.goto(start)
            wait_for(lambda end=end: page.wait_for_timeout(20) or page.url == end or has_form(), "the page")
            found.append(page.url == end)
        return found

    def has_form():
        return page.url.startswith(organization.base) and "Sign in to" in page.title()

    def signs_in():
        organization.sign_in(saml, "CODE")
        assert opened() == [True] * 3

    with ExitStack() as stack:
        organization = stack.enter_context(
            running(tmp_path, 3, lambda site: balancer(tmp_path / "haproxy.cfg", site.machines))
        )
        page, folders = organization.page, [tmp_path / each for each in ("mellon", "openidc", "proxy")]
        for each in folders:
            each.mkdir()
        saml = stack.enter_context(mellon(organization, folders[0]))
        oidc = stack.enter_context(relying_parties.mod_auth_openidc(organization, folders[1], "openidc"))
        proxy = stack.enter_context(relying_parties.oauth2_proxy(organization, folders[2]))
        applications = [(f"{proxy}/oauth2/start?rd=/in", f"{proxy}/in"), (oidc, oidc), (saml, saml)]
        left = {each: f"{root_of(each)}/left" for each in (saml, oidc)}
        returning = {"post_logout_redirect_uris": [left[oidc]]}
        turn_on(organization, mellon={"slo_url": f"{root_of(saml)}/mellon/logout"}, openidc=returning)

        signs_in()
        page.goto(f"{root_of(saml)}/mellon/logout?ReturnTo={left[saml]}", wait_until="commit")
        sees(page, "Sign in to mellon")  # it has accepted the response, and its /left needs a sign-in too
        assert opened() == [False] * 3

        organization.sign_in(oidc, "CODE")
        page.goto(f"{organization.base}/oidc/logout")
        examine(page, "sign-out")
        press(page, "Stay signed in")
        sees(page, "You’re still signed in")
        page.goto(f"{root_of(oidc)}/private/callback?logout={left[oidc]}")
        assert (page.url, opened()) == (left[oidc], [False] * 3)

        signs_in()
        organization.site.run("user", "disable", USER)
        organization.site.run("user", "enable", USER)
        assert opened() == [False] * 3

        signs_in()
        same = base64.b64encode(f'"{PASSWORD}"'.encode("utf-16-le")).decode()
        organization.domain.change(f"dn: {ACCOUNT}\nchangetype: modify\nreplace: unicodePwd\nunicodePwd:: {same}\n")
        assert opened() == [False] * 3

        signs_in()
        kill_the_leader_and_the_first_web_service(organization)
        assert opened() == [True] * 3
        organization.domain.change(modification(ACCOUNT, "pwdLastSet", "0"))  # must change it at the next logon
        assert opened() == [False] * 3
