"""Two tasks as new staff do them, in a real browser with a real cluster, and axe on every page of the console."""

import re
import subprocess

import pytest
from playwright.sync_api import Page, expect

from tests.console.office import Office, as_administrator, go_on, office, seen
from tests.console.visits import PAGES, sign_in
from tests.support.debian_packages import program
from tests.support.end_to_end.running import wait_for
from tests.support.portal.authenticator import next_code, scan_app
from tests.support.web.browsing import activated, press, sees
from watchword.v1 import people_pb2 as people
from watchword.v1.administration_pb2 import TOKEN_TYPE_TOTP
from watchword.v1.site_pb2 import Drill

__all__ = ["office"]  # fixtures

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]
PHONE = "+493023125001"
FURTHER_PAGES = {
    "add-user": "/person/add",
    "import": "/people/import",
    "tokens": "/tokens",
    "assign-token": "/tokens/assign?serial=GALT1002",
    "fixed-application": "/application?name=entra",
    "replace-secret": "/application/confirm?name=dev&do=secret",
    "rule-form": "/rules/edit",
    "delete-user": "/person/delete?user=anna",
    "servers": "/servers",
    "backups": "/backups",
    "factors": "/reports",
}


def test_a_lost_phone_at_the_helpdesk(office: Office) -> None:
    person = people.Person(phone=PHONE, display_name="Karla Müller")
    office.call("put_people", [people.PersonChange(user_id="karla", person=person)])
    page = office.page()
    page.goto(f"{office.url}/console")
    seen(page, "sign-in")
    sign_in(page, "helpdesk", office.apps["helpdesk"].now())
    page.get_by_label("Search users").fill("mueller")
    page.keyboard.press("Enter")
    press(page, "Verify caller…")
    seen(page, "verify")
    press(page, "Send a text message")
    code = page.locator(".number").inner_text()
    wait_for(lambda: code in office.cluster.up.output, "the text message on the simulated phone")
    seen(page, "verify-text")
    press(page, "Back to the user")
    press(page, "Lost phone…")
    seen(page, "lost")
    press(page, "Revoke access")
    page.get_by_text("a setup link is on its way").wait_for()
    seen(page, "person-after-loss")
    assert not office.call("verify", "karla", next_code(office.apps["karla"]), application="dev").accepted
    karla = office.page()
    karla.goto(office.link_to(karla, "karla@example.org"))
    press(karla, "Get started")
    press(karla, "Set up authenticator app")
    app = scan_app(karla)
    karla.get_by_label("Enter the code shown").fill(app.now())
    press(karla, "Continue")
    sees(karla, "Add a backup method")
    assert office.call("verify", "karla", next_code(app), application="dev").accepted
    approves_as_a_caller(office, page)


def approves_as_a_caller(office: Office, page: Page) -> None:
    phone = activated(office.browser.new_context(ignore_https_errors=True), office.call("issue_activation", "lena").uri)
    page.goto(f"{office.url}/console/person?user=lena")
    page.get_by_role("rowheader", name="Watchword app").wait_for()
    press(page, "Verify caller…")
    press(page, "Send an approval request")
    number = page.locator(".number").inner_text()
    phone.locator("[name=number]").fill(number)
    phone.keyboard.press("Enter")
    page.get_by_text("The caller is verified.").wait_for()
    seen(page, "verified")


def radclient(server: str, secret: str, user: str, code: str) -> str:
    words = [program("radclient", "freeradius-utils"), "-t", "30", "-r", "1", server, "auth", secret]
    request = f'User-Name = "{user}", User-Password = "{code}", Message-Authenticator = 0x00\n'
    said = subprocess.run(words, input=request, capture_output=True, text=True, timeout=60, check=False).stdout
    return "".join(re.findall(r"Received (Access-\w+)", said))


