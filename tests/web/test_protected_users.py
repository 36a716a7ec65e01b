"""The console tells a member of Protected Users why a correct password does not work."""

from unittest.mock import AsyncMock

import pytest

from frontends.password.directories import Directories
from frontends.password.refusals import INVALID_CREDENTIALS, refusal_of
from frontends.password.results import RefusedPassword
from tests.support.console.fake import FakeConsoleCluster
from tests.support.portal.fake import CODE
from tests.support.web.in_process import OWN, web
from tests.web.sign_in_page import LDAP, cookies_of


@pytest.mark.parametrize(("code", "words"), [("52f", "Protected Users"), ("52e", "password is incorrect")])
def test_the_console_explains_a_restricted_account(tmp_path, monkeypatch, code, words):
    refusal = RefusedPassword(refusal_of(INVALID_CREDENTIALS, f"AcceptSecurityContext error, data {code}, v1db1"))
    monkeypatch.setattr(Directories, "check", AsyncMock(return_value=refusal))
    cluster = FakeConsoleCluster(codes={CODE}, confirmed=False)
    cluster.begin_password = AsyncMock()
    site = web(tmp_path, f"[console]\n{LDAP.replace('portal', 'console')}", cluster)
    answer = site.post("/console/sign-in", {"user": "boss", "code": CODE, "attempt": "1"})
    answer = site.post("/console/password", {"password": "right", "attempt": "2"}, {**OWN, **cookies_of(answer)})
    assert words in site.client.get("/console/password", headers=cookies_of(answer)).text
