"""A hardware refresh: all machines are replaced one by one, by docs/machines.md, and the audit trail stays."""

import json
import re

from tests.install import domain, packages
from tests.install.browser import browser_at, enter
from tests.install.gateway import ACCEPTED, Token
from tests.install.installation import Site, new_site
from tests.install.machines import DOMAIN, NETWORK, Lab
from tests.install.terminal import from_manual, typed

WARNING = "last reachable copy of the audit trail"
SEARCH = "watchword events search --user bob --kind verify --json"


def age(site: Site) -> None:
    """Let the old machines' journals lose their first entries, which takes some months with the default sizes."""
    for machine in site.machines:
        with machine.path("/var/lib/watchword/node/watchword.toml").open("a") as file:
            file.write("\n[snapshots]\njournal_bytes = 65536\ntail_bytes = 65536\ngenerations = 1\n")
        machine.run("watchword restart")
    site.machines[0].write("users.csv", "user\n" + "".join(f"user{number}@{DOMAIN}\n" for number in range(2000)))
    site.machines[0].run("watchword user import users.csv --yes")
    site.settle(3)


def test_the_console_finds_the_first_sign_in_after_all_machines_were_replaced(lab: Lab) -> None:
    site = new_site(lab, {})
    site.add_options(console={"networks": [f"{NETWORK}.0/24"]})
    assert site.gateway.sign_in("bob", Token(site.machines[0], "bob").code) == ACCEPTED
    age(site)
    (first,) = json.loads(site.machines[0].run(SEARCH))["events"]

    for place, old in enumerate([*site.machines]):
        staying, leave = site.machines[place - 1], from_manual("machines.md", "leave")
        screen = typed(old, f"stty columns 80; ! {leave}", {"Remove": "n"})
        print(screen)  # noqa: T201 - for review
        steps = re.findall(r"watchword events import .*", screen)
        if place == 2:
            assert WARNING in " ".join(screen.split())
            assert steps == [from_manual("machines.md", "import")]
        for step in steps:
            print(typed(staying, step))  # noqa: T201 - for review
        assert WARNING not in typed(old, leave, {"Remove": "y"})
        old.remove()
        new = site.machines[place] = site.install_on(domain.member(lab, old.name, place + 1), packages.built())
        site.follow(new, re.search(r"watchword join \S+ \S+", staying.run("watchword machine code"))[0])
        site.settle(3)

    for machine in site.machines:
        found = json.loads(machine.run(SEARCH))
        assert ([each["at_ms"] for each in found["events"]], "missing" in found) == ([first["at_ms"]], False)
    replayed = json.loads(site.machines[0].run(f"{SEARCH} --backups /mnt/backups"))  # with the machine's own key
    assert replayed["events"] == [first | {"node": None, "chain": None}]
    with browser_at(site.dc) as browser, browser.visit(f"https://{domain.WEB_NAME}/console") as page:
        enter(page, user="anna", code=site.anna.code())
        enter(page, password=domain.PASSWORD)
        page.goto(f"https://{domain.WEB_NAME}/console/sign-ins?user=bob@{DOMAIN}")
        shown, rows = page.inner_text("body"), page.locator("tr").all_inner_texts()
    assert len([row for row in rows if "bob" in row]) == 1, shown
    assert "may be missing" not in shown
