"""The console's pages, and signing in to them with and without a browser."""

from playwright.sync_api import Page

from tests.support.console.fake import CODE, FakeConsoleCluster
from tests.support.portal.visitor import Visitor, title
from tests.support.web.in_process import Web
from watchword.v1 import administration_pb2 as administration

PAGES = {
    "today": "",
    "users": "/people",
    "person": "/person?user=anna",
    "bypass": "/person/bypass?user=anna",
    "block": "/person/block?user=anna",
    "change": "/person/change?user=anna",
    "lost-phone": "/person/lost?user=anna",
    "resync": "/person/resync?user=anna&token=t1",
    "month": "?days=30",
    "sign-ins": "/sign-ins",
    "audit": "/audit",
    "reports": "/reports?kind=bypasses",
    "mail": "/mail",
    "phones": "/phones",
    "directory": "/directory",
    "deleted": "/people/deleted",
    "unmatched": "/directory/unmatched",
    "settings": "/settings",
    "manual": "/manual/docs/console.md",
}


def signed_in(site: Web, role: int = administration.ROLE_HELPDESK) -> Visitor:
    assert isinstance(site.cluster, FakeConsoleCluster)
    site.cluster.role = role
    visitor = Visitor(site)
    assert title(visitor.post("/console/sign-in", user="boss", code=CODE)) == "Dashboard"
    return visitor


def sign_in(page: Page, user: str, code: str) -> None:
    page.get_by_label("User name").fill(user)
    page.locator("#code").fill(code)  # its label follows a change of `oath_pin` only after a few seconds
    page.keyboard.press("Enter")
