"""Planned work costs no sign-in. The tests run in order."""

import re
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise

from tests.install import domain
from tests.install.machines import Machine, wait_for
from tests.install.site.company import Company
from tests.install.terminal import from_manual

PROGRAMS = "systemctl show -p Id,MainPID 'watchword-service@*' 'watchword-lowport@*' watchword-{haproxy,keepalived}"
# Opens a connection twice a second, until /run/enough exists. Each sends its request late, as over a slow line.
SLOW_CLIENTS = f"""
import concurrent.futures, http.client, os, time
def load():
    connection = http.client.HTTPSConnection("{domain.WEB_NAME}", timeout=20)
    connection.connect()
    time.sleep(1)
    connection.request("GET", "/health?process")
    connection.getresponse().read()
with concurrent.futures.ThreadPoolExecutor(50) as threads:
    loads = []
    while len(loads) < 400 and not os.path.exists("/run/enough"):
        loads.append(threads.submit(load))
        time.sleep(0.5)
        open("/run/loading", "w").close()
print([repr(each.exception()) for each in loads if each.exception()])
"""


def inhibits(machine: Machine) -> bool:
    return "Watchword" in machine.run("systemd-inhibit --list")


def drained_and_back(machine: Machine) -> tuple[float, float]:
    """When the machine was told yes, and when its RADIUS server had started again."""
    logs = ("-u patch-tool | grep 'Reboot it'", "-b -u watchword-agent | grep 'radius.*service_started'")
    drained_s, back_s = (float(machine.run(f"journalctl -o short-unix {each} | tail -1").split()[0]) for each in logs)
    return drained_s, back_s


def update_programs(machine: Machine) -> str:
    """Replaces the programs of all services, as an update does. Then apt installs a package, and runs its hooks."""
    package = "Package: update\\nVersion: 1\\nArchitecture: all\\nMaintainer: none\\nDescription: none\\n"
    return machine.run(
        'for each in $(realpath /opt/watchword/python /usr/sbin/{haproxy,keepalived}); do cp -p "$each" "$each.new"; '
        'mv "$each.new" "$each"; done; cd /var/tmp; mkdir -p update/DEBIAN; '
        f'printf "{package}" >update/DEBIAN/control; '
        "dpkg-deb --build update; apt-get install --reinstall -y ./update.deb 2>&1"
    )


def test_an_update_on_all_machines_at_once_restarts_no_service(company: Company) -> None:
    machines, processes = company.site.machines, "systemctl show -p Id,MainPID 'watchword*.service' --state running"
    before = [sorted(each.run(processes).split("\n\n")) for each in machines]
    with ThreadPoolExecutor(len(machines)) as threads:
        for screen in threads.map(update_programs, machines):
            assert "systemctl restart watchword.service" in screen.partition("being deferred")[2], screen
    assert [sorted(each.run(processes).split("\n\n")) for each in machines] == before
    assert company.site.signs_in_everywhere()

    last, settings = machines[-1], "/etc/needrestart/conf.d/watchword.conf"
    node = last.run("systemctl show -p MainPID watchword")
    last.run(f"mv {settings} {settings}.off; needrestart; mv {settings}.off {settings}")
    assert last.run("systemctl show -p MainPID watchword") != node, "the test would not notice a restart"
    company.site.settle(3)
    company.until_healthy()


def test_all_machines_ask_at_once_and_reboot_in_turn(company: Company) -> None:
    machines = company.site.machines
    boots = {each: each.boot() for each in machines}
    with company.without_a_failed_sign_in():
        for each in machines:
            each.run(f"systemd-run --unit patch-tool sh -c '{from_manual('machines.md', 'drain')}'")
        wait_for(lambda: all(each.boot() not in {None, boots[each]} for each in machines), "three reboots", 900)
        wait_for(lambda: " is drained" not in company.site.status(), "the last drain to end", 300, pause_s=2)
        company.site.settle(3)
    assert len(company.holders()) == 1
    times = sorted(map(drained_and_back, machines))
    assert all(back_s < next_s for (_, back_s), (next_s, _) in pairwise(times)), times


def failures_during_a_drain(company: Company, holder: Machine) -> str:
    dc = company.site.dc
    dc.run("rm -f /run/enough /run/loading")
    with ThreadPoolExecutor(1) as threads:
        loading = threads.submit(dc.run, "python3", SLOW_CLIENTS)
        wait_for(dc.path("/run/loading").exists, "the first connection")
        holder.run("watchword drain; watchword drain --cancel")
        dc.run("touch /run/enough")
    assert holder not in company.holders()
    return loading.result()


def test_a_drain_resets_no_new_connection(company: Company) -> None:
    """Browsers don't repeat such a request. The second drain shows that the test would notice."""
    (holder,) = company.holders()
    assert failures_during_a_drain(company, holder) == "[]\n"
    assert holder.run("nft list ruleset") == ""
    (holder,) = company.holders()
    holder.run("chmod a-x /usr/sbin/nft")
    assert "Error" in failures_during_a_drain(company, holder)
    holder.run("chmod a+x /usr/sbin/nft; journalctl -u watchword-agent | grep connections_not_delayed")


def test_a_drain_hands_over_and_makes_the_others_indispensable(company: Company) -> None:
    (holder,) = company.holders()
    others = [each for each in company.site.machines if each is not holder]
    holder.run(f"watchword node transfer {holder.name}; watchword drain")
    assert holder not in company.holders()
    assert f"{holder.name}\tfollower" in company.site.status()
    refused = others[0].attempt("watchword drain --wait 0")
    assert (refused.returncode, f"{holder.name} is drained" in refused.stderr) == (3, True), refused.stderr
    wait_for(lambda: all(map(inhibits, others)), "the inhibitors")
    assert not inhibits(holder)
    assert "inhibited by" in others[0].attempt("systemctl reboot --check-inhibitors=yes").stderr
    holder.run("watchword drain --cancel")
    wait_for(lambda: not any(map(inhibits, others)), "the inhibitors to end")


def test_a_change_of_members_restarts_no_service(company: Company) -> None:
    site = company.site
    first, second, third = site.machines
    before = [each.run(PROGRAMS) for each in (first, second)]
    with company.without_a_failed_sign_in():
        third.run("watchword leave --yes")
        site.settle(2)
        third.run(re.search(r"watchword join \S+ \S+", first.run("watchword machine code"))[0])
        site.settle(3)
    assert [each.run(PROGRAMS) for each in (first, second)] == before
    first.run("systemctl stop watchword")  # its services have been running since it was the only node, or since a boot
    assert site.signs_in_everywhere()
    assert site.dc.run(f"curl -sS https://{domain.WEB_NAME}/health") == "serving\n"
    first.run("systemctl start watchword")
    site.settle(3)
