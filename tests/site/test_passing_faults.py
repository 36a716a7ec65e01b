"""A change that fails for a cause that passes is taken later, without a command."""

import socket

import pytest

from tests.support.end_to_end.running import wait_for
from tests.support.site.machines import Site

VPN = '[applications.vpn]\nkind = "radius"\naddresses = ["127.0.0.1"]\nsecret = "secret:vpn"\npassword = "ignored"'


@pytest.mark.long
@pytest.mark.timeout(600)
def test_a_failed_change_is_tried_again_and_the_other_machine_follows(tmp_path):
    def revisions():
        return [each["revision"] for each in site.listed().values()]

    def applied(more):
        return site.apply(f'[organization]\nname = "Example"\n{VPN * more}')

    with Site(tmp_path, 2) as site, socket.socket(type=socket.SOCK_DGRAM) as other_program:
        site.run("secret", "set", "vpn", stdin="a shared secret of enough length")
        assert applied(False).returncode == 0
        other_program.bind(("127.0.0.1", site.machines[0].port))
        assert "has failed on vpn-1" in " ".join(applied(True).stderr.split())
        assert revisions()[0] == 1
        other_program.close()
        wait_for(lambda: revisions() == [2, 2], "both machines to take the change", 300)
        site.until_running(2)
