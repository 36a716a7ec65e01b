"""The steps of docs/upgrade.md, while the company's users work."""

import re
import time
from collections.abc import Callable

from tests.install import packages
from tests.install.machines import Machine, wait_for
from tests.install.site.company import Company
from watchword.version import __version__


def check_restart(machine: Machine, since_s: float, restarts: int = 1) -> None:
    """HAProxy must never run without the sign-in page, even for a moment that no sign-in happens to meet."""
    journal = machine.run(f"journalctl -u 'watchword*' --since @{int(since_s)}")
    steps = re.findall(r"(?:Stopped|Starting) watchword-haproxy|(?:Stopping|Started) watchword-service@saml", journal)
    assert [each.split()[0] for each in steps] == ["Stopped", "Stopping", "Started", "Starting"] * restarts, steps
    assert "service_ended" not in journal


def upgrade(company: Company, after_each_step: Callable[[], None] = lambda: None) -> None:
    """No sign-in may fail meanwhile."""
    site, package = company.site, packages.built()
    first = site.machines[0]

    def more_sign_ins() -> None:
        count = carol.count
        wait_for(lambda: carol.count > count + 3, "more sign-ins")
        after_each_step()

    site.settle(3)
    with company.without_a_failed_sign_in() as carol:
        first.run("watchword settings set version_rise_held on")
        for machine in site.machines:
            began_s = time.time()
            printed = machine.install(package)
            assert "did not finish" not in printed, printed
            more_sign_ins()
            check_restart(machine, began_s, restarts=2)  # Python changes
        first.run("watchword settings set version_rise_held off")
        site.settle(3)
        more_sign_ins()
        began_s = time.time()
        first.run("watchword restart")  # as the next upgrade will
        more_sign_ins()
        check_restart(first, began_s)
    assert site.status().count(__version__) >= 3
    assert site.signs_in_everywhere()
    assert site.has_pages_everywhere()
