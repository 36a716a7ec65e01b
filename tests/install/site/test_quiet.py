"""A site that is left alone signs its users in, and doesn't bother its administrator."""

import time

from tests.install.site.company import BROWSER_S, CHECK_S, GATEWAY_S, Company

QUIET_S = 20 * 60  # four synchronizations of the directory
HEARTBEAT_MISSED_S = 120  # one is due each minute


def test_a_site_that_is_left_alone_is_quiet(company: Company) -> None:
    with company.working() as seen:
        time.sleep(QUIET_S)
    print(seen)  # noqa: T201
    assert seen.alerts == []
    assert seen.heartbeat_gap_s < HEARTBEAT_MISSED_S
    for attempts, pause_s in ((seen.checks, CHECK_S), (seen.gateway, GATEWAY_S), (seen.browser, BROWSER_S)):
        assert attempts.failures == []
        assert attempts.count > QUIET_S / pause_s / 3, "they went on throughout"
