"""The company's intranet, behind a real oauth2-proxy that checks each session with Watchword once a minute."""

import json
import secrets
import shutil

from playwright.sync_api import Page

from tests.install.machines import wait_for
from tests.install.site.company import OUTSIDE, Company
from tests.support.conda_packages import conda_program

PORT = 4443
INTRANET = f"{OUTSIDE}:{PORT}/"
REFRESH_S = 60


def start(company: Company) -> None:
    dc, callback = company.site.dc, f"{INTRANET}oauth2/callback"
    add = f"watchword application add intranet --oidc {callback} --first-factor directory --json"
    added = json.loads(company.site.machines[0].run(add))
    options = {
        "provider": "oidc",
        "oidc-issuer-url": added["issuer"],
        "client-id": added["client_id"],
        "client-secret": added["secret"],
        "redirect-url": callback,
        "email-domain": "*",
        "cookie-secret": secrets.token_hex(16),
        "cookie-refresh": f"{REFRESH_S}s",
        "skip-provider-button": "true",
        "http-address": "",
        "https-address": f":{PORT}",
        "tls-cert-file": "/etc/company/dc1.pem",
        "tls-key-file": "/etc/company/dc1.key",
        "upstream": "static://200",
    }
    shutil.copy(conda_program("oauth2-proxy", "7.15.1"), dc.path("/srv/oauth2-proxy"))
    wait_for(lambda: not dc.attempt(f"curl -fsS -m 10 {added['discovery']}").returncode, "the provider", pause_s=1)
    words = " ".join(f"'--{name}={value}'" for name, value in options.items())
    dc.run(f"systemd-run --unit intranet /srv/oauth2-proxy {words}")
    wait_for(lambda: not dc.attempt(f"curl -fsS -m 10 {INTRANET}ping").returncode, "oauth2-proxy", pause_s=1)
    company.until_healthy()


def open_again(page: Page) -> str:
    """Returns what the user sees instead of the intranet, or an empty text."""
    page.goto(INTRANET)
    text = page.inner_text("body")
    return "" if text.strip() == "Authenticated" else f"{page.url}: {text}"
