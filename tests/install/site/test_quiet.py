"""A site that is left alone signs its users in, keeps their sessions, and doesn't bother its administrator."""

import threading

from tests.install import domain
from tests.install.browser import browser_at, enter
from tests.install.site import intranet
from tests.install.site.company import BROWSER_S, CHECK_S, GATEWAY_S, Attempts, Company

QUIET_S = 20 * 60  # four synchronizations of the directory
HEARTBEAT_MISSED_S = 120  # one is due each minute


def test_a_site_that_is_left_alone_is_quiet(company: Company) -> None:
    intranet.start(company)
    session, ended, code = Attempts(), threading.Event(), company.site.bob.code()
    with browser_at(company.site.dc) as browser, browser.visit(intranet.INTRANET) as page:
        enter(page, user="bob", password=domain.PASSWORD)
        enter(page, code=code)
        page.wait_for_url(intranet.INTRANET)
        with company.working() as seen:
            end = threading.Timer(QUIET_S, ended.set)
            end.daemon = True
            end.start()
            session.repeat(lambda: intranet.open_again(page), BROWSER_S, ended)
        assert intranet.open_again(page) == "", "the session has ended"
    print(seen, session)  # noqa: T201  # the scenario's figures
    assert seen.alerts == []
    assert seen.heartbeat_gap_s < HEARTBEAT_MISSED_S
    for attempts, pause_s in (
        (seen.checks, CHECK_S),
        (seen.gateway, GATEWAY_S),
        (seen.browser, BROWSER_S),
        (session, BROWSER_S),
    ):
        assert attempts.failures == []
        assert attempts.count > QUIET_S / pause_s / 3, "they went on throughout"
