"""One site on three machines, from its installation to its restore. The tests run in order, and build on each other."""

import json
import re
import time
from datetime import datetime

import pytest

from tests.install import domain, packages
from tests.install.gateway import ACCEPTED, REJECTED, Token
from tests.install.installation import KIT, Site, new_site
from tests.install.machines import DOMAIN, Lab, wait_for
from tests.install.terminal import from_manual

COMMANDS_S = 300
DNS_LATE_S = 120
SYNC_INTERVAL_S = 300
NEWER = "99.0.0"


@pytest.fixture(scope="module")
def site(lab: Lab) -> Site:
    return new_site(lab, {})


def test_six_commands_lead_to_a_sign_in_at_each_machine(site: Site) -> None:
    print(f"the six commands took {site.seconds:.0f} s")  # noqa: T201
    assert all(f"{each.host}:7400" in site.status() for each in site.machines)
    assert site.has_pages_everywhere()
    site.bob = site.enroll(site.link_for("bob"))
    for server in site.gateway.servers:
        assert site.gateway.sign_in("bob", site.bob.code, [server]) == ACCEPTED
    assert site.gateway.sign_in("bob", lambda: "000000") == REJECTED
    assert site.gateway.sign_in("carol", lambda: "000000") == REJECTED
    assert domain.emails(site.dc, "carol") == []


def test_the_link_that_setup_prints_enrolls_the_administrator(site: Site) -> None:
    assert site.gateway.sign_in("anna", site.enroll(site.link).code) == ACCEPTED


def test_the_commands_take_less_than_five_minutes(site: Site) -> None:
    assert site.seconds < COMMANDS_S


def test_each_service_has_its_own_user(site: Site) -> None:
    shown = "systemctl show --value -p MainPID watchword 'watchword-service@*' 'watchword-lowport@*' watchword-haproxy"
    processes = set(site.machines[1].run(shown).split()) - {"0"}
    users = set(site.machines[1].run(f"ps -o uid= -p {','.join(processes)}").split())
    assert len(users - {"0"}) == len(processes) >= 7


def test_the_timers_work(site: Site) -> None:
    first = site.machines[0]
    assert first.run("systemctl is-active watchword-drill.timer watchword-renew.timer").split() == ["active"] * 2
    for unit in ("watchword-drill", "watchword-renew"):
        assert first.attempt(f"systemctl start {unit}").returncode == 0, first.journal()
    assert json.loads(first.run("journalctl -u watchword-drill.service -t watchword -n 1 -o cat"))


def test_the_verified_kit_has_left_the_machine(site: Site) -> None:
    site.machines[0].run(f"test ! -e {KIT}")


def test_sign_ins_come_back_after_a_power_cut_with_dns_two_minutes_late(site: Site) -> None:
    for machine in (*site.machines, site.dc):
        machine.kill()
    for machine in site.machines:
        machine.start(wait=False)
    time.sleep(DNS_LATE_S)
    wait_for(lambda: site.status().startswith("3 of 3 nodes"), "the cluster, without DNS", pause_s=2)
    site.dc.start()
    domain.wait_until_ready(site.dc)
    began = time.monotonic()
    wait_for(site.signs_in_everywhere, "sign-ins", pause_s=2)
    print(f"sign-ins worked {time.monotonic() - began:.0f} s after DNS")  # noqa: T201
    wait_for(site.has_pages_everywhere, "the portal")
    # The first synchronization has failed without DNS, and `status` warns until the next one.
    wait_for(lambda: site.status().startswith("Healthy: 3 of 3 nodes"), "a healthy site", SYNC_INTERVAL_S, pause_s=2)
    for machine in site.machines:
        assert machine.run("systemctl list-units --failed --no-legend 'watchword*'") == "", machine.journal()


def test_no_sign_in_fails_while_a_newer_build_is_installed(site: Site) -> None:
    package = packages.built(version=NEWER)
    running = "pgrep -f '^/opt/watchword/.venv/bin/python'"
    with site.gateway.signing_in("anna", site.anna) as answers:
        for machine in site.machines:
            before = set(machine.run(running).split())
            printed = machine.install(package)
            assert "did not finish" not in printed, printed
            assert before & set(machine.run(running).split()) == set()
    assert set(answers) == {ACCEPTED}, answers
    assert len(answers) > 10
    site.settle(3)
    assert site.status().count(NEWER) >= 3
    assert site.signs_in_everywhere()
    assert site.has_pages_everywhere()


def test_the_kit_and_the_backups_bring_everything_back_on_new_machines(site: Site) -> None:
    used = site.anna.code()
    assert site.gateway.sign_in("anna", lambda: used) == ACCEPTED
    for machine in site.machines:
        machine.remove()
    site.seconds = 0
    site.install_new_machines(13)
    restore = from_manual("disaster-recovery.md", "kit").replace(KIT, f"/share/{KIT}")
    screen = site.follow(site.machines[0], restore, {"": site.passphrase})
    site.join(screen)
    print(f"the six commands took {site.seconds:.0f} s")  # noqa: T201
    assert site.gateway.sign_in("anna", lambda: used) == REJECTED
    # Codes that the lost machines may have accepted stay closed.
    opens = datetime.fromisoformat(re.search(r"accept codes again from (.+) on", screen)[1])
    wait_for(lambda: time.time() >= opens.timestamp(), "the time that the restore has named")
    for server in site.gateway.servers:
        answer = site.gateway.sign_in("bob", site.bob.code, [server])
        assert answer == ACCEPTED, site.machines[0].run(f"watchword user show bob@{DOMAIN}")
    assert site.has_pages_everywhere()


def test_a_purge_leaves_the_cluster_and_keeps_data_and_keys(site: Site) -> None:
    last = site.machines[2]
    with site.gateway.signing_in("anna", Token(last, "anna")) as answers:
        printed = last.run("apt-get purge -y watchword 2>&1")
        site.settle(2)
    assert set(answers) == {ACCEPTED}, answers
    assert "vpn-3 has left the cluster" in printed, printed
    assert "data and keys are kept" in printed
    assert last.run("find /etc/watchword -name kek.key; find /var/lib/watchword -name mfa.data").count("\n") == 2
    assert last.attempt("pgrep -f '^/opt/watchword'; ls -d /opt/watchword").stdout == ""
    assert "vpn-3" not in site.machines[0].run("watchword machine list")
