"""The browsers' host name survives a machine, without a load balancer. The tests run in order."""

import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from tests.install import domain
from tests.install.browser import browser_at, enter
from tests.install.machines import Machine, wait_for
from tests.install.site.company import FLOATING, WIKI, Attempts, Company

PAGE_S = 5
AFTER_RETURN_S = 20  # longer than it takes the machine to become healthy, and keepalived to repeat its announcement


@contextmanager
def loading(company: Company) -> Iterator[Attempts]:
    """Loads the sign-in page again and again. A lost packet would be noticed, since TCP repeats it after a second."""
    attempts, ended = Attempts(), threading.Event()
    fetch = f"curl -fsS --connect-timeout 2 -m {PAGE_S} -o /dev/null {company.wiki['start_url']}"
    with ThreadPoolExecutor(1) as threads:
        running = threads.submit(attempts.repeat, lambda: company.site.dc.attempt(fetch).stderr, 0.2, ended)
        try:
            yield attempts
        finally:
            ended.set()
    running.result()


def until_it_leaves(company: Company, holder: Machine) -> None:
    wait_for(lambda: len(found := company.holders()) == 1 and found[0] is not holder, "another holder", seconds=30)


def test_the_holder_goes_silent_and_returns(company: Company) -> None:
    site, start = company.site, company.wiki["start_url"]
    (holder,) = company.holders()
    assert f"floating address {FLOATING}: on {holder.name}" in site.status()
    holder.run(f"watchword node transfer {holder.name}")  # the worst case: the cluster loses its leader, too
    with browser_at(site.dc) as browser, browser.visit(start) as begun:
        enter(begun, user="bob", password=domain.PASSWORD)
        with browser.visit("about:blank") as new, holder.silent():
            began_s = time.monotonic()
            new.goto(start)
            new.locator("input[name=user]").wait_for()
            waited_s = time.monotonic() - began_s
            print(f"a new browser had the page after {waited_s:.1f} s")  # noqa: T201  # the scenario's figure
            enter(begun, code=site.bob.code())
            begun.wait_for_url(WIKI)
            print(f"the begun sign-in was finished after {time.monotonic() - began_s:.1f} s")  # noqa: T201
            (successor,) = (each for each in company.holders() if each is not holder)
            wait_for(lambda: f"agent of {holder.name} is offline" in status_at(successor), "the problem", pause_s=2)
            assert "floating_address" not in status_at(successor)
    with loading(company) as attempts:
        time.sleep(AFTER_RETURN_S)
    assert (attempts.failures, company.holders()) == ([], [successor])
    assert waited_s < PAGE_S
    site.settle(3)


def status_at(machine: Machine) -> str:
    done = machine.attempt("watchword status --verbose")
    return done.stdout + done.stderr


def test_the_address_leaves_a_frozen_service_and_takes_a_waiting_request_along(company: Company) -> None:
    (holder,) = company.holders()
    health = f"curl -sS -m 5 https://{domain.WEB_NAME}/health --resolve {domain.WEB_NAME}:443:{holder.address}"
    with browser_at(company.site.dc) as browser, browser.visit(company.wiki["start_url"]) as page:
        enter(page, user="bob", password=domain.PASSWORD)
        code = company.site.bob.code()
        holder.run("systemctl kill --signal STOP watchword-service@saml")
        try:
            enter(page, code=code)  # it waits at the holder, until the browser repeats it at the next one
            page.wait_for_url(WIKI)
            assert holder not in company.holders()
            assert company.site.dc.run(health) == "the service saml does not answer\n"
        finally:
            holder.run("systemctl kill --signal CONT watchword-service@saml")
    wait_for(lambda: company.site.dc.run(health) == "serving\n", "the service to answer")


def test_a_frozen_haproxy_is_restarted(company: Company) -> None:
    first = company.site.machines[0]
    first.run("systemctl kill --signal STOP watchword-haproxy")
    wait_for(company.site.has_pages_everywhere, "the restart", seconds=300, pause_s=5)
    assert "it has not answered for three minutes" in first.run("journalctl -u watchword-agent")
    company.site.settle(3)


def test_a_killed_keepalived_leaves_no_second_holder(company: Company) -> None:
    (holder,) = company.holders()
    holder.run("systemctl kill --signal KILL watchword-keepalived")
    until_it_leaves(company, holder)
    company.site.settle(3)


def test_the_address_needs_no_quorum(company: Company) -> None:
    machines = company.site.machines
    for each in machines:
        each.run("systemctl stop watchword")
    (holder,) = company.holders()
    for each in machines:
        each.run("systemctl restart watchword-agent" if each is not holder else "true")
    holder.run("systemctl stop watchword-agent")
    until_it_leaves(company, holder)
    assert "cluster does not answer" in company.site.dc.run(f"curl -sS -m 10 https://{domain.WEB_NAME}/health")
    for each in machines:
        each.run("systemctl start watchword watchword-agent")
    company.site.settle(3)


def test_a_mistyped_address_is_not_taken_and_status_says_so(company: Company) -> None:
    site = company.site
    with pytest.raises(AssertionError, match=f"another host has the address {domain.ADDRESS}"):
        site.add_options(web={"floating_addresses": [domain.ADDRESS]})
    assert len(company.holders()) == 1
    site.add_options("--yes", web={"floating_addresses": [domain.ADDRESS]})
    wait_for(
        lambda: f"no machine holds the floating address {domain.ADDRESS}" in site.status(), "the problem", pause_s=2
    )
    assert f"another host has the address {domain.ADDRESS}" in site.status()
    assert not any(f" {domain.ADDRESS}/" in each.run("ip address") for each in site.machines)
    site.add_options("--yes", web={"floating_addresses": [FLOATING]})
    site.settle(3)
    assert len(company.holders()) == 1
