"""The site returns by itself after a power outage, whatever its clocks say and however slow its machines are.

The tests run in order.
"""

import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from agent.processes import START_S
from cluster.node.clock_wait import BOOT_S
from tests.install import domain
from tests.install.bases import call
from tests.install.browser import browser_at
from tests.install.machines import Machine, wait_for
from tests.install.site import clocks
from tests.install.site.company import Company

HOUR_S, YEAR_S = 3600, 365 * 86_400
FREEZE_S = 65
RADIUS = "watchword-service@radius"


def shown(machine: Machine, name: str, unit: str = "watchword") -> str:
    return machine.run(f"systemctl show --value -p {name} {unit}").strip()


def log_of_boot(machine: Machine, unit: str = "watchword") -> str:
    return machine.run(f"journalctl -b -o cat -u {unit}")


def check(machine: Machine) -> tuple[int, str]:
    done = machine.attempt("watchword status --check")
    return done.returncode, done.stdout


def until_users_sign_in(company: Company) -> None:
    site = company.site
    site.settle(3)
    wait_for(site.signs_in_everywhere, "RADIUS on all machines", 600, pause_s=2)
    wait_for(site.has_pages_everywhere, "the pages on all machines", 600, pause_s=2)
    with browser_at(site.dc) as browser:
        assert company.open_wiki(browser, "bob", site.bob) == ""


def alert_with(company: Company, words: str, earlier: int) -> str:
    def found() -> list[str]:
        return [each for each in company.alerts()[earlier:] if words in " ".join(each.split())]

    wait_for(found, f"an alert with {words}", 300, pause_s=2)
    return found()[0]


def test_the_installation_has_caused_no_alert_about_its_backups(company: Company) -> None:
    assert [each for each in company.alerts() if "backups_not_shared" in each] == []


@pytest.mark.parametrize(
    ("offset_s", "why"),
    [(-YEAR_S, "certificate is not valid before"), (HOUR_S, "time service has not synchronized")],
    ids=["a year slow", "an hour fast"],
)
def test_all_machines_boot_with_wrong_clocks(company: Company, offset_s: int, why: str) -> None:
    site, machines = company.site, company.site.machines
    for each in machines:
        clocks.install(each)
    for each in machines:
        each.kill()
    clocks.set_time_server(site.lab, is_reachable=False)
    with ThreadPoolExecutor(3) as threads:
        [*threads.map(clocks.boot, machines, [offset_s] * 3)]
    wait_for(lambda: all(why in shown(each, "StatusText") for each in machines), "all nodes to wait", 300, pause_s=1)
    processes = [shown(each, "MainPID") for each in machines]
    code, line = check(machines[0])  # the shell has the correct time
    assert (code, why in line) == (2, True), line
    assert not any('"started"' in log_of_boot(each) for each in machines)

    clocks.set_time_server(site.lab, is_reachable=True)
    until_users_sign_in(company)
    assert [shown(each, "MainPID") for each in machines] == processes
    assert not any("clock_jumped" in log_of_boot(each) for each in machines)


@pytest.mark.parametrize(("is_container", "offset_s"), [(False, 0), (True, 60)], ids=["confirmed", "in a container"])
def test_one_node_starts_without_its_time_service(company: Company, is_container: bool, offset_s: int) -> None:
    """The others confirm a correct clock. In a container, the node doesn't even wait with one that they contradict."""
    machine = company.site.machines[2]
    machine.run(f"systemctl {'disable' if is_container else 'enable'} no-container")
    machine.kill()
    clocks.set_time_server(company.site.lab, is_reachable=False)
    clocks.boot(machine, offset_s)
    wait_for(lambda: '"started"' in log_of_boot(machine), "the node to start", BOOT_S, pause_s=1)
    assert float(machine.run("cat /proc/uptime").split()[0]) < BOOT_S
    assert {"NTP=yes", "NTPSynchronized=no"} <= {*machine.run("timedatectl show").split()}
    clocks.set_time_server(company.site.lab, is_reachable=True)
    company.site.settle(3)


