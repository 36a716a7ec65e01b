"""All machines are reverted to snapshots, twice. The administrator takes each of the two ways out.

The tests run in order.
"""

import json
import re
import shutil
from collections.abc import Iterator
from contextlib import contextmanager

from tests.install.bases import call
from tests.install.gateway import ACCEPTED, REJECTED, Token
from tests.install.installation import KIT, Site, join_arguments
from tests.install.machines import DOMAIN, Machine, wait_for
from tests.install.site.company import Company
from tests.install.terminal import typed

STATE = ("var/lib/watchword", "var/lib/watchword-agent", "root/.watchword")
PROBLEM = "[archive_ahead]"
ALL_CLEAR = re.compile(r"(?is)resolved.*archive_ahead")


def copy_state(site: Site, source: str, target: str) -> None:
    """Copies what Watchword keeps on each machine's disk, while the machines are off."""
    for machine in site.machines:
        machine.kill()
    for machine in site.machines:
        for folder in STATE:
            shutil.rmtree(machine.home / target / folder, ignore_errors=True)
            (machine.home / target / folder).parent.mkdir(parents=True, exist_ok=True)
            call("cp", "-a", machine.home / source / folder, machine.home / target / folder)
    for machine in site.machines:
        machine.start(wait=False)


def nodes_of(machine: Machine) -> list[dict]:
    return json.loads(machine.attempt("watchword status --json").stdout)["nodes"]


def stored(site: Site) -> set[str]:
    return {each.name for each in (site.lab.share / "backups").iterdir() if each.suffix in {".archive", ".backup"}}


def last_archived(site: Site) -> int:
    return max(int(each.removesuffix(".archive").rpartition("-")[2]) for each in stored(site) if "archive" in each)


@contextmanager
def forgotten(company: Company) -> Iterator[None]:
    """The block's changes reach the backup folder, and then the machines are reverted to the time before it."""
    site, first = company.site, company.site.machines[0]
    copy_state(site, "changes", "snapshot")
    site.settle(3)
    yield
    first.run("watchword user add last-before-the-revert")
    applied = max(each["applied_index"] for each in nodes_of(first))
    first.run("watchword user add archived-at-once")  # routine entries alone would wait for their next turn
    wait_for(lambda: last_archived(site) > applied, "the archive")
    earlier = len(company.alerts())
    copy_state(site, "snapshot", "changes")
    files, last = stored(site), last_archived(site)

    wait_for(lambda: any(PROBLEM in each for each in company.alerts()[earlier:]), "the email", 400, pause_s=1)
    for number in range(1_000):
        if min(each["applied_index"] for each in nodes_of(first)) > last + 10:
            break
        first.run(f"for each in 1 2 3 4 5; do watchword user add filler-{last}-{number}-$each; done")

    for machine in site.machines:
        checked = machine.attempt("watchword status --check")
        assert (checked.returncode, "all nodes were reverted" in checked.stdout) == (2, True), checked
        assert site.gateway.sign_in("anna", site.anna.code, [machine.address]) != ACCEPTED
    assert "recovery point if the machines are lost: no copy is known to survive" in site.status()
    assert not any(map(ALL_CLEAR.search, company.alerts()[earlier:]))
    assert stored(site) == files, "the reverted cluster has changed the folder"


def is_well(site: Site) -> bool:
    status = site.status()
    has_point = re.search(r"recovery point if the machines are lost: \d", status)
    return bool(has_point) and not re.search(r"archive_|second_copy|pruning_|backup_", status)


def test_a_failover_keeps_the_present_state_and_the_folders_revocations(company: Company) -> None:
    site, (first, *others) = company.site, company.site.machines
    carol = Token(first, "carol")
    with forgotten(company):
        first.run(f"watchword user disable carol@{DOMAIN}")
    assert site.gateway.sign_in("carol", carol.code) != ACCEPTED, "the revert has enabled her again"
    first.run("watchword user add since-the-revert")

    screen = typed(first, "watchword failover --only-this-source", {"Fail over?": "y"})

    assert "1 user disabled" in screen
    for machine in others:
        wait_for(lambda m=machine: "watchword rejoin" in m.attempt("watchword status").stderr, "the advice", pause_s=2)
        machine.run(f"watchword rejoin {join_arguments(first)}")
    site.settle(3)
    wait_for(lambda: is_well(site), "backups without a problem", pause_s=2)
    # Without it, the next revert would be the same problem for the administrator, and cause no email.
    wait_for(lambda: any(map(ALL_CLEAR.search, company.alerts())), "the all-clear", 400, pause_s=1)
    states = {each["user_id"]: each["state"] for each in json.loads(first.run("watchword user list --json"))["users"]}
    assert (states[f"carol@{DOMAIN}"], states["since-the-revert"]) == ("disabled", "enabled")
    first.run("systemctl start watchword-drill")
    for _ in range(20):
        site.anna.code()
    assert site.signs_in_everywhere()


def test_a_restore_brings_back_the_folders_history(company: Company) -> None:
    site, (first, *others) = company.site, company.site.machines
    bob = Token(first, "bob")
    with forgotten(company):
        first.run(f"watchword user disable bob@{DOMAIN}")
    first.run("watchword user add since-the-second-revert")
    restore = f"watchword restore --kit /share/{KIT} /mnt/backups --only-this-source"
    first.run("watchword leave --force --yes")
    refused = first.attempt(restore, site.passphrase)
    assert (refused.returncode, "the old site is still running" in refused.stderr) == (1, True), refused
    for machine in others:
        machine.run("watchword leave --force --yes")

    screen = typed(first, restore, {"": site.passphrase})

    assert "This does not prove that the old site has stopped" in screen
    site.join(screen)
    wait_for(lambda: is_well(site), "backups without a problem", pause_s=2)
    users = first.run("watchword user list")
    assert ("last-before-the-revert" in users, "since-the-second-revert" in users) == (True, False), screen
    for _ in range(20):
        bob.code()
    assert site.gateway.sign_in("bob", bob.code) == REJECTED
    site.anna = Token(first, "anna")
    assert site.signs_in_everywhere()