def test_an_administrator_adds_a_vpn_and_limits_it_to_a_group(office: Office) -> None:
    office.call("put_people", [people.PersonChange(user_id="lena", person=people.Person(group="VPN"))])
    page = as_administrator(office)
    press(page, "Applications")
    seen(page, "applications")
    press(page, "Add application")
    seen(page, "application-kinds")
    go_on(page, "Add RADIUS")
    page.get_by_label("Name", exact=True).fill("Office VPN")
    page.get_by_label("IP addresses").fill("localhost")
    press(page, "Add application")
    expect(page.get_by_label("IP addresses")).to_be_focused()
    seen(page, "application-form")
    page.get_by_label("IP addresses").fill("127.0.0.1")
    page.get_by_label("A code. The gateway").check()
    press(page, "Add application")
    server, secret = (page.locator(f"dt:text-is('{each}') + dd code").inner_text() for each in ("Servers", "Secret"))
    seen(page, "application")
    assert radclient(server, secret, "hugo", office.apps["hugo"].now()) == "Access-Accept"
    go_on(page, "Limit to permitted groups…")
    page.get_by_label("Groups").fill("VPN")
    page.get_by_role("option", name="VPN Local").click()
    seen(page, "permitted-form")
    press(page, "Review changes…")
    seen(page, "permitted-preview")
    press(page, "Save")
    page.get_by_text("The permitted groups were saved").wait_for()
    wait_for(lambda: office.call("get_site").permitted_groups["office-vpn"].names, "the permitted groups")
    answers = [radclient(server, secret, each, next_code(office.apps[each])) for each in ("lena", "hugo")]
    assert answers == ["Access-Accept", "Access-Reject"]
    press(page, "Test the rules")
    page.get_by_label("User name").fill("hugo")
    page.get_by_label("Application").fill("office-vpn")
    page.keyboard.press("Enter")
    page.get_by_text("Access is denied.").wait_for()
    seen(page, "rules-explained")
    press(page, "Rules")
    go_on(page, "Add rule")
    page.get_by_label("Name", exact=True).fill("No calls")
    for method in ("Passkey", "Code"):
        page.get_by_label(method, exact=True).check()
    press(page, "Review changes…")
    seen(page, "rules-preview")
    press(page, "Save rules")
    page.get_by_text("The rules were saved").wait_for()
    seen(page, "rules")
    reviews_an_option(office, page)
    looks_at_the_other_pages(office, page)


def reviews_an_option(office: Office, page: Page) -> None:
    page.goto(f"{office.url}/console/application/edit?kind=radius")
    page.get_by_label("Name", exact=True).fill("Branch")
    page.get_by_label("IP addresses").fill("127.0.0.9")
    press(page, "Add application")
    page.goto(f"{office.url}/console/application/edit?name=branch")
    page.get_by_label("A code. The gateway").check()
    press(page, "Save")
    page.get_by_text("Watchword no longer checks the password").wait_for()
    seen(page, "application-preview")


def looks_at_the_answers_to_forms(office: Office, page: Page) -> None:
    page.goto(f"{office.url}/console/sign-in?language=en")
    press(page, "Sign in with a passkey")
    page.get_by_role("navigation", name="Main navigation").wait_for()
    page.goto(f"{office.url}/console/person/bypass?user=max")
    page.get_by_label("Reason").fill("ticket 4711")
    press(page, "Create it anyway")  # the rule "No calls" allows no bypass
    page.locator(".number").wait_for()
    seen(page, "bypass-given")
    page.goto(f"{office.url}/console/settings")
    page.locator("[name=lockout_failures]").fill("50")
    page.keyboard.press("Enter")
    sees(page, "Review changes")
    seen(page, "settings-preview")
    page.goto(f"{office.url}/console/people")
    for each in ("gina", "hugo"):
        page.get_by_role("checkbox", name=each).check()
    page.locator("button[value=send-link]").click()
    page.get_by_text("Selected users: 2").wait_for()
    seen(page, "several")
    page.locator("main button").click()
    page.get_by_role("status").wait_for()
    seen(page, "several-done")