def test_a_frozen_node_and_a_slow_service_are_left_alone(company: Company) -> None:
    machine = company.site.machines[1]
    node, slow = shown(machine, "MainPID"), f"/run/systemd/system/{RADIUS}.service.d/slow.conf"
    machine.write(slow, "[Service]\nExecStartPre=/bin/sh -c 'until [ -e /share/go-on ]; do sleep 1; done'\n")
    machine.run("systemctl daemon-reload; systemctl restart --no-block watchword-agent")
    wait_for(lambda: shown(machine, "SubState", RADIUS) == "start-pre", "the service to begin its start")
    start = shown(machine, "InvocationID", RADIUS)
    machine.run("systemctl kill --signal STOP watchword")
    time.sleep(FREEZE_S)
    machine.run("systemctl kill --signal CONT watchword")
    wait_for(lambda: f"service_slow:radius@{machine.name}" in company.site.status(), "the warning", 3 * START_S, 2)
    assert "change_failed" not in company.site.status()
    (company.site.lab.share / "go-on").touch()
    company.site.settle(3)
    assert (shown(machine, "MainPID"), shown(machine, "InvocationID", RADIUS)) == (node, start)
    assert company.site.signs_in_everywhere()


def test_a_front_end_that_runs_nowhere_is_an_outage(company: Company) -> None:
    machines, earlier = company.site.machines, len(company.alerts())
    for each in machines:
        each.run(f"systemctl mask --runtime --now {RADIUS}")
    assert check(machines[0])[0] < 2, "a restart is no outage"
    wait_for(lambda: check(machines[0])[0] == 2, "the outage", pause_s=2)
    assert check(machines[1])[1].startswith("CRITICAL: no machine runs the service radius")
    assert company.site.status().startswith("OUTAGE: no machine runs the service radius")
    assert "front_end_down" in alert_with(company, "[front_end_down:radius]", earlier).splitlines()[1]
    for each in machines:
        each.run(f"systemctl unmask --runtime {RADIUS}")
    company.site.settle(3)


def test_a_directory_that_stays_silent_is_an_outage_that_ends_without_a_sign_in(company: Company) -> None:
    site, earlier = company.site, len(company.alerts())
    first = site.machines[0]
    first.run(
        "nft -f -", "table ip outage { chain out { type filter hook output priority 0; tcp dport 389 drop; }; }\n"
    )
    site.gateway.sign_in("anna", site.anna.code, [first.address])
    wait_for(lambda: "server_failed:radius" in check(first)[1] + site.status(), "the warning", pause_s=1)
    wait_for(lambda: check(first)[0] == 2, "the outage", pause_s=2)
    assert site.status().startswith("OUTAGE: radius can use no directory server")
    assert "server_failed" in alert_with(company, "critical [server_failed:radius]", earlier).splitlines()[1]
    first.run("nft delete table ip outage")
    wait_for(lambda: "server_failed" not in site.status(), "the end of the outage", pause_s=2)

    # A problem that returns before its all-clear was sent counts as the same one, so the next test would get no email.
    def resolved() -> str:
        return "".join(each.rpartition("Resolved (")[2] for each in company.alerts()[earlier:] if "Resolved (" in each)

    wait_for(lambda: "[server_failed:radius]" in resolved(), "the all-clear", 300, pause_s=2)


def test_the_alert_about_the_service_account_names_its_secret(company: Company) -> None:
    site, earlier, new = company.site, len(company.alerts()), f"{domain.PASSWORD}-2"
    site.dc.run(f"samba-tool user setpassword watchword --newpassword={new}x")
    site.dc.run(f"samba-tool user setpassword watchword --newpassword={new}")  # the previous one may work for an hour
    site.gateway.sign_in("anna", site.anna.code)
    alert = " ".join(alert_with(company, "critical [server_failed:radius]", earlier).split())
    assert ("`watchword secret set directory`" in alert, "ldap.bind_name" in alert) == (True, False), alert
    site.machines[0].run("watchword secret set directory", new)
    assert check(site.machines[0])[0] < 2
    assert site.signs_in_everywhere()


def test_a_clone_stops_with_its_node_and_the_site_names_it(company: Company) -> None:
    site = company.site
    original, disk = site.machines[2], site.lab.folder / "cloned-disk"
    call("cp", "-a", original.home / "changes", disk)
    base = (disk, *map(Path, (original.home / "base").read_text().split(":")))
    clone = site.lab.new("clone", 5, base, domain.ADDRESS)
    clone.start(wait=False)
    wait_for(lambda: shown(clone, "ActiveState", "watchword-agent") == "failed", "the agent to stop", 400, pause_s=1)
    assert "this machine is a copy" in log_of_boot(clone, "watchword-agent")
    assert clone.run("systemctl list-units --no-legend --state=active,activating 'watchword*.service'") == ""
    assert f"[node_copied@{original.name}]" in site.status()
    assert clone.address in site.status()
    assert site.signs_in_everywhere()
