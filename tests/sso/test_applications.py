"""Users of Active Directory sign in at real applications, in Chromium. All tests share one site."""

import pytest

from tests.sso.organization import running

pytestmark = pytest.mark.timeout(600)


@pytest.fixture(scope="module")
def organization(tmp_path_factory):
    with running(tmp_path_factory.mktemp("sso")) as organization:
        yield organization
