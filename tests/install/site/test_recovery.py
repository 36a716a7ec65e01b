"""An administrator's bad week: deleted users, damaged data files, a dead machine, and a failover.

The tests run in order.
"""

import json
import re

from tests.install import domain, packages
from tests.install.browser import browser_at
from tests.install.gateway import ACCEPTED, REJECTED, Token
from tests.install.installation import join_arguments
from tests.install.machines import DOMAIN, Machine, wait_for
from tests.install.site.company import WIKI, Company
from tests.install.terminal import from_manual

USERS = [f"user{number:02}" for number in range(20)]
DATA_FILE = "/var/lib/watchword/node/mfa.data"


def until_email(company: Company, text: str) -> None:
    wait_for(lambda: any(text in each for each in company.alerts()), f"an email with {text!r}", 300, pause_s=1)


def test_twenty_deleted_users_return_by_one_command(company: Company) -> None:
    site, first = company.site, company.site.machines[0]
    for user in USERS:
        site.dc.run(f"samba-tool user create {user} {domain.PASSWORD} --mail-address={user}@{DOMAIN}")
    site.dc.run(f"samba-tool group addmembers '{domain.GROUP}' {','.join(USERS)}")
    first.run("watchword directory sync")
    with browser_at(site.dc) as browser:
        passkeys = {user: browser.create_passkey(site.link_for(user)) for user in USERS}
        tokens = {user: Token(first, user) for user in USERS}
        used = tokens[USERS[0]].code()
        assert site.gateway.sign_in(USERS[0], lambda: used) == ACCEPTED
        for user in USERS:
            first.run(f"watchword user delete --yes {user}@{DOMAIN}")
        assert site.gateway.sign_in(USERS[1], tokens[USERS[1]].code) == REJECTED
        until_email(company, "Many users deleted")
        first.run("watchword user restore --since 1h --yes")
        wait_for(lambda: len(enabled_users(first) & {*USERS}) == len(USERS), "the directory", 400, pause_s=3)
        assert site.gateway.sign_in(USERS[0], lambda: used) == REJECTED
        for user in USERS:
            assert site.gateway.sign_in(user, tokens[user].code) == ACCEPTED, user
            assert f"{user}@{DOMAIN}" in browser.use_passkey(company.wiki["start_url"], user, passkeys[user], WIKI)


def enabled_users(machine: Machine) -> set[str]:
    users = json.loads(machine.run("watchword user list --json"))["users"]
    return {each["user_id"].partition("@")[0] for each in users if each["state"] == "enabled"}


def test_all_data_files_are_damaged_while_the_machines_are_off(company: Company) -> None:
    site, used = company.site, company.site.anna.code()
    assert site.gateway.sign_in("anna", lambda: used) == ACCEPTED
    damages = (lambda data: data[:-99] + bytes(99), lambda data: data[: len(data) // 2], lambda data: bytes(len(data)))
    for machine, damage in zip(site.machines, damages, strict=True):
        machine.stop()
        file = machine.home / f"changes{DATA_FILE}"
        file.write_bytes(damage(file.read_bytes()))
    for machine in site.machines:
        machine.start(wait=False)
    for machine in site.machines:
        until_email(company, f"[files_mended@{machine.name}]")
    assert site.gateway.sign_in("anna", lambda: used) == REJECTED
    assert site.signs_in_everywhere()
    for machine in site.machines:
        machine.run(f"mv {DATA_FILE}.damaged-* /root")
    site.settle(3)


def test_the_first_machine_is_replaced_and_the_drill_goes_on(company: Company) -> None:
    site, (first, second, third) = company.site, company.site.machines
    first.remove()
    for each in (second, third):
        each.run("systemctl is-active watchword-drill.timer")
    second.run("systemctl start watchword-drill")
    assert '"digest_equal": true' in second.run("journalctl -o cat -u watchword-drill")
    second.run(from_manual("machines.md", "remove").replace("vpn-3", first.name))
    assert first.name not in second.run("watchword machine list; watchword node list")
    site.machines[0] = first = site.install_on(domain.member(site.lab, first.name, 1), packages.built())
    first.run(f"watchword join {join_arguments(second)}")
    site.settle(3)
    assert site.signs_in_everywhere()
    wait_for(lambda: first.attempt("systemctl is-active watchword-drill.timer").returncode == 0, "its drill")


def test_two_machines_are_lost_and_rejoin_and_earlier_events_are_found(company: Company) -> None:
    site, (first, second, third) = company.site, company.site.machines

    def deleted_users(machine: Machine) -> set[str]:
        return {*re.findall(r"user\d\d", machine.run("watchword events search --kind user_deleted --json"))}

    for each in (first, third):
        each.kill()
    wait_for(lambda: "watchword failover" in second.attempt("watchword status").stderr, "the advice", pause_s=2)
    second.run("watchword failover --yes")
    assert deleted_users(second) == {*USERS}
    until_email(company, "Failover")
    for each in (first, third):
        each.start()
        wait_for(lambda e=each: "watchword rejoin" in e.attempt("watchword status").stderr, "the advice", pause_s=2)
        wait_for(lambda e=each: f"node_fenced@{e.name}" in second.attempt("watchword status").stderr, "its report")
        each.run(f"watchword rejoin {join_arguments(second)} --yes")
    site.settle(3)
    assert [deleted_users(each) for each in site.machines] == [{*USERS}] * 3
    with browser_at(site.dc) as browser:
        assert company.open_wiki(browser, "carol", Token(second, "carol")) == ""
