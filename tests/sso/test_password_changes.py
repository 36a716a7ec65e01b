"""Users who must change their password do so at a site with Samba, in Chromium and with radclient."""

from urllib.parse import urlencode

import pytest

from frontends.radius.options import Prompts
from frontends.web.new_password import CORRECTABLE, FINAL
from tests.support.directory.hidden import binary
from tests.support.directory.samba import BASE
from tests.support.directory.servers import modification
from tests.support.end_to_end.running import wait_for
from tests.support.oidc.flow import Flow
from tests.support.radius.freeradius import SECRET, radclient, state_in
from tests.support.sso.organization import PASSWORD, SITE, USER, running
from tests.support.web.accessibility import examine
from tests.support.web.browsing import press, sees
from watchword.password_change import PasswordChange

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]
ANNA = f"CN={USER},CN=Users,{BASE}"
VPN = '[applications.vpn]\nkind = "radius"\naddresses = ["127.0.0.1"]\nsecret = "secret:vpn"\npassword = "ldap"\n'


def hire_ben(organization):
    name = f"CN=ben,CN=Users,{BASE}"
    organization.domain.change(f"dn: {name}\nobjectClass: user\nsAMAccountName: ben\n")
    organization.domain.change(binary(name, "unicodePwd", f'"{PASSWORD}"'.encode("utf-16-le")))
    for attribute, value in (("userAccountControl", "512"), ("pwdLastSet", "0")):
        organization.domain.change(modification(name, attribute, value))
    organization.domain.change(modification(f"CN=Staff,CN=Users,{BASE}", "member", ANNA, name))


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with running(tmp_path_factory.mktemp("changes")) as made:
        hire_ben(made)  # the new interval restarts the connector, which then finds him
        made.call(lambda client: client.set_secret("vpn", SECRET.encode(), 0))
        text = SITE.format(base=made.base, ldap=made.domain.url) + VPN
        applied = made.site.apply(text.replace("[directory]", "[directory]\nchange_passwords = true\ninterval_s = 60"))
        assert applied.returncode == 0, applied.stderr
        made.site.run("application", "add", "wiki", "--oidc", f"{made.base}/wiki", "--first-factor", "directory")
        made.domain.change(modification(BASE, "lockoutThreshold", "2"))
        yield made


@pytest.fixture
def organization(site):
    """The helpdesk has reset the password, with "User must change password at next logon"."""
    site.domain.change(modification(ANNA, "userAccountControl", "512"))
    site.domain.change(binary(ANNA, "logonHours", b"\xff" * 21))
    site.domain.change(binary(ANNA, "unicodePwd", f'"{PASSWORD}"'.encode("utf-16-le")))
    site.domain.change(modification(ANNA, "pwdLastSet", "0"))
    site.page.context.clear_cookies()
    return site


def until_the_change(organization, method):
    asked = Flow(None).question | {"client_id": "wiki", "redirect_uri": f"{organization.base}/wiki", "login_hint": ""}
    organization.page.goto(f"{organization.base}/oidc/authorize?{urlencode(asked)}")
    organization.give_password()
    organization.give_second_factor(method)
    sees(organization.page, "Update your password")


def change(organization, old, new):
    """The form is sent three times. Returns the problem that the next page shows."""
    page = organization.page
    for name, text in (("old_password", old), ("new_password", new), ("new_password_again", new)):
        page.locator(f"[name={name}]").fill(text)
    page.locator("form:has([name=old_password])").evaluate(
        """form => Promise.all([1, 2].map(() => fetch(
            form.action, {method: "POST", body: new URLSearchParams(new FormData(form)), redirect: "manual"})))"""
    )
    organization.enter("new_password_again", new)
    return "".join(page.locator("#problem").all_inner_texts())


def test_on_the_sign_in_page(organization):
    until_the_change(organization, "PASSKEY")
    examine(organization.page, "new-password")
    assert change(organization, "A-typo-1", "Never-set-1") == CORRECTABLE[PasswordChange.WRONG_PASSWORD]
    assert change(organization, PASSWORD, "simple") == CORRECTABLE[PasswordChange.AGAINST_POLICY]
    assert not change(organization, PASSWORD, 'Grüße "&+%" 2')
    organization.page.wait_for_url(lambda url: "/wiki?code=" in url)


def test_logon_hours_apply_after_the_change(organization):
    until_the_change(organization, "CODE")
    organization.domain.change(binary(ANNA, "logonHours", bytes(21)))
    assert change(organization, PASSWORD, "Out-of-hours-3") == FINAL[PasswordChange.CHANGED]


def test_with_radclient(organization):
    def answers(*entries):
        said = ""
        for typed in entries:
            state = [f"State = {state_in(said)}"] if said else []
            port = organization.site.machines[0].port
            yield (said := radclient(port, "auth", f'User-Name = "{USER}"', f'User-Password = "{typed}"', *state))

    new = "At-the-gateway-4"
    assert "Received Access-Reject" in [*answers(PASSWORD, new)][-1]
    said = [*answers(PASSWORD, organization.code(), "simple", "simple", new, new)]
    assert Prompts().change_refused in said[3]
    assert "Received Access-Accept" in said[-1]
    assert "Received Access-Accept" in [*answers(new, organization.code())][-1]


def test_a_new_employee_with_only_a_link(organization):
    page = organization.page
    wait_for(lambda: len(organization.call(lambda client: client.list_users()).users) == 2, "the synchronization")
    page.goto(f"{organization.base}/enrol?t={organization.call(lambda client: client.show_link('ben')).secret}")
    page.locator("main form button").click()
    organization.enter("password", PASSWORD)
    examine(page, "portal-new-password")
    assert not change(organization, PASSWORD, "My-first-one-5")
    with page.expect_navigation():
        press(page, "Create a passkey")
    (passkey,) = organization.call(lambda client: client.get_user("ben")).tokens
    assert passkey.linked
