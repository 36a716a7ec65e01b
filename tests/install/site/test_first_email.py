"""The first email names the cause, and doing what it says ends the problem. The tests run in order."""

import re
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from tests.install.bases import call
from tests.install.machines import Lab, wait_for
from tests.install.site.company import Company, new_company
from tests.support.debian_packages import program


@pytest.fixture(scope="module")
def file_server(lab: Lab) -> Iterator[subprocess.Popen]:
    """The backup share is a FUSE mount, so every access to it hangs while this process is stopped."""
    files, share = lab.folder / "file-server", lab.share / "backups"
    for each in (files, share):
        each.mkdir()
    with subprocess.Popen([program("bindfs", "bindfs"), "-f", files, share]) as process:
        try:
            wait_for(share.is_mount, "the share")
            yield process
        finally:
            process.kill()
            call("umount", "--lazy", share)


@pytest.fixture(scope="module")
def company(lab: Lab, file_server: subprocess.Popen) -> Company:
    lab.machine("vpn-3").limit_disk("1500M")
    return new_company(lab)


def problems_in(email: str) -> list[str]:
    return [line for part in email.split("\n\n") if part.startswith("Problem (") for line in part.splitlines()[1:]]


@contextmanager
def first_email(company: Company) -> Iterator[list[str]]:
    """After the block, the list has the problems in the first email."""
    earlier, found = len(company.alerts()), []
    yield found
    wait_for(lambda: company.alerts()[earlier:], "an email", seconds=300, pause_s=1)
    print(email := company.alerts()[earlier])  # noqa: T201  # to read it as the administrator would
    found += problems_in(email)


@contextmanager
def all_clear(company: Company) -> Iterator[None]:
    """The block ends all problems, and no consequence is reported on the way."""
    earlier = len(company.alerts())
    yield
    company.site.settle(3)
    wait_for(lambda: any("Resolved (" in each for each in company.alerts()[earlier:]), "the all-clear", 300, pause_s=1)
    assert [line for each in company.alerts()[earlier:] for line in problems_in(each)] == []


def test_an_unmounted_share(company: Company) -> None:
    first = company.site.machines[0]
    with first_email(company) as problems:
        first.run("watchword node transfer vpn-1; umount --lazy /mnt/backups")  # the leader writes the archive
        assert company.site.signs_in_everywhere()
    (problem,) = problems
    assert "[share_unmounted@vpn-1]" in problem
    assert '"caused_by": "share_unmounted@vpn-1"' in first.run("watchword status --json")
    with all_clear(company):
        first.run(*re.findall("`(.+?)`", problem))


def test_a_hanging_share(company: Company, file_server: subprocess.Popen) -> None:
    site = company.site
    try:
        with first_email(company) as problems:
            file_server.send_signal(signal.SIGSTOP)
            site.machines[0].run("watchword application add vpn2 --radius 192.0.2.77")
            assert site.signs_in_everywhere()
        assert len(problems) == len(site.machines)
        assert all("/mnt/backups is not responding: bring back its file server" in each for each in problems)
        with all_clear(company):
            file_server.send_signal(signal.SIGCONT)
    finally:
        file_server.send_signal(signal.SIGCONT)


def test_a_full_disk(company: Company) -> None:
    site, third = company.site, company.site.machines[2]
    with site.gateway.signing_in("anna", site.anna) as answers:
        with first_email(company) as problems:
            assert "No space left" in third.attempt("cat /dev/zero >/var/filler").stderr
        (problem,) = problems
        assert "the disk of vpn-3 is full" in problem
        with all_clear(company):
            third.run(f"truncate --size -{int(re.search('free at least ([0-9]+) MiB', problem)[1])}M /var/filler")
    assert set(answers) == {"Access-Accept"}
