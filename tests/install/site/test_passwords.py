"""Neither typos nor strangers keep a user out, in a domain that locks accounts after five wrong passwords."""

import json
import re
import subprocess
import time
import tomllib
from typing import Any

from playwright.sync_api import Page, expect

from frontends.plugins.options import PluginPrompts
from tests.install import domain
from tests.install.browser import browser_at, enter
from tests.install.gateway import REJECTED, Token
from tests.install.machines import DOMAIN, NETWORK, Machine, wait_for
from tests.install.site.company import ERIK, LOCKOUT_THRESHOLD, OTHER_SUFFIX, WIKI, Company
from tests.support.web.browsing import press

GUESSES, STRANGERS = 200, 2
# Five at a time, and each takes two seconds, so the limit of posts for an address is not reached.
GUESSING = r"""
first=$(curl -fsS {start} | sed -n 's/.*name="first" value="\([^"]*\)".*/\1/p' | head -1)
seq {count} | xargs -P 5 -I % curl -fsS -H 'Sec-Fetch-Site: same-origin' --data-urlencode "first=$first" \
    -d user=carol -d password=guess-% -o /dev/null --interface {address} https://{host}/saml/answer
"""


def go_on_with_a_code(page: Page, code: str) -> None:
    press(page, "Verify with a code first")
    enter(page, code=code)
    enter(page, password=domain.PASSWORD)
    page.wait_for_url(WIKI)


def wrong_passwords(dc: Machine, user: str) -> int:
    return int(re.search(r"badPwdCount: (\d+)", dc.run(f"samba-tool user show {user}"))[1])


def test_an_account_with_another_suffix_and_a_list_of_computers_logs_on_to_windows(company: Company) -> None:
    site, user = company.site, f"{ERIK}@{OTHER_SUFFIX}"
    first, app = site.machines[0], Token(site.machines[0], user)  # the portal can't check his password
    url = json.loads(first.run(f"watchword application add windows --plugin {domain.ADDRESS} --json"))["url"]
    applications = tomllib.loads(first.run("watchword site show"))["applications"]
    site.add_options(applications={"windows": applications["windows"] | {"first_factor": "directory"}})

    def send(typed: str, transaction: str = "") -> dict[str, Any]:
        fields = f"-d user={ERIK} -d realm={OTHER_SUFFIX} -d pass={typed} -d transaction_id={transaction}"
        return json.loads(site.dc.attempt(f"curl -sS {fields} {url}/validate/check").stdout or "{}").get("detail", {})

    wait_for(lambda: send(domain.PASSWORD).get("message") == PluginPrompts().code, "the prompt for a code", pause_s=2)
    assert send(app.code(), send(domain.PASSWORD)["transaction_id"])["message"] == "accepted"
    assert site.gateway.sign_in(user, app.code) == REJECTED, "his list lacks the domain controller"


def test_two_typos_at_a_hotel_cost_less_than_a_minute(company: Company) -> None:
    hotel = domain.member(company.site.lab, "hotel", 5)
    with browser_at(hotel) as browser, browser.visit(company.wiki["start_url"]) as page:
        began_s = time.monotonic()
        for password in ("typo", "another typo", domain.PASSWORD):
            enter(page, user="bob", password=password)
            expect(page.get_by_role("alert")).to_contain_text("incorrect")
        go_on_with_a_code(page, company.site.bob.code())
        print(f"signed in after {time.monotonic() - began_s:.0f} s")  # noqa: T201  # the scenario's figure
        assert time.monotonic() - began_s < 60


def test_strangers_lock_nobody_out_and_the_console_shows_them(company: Company) -> None:
    site, start = company.site, company.wiki["start_url"]
    carol, airport = site.enroll(site.link_for("carol")), domain.member(site.lab, "airport", 6)
    strangers = [f"{NETWORK}.{100 + number}" for number in range(STRANGERS)]
    with company.working() as seen:
        for address in strangers:
            subprocess.run(
                ["ip", "-n", site.dc.namespace, "address", "add", f"{address}/24", "dev", "eth0"], check=True
            )
            site.dc.run(GUESSING.format(start=start, count=GUESSES // STRANGERS, address=address, host=domain.WEB_NAME))
    assert (seen.gateway.failures, seen.browser.failures, seen.checks.failures) == ([], [], [])
    assert 0 < wrong_passwords(site.dc, "carol") < LOCKOUT_THRESHOLD

    with browser_at(airport) as browser, browser.visit(start) as page:
        enter(page, user="carol", password=domain.PASSWORD)
        go_on_with_a_code(page, carol.code())

    with browser_at(site.dc) as browser, browser.visit(f"https://{domain.WEB_NAME}/console") as page:
        enter(page, user="anna", code=site.anna.code())
        enter(page, password=domain.PASSWORD)
        page.goto(f"https://{domain.WEB_NAME}/console/person?user=carol@{DOMAIN}")
        shown, rows = page.inner_text("body"), page.locator("tr").all_inner_texts()
    refused = [row for row in rows if any(address in row for address in strangers)]
    assert any("incorrect password" in row for row in refused), shown
    assert sum(int(found[1]) if (found := re.search(r"attempts: (\d+)", row)) else 1 for row in refused) == GUESSES, (
        shown
    )
