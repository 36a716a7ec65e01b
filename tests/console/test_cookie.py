"""Where browsers send the console's cookie."""

import pytest

from tests.console.visits import signed_in
from tests.support.web.in_process import web


@pytest.mark.parametrize(
    ("option", "expected"), [("", ("__Secure-console", "/console")), ("own_host_name = true", ("__Host-console", "/"))]
)
def test_no_other_service_receives_the_consoles_cookie(tmp_path, cluster, option, expected):
    visitor = signed_in(web(tmp_path, f"[console]\n{option}\n", cluster))
    assert [(each.name, each.path) for each in visitor.cookies.jar] == [expected]
    visitor.post("/console/sign-out")
    assert not visitor.cookies
