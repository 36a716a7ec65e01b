"""A session at mod_auth_openidc ends by a sign-out after a password change, and by `user disable` after a failure."""

import base64
import tomllib
from contextlib import ExitStack

import pytest
import tomli_w

from tests.sso import relying_parties
from tests.sso.machines import balancer, kill_the_leader_and_the_first_web_service
from tests.sso.service_providers import mellon
from tests.support.directory.samba import BASE
from tests.support.end_to_end.running import wait_for
from tests.support.sso.organization import PASSWORD, USER, running

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]


def test_a_session_at_mod_auth_openidc(tmp_path):
    def is_open(context):
        """Whether Apache itself still knows the browser."""
        return context.request.get(oidc, max_redirects=0, headers={"accept": "text/html"}).ok

    with ExitStack() as stack:
        organization = stack.enter_context(
            running(tmp_path, 3, lambda site: balancer(tmp_path / "haproxy.cfg", site.machines))
        )
        page, site = organization.page, organization.site
        for each in ("mellon", "openidc"):
            (tmp_path / each).mkdir()
        saml = stack.enter_context(mellon(organization, tmp_path / "mellon"))
        oidc = stack.enter_context(relying_parties.mod_auth_openidc(organization, tmp_path / "openidc", "openidc"))
        organization.call(lambda client: client.set_secret("company-ca", organization.ca_file.read_bytes(), 0))
        tables = tomllib.loads(site.command("site", "show").stdout)
        for own in tables["applications"].values():
            own["single_sign_on"] = True
        (callback,) = tables["applications"]["openidc"]["redirect_uris"]
        certified_name = callback.replace("127.0.0.1", "localhost")
        tables["applications"]["openidc"]["backchannel_logout_uri"] = f"{certified_name}?logout=backchannel"
        applied = site.apply(tomli_w.dumps(tables | {"oidc": {"ca_file": "secret:company-ca"}}))
        assert applied.returncode == 0, applied.stderr

        organization.sign_in(oidc, "CODE")
        other = page.context.browser.new_context(ignore_https_errors=True, storage_state=page.context.storage_state())
        organization.sign_in(saml, "CODE")  # it begins without cookies, like another browser
        page.goto(oidc)
        same = base64.b64encode(f'"{PASSWORD}"'.encode("utf-16-le")).decode()
        organization.domain.change(
            f"dn: CN={USER},CN=Users,{BASE}\nchangetype: modify\nreplace: unicodePwd\nunicodePwd:: {same}\n"
        )
        page.goto(f"{organization.base}/saml/mellon/start")
        page.locator("input[name=password]").wait_for()  # the reset has ended Watchword's own session
        assert is_open(page.context)
        page.goto(f"{'/'.join(saml.split('/')[:3])}/mellon/logout?ReturnTo={saml}")
        wait_for(lambda: not is_open(page.context), "the sign-out at another application")
        assert is_open(other)

        profile = tomllib.loads((file := site.directory / site.profile).read_text())
        file.write_text(tomli_w.dumps(profile | {"endpoints": [each.address for each in site.machines]}))
        kill_the_leader_and_the_first_web_service(organization)
        site.run("user", "disable", USER)
        wait_for(lambda: not is_open(other), "the end of the session")
        wait_for(lambda: "openidc: Disconnected" in site.command("user", "show", USER).stdout, "the receipt")
        assert "mellon: Not supported" in site.command("user", "show", USER).stdout
