"""Each fault fails `status --check` on every running machine and sends an email, and its repair sends the all-clear.

To save time, alerts are collected for 5 s instead of a minute, and the directory is synchronized every minute.
"""

import re
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from tests.install import domain
from tests.install.bases import call
from tests.install.installation import Site, new_site
from tests.install.machines import DOMAIN, Lab, Machine, wait_for
from tests.install.terminal import typed

COLLECT_S = 5
WITHIN_S = 300 - (60 - COLLECT_S)
QUIET_S = 70  # longer than the interval of the directory, and of every lease


@pytest.fixture(scope="module")
def site(lab: Lab) -> Iterator[Site]:
    (share := lab.share / "backups").mkdir()
    call("mount", "-t", "tmpfs", "-o", "size=32m,mode=755", "share", share)
    try:
        site = new_site(lab, {"mail.alerts": f"it@{DOMAIN}"})
        site.add_options(alerts={"collect_s": COLLECT_S, "per_hour": 120}, directory={"interval_s": 60})
        until_checks_say(site.machines, 0)
        yield site
    finally:
        call("umount", "--lazy", share)


def until_checks_say(machines: list[Machine], code: int, words: str = "") -> None:
    def until_it_says(machine: Machine) -> None:
        deadline = time.monotonic() + WITHIN_S
        while (done := machine.attempt("watchword status --check")).returncode != code or words not in done.stdout:
            assert time.monotonic() < deadline, f"{machine.name}: {done.stdout}{done.stderr}\n{machine.journal()}"
            time.sleep(3)

    with ThreadPoolExecutor() as pool:
        list(pool.map(until_it_says, machines))


def alerts(site: Site) -> list[str]:
    return domain.emails(site.dc, "it")


@contextmanager
def announcing(site: Site, heading: str, problem: str) -> Iterator[None]:
    """What the block does must lead to an email that has the problem's ID under this heading."""
    began, before = time.monotonic(), len(alerts(site))
    yield
    pattern = re.compile(rf"^{heading}.*\n(?:.+\n)*?.*\[{problem}", re.MULTILINE)
    try:
        wait_for(lambda: any(map(pattern.search, alerts(site)[before:])), f"an email about {problem}", WITHIN_S, 1)
    except AssertionError as error:
        error.add_note("\n".join((site.status(), *alerts(site)[before:])))
        raise
    print(f"{heading} {problem}: {time.monotonic() - began:.0f} s")  # noqa: T201


@contextmanager
def fault(site: Site, problem: str, *, running: int = 3, code: int = 1) -> Iterator[None]:
    with announcing(site, "Problem", problem):
        yield
    until_checks_say(site.machines[:running], code, problem.partition("@")[0])


@contextmanager
def repair(site: Site, problem: str) -> Iterator[None]:
    with announcing(site, "Resolved", problem):
        yield
    until_checks_say(site.machines, 0)


def test_a_healthy_status_fits_a_small_terminal(site: Site) -> None:
    screen = typed(site.machines[1], "stty columns 80; watchword status")
    print(screen)  # noqa: T201
    assert screen.startswith("Healthy: 3 of 3 nodes")
    assert len(screen.splitlines()) < 24


def test_an_idle_site_adds_no_files_to_the_share(site: Site) -> None:
    def is_quiet() -> bool:
        return time.time() - max(each.stat().st_mtime for each in (site.lab.share / "backups").glob("[!.]*")) > QUIET_S

    wait_for(is_quiet, "a minute without a new file", WITHIN_S, 1)
    until_checks_say(site.machines[:1], 0)


def test_the_share_is_unmounted_on_one_machine(site: Site) -> None:
    with fault(site, "share_unmounted@vpn-3"):
        site.machines[2].run("umount --lazy /mnt/backups")
    assert site.machines[2].run("ls -A /mnt/backups") == ""
    with repair(site, "share_unmounted@vpn-3"):
        site.machines[2].run("mount -a")


def test_the_share_is_full(site: Site) -> None:
    with fault(site, "archive_failing"):
        site.machines[0].run("head -c 40M /dev/zero >/mnt/backups/filler || true; watchword user add dave")
    with repair(site, "archive_failing"):
        site.machines[0].run("rm /mnt/backups/filler")


def test_the_newest_backup_is_damaged_before_the_drill(site: Site) -> None:
    first, share = site.machines[0], site.lab.share / "backups"
    newest = max(share.glob("*.backup"), key=lambda each: each.stat().st_mtime)
    with fault(site, "drill_failed"):
        newest.write_bytes(newest.read_bytes()[:-40] + bytes(40))
        assert first.attempt("systemctl start watchword-drill").returncode != 0
    assert newest.name in first.run("journalctl -o cat -u watchword-drill")
    with repair(site, "drill_failed"):
        for each in [*share.glob("*.backup")]:  # the tests before this one sometimes cause a second backup
            each.unlink()
        wait_for(lambda: any(share.glob("*.backup")), "another backup")
        assert first.attempt("systemctl start watchword-drill").returncode == 0, first.journal()
        until_checks_say([first], 1, "backup folder of vpn-1, vpn-2, vpn-3 have vanished or are damaged")
        first.run("watchword acknowledge backups_lost")


def test_the_bind_password_is_changed(site: Site) -> None:
    change = f"samba-tool user setpassword watchword --newpassword={domain.PASSWORD}"
    with fault(site, "run_failed"):
        site.dc.run(f"{change}1; {change}2")  # a domain controller accepts the previous password for an hour
    with repair(site, "run_failed"):
        site.dc.run(change)


@pytest.mark.parametrize(("running", "problem", "code"), [(2, "node_away@vpn-3", 1), (1, "no_quorum", 2)])
def test_machines_are_off(site: Site, running: int, problem: str, code: int) -> None:
    with fault(site, problem, running=running, code=code):
        for machine in site.machines[running:]:
            machine.kill()
    with repair(site, problem):
        for machine in site.machines[running:]:
            machine.start(wait=False)