def looks_at_the_other_pages(office: Office, page: Page) -> None:
    office.call("add_token", "", TOKEN_TYPE_TOTP, secret=b"s" * 20, serial="GALT1002")
    office.call("report_fraud", "karla", application="Microsoft", address="192.0.2.7")
    office.call("record_drill", Drill(recovery_ms=8_200))
    (token,) = office.call("list_tokens", "dora")
    page.goto(f"{office.url}/console/sign-in")
    press(page, "Sign in with a passkey")
    press(page, "Dashboard")
    sees(page, "Dashboard")
    assert "watchword/site" not in page.content(), "the agents' lease was taken for a connector's"
    page.goto(f"{office.url}/console?language=de")  # its words are the longest
    for name, path in (FURTHER_PAGES | PAGES | {"remove": "/person/remove-device?user=anna&token=t1"}).items():
        url = f"{office.url}/console{path}".replace("anna", "dora").replace("=t1", f"={token.token_id}")
        assert page.goto(url).ok, name
        assert page.url.partition("?")[0].endswith(f"/console{path.partition('?')[0]}"), name
        seen(page, name)
    looks_at_the_answers_to_forms(office, page)
    page.goto(f"{office.url}/console/people/import?language=fr")
    file = b"user,display name,xyz\nbert,Bert Berg,+491701234567\ndora,Dora Lind,+491701234568\n,,+491701234569\n"
    page.set_input_files("#file", {"name": "users.csv", "mimeType": "text/csv", "buffer": file})
    press(page, "Aperçu")
    page.get_by_label("oui").check()
    seen(page, "import-questions")
    press(page, "Aperçu")
    seen(page, "import-preview")
    press(page, "Importer les lignes valides")
    page.get_by_role("status").wait_for()
    seen(page, "import-done")
    assert office.call("get_user", "bert").user.person.display_name == "Bert Berg"


def test_an_administrator_brands_the_pages_and_imports_tokens(office: Office) -> None:
    page = as_administrator(office, "brandon")
    wordmark = office.page()
    wordmark.set_content('<b style="font: bold 64px serif; color: #7a1f5c">Nordlicht</b>')
    logo = {"name": "logo.png", "mimeType": "image/png", "buffer": wordmark.locator("b").screenshot()}
    go_on(page, "Branding")
    page.get_by_label("Organization name").fill("Nordlicht")
    page.set_input_files("#logo", logo | {"buffer": bytes(1 << 20)})
    expect(page.locator("#logo")).to_have_js_property(
        "validationMessage", "Choose a PNG or JPEG image of up to 256 KB."
    )
    page.set_input_files("#logo", logo)
    page.get_by_label("The logo already shows the name").check()
    page.get_by_label("Accent color").fill("#7a1f5c")
    press(page, "Preview")
    expect(page.locator(".preview .action")).to_have_css("background-color", "rgb(122, 31, 92)")
    seen(page, "branding")
    press(page, "Save")
    page.get_by_text("The branding was saved.").wait_for()

    def is_taken() -> bool:
        found = office.call("list_machines")
        return all(each.report.revision == found.revision for each in found.machines)

    wait_for(is_taken, "the restart of the pages")
    wordmark.goto(office.url)
    assert wordmark.get_by_role("img", name="Nordlicht").evaluate("logo => logo.naturalWidth")
    assert "Nordlicht" not in wordmark.locator("header").inner_text()
    assert "issuer=Nordlicht" in office.call("add_token", "brandon", TOKEN_TYPE_TOTP).uri
    page.goto(f"{office.url}/console/tokens")
    go_on(page, "Import tokens")
    seen(page, "token-import")
    file = b"serial,secret\nGALT2001,0f1e2d3c4b5a69788796a5b4c3d2e1f00f1e2d3c\nGALT2002,\n"
    page.set_input_files("#file", {"name": "box.csv", "mimeType": "text/csv", "buffer": file})
    press(page, "Preview")
    sees(page, "Review the import")
    seen(page, "token-import-preview")
    press(page, "Import the valid rows")
    page.get_by_text("Rows imported: 1 of 2").wait_for()
    page.goto(f"{office.url}/console/application/edit?kind=saml")
    page.set_input_files("#metadata-file", {"name": "sp.xml", "mimeType": "text/xml", "buffer": b"<xml/>"})
    expect(page.locator("#metadata")).to_have_value("<xml/>")
    page.goto(f"{office.url}/console?language=de")
    for path in ("application/edit?kind=entra", "application/edit?kind=saml", "settings?group=security", "staff"):
        assert page.goto(f"{office.url}/console/{path}").url.endswith(path)
        seen(page, path.rpartition("=")[2])


def test_a_caller_who_has_only_a_passkey_is_verified(office: Office) -> None:
    caller = as_administrator(office, "pia")
    caller.goto(office.call("begin_caller_check", "pia").portal_url + "/verify")
    press(caller, "Use a passkey")
    assert office.call("finish_caller_check", "pia", caller.inner_text(".number")).verified
