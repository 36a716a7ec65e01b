"""An organization with Active Directory (Samba), a site, and Chromium, for sign-ins at real applications."""

import base64
import ssl
from contextlib import ExitStack, closing, contextmanager
from itertools import count

import httpx

from tests.support.chromium import chromium
from tests.support.directory.samba import BASE, READER, READER_PASSWORD, Domain
from tests.support.directory.servers import certified
from tests.support.end_to_end.running import SECRET_BYTES, WAIT_S, code, wait_for
from tests.support.site.machines import Site
from tests.support.web.browsing import authenticator, press, run
from watchword.v1.administration_pb2 import TOKEN_TYPE_HOTP

USER, PASSWORD, FULL_NAME, EMAIL = "anna", "Correct-horse-1", "Anna Berg", "anna@example.test"
GROUP, OTHER_GROUP, UNLISTED_GROUP = "R&D", "Sales", "Staff"  # she is not in OTHER_GROUP
LISTED_GROUPS = [f"directory:{GROUP}", f"directory:{OTHER_GROUP}"]
ENTRIES = f"""\
dn: CN={USER},CN=Users,{BASE}
objectClass: user
sAMAccountName: {USER}
userPrincipalName: {EMAIL}
displayName: {FULL_NAME}
mail: {EMAIL}
unicodePwd:: {base64.b64encode(f'"{PASSWORD}"'.encode("utf-16-le")).decode()}
userAccountControl: 66048

dn: CN={GROUP},CN=Users,{BASE}
objectClass: group
sAMAccountName: {GROUP}
member: CN={USER},CN=Users,{BASE}

dn: CN={UNLISTED_GROUP},CN=Users,{BASE}
objectClass: group
sAMAccountName: {UNLISTED_GROUP}
member: CN={USER},CN=Users,{BASE}

dn: CN={OTHER_GROUP},CN=Users,{BASE}
objectClass: group
sAMAccountName: {OTHER_GROUP}

"""
SITE = f"""
[web]
address = "{{base}}"
certificate_file = "secret:web-certificate"
key = "secret:web-key"

[portal]

[directory]
kind = "active-directory"
servers = ["{{ldap}}"]
ca_file = "secret:directory-ca"
bind_name = "{READER}"
password = "secret:directory"
base = "{BASE}"
password_timeout_s = 30
attributes.user_name = ["sAMAccountName"]

[[directory.items]]
name = "staff"
groups = ["{UNLISTED_GROUP}"]
"""


class Organization:
    """`page` is the browser of USER, who has a passkey and a token. `tls` has ca.pem, cert.pem and key.pem."""

    def __init__(self, directory, site, domain, browser, port):
        self.site, self.domain, self.tls = site, domain, directory / "tls"
        self.base = f"https://localhost:{port or site.machines[0].web_port}"
        self.ca_file = certified(self.tls, "localhost")
        self.counters = count()
        self.page = browser.new_context(ignore_https_errors=True).new_page()
        self.page.set_default_timeout(WAIT_S * 1000)
        authenticator(self.page.context, self.page)

    def call(self, work):
        """Run `work(client)` as an operator."""

        async def with_client():
            async with self.site.client() as client:
                return await work(client)

        return run(with_client())

    def get(self, url):
        verify = ssl.create_default_context(cafile=self.ca_file)
        return httpx.get(url, verify=verify, trust_env=False, timeout=WAIT_S).raise_for_status()

    def configure(self):
        async def store(client):
            for name, value in secrets.items():
                await client.set_secret(name, value, 0)

        secrets = {
            "web-certificate": (self.tls / "cert.pem").read_bytes(),
            "web-key": (self.tls / "key.pem").read_bytes(),
            "directory-ca": self.domain.ca_file.read_bytes(),
            "directory": READER_PASSWORD.encode(),
        }
        self.call(store)
        applied = self.site.apply(SITE.format(base=self.base, ldap=self.domain.url))
        assert applied.returncode == 0, applied.stderr
        wait_for(lambda: self.call(lambda client: client.list_users()).users, "the synchronization")

    def enroll(self):
        self.call(lambda client: client.add_token(USER, TOKEN_TYPE_HOTP, secret=SECRET_BYTES))
        self.page.goto(self.base)
        for field, text in (("user", USER), ("code", self.code()), ("password", PASSWORD)):
            self.enter(field, text)
        self.page.wait_for_url("**/me")
        self.page.goto(f"{self.base}/add")
        with self.page.expect_navigation():
            press(self.page, "Create a passkey")

    def until_groups_are_read(self):
        def are_read():
            problems = self.call(lambda client: client.list_problems())
            return all(each.name != "application_group_unread" for each in problems)

        wait_for(are_read, "the applications' groups")

    def code(self):
        return code(next(self.counters))

    def enter(self, field, text):
        found = self.page.locator(f"input[name={field}]:visible")
        found.fill(text)
        with self.page.expect_navigation():
            found.press("Enter")

    def give_password(self):
        self.page.locator("input[name=user]").fill(USER)
        self.enter("password", PASSWORD)

    def give_second_factor(self, method):
        """`method` is PASSKEY or CODE."""
        self.page.locator("[name=not_me]").wait_for()
        if (other := self.page.locator(f"button[name=way][value={method}]")).count():
            if method == "PASSKEY":  # choosing it also starts it
                with self.page.expect_response(lambda each: each.request.method == "POST" and "?passkey" in each.url):
                    other.dispatch_event("click")
                return
            with self.page.expect_navigation():
                other.dispatch_event("click")
        if method == "CODE":
            self.enter("code", self.code())
        else:
            press(self.page, "Sign in with a passkey")

    def sign_in(self, url, method, ends_at=None):
        """Open an application's URL without a session, and sign in. Returns the text of the page that it then shows."""
        self.page.context.clear_cookies()
        self.page.goto(url)
        self.give_password()
        self.give_second_factor(method)
        return self.text_at(ends_at or url)

    def text_at(self, url):
        try:
            self.page.wait_for_url(url)
        except Exception as error:
            error.add_note(f"{self.page.url} shows: {self.page.inner_text('body')}")
            raise
        return self.page.inner_text("body")


@contextmanager
def running(directory, machines=1, in_front=None, browser=lambda _site: chromium(), *, haproxy=False):
    """`in_front(site)` is a context manager that starts a load balancer, and gives its port.

    `browser(site)` starts Chromium.
    """
    with ExitStack() as stack:
        domain = stack.enter_context(closing(Domain(directory / "samba", ENTRIES)))
        site = stack.enter_context(Site(directory, machines, haproxy=haproxy))
        port = stack.enter_context(in_front(site)) if in_front else 0
        organization = Organization(directory, site, domain, stack.enter_context(browser(site)), port)
        organization.configure()
        organization.enroll()
        yield organization
