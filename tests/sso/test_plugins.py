"""Plug-ins at a site with Samba: Windows logon, and Chromium's passkey on another site's page, as at AD FS."""

import ssl

import httpx
import pytest
from playwright.sync_api import Error

from frontends.plugins.options import PluginPrompts
from tests.support.chromium import chromium
from tests.support.directory.samba import BASE
from tests.support.directory.servers import modification
from tests.support.end_to_end.running import WAIT_S
from tests.support.sign_in.plugins import Provider
from tests.support.sign_in.servers import secret_of
from tests.support.sso.organization import PASSWORD, SITE, USER, running
from tests.support.web.browsing import run

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]
LISTED, OF_ANOTHER, UNLISTED = (f"https://{each}.example.org" for each in ("adfs", "second", "unlisted"))
OPTIONS = {
    "windows": 'first_factor = "directory"',
    "adfs": f'password_checked = true\npasskey_origins = ["{LISTED}"]',
    "second": f'password_checked = true\npasskey_origins = ["{OF_ANOTHER}"]',
}
SIGN = """async (options) => JSON.stringify(await navigator.credentials.get(
    {publicKey: PublicKeyCredential.parseRequestOptionsFromJSON(JSON.parse(options))}))"""


def browser(site):
    """Browsers ask port 443 for the related origins. No other host can be reached."""
    rules = f"MAP localhost 127.0.0.1:{site.machines[0].web_port}, MAP * ~NOTFOUND"
    return chromium(
        f"--host-resolver-rules={rules}", "--no-proxy-server", "--ignore-certificate-errors", is_complete=True
    )


@pytest.fixture(scope="module")
def organization(tmp_path_factory):
    with running(tmp_path_factory.mktemp("plugins"), browser=browser, haproxy=True) as made:
        text = SITE.format(base=made.base, ldap=made.domain.url)
        for name, own in OPTIONS.items():
            made.call(lambda client, name=name: client.set_secret(name, secret_of(name).encode(), 0))
            text += f'[applications.{name}]\nkind = "plugin"\nsecret = "secret:{name}"\n'
            text += f'networks = ["127.0.0.1", "::1"]\n{own}\n'
        applied = made.site.apply(text)
        assert applied.returncode == 0, applied.stderr
        yield made


def provider_of(organization, name, **fields):
    verify, limits = ssl.create_default_context(cafile=organization.ca_file), httpx.Limits(max_keepalive_connections=0)
    client = httpx.AsyncClient(verify=verify, limits=limits, trust_env=False, timeout=WAIT_S)
    url = f"{organization.base}/v/{secret_of(name)}"
    return Provider(client, url, is_windows=name == "windows", user=USER, **fields)


def test_chromium_uses_a_passkey_only_at_the_applications_own_origin(organization):
    def signs_in_at(origin):
        page.route(f"{origin}/*", lambda route: route.fulfill(content_type="text/html", body="<h1>Sign in</h1>"))
        page.goto(f"{origin}/ls")
        provider = provider_of(organization, "adfs")
        run(provider.send(""))
        return run(provider.send_passkey(page.evaluate(SIGN, provider.passkey_options)))

    page = organization.page
    assert signs_in_at(LISTED)
    assert not signs_in_at(OF_ANOTHER)
    with pytest.raises(Error, match="SecurityError"):
        signs_in_at(UNLISTED)


def test_two_typos_at_windows_logon_leave_a_threshold_of_three_alone(organization):
    organization.domain.change(modification(BASE, "lockoutThreshold", "3"))
    provider = provider_of(organization, "windows", realm="example.test")
    for typo in ("A-typo-1", "A-typo-2"):
        run(provider.send(typo))
        assert run(provider.send("123456")) is False
    run(provider.send(PASSWORD))
    assert run(provider.send(organization.code())) is True


def test_an_account_with_a_list_of_computers_and_another_upn_suffix_logs_on(organization):
    account = f"CN={USER},CN=Users,{BASE}"
    organization.domain.change(
        modification(account, "userWorkstations", "PC-17")
        + modification(account, "userPrincipalName", "first.last@contoso.example")
    )
    provider = provider_of(organization, "windows", realm="contoso.example")
    provider.fields["user"] = "first.last"
    assert PluginPrompts().incorrect in run(provider.send("A-typo-3"))
    run(provider.send(""))
    assert run(provider.send(PASSWORD)) == PluginPrompts().code
    assert run(provider.send(organization.code())) is True
